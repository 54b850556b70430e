#[test]
fn the_register_is_linearizable() {
    replicas::harness().assert_passes(0..200);
}

#[test]
fn a_missing_sync_is_noticed() {
    replicas::harness().bug("no-sync").assert_violates("linearizable", 0..200);
}

#[test]
fn old_failures_stay_fixed() {
    replicas::harness().assert_pinned("tests/cases");
}

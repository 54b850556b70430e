#[test]
fn the_register_is_linearizable() {
    replicas::harness().assert_holds(0..200);
}

#[test]
fn a_missing_sync_is_noticed() {
    replicas::harness().bug("no-sync").assert_breaks("linearizable", 0..200);
}

#[test]
fn old_failures_stay_fixed() {
    replicas::harness().assert_pinned("tests/cases");
}

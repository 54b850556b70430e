//! Tests that each kind of check can fail, and that its message explains why.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};

use stormglass_harness::prelude::*;

use crate::{assert_fails, nodes};

fn work(host: &mut Host<u64>) {
    host.complete("work");
}

#[test]
fn a_panic_names_seed_process_and_instant() {
    let harness = nodes(|_| {}, |host| assert!(host.index() != 1, "too bad"));
    assert_fails(
        || harness.assert_passes(7..9),
        &["seed 7", "at 0.100 s, node-2 panicked at", "checks.rs", "too bad"],
    );
}

#[test]
fn the_signature_of_a_panic_has_no_line_and_no_number() {
    let harness = nodes(|_| {}, |host| panic!("node {} is too bad", host.index()));
    assert_fails(
        || harness.assert_violates("linearizable", 0..2),
        &["check `no-panic` failed at `checks.rs (node N is too bad)`"],
    );
}

#[test]
fn a_campaign_that_tests_nothing_does_not_pass() {
    struct Idle;
    impl Handler<u64> for Idle {}
    let idle = Harness::new("idle", |system| _ = system.server("node", |_| Idle));
    assert_fails(|| idle.assert_passes(0..3), &["inconclusive", "no operation completed"]);
    let unreached = nodes(|system| system.sometimes("rare"), work);
    assert_fails(
        || unreached.assert_passes(0..3),
        &["`sometimes:rare` was tested in none of 3 runs"],
    );
    let blind = nodes(
        |system| system.monitor("sum", |_: &u64, _| Ok(())),
        |host| {
            host.observe(1_i32);
            work(host);
        },
    );
    assert_fails(
        || blind.assert_passes(0..3),
        &["`sum` was tested in none", "received no observation"],
    );
}

#[test]
fn progress_is_demanded_after_the_faults_and_after_the_load() {
    let work_at_first = |host: &mut Host<u64>| {
        if host.now() < Instant::ZERO + Span::secs(5) {
            work(host);
        }
    };
    let tired = nodes(|_| {}, work_at_first);
    tired.assert_violates("progress", 0..1);
    let restless = nodes(|system| system.eventually("idle", |_| Err("still busy".into())), work);
    assert_fails(|| restless.assert_passes(0..1), &["failed: at", "still busy (invariant `idle`)"]);
}

#[test]
fn endless_events_end_the_run() {
    let harness = nodes(|system| system.max_events = 5_000, |host| _ = host.set_timer(Span(1), 0));
    harness.assert_violates("event-limit", 0..1);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_hidden_randomness_is_reported_with_its_likely_cause() {
    let order = nodes(
        |_| {},
        |host| HashSet::<u64>::from_iter(0..30).into_iter().for_each(|n| host.send(host.me(), n)),
    );
    assert_fails(
        || order.assert_passes(0..9),
        &["is not deterministic", "at event 4", "iteration over a `HashMap`"],
    );
    let timeout =
        nodes(|_| {}, |host| _ = host.set_timer(Span(RandomState::new().hash_one(0) >> 8), 0));
    assert_fails(|| timeout.assert_passes(0..9), &["sets timer 0", "Likely cause: a timeout"]);
    let value = nodes(|_| {}, |host| host.send(host.me(), RandomState::new().hash_one(0)));
    assert_fails(|| value.assert_passes(0..9), &["Likely cause: a value"]);
}

#[test]
fn shrinking_keeps_only_the_fault_and_the_setting_that_matter() {
    let describe = |system: &mut System<u64>| {
        system.budget.faults = 12;
        system.setting("other", &Vec::from_iter(0..99));
        let limit = system.setting("limit", &[99, 1]);
        system.monitor(
            "starts-once",
            move |starts: &u32, _| if *starts > limit { Err("again".into()) } else { Ok(()) },
        );
    };
    let harness = nodes(describe, |host| {
        host.observe(host.incarnation());
        work(host);
    });
    let case = harness.assert_violates("starts-once", 0..50).case;
    assert_eq!(Vec::from_iter(case.plan().iter().map(|fault| fault.kind)), [FaultKind::Crash]);
    assert_eq!(Vec::from_iter(case.settings.values()), ["1", "0"]);
}

#[test]
fn wrong_uses_are_refused_with_a_remedy() {
    let refused = |harness: Harness, phrase| {
        assert_fails(|| harness.assert_passes(0..1), &["error:", phrase])
    };
    refused(nodes(|_| {}, |host| host.role("leader", true)), r#"call `system.role("leader")`"#);
    refused(nodes(|_| {}, |host| _ = host.point("here")), r#"call `system.point("here")`"#);
    refused(nodes(|_| {}, |host| _ = host.group("nodes")), "did you mean `node`?");
    refused(nodes(|_| {}, |host| _ = host.connect(host.me())), "`on_stream`; implement");
    refused(nodes(|system| system.role("node"), work), "choose another name");
    refused(nodes(|_| {}, work).set("size", "1"), "`size` is not a setting");
    refused(nodes(|_| {}, work).bug("typo"), "`typo` is not a planted bug");
    for (fault, phrase) in [
        ("crash node-0 at 1s for 1s", "`node-0` does not exist"),
        ("crash node at 1s", "the key `down` is missing"),
        ("crash node at 1s for 1s rate 5%", "unknown key `rate`"),
        ("crash node at 1s for 1s on synk", "did you mean `sync`?"),
    ] {
        refused(nodes(move |system| system.fault(fault), work), phrase);
    }
}

#[test]
fn a_process_that_never_starts_or_never_begins_its_work_is_noticed() {
    struct Silent;
    impl Handler<u64> for Silent {}
    let dead = nodes(|system| _ = system.server("spare", |_| Err::<Silent, _>("bad file")), work);
    assert_fails(|| dead.assert_passes(0..1), &["spare keeps exiting: bad file"]);
    let start = |host: &mut Host<u64>| {
        if host.index() == 0 {
            host.set_timer(Span::ZERO, 0);
        }
        crate::Ticker(work)
    };
    let lazy = nodes(move |system| _ = system.clients("client", 2, start), work);
    assert_fails(|| lazy.assert_passes(0..1), &["client-2 has completed no operation"]);
    assert_fails(
        || nodes(|system| system.role("leader"), work).assert_passes(0..1),
        &["`sometimes:leader` was not tested"],
    );
}

#[test]
fn a_panic_shows_the_disk_error_before_it() {
    let harness = nodes(
        |system| system.fault("disk-error node-1 at 1s for 1s"),
        |host| host.disk().write_at("file", 0, b"x").unwrap(),
    );
    assert_fails(|| harness.assert_passes(0..1), &["1 of 1 took effect", "of file: I/O error"]);
}

#[test]
fn a_saved_failure_passes_with_the_fix_and_fails_when_the_bug_is_back() {
    let version = |has_bug: bool| {
        Harness::new("fixable", move |system: &mut System<u64>| {
            system.budget.faults = 0;
            system.server("node", move |host| {
                crate::ticker(host, move |host| {
                    host.always("in-order", !has_bug);
                    host.complete("tick");
                })
            });
        })
    };
    assert_fails(|| version(true).assert_passes(0..1), &["in-order"]);
    let folder = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("moved-cases");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::copy("stormglass-runs/fixable-0.min.case.json", folder.join("a.case.json")).unwrap();
    version(false).assert_pinned(&folder);
    assert_fails(|| version(true).assert_pinned(&folder), &["in-order"]);
}

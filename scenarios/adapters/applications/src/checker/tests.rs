//! Tests of references and verdicts on given rows. A row is `KEY:VALUE`, with commas between its
//! words.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_format::allowance::OutcomeRule;
use stormglass_kafka_wire::events::{BrokerEvent, Position};
use stormglass_runner::verdict::Verdict;
use stormglass_sim::time::{Instant, Span};

use super::InconclusiveKind;
use crate::job::{ApplicationJob, Executable, Guarantee, InputTopic, check_allowance};
use crate::ledger::Ledger;
use crate::outcome::{
    ApplicationEvent, ApplicationOutcome, Deliveries, Ending, HistoryEntry, Standing,
};
use crate::plan::{ApplicationPlan, CallFault};
use crate::reference::{Reference, ReferenceRuns};
use crate::rows::{Parts, Row, Shape};

fn job(guarantee: Guarantee) -> ApplicationJob {
    ApplicationJob {
        name: "job".into(),
        executable: Executable::Command { line: "job".into(), ports: Vec::new() },
        variables: BTreeMap::new(),
        secrets: Default::default(),
        inputs: vec![InputTopic { lines: vec!["a".into()], ..InputTopic::default() }],
        instances: 2,
        next: Vec::new(),
        brokers: 3,
        has_aborted_input: false,
        partitions: 3,
        guarantee: Some(guarantee),
        allowed: Vec::new(),
        always: Vec::new(),
        expected: BTreeMap::new(),
        shapes: BTreeMap::new(),
        ignored: Vec::new(),
        effects_file: None,
        printed: None,
        quiet_millis: None,
        platform: crate::platform::Platform::Kafka,
        loaded_files: Vec::new(),
        services: Default::default(),
    }
}

/// Returns a run that has committed all, and has fetched `repeated` records twice.
fn run(rows: &str, repeated: u64) -> ApplicationOutcome {
    let rows = rows.split(' ').zip(0..).map(|(row, at)| {
        let (key, value) = row.split_once(':').unwrap();
        Row { key: key.into(), value: value.into(), written: Some(at) }
    });
    ApplicationOutcome {
        plan: ApplicationPlan::fault_free(&job(Guarantee::ExactlyOnce), 0),
        ending: Ending::Quiet,
        ended: Instant::ZERO,
        digest: String::new(),
        history: Vec::new(),
        sinks: BTreeMap::from([("out".to_string(), rows.collect())]),
        table_changes: BTreeMap::new(),
        systems: BTreeMap::new(),
        called: BTreeSet::new(),
        is_database_embedded: false,
        skipped_files: BTreeSet::new(),
        deliveries: Deliveries { repeated, lags: vec![0], ..Deliveries::default() },
        arrivals: Vec::new(),
        last_lines: Vec::new(),
        has_whole_keys: false,
        missing_topics: BTreeSet::new(),
        taken_settings: BTreeSet::new(),
        refused_records: BTreeMap::new(),
        points: BTreeSet::new(),
        trace: None,
    }
}

fn learn(guarantee: Guarantee, rows: [&str; 4]) -> Reference {
    let [even, shifted, burst, doubled] = rows.map(|rows| run(rows, 0));
    let lagging = burst.clone();
    Reference::learn(&job(guarantee), ReferenceRuns { even, shifted, burst, lagging, doubled })
}

fn verdict(reference: &Reference, rows: &str, repeated: u64) -> String {
    let checked = reference.check(run(rows, repeated));
    checked.signature().map_or(checked.verdict().name().into(), |signature| signature.invariant)
}

const COPY: [&str; 4] = ["a:x,1 b:y,2", "a:x,3 b:y,4", "b:y,5 a:x,6", "a:x,1 a:x,2 b:y,3 b:y,4"];
const COUNT: [&str; 4] = ["a:1 b:1 a:2", "a:1 b:1 a:2", "a:2 b:1", "a:2 b:2 a:4"];

#[test]
fn parts_that_follow_the_clock_are_left_out_and_rows_still_count() {
    let reference = learn(Guarantee::ExactlyOnce, COPY);
    let rule = &reference.rules["out"];
    assert_eq!((rule.shape, &rule.volatile), (Shape::Stream, &Parts::from(["value.2".into()])));
    assert_eq!(verdict(&reference, "b:y,8 a:x,9", 0), "passed");
    assert_eq!(verdict(&reference, "b:y,8", 0), "commit-before-effect");
    assert_eq!(verdict(&reference, "a:x,7 b:y,8 a:x,9", 1), "effect-before-commit");
    assert_eq!(verdict(&reference, "a:z,7 b:y,8", 0), "wrong-rows");
}

#[test]
fn a_row_whose_offset_is_not_committed_is_late_and_not_lost() {
    let (reference, mut so_far) = (learn(Guarantee::ExactlyOnce, COPY), run("a:x,1", 0));
    assert_eq!(reference.standing(&so_far), Standing::Different);
    so_far.deliveries.lags = vec![1];
    assert_eq!(reference.standing(&so_far), Standing::Pending);
}

#[test]
fn each_guarantee_permits_its_own_difference() {
    let (lost, repeated) = ("a:x,1", "a:x,1 a:x,2 b:y,3");
    let passes = |guarantee| {
        [lost, repeated].map(|rows| verdict(&learn(guarantee, COPY), rows, 1) == "passed")
    };
    assert_eq!(passes(Guarantee::AtLeastOnce), [false, true]);
    assert_eq!(passes(Guarantee::AtMostOnce), [true, false]);
    assert_eq!(passes(Guarantee::ExactlyOnce), [false, false]);
}

fn allowing(guarantee: Guarantee, rows: [&str; 4], entry: &str) -> Reference {
    Reference { allowed: vec![entry.into()], ..learn(guarantee, rows) }
}

#[test]
fn an_allowance_accepts_only_its_own_rule_sink_and_number() {
    let (lost, changed, repeated) = ("a:x,1", "a:z,1 b:y,2", "a:x,1 a:x,2 a:x,3 b:y,4");
    let passes = |guarantee, entry| {
        let reference = allowing(guarantee, COPY, entry);
        [lost, changed, repeated].map(|rows| verdict(&reference, rows, 1) == "passed")
    };
    for (entry, expected) in [
        ("missing-rows", [true, false, false]),
        ("missing-rows=50%", [true, false, false]),
        ("missing-rows=49%", [false; 3]),
        ("changed-rows", [false, true, false]),
        ("repeated-rows:out=2", [false, false, true]),
        ("repeated-rows=1", [false; 3]),
        ("repeated-rows:other", [false; 3]),
    ] {
        assert_eq!(passes(Guarantee::ExactlyOnce, entry), expected, "{entry}");
    }
    assert_eq!(passes(Guarantee::AtLeastOnce, "repeated-rows=1"), [false; 3]);
}

#[test]
fn an_allowed_change_does_not_hide_the_loss_of_another_key() {
    let reference = allowing(Guarantee::ExactlyOnce, COPY, "changed-rows");
    assert_ne!(verdict(&reference, "a:x,1 c:y,2", 1), "passed");
}

#[test]
fn a_finding_counts_as_its_record_outcomes_do_and_survives_a_case_file() {
    let reference = allowing(Guarantee::ExactlyOnce, COPY, "changed-rows");
    let checked = reference.check(run("a:z,1", 1));
    let (_, rows) = checked.findings.violations[0].finding.wrong_rows().unwrap();
    assert_eq!(rows.missing, 1);
    assert_eq!(checked.record_outcomes.count(OutcomeRule::MissingRows), 1);
    let saved = serde_json::to_value(&checked).unwrap();
    let read: super::CheckedRun = serde_json::from_value(saved.clone()).unwrap();
    assert_eq!(read.findings.violations, checked.findings.violations);
    assert_eq!(serde_json::to_value(&read).unwrap(), saved);
    assert_eq!(read.record_outcomes, checked.record_outcomes);
    let mut earlier = saved;
    earlier.as_object_mut().unwrap().remove("record_outcomes");
    earlier["excuses"] = ["clock-drift"].into();
    let read: super::CheckedRun = serde_json::from_value(earlier).unwrap();
    assert_eq!(read.findings.excuse_names(), ["differs-without-faults".to_string()].into());
    assert_eq!(read.record_outcomes.count(OutcomeRule::MissingRows), 1);
}

#[test]
fn records_that_the_producer_refuses_in_each_run_are_lost() {
    let verdict_with = |entry| {
        let mut reference = allowing(Guarantee::AtLeastOnce, COPY, entry);
        reference.run.refused_records.insert("out".into(), 2);
        verdict(&reference, COPY[0], 0)
    };
    assert_eq!(verdict_with("refused-records:out=1"), "refused-records");
    assert_eq!(verdict_with("refused-records:out=2"), "passed");
}

#[test]
fn allowed_rows_are_reported_and_do_not_end_a_run_earlier() {
    let reference = allowing(Guarantee::ExactlyOnce, COPY, "missing-rows");
    assert_eq!(reference.standing(&run("a:x,1", 0)), Standing::Different);
    let checked = reference.check(run("a:x,1", 0));
    let allowed =
        Vec::from_iter(checked.allowed().map(|rows| (&*rows.place, rows.rule, rows.count)));
    assert_eq!(allowed, [("out", OutcomeRule::MissingRows, 1)]);
}

#[test]
fn only_the_rules_for_rows_can_be_allowed() {
    assert_eq!(check_allowance("repeated-rows:out=2%"), Ok(()));
    for entry in ["late-rows", "ttl", "missing-rows=few"] {
        assert!(check_allowance(entry).is_err_and(|error| error.contains(entry)), "{entry}");
    }
}

#[test]
fn a_sink_whose_cache_drops_updates_is_a_table() {
    let reference = learn(Guarantee::ExactlyOnce, COUNT);
    assert_eq!(reference.rules["out"].shape, Shape::Table);
    assert_eq!(verdict(&reference, "b:1 a:2", 0), "passed");
    assert_eq!(verdict(&reference, "a:1 b:1 a:1", 0), "state-without-changelog");
}

#[test]
fn only_a_second_delivery_excuses_a_sum_and_never_a_key() {
    let reference = learn(Guarantee::AtLeastOnce, COUNT);
    assert_eq!(verdict(&reference, "a:3 b:1", 1), "passed");
    assert_eq!(reference.check(run("a:3 b:1", 1)).partly_compared.len(), 1);
    assert_eq!(verdict(&reference, "a:3 b:1", 0), "state-without-changelog");
    assert_eq!(verdict(&reference, "a:3", 1), "commit-before-effect");
    assert_ne!(verdict(&reference, "a:3 b:1 c:1", 1), "passed");
}

#[test]
fn a_second_delivery_does_not_explain_a_count_that_is_too_low() {
    let reference = learn(Guarantee::ExactlyOnce, COUNT);
    assert_eq!(verdict(&reference, "a:1 b:1", 1), "state-without-changelog");
    assert_eq!(verdict(&reference, "a:3 b:1", 1), "effect-before-commit");
}

#[test]
fn a_repeat_must_not_hide_a_loss_among_rows_that_are_alike() {
    let reference =
        learn(Guarantee::ExactlyOnce, ["a:1 a:2", "a:3 a:4", "a:5 a:6", "a:1 a:2 a:3 a:4"]);
    assert_eq!(verdict(&reference, "a:7 a:8", 0), "passed");
    assert_eq!(verdict(&reference, "a:7 a:8", 1), "inconclusive");
}

#[test]
fn rows_that_depend_on_timing_are_inconclusive() {
    let reference = learn(Guarantee::AtLeastOnce, ["a:1", "a:1", "a:2", "a:1"]);
    let inconclusive =
        InconclusiveKind::DependsOnTiming("out".into(), Parts::from(["value".into()]));
    assert_eq!(reference.check(run("a:1", 0)).inconclusive(), Some(&inconclusive));
}

#[test]
fn last_values_alone_do_not_make_a_join_a_table() {
    let join = ["a:o1,x a:o2,y", "a:o1,x a:o2,y", "a:o1,y a:o2,y", "a:o1,x a:o1,x a:o2,y a:o2,y"];
    assert!(learn(Guarantee::ExactlyOnce, join).needs_steps());
    assert!(!learn(Guarantee::ExactlyOnce, COUNT).needs_steps());
}

#[test]
fn a_second_delivery_can_combine_known_values_anew() {
    let changes = "a:1,2 a:2,3 a:3,1 a:1,3";
    let again = format!("{changes} a:3,2 {changes}");
    let reference = learn(Guarantee::AtLeastOnce, [changes, changes, changes, &again]);
    assert_eq!(verdict(&reference, &format!("{changes} a:2,1"), 1), "passed");
    assert_ne!(verdict(&reference, &format!("{changes} a:2,1"), 0), "passed");
    assert_ne!(verdict(&reference, "a:1,2 a:2,1 a:3,1 a:1,3", 1), "passed");
}

#[test]
fn a_race_in_one_sink_makes_the_others_inconclusive() {
    let mut reference = learn(Guarantee::ExactlyOnce, COPY);
    reference.unstable.insert("other".into(), Parts::new());
    assert_eq!(verdict(&reference, "b:y,8", 0), "inconclusive");
}

#[test]
fn one_partition_may_have_more_rows_but_no_others() {
    let mut reference = learn(Guarantee::ExactlyOnce, ["a:1 a:1", "a:1 a:1", "a:1 a:1", "a:1 a:2"]);
    reference.compare_with_single(&run("a:1 a:1 b:1", 0), &[]);
    assert_eq!(verdict(&reference, "a:1 a:1", 0), "passed");
    reference.compare_with_single(&run("a:1 a:2", 0), &["a".into()]);
    assert_eq!(verdict(&reference, "a:1 a:1", 0), "passed", "the key has not changed");
    reference.compare_with_single(&run("a:1 a:2", 0), &[]);
    assert_eq!(verdict(&reference, "a:1 a:1", 0), "missing-repartition");
}

#[test]
fn each_wrong_sink_has_a_signature_that_can_lead() {
    let with_audit = |rows: &str, audited: &str| {
        let mut both = run(rows, 0);
        both.sinks.insert("audit".into(), run(audited, 0).sinks["out"].clone());
        both
    };
    let [even, shifted, burst, doubled] = COPY.map(|rows| with_audit(rows, rows));
    let runs = ReferenceRuns { even, shifted, lagging: burst.clone(), burst, doubled };
    let reference = Reference::learn(&job(Guarantee::ExactlyOnce), runs);
    let ids = |checked: &super::CheckedRun| {
        Vec::from_iter(checked.signatures().iter().map(|(signature, _)| signature.id()))
    };
    let [audit, out] = ["commit-before-effect at audit", "commit-before-effect at out"];
    assert_eq!(ids(&reference.check(with_audit("a:x,1", COPY[0]))), [out]);
    let mut checked = reference.check(with_audit("a:x,1", "b:y,2"));
    assert_eq!(ids(&checked), [audit, out]);
    let second = checked.signatures().remove(1).0;
    checked.lead_with(&second);
    assert_eq!(ids(&checked), [out, audit]);
}

#[test]
fn a_redelivery_excuses_a_higher_count_but_no_lower_one() {
    let counts = "a:1 b:1 a:2 a:3";
    let reference = learn(Guarantee::AtLeastOnce, [counts, counts, counts, "a:1 b:1 b:2 a:2 a:6"]);
    assert_eq!(verdict(&reference, "a:1 b:1 a:2 a:3 a:4", 1), "passed");
    assert_eq!(verdict(&reference, "a:1 b:1 a:2 a:1 a:2", 1), "state-without-changelog");
    let mut overwritten = run("a:1 b:1 a:2 a:1 a:2", 1);
    overwritten.deliveries.has_stale_state = true;
    let checked = reference.check(overwritten);
    assert_eq!(checked.verdict(), Verdict::Hazard);
    assert_eq!(checked.signature().unwrap().id(), "stale-changelog at out");
    // A balance also falls, so a redelivery can lower it.
    let balances = "a:5 a:2 a:7";
    let reference = learn(Guarantee::AtLeastOnce, [balances, balances, balances, "a:5 a:10 a:14"]);
    assert_eq!(verdict(&reference, "a:5 a:2 a:-1 a:4", 1), "passed");
}

#[test]
fn the_recovery_lasts_until_the_last_delayed_record_is_fetched() {
    let at = |seconds| Instant::ZERO + Span::secs(seconds);
    let place = |offset| Position { topic: "in".into(), partition: 0, offset };
    let entry =
        |seconds, event| HistoryEntry { at: at(seconds), instance: Some(0), broker: None, event };
    let fetch = |seconds, first, end| {
        let fetched = BrokerEvent::Fetched { first: place(first), end, is_uncommitted: false };
        entry(seconds, ApplicationEvent::Broker(fetched))
    };
    let with = |history| {
        let arrivals = vec![(at(1), place(0)), (at(5), place(1)), (at(60), place(2))];
        ApplicationOutcome { history, arrivals, ..run("a:x", 0) }
    };
    let baseline = with(vec![fetch(1, 0, 1), fetch(5, 1, 2), fetch(60, 2, 3)]);
    let fault = entry(2, ApplicationEvent::Fault(0));
    let crashed = with(vec![fetch(1, 0, 1), fault, fetch(47, 0, 2), fetch(60, 2, 3)]);
    let measured = Ledger::measure(&crashed, &baseline, &BTreeMap::new());
    assert_eq!((measured.recoveries, measured.redelivered), ([(0, Span::secs(45))].into(), 1));
    assert_eq!(measured.latency.unwrap().p50, Span::secs(42));
}

#[test]
fn a_dead_letter_excuses_only_its_own_record() {
    let rows = "a:x b:y c:z";
    let mut reference =
        learn(Guarantee::AtLeastOnce, [rows, rows, rows, &format!("{rows} {rows}")]);
    reference.link(run(rows, 0).rows("out"));
    reference.ignored.push("dead".into());
    let has_failed = |rows, letters| {
        let mut outcome = run(rows, 0);
        let event = ApplicationEvent::CallFailed("database".into(), CallFault::Fail);
        outcome.history.push(HistoryEntry {
            at: Instant::ZERO,
            instance: None,
            broker: None,
            event,
        });
        outcome.sinks.insert("dead".into(), run(letters, 0).rows("out").to_vec());
        reference.check(outcome).finding().is_some()
    };
    assert!(!has_failed("a:x b:y", "c:lost"));
    assert!(has_failed("a:x b:y", "b:lost") && has_failed("a:x", "c:lost"));
}

#[test]
fn a_record_is_processed_when_the_row_with_its_key_is_written() {
    let at = |seconds| Instant::ZERO + Span::secs(seconds);
    let place = |offset| Position { topic: "in".into(), partition: 0, offset };
    let entry =
        |seconds, event| HistoryEntry { at: at(seconds), instance: Some(0), broker: None, event };
    let fetch = |seconds| {
        let fetched = BrokerEvent::Fetched { first: place(0), end: 2, is_uncommitted: false };
        entry(seconds, ApplicationEvent::Broker(fetched))
    };
    let write = |seconds| entry(seconds, ApplicationEvent::InputBegan);
    let mut crashed = run("b:y a:x b:y", 2);
    crashed.arrivals = vec![(at(1), place(0)), (at(1), place(1))];
    crashed.history = vec![fetch(1), write(2), fetch(9), write(10), write(11)];
    for (row, written) in crashed.sinks.get_mut("out").unwrap().iter_mut().zip([1, 3, 4]) {
        row.written = Some(written);
    }
    let mut reference =
        learn(Guarantee::ExactlyOnce, ["a:x b:y", "a:x b:y", "a:x b:y", "a:x a:x b:y b:y"]);
    reference.link(run("a:1 b:2", 0).rows("out"));
    let checked = reference.check(crashed);
    let (position, entry) = checked.finding().unwrap().clone().sink.unwrap().record.unwrap();
    assert_eq!((position, entry.effects), (place(1), vec![at(2), at(11)]));
    assert_eq!(checked.measurements.latency.unwrap().p99, Span::secs(9));
}

//! Tests of record accounting on traces of the topology `spout` (task 1), `split` (2), `sink` (3).

use std::collections::BTreeSet;

use serde_json::{Value, json};
use stormglass_sim::time::Instant;

use super::{Habits, settle};
use crate::storm::trace::{SubmittedTopology, Trace, TraceEntry};

/// The first tuple of the second start of a worker.
const RESTARTED: u64 = 1 << 32;

fn trace(events: &[Vec<Value>]) -> Trace {
    let topology = SubmittedTopology {
        components: ["spout", "split", "sink"].map(String::from).into(),
        spouts: BTreeSet::from(["spout".into()]),
        has_ackers: true,
        ..SubmittedTopology::default()
    };
    let entry = |(event, at)| TraceEntry {
        at: Instant(at),
        incarnation: 0,
        event: serde_json::from_value(event).unwrap(),
    };
    let entries = events.concat().into_iter().zip(0..).map(entry).collect();
    Trace { topology, entries, living: BTreeSet::from([0]), until: Instant::ZERO }
}

fn root(tuple: u64, id: Option<&str>) -> Vec<Value> {
    vec![json!({ "emitted": [tuple, 1, "default", ["a"], [2], id, 0, []] })]
}

fn child(tuple: u64, cause: u64, anchors: &[u64], value: &str) -> Vec<Value> {
    vec![json!({ "emitted": [tuple, 2, "default", [value], [3], null, cause, anchors] })]
}

fn answer(tuple: u64, task: u64, how: &str) -> Vec<Value> {
    vec![json!({ "answered": [tuple, task, how] }), json!({ "executed": [tuple, task] })]
}

fn timeout(tuple: u64) -> Vec<Value> {
    vec![json!({ "spout-failed": [tuple] })]
}

/// A whole attempt, in which `split` emits this value.
fn complete(tuple: u64, id: &str, value: &str) -> Vec<Value> {
    let (emit, acks) = (child(tuple + 1, tuple, &[tuple], value), answer(tuple + 1, 3, "acked"));
    [root(tuple, Some(id)), emit, answer(tuple, 2, "acked"), acks].concat()
}

fn verdict_with(habits: &Habits, events: &[Vec<Value>]) -> String {
    let (account, bugs) = settle(&trace(events), habits, None, false);
    match bugs.first() {
        Some(bug) => format!("{} of {}", bug.kind.name(), bug.component),
        None => format!("{} of {}", account.complete, account.records()),
    }
}

fn verdict(events: &[Vec<Value>]) -> String {
    verdict_with(&Habits::default(), events)
}

#[test]
fn a_lost_tuple_blames_the_first_step_that_no_acker_tracks() {
    let (first, ack) = (root(1, Some("1")), answer(1, 2, "acked"));
    let (loose, anchored) = (child(2, 1, &[], "a"), child(2, 1, &[1], "a"));
    assert_eq!(verdict(&[first.clone(), loose, ack.clone()]), "no-anchor of split");
    assert_eq!(
        verdict(&[first.clone(), ack.clone(), anchored.clone()]),
        "ack-before-work of split"
    );
    assert_eq!(verdict(&[first, anchored, ack, timeout(1)]), "no-replay of spout");
    assert_eq!(verdict(&[root(1, None)]), "0 of 1", "at most once");
}

#[test]
fn one_replay_makes_up_for_one_loss() {
    let lost = |tuple, id| [root(tuple, Some(id)), timeout(tuple)].concat();
    assert_eq!(verdict(&[lost(1, "1"), complete(5, "1", "a")]), "1 of 1");
    assert_eq!(verdict(&[root(1, Some("1")), complete(RESTARTED, "new", "a")]), "1 of 1");
    assert_eq!(verdict(&[lost(1, "1"), lost(2, "1 again"), complete(5, "1", "a")]), "1 of 1");
    let both = [root(1, Some("1")), root(2, Some("2")), timeout(1), timeout(2)].concat();
    assert_eq!(verdict(&[both, complete(5, "1", "a")]), "no-replay of spout");
}

#[test]
fn a_bolt_may_keep_a_tuple_but_not_forget_it() {
    let kept = [root(1, Some("1")), vec![json!({ "executed": [1, 2] })]].concat();
    assert_eq!(verdict(std::slice::from_ref(&kept)), "0 of 1");
    assert_eq!(verdict(&[kept, answer(1, 2, "dropped")]), "no-ack of split");
}

#[test]
fn a_total_must_not_fall_below_that_of_an_acked_tuple() {
    let fault_free = [complete(1, "1", "1"), complete(3, "2", "2")].concat();
    let learned = trace(std::slice::from_ref(&fault_free));
    let habits = Habits::learn([&learned; 4]);
    let after =
        |total| verdict_with(&habits, &[fault_free.clone(), complete(RESTARTED, "3", total)]);
    assert_eq!(after("1"), "state-in-field of split");
    assert_eq!(after("3"), "2 of 2");
}

#[test]
fn a_batch_is_applied_once_to_the_result_of_the_one_before() {
    let begin = |txid| vec![json!({ "finishes": [3, txid] })];
    let update = |txid, stored: Option<&str>, partial, result| {
        let fields = json!([3, "count", "a", stored, partial, result]);
        [begin(txid), vec![json!({ "updated": fields })]].concat()
    };
    let first = [update(1, Some("null"), "1", "1"), update(2, Some("1"), "2", "3")].concat();
    let after = |last| verdict(&[first.clone(), last]);
    assert_eq!(after(update(2, Some("1"), "4", "5")), "0 of 0", "opaque");
    assert_eq!(after(update(2, None, "2", "3")), "0 of 0", "transactional");
    assert_eq!(after(update(2, None, "4", "3")), "batch-changed of sink");
    assert_eq!(after(update(2, Some("3"), "2", "5")), "batch-counted-twice of sink");
    assert_eq!(after(update(3, Some("null"), "1", "1")), "state-in-field of sink");
    assert_eq!(after(update(2, Some("3"), "2", "3")), "0 of 0", "idempotent");
    assert_eq!(after(update(2, None, "2.0000000000000004", "3")), "0 of 0", "rounding");
    let replay_lacks_key = |stored| after([begin(2), update(3, stored, "2", "5")].concat());
    assert_eq!(replay_lacks_key(Some("3")), "batch-counted-twice of sink");
    assert_eq!(replay_lacks_key(Some("1")), "0 of 0", "the first attempt was not written");
}

#[test]
fn an_old_coordinator_cannot_open_a_committed_batch() {
    let batch = |txid, is_committed| vec![json!({ "batch": [1, txid, is_committed] })];
    let events = [batch(1, false), batch(1, true), batch(1, false), batch(2, false)];
    let ended = Trace { until: Instant(u64::MAX), ..trace(&events) };
    let (account, _) = settle(&ended, &Habits::default(), None, false);
    assert_eq!((account.complete, account.records()), (1, 2));
}

#[test]
fn only_a_record_that_also_fails_without_faults_and_is_given_up_is_excused() {
    let failed = |tuple, value: &str| {
        let mut emitted = root(tuple, Some(value));
        emitted[0]["emitted"][3] = json!([value]);
        [emitted, answer(tuple, 2, "failed"), timeout(tuple)].concat()
    };
    let learned = trace(&[failed(1, "bad"), complete(3, "good", "a")]);
    let habits = Habits::learn([&learned; 4]);
    let good = learned.roots().last().unwrap().values[0].clone();
    assert_eq!(verdict_with(&habits, &[failed(1, "bad")]), "0 of 1");
    assert_eq!(verdict_with(&habits, &[failed(1, &good)]), "no-replay of spout");
    let endless = Vec::from_iter((1..6).map(|tuple| failed(tuple, "bad")));
    assert_eq!(verdict_with(&habits, &endless), "fails-again-and-again of split");
}

/// The id of `KafkaSpout` has the number of failures, so only the values identify a replay.
#[test]
fn replays_without_faults_make_no_value_nondeterministic() {
    let attempt = |tuple: u64| {
        [root(tuple, Some(&tuple.to_string())), answer(tuple, 2, "failed"), timeout(tuple)].concat()
    };
    let [short, long] = [6, 7].map(|end| Vec::from_iter((1..end).map(attempt)));
    let [even, other] = [&short, &long].map(|events| trace(events));
    let habits = Habits::learn([&even, &other, &even, &even]);
    assert_eq!(verdict_with(&habits, &short), "fails-again-and-again of split");
}

//! Hand-written histories: word count with one task of each component, on one partition. `count` is
//! task 1, `publish` task 2, `words` task 3.

use stormglass_api::ids::{Child, Generation, KeyGroup};
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;
use stormglass_verdict::finding::Witness;

use super::*;
use crate::checkers::tests::conditions_of;
use crate::checkers::tests::topologies::log;

const G: Generation = Generation(1);
const COUNT: TaskId = TaskId(1);
const PUBLISH: TaskId = TaskId(2);
const WORDS: TaskId = TaskId(3);
/// Child numbers of a record's only tuple, and of the tuple derived from it.
const WORD: Child = Child::ROOT.step(0);
const COUNTED: Child = WORD.step(0);
/// Two workers.
const A: NodeId = NodeId::new(0, 1);
const B: NodeId = NodeId::new(1, 1);

/// Builder for a history. Each step takes one millisecond.
struct History {
    checker: ChangelogChecker,
    findings: Findings,
    now: u64,
}

fn root(offset: u64) -> Root {
    Root::new(Partition(0), offset)
}

impl History {
    fn new() -> Self {
        let mut builder = Registry::default().get("word-count").unwrap();
        for name in ["words", "count", "publish"] {
            assert!(builder.set_parallelism(name, 1));
        }
        let topology = Arc::new(builder.build().unwrap());
        let checker = ChangelogChecker::new(&conditions_of(&topology, &log(1, 2)));
        let mut history = History { checker, findings: Findings::default(), now: 0 };
        history.begin(A, 0);
        history
    }
    fn observe(&mut self, node: NodeId, observation: Observation) {
        self.now += 1;
        let at = Instant::ZERO + Span::millis(self.now);
        self.findings.now = at;
        match observation {
            Observation::Executed { .. } => {
                self.checker.on_executed(at, node, &[observation], &mut self.findings);
            }
            _ => self.checker.on_observation(&mut self.findings.begin_event(Witness {
                at,
                node,
                observation,
            })),
        }
    }
    fn acking(&mut self, acking: AckingEvent) {
        self.observe(A, Observation::Acking(acking));
    }
    /// Starts `count` on a worker, with its state after `tuples` tuples.
    fn begin(&mut self, node: NodeId, tuples: u64) {
        let began = AckingEvent::Began { task: COUNT, generation: G, tuples };
        self.observe(node, Observation::Acking(began));
    }
    fn count(&mut self, node: NodeId, offset: u64) {
        let (root, child, group) = (root(offset), WORD, Some(KeyGroup(0)));
        let (task, from, generation) = (COUNT, WORDS.into(), G);
        self.observe(node, Observation::Executed { task, from, generation, root, child, group });
    }
    fn commit(&mut self, task: TaskId, number: u64, tuples: u64) {
        self.acking(AckingEvent::Committed { task, number, tuples, batches: 0, emitted: 0 });
    }
    fn publish(&mut self, offset: u64) {
        let (task, root, child) = (PUBLISH, root(offset), COUNTED);
        let sink = self.checker.dataflow.topology.component_of(PUBLISH);
        let values = self.checker.oracle.clone().publish(sink, TupleId { root, child });
        let print = values.map_or(0, |values| stormglass_api::value::fingerprint(&values));
        self.observe(A, Observation::Appended { task, generation: G, root, child, print });
    }
    fn read(&mut self, next: u64) {
        let component = self.checker.dataflow.topology.find("words").unwrap().id;
        self.acking(AckingEvent::Kept { component, next: root(next) });
    }
    fn findings(&self) -> Vec<&Finding> {
        self.findings.violations().iter().map(|violation| &violation.finding).collect()
    }
}

#[test]
fn what_was_not_committed_may_be_consumed_again() {
    let mut history = History::new();
    history.read(2);
    history.count(A, 0);
    history.commit(COUNT, 0, 1);
    history.count(A, 1);
    // The worker is lost, and another one continues after the first tuple.
    history.begin(B, 1);
    history.count(B, 1);
    history.commit(COUNT, 1, 2);
    assert_eq!(history.findings(), [] as [&Finding; 0]);
}

#[test]
fn a_bolt_begins_with_the_state_that_it_has_logged() {
    let (mut history, task, transactions) = (History::new(), COUNT, 1);
    for (is_restored, print) in [(false, 7), (true, 7), (true, 8)] {
        assert!(history.findings().is_empty());
        history.acking(AckingEvent::StateHeld { task, transactions, is_restored, print });
        history.commit(task, 0, 0);
    }
    assert_eq!(history.findings(), [&Finding::LoggedStateAltered { task, transactions }]);
}

#[test]
fn copies_commit_each_tuple_once() {
    let mut history = History::new();
    history.read(2);
    history.begin(B, 0);
    for node in [A, B] {
        history.count(node, 0);
    }
    history.commit(COUNT, 0, 1);
    history.count(B, 1);
    history.commit(COUNT, 1, 2);
    history.count(A, 1);
    assert_eq!(history.findings(), [] as [&Finding; 0]);
}

#[test]
fn a_tuple_that_counts_in_two_transactions_is_found() {
    let mut history = History::new();
    history.read(1);
    history.count(A, 0);
    history.commit(COUNT, 0, 1);
    history.count(A, 0);
    history.commit(COUNT, 1, 2);
    let (task, tuple) = (COUNT, TupleId { root: root(0), child: WORD });
    // The sender committed the tuple only once.
    let (invented, twice) =
        (Finding::NeverSent { task, tuple }, Finding::CommittedTwice { task, tuple });
    assert_eq!(history.findings(), [&invented, &twice]);
}

#[test]
fn another_order_in_another_incarnation_is_found() {
    let mut history = History::new();
    history.count(A, 0);
    history.begin(B, 0);
    history.count(B, 1);
    let tuple = |offset| TupleId { root: root(offset), child: WORD };
    let (tuple, expected) = (tuple(1), tuple(0));
    assert_eq!(history.findings(), [&Finding::OrderChanged { task: COUNT, tuple, expected }]);
}

#[test]
fn records_that_reached_nobody_are_found_at_the_end() {
    let mut history = History::new();
    history.read(1);
    let (partition, committed, records) = (Partition(0), 1, 2);
    assert_eq!(
        history.checker.pending(),
        Some(Pending::Committed { partition, committed, records })
    );
    history.read(2);
    assert_eq!(history.checker.pending(), None);
    history.count(A, 1);
    history.commit(COUNT, 0, 1);
    history.publish(1);
    history.checker.finish(&mut history.findings);
    let count = history.checker.dataflow.topology.find("count").unwrap().id;
    let lost = Finding::RecordsWithoutEffect { component: count, records: 1, first: vec![root(0)] };
    assert_eq!(history.findings()[0], &lost);
}

#[test]
fn what_is_announced_again_is_no_duplicate() {
    let mut history = History::new();
    history.commit(PUBLISH, 0, 1);
    history.publish(0);
    history.commit(PUBLISH, 0, 1);
    history.publish(0);
    assert_eq!(history.findings(), [] as [&Finding; 0]);
    history.commit(PUBLISH, 1, 2);
    history.publish(0);
    let tuple = TupleId { root: root(0), child: COUNTED };
    assert_eq!(history.findings(), [&Finding::CommittedTwice { task: PUBLISH, tuple }]);
}

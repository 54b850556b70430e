//! Tuples with several anchors, and ticks, in a bolt that is written in Rust.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass::prelude::untyped::*;
use stormglass_api::tuple::MessageId;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::record_outcomes::OutcomeRule;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_tests::runs::{assert_passes, setup_with};
use stormglass_topologies::words::Words;

/// Emits on each tick the offsets of all records that it has received, as one tuple.
#[derive(Clone, Debug, Default)]
struct Batch {
    anchors: Vec<MessageId>,
    offsets: String,
}

impl Bolt for Batch {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["offsets"]).manual_ack().ticks(Span::millis(300));
    }
    fn execute(&mut self, tuple: &Tuple<'_>, _: &mut dyn BoltContext) -> Outcome {
        self.anchors.push(tuple.id);
        self.offsets += &tuple
            .get("offsets")
            .and_then(Value::as_str)
            .map_or(format!("{} ", tuple.root.offset()), String::from);
        Ok(())
    }
    fn on_tick(&mut self, cx: &mut dyn BoltContext) -> Outcome {
        let Batch { anchors, offsets } = std::mem::take(self);
        if cx.random().is_multiple_of(4) {
            anchors.into_iter().for_each(|id| cx.fail(id));
        } else if !anchors.is_empty() {
            cx.emit_with_anchors(&anchors, "default", &[offsets.into()]);
            anchors.into_iter().for_each(|id| cx.ack(id));
        }
        Ok(())
    }
}

fn topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("batches");
    builder.spout("words", Words, 1);
    builder.bolt("first", Batch::default(), 3).shuffle("words");
    builder.bolt("second", Batch::default(), 2).shuffle("first");
    builder.sink("publish", 1).shuffle("second").plain();
    builder
}

#[test]
fn a_lost_or_failed_tuple_replays_the_records_of_all_its_anchors() {
    let text = "name = 'batches'
        topology.name = 'batches'
        recovery = 'acking'
        guarantee = 'at-least-once'
        input = { rate = '50/s', partitions = 1, words = { count = 500 } }
        fault = [{ at = '30%..70%', crash = { who = 'worker' } }]";
    let scenario = Arc::new(Scenario::parse(text, "batches").unwrap());
    for seed in 0..20 {
        let setup = setup_with(&scenario, &Registry::default().with("batches", topology), seed);
        let outcome = setup.recording(|record| record.rows = RowRecording::All).run();
        assert_passes(&outcome);
        let rows = outcome.rows[0].table();
        let offsets =
            BTreeSet::from_iter(rows.iter().flat_map(|row| row.text("offsets").split_whitespace()));
        assert_eq!(offsets.len(), 500, "seed {seed}");
    }
}

/// Fails the tuple of this offset, and passes the others on without an anchor.
#[derive(Clone, Debug)]
struct Unanchored(Option<u64>);

impl Bolt for Unanchored {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        if self.0 == Some(tuple.root.offset()) {
            cx.fail(tuple.id);
        } else {
            cx.emit_unanchored(&tuple.values[..1]);
        }
        Ok(())
    }
}

#[test]
fn a_tuple_without_an_anchor_is_lost_if_it_fails_and_can_be_lost_in_a_crash() {
    fn untracked() -> TopologyBuilder {
        let mut builder = TopologyBuilder::new("untracked");
        builder.spout("words", Words, 1);
        builder.bolt("first", Unanchored(None), 1).shuffle("words");
        builder.bolt("second", Unanchored(Some(3)), 1).shuffle("first");
        builder.sink("publish", 1).shuffle("second").plain();
        builder
    }
    let text = "name = 'untracked'
        topology.name = 'untracked'
        recovery = 'acking'
        guarantee = 'at-least-once'
        input = { rate = '5/s', partitions = 1, words = { count = 100 } }
        fault = [{ at = '70%', crash = { who = 'worker-of:second' } }]";
    let scenario = Arc::new(Scenario::parse(text, "untracked").unwrap());
    let registry = Registry::default().with("untracked", untracked);
    let record_outcomes = setup_with(&scenario, &registry, 0).run().record_outcomes;
    assert_eq!(
        (record_outcomes.count(OutcomeRule::FailedTuples), record_outcomes.records.unwrap().lost),
        (1, 1)
    );
    assert_eq!(record_outcomes.uncounted, [OutcomeRule::MissingRows]);
}

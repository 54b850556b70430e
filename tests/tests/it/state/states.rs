//! Tests that every kind of state survives crashes, that state sizes are accounted for, and that a
//! tuple's changes are atomic.

use std::sync::Arc;

use stormglass_api::component::{
    Bolt, BoltContext, ComponentError, Outcome as Done, Record, Spout, SpoutContext,
};
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Rate, Text};
use stormglass_tests::runs::{assert_passes, setup};
use stormglass_topologies::Registry;
use stormglass_topologies::words::Words;

#[test]
#[ignore = "slow: a few seconds"]
fn medium_every_kind_of_state_survives_crashes() {
    let entry = catalog::bug_scenarios().iter().find(|entry| entry.name == "states").unwrap();
    let scenario = Arc::new(entry.scenario().unwrap());
    let mut restored = 0;
    for seed in 0..12 {
        let outcome = setup(&scenario, seed).run();
        assert_passes(&outcome);
        assert!(outcome.published["publish"] > 200, "{:?}", outcome.published);
        assert!(outcome.checkpoints.last_bytes > 1_000);
        restored += outcome.restarts.len();
    }
    assert!(restored >= 16, "{restored} restores");
}

/// Expands a record `from..to` into one tuple per user id in that range.
#[derive(Clone, Debug)]
struct Users;
impl Spout for Users {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["user"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Done {
        let (from, to) = record.text.split_once("..").unwrap_or(("0", "0"));
        let bound = |text: &str| text.parse().unwrap_or(0);
        (bound(from)..bound(to)).for_each(|user: i64| out.emit(&[user.into()]));
        Ok(())
    }
}

/// Number of visits per user, accounted as 4 bytes.
const VISITS: ValueState = ValueState::new(0, "visits").weight(4);

#[derive(Clone, Debug)]
struct Visits;
impl Bolt for Visits {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(VISITS);
    }
    fn execute(&mut self, _: &Tuple<'_>, cx: &mut dyn BoltContext) -> Done {
        let visits = cx.get(VISITS).and_then(Value::as_int).unwrap_or(0) + 1;
        cx.put(VISITS, visits.into());
        Ok(())
    }
}

fn visits() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("visits");
    builder.spout("users", Users, 2);
    builder.bolt("visits", Visits, 4).fields("users", &["user"]).cpu(Span::micros(1));
    builder
}

#[test]
fn a_hundred_thousand_users_at_4_bytes_are_400_kilobytes() {
    const RECORDS: u64 = 400;
    const USERS_PER_RECORD: u64 = 250;
    let text: String = (0..RECORDS)
        .map(|n| format!("{}..{}\n", n * USERS_PER_RECORD, (n + 1) * USERS_PER_RECORD))
        .fold("users\n".to_string(), |text, line| text + &line);
    let loader = |_: &str| Ok(InputFile::from_text(text.clone()));
    let registry = Registry::default().with("visits", visits);
    let csv = InputSource::csv("users.csv", None);
    let rate = Rate::parse("400/s").unwrap();
    let mut scenario = Scenario::new("users", "visits", rate, csv);
    // Each checkpoint is encoded twice, by the job and by the oracle, so take only a few.
    scenario.checkpoint.interval = Span::secs(5);
    let scenario = Arc::new(scenario);
    let outcome = Setup::new(&scenario, &registry, &loader, 1).unwrap().run();
    assert_passes(&outcome);
    // The size excludes file headers, offsets and names.
    assert_eq!(outcome.checkpoints.last_bytes, 400_000);
}

/// First of two cells that are equal after each tuple but differ while it is processed.
const FIRST: ValueState = ValueState::new(0, "first");
const SECOND: ValueState = ValueState::new(1, "second");

/// Updates two cells and occasionally fails between the updates.
#[derive(Clone, Debug)]
struct TwoCellUpdater;
impl Bolt for TwoCellUpdater {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "count"]).state(FIRST).state(SECOND);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Done {
        let (first, second) = (cx.get(FIRST).cloned(), cx.get(SECOND).cloned());
        assert_eq!(first, second, "a tuple's changes were seen in part");
        let count = first.as_ref().and_then(Value::as_int).unwrap_or(0) + 1;
        cx.put(FIRST, count.into());
        if cx.random().is_multiple_of(2_000) {
            return Err(ComponentError("between two changes".to_string()));
        }
        cx.put(SECOND, count.into());
        cx.emit(&[tuple.values[0].clone(), count.into()]);
        Ok(())
    }
}

fn twice() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("twice");
    builder.spout("words", Words, 1);
    builder.bolt("twice", TwoCellUpdater, 2).fields("words", &["word"]);
    builder.sink("publish", 1).shuffle("twice");
    builder
}

#[test]
fn the_changes_of_a_tuple_take_effect_together_or_not_at_all() {
    let registry = Registry::default().with("twice", twice);
    let words = InputSource::words(6_000, 50, 0.5);
    let rate = Rate::parse("500/s").unwrap();
    let scenario = Arc::new(Scenario::new("twice", "twice", rate, words));
    let mut restores = 0;
    for seed in 0..4 {
        let outcome = Setup::new(&scenario, &registry, &catalog::file, seed).unwrap().run();
        assert_passes(&outcome);
        assert_eq!(outcome.published["publish"], 6_000);
        restores += outcome.restarts.len();
    }
    assert!(restores >= 5, "{restores} restores");
}

//! Tests a user-defined look-up in a user-defined simulated service, with the public API only.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass::connector::*;
use stormglass::prelude::untyped::*;

const SCENARIO: &str = "tests/it/api/own_lookup/prices.toml";

#[derive(Clone, Debug, Encode, Decode)]
struct Quote {
    id: u32,
    price: i64,
}

impl MessageBody for Quote {}

/// The simulated system. Each request raises the price, so no answer is ever repeated.
#[derive(Clone, Debug, Default)]
struct Exchange {
    price: i64,
}

impl ExternalSystem for Exchange {
    type Request = Quote;
    type Reply = Quote;

    fn apply(&mut self, request: Quote, _: &mut SystemContext) -> Option<Quote> {
        self.price += 1;
        Some(Quote { price: self.price, ..request })
    }
}

#[derive(Clone, Debug)]
struct Client;

impl AsyncLookup for Client {
    fn send(&mut self, lookup: &PendingLookup, cx: &mut LookupContext) {
        cx.send(Quote { id: lookup.id, price: 0 });
    }

    fn on_reply(&mut self, message: &Envelope, cx: &mut LookupContext) {
        if let Some(Quote { id, price }) = message.body() {
            cx.complete(*id, Some(vec![Value::Int(*price)]));
        }
    }
}

/// The settings of a service of the kind "exchange". It has none.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct Settings {}

impl Connector for Settings {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        DurableService::new(setup, Exchange::default())
    }

    fn lookup(&self, setup: &LookupSetup<'_>) -> Result<Box<dyn AsyncLookup>, String> {
        setup.require_read_only()?;
        Ok(Box::new(Client))
    }
}

const SPENT: ValueState = ValueState::new(0, "spent");

/// Adds up the prices of each word.
#[derive(Clone, Debug)]
struct Spend;

impl Bolt for Spend {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "spent"]).state(SPENT);
        declarer.table(TableAccess::LookUps).lookup_capacity(4);
    }
    fn request(&mut self, tuple: &Tuple<'_>) -> Option<LookupRequest> {
        Some(LookupRequest::row("prices", tuple.values))
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let price = cx.looked_up().and_then(|row| row[0].as_int()).expect("each word has a price");
        let spent = price + cx.get(SPENT).and_then(Value::as_int).unwrap_or(0);
        cx.put(SPENT, spent.into());
        cx.emit(&[tuple.values[0].clone(), spent.into()]);
        Ok(())
    }
}

fn simulation(settings: &[&str]) -> Simulation {
    let topology = || {
        let mut builder = TopologyBuilder::new("spending");
        builder.spout("words", Words, 2);
        builder.bolt("spend", Spend, 2).fields("words", &["word"]);
        builder.sink("publish", 1).shuffle("spend");
        builder
    };
    let registry = Registry::default().with("spending", topology);
    Simulation::set(SCENARIO, settings)
        .with(registry.with_connector::<Settings>("exchange"))
        .cases_into(std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("own-lookup"))
}

/// State depends on answers that differ after each restart. The oracle still finds a bug in each
/// mechanism.
#[test]
fn answers_take_effect_exactly_once() {
    for (setting, bug) in [
        ("checkpoint.alignment=aligned", "restore-one-too-far"),
        ("checkpoint.alignment=unaligned", "in-flight-not-persisted"),
        ("recovery=micro-batches", "restore-one-too-far"),
        ("recovery=changelog", "restore-cut-short"),
    ] {
        let run = simulation(&[setting]).run(0);
        assert_eq!(run.outcome.verdict.name(), "passed", "{setting}: {}", run.page);
        assert_eq!((run.rows("publish").len(), run.outcome.effective_faults()), (300, 2));
        let planted = simulation(&[setting]).planted(bug);
        let is_found = (0..10).any(|seed| !planted.run(seed).outcome.violations().is_empty());
        assert!(is_found, "{setting}: {bug}");
    }
}

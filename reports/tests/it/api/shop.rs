//! The guide's job with two topics, written with the prelude alone.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stormglass::prelude::*;

#[derive(Clone, Serialize, Deserialize)]
struct Order {
    id: u32,
    merchant: String,
    time: i64,
    cents: u64,
}

#[derive(Serialize, Deserialize)]
struct Payment {
    id: u32,
    time: i64,
}

const SEEN: ValueState<bool> = ValueState::new("seen").ttl(Ttl::new(Span::hours(1)));

/// Drops the payments that their producer has sent twice.
#[derive(Clone)]
struct FirstPayment;

impl Bolt for FirstPayment {
    type Input = Payment;
    type Output = Payment;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(SEEN);
    }

    fn execute(&mut self, paid: Payment, cx: &mut Context<Payment>) -> Result<(), ComponentError> {
        let is_repeated = SEEN.get(cx).is_some();
        cx.sometimes("repeated-payment", is_repeated);
        if !is_repeated {
            SEEN.put(cx, &true);
            cx.emit(paid);
        }
        Ok(())
    }
}

/// Revenue per merchant and hour, of the orders that were paid in the same minute.
fn topology(new_payments: impl Bolt<Input = Payment, Output = Payment>) -> TopologyBuilder {
    let (flow, strategy) = (Dataflow::new("shop"), WatermarkStrategy::bounded(Span::secs(5)));
    let orders = flow.spout::<Order>("orders", 2).watermarks("time", strategy);
    let payments = flow.spout::<Payment>("payments", 2).reads("paid").watermarks("time", strategy);
    let payments = payments.fields(&["id"]).bolt("new-payments", 2, new_payments);

    let minute = (Window::tumbling(Span::mins(1)), "time");
    let hour = (Window::tumbling(Span::hours(1)), "time");
    orders
        .fields(&["id"])
        .join(&payments.fields(&["id"]), "join", 2, minute, |order, _| order.clone())
        .key_by(|order| order.merchant.to_lowercase())
        .window("hourly", 2, hour, |_, orders| {
            (orders[0].merchant.to_lowercase(), orders.iter().map(|order| order.cents).sum::<u64>())
        })
        .sink("publish", 1);
    flow.finish()
}

fn shop(topology: TopologyBuilder) -> Simulation {
    let time = |id| 10_000 * i64::from(id);
    let order = |id| Order {
        id,
        merchant: ["Acme", "Bolt"][id as usize % 2].into(),
        time: time(id),
        cents: 5,
    };
    // Half of the orders are paid, and each payment comes three times.
    let payment = |number: u32| Payment { id: number / 3, time: time(number / 3) + 1 };
    Simulation::new(topology)
        .input(&Vec::from_iter((0..80).map(order)))
        .topic("paid", &Vec::from_iter((0..120).map(payment)))
}

#[test]
fn revenue_survives_faults() {
    let shop = shop(topology(FirstPayment));
    shop.passes(0..3);
    let revenue: Vec<(String, u64)> = shop.run(7).records("publish");
    assert_eq!(revenue, [("acme".into(), 100), ("bolt".into(), 100)]);
}

/// Remembers the payments in a field, which a restore empties.
#[derive(Clone, Default)]
struct Forgetful(BTreeSet<u32>);

impl Bolt for Forgetful {
    type Input = Payment;
    type Output = Payment;

    fn execute(&mut self, paid: Payment, cx: &mut Context<Payment>) -> Result<(), ComponentError> {
        if self.0.insert(paid.id) {
            cx.emit(paid);
        }
        Ok(())
    }
}

#[test]
fn a_set_in_a_field_is_found_and_its_bolt_is_named() {
    let folder = crate::executable::Folder::new("shop-forgetful");
    let shop = shop(topology(Forgetful::default())).cases_into(folder.path("cases"));
    assert!(shop.clone().faults(&[]).run(0).outcome.violations().is_empty());
    let runs = Vec::from_iter((0..10).map(|seed| shop.run(seed)));
    let failed = Vec::from_iter(runs.iter().filter(|run| !run.outcome.violations().is_empty()));
    assert!(failed.first().expect("a seed fails").page.contains("new-payments"));
}

#[test]
fn a_counter_in_a_closure_is_found_after_two_restarts_in_a_row() {
    let (flow, mut count) = (Dataflow::new("numbers"), 0_u32);
    let number = move |_| {
        count += 1;
        count
    };
    flow.spout::<u32>("records", 1).map("number", 1, number).sink("publish", 1);
    let crash =
        |trigger| Fault { action: Action::Crash, target: Target::WorkerOf("number"), trigger };
    let simulation = Simulation::new(flow.finish())
        .input(&[0_u32; 100])
        .faults(&[crash(Trigger::At(40)), crash(Trigger::Phase("replay", 40))]);
    let run = simulation.run_without_case(0);
    assert_eq!(run.outcome.restarts.len(), 2);
    assert_eq!(run.outcome.summary(), "failed (repeatable)");
}

const GUIDE: &str = include_str!("../../../guide/test-your-topology.md");

/// Each type and constant of the API that the guide names is in the prelude.
#[test]
fn the_prelude_has_all_that_the_guide_uses() {
    let words = |text: &str| -> Vec<String> {
        text.split(|c: char| !c.is_alphanumeric() && c != '_').map(String::from).collect()
    };
    let api = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../engine/api/src");
    let mut folders = vec![api];
    let mut public = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let Ok(source) = std::fs::read_to_string(&path) else {
                folders.push(path);
                continue;
            };
            let items = source.lines().filter(|line| line.starts_with("pub "));
            public.extend(items.filter_map(|line| words(line).into_iter().nth(2)));
        }
    }
    // Code is either between backticks or indented.
    let indented = GUIDE.lines().filter(|line| line.starts_with("    "));
    let code = GUIDE.split('`').skip(1).step_by(2).chain(indented).flat_map(words);
    let is_item = |word: &String| word.starts_with(char::is_uppercase) && public.contains(word);
    // `Input` is also an associated type of a bolt.
    let used: Vec<String> = code.filter(is_item).filter(|word| word != "Input").collect();
    assert!(
        ["Window", "Ttl", "TopologyHarness"]
            .iter()
            .all(|name| used.iter().any(|other| other == name))
    );
    let (_, exports) = include_str!("../../../src/prelude.rs").split_once("\npub use").unwrap();
    let exported = words(exports);
    let missing: Vec<&String> = used.iter().filter(|name| !exported.contains(name)).collect();
    assert!(missing.is_empty(), "the prelude lacks {missing:?}");
}

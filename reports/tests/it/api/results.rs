//! Topologies whose results a recovery changes, and rules about the results.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock, Mutex};

use serde::{Deserialize, Serialize};
use stormglass::prelude::*;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Event {
    kind: String,
    id: u64,
    cents: i64,
}

fn event(kind: &str, id: u64, cents: i64) -> Event {
    Event { kind: kind.into(), id, cents }
}

/// Ten prices, and then orders of these products.
fn prices_then_orders() -> Vec<Event> {
    let prices = (0..10).map(|id| event("price", id, 100 + id as i64));
    prices.chain((0..190).map(|order| event("order", order % 10, 0))).collect()
}

fn price(prices: &mut BTreeMap<u64, i64>, record: &Event) -> Option<Event> {
    if record.kind == "price" {
        return prices.insert(record.id, record.cents).and(None);
    }
    Some(event("sale", record.id, prices.get(&record.id).copied().unwrap_or(0)))
}

fn sales(step: impl FnMut(Event) -> Option<Event> + Clone + Send + Sync + 'static) -> Simulation {
    let flow = Dataflow::new("sales");
    flow.spout::<Event>("events", 2).fields(&["id"]).flat_map("price", 2, step).sink("publish", 1);
    Simulation::new(flow.finish()).input(&prices_then_orders())
}

/// Returns the message with which the test of a simulation fails, and that message on one line.
#[track_caller]
fn failure(simulation: Simulation) -> (String, String) {
    let simulation = simulation.cases_into(env!("CARGO_TARGET_TMPDIR"));
    let panic = catch_unwind(AssertUnwindSafe(|| simulation.passes(0..10))).unwrap_err();
    let message: String = *panic.downcast().unwrap();
    let words = Vec::from_iter(message.split_whitespace()).join(" ");
    (message, words)
}

#[test]
fn state_in_an_arc_is_found() {
    let prices = Arc::new(Mutex::new(BTreeMap::new()));
    let (_, words) = failure(sales(move |record| price(&mut prices.lock().unwrap(), &record)));
    assert!(words.contains("keep it in a state cell"), "{words}");
}

#[test]
fn state_in_a_field_is_found_under_acking() {
    let mut prices = BTreeMap::new();
    let simulation = sales(move |record| price(&mut prices, &record));
    let acking = simulation.setting("guarantee=at-least-once").setting("recovery=acking");
    let (_, words) = failure(acking);
    assert!(words.contains("field"), "{words}");
}

#[test]
fn a_constant_and_a_cache_raise_no_alarm() {
    static RATES: LazyLock<Vec<i64>> = LazyLock::new(|| (1..=10).collect());
    let cache = Arc::new(Mutex::new(BTreeMap::new()));
    let step = move |record: Event| {
        let rate = *cache.lock().unwrap().entry(record.id).or_insert(RATES[record.id as usize]);
        Some(event("sale", record.id, rate))
    };
    sales(step).passes(0..3);
}

/// Drops a payment that it has seen within its time to live.
#[derive(Clone)]
struct Once(ValueState<bool>);

impl Bolt for Once {
    type Input = Event;
    type Output = Event;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(self.0);
    }

    fn execute(&mut self, paid: Event, cx: &mut Context<Event>) -> Result<(), ComponentError> {
        if self.0.get(cx).is_none() {
            self.0.put(cx, &true);
            cx.emit(paid);
        }
        Ok(())
    }
}

#[test]
fn a_time_to_live_that_a_recovery_outlasts_fails_unless_it_is_accepted() {
    let payments = |ttl| {
        let flow = Dataflow::new("payments");
        let once = Once(ValueState::new("seen").ttl(Ttl::new(ttl)));
        flow.spout::<Event>("events", 2).fields(&["id"]).bolt("once", 2, once).sink("publish", 1);
        // Each payment comes again 1.6 s later.
        let ids = (0..200).flat_map(|step| [step + 40, step]);
        let input = Vec::from_iter(ids.map(|id| event("payment", id, 5)));
        Simulation::new(flow.finish()).input(&input)
    };
    let (_, words) = failure(payments(Span::millis(2_500)));
    assert!(words.contains("`seen` of once expires") && words.contains("repeated"), "{words}");
    payments(Span::millis(2_500)).setting("allow-hazards=['timing']").passes(0..3);
    payments(Span::hours(24)).passes(0..3);
}

/// Folds the amounts of each of three accounts, and publishes each result.
fn totals(tasks: u16, fold: fn(i64, i64) -> i64) -> Simulation {
    let flow = Dataflow::new("totals");
    let accounts = flow.spout::<Event>("events", 2).fields(&["kind"]);
    let totals = accounts.stateful_map("fold", tasks, move |paid, total: &mut i64| {
        *total = fold(*total, paid.cents);
        Event { cents: *total, ..paid }
    });
    totals.sink("publish", 1);
    let paid = |id| event(["a", "b", "c"][id as usize % 3], id, (id + id * 37 % 50) as i64);
    Simulation::new(flow.finish()).input(&Vec::from_iter((0..200).map(paid)))
}

#[test]
fn only_the_last_values_of_a_running_total_count() {
    totals(2, i64::max).passes(0..6);
    let snapshot = |tasks, fold| totals(tasks, fold).run(7).rows_snapshot();
    let sums = snapshot(2, |total, cents| total + cents);
    assert!(sums.contains("publish ends with {\"kind\":\"a\",\"cents\":"), "{sums}");
    assert_eq!(sums, snapshot(5, |total, cents| total + cents));
    assert_ne!(sums, snapshot(2, |total, cents| total + 100 * cents));
}

#[test]
fn a_running_total_that_expires_in_a_recovery_fails() {
    const TOTAL: ValueState<i64> = ValueState::new("total").ttl(Ttl::new(Span::secs(1)));
    #[derive(Clone)]
    struct Sum;
    impl Bolt for Sum {
        type Input = Event;
        type Output = Event;

        fn declare(&self, declarer: &mut Declarer) {
            declarer.state(TOTAL);
        }

        fn execute(&mut self, paid: Event, cx: &mut Context<Event>) -> Result<(), ComponentError> {
            let cents = TOTAL.get(cx).unwrap_or(0) + paid.cents;
            TOTAL.put(cx, &cents);
            cx.emit(Event { cents, ..paid });
            Ok(())
        }
    }
    let flow = Dataflow::new("sums");
    flow.spout::<Event>("events", 2).fields(&["kind"]).bolt("sum", 2, Sum).sink("publish", 1);
    let input = Vec::from_iter((0..800).map(|id| event("a", id, id as i64 % 7)));
    let (_, words) = failure(Simulation::new(flow.finish()).input(&input));
    assert!(words.contains("`total` of sum expires"), "{words}");
}

/// Books each transfer on two accounts.
fn ledger(add_rule: impl Fn(&Dataflow)) -> Simulation {
    let flow = Dataflow::new("ledger");
    let legs = flow.spout::<Event>("transfers", 2).flat_map("legs", 2, |transfer: Event| {
        [event("from", transfer.id, -transfer.cents), event("to", transfer.id, transfer.cents)]
    });
    let counted = legs.fields(&["kind"]).stateful_map("book", 2, |leg, legs: &mut u64| {
        *legs += 1;
        leg
    });
    counted.sink("entries", 1);
    add_rule(&flow);
    let transfers = (0..400).map(|id| event("transfer", id, 1 + id as i64));
    Simulation::new(flow.finish()).input(&Vec::from_iter(transfers))
}

#[test]
fn a_rule_holds_after_each_commit_unless_checkpoints_are_unaligned() {
    let simulation = ledger(|flow| {
        flow.always("conserved", |seen| {
            seen.rows::<Event>("entries").map(|entry| entry.cents).sum::<i64>() == 0
        });
    });
    simulation.passes(0..3);
    let (message, words) = failure(simulation.setting("checkpoint.alignment=unaligned"));
    assert!(words.contains("is false after a commit to entries"), "{message}");
    assert!(words.contains(".min.case.json") && message.lines().count() < 25, "{message}");
}

#[test]
fn a_model_stays_valid_while_the_input_shrinks() {
    let with_model = |limit: u64| {
        ledger(|flow| {
            flow.expect("entries", move |input| {
                let transfers = input.of::<Event>().into_iter().filter(move |paid| paid.id < limit);
                transfers.flat_map(|t| [event("from", t.id, -t.cents), event("to", t.id, t.cents)])
            });
        })
    };
    with_model(400).passes(0..2);
    let (message, words) = failure(with_model(399));
    assert!(words.contains("400 records to 1;") && words.contains("399"), "{message}");
}

#[test]
fn a_rule_that_panics_is_an_error_with_its_place() {
    let (message, words) = failure(ledger(|flow| {
        flow.always("typo", |seen| seen.rows::<Event>("entry").count() > 0);
    }));
    assert!(words.contains("results.rs:") && words.contains("no sink `entry`"), "{message}");
}

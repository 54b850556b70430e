//! The guide's job with two topics, written with the prelude alone.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stormglass::prelude::*;
use stormglass_verdict::checks::CheckKind;

#[derive(Clone, Serialize, Deserialize)]
struct Order {
    id: u32,
    merchant: String,
    time: i64,
    cents: u64,
}

#[derive(Clone, Serialize, Deserialize)]
struct Payment {
    id: u32,
    time: i64,
}

/// The folder for the cases of the runs that are meant to fail.
const CASES: &str = env!("CARGO_TARGET_TMPDIR");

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
    for seed in 0..3 {
        let revenue: Vec<(String, u64)> = shop.run(seed).records("publish");
        assert_eq!(revenue, [("acme".into(), 100), ("bolt".into(), 100)]);
    }
}

#[test]
fn a_repeated_payment_counts_once() -> Result<(), ComponentError> {
    let mut job = TopologyHarness::new(&topology(FirstPayment).build().unwrap());
    job.send("orders", &Order { id: 1, merchant: "Acme".into(), time: 1_000, cents: 950 })?;
    job.send("payments", &Payment { id: 1, time: 2_000 })?;
    job.send("payments", &Payment { id: 1, time: 2_000 })?;
    job.watermark("orders", 3_600_000)?;
    job.watermark("payments", 3_600_000)?;
    assert_eq!(job.take_records::<(String, u64)>("publish")?, [("acme".into(), 950)]);
    Ok(())
}

#[test]
fn interval_and_temporal_joins_survive_faults() {
    let (flow, strategy) = (Dataflow::new("joins"), WatermarkStrategy::bounded(Span::secs(5)));
    let orders = flow.spout::<Order>("orders", 2).watermarks("time", strategy).fields(&["id"]);
    let payments = flow.spout::<Payment>("payments", 2).reads("paid").watermarks("time", strategy);
    let payments = payments.fields(&["id"]);
    orders
        .interval_join(&payments, "paid", 2, (0..=10, "time"), |order, _| order.cents)
        .sink("amounts", 1);
    payments
        .temporal_join(&orders, "ordered", 2, "time", |_, order| order.map(|order| order.cents))
        .sink("prices", 1);
    let shop = shop(flow.finish());
    for run in (0..3).map(|seed| shop.run(seed)) {
        assert_eq!(run.records::<u64>("amounts"), [5; 120]);
        assert_eq!(run.records::<Option<u64>>("prices"), [Some(5); 120]);
    }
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
    let failed =
        (0..10).map(|seed| shop.run(seed)).find(|run| !run.outcome.violations().is_empty());
    assert!(failed.expect("a seed fails").page.contains("new-payments"));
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
    let run = simulation.cases_into(CASES).run(0);
    assert_eq!(run.outcome.restarts.len(), 2);
    assert_eq!(run.outcome.summary(), "failed (repeatable)");
    assert!(run.page.contains("in Rust  --rows FILE is `.run(SEED).records(SINK)`\n"));
}

/// Holds each payment back for a second of event time or of the clock, in a field or in state.
#[derive(Clone)]
struct Delay {
    field: Option<Vec<Payment>>,
    uses_clock: bool,
}

const WAITING: ListState<Payment> = ListState::new("waiting");

impl Bolt for Delay {
    type Input = Payment;
    type Output = Payment;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(WAITING);
        _ = if self.uses_clock { declarer.processing_timers() } else { declarer.timers() };
    }

    fn execute(&mut self, paid: Payment, cx: &mut Context<Payment>) -> Result<(), ComponentError> {
        if self.uses_clock {
            let due = cx.now() + 1_000;
            cx.set_processing_timer(due);
        } else {
            cx.set_timer(paid.time + 1_000);
        }
        match &mut self.field {
            Some(field) => field.push(paid),
            None => WAITING.add(cx, &paid),
        }
        Ok(())
    }

    fn on_timer(&mut self, _: Timer, cx: &mut Context<Payment>) -> Result<(), ComponentError> {
        let waiting = self.field.as_mut().map_or_else(|| WAITING.get(cx), std::mem::take);
        WAITING.clear(cx);
        waiting.into_iter().for_each(|paid| cx.emit(paid));
        Ok(())
    }
}

#[test]
fn a_field_that_only_a_timer_reads_is_found() {
    let payments = Vec::from_iter((0..100).map(|id| Payment { id, time: 80 * i64::from(id) }));
    let crash = |percent| Fault {
        action: Action::Crash,
        target: Target::WorkerOf("delay"),
        trigger: Trigger::At(percent),
    };
    let verdict = |delay: Delay| {
        let (flow, strategy) = (Dataflow::new("delay"), WatermarkStrategy::bounded(Span::ZERO));
        let paid = flow.spout::<Payment>("payments", 1).watermarks("time", strategy);
        paid.fields(&["id"]).bolt("delay", 1, delay).sink("publish", 1);
        let simulation = Simulation::new(flow.finish()).input(&payments);
        simulation.faults(&[crash(30), crash(60)]).cases_into(CASES).run(0).outcome.summary()
    };
    for uses_clock in [false, true] {
        assert_eq!(verdict(Delay { field: Some(Vec::new()), uses_clock }), "failed (repeatable)");
        assert_eq!(verdict(Delay { field: None, uses_clock }), "passed");
    }
}

/// Emits a random number for each payment, when its timer fires.
#[derive(Clone)]
struct Lottery;

impl Bolt for Lottery {
    type Input = Payment;
    type Output = u64;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.timers();
    }

    fn execute(&mut self, paid: Payment, cx: &mut Context<u64>) -> Result<(), ComponentError> {
        cx.set_timer(paid.time);
        Ok(())
    }

    fn on_timer(&mut self, _: Timer, cx: &mut Context<u64>) -> Result<(), ComponentError> {
        let number = cx.random();
        cx.emit(number);
        Ok(())
    }
}

#[test]
fn timers_that_fire_together_may_each_draw_a_random_number() {
    let (flow, strategy) = (Dataflow::new("lottery"), WatermarkStrategy::bounded(Span::ZERO));
    let paid = flow.spout::<Payment>("payments", 1).watermarks("time", strategy);
    paid.fields(&["id"]).bolt("draw", 1, Lottery).sink("publish", 1);
    let payments = Vec::from_iter((0..20).map(|id| Payment { id, time: 1_000 }));
    Simulation::new(flow.finish()).input(&payments).passes(0..1);
}

#[test]
fn a_field_that_matters_long_after_the_restart_is_found() {
    let (flow, mut seen) = (Dataflow::new("repeats"), BTreeSet::new());
    let first_only = move |id: u32| seen.insert(id).then_some(id);
    flow.spout::<u32>("ids", 1).flat_map("first", 1, first_only).sink("publish", 1);
    // Only the last record repeats an id, 700 records after the crash.
    let ids = Vec::from_iter((0..1_000_u32).chain([0]));
    let crash = Fault {
        action: Action::Crash,
        target: Target::WorkerOf("first"),
        trigger: Trigger::At(30),
    };
    let run = Simulation::new(flow.finish()).input(&ids).faults(&[crash]).cases_into(CASES).run(0);
    assert_eq!(run.outcome.summary(), "failed (repeatable)");
}

#[test]
fn a_counter_in_a_closure_is_found_with_each_way_to_lose_it() {
    let crash = Fault {
        action: Action::Crash,
        target: Target::WorkerOf("number"),
        trigger: Trigger::At(50),
    };
    let verdict = |uses_state: bool, faults: &[Fault], settings: &[&str]| {
        let (flow, mut field) = (Dataflow::new("numbers"), 0_u32);
        let number = move |_, state: &mut u32| {
            (*state, field) = (*state + 1, field + 1);
            if uses_state { *state } else { field }
        };
        let records = flow.spout::<u32>("records", 1).fields(&["value"]);
        records.stateful_map("number", 1, number).sink("publish", 1);
        let simulation = Simulation::new(flow.finish()).input(&[0_u32; 100]).faults(faults);
        let simulation = settings.iter().fold(simulation, |all, setting| all.setting(setting));
        simulation.cases_into(CASES).run(0).outcome.summary()
    };
    let plain = ["guarantee=at-least-once", "topology.sinks.publish=plain"];
    for (faults, settings) in [
        (&[][..], &["operation=[{ at = '50%', upgrade = {} }]"][..]),
        (&[], &["rescaled-from.number=3"]),
        (&[crash], &[plain[0], plain[1], "checkpoint.mode=at-least-once"]),
        (&[crash], &[plain[0], plain[1], "recovery=stateful-bolts"]),
        (&[crash], &["cluster.profile=flink"]),
    ] {
        assert_eq!(verdict(false, faults, settings), "failed (repeatable)", "{settings:?}");
        assert_eq!(verdict(true, faults, settings), "passed", "{settings:?}");
    }
}

/// Simulates `numbers` -> `build` -> `publish` on ten numbers that repeat, with a crash of `work`.
fn crashed(
    build: impl for<'a> FnOnce(Stream<'a, u32, Keyed<()>>) -> Stream<'a, u32>,
) -> Simulation {
    let flow = Dataflow::new("numbers");
    build(flow.spout("numbers", 1).fields(&["value"])).sink("publish", 1);
    let crash =
        Fault { action: Action::Crash, target: Target::WorkerOf("work"), trigger: Trigger::At(50) };
    let numbers = Vec::from_iter((0..100_u32).map(|number| number % 10));
    Simulation::new(flow.finish()).input(&numbers).faults(&[crash])
}

/// Lets each number pass once within its time to live.
#[derive(Clone)]
struct Distinct(ValueState<bool>);

impl Bolt for Distinct {
    type Input = u32;
    type Output = u32;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(self.0);
    }

    fn execute(&mut self, number: u32, cx: &mut Context<u32>) -> Result<(), ComponentError> {
        if self.0.get(cx).is_none() {
            self.0.put(cx, &true);
            cx.emit(number);
        }
        Ok(())
    }
}

#[test]
fn a_best_effort_filter_passes_only_before_an_exact_one() {
    let run = |is_declared: bool, has_exact: bool, recovery: &str| {
        let mut seen = BTreeSet::new();
        let simulation = crashed(|numbers| {
            let mut new = numbers.flat_map("work", 1, move |n: u32| seen.insert(n).then_some(n));
            if is_declared {
                new = new.configure(|bolt| _ = bolt.best_effort());
            }
            let exact = Distinct(ValueState::new("seen"));
            if has_exact { new.fields(&["value"]).bolt("exact", 1, exact) } else { new }
        });
        simulation.setting(&format!("recovery={recovery}")).cases_into(CASES).run(0).outcome
    };
    for recovery in ["checkpoints", "changelog"] {
        let passed = run(true, true, recovery);
        assert!(passed.summary() == "passed" && passed.checked(CheckKind::StateInFields));
        assert_eq!(passed.warnings, [], "no default of a test is reported as unused");
        assert_eq!(run(true, false, recovery).summary(), "failed (repeatable)");
    }
    assert_eq!(run(false, true, "checkpoints").summary(), "failed (repeatable)");
}

#[test]
fn two_filters_in_fields_do_not_cover_for_each_other() {
    let mut seen = BTreeSet::new();
    let first_only = move |number: u32| seen.insert(number).then_some(number);
    let simulation = crashed(|numbers| {
        let offset = 0;
        let parsed = numbers.map("parse", 1, move |number: u32| number + offset);
        let parsed = parsed.configure(|bolt| _ = bolt.best_effort());
        let new = parsed.flat_map("work", 1, first_only.clone());
        let new = new.configure(|bolt| _ = bolt.best_effort());
        new.flat_map("again", 1, first_only).configure(|bolt| _ = bolt.best_effort())
    });
    let run = simulation.cases_into(CASES).run(0);
    assert_eq!(run.outcome.summary(), "failed (repeatable)");
    let claim = "failed: work keeps state in a field, which a crash loses, like again:";
    assert!(run.page.starts_with(claim), "{}", run.page);
}

#[test]
fn a_field_that_only_reorders_the_rows_of_a_record_is_found() {
    let mut is_first = true;
    let both = move |number: u32| match std::mem::take(&mut is_first) {
        true => [number + 1, number],
        false => [number, number + 1],
    };
    let simulation = crashed(|numbers| {
        numbers.flat_map("work", 1, both).configure(|bolt| _ = bolt.best_effort())
    });
    assert_eq!(simulation.cases_into(CASES).run(0).outcome.summary(), "failed (repeatable)");
}

/// Drops all payments once its timer has fired, which it remembers in a field.
#[derive(Clone, Default)]
struct Closing(bool);

impl Bolt for Closing {
    type Input = Payment;
    type Output = Payment;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.timers();
    }

    fn execute(&mut self, paid: Payment, cx: &mut Context<Payment>) -> Result<(), ComponentError> {
        if paid.time == 0 {
            cx.set_timer(1_000);
        }
        if !self.0 {
            cx.emit(paid);
        }
        Ok(())
    }

    fn on_timer(&mut self, _: Timer, _: &mut Context<Payment>) -> Result<(), ComponentError> {
        self.0 = true;
        Ok(())
    }
}

#[test]
fn a_field_that_only_a_timer_sets_is_found_after_an_upgrade() {
    let (flow, strategy) = (Dataflow::new("closing"), WatermarkStrategy::bounded(Span::ZERO));
    let paid = flow.spout::<Payment>("payments", 1).watermarks("time", strategy);
    paid.fields(&["id"]).bolt("close", 1, Closing::default()).sink("publish", 1);
    let payments = Vec::from_iter((0..100).map(|number| Payment { id: 1, time: 80 * number }));
    let simulation = Simulation::new(flow.finish()).input(&payments).faults(&[]);
    let run =
        simulation.setting("operation=[{ at = '50%', upgrade = {} }]").cases_into(CASES).run(0);
    assert_eq!(run.outcome.summary(), "failed (repeatable)");
}

#[test]
fn a_salt_in_a_field_may_change_the_order_in_which_windows_fire() {
    let (flow, strategy) = (Dataflow::new("salted"), WatermarkStrategy::bounded(Span::secs(1)));
    let mut turn = 0;
    let salt = move |order: Order| {
        turn += 1;
        Order { id: turn % 4, ..order }
    };
    let window = || (Window::tumbling(Span::secs(2)), "time");
    let cents = |orders: &[Order]| orders.iter().map(|order| order.cents).sum::<u64>();
    flow.spout::<Order>("orders", 1)
        .watermarks("time", strategy)
        .map("salt", 1, salt)
        .configure(|bolt| _ = bolt.best_effort())
        .fields(&["merchant", "id"])
        .window("parts", 1, window(), move |_, all| Order { cents: cents(&all), ..all[0].clone() })
        .fields(&["merchant"])
        .window("totals", 1, window(), move |_, all| (all[0].merchant.clone(), cents(&all)))
        .sink("publish", 1);
    let order = |id: u32| Order {
        id,
        merchant: format!("m{}", id % 3),
        time: 100 * i64::from(id),
        cents: 5,
    };
    assert_fields_pass(&Simulation::new(flow.finish()).input(&Vec::from_iter((0..100).map(order))));
}

fn assert_fields_pass(simulation: &Simulation) {
    let run = simulation.clone().cases_into(CASES).run(0);
    assert_eq!(run.outcome.summary(), "passed", "{}", run.page);
    assert!(run.outcome.checked(CheckKind::StateInFields), "{}", run.page);
}

/// Lets each payment pass once, and forgets it when the watermark has reached its time.
#[derive(Clone)]
struct UntilWatermark;

impl Bolt for UntilWatermark {
    type Input = Payment;
    type Output = Payment;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(SEEN).timers();
    }

    fn execute(&mut self, paid: Payment, cx: &mut Context<Payment>) -> Result<(), ComponentError> {
        cx.set_timer(paid.time);
        FirstPayment.execute(paid, cx)
    }

    fn on_timer(&mut self, _: Timer, cx: &mut Context<Payment>) -> Result<(), ComponentError> {
        SEEN.clear(cx);
        Ok(())
    }
}

#[test]
fn a_partition_that_is_behind_holds_back_the_watermark_of_the_check() {
    let (flow, strategy) = (Dataflow::new("skewed"), WatermarkStrategy::bounded(Span::ZERO));
    flow.spout::<Payment>("payments", 1)
        .watermarks("time", strategy)
        .bolt("filter", 1, Forgetful::default())
        .configure(|bolt| _ = bolt.best_effort())
        .fields(&["id"])
        .bolt("exact", 1, UntilWatermark)
        .sink("publish", 1);
    // The two partitions take turns. Each has its payments twice, and one is an hour ahead.
    let payment = |number: u32| {
        let (partition, turn) = (number % 2, number / 4);
        Payment { id: 2 * turn + partition, time: i64::from(3_600_000 * partition + 100 * turn) }
    };
    let payments = Vec::from_iter((0..100).map(payment));
    assert_fields_pass(&Simulation::new(flow.finish()).input(&payments));
}

#[test]
fn a_field_that_only_a_record_out_of_turn_needs_is_found_after_an_upgrade() {
    // The partitions take turns, so an odd number arrives after the even one of its pair. The even
    // ones are in either partition.
    for padding in [&[][..], &[1_000]] {
        let (flow, mut early) = (Dataflow::new("pairs"), BTreeSet::new());
        let pair = move |number: u32, has_first: &mut bool| {
            let is_first = number.is_multiple_of(2);
            *has_first |= is_first;
            match is_first {
                true => early.remove(&(number / 2)),
                false => *has_first || !early.insert(number / 2),
            }
        };
        let numbers = flow.spout::<u32>("numbers", 1).key_by(|number| number / 2);
        numbers.stateful_map("pair", 1, pair).sink("publish", 1);
        let input = Vec::from_iter(padding.iter().copied().chain(0..100));
        let simulation = Simulation::new(flow.finish()).input(&input).faults(&[]);
        let upgraded = simulation.setting("operation=[{ at = '50%', upgrade = {} }]");
        assert_eq!(upgraded.cases_into(CASES).run(0).outcome.summary(), "failed (repeatable)");
    }
}

#[test]
fn a_field_that_chooses_between_two_sinks_is_found() {
    let (flow, mut seen) = (Dataflow::new("routes"), BTreeSet::new());
    let marked = flow.spout::<u32>("numbers", 1).map("mark", 1, move |n| (n, seen.insert(n)));
    let marked = marked.configure(|bolt| _ = bolt.best_effort());
    marked.flat_map("new", 1, |(n, is_new)| is_new.then_some(n)).sink("accepted", 1);
    marked.flat_map("old", 1, |(n, is_new)| (!is_new).then_some(n)).sink("duplicates", 1);
    let run = Simulation::new(flow.finish()).input(&[7_u32; 20]).cases_into(CASES).run(0);
    assert!(run.page.starts_with("failed: mark keeps state in a field"), "{}", run.page);
}

#[test]
fn a_report_says_when_the_fields_of_a_best_effort_bolt_are_not_checked() {
    let mut salt = None;
    let salted = move |_, cx: &mut Context<u32>| {
        let salt = *salt.get_or_insert_with(|| cx.random() as u32);
        cx.emit(salt);
        Ok(())
    };
    let simulation = crashed(|numbers| {
        numbers.process("work", 1, salted).configure(|bolt| _ = bolt.best_effort())
    });
    let page = simulation.clone().cases_into(CASES).run(0).page;
    let words = Vec::from_iter(page.split_whitespace()).join(" ");
    assert!(words.contains("state in fields was not checked"), "{page}");
    assert!(words.contains("the rows change with the fields of work"), "{page}");

    let settings = ["topology.sinks.publish=plain", "guarantee=at-least-once", "recovery=acking"];
    let acking = settings.iter().fold(simulation, |all, setting| all.setting(setting));
    let page = acking.cases_into(CASES).run(0).page;
    assert!(page.contains("`work.best_effort()` has no effect"), "{page}");
}

#[test]
fn a_time_to_live_that_a_recovery_outlasts_is_suspected() {
    let warns_with = |ttl, faults: &[Fault], setting: &str| {
        let seen = Distinct(ValueState::new("seen").ttl(Ttl::new(ttl)));
        let simulation = crashed(|numbers| numbers.bolt("work", 1, seen)).faults(faults);
        let run = simulation.setting(setting).cases_into(CASES).run(0);
        let mut warnings = run.outcome.warnings.iter().chain(run.outcome.findings.warnings());
        warnings.any(|warning| warning.name() == "recovery-outlasts-ttl")
    };
    let warns = |ttl, faults: &[Fault]| warns_with(ttl, faults, "recovery=checkpoints");
    let crash =
        Fault { action: Action::Crash, target: Target::WorkerOf("work"), trigger: Trigger::At(70) };
    assert!(warns(Span::secs(1), &[crash]));
    assert!(!warns(Span::secs(5), &[crash]));
    // No checkpoint completes for five seconds before the crash, so an old one is restored.
    let action = Action::Pause(Span::secs(5));
    let stall = Fault { action, target: Target::Store, trigger: Trigger::At(15) };
    assert!(warns(Span::secs(5), &[stall, crash]));

    assert!(warns_with(Span::millis(500), &[crash], "recovery=changelog"));
    assert!(!warns_with(Span::mins(5), &[crash], "recovery=changelog"));

    let upgrade = |keys| format!("operation=[{{ at = '70%', upgrade = {{ {keys} }} }}]");
    assert!(warns_with(Span::secs(29), &[], &upgrade("downtime = '30s'")));
    assert!(!warns_with(Span::secs(33), &[], &upgrade("downtime = '30s'")));
    assert!(!warns_with(Span::secs(29), &[], &upgrade("downtime = '30s', from = 'nothing'")));
    let cancel = upgrade("downtime = '1s', stop = 'cancel', from = 'checkpoint'");
    assert!(warns_with(Span::secs(5), &[stall], &cancel));
    assert!(!warns_with(Span::secs(5), &[], &cancel));
}

#[test]
#[allow(clippy::disallowed_types, reason = "it is the bug")]
fn shared_memory_is_not_blamed_on_the_sink() {
    let seen = std::sync::Arc::new(std::sync::Mutex::new(BTreeSet::new()));
    let first_only = move |number: u32| seen.lock().unwrap().insert(number).then_some(number);
    let run = crashed(|numbers| numbers.flat_map("work", 1, first_only)).cases_into(CASES).run(0);
    assert!(run.page.contains("`Arc`"), "{}", run.page);
}

#[test]
fn a_field_under_changelogs_is_found_with_its_values_or_despite_the_clock() {
    let page = |reads_clock: bool| {
        let mut count = 0;
        let number = move |_, cx: &mut Context<u32>| {
            count += 1;
            if reads_clock {
                cx.now();
            }
            cx.emit(count);
            Ok(())
        };
        let simulation = crashed(|numbers| numbers.process("work", 1, number));
        let folder = crate::executable::Folder::new("field_under_changelogs");
        simulation.setting("recovery=changelog").cases_into(folder.path("runs")).run(0).page
    };
    let (compared, with_clock) = (page(false), page(true));
    assert!(compared.starts_with("failed: publish[0] wrote (1) of"), "{compared}");
    assert!(with_clock.contains("keeps state in a field"), "{with_clock}");
}

#[test]
#[allow(clippy::disallowed_types, reason = "users keep them in their state")]
fn hash_maps_and_sets_can_be_state() {
    use std::collections::{HashMap, HashSet};

    let flow = Dataflow::new("distinct");
    let count = |number: u32, seen: &mut HashMap<u32, HashSet<u32>>| {
        seen.entry(number % 7).or_default().insert(number);
        seen[&(number % 7)].len()
    };
    flow.spout::<u32>("numbers", 1).key_by(|_| 0).stateful_map("count", 1, count).sink("out", 1);
    Simulation::new(flow.finish()).input(&Vec::from_iter(0..60_u32)).passes(0..2);
}

#[test]
fn a_job_that_fails_for_good_fails_its_first_seed_and_has_no_records() {
    let flow = Dataflow::new("fragile");
    let fail_at_13 = |number: u32, cx: &mut Context<u32>| {
        cx.emit(number);
        if number == 13 { Err(ComponentError::new("unlucky")) } else { Ok(()) }
    };
    flow.spout::<u32>("records", 1).process("check", 1, fail_at_13).sink("publish", 1);
    let simulation = Simulation::new(flow.finish()).input(&Vec::from_iter(0..20_u32));
    let message = |test: &dyn Fn()| {
        let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(test)).unwrap_err();
        panic.downcast_ref::<String>().unwrap().clone()
    };
    let text = message(&|| simulation.passes(0..40));
    assert!(text.starts_with("seed 0 of fragile failed") && text.contains("unlucky"), "{text}");
    let text = message(&|| drop(simulation.run(0).records::<u32>("publish")));
    assert!(text.starts_with("the run has not passed"), "{text}");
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

//! Online shop: joins ads with clicks and clicks with prices, and detects card fraud.
//!
//! A record is the name of an article. The kind of event, the customer and the event time are
//! derived from a hash of the record and its arrival time. Each event has its own delay, so events
//! arrive out of order.

use std::ops::Range;
use std::sync::Arc;

use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::operators::join::{Join, JoinInput, JoinKind};
use stormglass_api::operators::pattern::{Pattern, Skip};
use stormglass_api::operators::window::LATE;
use stormglass_api::time::WatermarkStrategy;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;

use super::visits::Delays;

/// Events of a shop.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct ShopEvents {
    /// Maximum time from an ad to its click, and from the probing payments of a fraud to the theft.
    #[setting(default = Span::secs(10))]
    pub window: Span,
    /// Maximum delay of an event, except for stragglers.
    #[setting(default = Span::secs(2))]
    pub delay: Span,
    /// One in this many events is a straggler, with up to ten times the delay.
    #[setting(default = 50, draw = "5|20")]
    pub stragglers: u32,
    /// Out-of-orderness of events that the watermark allows for.
    #[setting(default = Span::secs(2), draw = "'100ms'|'500ms'")]
    pub disorder: Span,
    /// A partition without an event for this time does not hold event time back.
    #[setting(default = Span::secs(5), draw = "'200ms'|'1s'")]
    pub idle: Span,
    /// Number of customers.
    #[setting(default = 100)]
    pub customers: u32,
}

/// Emits each record as an event: article, customer, number, amount and time.
#[derive(Clone, Debug)]
pub struct Shop {
    delays: Delays,
    customers: u64,
}

const FIELDS: [&str; 5] = ["article", "customer", "number", "amount", "time"];

impl Spout for Shop {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let (draw, time) = self.delays.sample(record);
        let customer = (draw >> 16) % self.customers.max(1);
        let number = draw >> 36;
        // One in ten amounts is large.
        let amount = if number % 100 < 10 { 500 + number % 97 } else { number % 23 };
        let numbers = [customer, number, amount].map(|number| Value::Int(number as i64));
        let [customer, number, amount] = numbers;
        out.emit(&[Value::from(&record.text), customer, number, amount, time.into()]);
        Ok(())
    }
}

/// Forwards the events whose kind is in a range. The kind is the last digit of an event's number.
#[derive(Clone, Debug)]
pub struct KindFilter(Range<i64>);

impl Bolt for KindFilter {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        if self.0.contains(&(tuple.values[2].as_int().unwrap_or(0) % 10)) {
            cx.emit(tuple.values);
        }
        Ok(())
    }
}

impl ShopEvents {
    fn add_spout(&self, builder: &mut TopologyBuilder) {
        let delays = Delays::new(self.delay, self.stragglers);
        let strategy = WatermarkStrategy::bounded(self.disorder).idle_after(self.idle);
        let shop = Shop { delays, customers: self.customers.into() };
        builder.spout("events", shop, 2).watermarks("time", strategy);
    }
}

/// `events` -> `shown`, `clicked` and `priced`, by kind. `clicks` joins each ad with the clicks on
/// it, and `costs` joins each click with the price at its time. Both go to `publish`. Late events
/// go to `late`.
pub fn clicks(settings: &ShopEvents) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("ad-clicks");
    settings.add_spout(&mut builder);
    for (name, kinds) in [("shown", 0..5), ("clicked", 5..9), ("priced", 9..10)] {
        builder.bolt(name, KindFilter(kinds), 2).shuffle("events");
    }
    let join_key = ["article", "customer"];
    let event = JoinInput::new(&join_key, "time", &["number"]);
    let join = Join::new(event.clone(), event).kind(JoinKind::Left);
    // The join result must not depend on which event arrived first.
    let clicks = join.between(0, settings.window.as_millis()).retention(Span::millis(1));
    builder.bolt("clicks", clicks, 3).fields("shown", &join_key).fields("clicked", &join_key);
    let article = |field| JoinInput::new(&["article"], "time", &[field]);
    let costs = Join::new(article("number"), article("amount")).kind(JoinKind::Left).as_of();
    builder.bolt("costs", costs, 2).fields("clicked", &["article"]).fields("priced", &["article"]);
    builder.sink("publish", 2).shuffle("clicks").key(&["number"]).shuffle("costs").key(&["number"]);
    let late = builder.sink("late", 1).shuffle_stream("clicks", LATE).key(&["article", "time"]);
    late.shuffle_stream("costs", LATE).key(&["article", "time"]);
    builder.commutative_outputs();
    builder
}

/// Emits an alarm for a customer's suspicious payments.
#[derive(Clone, Debug)]
pub struct Alarm;

impl Bolt for Alarm {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["customer", "alarm", "payments"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        // Drop the time of the match: it depends on the watermark, whereas the payments do not.
        let [customer, _, payments @ ..] = tuple.values else { return Ok(()) };
        let alarm = ["stolen card", "not confirmed"][tuple.input];
        let payments = Value::List(Arc::new(payments.to_vec()));
        cx.emit(&[customer.clone(), alarm.into(), payments]);
        Ok(())
    }
}

/// `events` -> `thefts` and `unconfirmed`, patterns over the payments of a customer -> `alarms` ->
/// `publish`. Events that are late for `thefts` go to `late`.
///
/// A theft is a large payment that follows small ones. A large payment is unconfirmed if no other
/// payment for the same article follows within the window.
pub fn fraud(settings: &ShopEvents) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("card-fraud");
    settings.add_spout(&mut builder);
    let fields = ["article", "number", "amount"];
    let probes = Pattern::begin("probe", |event| event.int("amount") < 5).times_or_more(2);
    let thefts = probes
        .followed_by("theft", |event| event.int("amount") >= 500)
        .within(settings.window)
        .skip(Skip::PastLast)
        .sorted();
    let large = Pattern::begin("payment", |event| event.int("amount") >= 500);
    let same_article = |event: &stormglass_api::operators::pattern::Candidate<'_>| {
        event.taken("payment", "article").next() == Some(event.get("article"))
    };
    let unconfirmed =
        large.not_followed_by("confirmation", same_article).within(settings.window).sorted();
    let customer = ["customer"];
    for (name, pattern) in [("thefts", thefts), ("unconfirmed", unconfirmed)] {
        let bolt = pattern.detect(&customer, "time", &fields);
        builder.bolt(name, bolt, 3).fields("events", &customer);
    }
    builder.bolt("alarms", Alarm, 2).shuffle("thefts").shuffle("unconfirmed");
    builder.sink("publish", 2).shuffle("alarms").key(&customer);
    builder.sink("late", 1).shuffle_stream("thefts", LATE).key(&["customer", "time"]);
    builder.commutative_outputs();
    builder
}

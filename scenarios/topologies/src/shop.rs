//! Online shop: joins ads with clicks and clicks with prices, and detects card fraud.
//!
//! A record is the name of an article. The kind of event, the customer and the event time are
//! derived from a hash of the record and its arrival time. Each event has its own delay, so events
//! arrive out of order.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stormglass_api::component::{Bolt, BoltContext, Outcome, Record};
use stormglass_api::operators::join::{Join, JoinInput, JoinKind};
use stormglass_api::operators::pattern::{Pattern, Skip};
use stormglass_api::operators::window::LATE;
use stormglass_api::time::WatermarkStrategy;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::typed::{Dataflow, Stream};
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

#[derive(Serialize, Deserialize)]
struct Event {
    article: String,
    customer: u64,
    /// A number whose last digit is the kind of the event.
    number: u64,
    amount: u64,
    time: i64,
}

impl ShopEvents {
    fn spout<'a>(&self, flow: &'a Dataflow) -> Stream<'a, Event> {
        let delays = Delays::new(self.delay, self.stragglers);
        let customers = u64::from(self.customers.max(1));
        let event = move |record: &Record| {
            let (draw, time) = delays.sample(record);
            let (customer, number) = ((draw >> 16) % customers, draw >> 36);
            // One in ten amounts is large.
            let amount = if number % 100 < 10 { 500 + number % 97 } else { number % 23 };
            Ok([Event { article: record.text.to_string(), customer, number, amount, time }])
        };
        let strategy = WatermarkStrategy::bounded(self.disorder).idle_after(self.idle);
        flow.spout_with("events", 2, event).watermarks("time", strategy)
    }
}

/// `events` -> `shown`, `clicked` and `priced`, by kind. `clicks` joins each ad with the clicks on
/// it, and `costs` joins each click with the price at its time. Both go to `publish`. Late events
/// go to `late`.
pub fn clicks(settings: &ShopEvents) -> TopologyBuilder {
    let flow = Dataflow::new("ad-clicks");
    let events = settings.spout(&flow);
    for (name, kinds) in [("shown", 0..5), ("clicked", 5..9), ("priced", 9..10)] {
        events
            .flat_map(name, 2, move |event| kinds.contains(&(event.number % 10)).then_some(event));
    }
    let mut builder = flow.finish();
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

/// Emits an alarm for a customer's suspicious payments. The bolt is untyped, because its inputs
/// have different fields.
#[derive(Clone, Debug)]
struct Alarm;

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
    let flow = Dataflow::new("card-fraud");
    settings.spout(&flow);
    let mut builder = flow.finish();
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

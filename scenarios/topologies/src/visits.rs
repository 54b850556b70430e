//! Page views: how often was a page visited in each minute, and by how many visitors?
//!
//! A record is the name of a page. Who visited it and when follows from the record and its arrival:
//! visits are reported late, each by another time.
//!
//! `page-totals` adds up what `page-views` publishes: it reads a topic.

use stormglass_engine::api::builder::TopologyBuilder;
use stormglass_engine::api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::time::{Timer, WatermarkStrategy};
use stormglass_engine::api::tuple::Tuple;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::window::{COUNT, DISTINCT, LATE, SUM, Window};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::Span;

use super::topic::TopicSpout;

/// The beginning of a run in event time: 1 January 2026, in milliseconds since 1970.
pub const EPOCH: i64 = 1_767_225_600_000;

stormglass_sim::settings! {
    /// Page views.
    pub struct PageViews {
        /// Length of a window.
        pub window: Span = Span::secs(60),
        /// A visit is reported after this time at most.
        pub delay: Span = Span::secs(5),
        /// One visit of this number is reported up to ten times later.
        pub stragglers: u32 = 50,
        /// How much later than others the watermark expects a visit.
        pub disorder: Span = Span::secs(5),
        /// Windows are kept for this time to take in visits that come still later.
        pub lateness: Span = Span::ZERO,
        /// A partition without a visit for this time does not hold event time back.
        pub idle: Span = Span::secs(5),
        /// Number of different visitors.
        pub visitors: u32 = 500,
    }
}

/// How long after it happened something is reported.
#[derive(Clone, Debug)]
pub(crate) struct Delays {
    longest: u64,
    stragglers: u64,
}

impl Delays {
    /// At most `longest`; one of `stragglers` up to ten times later.
    pub(crate) fn new(longest: Span, stragglers: u32) -> Delays {
        Delays { longest: ms(longest), stragglers: stragglers.into() }
    }
    /// A random number that belongs to a record, and when it happened.
    pub(crate) fn event(&self, record: &Record) -> (u64, i64) {
        let draw = fingerprint(record.text.as_bytes()) ^ record.arrival.nanos();
        let draw = fingerprint(&draw.to_le_bytes());
        let longest = match (draw >> 32).is_multiple_of(self.stragglers.max(1)) {
            true => self.longest * 10,
            false => self.longest,
        };
        let arrival = record.arrival.nanos() / 1_000_000;
        (draw, EPOCH + arrival as i64 - (draw % (longest + 1)) as i64)
    }
}

/// Emits each record as a visit: page, visitor and time.
#[derive(Clone, Debug)]
pub struct Visits {
    delays: Delays,
    visitors: u64,
}

const fn ms(span: Span) -> u64 {
    span.as_nanos() / 1_000_000
}

impl Spout for Visits {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["page", "visitor", "time"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let (draw, time) = self.delays.event(record);
        let visitor = (draw >> 16) % self.visitors.max(1);
        let page = Value::from(&record.text);
        out.emit(&[page, Value::Int(visitor as i64), Value::Int(time)]);
        Ok(())
    }
}

const VIEWS: ValueState = ValueState::new(0, "views");
const VISITORS: ValueState = ValueState::new(1, "visitors");

/// Puts views and visitors of a page and window together. They come from two bolts, each when its
/// own event time has reached the end of the window; when that of both has, the row is complete.
#[derive(Clone, Debug)]
pub struct PageReport;

impl Bolt for PageReport {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["page", "window_start", "views", "visitors"]);
        declarer.state(VIEWS).state(VISITORS).timers();
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [_, _, _, time, result] = tuple.values else { return Ok(()) };
        let of = if tuple.get("views").is_some() { VIEWS } else { VISITORS };
        cx.put(of, result.clone());
        cx.set_timer(time.as_int().unwrap_or(0));
        Ok(())
    }
    fn timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let result = |of| cx.get(of).cloned().unwrap_or(Value::Null);
        let row = [timer.key[0].clone(), timer.key[1].clone(), result(VIEWS), result(VISITORS)];
        cx.clear();
        cx.emit(&row);
        Ok(())
    }
}

const LAST: ValueState = ValueState::new(0, "last");

/// Reports visitors who have left: who has not visited any page for a while.
#[derive(Clone, Debug)]
pub struct Left {
    away: i64,
}

impl Bolt for Left {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["visitor", "time"]).state(LAST).timers();
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let time = tuple.values[2].as_int().unwrap_or(0);
        let last = cx.get(LAST).and_then(Value::as_int);
        if last.is_none_or(|last| time > last) {
            last.into_iter().for_each(|last| cx.delete_timer(last + self.away));
            cx.put(LAST, time.into());
            cx.set_timer(time + self.away);
        }
        Ok(())
    }
    fn timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.clear();
        cx.emit(&[timer.key[0].clone(), timer.at.into()]);
        Ok(())
    }
}

impl PageViews {
    /// Adds the spout `visits`.
    pub fn visits(&self, builder: &mut TopologyBuilder) {
        let delays = Delays::new(self.delay, self.stragglers);
        let visits = Visits { delays, visitors: self.visitors.into() };
        let strategy = WatermarkStrategy::bounded(self.disorder).idle_after(self.idle);
        builder.spout("visits", visits, 2).watermarks("time", strategy);
    }
}

/// `visits` -> `left` by visitor -> `publish`.
pub fn visitors(settings: &PageViews) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("visitors");
    settings.visits(&mut builder);
    let away = ms(settings.window) as i64;
    builder.bolt("left", Left { away }, 3).fields("visits", &["visitor"]);
    builder.sink("publish", 2).shuffle("left").key(&["visitor", "time"]);
    builder
}

/// `visits` -> `views` and `visitors`, by page in windows -> `report` -> `publish`; what comes too
/// late for the views goes to `late`.
pub fn topology(settings: &PageViews) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("page-views");
    settings.visits(&mut builder);
    let window = Window::tumbling(settings.window).lateness(settings.lateness);
    let views = window.clone().aggregate(&["page"], "time", ("views", COUNT));
    let visitors = window.aggregate(&["page"], "time", ("visitor", DISTINCT));
    builder.bolt("views", views, 4).fields("visits", &["page"]);
    builder.bolt("visitors", visitors, 2).fields("visits", &["page"]);
    let key = ["page", "window_start"];
    builder.bolt("report", PageReport, 2).fields("views", &key).fields("visitors", &key);
    builder.sink("publish", 2).shuffle("report").key(&key);
    builder.sink("late", 1).shuffle_stream("views", LATE).key(&["page", "time"]);
    if settings.lateness.is_zero() {
        builder.commutative_outputs();
    }
    builder
}

stormglass_sim::settings! {
    /// Totals of page views.
    pub struct PageTotals {
        /// Length of a window.
        pub window: Span = Span::secs(10),
        /// How much later than others the watermark expects a record.
        pub disorder: Span = Span::secs(5),
        /// A partition without a record for this time does not hold event time back.
        pub idle: Span = Span::secs(5),
    }
}

/// `reports` -> `totals`, by page in windows -> `publish`; what comes too late goes to `late`.
pub fn totals(settings: &PageTotals) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("page-totals");
    let reports = TopicSpout(&["page", "window_start", "views", "visitors"]);
    let strategy = WatermarkStrategy::bounded(settings.disorder).idle_after(settings.idle);
    builder.spout("reports", reports, 2).watermarks("window_start", strategy);
    let window = Window::tumbling(settings.window);
    let totals = window.aggregate(&["page"], "window_start", ("views", SUM));
    builder.bolt("totals", totals, 3).fields("reports", &["page"]);
    builder.sink("publish", 2).shuffle("totals").key(&["page", "window_start"]);
    builder.sink("late", 1).shuffle_stream("totals", LATE).key(&["page", "time"]);
    builder.commutative_outputs();
    builder
}

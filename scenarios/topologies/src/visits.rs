//! Page views: the number of views and of distinct visitors per page and window.
//!
//! A record is the name of a page. The visitor and the event time are derived from a hash of the
//! record and its arrival time. Each visit has its own delay, so visits arrive out of order.
//!
//! `page-totals` reads the topic that `page-views` publishes, and sums the views.

use serde::{Deserialize, Serialize};
use stormglass_api::component::{self, BoltContext, Outcome, Record};
use stormglass_api::operators::window::{COUNT, DISTINCT, LATE, SUM, Window};
use stormglass_api::time::{self, WatermarkStrategy};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::tuple::Tuple;
use stormglass_api::typed::{Bolt, Context, Dataflow, Declarer, Stream, Timer, ValueState};
use stormglass_api::value::Value;
use stormglass_api::{state, topology};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;

use super::topic::TopicSpout;

/// Event time at the start of a run: 1 January 2026, in milliseconds since 1970.
pub const EPOCH: i64 = 1_767_225_600_000;

/// Page views.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct PageViews {
    /// Length of a window.
    #[setting(default = Span::secs(60))]
    pub window: Span,
    /// Maximum delay of a visit, except for stragglers.
    #[setting(default = Span::secs(5))]
    pub delay: Span,
    /// One in this many visits is a straggler, with up to ten times the delay.
    #[setting(default = 50, draw = "5|20")]
    pub stragglers: u32,
    /// Out-of-orderness of visits that the watermark allows for.
    #[setting(default = Span::secs(5), draw = "'100ms'|'500ms'")]
    pub disorder: Span,
    /// Allowed lateness: windows are kept for this time to accept late visits.
    #[setting(default = Span::ZERO, draw = "'300ms'|'2s'")]
    pub lateness: Span,
    /// A partition without a visit for this time does not hold event time back.
    #[setting(default = Span::secs(5), draw = "'200ms'|'1s'")]
    pub idle: Span,
    /// Number of different visitors.
    #[setting(default = 500, draw = "3|20")]
    pub visitors: u32,
}

/// Distribution of the delay between an event and the arrival of its record.
#[derive(Clone, Debug)]
pub(crate) struct Delays {
    max_delay_ms: u64,
    straggler_one_in: u64,
}

impl Delays {
    /// Creates delays of at most `max_delay`. For one in `stragglers` records, the limit is ten
    /// times higher.
    pub(crate) fn new(max_delay: Span, stragglers: u32) -> Delays {
        Delays { max_delay_ms: max_delay.as_millis() as u64, straggler_one_in: stragglers.into() }
    }
    /// Returns a hash of the record, for use as a random number, and its event time in
    /// milliseconds.
    pub(crate) fn sample(&self, record: &Record) -> (u64, i64) {
        let draw = fingerprint(record.text.as_bytes()) ^ record.arrival.nanos();
        let draw = fingerprint(&draw.to_le_bytes());
        let max_delay_ms = match (draw >> 32).is_multiple_of(self.straggler_one_in.max(1)) {
            true => self.max_delay_ms * 10,
            false => self.max_delay_ms,
        };
        let arrival = record.arrival.nanos() / 1_000_000;
        (draw, EPOCH + arrival as i64 - (draw % (max_delay_ms + 1)) as i64)
    }
}

/// One view of a page.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Visit {
    /// The name of the page.
    pub page: String,
    /// The number of the visitor.
    pub visitor: u64,
    /// The event time, in milliseconds since 1970.
    pub time: i64,
}

const VIEWS: state::ValueState = state::ValueState::new(0, "views");
const VISITORS: state::ValueState = state::ValueState::new(1, "visitors");

/// Joins the view and visitor counts of a page and window. The two counts come from different bolts
/// at different times. The row is emitted when the watermarks of both have reached the end of the
/// window. The bolt is untyped, because its inputs have different fields.
#[derive(Clone, Debug)]
struct PageReport;

impl component::Bolt for PageReport {
    fn declare(&self, declarer: &mut topology::stream::Declarer) {
        declarer.stream(&["page", "window_start", "views", "visitors"]);
        declarer.state(VIEWS).state(VISITORS).timers();
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [_, _, _, time, result] = tuple.values else { return Ok(()) };
        let state = if tuple.get("views").is_some() { VIEWS } else { VISITORS };
        cx.put(state, result.clone());
        cx.set_timer(time.as_int().unwrap_or(0));
        Ok(())
    }
    fn on_timer(&mut self, timer: &time::Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let result = |cell| cx.get(cell).cloned().unwrap_or(Value::Null);
        let row = [timer.key[0].clone(), timer.key[1].clone(), result(VIEWS), result(VISITORS)];
        cx.clear();
        cx.emit(&row);
        Ok(())
    }
}

const LAST_VISIT: ValueState<i64> = ValueState::new("last");

#[derive(Serialize, Deserialize)]
struct Departure {
    visitor: u64,
    time: i64,
}

/// Reports visitors who have not visited any page for `timeout_ms` of event time.
#[derive(Clone)]
struct VisitorTimeout {
    timeout_ms: i64,
}

impl Bolt for VisitorTimeout {
    type Input = Visit;
    type Output = Departure;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(LAST_VISIT).timers();
    }

    fn execute(&mut self, Visit { time, .. }: Visit, cx: &mut Context<Departure>) -> Outcome {
        let last = LAST_VISIT.get(cx);
        if last.is_none_or(|last| time > last) {
            if let Some(last) = last {
                cx.delete_timer(last + self.timeout_ms);
            }
            LAST_VISIT.put(cx, &time);
            cx.set_timer(time + self.timeout_ms);
        }
        Ok(())
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context<Departure>) -> Outcome {
        cx.clear();
        cx.emit(Departure { visitor: timer.key()?, time: timer.at });
        Ok(())
    }
}

impl PageViews {
    /// Adds the spout `visits`, with these delays and watermarks.
    pub fn spout<'a>(&self, flow: &'a Dataflow) -> Stream<'a, Visit> {
        let delays = Delays::new(self.delay, self.stragglers);
        let visitors = u64::from(self.visitors.max(1));
        let visit = move |record: &Record| {
            let (draw, time) = delays.sample(record);
            Ok([Visit { page: record.text.to_string(), visitor: (draw >> 16) % visitors, time }])
        };
        let strategy = WatermarkStrategy::bounded(self.disorder).idle_after(self.idle);
        flow.spout_with("visits", 2, visit).watermarks("time", strategy)
    }

    /// Returns a topology that has only [the spout](Self::spout).
    pub fn builder(&self, name: &str) -> TopologyBuilder {
        let flow = Dataflow::new(name);
        self.spout(&flow);
        flow.finish()
    }
}

/// `visits` -> `left` by visitor -> `publish`.
pub fn visitors(settings: &PageViews) -> TopologyBuilder {
    let flow = Dataflow::new("visitors");
    settings
        .spout(&flow)
        .fields(&["visitor"])
        .bolt("left", 3, VisitorTimeout { timeout_ms: settings.window.as_millis() })
        .sink_with("publish", 2, |sink| sink.key(&["visitor", "time"]));
    flow.finish()
}

/// `visits` -> `views` and `visitors`, by page in windows -> `report` -> `publish`. Visits that are
/// late for `views` go to `late`.
pub fn topology(settings: &PageViews) -> TopologyBuilder {
    let mut builder = settings.builder("page-views");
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

/// Totals of page views.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct PageTotals {
    /// Length of a window.
    #[setting(default = Span::secs(10))]
    pub window: Span,
    /// Out-of-orderness of records that the watermark allows for.
    #[setting(default = Span::secs(5), draw = "'1s'")]
    pub disorder: Span,
    /// A partition without a record for this time does not hold event time back.
    #[setting(default = Span::secs(5), draw = "'1s'")]
    pub idle: Span,
}

/// `reports` -> `totals`, by page in windows -> `publish`. Late reports go to `late`.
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

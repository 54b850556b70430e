//! Event time: when something happened, as the records themselves say, in milliseconds since 1970.
//!
//! A tuple bears its event time in a field like any other. A spout says which one, and makes
//! *watermarks* of it: a watermark of `t` says that no more tuple with a time up to `t` is
//! expected. They travel with the tuples, and a task's watermark is the lowest of its inputs'
//! (Flink's rules: `BoundedOutOfOrdernessWatermarks`, `StatusWatermarkValve`). A bolt sets
//! *timers*, which are part of its keyed state, and is called when its watermark has reached them.
//! Timers in *processing time* go by the clock of the machine instead, and need no watermarks.
//!
//! ```
//! use stormglass_engine::api::component::{Bolt, BoltContext, Outcome};
//! use stormglass_engine::api::state::ValueState;
//! use stormglass_engine::api::stream::Declarer;
//! use stormglass_engine::api::time::Timer;
//! use stormglass_engine::api::tuple::Tuple;
//! use stormglass_engine::api::value::Value;
//!
//! const LAST: ValueState = ValueState::new(0, "last");
//!
//! /// Reports a sensor of which nothing was heard for a minute.
//! #[derive(Clone, Debug)]
//! struct Silence;
//!
//! impl Bolt for Silence {
//!     fn declare(&self, declarer: &mut Declarer) {
//!         declarer.stream(&["sensor", "time"]).state(LAST).timers();
//!     }
//!     fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
//!         let time = tuple.get("time").and_then(Value::as_int).unwrap_or(0);
//!         let last = cx.get(LAST).and_then(Value::as_int).unwrap_or(time).max(time);
//!         cx.put(LAST, last.into());
//!         cx.set_timer(last + 60_000);
//!         Ok(())
//!     }
//!     fn timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
//!         if cx.get(LAST) == Some(&Value::Int(timer.at - 60_000)) {
//!             cx.emit(&[timer.key[0].clone(), timer.at.into()]);
//!         }
//!         Ok(())
//!     }
//! }
//! ```

use stormglass_sim::time::Span;

use crate::api::value::Value;
use crate::model::ids::StreamId;

/// Before every event: the watermark of a task that knows nothing yet.
pub const BEGINNING: i64 = i64::MIN;
/// After every event: the watermark of an input that has ended (Flink's `Watermark.MAX_WATERMARK`).
pub const END: i64 = i64::MAX;
/// Name of the stream that carries watermarks. Components cannot declare it themselves.
pub const WATERMARKS: &str = "watermarks";

/// How a spout makes watermarks of the times that it emits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WatermarkStrategy {
    /// How much later than others of its partition a record can come. What comes later still may be
    /// late.
    pub disorder: Span,
    /// Progress of event time after which the next watermark is sent.
    pub every: Span,
    /// A partition without a new record for this time does not hold event time back. If absent, it
    /// does so for good.
    pub idle: Option<Span>,
    /// A partition that is further ahead of the slowest one than this, of all spouts that have such
    /// a limit, is not read until the others have caught up. If absent, it is always read.
    pub drift: Option<Span>,
}

impl WatermarkStrategy {
    /// Records come in any order within this time. A watermark every 200 ms of event time; no
    /// partition is ever idle.
    pub const fn bounded(disorder: Span) -> Self {
        WatermarkStrategy { disorder, every: Span::millis(200), idle: None, drift: None }
    }
    /// The same, but a partition without a new record for this time is idle.
    #[must_use]
    pub const fn idle_after(self, idle: Span) -> Self {
        WatermarkStrategy { idle: Some(idle), ..self }
    }
    /// The same, but partitions that are this far ahead of the slowest one wait for it: bolts then
    /// keep fewer open windows. A partition that is never idle can hold up all others for good.
    #[must_use]
    pub const fn aligned_within(self, drift: Span) -> Self {
        WatermarkStrategy { drift: Some(drift), ..self }
    }
}

/// Which clock a timer goes by.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum TimeDomain {
    /// Event time: the watermark of the task.
    Event,
    /// Processing time: the wall clock of the machine.
    Processing,
}

/// A timer whose time has come.
#[derive(Clone, Copy, Debug)]
pub struct Timer<'a> {
    /// The clock that it was set by.
    pub domain: TimeDomain,
    /// Its time.
    pub at: i64,
    /// The key that it was set for.
    pub key: &'a [Value],
}

/// What a component has to do with event time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Timing {
    /// A spout that makes watermarks: the stream and the field that bear the time.
    pub source: Option<(StreamId, u16, WatermarkStrategy)>,
    /// The stream on which it sends watermarks to those after it.
    pub stream: Option<StreamId>,
    /// The slot of the operator state that holds its own watermark and those of its inputs.
    pub clock: Option<u16>,
    /// The slot of the keyed state that holds the timers of a key.
    pub timers: Option<u16>,
    /// Whether some of them may be in processing time.
    pub processing: bool,
}

/// The effect of lateness on a tuple, see
/// [`BoltContext::late`](crate::api::component::BoltContext::late).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LateKind {
    /// The tuple was dropped, or emitted on the stream for late tuples.
    Dropped,
    /// The tuple was processed, but may have missed partners in a join.
    Processed,
    /// No further late tuple: a note on the results of one, for the topology's
    /// [`WholeInput`](crate::api::topology::WholeInput).
    Note,
}

/// A tuple that reached a bolt behind its watermark.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LateTuple {
    /// Name of the bolt.
    pub bolt: smol_str::SmolStr,
    /// The effect of its lateness.
    pub kind: LateKind,
    /// Event time of the tuple, or the last millisecond of its window.
    pub time: i64,
    /// The watermark of the bolt.
    pub watermark: i64,
    /// The values that the bolt has reported.
    pub values: alloc::vec::Vec<Value>,
}

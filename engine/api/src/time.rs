//! Event time: the time at which something happened according to the record itself, in milliseconds
//! since 1970.
//!
//! A tuple carries its event time in an ordinary field. A spout names that field and derives
//! *watermarks* from it: a watermark of `t` means that no more tuples with a time up to `t` are
//! expected. Watermarks travel with the tuples, and a task's watermark is the minimum over its
//! inputs (Flink's `BoundedOutOfOrdernessWatermarks` and `StatusWatermarkValve`). A bolt sets
//! *timers*, which are part of its keyed state and fire when its watermark reaches them. Timers in
//! *processing time* use the machine's clock instead, and need no watermarks.
//!
//! ```
//! use stormglass_api::component::{Bolt, BoltContext, Outcome};
//! use stormglass_api::state::ValueState;
//! use stormglass_api::topology::stream::Declarer;
//! use stormglass_api::time::Timer;
//! use stormglass_api::tuple::Tuple;
//! use stormglass_api::value::Value;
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
//!     fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
//!         if cx.get(LAST) == Some(&Value::Int(timer.at - 60_000)) {
//!             cx.emit(&[timer.key[0].clone(), timer.at.into()]);
//!         }
//!         Ok(())
//!     }
//! }
//! ```

use stormglass_sim::time::Span;

use crate::codec::{Decode, Encode, Reader, Sink};
use crate::ids::StreamId;
use crate::value::Value;

#[doc(hidden)]
pub mod bugs;
pub mod source_watermarks;
pub mod task_watermark;

/// Initial watermark of a task, before any event time.
pub const BEGINNING: i64 = i64::MIN;
/// Watermark of an input that has ended (Flink's `Watermark.MAX_WATERMARK`).
pub const END: i64 = i64::MAX;
/// Name of the stream that carries watermarks. Components cannot declare it themselves.
pub const WATERMARKS: &str = "watermarks";

/// Rules by which a spout derives watermarks from the event times that it emits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WatermarkStrategy {
    /// Maximum out-of-orderness within a partition. Records that are delayed by more may be late.
    pub disorder: Span,
    /// Minimum advance of the watermark, in event time, before the next one is sent.
    pub every: Span,
    /// Length of a mini-batch in event time. At most one watermark is sent per mini-batch, as by
    /// Flink 1.20's `RowTimeMiniBatchAssginerOperator`.
    pub batch: Option<Span>,
    /// Idleness timeout: a partition without a new record for this long no longer holds back the
    /// watermark. With `None` it holds it back indefinitely.
    pub idle: Option<Span>,
    /// Maximum drift for watermark alignment. A partition that is further ahead of the slowest
    /// partition, among all spouts with such a limit, is paused until the others catch up. `None`
    /// disables alignment.
    pub drift: Option<Span>,
}

impl WatermarkStrategy {
    /// Creates a strategy for bounded out-of-orderness: the watermark lags the highest timestamp by
    /// `disorder` plus 1 ms. A watermark is sent every 200 ms of event time, and no partition is
    /// ever idle.
    pub const fn bounded(disorder: Span) -> Self {
        WatermarkStrategy {
            disorder,
            every: Span::millis(200),
            batch: None,
            idle: None,
            drift: None,
        }
    }
    /// Marks a partition as idle after `idle` without a new record.
    #[must_use]
    pub const fn idle_after(self, idle: Span) -> Self {
        WatermarkStrategy { idle: Some(idle), ..self }
    }
    /// Pauses partitions that are more than `drift` ahead of the slowest one, so that bolts keep
    /// fewer open windows. A partition that never becomes idle can block all others indefinitely.
    #[must_use]
    pub const fn aligned_within(self, drift: Span) -> Self {
        WatermarkStrategy { drift: Some(drift), ..self }
    }
    /// Whether `watermark` is in the same mini-batch as the last one `sent`, and is therefore
    /// suppressed.
    pub fn is_in_batch(&self, sent: i64, watermark: i64) -> bool {
        self.batch.is_some_and(|length| {
            let number = |time: i64| time.saturating_add(1).div_euclid(length.as_millis().max(1));
            number(sent) == number(watermark)
        })
    }
}

/// Clock that a timer uses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
pub enum TimeDomain {
    /// Event time: the watermark of the task.
    Event,
    /// Processing time: the wall clock of the machine.
    Processing,
}

/// A timer that has fired.
#[derive(Clone, Copy, Debug)]
pub struct Timer<'a> {
    /// The clock on which the timer was set.
    pub domain: TimeDomain,
    /// Time for which the timer was set, in milliseconds since 1970.
    pub at: i64,
    /// The key for which the timer was set, which is also the current key.
    pub key: &'a [Value],
}

/// Where a spout's tuples carry their event time, and how watermarks are derived from it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WatermarkSource {
    /// The stream whose tuples carry the event time.
    pub stream: StreamId,
    /// Position of the event-time field.
    pub field: u16,
    /// The watermark strategy.
    pub strategy: WatermarkStrategy,
}

/// Event-time and timer configuration of a component.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Timing {
    /// Set for a spout whose watermarks a downstream bolt needs.
    pub source: Option<WatermarkSource>,
    /// Stream on which the component sends watermarks downstream.
    pub stream: Option<StreamId>,
    /// Slot of the operator state that holds the component's watermark and those of its inputs.
    pub watermark_slot: Option<u16>,
    /// The slot of the keyed state that holds the timers of a key.
    pub timer_slot: Option<u16>,
    /// Whether the bolt declares processing-time timers.
    pub has_processing_timers: bool,
    /// See [`Declarer::flush_timers`](crate::topology::stream::Declarer::flush_timers).
    pub flushes: bool,
    /// See [`Declarer::clears_by_timer`](crate::topology::stream::Declarer::clears_by_timer).
    pub clears_by_timer: bool,
    /// See [`Declarer::save_watermark`](crate::topology::stream::Declarer::save_watermark).
    pub saves_watermark: bool,
    /// Milliseconds that the subscribers subtract from the watermarks of this component.
    pub watermark_delay: i64,
}

impl Timing {
    /// Returns the time up to which processing-time timers fire at `now`: all of them if they flush
    /// a buffer.
    pub fn fires_until(&self, now: i64) -> i64 {
        if self.flushes { END } else { now }
    }
}

/// The effect of lateness on a tuple, see
/// [`BoltContext::late`](crate::component::BoltContext::late).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LateKind {
    /// The tuple was dropped, or emitted on the stream for late tuples.
    Dropped,
    /// The tuple was processed, but may have missed matches in a join.
    Processed,
    /// Not an additional late tuple, but a note that lateness may have changed a result, for
    /// example by splitting a session.
    Note,
    /// No tuple was late, but the bolt accessed expired state of the input with this index.
    ExpiredState(u8),
}

impl LateKind {
    /// Whether the report counts as a late tuple.
    pub fn is_late_tuple(self) -> bool {
        matches!(self, LateKind::Dropped | LateKind::Processed)
    }
}

/// Implemented by hand because a single `u8` has no codec.
impl Encode for LateKind {
    fn put(&self, to: &mut impl Sink) {
        let number = match self {
            LateKind::Dropped => 0,
            LateKind::Processed => 1,
            LateKind::Note => 2,
            LateKind::ExpiredState(input) => 3 + u16::from(*input),
        };
        number.put(to);
    }
}
impl Decode for LateKind {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        Some(match u16::take(reader)? {
            0 => LateKind::Dropped,
            1 => LateKind::Processed,
            2 => LateKind::Note,
            number => LateKind::ExpiredState(u8::try_from(number - 3).ok()?),
        })
    }
}

/// A tuple that reached a bolt behind its watermark.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LateTuple {
    /// Name of the bolt.
    pub bolt: smol_str::SmolStr,
    /// The treatment of the late tuple.
    pub kind: LateKind,
    /// Event time of the tuple, or the last millisecond of its window.
    pub time: i64,
    /// Watermark of the bolt when it reported the tuple.
    pub watermark: i64,
    /// The values that the bolt reported for the tuple.
    pub values: alloc::vec::Vec<Value>,
}

//! Event-time windows, implemented as an ordinary bolt with timers. Modeled on Flink 1.20's
//! `WindowOperator` and its assigners, triggers and evictors.
//!
//! ```
//! use stormglass_api::topology::builder::TopologyBuilder;
//! # use stormglass_api::component::{Outcome, Record, Spout, SpoutContext};
//! # use stormglass_api::topology::stream::Declarer;
//! use stormglass_api::time::WatermarkStrategy;
//! use stormglass_api::operators::window::{COUNT, Window};
//! use stormglass_sim::time::Span;
//! # #[derive(Clone, Debug)]
//! # struct Visits;
//! # impl Spout for Visits {
//! #     fn declare(&self, declarer: &mut Declarer) {
//! #         declarer.stream(&["page", "time"]);
//! #     }
//! #     fn next(&mut self, _: &Record, _: &mut dyn SpoutContext) -> Outcome {
//! #         Ok(())
//! #     }
//! # }
//!
//! let minute = Window::tumbling(Span::secs(60)).lateness(Span::secs(10));
//! let views = minute.aggregate(&["page"], "time", ("views", COUNT));
//! let mut builder = TopologyBuilder::new("page-views");
//! let strategy = WatermarkStrategy::bounded(Span::secs(5));
//! builder.spout("visits", Visits, 2).watermarks("time", strategy);
//! builder.bolt("views", views, 4).fields("visits", &["page"]);
//! builder.sink("publish", 1).shuffle("views");
//! builder.build().unwrap();
//! ```
//!
//! The bolt emits for each window the key, `window_start`, `window_end`, `window_time` (the last
//! millisecond of the window: the event time of the result) and the result. A tuple that is late
//! for all its windows goes to the stream `late`, with the key, `time` and the value.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;

use smol_str::SmolStr;
use stormglass_sim::time::Span;

use super::basic::{owned_names, project};
use crate::component::{Bolt, BoltContext, ComponentError, Outcome};
use crate::operators::bugs;
use crate::state::Aggregate;
use crate::state::cell::{Cell, CellKind};
use crate::state::update_items;
use crate::time::{BEGINNING, END, TimeDomain, Timer};
use crate::topology::stream::Declarer;
use crate::tuple::Tuple;
use crate::value::Value;

mod aggregates;
mod sum;
#[cfg(test)]
mod tests;

pub use aggregates::{AVERAGE, COLLECT, COUNT, DISTINCT, MAX, MIN, SUM};

/// Name of the stream on which built-in operators emit late tuples.
pub const LATE: &str = "late";

/// Window definition: assigns tuples to windows, and determines when they fire. Times are in
/// milliseconds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Window {
    /// Determines the windows to which a tuple belongs.
    pub assigner: Assigner,
    /// Determines when a window fires.
    pub trigger: WindowTrigger,
    /// Whether a window's contents are cleared each time it fires.
    pub is_purging: bool,
    /// Removes tuples before a window fires; `None` keeps all.
    pub evictor: Option<Evictor>,
    /// Allowed lateness in milliseconds, see [`Window::lateness()`].
    pub lateness: i64,
    /// Time in milliseconds for which closed windows are kept, see [`Window::retention()`].
    pub retention: i64,
    /// Whether windows use event time (the default) or processing time.
    pub domain: TimeDomain,
}

/// Assigns tuples to windows (Flink's `WindowAssigner`).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Assigner {
    /// A window begins at each multiple of `slide`, shifted by `offset`, as in Flink 1.20's
    /// `SlidingEventTimeWindows`. Tumbling windows have `slide == size`.
    Sliding {
        /// Length of a window in milliseconds.
        size: i64,
        /// Milliseconds between the starts of consecutive windows.
        slide: i64,
        /// Shift of the window starts in milliseconds.
        offset: i64,
    },
    /// One window with all tuples of a key.
    Global,
    /// One window with the tuples that a key has in a batch, see [`Window::batch`].
    Batch,
    /// A window extends until no tuple has arrived for the gap.
    Session(SessionGap),
}

/// Time for which a session stays open after each of its tuples.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SessionGap {
    /// The same gap for every tuple.
    Fixed(Span),
    /// The gap is this span multiplied by the integer in the named field of the tuple.
    Field(SmolStr, Span),
}

/// Condition under which a window fires, that is, emits its result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WindowTrigger {
    /// Fires when the watermark reaches the window's end, and again for each late tuple, as Flink
    /// 1.20's `EventTimeTrigger` does. This is the default.
    EventTime,
    /// Fires each time this number of tuples has arrived, as Flink 1.20's `CountTrigger` does. It
    /// does not fire at the end of the window, so tuples since the last firing are lost.
    Count(i64),
    /// Fires at each multiple of this interval and at the window's end, as Flink 1.20's
    /// `ContinuousEventTimeTrigger` does.
    Continuous(Span),
    /// Fires when the input has ended, or at the window's end if it has one.
    EndOfStream,
}

/// Selects the tuples that a window keeps when it fires.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Evictor {
    /// Keeps this number of the most recently arrived tuples.
    Count(i64),
    /// Keeps the tuples that are less than this span older than the newest one.
    Time(Span),
}

impl Window {
    const fn new(assigner: Assigner, trigger: WindowTrigger) -> Self {
        let (is_purging, evictor, domain) = (false, None, TimeDomain::Event);
        Window { assigner, trigger, is_purging, evictor, lateness: 0, retention: 0, domain }
    }
    /// Consecutive, non-overlapping windows of length `size`.
    pub const fn tumbling(size: Span) -> Self {
        Window::sliding(size, size)
    }
    /// Windows of length `size`, one every `slide`. Both must be at least a millisecond.
    pub const fn sliding(size: Span, slide: Span) -> Self {
        let (size, slide, offset) = (size.as_millis(), slide.as_millis(), 0);
        Window::new(Assigner::Sliding { size, slide, offset }, WindowTrigger::EventTime)
    }
    /// Windows that end when no tuple of the key has arrived for `gap`. Sessions that overlap or
    /// touch are merged.
    pub const fn session(gap: SessionGap) -> Self {
        Window::new(Assigner::Session(gap), WindowTrigger::EventTime)
    }
    /// One window per key, which never ends.
    pub const fn global(trigger: WindowTrigger) -> Self {
        Window::new(Assigner::Global, trigger)
    }
    /// One window per key and micro-batch, as for Trident's `aggregate` and `join`. It fires when
    /// its batch ends, and its result has the time [`END`]. With another recovery mechanism, it
    /// ends when [flush timers](Declarer::flush_timers) fire. It takes no options.
    pub const fn batch() -> Self {
        Window::new(Assigner::Batch, WindowTrigger::EndOfStream).processing_time()
    }
    /// Windows of this number of tuples. Their results have the time [`END`].
    pub const fn count(tuples: i64) -> Self {
        Window::global(WindowTrigger::Count(tuples)).purging()
    }
    /// Windows of the last `size` tuples, which fire after every `slide` tuples.
    pub const fn sliding_count(size: i64, slide: i64) -> Self {
        Window::global(WindowTrigger::Count(slide)).evictor(Evictor::Count(size))
    }
    /// Shifts the start of windows by this many milliseconds, for example for time zones.
    #[must_use]
    pub fn offset(mut self, millis: i64) -> Self {
        if let Assigner::Sliding { offset, .. } = &mut self.assigner {
            *offset = millis;
        }
        self
    }
    /// Sets the allowed lateness: windows stay open this much longer, and late tuples update their
    /// results.
    #[must_use]
    pub const fn lateness(mut self, lateness: Span) -> Self {
        self.lateness = lateness.as_millis();
        self
    }
    /// Retains closed windows, except sessions, for this much longer. Late tuples are not added to
    /// them, unless a restart has reset event time (`checkpoint.event-time = false`): then they are
    /// added to the retained contents, as in Kafka Streams. A result that was already emitted is
    /// not emitted again.
    #[must_use]
    pub const fn retention(mut self, retention: Span) -> Self {
        self.retention = retention.as_millis();
        self
    }
    /// Puts tuples into windows by the wall clock of the machine that processes them. No tuple is
    /// late then, and no watermark is needed; after a failure, records may fall into other windows.
    #[must_use]
    pub const fn processing_time(mut self) -> Self {
        self.domain = TimeDomain::Processing;
        self
    }
    /// Replaces the trigger.
    #[must_use]
    pub const fn trigger(mut self, trigger: WindowTrigger) -> Self {
        self.trigger = trigger;
        self
    }
    /// Clears the contents of a window each time it fires.
    #[must_use]
    pub const fn purging(mut self) -> Self {
        self.is_purging = true;
        self
    }
    /// Sets the evictor. Windows then store every tuple instead of an accumulator.
    #[must_use]
    pub const fn evictor(mut self, evictor: Evictor) -> Self {
        self.evictor = Some(evictor);
        self
    }
    /// Returns a bolt that aggregates a field of the tuples in each window. The result is named
    /// after `field`; [`COUNT`] reads no field and accepts any name. `keys` are the fields by which
    /// the input is grouped. `time` is the event-time field, and is ignored in processing time.
    pub fn aggregate(
        self,
        keys: &[&str],
        time: &str,
        (field, aggregate): (&str, &'static dyn Aggregate),
    ) -> WindowBolt {
        let windows = WindowOperator { window: self, aggregate };
        WindowBolt { windows, keys: owned_names(keys), time: time.into(), field: field.into() }
    }

    /// Returns start and end of each window of a tuple, newest first. Arithmetic wraps as in Java.
    fn assign(&self, time: i64, gap: i64) -> impl Iterator<Item = (i64, i64)> + use<> {
        let ((start, end), count, slide) = match self.assigner {
            Assigner::Global | Assigner::Batch => ((BEGINNING, END), 1, 0),
            Assigner::Session(_) => ((time, time.wrapping_add(gap)), 1, 0),
            Assigner::Sliding { size, slide, offset } => {
                let slide = slide.max(1);
                // Find the newest window that starts at or before `time`, then count the windows
                // that contain `time`.
                let start = time.wrapping_sub(time.wrapping_sub(offset).rem_euclid(slide));
                let count = (size - time.wrapping_sub(start) + slide - 1) / slide;
                ((start, start.wrapping_add(size)), count, slide)
            }
        };
        (0..count).map(move |n| (start.wrapping_sub(n * slide), end.wrapping_sub(n * slide)))
    }

    /// Returns the session gap after a tuple, in milliseconds; 0 for other windows.
    #[inline]
    pub(crate) fn gap(&self, tuple: &Tuple<'_>) -> Result<i64, ComponentError> {
        Ok(match &self.assigner {
            Assigner::Session(SessionGap::Fixed(gap)) => gap.as_millis(),
            Assigner::Session(SessionGap::Field(name, unit)) => {
                let value = field(tuple, name)?;
                let type_error = || wrong_value(name, value, "a session gap must be an integer");
                value.as_int().ok_or_else(type_error)?.saturating_mul(unit.as_millis())
            }
            _ => 0,
        })
    }

    /// Returns the reason why this window could never produce a result, if there is one.
    fn validation_error(&self) -> Option<&'static str> {
        match (&self.assigner, self.trigger) {
            (Assigner::Sliding { size, slide, .. }, _) if *size < 1 || *slide < 1 => {
                Some("the size and the slide of its windows must be at least `Span::millis(1)`")
            }
            (Assigner::Batch, _) if *self != Window::batch() => {
                Some("its windows end with their batch: use `Window::batch()` without options")
            }
            (_, WindowTrigger::Count(..=0)) => Some("its windows must count at least 1 tuple"),
            _ => None,
        }
    }

    /// Returns the last millisecond of the window that ends at `end`.
    const fn max_timestamp(end: i64) -> i64 {
        if end == END { END } else { end.wrapping_sub(1) }
    }

    /// Returns the time at which a window stops accepting late tuples.
    const fn close_time(&self, end: i64) -> i64 {
        Window::max_timestamp(end).saturating_add(self.lateness)
    }

    /// Returns the time at which a window's state is deleted.
    const fn deletion_time(&self, end: i64) -> i64 {
        let retention = match self.assigner {
            Assigner::Session(_) => 0,
            _ => self.retention,
        };
        self.close_time(end).saturating_add(retention)
    }
}

/// A bolt that aggregates tuples in windows, see [`Window::aggregate`].
#[derive(Clone, Debug)]
pub struct WindowBolt {
    /// The window definition and the aggregate function.
    pub windows: WindowOperator,
    /// Fields by which the input is grouped.
    pub keys: Vec<SmolStr>,
    /// The event-time field; ignored in processing time.
    pub time: SmolStr,
    /// The field to aggregate; also the name of the result field.
    pub field: SmolStr,
}

/// Open windows of a key, in the order in which they were opened. Each has its start, its contents,
/// its end (sessions only) and the trigger state (stateful triggers only).
const OPEN_WINDOWS: Cell = Cell::new(0, "windows", CellKind::Value);
// Positions among the values of one open window.
const START: usize = 0;
const CONTENTS: usize = 1;
const SESSION_END: usize = 2;
const SESSION_TRIGGER: usize = 3;

/// Window logic for the current key, shared by the window bolt and the window join.
///
/// In its methods, `open` is the flat list of the key's open windows, a `window` slice holds the
/// values of one of them, and `now` is the watermark.
#[derive(Clone, Debug)]
pub struct WindowOperator {
    /// The window definition.
    pub window: Window,
    /// The function that aggregates the tuples of each window.
    pub aggregate: &'static dyn Aggregate,
}

/// Results to emit and timers to change after the windows were updated.
#[derive(Default)]
pub(crate) struct WindowEffects {
    /// Start, end and result of each window that fired.
    pub(crate) results: Vec<(i64, i64, Value)>,
    timers_to_set: Vec<i64>,
    timers_to_delete: Vec<i64>,
}

impl WindowEffects {
    pub(crate) fn is_empty(&self) -> bool {
        self.results.is_empty() && self.timers_to_set.is_empty() && self.timers_to_delete.is_empty()
    }
}

impl WindowOperator {
    fn is_session(&self) -> bool {
        matches!(self.window.assigner, Assigner::Session(_))
    }
    fn is_batch(&self) -> bool {
        matches!(self.window.assigner, Assigner::Batch)
    }
    fn has_trigger_state(&self) -> bool {
        matches!(self.window.trigger, WindowTrigger::Count(_) | WindowTrigger::Continuous(_))
    }
    /// Number of stored values per window.
    fn stride(&self) -> usize {
        2 + usize::from(self.is_session()) + usize::from(self.has_trigger_state())
    }
    /// Returns the start and the exclusive end of a stored window.
    #[inline]
    fn bounds(&self, window: &[Value]) -> (i64, i64) {
        let start = window[START].as_int().unwrap_or(BEGINNING);
        let end = match self.window.assigner {
            Assigner::Global | Assigner::Batch => END,
            Assigner::Sliding { size, .. } => start.wrapping_add(size),
            Assigner::Session(_) => window[SESSION_END].as_int().unwrap_or(END),
        };
        (start, end)
    }

    /// Adds a tuple to a window. Returns whether the window fires.
    fn add(
        &self,
        window: &mut [Value],
        time: i64,
        item: &Value,
        now: i64,
        effects: &mut WindowEffects,
    ) -> bool {
        let max_timestamp = Window::max_timestamp(self.bounds(window).1);
        let contents = &mut window[CONTENTS];
        if self.window.evictor.is_some() {
            let element = Value::List(Arc::new([Value::Int(time), item.clone()].into()));
            match contents {
                Value::List(elements) => Arc::make_mut(elements).push(element),
                none => *none = Value::List(Arc::new([element].into())),
            }
        } else {
            if *contents == Value::Null {
                *contents = self.aggregate.create();
            }
            self.aggregate.add(contents, item);
        }
        let trigger_state = window.last_mut().expect("a window has a start");
        match self.window.trigger {
            WindowTrigger::EventTime => max_timestamp <= now,
            WindowTrigger::EndOfStream => false,
            WindowTrigger::Count(tuples) => {
                let count = trigger_state.as_int().unwrap_or(0) + 1;
                let is_full = count >= tuples;
                *trigger_state = if is_full { Value::Null } else { Value::Int(count) };
                is_full
            }
            WindowTrigger::Continuous(every) => {
                // Schedule the first early firing, at the next multiple of the interval.
                if max_timestamp > now && *trigger_state == Value::Null {
                    let every = every.as_millis().max(1);
                    let next = max_timestamp.min((time - time % every).saturating_add(every));
                    *trigger_state = Value::Int(next);
                    effects.timers_to_set.push(next);
                }
                max_timestamp <= now
            }
        }
    }

    /// Runs the trigger of a window for the timer at `at`. Returns whether the window fires.
    fn trigger_on_timer(&self, window: &mut [Value], at: i64, effects: &mut WindowEffects) -> bool {
        let max_timestamp = Window::max_timestamp(self.bounds(window).1);
        let trigger_state = window.last_mut().expect("a window has a start");
        match self.window.trigger {
            WindowTrigger::EventTime | WindowTrigger::EndOfStream => at == max_timestamp,
            WindowTrigger::Count(_) => false,
            WindowTrigger::Continuous(_) if at == max_timestamp => true,
            WindowTrigger::Continuous(every) => {
                let due = *trigger_state == Value::Int(at);
                if due {
                    let next = max_timestamp.min(at + every.as_millis().max(1));
                    *trigger_state = Value::Int(next);
                    effects.timers_to_set.push(next);
                }
                due
            }
        }
    }

    /// Adds the result of a window to `effects`, unless the window is empty.
    fn fire(&self, window: &mut [Value], effects: &mut WindowEffects) {
        let (start, end) = self.bounds(window);
        let contents = &mut window[CONTENTS];
        if *contents == Value::Null {
            return;
        }
        let result = match (&self.window.evictor, &mut *contents) {
            (Some(evictor), Value::List(elements)) => {
                evict(*evictor, Arc::make_mut(elements));
                let mut result = self.aggregate.create();
                elements.iter().for_each(|element| {
                    self.aggregate.add(&mut result, &decode_element(element).1)
                });
                self.aggregate.result(&result)
            }
            (_, contents) => self.aggregate.result(contents),
        };
        effects.results.push((start, end, result));
        if self.window.is_purging {
            *contents = Value::Null;
        }
    }

    /// Adds a tuple to its windows, opening them as needed. Returns false if it is late for all of
    /// them.
    fn add_to_windows(
        &self,
        open: &mut Vec<Value>,
        time: i64,
        item: &Value,
        gap: i64,
        now: i64,
        effects: &mut WindowEffects,
    ) -> bool {
        let (mut accepted, stride) = (false, self.stride());
        for new in self.window.assign(time, gap) {
            let (start, end) = match self.window.assigner {
                Assigner::Session(_) => self.merge_sessions(open, new, now, effects),
                _ => new,
            };
            if self.window.close_time(end) <= now && end != END {
                continue;
            }
            accepted = true;
            let existing =
                open.chunks(stride).position(|window| self.bounds(window) == (start, end));
            let offset = stride * existing.unwrap_or(open.len() / stride);
            // Open the window, and set the timers that fire and delete it.
            if existing.is_none() {
                open.reserve_exact(stride);
                open.extend([Value::Int(start), Value::Null]);
                if self.is_session() {
                    open.push(Value::Int(end));
                }
                open.resize(offset + stride, Value::Null);
                let max_timestamp = Window::max_timestamp(end);
                let fires_at_end = !matches!(self.window.trigger, WindowTrigger::Count(_));
                if fires_at_end && max_timestamp > now {
                    effects.timers_to_set.push(max_timestamp);
                }
                let deletion = self.window.deletion_time(end);
                if deletion != END && (deletion != max_timestamp || !fires_at_end) {
                    effects.timers_to_set.push(deletion);
                }
            }
            let window = &mut open[offset..offset + stride];
            if self.add(window, time, item, now, effects) {
                self.fire(window, effects);
            }
        }
        accepted
    }

    /// Merges the `new` session with the open sessions that it overlaps or touches. Returns the
    /// merged bounds.
    fn merge_sessions(
        &self,
        open: &mut Vec<Value>,
        new: (i64, i64),
        now: i64,
        effects: &mut WindowEffects,
    ) -> (i64, i64) {
        let (stride, bounds) = (self.stride(), |window: &[Value]| self.bounds(window));
        let (new_start, new_end) = new;
        let touches = |window: &&[Value]| {
            let (start, end) = bounds(window);
            start <= new_end && end >= new_start
        };
        let mut touched: Vec<Vec<Value>> =
            open.chunks(stride).filter(touches).map(<[Value]>::to_vec).collect();
        touched.sort_by_key(|window| bounds(window));
        let all_bounds = touched.iter().map(|window| bounds(window)).chain([new]);
        let (start, end) = all_bounds.fold(new, |a, b| (a.0.min(b.0), a.1.max(b.1)));
        let Some((first, others)) = touched.split_first() else { return new };
        if others.is_empty() && bounds(first) == (start, end) {
            return (start, end);
        }
        let mut merged = first.clone();
        (merged[START], merged[SESSION_END]) = (Value::Int(start), Value::Int(end));
        // Merge trigger states and contents. Counts add up; of two firing times, the earlier one
        // stays.
        for other in others {
            if self.has_trigger_state() {
                let (merged_trigger, other_trigger) =
                    (&merged[SESSION_TRIGGER], &other[SESSION_TRIGGER]);
                merged[SESSION_TRIGGER] =
                    match (merged_trigger.as_int(), other_trigger.as_int(), self.window.trigger) {
                        (Some(a), Some(b), WindowTrigger::Count(_)) => Value::Int(a + b),
                        (a, b, _) => a.into_iter().chain(b).min().map_or(Value::Null, Value::Int),
                    };
            }
            match (&self.window.evictor, &mut merged[CONTENTS], &other[CONTENTS]) {
                (Some(_), Value::List(contents), Value::List(more)) => {
                    Arc::make_mut(contents).extend(more.iter().cloned());
                }
                (_, Value::Null, more) => merged[CONTENTS] = more.clone(),
                (_, _, Value::Null) => {}
                (_, contents, more) => self.aggregate.merge(contents, more),
            }
        }
        let next_firing = self.next_early_firing(&merged);
        let untouched = open.chunks(stride).filter(|window| !touches(window)).flatten().cloned();
        *open = untouched.chain(merged).collect();
        // Replace the timers of the old sessions, but keep those that an open window still needs.
        let timers = |end: i64| [Window::max_timestamp(end), self.window.close_time(end)];
        let is_needed = |at: &i64| {
            open.chunks(stride).any(|window| {
                timers(bounds(window).1).contains(at) || self.next_early_firing(window) == Some(*at)
            })
        };
        effects.timers_to_delete.extend(
            touched.iter().flat_map(|window| timers(bounds(window).1)).filter(|at| !is_needed(at)),
        );
        effects.timers_to_set.extend(timers(end).into_iter().filter(|at| *at > now));
        effects.timers_to_set.extend(next_firing);
        (start, end)
    }

    /// Returns the time at which a continuous trigger fires next, if that is before the end.
    fn next_early_firing(&self, window: &[Value]) -> Option<i64> {
        let WindowTrigger::Continuous(_) = self.window.trigger else { return None };
        let (_, end) = self.bounds(window);
        window.last()?.as_int().filter(|at| *at < Window::max_timestamp(end))
    }

    pub(crate) fn declare(&self, declarer: &mut Declarer) {
        declarer.cell(OPEN_WINDOWS);
        if !matches!(self.window.assigner, Assigner::Global) {
            declarer.clears_by_timer();
        }
        if let Some(error) = self.window.validation_error() {
            declarer.refuse(error);
        }
        if let Assigner::Session(SessionGap::Field(name, _)) = &self.window.assigner {
            declarer.input_fields(.., &[name]);
        }
        match self.window.domain {
            TimeDomain::Event => declarer.timers(),
            TimeDomain::Processing if self.is_batch() => declarer.flush_timers(),
            TimeDomain::Processing => declarer.processing_timers(),
        };
    }

    /// Returns the time of a tuple, and the watermark or its equivalent in processing time. `name`
    /// is the field with the event time.
    #[inline]
    pub(crate) fn time_and_watermark(
        &self,
        tuple: &Tuple<'_>,
        name: &str,
        cx: &mut dyn BoltContext,
    ) -> Result<(i64, i64), ComponentError> {
        match self.window.domain {
            TimeDomain::Event => Ok((event_time(tuple, name)?, cx.watermark())),
            // In processing time, the previous millisecond acts as the watermark.
            TimeDomain::Processing => {
                let now = cx.stamp() / 1_000_000;
                Ok((now, now - 1))
            }
        }
    }

    /// Adds a tuple to the current key's windows. The flag is false if it is late for all of them.
    #[inline]
    pub(crate) fn insert(
        &self,
        time: i64,
        item: &Value,
        gap: i64,
        now: i64,
        cx: &mut dyn BoltContext,
    ) -> (bool, WindowEffects) {
        let (mut effects, mut accepted) = (WindowEffects::default(), false);
        update_items(&OPEN_WINDOWS, cx, &mut |open| {
            accepted = self.add_to_windows(open, time, item, gap, now, &mut effects);
        });
        if accepted
            && self.window.domain == TimeDomain::Event
            && self.window.trigger == WindowTrigger::EventTime
        {
            // Tell the lineage which timers will emit results that include this tuple.
            cx.feeds_timers(&|| {
                let ends =
                    || self.window.assign(time, gap).map(|(_, end)| Window::max_timestamp(end));
                // Later tuples can extend a session, so its end is not known yet.
                let last = if self.is_session() { END } else { ends().max().unwrap_or(END) };
                ends().min().unwrap_or(time)..=last
            });
        }
        (accepted, effects)
    }

    /// Fires the windows that are due at `at`, and deletes the expired ones.
    pub(crate) fn on_timer(&self, at: i64, cx: &mut dyn BoltContext) -> WindowEffects {
        let mut effects = WindowEffects::default();
        let ends_batch = self.is_batch() && !cx.bug(bugs::BATCH_WINDOW_KEPT);
        update_items(&OPEN_WINDOWS, cx, &mut |open| {
            let (mut offset, stride) = (0, self.stride());
            while offset < open.len() {
                let window = &mut open[offset..offset + stride];
                if self.trigger_on_timer(window, at, &mut effects) {
                    self.fire(window, &mut effects);
                }
                let (_, end) = self.bounds(window);
                match ends_batch || end != END && self.window.deletion_time(end) <= at {
                    true => drop(open.drain(offset..offset + stride)),
                    false => offset += stride,
                }
            }
        });
        effects
    }

    /// Updates the timers, then calls `emit` for each fired window, with the row prefix (key,
    /// start, end, time) and the result.
    pub(crate) fn apply_effects(
        &self,
        effects: WindowEffects,
        key: &[Value],
        cx: &mut dyn BoltContext,
        emit: impl Fn(Vec<Value>, Value, &mut dyn BoltContext),
    ) {
        let domain = self.window.domain;
        effects.timers_to_delete.into_iter().for_each(|at| cx.change_timer(domain, at, false));
        effects.timers_to_set.into_iter().for_each(|at| cx.change_timer(domain, at, true));
        for (start, end, result) in effects.results {
            let window = [start, end, Window::max_timestamp(end)].map(Value::Int);
            emit([key, &window].concat(), result, cx);
        }
    }
}

/// Returns the event time in the field `name`. Fails if the value is not an integer.
#[inline]
pub(crate) fn event_time(tuple: &Tuple<'_>, name: &str) -> Outcome<i64> {
    let value = field(tuple, name)?;
    let rule = "an event time is an integer, in milliseconds since 1970";
    value.as_int().ok_or_else(|| wrong_value(name, value, rule))
}

/// Checks the value of a field before it is aggregated.
#[inline]
pub(crate) fn check_aggregate_input(
    value: &Value,
    name: &str,
    aggregate: &dyn Aggregate,
) -> Outcome {
    aggregate.check(value).map_err(|rule| wrong_value(name, value, rule))
}

/// The error for a value that breaks a rule of a ready-made bolt.
#[cold]
pub(crate) fn wrong_value(name: &str, value: &Value, rule: &str) -> ComponentError {
    ComponentError(format!("field `{name}` is {value}, but {rule}: convert it where it is emitted"))
}

/// Returns the value of a field. Fails if it is missing.
pub(crate) fn field<'a>(tuple: &'a Tuple<'_>, name: &str) -> Outcome<&'a Value> {
    tuple.get(name).ok_or_else(|| ComponentError(format!("its input has no field `{name}`")))
}

/// Appends the result to `row` and emits it.
fn emit_result(mut row: Vec<Value>, result: Value, cx: &mut dyn BoltContext) {
    row.push(result);
    cx.emit(&row);
}

/// Returns time and value of a tuple stored for an evictor.
fn decode_element(element: &Value) -> (i64, Value) {
    match element {
        Value::List(pair) => (pair[0].as_int().unwrap_or(0), pair[1].clone()),
        other => (0, other.clone()),
    }
}

fn evict(evictor: Evictor, elements: &mut Vec<Value>) {
    match evictor {
        Evictor::Count(max_count) => {
            let excess = elements.len().saturating_sub(usize::try_from(max_count).unwrap_or(0));
            elements.drain(..excess);
        }
        Evictor::Time(span) => {
            let newest =
                elements.iter().map(|element| decode_element(element).0).max().unwrap_or(0);
            elements.retain(|element| {
                decode_element(element).0 > newest.saturating_sub(span.as_millis())
            });
        }
    }
}

impl Bolt for WindowBolt {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn declare(&self, declarer: &mut Declarer) {
        let mut fields: Vec<&str> = self.keys.iter().map(SmolStr::as_str).collect();
        let late_fields = [&fields[..], &["time", &self.field]].concat();
        fields.extend(["window_start", "window_end", "window_time", &self.field]);
        declarer.stream(&fields).named_stream(LATE, &late_fields);
        declarer.input_key(.., &self.keys);
        if self.windows.window.domain == TimeDomain::Event {
            declarer.input_fields(.., &[&self.time]);
        }
        if self.windows.aggregate.reads_values() {
            declarer.input_fields(.., &[&self.field]);
        }
        self.windows.declare(declarer);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (time, now) = self.windows.time_and_watermark(tuple, &self.time, cx)?;
        let item = tuple.get(&self.field).unwrap_or(&Value::Null);
        check_aggregate_input(item, &self.field, self.windows.aggregate)?;
        let gap = self.windows.window.gap(tuple)?;
        let time = time.saturating_sub(cx.bug(bugs::WINDOW_END_INCLUSIVE).into());
        let now = if time <= now && cx.bug(bugs::CLOSED_WINDOW_REOPENED) { BEGINNING } else { now };
        let (accepted, mut effects) = self.windows.insert(time, item, gap, now, cx);
        if time <= now && !effects.results.is_empty() && cx.bug(bugs::LATE_FIRING_SKIPPED) {
            effects.results.clear();
        }
        if accepted && effects.is_empty() {
            return Ok(());
        }
        let key = project(tuple, &self.keys)?;
        if !accepted && time.saturating_add(self.windows.window.lateness) <= now {
            cx.emit_to(LATE, &[&key[..], &[Value::Int(time), item.clone()]].concat());
        }
        self.windows.apply_effects(effects, &key, cx, emit_result);
        Ok(())
    }

    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let effects = self.windows.on_timer(timer.at, cx);
        self.windows.apply_effects(effects, timer.key, cx, emit_result);
        Ok(())
    }
}

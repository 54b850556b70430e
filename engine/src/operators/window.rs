//! Windows over event time: an ordinary bolt on top of timers. Rules after Flink's
//! `WindowOperator`, its assigners, triggers and evictors.
//!
//! ```
//! use stormglass_engine::api::builder::TopologyBuilder;
//! # use stormglass_engine::api::component::{Outcome, Record, Spout, SpoutContext};
//! # use stormglass_engine::api::stream::Declarer;
//! use stormglass_engine::api::time::WatermarkStrategy;
//! use stormglass_engine::operators::window::{COUNT, Window};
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

use smol_str::SmolStr;
use stormglass_sim::time::Span;

use crate::api::cell::{Cell, CellKind};
use crate::api::component::{Bolt, BoltContext, ComponentError, Outcome};
use crate::api::state::Aggregate;
use crate::api::stream::{Declarer, Fields};
use crate::api::time::{BEGINNING, END, TimeDomain, Timer};
use crate::api::tuple::Tuple;
use crate::api::value::Value;

mod aggregates;
mod sum;
#[cfg(test)]
mod tests;

pub use aggregates::{AVERAGE, COLLECT, COUNT, DISTINCT, SUM};

/// Name of the stream of late tuples.
pub const LATE: &str = "late";

/// Which windows a tuple belongs to, and when they give out their results. Times are in
/// milliseconds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Window {
    assigner: Assigner,
    trigger: WindowTrigger,
    purges: bool,
    evictor: Option<Evictor>,
    lateness: i64,
    retention: i64,
    domain: TimeDomain,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Assigner {
    /// A window begins at each multiple of `slide`, moved by `offset`.
    Sliding { size: i64, slide: i64, offset: i64 },
    /// All tuples of a key.
    Global,
    /// From a tuple on, until none has come for a time.
    Session(SessionGap),
}

/// How long a session lasts after each of its tuples.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SessionGap {
    /// Always the same.
    Fixed(Span),
    /// This span times the number in the named field of the tuple.
    Field(SmolStr, Span),
}

/// When a window gives out its result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WindowTrigger {
    /// When the watermark reaches the window's end, and again for each late tuple. The default.
    EventTime,
    /// After this number of tuples. The end of the window gives out nothing: what has come since is
    /// lost.
    Count(i64),
    /// At each multiple of this time, and at the end.
    Continuous(Span),
    /// When the input has ended.
    EndOfStream,
}

/// Which tuples a window keeps when it gives out its result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Evictor {
    /// This number of tuples, those that came last.
    Count(i64),
    /// Those less than this time older than the newest one.
    Time(Span),
}

impl Window {
    const fn of(assigner: Assigner, trigger: WindowTrigger) -> Self {
        let (purges, evictor, domain) = (false, None, TimeDomain::Event);
        Window { assigner, trigger, purges, evictor, lateness: 0, retention: 0, domain }
    }
    /// Windows of this length, one after the other.
    pub const fn tumbling(size: Span) -> Self {
        Window::sliding(size, size)
    }
    /// Windows of length `size`, one every `slide`. At least a millisecond each.
    pub const fn sliding(size: Span, slide: Span) -> Self {
        let (size, slide, offset) = (size.as_millis(), slide.as_millis(), 0);
        Window::of(Assigner::Sliding { size, slide, offset }, WindowTrigger::EventTime)
    }
    /// Windows that end when no tuple of the key has come for a time. Those that touch are one.
    pub const fn session(gap: SessionGap) -> Self {
        Window::of(Assigner::Session(gap), WindowTrigger::EventTime)
    }
    /// One window a key, which never ends.
    pub const fn global(trigger: WindowTrigger) -> Self {
        Window::of(Assigner::Global, trigger)
    }
    /// Windows of this number of tuples. Their results have no time: they bear [`END`].
    pub const fn count(tuples: i64) -> Self {
        Window::global(WindowTrigger::Count(tuples)).purging()
    }
    /// The last `size` tuples, each time that `slide` have come.
    pub const fn sliding_count(size: i64, slide: i64) -> Self {
        Window::global(WindowTrigger::Count(slide)).evictor(Evictor::Count(size))
    }
    /// Moves the beginnings of windows, for time zones.
    #[must_use]
    pub fn offset(mut self, by: i64) -> Self {
        if let Assigner::Sliding { offset, .. } = &mut self.assigner {
            *offset = by;
        }
        self
    }
    /// Keeps windows this much longer: until then late tuples change their results.
    #[must_use]
    pub const fn lateness(mut self, lateness: Span) -> Self {
        self.lateness = lateness.as_millis();
        self
    }
    /// Keeps closed windows this much longer, but for sessions. No late tuple counts in them,
    /// unless event time began anew after a restart (`checkpoint.event-time = false`): then it is
    /// added to what the window held, as in Kafka Streams. A result that was given out does not
    /// come again.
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
    /// Sets the trigger.
    #[must_use]
    pub const fn trigger(mut self, trigger: WindowTrigger) -> Self {
        self.trigger = trigger;
        self
    }
    /// Forgets what a window holds each time that it gives out its result.
    #[must_use]
    pub const fn purging(mut self) -> Self {
        self.purges = true;
        self
    }
    /// Sets the evictor. Windows then keep each tuple by itself.
    #[must_use]
    pub const fn evictor(mut self, evictor: Evictor) -> Self {
        self.evictor = Some(evictor);
        self
    }
    /// A bolt that aggregates a field of the tuples in each window. The result is called like the
    /// field; [`COUNT`] reads none, and takes any name. `keys` are the fields by which its input is
    /// grouped, `time` the one with the event time; in processing time it is ignored.
    pub fn aggregate(
        self,
        keys: &[&str],
        time: &str,
        (field, aggregate): (&str, &'static dyn Aggregate),
    ) -> WindowBolt {
        let keys = keys.iter().map(SmolStr::new).collect();
        let (time, field, places) = (SmolStr::new(time), SmolStr::new(field), Vec::new());
        WindowBolt { windows: OpenWindows { window: self, aggregate }, keys, time, field, places }
    }

    /// The windows of a tuple, newest first. Times wrap around as in Java.
    fn assign(&self, time: i64, gap: i64) -> impl Iterator<Item = (i64, i64)> + use<> {
        let ((start, end), count, slide) = match self.assigner {
            Assigner::Global => ((BEGINNING, END), 1, 0),
            Assigner::Session(_) => ((time, time.wrapping_add(gap)), 1, 0),
            Assigner::Sliding { size, slide, offset } => {
                let slide = slide.max(1);
                let start = time.wrapping_sub(time.wrapping_sub(offset).rem_euclid(slide));
                let count = (size - time.wrapping_sub(start) + slide - 1) / slide;
                ((start, start.wrapping_add(size)), count, slide)
            }
        };
        (0..count).map(move |n| (start.wrapping_sub(n * slide), end.wrapping_sub(n * slide)))
    }

    /// How long a session lasts after a tuple, in milliseconds.
    #[inline]
    pub(crate) fn gap(&self, tuple: &Tuple<'_>) -> Result<i64, ComponentError> {
        Ok(match &self.assigner {
            Assigner::Session(SessionGap::Fixed(gap)) => gap.as_millis(),
            Assigner::Session(SessionGap::Field(name, unit)) => {
                let value = &tuple.values[place(tuple.fields, name)?];
                let wrong = || wrong_value(name, value, "the gap of a session is an integer");
                value.as_int().ok_or_else(wrong)?.saturating_mul(unit.as_millis())
            }
            _ => 0,
        })
    }

    /// Why no tuple would ever give a result, if that is so.
    fn mistake(&self) -> Option<&'static str> {
        match (&self.assigner, self.trigger) {
            (Assigner::Sliding { size, slide, .. }, _) if *size < 1 || *slide < 1 => {
                Some("the size and the slide of its windows must be at least `Span::millis(1)`")
            }
            (_, WindowTrigger::Count(..=0)) => Some("its windows must count at least 1 tuple"),
            _ => None,
        }
    }

    /// The last millisecond of a window.
    const fn last(end: i64) -> i64 {
        if end == END { END } else { end.wrapping_sub(1) }
    }

    /// When a window is closed.
    const fn cleanup(&self, end: i64) -> i64 {
        Window::last(end).saturating_add(self.lateness)
    }

    /// When a window is forgotten.
    const fn deletion(&self, end: i64) -> i64 {
        let retention = match self.assigner {
            Assigner::Session(_) => 0,
            _ => self.retention,
        };
        self.cleanup(end).saturating_add(retention)
    }
}

/// A bolt that aggregates tuples in windows, see [`Window::aggregate`].
#[derive(Clone, Debug)]
pub struct WindowBolt {
    windows: OpenWindows,
    keys: Vec<SmolStr>,
    time: SmolStr,
    field: SmolStr,
    /// By input; looked up at its first tuple.
    places: Vec<Option<Arc<FieldPlaces>>>,
}

/// Where a window's fields are in the tuples.
#[derive(Debug)]
struct FieldPlaces {
    keys: Vec<usize>,
    time: usize,
    field: Option<usize>,
}

/// The open windows of a key, in the order in which they were opened: of each the start and the
/// contents; of a session the end; and what the trigger remembers, if it does.
const OPEN: Cell = Cell::new(0, "windows", CellKind::Value);

/// The open windows of the current key, without the bolt around them.
#[derive(Clone, Debug)]
pub(crate) struct OpenWindows {
    pub(crate) window: Window,
    pub(crate) aggregate: &'static dyn Aggregate,
}

/// What follows from a change of windows.
#[derive(Default)]
pub(crate) struct Effects {
    /// Start, end and result.
    pub(crate) results: Vec<(i64, i64, Value)>,
    set: Vec<i64>,
    delete: Vec<i64>,
}

impl Effects {
    pub(crate) fn is_none(&self) -> bool {
        self.results.is_empty() && self.set.is_empty() && self.delete.is_empty()
    }
}

impl OpenWindows {
    fn is_session(&self) -> bool {
        matches!(self.window.assigner, Assigner::Session(_))
    }
    /// Whether the trigger remembers something.
    fn notes(&self) -> bool {
        matches!(self.window.trigger, WindowTrigger::Count(_) | WindowTrigger::Continuous(_))
    }
    /// Number of values per window.
    fn width(&self) -> usize {
        2 + usize::from(self.is_session()) + usize::from(self.notes())
    }
    /// Start and end of a window.
    #[inline]
    fn bounds(&self, window: &[Value]) -> (i64, i64) {
        let start = window[0].as_int().unwrap_or(BEGINNING);
        let end = match self.window.assigner {
            Assigner::Global => END,
            Assigner::Sliding { size, .. } => start.wrapping_add(size),
            Assigner::Session(_) => window[2].as_int().unwrap_or(END),
        };
        (start, end)
    }

    /// Adds a tuple to a window, which lies at a place. True if the window gives out its result.
    fn add(
        &self,
        window: &mut [Value],
        (time, item): (i64, &Value),
        now: i64,
        effects: &mut Effects,
    ) -> bool {
        let last = Window::last(self.bounds(window).1);
        let contents = &mut window[1];
        if self.window.evictor.is_some() {
            let one = Value::List(Arc::new([Value::Int(time), item.clone()].into()));
            match contents {
                Value::List(all) => Arc::make_mut(all).push(one),
                none => *none = Value::List(Arc::new([one].into())),
            }
        } else {
            if *contents == Value::Null {
                *contents = self.aggregate.create();
            }
            self.aggregate.add(contents, item);
        }
        let note = window.last_mut().expect("a window has a start");
        match self.window.trigger {
            WindowTrigger::EventTime => last <= now,
            WindowTrigger::EndOfStream => false,
            WindowTrigger::Count(tuples) => {
                let count = note.as_int().unwrap_or(0) + 1;
                let full = count >= tuples;
                *note = if full { Value::Null } else { Value::Int(count) };
                full
            }
            WindowTrigger::Continuous(every) => {
                if last > now && *note == Value::Null {
                    let every = every.as_millis().max(1);
                    let next = last.min(time - time % every + every);
                    *note = Value::Int(next);
                    effects.set.push(next);
                }
                last <= now
            }
        }
    }

    /// Whether a window gives out its result at a time that it has set a timer for.
    fn is_due(&self, window: &mut [Value], at: i64, effects: &mut Effects) -> bool {
        let last = Window::last(self.bounds(window).1);
        let note = window.last_mut().expect("a window has a start");
        match self.window.trigger {
            WindowTrigger::EventTime | WindowTrigger::EndOfStream => at == last,
            WindowTrigger::Count(_) => false,
            WindowTrigger::Continuous(_) if at == last => true,
            WindowTrigger::Continuous(every) => {
                let due = *note == Value::Int(at);
                if due {
                    let next = last.min(at + every.as_millis().max(1));
                    *note = Value::Int(next);
                    effects.set.push(next);
                }
                due
            }
        }
    }

    /// A window gives out its result, unless it is empty.
    fn fire(&self, window: &mut [Value], effects: &mut Effects) {
        let (start, end) = self.bounds(window);
        let contents = &mut window[1];
        if *contents == Value::Null {
            return;
        }
        let result = match (&self.window.evictor, &mut *contents) {
            (Some(evictor), Value::List(all)) => {
                evict(*evictor, Arc::make_mut(all));
                let mut result = self.aggregate.create();
                all.iter().for_each(|one| self.aggregate.add(&mut result, &entry(one).1));
                self.aggregate.result(&result)
            }
            (_, contents) => self.aggregate.result(contents),
        };
        effects.results.push((start, end, result));
        if self.window.purges {
            *contents = Value::Null;
        }
    }

    /// Takes a tuple into its windows. False if it is late for all of them.
    fn take(
        &self,
        open: &mut Vec<Value>,
        tuple: (i64, &Value),
        gap: i64,
        now: i64,
        to: &mut Effects,
    ) -> bool {
        let (mut counts, width) = (false, self.width());
        for new in self.window.assign(tuple.0, gap) {
            let (start, end) = match self.window.assigner {
                Assigner::Session(_) => self.merge(open, new, now, to),
                _ => new,
            };
            if self.window.cleanup(end) <= now && end != END {
                continue;
            }
            counts = true;
            let found = open.chunks(width).position(|of| self.bounds(of) == (start, end));
            let at = width * found.unwrap_or(open.len() / width);
            if found.is_none() {
                open.reserve_exact(width);
                open.extend([Value::Int(start), Value::Null]);
                open.extend(Some(Value::Int(end)).filter(|_| self.is_session()));
                open.resize(at + width, Value::Null);
                let last = Window::last(end);
                let ends = !matches!(self.window.trigger, WindowTrigger::Count(_));
                to.set.extend(Some(last).filter(|last| *last > now && ends));
                let deletion = self.window.deletion(end);
                to.set.extend(Some(deletion).filter(|at| *at != END && (*at != last || !ends)));
            }
            let window = &mut open[at..at + width];
            if self.add(window, tuple, now, to) {
                self.fire(window, to);
            }
        }
        counts
    }

    /// What a session becomes with those that it touches: they are one from now on.
    fn merge(
        &self,
        open: &mut Vec<Value>,
        new: (i64, i64),
        now: i64,
        to: &mut Effects,
    ) -> (i64, i64) {
        let (width, bounds) = (self.width(), |of: &[Value]| self.bounds(of));
        let touches = |of: &&[Value]| bounds(of).0 <= new.1 && bounds(of).1 >= new.0;
        let mut old: Vec<Vec<Value>> =
            open.chunks(width).filter(touches).map(<[Value]>::to_vec).collect();
        old.sort_by_key(|of| bounds(of));
        let all = old.iter().map(|of| bounds(of)).chain([new]);
        let (start, end) = all.fold(new, |a, b| (a.0.min(b.0), a.1.max(b.1)));
        let Some((first, others)) = old.split_first() else { return new };
        if others.is_empty() && bounds(first) == (start, end) {
            return (start, end);
        }
        let mut merged = first.clone();
        (merged[0], merged[2]) = (Value::Int(start), Value::Int(end));
        for other in others {
            if self.notes() {
                merged[3] = match (merged[3].as_int(), other[3].as_int(), self.window.trigger) {
                    (Some(a), Some(b), WindowTrigger::Count(_)) => Value::Int(a + b),
                    (a, b, _) => a.into_iter().chain(b).min().map_or(Value::Null, Value::Int),
                };
            }
            match (&self.window.evictor, &mut merged[1], &other[1]) {
                (Some(_), Value::List(all), Value::List(more)) => {
                    Arc::make_mut(all).extend(more.iter().cloned());
                }
                (_, Value::Null, more) => merged[1] = more.clone(),
                (_, _, Value::Null) => {}
                (_, all, more) => self.aggregate.merge(all, more),
            }
        }
        let kept = open.chunks(width).filter(|of| !touches(of)).flatten().cloned();
        *open = kept.chain(merged).collect();
        let times = |end: i64| [Window::last(end), self.window.cleanup(end)];
        let needed = |at: &i64| open.chunks(width).any(|of| times(bounds(of).1).contains(at));
        to.delete.extend(old.iter().flat_map(|of| times(bounds(of).1)).filter(|at| !needed(at)));
        to.set.extend(times(end).into_iter().filter(|at| *at > now));
        (start, end)
    }

    /// Declares the state and the timers.
    pub(crate) fn declare(&self, declarer: &mut Declarer) {
        declarer.cell(OPEN);
        if let Some(mistake) = self.window.mistake() {
            declarer.refuse(mistake);
        }
        if let Assigner::Session(SessionGap::Field(name, _)) = &self.window.assigner {
            declarer.input_fields(.., &[name]);
        }
        match self.window.domain {
            TimeDomain::Event => declarer.timers(),
            TimeDomain::Processing => declarer.processing_timers(),
        };
    }

    /// The time of a tuple, and the one that has passed. `named` is the tuple's own.
    #[inline]
    pub(crate) fn time(
        &self,
        (value, name): (&Value, &str),
        cx: &mut dyn BoltContext,
    ) -> Result<(i64, i64), ComponentError> {
        match self.window.domain {
            TimeDomain::Event => Ok((event_time(value, name)?, cx.watermark())),
            // Everything before the present has passed.
            TimeDomain::Processing => {
                let now = cx.stamp() / 1_000_000;
                Ok((now, now - 1))
            }
        }
    }

    /// Takes a tuple into its windows. False if it is late for all of them.
    #[inline]
    pub(crate) fn insert(
        &self,
        (time, item): (i64, &Value),
        gap: i64,
        now: i64,
        cx: &mut dyn BoltContext,
    ) -> (bool, Effects) {
        let (mut effects, mut counts) = (Effects::default(), false);
        cx.update(&OPEN, &mut |cell| {
            let mut open = core::mem::replace(cell, Value::Null);
            if open == Value::Null {
                open = Value::List(Arc::default());
            }
            let Value::List(all) = &mut open else { return };
            counts = self.take(Arc::make_mut(all), (time, item), gap, now, &mut effects);
            if !all.is_empty() {
                *cell = open;
            }
        });
        (counts, effects)
    }

    /// The time of a timer has come.
    pub(crate) fn ring(&self, at: i64, cx: &mut dyn BoltContext) -> Effects {
        let mut effects = Effects::default();
        cx.update(&OPEN, &mut |cell| {
            let Value::List(all) = cell else { return };
            let all = Arc::make_mut(all);
            let (mut place, width) = (0, self.width());
            while place < all.len() {
                let window = &mut all[place..place + width];
                if self.is_due(window, at, &mut effects) {
                    self.fire(window, &mut effects);
                }
                let (_, end) = self.bounds(window);
                match end != END && self.window.deletion(end) <= at {
                    true => drop(all.drain(place..place + width)),
                    false => place += width,
                }
            }
            if all.is_empty() {
                *cell = Value::Null;
            }
        });
        effects
    }

    /// Changes the timers, then calls `emit` with key, start, end and time of each window that
    /// gives out its result, and the result.
    pub(crate) fn conclude(
        &self,
        effects: Effects,
        key: &[Value],
        cx: &mut dyn BoltContext,
        emit: impl Fn(Vec<Value>, Value, &mut dyn BoltContext),
    ) {
        let domain = self.window.domain;
        effects.delete.into_iter().for_each(|at| cx.change_timer(domain, at, false));
        effects.set.into_iter().for_each(|at| cx.change_timer(domain, at, true));
        for (start, end, result) in effects.results {
            let window = [start, end, Window::last(end)].map(Value::Int);
            emit([key, &window].concat(), result, cx);
        }
    }
}

/// The event time in a field.
#[inline]
pub(crate) fn event_time(value: &Value, name: &str) -> Result<i64, ComponentError> {
    let rule = "an event time is an integer, in milliseconds since 1970";
    value.as_int().ok_or_else(|| wrong_value(name, value, rule))
}

/// Checks the value of a field before it is aggregated.
#[inline]
pub(crate) fn aggregated(value: &Value, name: &str, by: &dyn Aggregate) -> Outcome {
    by.check(value).map_err(|rule| wrong_value(name, value, rule))
}

/// The error for a value that breaks a rule of a ready-made bolt.
#[cold]
pub(crate) fn wrong_value(name: &str, value: &Value, rule: &str) -> ComponentError {
    ComponentError(format!("field `{name}` is {value}, but {rule}: convert it where it is emitted"))
}

/// The place of a field in the tuples of an input.
pub(crate) fn place(fields: &Fields, name: &SmolStr) -> Result<usize, ComponentError> {
    let missing = || ComponentError(format!("its input has no field `{name}`"));
    fields.index_of(name).ok_or_else(missing)
}

/// Emits a result as one more value.
fn emit(mut row: Vec<Value>, result: Value, cx: &mut dyn BoltContext) {
    row.push(result);
    cx.emit(&row);
}

impl WindowBolt {
    /// Finds the fields, once for each input.
    fn places(&mut self, tuple: &Tuple<'_>) -> Result<Arc<FieldPlaces>, ComponentError> {
        let Tuple { fields, input, .. } = *tuple;
        if let Some(Some(places)) = self.places.get(input) {
            return Ok(Arc::clone(places));
        }
        let find = |name: &SmolStr| place(fields, name);
        let keys = self.keys.iter().map(find).collect::<Result<Vec<usize>, _>>()?;
        let time = match self.windows.window.domain {
            TimeDomain::Event => find(&self.time)?,
            // It is not read.
            TimeDomain::Processing => 0,
        };
        let field = fields.index_of(&self.field);
        self.places.resize(self.places.len().max(input + 1), None);
        Ok(Arc::clone(self.places[input].insert(Arc::new(FieldPlaces { keys, time, field }))))
    }
}

/// Time and value of a tuple that is kept by itself.
fn entry(one: &Value) -> (i64, Value) {
    match one {
        Value::List(of) => (of[0].as_int().unwrap_or(0), of[1].clone()),
        other => (0, other.clone()),
    }
}

fn evict(evictor: Evictor, all: &mut Vec<Value>) {
    match evictor {
        Evictor::Count(most) => {
            let excess = all.len().saturating_sub(usize::try_from(most).unwrap_or(0));
            all.drain(..excess);
        }
        Evictor::Time(span) => {
            let newest = all.iter().map(|one| entry(one).0).max().unwrap_or(0);
            all.retain(|one| entry(one).0 > newest.saturating_sub(span.as_millis()));
        }
    }
}

impl Bolt for WindowBolt {
    fn declare(&self, declarer: &mut Declarer) {
        let mut fields: Vec<&str> = self.keys.iter().map(SmolStr::as_str).collect();
        let late = [&fields[..], &["time", &self.field]].concat();
        fields.extend(["window_start", "window_end", "window_time", &self.field]);
        declarer.stream(&fields).named_stream(LATE, &late);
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
        let places = self.places(tuple)?;
        let FieldPlaces { keys, time, field } = &*places;
        let (time, now) = self.windows.time((&tuple.values[*time], &self.time), cx)?;
        let item = field.map_or(&Value::Null, |at| &tuple.values[at]);
        aggregated(item, &self.field, self.windows.aggregate)?;
        let gap = self.windows.window.gap(tuple)?;
        let (counts, effects) = self.windows.insert((time, item), gap, now, cx);
        if counts && effects.is_none() {
            return Ok(());
        }
        let key: Vec<Value> = keys.iter().map(|at| tuple.values[*at].clone()).collect();
        if !counts && time.saturating_add(self.windows.window.lateness) <= now {
            cx.emit_to(LATE, &[&key[..], &[Value::Int(time), item.clone()]].concat());
        }
        self.windows.conclude(effects, &key, cx, emit);
        Ok(())
    }

    fn timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let effects = self.windows.ring(timer.at, cx);
        self.windows.conclude(effects, timer.key, cx, emit);
        Ok(())
    }
}

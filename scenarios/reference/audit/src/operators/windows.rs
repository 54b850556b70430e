//! The specification of the Rust API's windows: assigners, triggers, evictors and allowed lateness.
//! Time arithmetic wraps around, as in Java.
//!
//! The audit compares each step of a running bolt with its `BoltModel`, which keeps the `Inputs` of
//! one key and records the expected tuples in `out`. In `edge_cases!`, `new` is the arriving tuple
//! and `new.kept` the inputs before it.

use stormglass_api::operators::window::{
    Assigner, Evictor, LATE, SessionGap, Window, WindowBolt, WindowOperator, WindowTrigger,
};
use stormglass_api::state::Aggregate;
use stormglass_api::time::{BEGINNING, END, TimeDomain};
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;

use super::aggregates::Totals;
use super::model::{BoltModel, BuiltIn, ExpectedStep, Incoming, field, integer};
use crate::edge_cases;
use crate::specification::Rule;

/// The times `start..end`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct Bounds {
    start: i64,
    end: i64,
}

impl Bounds {
    fn last(self) -> i64 {
        if self.end == END { END } else { self.end.wrapping_sub(1) }
    }

    pub(super) fn fields(self) -> [Value; 3] {
        [self.start, self.end, self.last()].map(Value::Int)
    }
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct OpenWindow {
    bounds: Bounds,
    /// The tuples, if there is no evictor.
    totals: Totals,
    /// The tuples, if there is one.
    elements: Vec<Element>,
    /// Number of tuples since a count trigger has fired.
    uncounted: i64,
    /// The next time of a continuous trigger.
    next_period: Option<i64>,
    /// Whether the end has yet to fire.
    awaits_end: bool,
}

impl OpenWindow {
    /// The last period is cut off at the window's end.
    fn set_next_period(&mut self, time: i64) {
        self.next_period = Some(time.min(self.bounds.last()));
        self.awaits_end |= time >= self.bounds.last();
    }
}

#[derive(Clone, PartialEq, Debug)]
struct Element {
    time: i64,
    value: Value,
}

pub(super) struct Firing {
    pub(super) bounds: Bounds,
    pub(super) result: Value,
}

/// The time of a tuple, and its windows.
pub(super) struct Arrival {
    time: i64,
    /// The latest time that has passed.
    passed: i64,
    windows: Vec<Bounds>,
}

impl Arrival {
    /// Whether the time has passed, and no window has taken the tuple.
    pub(super) fn is_dropped(&self, insertion: &Insertion) -> bool {
        self.time <= self.passed && insertion.missed == self.windows.len()
    }
}

pub(super) struct Insertion {
    pub(super) firings: Vec<Firing>,
    /// Number of the tuple's windows that were closed.
    pub(super) missed: usize,
}

/// The settings of windows. The open windows of a key are in the order of their opening.
pub(super) struct Windows<'a> {
    window: &'a Window,
    aggregate: &'a dyn Aggregate,
}

impl<'a> Windows<'a> {
    pub(super) fn new(settings: &'a WindowOperator) -> Self {
        Windows { window: &settings.window, aggregate: settings.aggregate }
    }

    pub(super) fn arrival(
        &self,
        tuple: &Tuple<'_>,
        time_field: &str,
        out: &ExpectedStep<'_>,
    ) -> Arrival {
        let (time, passed) = match self.window.domain {
            TimeDomain::Event => (integer(tuple, time_field), out.step.watermark),
            TimeDomain::Processing => (out.clock_millis(), out.clock_millis() - 1),
        };
        let window_at = |start: i64, size| Bounds { start, end: start.wrapping_add(size) };
        let windows = match &self.window.assigner {
            Assigner::Global | Assigner::Batch => vec![Bounds { start: BEGINNING, end: END }],
            Assigner::Session(SessionGap::Fixed(gap)) => vec![window_at(time, gap.as_millis())],
            Assigner::Session(SessionGap::Field(name, unit)) => {
                vec![window_at(time, integer(tuple, name).saturating_mul(unit.as_millis()))]
            }
            &Assigner::Sliding { size, slide, offset } => {
                let ages =
                    (time.wrapping_sub(offset).rem_euclid(slide)..size).step_by(slide as usize);
                ages.map(|age| window_at(time.wrapping_sub(age), size)).collect()
            }
        };
        Arrival { time, passed, windows }
    }

    pub(super) fn insert(
        &self,
        open: &mut Vec<OpenWindow>,
        arrival: &Arrival,
        value: &Value,
    ) -> Insertion {
        let mut insertion = Insertion { firings: Vec::new(), missed: 0 };
        for &assigned in &arrival.windows {
            let bounds = match self.window.assigner {
                Assigner::Session(_) => self.unite(open, assigned, arrival.passed),
                _ => assigned,
            };
            if self.closes_at(bounds).is_some_and(|time| time <= arrival.passed) {
                insertion.missed += 1;
                continue;
            }
            let index =
                open.iter().rposition(|window| window.bounds == bounds).unwrap_or(open.len());
            if index == open.len() {
                let awaits_end = bounds.last() > arrival.passed;
                open.push(OpenWindow { bounds, awaits_end, ..OpenWindow::default() });
            }
            let window = &mut open[index];
            match self.window.evictor {
                Some(_) => {
                    window.elements.push(Element { time: arrival.time, value: value.clone() })
                }
                None => window.totals.add(self.aggregate, value.clone()),
            }
            if self.trigger_by_tuple(window, arrival) {
                insertion.firings.extend(self.fire(window));
            }
        }
        insertion
    }

    /// Merges the open sessions that touch `new` into one. Returns the bounds that cover them and
    /// `new`.
    fn unite(&self, open: &mut Vec<OpenWindow>, new: Bounds, passed: i64) -> Bounds {
        let touches = |old: Bounds| old.start <= new.end && new.start <= old.end;
        let touched = open.iter().map(|window| window.bounds).filter(|old| touches(*old));
        let bounds = touched.fold(new, |hull, old| Bounds {
            start: hull.start.min(old.start),
            end: hull.end.max(old.end),
        });
        if open.iter().any(|window| window.bounds == bounds) {
            return bounds;
        }
        let mut parts = Vec::from_iter(open.extract_if(.., |window| touches(window.bounds)));
        parts.sort_by_key(|part| part.bounds);
        let awaits_end = bounds.last() > passed
            || parts.iter().any(|part| part.awaits_end && part.bounds.end == bounds.end);
        let next_period = parts.iter().filter_map(|part| part.next_period).min();
        let united = parts.into_iter().reduce(|mut earlier, later| {
            earlier.totals.append(self.aggregate, later.totals);
            earlier.elements.extend(later.elements);
            earlier.uncounted += later.uncounted;
            earlier
        });
        open.extend(united.map(|united| OpenWindow { bounds, awaits_end, next_period, ..united }));
        bounds
    }

    /// Applies the trigger to a new tuple, and returns whether the window fires.
    fn trigger_by_tuple(&self, window: &mut OpenWindow, arrival: &Arrival) -> bool {
        let last = window.bounds.last();
        match self.window.trigger {
            WindowTrigger::Count(count) => {
                window.uncounted =
                    if window.uncounted + 1 < count { window.uncounted + 1 } else { 0 };
                window.uncounted == 0
            }
            WindowTrigger::Continuous(period) if last > arrival.passed => {
                let period = period.as_millis().max(1);
                let next = (arrival.time / period).saturating_add(1).saturating_mul(period);
                if window.next_period.is_none() {
                    window.set_next_period(next);
                }
                false
            }
            WindowTrigger::EventTime | WindowTrigger::Continuous(_) => last <= arrival.passed,
            WindowTrigger::EndOfStream => false,
        }
    }

    /// Applies the trigger at a timer, and returns whether the window fires. Timers belong to the
    /// key, so a window that has ended fires again if another one becomes due at exactly its end.
    fn trigger_by_time(&self, window: &mut OpenWindow, time: i64) -> bool {
        let last = window.bounds.last();
        window.awaits_end &= time != last;
        match self.window.trigger {
            WindowTrigger::Count(_) => false,
            WindowTrigger::Continuous(period)
                if time < last && window.next_period == Some(time) =>
            {
                window.set_next_period(time.saturating_add(period.as_millis().max(1)));
                true
            }
            _ => time == last,
        }
    }

    fn fire(&self, window: &mut OpenWindow) -> Option<Firing> {
        let result = match self.window.evictor {
            _ if window.totals.is_empty() && window.elements.is_empty() => return None,
            None => window.totals.result(self.aggregate),
            Some(evictor) => {
                window.elements = survivors(evictor, &window.elements);
                let mut totals = Totals::default();
                window
                    .elements
                    .iter()
                    .for_each(|kept| totals.add(self.aggregate, kept.value.clone()));
                totals.result(self.aggregate)
            }
        };
        if self.window.is_purging {
            window.totals = Totals::default();
            window.elements.clear();
        }
        Some(Firing { bounds: window.bounds, result })
    }

    /// Returns the time from which a window accepts no more tuples, or `None` if it never closes.
    fn closes_at(&self, bounds: Bounds) -> Option<i64> {
        (bounds.end != END).then(|| bounds.last().saturating_add(self.window.lateness))
    }

    /// Returns the time at which a window's state is removed.
    fn forgotten_at(&self, bounds: Bounds) -> Option<i64> {
        match self.window.assigner {
            Assigner::Batch => Some(END),
            Assigner::Session(_) => self.closes_at(bounds),
            _ => Some(self.closes_at(bounds)?.saturating_add(self.window.retention)),
        }
    }

    pub(super) fn due(&self, open: &[OpenWindow]) -> Option<i64> {
        let times = open.iter().filter_map(|window| {
            let last = window.bounds.last();
            let early = window.next_period.filter(|time| *time < last);
            early.or(window.awaits_end.then_some(last)).or(self.forgotten_at(window.bounds))
        });
        times.min()
    }

    /// Fires and removes windows, in the order of time, up to `now`.
    pub(super) fn advance(&self, open: &mut Vec<OpenWindow>, now: i64) -> Vec<Firing> {
        // Only the end of a batch advances the time of its window.
        let now = if self.window.assigner == Assigner::Batch { END } else { now };
        let mut firings = Vec::new();
        while let Some(time) = self.due(open).filter(|time| *time <= now) {
            for window in open.iter_mut() {
                if self.trigger_by_time(window, time) {
                    firings.extend(self.fire(window));
                }
            }
            open.retain(|window| self.forgotten_at(window.bounds).is_none_or(|at| at > time));
        }
        firings
    }
}

/// Returns the elements that the evictor keeps.
fn survivors(evictor: Evictor, elements: &[Element]) -> Vec<Element> {
    let newest = elements.iter().map(|element| element.time).max().unwrap_or(0);
    let kept = elements.iter().enumerate().filter(|(index, element)| match evictor {
        Evictor::Count(count) => (elements.len() - index) as i64 <= count,
        Evictor::Time(age) => newest.saturating_sub(element.time) < age.as_millis(),
    });
    kept.map(|(_, element)| element.clone()).collect()
}

fn emit(firings: Vec<Firing>, out: &mut ExpectedStep<'_>) {
    for Firing { bounds, result } in firings {
        out.emit_keyed(DEFAULT_STREAM, bounds.fields().into_iter().chain([result]));
    }
}

impl BuiltIn for WindowBolt {
    edge_cases! {
        "API window", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "null value" => new.has_null_value();
        "time behind the watermark" => new.time() < new.step.watermark;
        "time at the watermark" => new.time() == new.step.watermark;
        "time before 1970" => new.time() < 0;
        "first millisecond of a window" => !new.is_session() && new.is_at(|open| open.start);
        "last millisecond of a window" => !new.is_session() && new.is_at(Bounds::last);
        "exactly the gap after a session" => new.is_session() && new.is_at(|open| open.end);
        "1 ms more than the gap" => new.is_session() && new.is_at(|open| open.end.wrapping_add(1));
        "tuple between two sessions" => new.is_session()
            && new.open().any(|open| open.start > new.time())
            && new.open().any(|open| (open.start..open.end).contains(&new.time()));
        "window that has fired" => new.open().any(|open| {
            (open.start..open.end).contains(&new.time()) && open.last() <= new.step.watermark
        });
        "exactly the allowed lateness" => new.window().lateness > 0
            && new.time().saturating_add(new.window().lateness) == new.step.watermark;
        "exactly the age of the evictor" => new.has_element_at_maximum_age();
    }
}

impl Incoming<'_, WindowBolt> {
    fn window(&self) -> &Window {
        &self.bolt.windows.window
    }

    fn is_session(&self) -> bool {
        matches!(self.window().assigner, Assigner::Session(_))
    }

    fn time(&self) -> i64 {
        match self.window().domain {
            TimeDomain::Event => integer(self.tuple, &self.bolt.time),
            TimeDomain::Processing => self.step.clock / 1_000_000,
        }
    }

    fn open(&self) -> impl Iterator<Item = Bounds> {
        self.kept.iter().map(|window| window.bounds)
    }

    fn is_at(&self, edge: fn(Bounds) -> i64) -> bool {
        let time = self.time();
        self.open().any(|open| edge(open) == time)
    }

    fn has_element_at_maximum_age(&self) -> bool {
        let Some(Evictor::Time(age)) = self.window().evictor else { return false };
        let time = self.time().saturating_sub(age.as_millis());
        self.kept.iter().flat_map(|window| &window.elements).any(|old| old.time == time)
    }
}

impl BoltModel for WindowBolt {
    type Inputs = Vec<OpenWindow>;

    fn on_tuple(&self, open: &mut Self::Inputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let windows = Windows::new(&self.windows);
        let (arrival, value) = (windows.arrival(tuple, &self.time, out), field(tuple, &self.field));
        let Insertion { firings, missed } = windows.insert(open, &arrival, &value);
        if missed > 0 {
            out.apply(Rule::LateRow, 0);
        }
        let is_late = arrival.time.saturating_add(windows.window.lateness) <= arrival.passed;
        if is_late && missed == arrival.windows.len() {
            out.emit_keyed(LATE, [arrival.time.into(), value]);
        }
        emit(firings, out);
    }

    fn on_time(&self, open: &mut Self::Inputs, now: i64, out: &mut ExpectedStep<'_>) {
        emit(Windows::new(&self.windows).advance(open, now), out);
    }

    fn due(&self, open: &Self::Inputs) -> Option<i64> {
        Windows::new(&self.windows).due(open)
    }

    fn domain(&self) -> TimeDomain {
        self.windows.window.domain
    }

    fn continues(&self, old: &Self) -> bool {
        let (new, old) = (&self.windows, &old.windows);
        new.window == old.window && new.aggregate.built_in() == old.aggregate.built_in()
    }
}

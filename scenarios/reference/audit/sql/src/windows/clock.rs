//! The specification of aggregates over processing-time windows.
//!
//! The audit compares each step of a running operator with a `Model`, a plain reimplementation that
//! tracks one key and records the expected output in `cx`. In `edge_cases!`, `new` is the arriving
//! change and `new.kept` the model before it. Changes are only stored, in *runs* that share their
//! windows, and are aggregated when a window closes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::BEGINNING;
use stormglass_api::value::Value;
use stormglass_audit::edge_cases;
use stormglass_audit::specification::Due;
use stormglass_sql_functions::datetime::zone::window_deadline;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::window::WindowAssigner;
use stormglass_sql_operators::window::processing_time::{ClockAggregate, ClockShape};

use crate::aggregates::{Calls, Group};
use crate::chain::{apply, windows_around};
use crate::changes::{Change, Row, concat, project, weight};
use crate::model::{Expectation, Incoming, Model};

/// The changes that have an open window, in the order of their arrival.
#[derive(Clone, Debug, Default)]
pub(crate) struct Arrivals {
    runs: Vec<Run>,
    next_closing: Option<i64>,
}

/// Consecutive changes that have the same windows.
#[derive(Clone, Debug)]
struct Run {
    arrivals: Vec<Arrival>,
    /// The local time of the first arrival; [`BEGINNING`] for a session.
    start: i64,
    /// In the order in which they close. Those that end before `start` belong to earlier runs.
    windows: Arc<[ClockWindow]>,
}

#[derive(Clone, Debug)]
struct Arrival {
    time: i64,
    change: Change,
}

#[derive(PartialEq, Eq, Debug)]
struct ClockWindow {
    /// In local time.
    bounds: Range<i64>,
    closes: i64,
}

fn windows_of(shape: WindowAssigner, time: i64) -> Arc<[ClockWindow]> {
    let window = |bounds: Range<i64>| ClockWindow {
        closes: window_deadline(bounds.end, shape.zone) + 1,
        bounds,
    };
    let mut windows = Vec::from_iter(windows_around(&shape, time).map(window));
    windows.sort_by_key(|window| window.closes);
    windows.into()
}

/// Whether no window starts or ends between two local times.
fn have_same_windows(shape: WindowAssigner, a: i64, b: i64) -> bool {
    let steps = |time: i64| (time - shape.offset).div_euclid(shape.step);
    steps(a) == steps(b) && steps(a - shape.size) == steps(b - shape.size)
}

impl Run {
    /// Returns the run's windows that close after `time`, earliest first.
    fn open_after(&self, time: i64) -> impl Iterator<Item = &ClockWindow> + Clone {
        let open = &self.windows[self.windows.partition_point(|window| window.closes <= time)..];
        open.iter().filter(|window| window.bounds.end > self.start)
    }

    fn closing_after(&self, time: i64) -> Option<i64> {
        self.open_after(time).next().map(|window| window.closes)
    }

    /// Whether `windows` includes all cumulating windows of a local time, so that a new run can
    /// share the list.
    fn covers(&self, time: i64) -> bool {
        self.start <= time && self.windows.last().is_some_and(|last| time < last.bounds.end)
    }
}

impl Arrivals {
    /// Drops the runs whose windows have all closed by `time`, and finds the next closing time.
    fn schedule_after(&mut self, time: i64) {
        self.runs.retain(|run| run.closing_after(time).is_some());
        self.next_closing = self.runs.iter().filter_map(|run| run.closing_after(time)).min();
    }

    fn add_to_session(&mut self, gap: i64, arrival: Arrival) {
        let continues =
            |run: &mut Run| run.arrivals.last().is_some_and(|last| arrival.time - last.time < gap);
        let mut arrivals = self.runs.pop_if(continues).map_or(Vec::new(), |run| run.arrivals);
        let closes = arrival.time + gap;
        arrivals.push(arrival);
        let windows = Arc::from([ClockWindow { bounds: arrivals[0].time..closes, closes }]);
        self.runs.push(Run { arrivals, start: BEGINNING, windows });
        self.schedule_after(BEGINNING);
    }

    fn add_to_windows(&mut self, shape: WindowAssigner, arrival: Arrival) {
        let start = shape.zone.map_or(arrival.time, |zone| zone.to_local(arrival.time));
        let same = self.runs.pop_if(|last| have_same_windows(shape, last.start, start));
        let mut run = same.unwrap_or_else(|| {
            let windows = match self.runs.last() {
                Some(last) if shape.is_cumulative && last.covers(start) => {
                    Arc::clone(&last.windows)
                }
                _ => windows_of(shape, arrival.time),
            };
            Run { arrivals: Vec::new(), start, windows }
        });
        let Some(closes) = run.closing_after(BEGINNING) else { return };
        self.next_closing = Some(self.next_closing.map_or(closes, |next| next.min(closes)));
        run.arrivals.push(arrival);
        self.runs.push(run);
    }

    /// Expects the rows of the windows that close at this time.
    fn close(&self, aggregate: &ClockAggregate, time: i64, cx: &mut Expectation<'_>) -> Outcome {
        let (calls, environment) = (Calls::from(&aggregate.calls), cx.environment()?);
        let mut groups = BTreeMap::<Row, Group>::new();
        let mut add = |arrival: &Arrival, bounds: &Range<i64>| {
            let times = [arrival.time, bounds.start, bounds.end, time - 1].map(Value::Int);
            let row = concat(&arrival.change.row[..aggregate.width], &times);
            apply(&aggregate.steps, &row, environment, &mut |row| {
                let group = groups.entry(project(row, &aggregate.keys)).or_default();
                group.add(calls, row, weight(arrival.change.kind))
            })
        };
        for run in &self.runs {
            let closing = run.open_after(time - 1).take_while(|window| window.closes == time);
            for arrival in &run.arrivals {
                closing.clone().try_for_each(|window| add(arrival, &window.bounds))?;
            }
        }
        for (key, group) in groups.iter().filter(|(_, group)| group.rows != 0) {
            cx.emit(RowKind::Insert, group.row_after(key, calls));
        }
        Ok(())
    }
}

impl Model for Arrivals {
    type Settings = ClockAggregate;

    edge_cases! {
        "window in processing time", new: Incoming<'_, Self>;
        "row for an open session" =>
            matches!(new.settings.shape, ClockShape::Sessions(_)) && !new.kept.is_empty();
        "rows with different windows" => new.kept.runs.len() > 1;
    }

    fn on_change(
        &mut self,
        aggregate: &ClockAggregate,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let arrival = Arrival { time: cx.clock_millis(), change: input.into() };
        match aggregate.shape {
            ClockShape::Sessions(gap) => self.add_to_session(gap, arrival),
            ClockShape::Fixed(shape) => self.add_to_windows(shape, arrival),
        }
        Ok(())
    }

    fn on_time(&mut self, aggregate: &ClockAggregate, cx: &mut Expectation<'_>) -> Outcome {
        while let Some(time) = self.next_closing.filter(|time| *time <= cx.clock_millis()) {
            self.close(aggregate, time, cx)?;
            self.schedule_after(time);
        }
        Ok(())
    }

    fn due(&self, _: &ClockAggregate) -> Option<Due> {
        self.next_closing.map(Due::Clock)
    }

    fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }
}

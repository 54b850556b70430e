//! Aggregates over windows in processing time.

use std::collections::BTreeMap;
use std::ops::Range;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::BEGINNING;
use stormglass_api::value::Value;
use stormglass_sql_functions::datetime::zone::window_deadline;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::window::processing_time::{ClockAggregate, ClockShape};

use crate::aggregates::{Calls, Group};
use crate::chain::{apply, windows_around};
use crate::changes::{Change, Row, concat, project, weight};
use crate::model::{Due, Expectation, Model};

/// The changes that have an open window, in the order of their arrival.
#[derive(Clone, Debug, Default)]
pub(crate) struct Arrivals {
    /// One list per session, or per change if windows are fixed.
    runs: Vec<Vec<Arrival>>,
    next_closing: Option<i64>,
}

#[derive(Clone, Debug)]
struct Arrival {
    time: i64,
    change: Change,
}

struct ClockWindow {
    /// In local time.
    bounds: Range<i64>,
    closes: i64,
}

fn windows_of(shape: ClockShape, run: &[Arrival]) -> Vec<ClockWindow> {
    match shape {
        ClockShape::Sessions(gap) => {
            let closes = run[run.len() - 1].time + gap;
            vec![ClockWindow { bounds: run[0].time..closes, closes }]
        }
        ClockShape::Fixed(fixed) => {
            let window = |bounds: Range<i64>| ClockWindow {
                closes: window_deadline(bounds.end, fixed.zone) + 1,
                bounds,
            };
            windows_around(&fixed, run[0].time).into_iter().map(window).collect()
        }
    }
}

/// Returns the first time after `time` at which a window of a run closes.
fn closing_after(time: i64, shape: ClockShape, run: &[Arrival]) -> Option<i64> {
    windows_of(shape, run).iter().map(|window| window.closes).filter(|closes| *closes > time).min()
}

impl Arrivals {
    fn schedule_after(&mut self, time: i64, shape: ClockShape) {
        self.runs.retain(|run| closing_after(time, shape, run).is_some());
        self.next_closing =
            self.runs.iter().filter_map(|run| closing_after(time, shape, run)).min();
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
            for window in
                windows_of(aggregate.shape, run).iter().filter(|window| window.closes == time)
            {
                run.iter().try_for_each(|arrival| add(arrival, &window.bounds))?;
            }
        }
        for (key, group) in groups.iter().filter(|(_, group)| group.rows != 0) {
            cx.emit(RowKind::Insert, concat(key, &group.results(calls)));
        }
        Ok(())
    }
}

impl Model for Arrivals {
    type Settings = ClockAggregate;

    fn on_change(
        &mut self,
        aggregate: &ClockAggregate,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let arrival = Arrival { time: cx.clock_millis(), change: input.into() };
        if let ClockShape::Sessions(gap) = aggregate.shape
            && let Some(session) = self.runs.last_mut()
            && session.last().is_some_and(|last| arrival.time - last.time < gap)
        {
            session.push(arrival);
            self.schedule_after(BEGINNING, aggregate.shape);
            return Ok(());
        }
        let run = vec![arrival];
        if let Some(closes) = closing_after(BEGINNING, aggregate.shape, &run) {
            self.next_closing = Some(self.next_closing.map_or(closes, |next| next.min(closes)));
            self.runs.push(run);
        }
        Ok(())
    }

    fn on_time(&mut self, aggregate: &ClockAggregate, cx: &mut Expectation<'_>) -> Outcome {
        while let Some(time) = self.next_closing.filter(|time| *time <= cx.clock_millis()) {
            self.close(aggregate, time, cx)?;
            self.schedule_after(time, aggregate.shape);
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

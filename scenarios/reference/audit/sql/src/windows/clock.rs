//! Aggregates over windows in processing time.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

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
    runs: Vec<Run>,
    next_closing: Option<i64>,
}

/// Consecutive changes that have the same windows.
#[derive(Clone, Debug)]
struct Run {
    arrivals: Vec<Arrival>,
    /// In the order in which they close.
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

fn windows_of(shape: ClockShape, run: &[Arrival]) -> Arc<[ClockWindow]> {
    match shape {
        ClockShape::Sessions(gap) => {
            let closes = run[run.len() - 1].time + gap;
            Arc::from([ClockWindow { bounds: run[0].time..closes, closes }])
        }
        ClockShape::Fixed(fixed) => {
            let window = |bounds: Range<i64>| ClockWindow {
                closes: window_deadline(bounds.end, fixed.zone) + 1,
                bounds,
            };
            let mut windows =
                Vec::from_iter(windows_around(&fixed, run[0].time).into_iter().map(window));
            windows.sort_by_key(|window| window.closes);
            windows.into()
        }
    }
}

impl Run {
    fn open_after(&self, time: i64) -> &[ClockWindow] {
        &self.windows[self.windows.partition_point(|window| window.closes <= time)..]
    }
}

impl Arrivals {
    fn schedule_after(&mut self, time: i64) {
        self.runs.retain(|run| !run.open_after(time).is_empty());
        self.next_closing = self.runs.iter().map(|run| run.open_after(time)[0].closes).min();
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
            let closing =
                run.open_after(time - 1).iter().take_while(|window| window.closes == time);
            for arrival in &run.arrivals {
                closing.clone().try_for_each(|window| add(arrival, &window.bounds))?;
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
            && session.arrivals.last().is_some_and(|last| arrival.time - last.time < gap)
        {
            session.arrivals.push(arrival);
            session.windows = windows_of(aggregate.shape, &session.arrivals);
            self.schedule_after(BEGINNING);
            return Ok(());
        }
        let arrivals = vec![arrival];
        let windows = windows_of(aggregate.shape, &arrivals);
        let Some(closes) = windows.first().map(|window| window.closes) else { return Ok(()) };
        self.next_closing = Some(self.next_closing.map_or(closes, |next| next.min(closes)));
        match self.runs.last_mut() {
            Some(last) if last.windows == windows => last.arrivals.extend(arrivals),
            _ => self.runs.push(Run { arrivals, windows }),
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

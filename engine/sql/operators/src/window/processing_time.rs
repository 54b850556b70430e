//! Aggregation over windows in processing time.
//!
//! The state is a flat list of *entries*, each the arrival time, the kind and the row of one
//! change.

use std::collections::BTreeMap;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;
use stormglass_sql_functions::aggregate::Accumulators;
use stormglass_sql_functions::datetime::zone::window_deadline;
use stormglass_sql_functions::environment::TaskEnvironment;

use super::WindowAssigner;
use crate::bolt::{
    InputChange, OperatorContext, StreamOperator, decode_kind, encode_kind, pack_row, unpack_row,
};
use crate::bugs;
use crate::state::SqlCell;
use crate::stateless::Step;
use crate::stateless::chain::Chain;

/// The changes of open windows in arrival order, as a flat list of (time, kind, row) triples.
const ROWS: ValueState = ValueState::new(0, SqlCell::Rows.name());

/// Stores each row once, with the time of its arrival, and aggregates the rows of a window when the
/// clock reaches its end.
#[derive(Clone, PartialEq, Debug)]
pub struct ClockAggregate {
    /// Number of input columns. Any extra columns are only used for routing.
    pub width: usize,
    pub shape: ClockShape,
    /// Steps from a row with its time and window to the input of the aggregates.
    pub steps: Vec<Step>,
    pub keys: Vec<usize>,
    pub calls: Accumulators,
}

fn time_of(entry: &[Value]) -> i64 {
    entry[0].as_int().unwrap_or(0)
}

impl ClockAggregate {
    /// Returns start and end of the windows of an entry, and the instant at which each closes.
    fn windows(&self, entries: &[Value], index: usize) -> Vec<[i64; 3]> {
        let time = |index: usize| time_of(&entries[3 * index..]);
        match self.shape {
            ClockShape::Fixed(windows) => windows
                .assign(time(index))
                .map(|(start, end)| [start, end, window_deadline(end, windows.zone) + 1])
                .collect(),
            ClockShape::Sessions(gap) => {
                // A session ends at an entry that is followed by a pause of at least the gap.
                let ends_session = |entry: &usize| time(entry + 1) >= time(*entry) + gap;
                let first = (0..index).rfind(ends_session).map_or(0, |entry| entry + 1);
                let newest = entries.len() / 3 - 1;
                let end = time((index..newest).find(ends_session).unwrap_or(newest)) + gap;
                vec![[time(first), end, end]]
            }
        }
    }
}

impl StreamOperator for ClockAggregate {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS).processing_timers().clears_by_timer();
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        let now = cx.processing_time();
        let entry = [now.into(), encode_kind(change), pack_row(&row[..self.width])];
        let first_end = self.windows(&entry, 0).iter().map(|&[.., closes]| closes).min();
        let Some(first_end) = first_end else { return Ok(()) };
        // A row that extends a session replaces its timer.
        if let ClockShape::Sessions(gap) = self.shape
            && let Some(last) = cx.list(&ROWS).as_chunks::<3>().0.last().map(|row| time_of(row))
            && now < last + gap
        {
            cx.bolt.delete_processing_timer(last + gap);
        }
        cx.update_list(&ROWS, |entries| entries.extend(entry));
        cx.bolt.set_processing_timer(first_end);
        Ok(())
    }

    fn on_timer(&self, at: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let (entries, mut remaining, mut next_closing) =
            (cx.take_list(&ROWS), Vec::new(), i64::MAX);
        let mut chain = None;
        let mut groups = BTreeMap::<Vec<Value>, (i64, Vec<Value>)>::new();
        // Aggregate each entry into the windows that close now, and keep it if it also belongs to a
        // later one.
        for (index, entry @ [_, kind, row]) in entries.as_chunks().0.iter().enumerate() {
            let windows = self.windows(&entries, index);
            let closings = windows.iter().map(|&[.., closes]| closes);
            if let Some(end) = closings.filter(|end| *end > at).min() {
                next_closing = next_closing.min(end);
                remaining.extend_from_slice(entry);
            }
            // Windows that end in an hour skipped by daylight saving time close together.
            let mut rows = Vec::new();
            for [start, end, _] in windows.into_iter().filter(|&[.., closes]| closes == at) {
                let added = [time_of(entry), start, end, at - 1].map(Value::Int);
                let row = [unpack_row(row), &added].concat();
                let chain = chain.get_or_insert_with(|| Chain::new(row.len(), self.steps.to_vec()));
                rows.extend(chain.rows(&row, &TaskEnvironment::new(cx.bolt))?);
            }
            let adds = decode_kind(kind).adds();
            for row in rows {
                let key = self.keys.iter().map(|at| row[*at].clone()).collect();
                let (count, states) =
                    groups.entry(key).or_insert_with(|| (0, self.calls.initial_states()));
                *count += if adds { 1 } else { -1 };
                self.calls.update(states, &row, adds)?;
            }
        }
        if !remaining.is_empty() && cx.bolt.bug(bugs::SHARED_ROWS_PURGED) {
            remaining.clear();
        }
        if !remaining.is_empty() {
            cx.bolt.set_processing_timer(next_closing);
        }
        cx.put_list(&ROWS, remaining);
        for (key, (_, states)) in groups.into_iter().filter(|(_, (count, _))| *count != 0) {
            cx.emit(RowKind::Insert, &[key, self.calls.results(&states)].concat())?;
        }
        Ok(())
    }
}

/// The kind of processing-time window.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClockShape {
    Fixed(WindowAssigner),
    /// Sessions with this gap in milliseconds.
    Sessions(i64),
}

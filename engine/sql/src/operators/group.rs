//! `GROUP BY`, also within windows.

use stormglass_engine::api::component::Outcome;
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::value::Value;
use stormglass_engine::planted::PlantedBug;

use super::{Context, RowKind, Work};
use crate::aggregate::Accumulators;

/// Number of rows, then what each aggregate has.
const GROUP: ValueState = ValueState::new(0, "group");

/// Aggregates the rows of each key.
#[derive(Clone, Debug)]
pub(crate) struct Grouping {
    pub(crate) keys: Vec<usize>,
    pub(crate) calls: Accumulators,
    /// The column with the end of a row's window. The group is then given out once, when event time
    /// has reached it.
    pub(crate) end: Option<usize>,
}

impl Work for Grouping {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(GROUP);
        if self.end.is_some() {
            declarer.timers();
        }
    }

    fn change(&self, _: usize, change: RowKind, row: &[Value], cx: &mut Context<'_>) -> Outcome {
        if !change.adds() && cx.bolt.bug(PlantedBug::RetractionIgnored) {
            return Ok(());
        }
        let end = self.end.map(|at| row[at].as_int().unwrap_or(i64::MAX) - 1);
        if let Some(end) = end.filter(|end| *end <= cx.now()) {
            cx.drop_late(0, change, row, end);
            return Ok(());
        }
        let mut state = cx.take(&GROUP);
        let is_new = state.is_empty();
        if is_new {
            match end {
                Some(end) => cx.set_timer(end),
                // Nothing can be taken from a group that is not there.
                None if !change.adds() => return Ok(()),
                None => {}
            }
            state.push(0.into());
            state.extend(self.calls.start());
        }
        let before = (!is_new && end.is_none()).then(|| self.calls.results(&state[1..]));
        let rows = state[0].as_int().unwrap_or(0) + if change.adds() { 1 } else { -1 };
        state[0] = rows.into();
        self.calls.change(&mut state[1..], row, change.adds())?;
        if end.is_some() {
            cx.put(&GROUP, state);
            return Ok(());
        }
        let key = || self.keys.iter().map(|at| row[*at].clone());
        let after = self.calls.results(&state[1..]);
        if rows > 0 {
            cx.put(&GROUP, state);
        }
        match before {
            None => cx.emit(RowKind::Insert, key().chain(after).collect()),
            Some(before) if rows == 0 => cx.emit(RowKind::Delete, key().chain(before).collect()),
            Some(before) if before == after => Ok(()),
            Some(before) => {
                cx.emit(RowKind::UpdateBefore, key().chain(before).collect())?;
                cx.emit(RowKind::UpdateAfter, key().chain(after).collect())
            }
        }
    }

    fn time(&self, _: i64, key: &[Value], cx: &mut Context<'_>) -> Outcome {
        let state = cx.take(&GROUP);
        if state.first().and_then(Value::as_int).unwrap_or(0) == 0 {
            return Ok(());
        }
        let results = self.calls.results(&state[1..]);
        cx.emit(RowKind::Insert, key.iter().cloned().chain(results).collect())
    }
}

//! `GROUP BY`, with or without windows.

use stormglass_engine::api::component::{ComponentError, Outcome};
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::value::Value;

use super::{OperatorContext, RowKind, StreamOperator};
use crate::aggregate::Accumulators;
use crate::bugs;

/// The row count, followed by the accumulator of each aggregate call.
const GROUP: ValueState = ValueState::new(0, "group");

/// Aggregates the rows of each key.
#[derive(Clone, Debug)]
pub(crate) struct GroupAggregate {
    pub(crate) keys: Vec<usize>,
    pub(crate) calls: Accumulators,
    /// The window-end column, if any. A windowed group is emitted once, when the watermark reaches
    /// its end.
    pub(crate) window_end: Option<usize>,
}

impl StreamOperator for GroupAggregate {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(GROUP);
        if self.window_end.is_some() {
            declarer.timers();
        }
    }

    fn on_row(
        &self,
        _: usize,
        change: RowKind,
        row: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        if !change.adds() && cx.bolt.bug(bugs::RETRACTION_IGNORED) {
            return Ok(());
        }
        let end = self.window_end.map(|at| row[at].as_int().unwrap_or(i64::MAX) - 1);
        if let Some(end) = end.filter(|end| *end <= cx.watermark()) {
            cx.drop_late(0, change, row, end);
            return Ok(());
        }
        let is_new = cx.list(&GROUP).is_empty();
        match end {
            Some(end) if is_new => cx.set_timer(end),
            // Ignore a retraction for a group that does not exist.
            None if is_new && !change.adds() => return Ok(()),
            _ => {}
        }
        let results = cx.update_list(&GROUP, |state| {
            if is_new {
                state.push(0.into());
                state.extend(self.calls.initial_states());
            }
            let before = (!is_new && end.is_none()).then(|| self.calls.results(&state[1..]));
            let rows = state[0].as_int().unwrap_or(0) + if change.adds() { 1 } else { -1 };
            state[0] = rows.into();
            self.calls.update(&mut state[1..], row, change.adds())?;
            let results = end.is_none().then(|| (before, self.calls.results(&state[1..]), rows));
            if end.is_none() && rows <= 0 {
                state.clear();
            }
            Ok::<_, ComponentError>(results)
        })?;
        let Some((before, after, rows)) = results else { return Ok(()) };
        let key = || self.keys.iter().map(|at| row[*at].clone());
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

    fn on_timer(&self, _: i64, key: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let state = cx.take_list(&GROUP);
        if state.first().and_then(Value::as_int).unwrap_or(0) == 0 {
            return Ok(());
        }
        let results = self.calls.results(&state[1..]);
        cx.emit(RowKind::Insert, key.iter().cloned().chain(results).collect())
    }
}

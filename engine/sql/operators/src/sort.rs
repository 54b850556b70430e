//! Event-time sort and session windows.

use stormglass_api::component::Outcome;
use stormglass_api::state::ValueState;
use stormglass_api::time::LateKind;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;

use super::{
    OperatorContext, RowKind, StreamOperator, decode_kind, encode_kind, pack_row, unpack_row,
};
use crate::late::LateRow;
use crate::relation::{Order, compare_rows};

/// Rows that wait for the watermark.
const WAITING: ValueState = ValueState::new(0, "waiting");
/// Time of the last emitted rows.
const LAST_EMITTED: ValueState = ValueState::new(1, "last");

/// Emits rows in event-time order.
#[derive(Clone, Debug)]
pub(crate) struct EventTimeSort {
    /// Sort keys. The first is the event time.
    pub(crate) order: Vec<Order>,
}

impl StreamOperator for EventTimeSort {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(WAITING).state(LAST_EMITTED).timers();
    }

    fn on_row(
        &self,
        _: usize,
        _: RowKind,
        input: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        let last = cx.bolt.get(LAST_EMITTED).and_then(Value::as_int).unwrap_or(i64::MIN);
        let Some(time) = input[self.order[0].column].as_int() else { return Ok(()) };
        if time <= last {
            cx.drop_late(0, RowKind::Insert, input, time);
        } else {
            let mut waiting = cx.take_list(&WAITING);
            waiting.push(pack_row(input));
            cx.put_list(&WAITING, waiting);
            cx.set_timer(time);
            cx.feeds_timers(|| [time; 2]);
        }
        Ok(())
    }

    fn on_timer(&self, at: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let is_due = |row: &Value| unpack_row(row)[self.order[0].column] <= Value::Int(at);
        let (mut due, waiting): (Vec<_>, Vec<_>) =
            cx.take_list(&WAITING).into_iter().partition(is_due);
        cx.put_list(&WAITING, waiting);
        cx.bolt.put(LAST_EMITTED, at.into());
        due.sort_by(|a, b| compare_rows(&self.order, unpack_row(a), unpack_row(b)));
        for row in due {
            cx.emit(RowKind::Insert, unpack_row(&row))?;
        }
        Ok(())
    }
}

/// Emits the rows of each session when it closes, with window start, end and time appended.
#[derive(Clone, Debug)]
pub(crate) struct SessionWindows {
    pub(crate) time: usize,
    pub(crate) gap: i64,
}

/// Open sessions, as a flat list of (start, end, rows) triples. The rows are a flat list of (kind,
/// row) pairs.
const OPEN_SESSIONS: ValueState = ValueState::new(0, "open");

impl StreamOperator for SessionWindows {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(OPEN_SESSIONS).timers().clears_by_timer();
    }

    fn on_row(
        &self,
        _: usize,
        change: RowKind,
        input: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        let Some(time) = input[self.time].as_int() else { return Ok(()) };
        let (mut start, mut end, mut rows) = (time, time + self.gap, Vec::new());
        let (sessions, mut open) = (cx.take_list(&OPEN_SESSIONS), Vec::new());
        let mut stale_timers = Vec::new();
        for session in sessions.chunks_exact(3) {
            let (from, to) = (session[0].as_int().unwrap_or(0), session[1].as_int().unwrap_or(0));
            // Merge sessions that overlap or touch.
            if from <= time + self.gap && to >= time {
                (start, end) = (start.min(from), end.max(to));
                rows.extend_from_slice(unpack_row(&session[2]));
                stale_timers.push(to - 1);
            } else {
                open.extend_from_slice(session);
            }
        }
        if end - 1 <= cx.watermark() {
            cx.put_list(&OPEN_SESSIONS, sessions);
            cx.drop_late(0, change, input, time);
            return Ok(());
        }
        if time <= cx.watermark() {
            // The row is kept, but cannot merge with sessions that have closed.
            LateRow::new(LateKind::Note, 0, change, input).report(time, cx);
        }
        rows.extend([encode_kind(change), pack_row(input)]);
        open.extend([start.into(), end.into(), pack_row(&rows)]);
        cx.put_list(&OPEN_SESSIONS, open);
        stale_timers.into_iter().for_each(|timer| cx.delete_timer(timer));
        cx.set_timer(end - 1);
        cx.feeds_timers(|| [end - 1, i64::MAX]);
        Ok(())
    }

    fn on_timer(&self, at: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let mut open = Vec::new();
        for session in cx.take_list(&OPEN_SESSIONS).chunks_exact(3) {
            if session[1] > Value::Int(at + 1) {
                open.extend_from_slice(session);
                continue;
            }
            let end = session[1].as_int().unwrap_or(0);
            for entry in unpack_row(&session[2]).chunks_exact(2) {
                let mut output = unpack_row(&entry[1]).to_vec();
                output.extend([session[0].clone(), end.into(), (end - 1).into()]);
                cx.emit(decode_kind(&entry[0]), &output)?;
            }
        }
        cx.put_list(&OPEN_SESSIONS, open);
        Ok(())
    }
}

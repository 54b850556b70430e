//! Session windows in event time.

use stormglass_api::component::Outcome;
use stormglass_api::state::ValueState;
use stormglass_api::time::LateKind;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;

use crate::bolt::{
    InputChange, OperatorContext, StreamOperator, decode_kind, encode_kind, pack_row, unpack_row,
};
use crate::bugs;
use crate::state::SqlCell;

/// Emits the rows of each session when it closes, with window start, end and time appended.
#[derive(Clone, PartialEq, Debug)]
pub struct SessionWindows {
    pub time: usize,
    pub gap: i64,
}

/// Open sessions, as a flat list of (start, end, rows) triples. The rows are a flat list of (kind,
/// row) pairs.
const OPEN_SESSIONS: ValueState = ValueState::new(0, SqlCell::Open.name());

impl StreamOperator for SessionWindows {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(OPEN_SESSIONS).timers().clears_by_timer();
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        let Some(time) = row[self.time].as_int() else { return Ok(()) };
        let (mut start, mut end, mut rows) = (time, time + self.gap, Vec::new());
        let (sessions, mut open) = (cx.take_list(&OPEN_SESSIONS), Vec::new());
        let mut stale_timers = Vec::new();
        for session @ [from, to, changes] in sessions.as_chunks().0 {
            let (from, to) = (from.as_int().unwrap_or(0), to.as_int().unwrap_or(0));
            // Merge sessions that overlap or touch.
            if from <= time + self.gap && to >= time {
                end = end.max(to);
                if from < start && !cx.bolt.bug(bugs::SESSION_START_MOVED) {
                    start = from;
                }
                rows.extend_from_slice(unpack_row(changes));
                stale_timers.push(to - 1);
            } else {
                open.extend_from_slice(session);
            }
        }
        if end - 1 <= cx.watermark() {
            cx.put_list(&OPEN_SESSIONS, sessions);
            cx.drop_late(row, time);
            return Ok(());
        }
        if time <= cx.watermark() {
            // The row is kept, but cannot merge with sessions that have closed.
            cx.bolt.late(LateKind::Note, time, row);
        }
        rows.extend([encode_kind(change), pack_row(row)]);
        open.extend([start.into(), end.into(), pack_row(&rows)]);
        cx.put_list(&OPEN_SESSIONS, open);
        // Flink sets the new timer first, which decides the order of sessions with the same end.
        cx.set_timer(end - 1);
        stale_timers.retain(|timer| *timer != end - 1);
        stale_timers.into_iter().for_each(|timer| cx.delete_timer(timer));
        cx.feeds_timers(|| [end - 1, i64::MAX]);
        Ok(())
    }

    fn on_timer(&self, time: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let mut open = Vec::new();
        for session @ [start, end, changes] in cx.take_list(&OPEN_SESSIONS).as_chunks().0 {
            if *end > Value::Int(time + 1) {
                open.extend_from_slice(session);
                continue;
            }
            let end = end.as_int().unwrap_or(0);
            for [kind, row] in unpack_row(changes).as_chunks().0 {
                let mut output = unpack_row(row).to_vec();
                output.extend([start.clone(), end.into(), (end - 1).into()]);
                cx.emit(decode_kind(kind), &output)?;
            }
        }
        cx.put_list(&OPEN_SESSIONS, open);
        Ok(())
    }
}

//! Event-time temporal join (`FOR SYSTEM_TIME AS OF`).
//!
//! `side` 0 has the left rows, which wait for the watermark. `side` 1 has the versions of the right
//! table.

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::time::LateKind;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;

use super::JoinSpec;
use crate::bolt::{
    InputChange, OperatorContext, StreamOperator, decode_kind, encode_kind, pack_row, unpack_row,
};
use crate::bugs;
use crate::state::SqlCell;

/// Per side: a flat list of (time, kind, row) triples. Left rows are in arrival order; versions are
/// sorted by time.
const ROWS: [ValueState; 2] =
    [ValueState::new(0, SqlCell::Waiting.name()), ValueState::new(1, SqlCell::Versions.name())];
/// Time of the registered timer.
const TIMER: ValueState = ValueState::new(2, "timer");

/// Joins each left row with the version valid at its event time, once the watermark reaches that
/// time.
///
/// As in `TemporalRowTimeJoinOperator` of Flink 2.3.
#[derive(Clone, PartialEq, Debug)]
pub struct TemporalJoin {
    pub spec: JoinSpec,
    /// Whether left rows without a version are emitted, padded with nulls.
    pub outer: bool,
    /// The event-time column of each side.
    pub times: [usize; 2],
}

/// Returns the leading versions whose times satisfy `is_wanted`.
fn versions_while(versions: &[Value], is_wanted: impl Fn(i64) -> bool) -> &[[Value; 3]] {
    let (versions, _) = versions.as_chunks::<3>();
    &versions[..versions.partition_point(|[time, ..]| is_wanted(time.as_int().unwrap_or(0)))]
}

impl StreamOperator for TemporalJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS[0]).state(ROWS[1]).state(TIMER).timers();
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { side, change, row } = input;
        // Ignore `-U`: it carries the time of the old version, which stays valid until the next.
        if side == 1 && change == RowKind::UpdateBefore {
            return Ok(());
        }
        let Some(event_time) = row[self.times[side]].as_int() else {
            if side == 0 && self.outer {
                cx.emit(change, &self.spec.concat(0, row, None))?;
            }
            return Ok(());
        };
        let entry = [event_time.into(), encode_kind(change), pack_row(row)];
        if event_time <= cx.watermark() {
            cx.bolt.late(LateKind::Processed, event_time, row);
        }
        let mut entries = cx.take_list(&ROWS[side]);
        if side == 0 {
            entries.extend(entry);
        } else {
            // The new version replaces one with the same time.
            let start = versions_while(&entries, |time| time < event_time).as_flattened().len();
            let end = versions_while(&entries, |time| time <= event_time).as_flattened().len();
            entries.splice(start..end, entry);
        }
        cx.put_list(&ROWS[side], entries);
        // One timer, for the earliest row, is enough.
        let timer = cx.bolt.get(TIMER).and_then(Value::as_int);
        if timer.is_none_or(|timer| event_time < timer) {
            if let Some(timer) = timer {
                cx.delete_timer(timer);
            }
            cx.bolt.put(TIMER, event_time.into());
            cx.set_timer(event_time);
        }
        Ok(())
    }

    fn on_timer(&self, _: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let watermark = cx.watermark();
        let (waiting, mut versions) = (cx.take_list(&ROWS[0]), cx.take_list(&ROWS[1]));
        let (mut still_waiting, mut next_timer) = (Vec::new(), None);
        for entry @ [time, kind, row] in waiting.as_chunks().0 {
            let (event_time, left_row) = (time.as_int().unwrap_or(0), unpack_row(row));
            if event_time > watermark {
                next_timer = Some(
                    next_timer.map_or(event_time, |next_timer: i64| next_timer.min(event_time)),
                );
                still_waiting.extend_from_slice(entry);
                continue;
            }
            // The latest version up to the row's time is valid, unless it is a delete.
            let valid = match versions_while(&versions, |time| time <= event_time) {
                [.., [_, kind, version]] if decode_kind(kind).adds() => Some(unpack_row(version)),
                _ => None,
            };
            let (change, spec) = (decode_kind(kind), &self.spec);
            match valid {
                Some(version)
                    if spec.can_match(0, left_row)
                        && spec.matches(0, left_row, version, &mut Vec::new())? =>
                {
                    cx.emit(change, &spec.concat(0, left_row, Some(version)))?;
                }
                _ if self.outer => cx.emit(change, &spec.concat(0, left_row, None))?,
                _ => {}
            }
        }
        // Keep the version that is valid at the watermark, and drop older ones.
        let past_versions = versions_while(&versions, |time| time <= watermark).len();
        let valid = usize::from(past_versions > 0 && !cx.bolt.bug(bugs::VALID_VERSION_DROPPED));
        versions.drain(..3 * (past_versions - valid));
        cx.put_list(&ROWS[0], still_waiting);
        cx.put_list(&ROWS[1], versions);
        cx.bolt.put(TIMER, next_timer.map_or(Value::Null, Value::Int));
        if let Some(next_timer) = next_timer {
            cx.set_timer(next_timer);
        }
        Ok(())
    }
}

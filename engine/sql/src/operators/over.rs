//! `OVER`: aggregates over the rows up to each row.

use std::cmp::Ordering;

use stormglass_engine::api::component::{ComponentError, Outcome};
use stormglass_engine::api::state::{ListState, ValueState};
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::value::Value;

use super::{OperatorContext, RowKind, StreamOperator, pack_row, unpack_row};
use crate::aggregate::{Accumulators, Aggregate};
use crate::relation::{Frame, Order, compare_rows};

/// Rows that wait for the watermark, as a flat list of (time, row) pairs.
const WAITING: ValueState = ValueState::new(0, "waiting");
/// State of a partition: row count, number of distinct times, accumulators, the (time, row) pairs
/// still needed, and the last emitted time.
const PARTITION: ValueState = ValueState::new(1, "seen");

/// Fills in the results of `ROW_NUMBER`, `RANK`, `DENSE_RANK` and `LAG` for one row. `rows` and
/// `groups` count the rows and peer groups before the row's own peer group. `earlier` returns the
/// row at an offset before it.
fn fill_rankings(
    calls: &Accumulators,
    results: &mut [Value],
    (rows, groups): (i64, i64),
    earlier: &dyn Fn(usize) -> Option<Value>,
    peer_index: usize,
) -> Result<(), ComponentError> {
    for (call, result) in calls.calls.iter().zip(results) {
        *result = match call.function {
            Aggregate::RowNumber => (rows + peer_index as i64 + 1).into(),
            Aggregate::Rank => (rows + 1).into(),
            Aggregate::DenseRank => (groups + 1).into(),
            Aggregate::Lag(offset) => match earlier(offset) {
                Some(found) => call.args[0].eval(unpack_row(&found))?,
                None => Value::Null,
            },
            _ => continue,
        };
    }
    Ok(())
}

/// `OVER` aggregation ordered by event time, or by arrival if `time` is `None`.
#[derive(Clone, Debug)]
pub(crate) struct OverTime {
    pub(crate) time: Option<usize>,
    pub(crate) calls: Accumulators,
    pub(crate) frame: Frame,
}

impl OverTime {
    /// Returns the time up to which rows of the current key are late. As in Flink, a bounded frame
    /// accepts a row behind the watermark unless a row at least as new has been emitted.
    fn late_until(&self, cx: &mut OperatorContext<'_>) -> i64 {
        if self.frame.preceding.is_none() {
            return cx.watermark();
        }
        cx.bolt
            .get(PARTITION)
            .and_then(|seen| unpack_row(seen).get(4)?.as_int())
            .unwrap_or(i64::MIN)
    }

    /// Emits the rows that share the time `at`, each with its results.
    fn emit_peers(&self, at: i64, rows: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let partition = cx.take_list(&PARTITION);
        let number = |at: usize| partition.get(at).and_then(Value::as_int).unwrap_or(0);
        let list =
            |at: usize| partition.get(at).map_or(Vec::new(), |value| unpack_row(value).to_vec());
        let (count, groups, mut states, mut history) = (number(0), number(1), list(2), list(3));
        if states.is_empty() {
            states = self.calls.initial_states();
        }
        let old_len = history.len();
        let lags = self.calls.calls.iter().map(|call| match call.function {
            Aggregate::Lag(offset) => offset,
            _ => 0,
        });
        let mut retained = lags.max().unwrap_or(0);
        // As in Flink, the whole last frame is stored, and one that was saved longer stays so.
        let mut frame = self.frame;
        if frame.by_rows && old_len / 2 > retained {
            frame.preceding = frame.preceding.map(|rows| rows.max(old_len as i64 / 2 - 1));
        }
        history.extend(rows.iter().flat_map(|one| [at.into(), one.clone()]));
        if !self.frame.by_rows && self.frame.preceding.is_none() {
            for peer in rows {
                self.calls.update(&mut states, unpack_row(peer), true)?;
            }
        }
        for (peer_index, peer) in rows.iter().enumerate() {
            let end = old_len + 2 * peer_index;
            let mut results = match frame {
                Frame { preceding: None, by_rows: false } => self.calls.results(&states),
                Frame { preceding: None, by_rows: true } => {
                    self.calls.update(&mut states, unpack_row(peer), true)?;
                    self.calls.results(&states)
                }
                Frame { preceding: Some(before), by_rows } => {
                    let frame_rows = match by_rows {
                        true => &history[end.saturating_sub(2 * before as usize)..end + 2],
                        false => &history[..],
                    };
                    let mut states = self.calls.initial_states();
                    for entry in frame_rows.chunks_exact(2) {
                        if by_rows || entry[0] >= Value::Int(at.saturating_sub(before)) {
                            self.calls.update(&mut states, unpack_row(&entry[1]), true)?;
                        }
                    }
                    self.calls.results(&states)
                }
            };
            let earlier = |offset: usize| {
                end.checked_sub(2 * offset).and_then(|at| history.get(at + 1).cloned())
            };
            fill_rankings(&self.calls, &mut results, (count, groups), &earlier, peer_index)?;
            cx.emit(RowKind::Insert, unpack_row(peer).iter().cloned().chain(results).collect())?;
        }
        match frame {
            Frame { preceding: Some(before), by_rows: true } => {
                retained = retained.max(before as usize + 1)
            }
            Frame { preceding: Some(before), by_rows: false } => {
                let oldest = Value::Int(at.saturating_sub(before));
                let in_range = history.chunks_exact(2).filter(|entry| entry[0] >= oldest).count();
                retained = retained.max(in_range);
            }
            _ => {}
        }
        history.drain(..history.len().saturating_sub(2 * retained));
        let count = count + rows.len() as i64;
        let partition = vec![
            count.into(),
            (groups + 1).into(),
            pack_row(&states),
            pack_row(&history),
            at.into(),
        ];
        cx.put_list(&PARTITION, partition);
        Ok(())
    }
}

impl StreamOperator for OverTime {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(WAITING).state(PARTITION);
        if self.time.is_some() {
            declarer.timers();
        }
    }

    fn on_row(
        &self,
        _: usize,
        _: RowKind,
        input: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        let Some(column) = self.time else {
            let has_range = !self.frame.by_rows && self.frame.preceding.is_some();
            let now = if has_range { cx.processing_time() } else { 0 };
            return self.emit_peers(now, &[pack_row(input)], cx);
        };
        let Some(time) = input[column].as_int() else { return Ok(()) };
        if time <= self.late_until(cx) {
            cx.drop_late(0, RowKind::Insert, input, time);
        } else {
            cx.update_list(&WAITING, |waiting| waiting.extend([time.into(), pack_row(input)]));
            cx.set_timer(time);
        }
        Ok(())
    }

    fn on_timer(&self, at: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let (mut due, mut waiting) = (Vec::new(), Vec::new());
        for entry in cx.take_list(&WAITING).chunks_exact(2) {
            match entry[0] == Value::Int(at) {
                true => due.push(entry[1].clone()),
                false => waiting.extend_from_slice(entry),
            }
        }
        cx.put_list(&WAITING, waiting);
        if due.is_empty() { Ok(()) } else { self.emit_peers(at, &due, cx) }
    }
}

const ROWS: ListState = ListState::new(0, "rows");

/// `OVER` aggregation ordered by ordinary columns. A change updates the results of all later rows.
#[derive(Clone, Debug)]
pub(crate) struct OverValue {
    pub(crate) order: Vec<Order>,
    pub(crate) calls: Accumulators,
    /// Whether the frame is `ROWS`, so that tied rows get separate results.
    pub(crate) by_rows: bool,
}

impl OverValue {
    /// Computes the results for each of the sorted `rows`.
    fn results(&self, rows: &[Value]) -> Result<Vec<Vec<Value>>, ComponentError> {
        let (mut states, mut output, mut groups) = (self.calls.initial_states(), Vec::new(), 0);
        let is_equal =
            |a: &Value, b: &Value| compare_rows(&self.order, unpack_row(a), unpack_row(b)).is_eq();
        for peers in rows.chunk_by(is_equal) {
            let start = output.len();
            if !self.by_rows {
                for peer in peers {
                    self.calls.update(&mut states, unpack_row(peer), true)?;
                }
            }
            for (peer_index, peer) in peers.iter().enumerate() {
                if self.by_rows {
                    self.calls.update(&mut states, unpack_row(peer), true)?;
                }
                let mut results = self.calls.results(&states);
                let earlier =
                    |offset: usize| rows.get((start + peer_index).checked_sub(offset)?).cloned();
                fill_rankings(
                    &self.calls,
                    &mut results,
                    (start as i64, groups),
                    &earlier,
                    peer_index,
                )?;
                output.push(results);
            }
            groups += 1;
        }
        Ok(output)
    }
}

impl StreamOperator for OverValue {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS);
    }

    fn on_row(
        &self,
        _: usize,
        change: RowKind,
        input: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        let mut rows = cx.take_list(&ROWS);
        let before = self.results(&rows)?;
        let (mut old, mut inserted_at) = (Vec::new(), None);
        if change.adds() {
            let precedes = |other: &Value| {
                compare_rows(&self.order, unpack_row(other), input) != Ordering::Greater
            };
            let at = rows.partition_point(precedes);
            rows.insert(at, pack_row(input));
            inserted_at = Some(at);
            old.extend(before);
            old.insert(at, Vec::new());
        } else if let Some(at) = rows.iter().position(|other| unpack_row(other) == input) {
            rows.remove(at);
            old.extend(before);
            let results = old.remove(at);
            cx.emit(RowKind::Delete, [input, &results].concat())?;
        } else {
            cx.put_list(&ROWS, rows);
            return Ok(());
        }
        let after = self.results(&rows)?;
        for (at, (old, new)) in old.iter().zip(&after).enumerate() {
            let current = unpack_row(&rows[at]);
            if inserted_at == Some(at) {
                cx.emit(change, [current, new].concat())?;
            } else if old != new {
                cx.emit(RowKind::UpdateBefore, [current, old].concat())?;
                cx.emit(RowKind::UpdateAfter, [current, new].concat())?;
            }
        }
        cx.put_list(&ROWS, rows);
        Ok(())
    }
}

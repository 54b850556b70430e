//! `OVER` aggregation: aggregates each row together with the rows that precede it.

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::{ListState, ValueState};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::{Value, push_row, remove_values, truncate_row};
use stormglass_sql_functions::aggregate::{Accumulators, Aggregate, list_mut};

use crate::bolt::{InputChange, OperatorContext, StreamOperator, pack_row, unpack_row};
use crate::bugs;
use crate::sort::{Order, compare_rows};
use crate::state::SqlCell;
use crate::state::paged_rows::{PagedRows, RowCursor};

/// The frame of an `OVER` window, which always ends at the current row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Frame {
    /// Whether the frame is `ROWS` rather than `RANGE`.
    pub by_rows: bool,
    /// Number of preceding rows or milliseconds; `None` for `UNBOUNDED PRECEDING`.
    pub preceding: Option<i64>,
}

/// Rows that wait for the watermark, as [`PagedRows`] in the order of time.
const WAITING: ValueState = ValueState::new(0, SqlCell::Pending.name());
/// State of a partition: row count, number of distinct times, accumulators of an unbounded frame,
/// and the last emitted time. Then come the time and values of each row that is still needed.
const PARTITION: ValueState = ValueState::new(1, SqlCell::Seen.name());
/// Number of values in `PARTITION` before the rows.
pub const HEADER: usize = 4;

/// The position of a row in its partition. Peers are rows with equal sort keys.
struct Ranking {
    /// Number of rows before the row's peers.
    rows: i64,
    /// Number of earlier groups of peers.
    groups: i64,
    peer_index: usize,
}

/// Fills in the results of `ROW_NUMBER`, `RANK`, `DENSE_RANK` and `LAG` for one row. `earlier`
/// returns the row at an offset before it.
fn fill_rankings<'a>(
    calls: &Accumulators,
    results: &mut [Value],
    Ranking { rows, groups, peer_index }: Ranking,
    earlier: &dyn Fn(usize) -> Option<&'a [Value]>,
) -> Outcome {
    for (call, result) in calls.calls.iter().zip(results) {
        *result = match call.function {
            Aggregate::RowNumber => (rows + peer_index as i64 + 1).into(),
            Aggregate::Rank => (rows + 1).into(),
            Aggregate::DenseRank => (groups + 1).into(),
            Aggregate::Lag(offset) => match earlier(offset) {
                Some(row) => call.args[0].eval(row)?,
                None => earlier(0).map_or(Ok(Value::Null), |current| call.lag_default(current))?,
            },
            _ => continue,
        };
    }
    Ok(())
}

/// `OVER` aggregation ordered by event time, or by arrival if `time` is `None`.
#[derive(Clone, PartialEq, Debug)]
pub struct OverTime {
    /// Number of input columns.
    pub width: usize,
    pub time: Option<usize>,
    pub calls: Accumulators,
    pub frame: Frame,
}

impl OverTime {
    /// Returns the time up to which rows of the current key are late. As in Flink, a bounded frame
    /// accepts a row behind the watermark unless a row at least as new has been emitted.
    fn late_until(&self, cx: &mut OperatorContext<'_>) -> i64 {
        if self.frame.preceding.is_none() {
            return cx.watermark();
        }
        let last_emitted = cx.list(&PARTITION).get(HEADER - 1);
        last_emitted.and_then(Value::as_int).unwrap_or(i64::MIN)
    }

    /// Emits the `rows` that share the time `at`, each with its results. Reuses their vector.
    fn emit_peers(&self, at: i64, rows: &mut Vec<Value>, cx: &mut OperatorContext<'_>) -> Outcome {
        cx.try_update_list(&PARTITION, |partition| self.add_peers(at, rows, partition))?;
        cx.insert_all(rows, self.width + self.calls.calls.len())
    }

    /// Adds rows with the same `time` to their partition, and replaces the contents of `rows` with
    /// the output: each row followed by its results.
    fn add_peers(&self, time: i64, rows: &mut Vec<Value>, partition: &mut Vec<Value>) -> Outcome {
        if partition.is_empty() {
            let states = pack_row(&self.calls.initial_states());
            partition.extend([0.into(), 0.into(), states, time.into()]);
        }
        let stride = 1 + self.width;
        let old_count = (partition.len() - HEADER) / stride;
        let mut total_count = old_count;
        for row in rows.chunks(self.width) {
            Value::Int(time).push_to(partition);
            push_row(partition, row);
            total_count += 1;
        }
        // Reuse `rows` for the output, which starts with the first row.
        truncate_row(rows, self.width);
        let [Value::Int(count), Value::Int(groups), states, Value::Int(last), history @ ..] =
            &mut partition[..]
        else {
            unreachable!("a partition has a header");
        };
        let row = |index: usize| &history[index * stride + 1..][..self.width];
        let lags = self.calls.calls.iter().map(|call| match call.function {
            Aggregate::Lag(offset) => offset,
            _ => 0,
        });
        let (lag, Frame { by_rows, mut preceding }) = (lags.max().unwrap_or(0), self.frame);
        // As in Flink, the whole last frame is stored, and a longer frame from a savepoint keeps
        // its length.
        if by_rows && old_count > lag {
            preceding = preceding.map(|rows| rows.max(old_count as i64 - 1));
        }
        let is_in_range = |index: &usize| {
            preceding
                .is_some_and(|range| history[index * stride] >= time.saturating_sub(range).into())
        };
        // A `RANGE` frame includes all peers, so add them all before computing any result.
        if !by_rows && preceding.is_none() {
            (old_count..total_count)
                .try_for_each(|peer| self.calls.update(list_mut(states), row(peer), true))?;
        }
        for peer in old_count..total_count {
            if peer > old_count {
                push_row(rows, row(peer));
            }
            let first_result = rows.len();
            match preceding {
                None => {
                    if by_rows {
                        self.calls.update(list_mut(states), row(peer), true)?;
                    }
                    self.calls.push_results(unpack_row(states), rows);
                }
                Some(before) if by_rows => {
                    let first = peer.saturating_sub(before as usize);
                    let frame = history[first * stride..(peer + 1) * stride].chunks_exact(stride);
                    self.calls.push_results_over(frame.map(|timed| &timed[1..]), rows)?;
                }
                Some(_) => self
                    .calls
                    .push_results_over((0..total_count).filter(is_in_range).map(row), rows)?,
            }
            let earlier = |offset: usize| peer.checked_sub(offset).map(row);
            let ranking = Ranking { rows: *count, groups: *groups, peer_index: peer - old_count };
            fill_rankings(&self.calls, &mut rows[first_result..], ranking, &earlier)?;
        }
        // Drop the stored rows that neither the frame nor `LAG` needs any more.
        let in_frame = match preceding {
            Some(before) if by_rows => before as usize + 1,
            _ => (0..total_count).filter(is_in_range).count(),
        };
        (*count, *groups, *last) = (*count + (total_count - old_count) as i64, *groups + 1, time);
        remove_values(
            partition,
            HEADER..HEADER + total_count.saturating_sub(in_frame.max(lag)) * stride,
        );
        Ok(())
    }
}

impl StreamOperator for OverTime {
    fn defers_expiry(&self, cx: &OperatorContext<'_>) -> bool {
        !cx.list(&WAITING).is_empty()
    }

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(WAITING).state(PARTITION);
        if self.time.is_some() {
            declarer.timers();
        }
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let row = input.row;
        let Some(column) = self.time else {
            let has_range = !self.frame.by_rows && self.frame.preceding.is_some();
            // The stored rows stay in order when the clock is set back.
            let now = if has_range { cx.processing_time().max(self.late_until(cx)) } else { 0 };
            return cx.with_buffer(|cx, rows| {
                push_row(rows, row);
                self.emit_peers(now, rows, cx)
            });
        };
        let Some(time) = row[column].as_int() else { return Ok(()) };
        if time <= self.late_until(cx) {
            cx.drop_late(row, time);
        } else {
            cx.update_list(&WAITING, |pages| {
                let mut rows = PagedRows { pages, width: self.width };
                let position = rows.search_near_end(|other| other[column].as_int() <= Some(time));
                rows.insert(position, row);
            });
            cx.set_timer(time);
            cx.feeds_timers(|| [time; 2]);
        }
        Ok(())
    }

    fn on_timer(&self, at: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let Some(column) = self.time else { return Ok(()) };
        cx.with_buffer(|cx, due| {
            cx.update_list(&WAITING, |pages| {
                let (mut rows, first) =
                    (PagedRows { pages, width: self.width }, RowCursor::default());
                while rows.get(first).is_some_and(|row| row[column] <= Value::Int(at)) {
                    rows.remove(first, due);
                }
            });
            if due.len() > self.width && cx.bolt.bug(bugs::PEERS_SPLIT) {
                return due
                    .chunks(self.width)
                    .try_for_each(|row| self.emit_peers(at, &mut row.to_vec(), cx));
            }
            if due.is_empty() { Ok(()) } else { self.emit_peers(at, due, cx) }
        })
    }
}

const ROWS: ListState = ListState::new(0, SqlCell::Rows.name());

/// `OVER` aggregation ordered by ordinary columns. A change updates the results of all later rows.
#[derive(Clone, PartialEq, Debug)]
pub struct OverValue {
    pub order: Vec<Order>,
    pub calls: Accumulators,
    /// Whether the frame is `ROWS`, so that tied rows get separate results.
    pub by_rows: bool,
}

impl OverValue {
    /// Computes the results for each of the sorted `rows`.
    fn results(&self, rows: &[Value]) -> Outcome<Vec<Vec<Value>>> {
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
                let earlier = |offset: usize| {
                    rows.get((start + peer_index).checked_sub(offset)?).map(unpack_row)
                };
                let ranking = Ranking { rows: start as i64, groups, peer_index };
                fill_rankings(&self.calls, &mut results, ranking, &earlier)?;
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

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        let mut rows = cx.take_list(&ROWS);
        let mut old = self.results(&rows)?;
        let mut inserted_at = None;
        if change.adds() {
            let precedes =
                |other: &Value| compare_rows(&self.order, unpack_row(other), row).is_le();
            let index = rows.partition_point(precedes);
            rows.insert(index, pack_row(row));
            inserted_at = Some(index);
            old.insert(index, Vec::new());
        } else if let Some(index) = rows.iter().position(|other| unpack_row(other) == row) {
            rows.remove(index);
            let results = old.remove(index);
            cx.emit(RowKind::Delete, &[row, &results].concat())?;
        } else {
            cx.put_list(&ROWS, rows);
            return Ok(());
        }
        // Recompute all results, and emit those that changed. `old` is aligned with the new rows.
        let after = self.results(&rows)?;
        for (index, (old, new)) in old.iter().zip(&after).enumerate() {
            let current = unpack_row(&rows[index]);
            if inserted_at == Some(index) {
                cx.emit(change, &[current, new].concat())?;
            } else if old != new && !cx.bolt.bug(bugs::LATER_FRAMES_STALE) {
                cx.emit(RowKind::UpdateBefore, &[current, old].concat())?;
                cx.emit(RowKind::UpdateAfter, &[current, new].concat())?;
            }
        }
        cx.put_list(&ROWS, rows);
        Ok(())
    }
}

//! `OVER` and top-N in the batch evaluation.

use smallvec::SmallVec;
use stormglass_api::value::{Value, push_row};
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_operators::over::Frame;
use stormglass_sql_operators::sort::Order;

use super::definitions::{Fold, compare_rows};
use super::result::{BatchEvalError, BatchResult, Row};
use super::scan::{ByKey, Emit, Stage, time_of};

/// Aggregates the frame of each row.
pub(super) struct Frames<'a> {
    pub(super) partition: &'a [usize],
    pub(super) order: &'a [Order],
    pub(super) calls: &'a [AggregateCall],
    pub(super) frame: Frame,
    pub(super) is_unordered: bool,
    pub(super) keys: ByKey<FrameRows>,
    pub(super) row_count: usize,
}

/// The rows of one partition of an `OVER`.
#[derive(Default)]
pub(super) struct FrameRows {
    rows: Vec<Row>,
    /// Number of leading `rows` that were emitted. Later frames need them.
    emitted: usize,
    /// Number of rows before `rows`.
    forgotten: usize,
    /// Number of emitted groups of tied rows.
    peer_groups: usize,
    /// By call: the frame of the last emitted row.
    folds: Vec<Fold>,
}

impl Frames<'_> {
    fn emit_until(&self, until: i64, state: &mut FrameRows, emit: Emit<'_>) -> BatchResult<()> {
        let Frames { order, calls, frame, .. } = *self;
        let (rows, folds) = (&mut state.rows, &mut state.folds);
        rows[state.emitted..].sort_by(|a, b| compare_rows(order, a, b));
        let has = |wanted: fn(Aggregate) -> bool| calls.iter().any(|call| wanted(call.function));
        if self.is_unordered && has(|function| matches!(function, Aggregate::Variance { .. })) {
            return Err(BatchEvalError::OrderDependent("a variance is rounded after each row"));
        }
        let by_position = frame.by_rows
            || has(|function| matches!(function, Aggregate::RowNumber | Aggregate::Lag(_)));
        let time = |row: &Row| time_of(row, order.first().map(|by| by.column));
        let (mut output, mut frame_end, mut first_needed) = (Row::new(), state.emitted, 0);
        let peer_groups = rows[state.emitted..].chunk_by(|a, b| compare_rows(order, a, b).is_eq());
        for peers in peer_groups.take_while(|peers| time(&peers[0]) <= until) {
            // A sum of doubles, for example, depends on the order of its values.
            let differs = |row: &Row| match by_position {
                true => *row != peers[0],
                false => calls
                    .iter()
                    .filter(|call| !call.is_commutative())
                    .flat_map(|call| &call.args)
                    .any(|arg| arg.eval(row) != arg.eval(&peers[0])),
            };
            if self.is_unordered && peers[1..].iter().any(differs) {
                return Err(BatchEvalError::OrderDependent(
                    "different rows are equal in the ORDER BY of an OVER",
                ));
            }
            let (start, end) = (state.emitted, state.emitted + peers.len());
            (state.emitted, state.peer_groups) = (end, state.peer_groups + 1);
            for at in start..end {
                // An unbounded frame keeps its folds, and adds only the new rows.
                let first = match frame.preceding {
                    None => frame_end,
                    Some(before) if frame.by_rows => at.saturating_sub(before as usize),
                    Some(before) => rows
                        .partition_point(|row| time(row) < time(&rows[at]).saturating_sub(before)),
                };
                if frame.preceding.is_some() {
                    folds.clear();
                }
                folds.resize_with(calls.len(), Fold::default);
                (first_needed, frame_end) = (first, if frame.by_rows { at + 1 } else { end });
                output.clear();
                push_row(&mut output, &rows[at]);
                for (call, fold) in calls.iter().zip(&mut *folds) {
                    rows[first..frame_end].iter().try_for_each(|row| fold.add_row(call, row))?;
                    output.push(match call.function {
                        Aggregate::RowNumber => ((state.forgotten + at + 1) as i64).into(),
                        Aggregate::Rank => ((state.forgotten + start + 1) as i64).into(),
                        Aggregate::DenseRank => (state.peer_groups as i64).into(),
                        Aggregate::Lag(back) => {
                            first_needed = first_needed.min(at.saturating_sub(back));
                            at.checked_sub(back)
                                .map_or(Ok(Value::Null), |at| call.args[0].eval(&rows[at]))?
                        }
                        _ => fold.result(call),
                    });
                }
                emit(&output)?;
            }
        }
        rows.drain(..first_needed);
        (state.emitted, state.forgotten) =
            (state.emitted - first_needed, state.forgotten + first_needed);
        Ok(())
    }
}

impl Stage for Frames<'_> {
    fn add(&mut self, _: usize, row: &[Value], _: Emit<'_>) -> BatchResult<()> {
        let key = self.partition.iter().map(|at| &row[*at]);
        self.keys.entry(key, FrameRows::default).rows.push(row.to_vec());
        self.row_count += 1;
        Ok(())
    }
    fn held(&self) -> usize {
        self.row_count + self.keys.len()
    }
    fn settle(&mut self, until: i64, emit: Emit<'_>) -> BatchResult<()> {
        let (mut keys, mut kept) = (std::mem::replace(&mut self.keys, ByKey::new()), 0);
        keys.retain(until == i64::MAX, |_, frame| {
            self.emit_until(until, frame, emit)?;
            kept += frame.rows.len();
            Ok(true)
        })?;
        (self.keys, self.row_count) = (keys, kept);
        Ok(())
    }
}

/// Numbers the rows of each partition, and emits those that are ranked `from..=to`.
pub(super) struct Rankings<'a> {
    pub(super) partition: &'a [usize],
    /// Index of the window's end in `partition`.
    pub(super) end: Option<usize>,
    pub(super) order: &'a [Order],
    pub(super) ranks: (i64, i64),
    pub(super) needs_row_number: bool,
    pub(super) unread: &'a [usize],
    /// The reason why a tie that matters has no known result; `None` if the earlier row wins.
    pub(super) tie: Option<&'static str>,
    /// The first `to` rows, and those that tie with the last of them.
    pub(super) keys: ByKey<SmallVec<[Row; 1]>>,
}

impl Stage for Rankings<'_> {
    fn add(&mut self, _: usize, row: &[Value], _: Emit<'_>) -> BatchResult<()> {
        let rows = self.keys.entry(self.partition.iter().map(|at| &row[*at]), SmallVec::new);
        let is_before = |a: &[Value], b: &[Value]| compare_rows(self.order, a, b).is_lt();
        let (_, to) = self.ranks;
        let last = to.max(1) as usize - 1;
        if last == 0
            && let [only] = &mut rows[..]
            && is_before(row, only)
        {
            only.clear();
            push_row(only, row);
        } else if rows.get(last).is_none_or(|last| !is_before(last, row)) {
            rows.insert(rows.partition_point(|other| !is_before(row, other)), row.to_vec());
            if rows.get(last + 1).is_some_and(|next| is_before(&rows[last], next)) {
                rows.truncate(last + 1);
            }
        }
        Ok(())
    }
    fn held(&self) -> usize {
        self.keys.len()
    }
    fn settle(&mut self, until: i64, emit: Emit<'_>) -> BatchResult<()> {
        let (from, to) = self.ranks;
        let within = |at: &usize| (from..=to).contains(&(*at as i64 + 1));
        self.keys.retain(until == i64::MAX, |key, rows| {
            if time_of(key, self.end) > until {
                return Ok(true);
            }
            let mut first = 0;
            for peers in rows.chunk_by(|a, b| compare_rows(self.order, a, b).is_eq()) {
                let inside = (first..first + peers.len()).filter(within).count();
                let matters = inside > 0 && (self.needs_row_number || inside < peers.len());
                let differs = |row: &Row| {
                    (0..row.len()).any(|at| row[at] != peers[0][at] && !self.unread.contains(&at))
                };
                if let Some(why) = self.tie.filter(|_| matters && peers.iter().any(differs)) {
                    return Err(BatchEvalError::OrderDependent(why));
                }
                first += peers.len();
            }
            for (at, row) in rows.iter_mut().enumerate().filter(|(at, _)| within(at)) {
                row.push((at as i64 + 1).into());
                emit(row)?;
            }
            Ok(false)
        })
    }
}

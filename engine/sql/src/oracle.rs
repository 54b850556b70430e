//! Batch evaluation of a query, without bolts. Serves as the oracle for runs, and executes queries
//! over static tables.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_engine::api::component::ComponentError;
use stormglass_engine::api::time::LateKind;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::changes::RowKind;

use self::definitions::compare_rows;
use self::meaning::Meaning;
use self::stability::Instability;
use crate::aggregate::{Aggregate, AggregateCall};
use crate::cast;
use crate::expression::Expression;
use crate::late::{LateRow, LateRows, undo_changes};
use crate::operators::apply_steps;
use crate::relation::{
    AsOf, Column, Frame, JoinType, Operator, Order, Relation, Role, Step, as_equi_join,
};
use crate::slicing::Slicing;
use crate::upsert_keys::ColumnSet;
use crate::window_sweep::sweep;

mod definitions;
pub(crate) mod meaning;
pub(crate) mod of_run;
pub(crate) mod stability;

pub(crate) type Row = Vec<Value>;

/// Reason why a batch evaluation has no result.
#[derive(Debug)]
pub(crate) enum BatchEvalError {
    /// The result depends on the arrival order of rows, for this reason.
    OrderDependent(&'static str),
    /// The result depends on the time at which rows are processed, for this reason.
    TimeDependent(&'static str),
    Error(ComponentError),
    /// The query can run only as a stream.
    StreamOnly,
}

impl From<ComponentError> for BatchEvalError {
    fn from(error: ComponentError) -> BatchEvalError {
        BatchEvalError::Error(error)
    }
}

impl std::fmt::Display for BatchEvalError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            BatchEvalError::TimeDependent(why) => f.write_str(why),
            BatchEvalError::OrderDependent(why) => {
                write!(f, "the result depends on the order of arrival: {why}")
            }
            BatchEvalError::Error(error) => {
                write!(f, "the query fails on the whole input: {error}")
            }
            BatchEvalError::StreamOnly => {
                f.write_str("MATCH_RECOGNIZE has no second implementation")
            }
        }
    }
}

/// Maximum number of windows into which a row is copied. Above it, and for late rows, windows are
/// swept with the slices and accumulators of the operator.
const MAX_COPIES: i64 = 100;

pub(crate) const BY_PROCESSING_TIME: &str = "rows are ordered by processing time";
const READS_THE_CLOCK: &str = "the query reads the clock or random numbers";

type BatchResult<T> = Result<T, BatchEvalError>;

#[derive(Clone, Debug, Default)]
pub(crate) struct TableContents {
    pub(crate) rows: Vec<Row>,
    /// All changes except `-U`, in partition order. Empty if the table has no watermark.
    /// `None` if they are the inserts of `rows`.
    pub(crate) changes: Option<Vec<(RowKind, Row)>>,
    /// The rows that were deleted or replaced. Empty if the table has no watermark.
    pub(crate) retracted: Vec<Row>,
    /// Whether all changes come from one partition.
    pub(crate) is_single_partition: bool,
    /// Columns that are computed from the clock or from random numbers.
    pub(crate) unstable: ColumnSet,
    /// Whether the columns of processing time hold numbers that rise with the arrival of rows.
    pub(crate) has_arrivals: bool,
    /// The rows that look-ups find from each such number on. Empty if they are not known.
    pub(crate) snapshots: Vec<(i64, Vec<Row>)>,
}

/// Writes the number of a row's arrival into its columns of processing time.
pub(crate) fn set_arrival(row: &mut [Value], columns: &[Column], arrival: usize) {
    let clocks = row.iter_mut().zip(columns).filter(|(_, column)| column.role == Role::Proctime);
    clocks.for_each(|(value, _)| *value = Value::Int(arrival as i64));
}

/// Evaluates relations over tables.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BatchEvaluator<'a> {
    pub(crate) tables: &'a [TableContents],
    /// Whether the arrival order of rows is unknown, which makes order-dependent results an error.
    pub(crate) is_unordered: bool,
    /// Whether sums of floating-point numbers are wanted although their last digits can differ.
    pub(crate) ignores_rounding: bool,
    /// The rows that were late in the run being checked.
    pub(crate) late: Option<&'a LateRows>,
}

/// Evaluates a relation that scans no table. Returns `None` for any other relation, or on an error.
pub(crate) fn constant_rows(relation: &Relation) -> Option<Vec<Row>> {
    let is_scan = |relation: &Relation| matches!(relation.operator, Operator::Table(_));

    let evaluator = BatchEvaluator::default();
    if relation.any(&is_scan) { None } else { evaluator.evaluate(relation).ok() }
}

/// Groups rows by the columns in `keys`.
fn group_rows(rows: Vec<Row>, keys: &[usize]) -> BTreeMap<Row, Vec<Row>> {
    let mut groups: BTreeMap<Row, Vec<Row>> = BTreeMap::new();
    let mut key = Row::new();
    for row in rows {
        key.clear();
        key.extend(keys.iter().map(|at| row[*at].clone()));
        match groups.get_mut(&key) {
            Some(group) => group.push(row),
            None => drop(groups.insert(key.clone(), vec![row])),
        }
    }
    groups
}

impl BatchEvaluator<'_> {
    /// Returns the rows of a relation that reads neither the clock nor random numbers.
    pub(crate) fn evaluate(&self, relation: &Relation) -> BatchResult<Vec<Row>> {
        match self.meaning(relation)? {
            Meaning { rows, unstable } if unstable.is_empty() => Ok(rows),
            _ => Err(BatchEvalError::TimeDependent(READS_THE_CLOCK)),
        }
    }

    pub(crate) fn meaning(&self, relation: &Relation) -> BatchResult<Meaning> {
        Ok(Meaning { rows: self.rows_of(relation)?, unstable: self.instability(relation).columns })
    }

    fn instability(&self, relation: &Relation) -> Instability {
        Instability::of(relation, &|at| self.tables[at].unstable.clone())
    }

    fn rows_of(&self, relation: &Relation) -> BatchResult<Vec<Row>> {
        let late = self.late.map_or_else(Vec::new, |late| late.take(relation));
        let input = |at: usize| -> BatchResult<Vec<Row>> {
            let dropped = late.iter().filter(|of| (of.side, of.kind) == (at, LateKind::Dropped));
            Ok(undo_changes(self.rows_of(&relation.inputs[at])?, dropped))
        };
        if self.instability(relation).decides {
            let has_no_rows = |at| input(at).is_ok_and(|rows| rows.is_empty());
            let is_empty = late.is_empty() && (0..relation.inputs.len()).all(has_no_rows);
            return is_empty.then(Vec::new).ok_or(BatchEvalError::TimeDependent(READS_THE_CLOCK));
        }
        match &relation.operator {
            Operator::Join { on, .. } if on.iter().any(|one| relation.reads_proctime(one)) => {
                Err(BatchEvalError::TimeDependent("rows are joined by processing time"))
            }
            Operator::Table(at) => Ok(self.tables[*at].rows.clone()),
            Operator::Values(rows) => Ok(rows.to_vec()),
            Operator::Step(step) => apply_step(step, input(0)?),
            Operator::Union => {
                let all = (0..relation.inputs.len()).map(input).collect::<BatchResult<Vec<_>>>()?;
                Ok(all.concat())
            }
            Operator::Join { join_type: how, on, as_of: None, .. } => {
                let sides = [input(0)?, input(1)?];
                match *how {
                    JoinType::InnerOrOuter(outer) if late.iter().any(is_processed) => {
                        join_with_late(sides, &late, outer, on, relation)
                    }
                    how => join_rows(&sides[0], &sides[1], how, on, widths(relation)),
                }
            }
            Operator::Join { join_type: how, on, as_of: Some(as_of), .. } => {
                let outer = matches!(how, JoinType::InnerOrOuter([true, _]));
                self.temporal_join(relation, (input(0)?, &late), outer, on, as_of)
            }
            Operator::Group { calls, .. }
                if let Some((slicing, sliced)) = Slicing::find(relation)
                    && slicing.is_shared()
                    && (!late.is_empty()
                        || slicing.windows.size / slicing.windows.step > MAX_COPIES) =>
            {
                let rows = self.rows_of(&sliced)?;
                sweep(&slicing, calls, (&rows, &late), |rows| self.aggregate(rows, &[], calls))
            }
            Operator::Group { keys, calls, .. } => self.aggregate(input(0)?, keys, calls),
            Operator::Over { partition, order, calls, frame, .. } => {
                let is_by_clock = |by: &Order| relation.columns[by.column].role == Role::Proctime;
                if frame.preceding.is_some() && !frame.by_rows && order.iter().any(is_by_clock) {
                    return Err(BatchEvalError::TimeDependent(BY_PROCESSING_TIME));
                }
                if self.known_order(&relation.inputs[0], order) != order {
                    return Err(BatchEvalError::OrderDependent(BY_PROCESSING_TIME));
                }
                let mut output = Vec::new();
                for rows in group_rows(input(0)?, partition).into_values() {
                    output.extend(self.over(rows, order, calls, *frame)?);
                }
                Ok(output)
            }
            Operator::Rank { partition, order, from, to, needs_row_number: numbered, unread } => {
                let known = self.known_order(&relation.inputs[0], order);
                let tie = match known == order {
                    true => "different rows are equal in the ORDER BY of a ranking",
                    false => BY_PROCESSING_TIME,
                };
                let mut output = Vec::new();
                for rows in group_rows(input(0)?, partition).into_values() {
                    let ranked = self.rank(rows, known, (*from, *to), (*numbered, unread));
                    output.extend(ranked.ok_or(BatchEvalError::OrderDependent(tie))?);
                }
                Ok(output)
            }
            Operator::Sort(order) => {
                let mut rows = input(0)?;
                rows.sort_by(|a, b| compare_rows(order, a, b));
                Ok(rows)
            }
            Operator::Sessions { partition, time, gap } => {
                let mut output = Vec::new();
                let mut late_by_key: BTreeMap<Row, Vec<&LateRow>> = BTreeMap::new();
                for late_row in late.iter().filter(|one| one.kind == LateKind::Note) {
                    let key = partition.iter().map(|at| late_row.row[*at].clone()).collect();
                    late_by_key.entry(key).or_default().push(late_row);
                }
                let by_key = group_rows(input(0)?, partition);
                // As in Flink, a session keeps its bounds when a row is retracted.
                for (key, gone) in group_rows(self.retracted_rows(&relation.inputs[0])?, partition)
                {
                    let rows = by_key.get(&key).map(Vec::as_slice).unwrap_or_default();
                    if late_by_key.contains_key(&key) || extends_session(rows, &gone, *time, *gap) {
                        return Err(BatchEvalError::OrderDependent(
                            "rows that were retracted have formed sessions",
                        ));
                    }
                }
                for (key, rows) in by_key {
                    let late = late_by_key.remove(&key).unwrap_or_default();
                    self.sessions_with_late(rows, late, *time, *gap, &mut output)?;
                }
                Ok(output)
            }
            Operator::LookupJoin { is_outer, on, .. } => {
                self.look_up(relation, input(0)?, *is_outer, on)
            }
            Operator::CurrentWatermark => {
                Err(BatchEvalError::TimeDependent("the query reads the current watermark"))
            }
            Operator::Match(_) => Err(BatchEvalError::StreamOnly),
        }
    }

    /// Returns the rows that the input of a session window retracts because its tables do.
    fn retracted_rows(&self, relation: &Relation) -> BatchResult<Vec<Row>> {
        let inputs = match &relation.operator {
            Operator::Table(at) => return Ok(self.tables[*at].retracted.clone()),
            // Only the groups of windows keep event time, and each is emitted once.
            Operator::Group { .. } => return Ok(Vec::new()),
            // A new version does not change the rows that were joined before.
            Operator::Join { as_of: Some(_), .. } => &relation.inputs[..1],
            _ => &relation.inputs[..],
        };
        let mut rows = Vec::new();
        for input in inputs {
            rows.extend(self.retracted_rows(input)?);
        }
        match &relation.operator {
            Operator::Step(step) => apply_step(step, rows),
            Operator::Union => Ok(rows),
            _ if rows.is_empty() => Ok(rows),
            _ => Err(BatchEvalError::OrderDependent(
                "rows that were retracted reach a session through a join or another session",
            )),
        }
    }

    /// Returns the table whose numbers of arrival a column has, if rows are still in that order.
    fn arrivals_in(&self, relation: &Relation, column: usize) -> Option<&TableContents> {
        let column = match &relation.operator {
            Operator::Table(at) => {
                return Some(&self.tables[*at]).filter(|of| {
                    of.has_arrivals && relation.columns[column].role == Role::Proctime
                });
            }
            Operator::Step(Step::Project(all)) => all[column].as_column()?,
            Operator::Step(_) | Operator::LookupJoin { .. } => column,
            _ => return None,
        };
        self.arrivals_in(relation.inputs.first().filter(|of| column < of.width())?, column)
    }

    /// Returns the sort keys before a processing time whose order is unknown. No key after a
    /// processing time counts.
    fn known_order<'o>(&self, input: &Relation, order: &'o [Order]) -> &'o [Order] {
        let at = order.iter().position(|by| input.columns[by.column].role == Role::Proctime);
        let Some(at) = at.filter(|_| self.is_unordered) else { return order };
        let is_known =
            self.arrivals_in(input, order[at].column).is_some_and(|of| of.changes.is_none());
        &order[..at + usize::from(is_known)]
    }

    /// Joins each row with the rows that the table had at its arrival.
    fn look_up(
        &self,
        join: &Relation,
        rows: Vec<Row>,
        is_outer: bool,
        on: &[Expression],
    ) -> BatchResult<Vec<Row>> {
        let [left, Relation { operator: Operator::Table(at), .. }] = &join.inputs[..] else {
            unreachable!("the right side of a look-up join is a table");
        };
        let (snapshots, how) =
            (&self.tables[*at].snapshots, JoinType::InnerOrOuter([is_outer, false]));
        if let [(_, table)] = &snapshots[..] {
            return join_rows(&rows, table, how, on, widths(join));
        }
        let arrival = (0..left.width()).find(|at| self.arrivals_in(left, *at).is_some());
        let mut output = Vec::new();
        for row in rows {
            let table =
                arrival.and_then(|at| snapshots.iter().rfind(|of| Value::Int(of.0) <= row[at]));
            let unknown = BatchEvalError::TimeDependent(
                "a look-up join reads its table when a row is processed",
            );
            output.extend(join_rows(&[row], &table.ok_or(unknown)?.1, how, on, widths(join))?);
        }
        Ok(output)
    }

    fn aggregate(
        &self,
        rows: Vec<Row>,
        keys: &[usize],
        calls: &[AggregateCall],
    ) -> BatchResult<Vec<Row>> {
        let is_sum =
            |of: &AggregateCall| matches!(of.function, Aggregate::Sum | Aggregate::Average);
        let is_exact =
            |of: &AggregateCall| of.is_commutative() || self.ignores_rounding && is_sum(of);
        let order_sensitive = calls.iter().find(|call| self.is_unordered && !is_exact(call));

        let mut output = Vec::new();
        for (key, rows) in group_rows(rows, keys) {
            if let Some(call) = order_sensitive.filter(|_| rows.iter().any(|row| *row != rows[0])) {
                return Err(BatchEvalError::OrderDependent(match call.function {
                    Aggregate::FirstValue => "FIRST_VALUE takes the row that arrives first",
                    Aggregate::LastValue => "LAST_VALUE takes the row that arrives last",
                    Aggregate::ListAgg => "LISTAGG lists rows as they arrive",
                    Aggregate::ArrayAgg | Aggregate::JsonArray => {
                        "an array lists rows as they arrive"
                    }
                    _ => "sums of floating-point numbers are rounded after each row",
                }));
            }
            output.push([key, aggregates(calls, &rows)?].concat());
        }
        Ok(output)
    }

    fn over(
        &self,
        mut rows: Vec<Row>,
        order: &[Order],
        calls: &[AggregateCall],
        frame: Frame,
    ) -> BatchResult<Vec<Row>> {
        rows.sort_by(|a, b| compare_rows(order, a, b));
        let is_variance = |of: &AggregateCall| matches!(of.function, Aggregate::Variance { .. });
        if self.is_unordered && calls.iter().any(is_variance) {
            return Err(BatchEvalError::OrderDependent("a variance is rounded after each row"));
        }
        let is_positional = |call: &AggregateCall| {
            matches!(call.function, Aggregate::RowNumber | Aggregate::Lag(_))
        };
        let by_position = frame.by_rows || calls.iter().any(is_positional);

        let (mut output, mut start) = (Vec::new(), 0);
        let peers: Vec<usize> =
            rows.chunk_by(|a, b| compare_rows(order, a, b).is_eq()).map(<[Row]>::len).collect();
        for (group, count) in peers.into_iter().enumerate() {
            let end = start + count;
            let differ = rows[start..end].windows(2).any(|pair| pair[0] != pair[1]);
            if self.is_unordered && by_position && differ {
                return Err(BatchEvalError::OrderDependent(
                    "different rows are equal in the ORDER BY of an OVER",
                ));
            }
            for at in start..end {
                let last = if frame.by_rows { at + 1 } else { end };
                let first = match frame.preceding {
                    None => 0,
                    Some(before) if frame.by_rows => at.saturating_sub(before as usize),
                    Some(before) => {
                        let time = |row: &Row| row[order[0].column].as_int().unwrap_or(i64::MIN);
                        let min_time = time(&rows[at]).saturating_sub(before);
                        rows.partition_point(|row| time(row) < min_time)
                    }
                };
                let mut results = aggregates(calls, &rows[first..last])?;
                for (call, result) in calls.iter().zip(&mut results) {
                    *result = match call.function {
                        Aggregate::RowNumber => (at as i64 + 1).into(),
                        Aggregate::Rank => (start as i64 + 1).into(),
                        Aggregate::DenseRank => (group as i64 + 1).into(),
                        Aggregate::Lag(back) => match at.checked_sub(back) {
                            Some(before) => call.args[0].eval(&rows[before])?,
                            None => Value::Null,
                        },
                        _ => continue,
                    };
                }
                output.push([rows[at].clone(), results].concat());
            }
            start = end;
        }
        Ok(output)
    }

    /// Returns `None` if the result depends on the order among tied rows.
    fn rank(
        &self,
        mut rows: Vec<Row>,
        order: &[Order],
        (from, to): (i64, i64),
        (numbered, unread): (bool, &[usize]),
    ) -> Option<Vec<Row>> {
        rows.sort_by(|a, b| compare_rows(order, a, b));
        let within = |at: usize| (from..=to).contains(&(at as i64 + 1));
        // The order among tied rows is undefined.
        let mut first = 0;
        for peers in rows.chunk_by(|a, b| compare_rows(order, a, b).is_eq()) {
            let inside = (first..first + peers.len()).filter(|at| within(*at)).count();
            let matters = inside > 0 && (numbered || inside < peers.len());
            let differs = |row: &Row| {
                (0..row.len()).any(|at| row[at] != peers[0][at] && !unread.contains(&at))
            };
            if self.is_unordered && matters && peers.iter().any(differs) {
                return None;
            }
            first += peers.len();
        }
        let rows = rows.into_iter().enumerate().filter(|(at, _)| within(*at));
        let with_row_number = |(at, mut row): (usize, Row)| {
            row.push((at as i64 + 1).into());
            row
        };
        Some(rows.map(with_row_number).collect())
    }

    /// Like [`BatchEvaluator::sessions`], but a late row that was kept does not merge with sessions
    /// that had closed when it arrived.
    fn sessions_with_late(
        &self,
        rows: Vec<Row>,
        mut late: Vec<&LateRow>,
        time: usize,
        gap: i64,
        output: &mut Vec<Row>,
    ) -> BatchResult<()> {
        if late.iter().any(|one| !one.change.adds()) {
            return Err(BatchEvalError::OrderDependent("a late retraction reaches a session"));
        }
        let mut open = undo_changes(rows, late.iter().copied());
        late.sort_by_key(|one| one.watermark);
        for late_row in late {
            let mut assigned = Vec::new();
            self.sessions(std::mem::take(&mut open), time, gap, &mut assigned)?;
            for mut row in assigned {
                // The last column is the last millisecond of the session.
                if row.last() <= Some(&Value::Int(late_row.watermark)) {
                    output.push(row);
                } else {
                    row.truncate(late_row.row.len());
                    open.push(row);
                }
            }
            open.push(late_row.row.clone());
        }
        self.sessions(open, time, gap, output)
    }

    /// Appends the rows of one key to `output`, each with the start, end and time of its session.
    fn sessions(
        &self,
        mut rows: Vec<Row>,
        time: usize,
        gap: i64,
        output: &mut Vec<Row>,
    ) -> BatchResult<()> {
        rows.retain(|row| row[time] != Value::Null);
        rows.sort_by(|a, b| a[time].cmp(&b[time]));
        let time_of = |row: &Row| row[time].as_int().unwrap_or(0);
        // Adjacent sessions merge only if the first has not closed yet.
        if self.is_unordered
            && rows.windows(2).any(|pair| time_of(&pair[1]) == time_of(&pair[0]) + gap)
        {
            return Err(BatchEvalError::OrderDependent(
                "a row has exactly the time at which a session ends",
            ));
        }
        for session in rows.chunk_by(|a, b| time_of(b) <= time_of(a) + gap) {
            let (start, end) = (time_of(&session[0]), time_of(&session[session.len() - 1]) + gap);
            let with_session = |row: &Row| {
                let more = [start, end, end - 1].map(Value::Int);
                [&row[..], &more].concat()
            };
            output.extend(session.iter().map(with_session));
        }
        Ok(())
    }

    /// Returns the changes that begin and end the versions of a relation, in order per key.
    fn version_changes(&self, relation: &Relation) -> BatchResult<Vec<(RowKind, Row)>> {
        match &relation.operator {
            Operator::Table(at) => {
                let TableContents { rows, changes, .. } = &self.tables[*at];
                let inserts = || rows.iter().map(|row| (RowKind::Insert, row.clone())).collect();
                Ok(changes.clone().unwrap_or_else(inserts))
            }
            _ if self.instability(relation).decides => {
                Err(BatchEvalError::TimeDependent(READS_THE_CLOCK))
            }
            Operator::Step(step) => {
                let mut changes = Vec::new();
                for (kind, row) in self.version_changes(&relation.inputs[0])? {
                    changes.extend(apply_step(step, vec![row])?.into_iter().map(|row| (kind, row)));
                }
                Ok(changes)
            }
            // Deduplication ignores a row that arrives after a newer one, so order matters.
            Operator::Rank { partition, order, .. } => {
                let mut changes = self.version_changes(&relation.inputs[0])?;
                let rows = changes.iter().map(|(_, row)| row.clone()).collect();
                let by_key = group_rows(rows, partition);
                let is_in_order =
                    |rows: &Vec<Row>| rows.is_sorted_by(|a, b| compare_rows(order, a, b).is_gt());
                if !self.is_single_partition(&relation.inputs[0])
                    || !by_key.values().all(is_in_order)
                {
                    return Err(BatchEvalError::OrderDependent(
                        "versions of a row do not arrive in the order of time",
                    ));
                }
                changes.iter_mut().for_each(|(_, row)| row.push(1.into()));
                Ok(changes)
            }
            _ => Err(BatchEvalError::OrderDependent(
                "the versions of a temporal join come from other operators",
            )),
        }
    }

    /// Whether the relation scans a single partition, so that its rows have a total order.
    fn is_single_partition(&self, relation: &Relation) -> bool {
        matches!(relation.operator, Operator::Table(at) if self.tables[at].is_single_partition)
    }

    /// Evaluates a temporal join. A late left row gets the version that the operator still stored.
    /// A late version applies only to rows that had not been emitted when it arrived.
    fn temporal_join(
        &self,
        relation: &Relation,
        (left, late): (Vec<Row>, &[LateRow]),
        outer: bool,
        on: &[Expression],
        AsOf { times: [time, version_time], keys }: &AsOf,
    ) -> BatchResult<Vec<Row>> {
        let versions = self.version_changes(&relation.inputs[1])?;
        // Per version: the watermark at its arrival, if it was late.
        let mut arrival_watermarks = vec![i64::MIN; versions.len()];
        for late_row in late.iter().filter(|one| one.side == 1) {
            let is_match = |at: &usize| {
                let (kind, row) = &versions[*at];
                arrival_watermarks[*at] == i64::MIN
                    && kind.adds() == late_row.change.adds()
                    && *row == late_row.row
            };
            let unknown =
                BatchEvalError::OrderDependent("a late change of a version cannot be identified");
            let at = (0..versions.len()).rfind(is_match).ok_or(unknown)?;
            arrival_watermarks[at] = late_row.watermark;
        }
        let late_rows = || late.iter().filter(|one| one.kind == LateKind::Note);
        if late_rows().any(|one| !one.change.adds()) {
            return Err(BatchEvalError::OrderDependent(
                "a late retraction reaches a temporal join",
            ));
        }
        let on_time = undo_changes(left, late_rows()).into_iter().map(|row| (row, None));
        let late_rows = late_rows().map(|one| (one.row.clone(), one.matches.as_ref()));
        let same_key = Expression::conjunction(keys.iter().map(|at| on[*at].clone()).collect());
        let on = Expression::conjunction(on.to_vec());
        let holds =
            |on: &Option<Expression>, row: &Row| on.as_ref().map_or(Ok(true), |on| on.holds(row));
        let mut result = Vec::new();
        for (row, stored) in on_time.chain(late_rows) {
            let mut valid: Option<&(RowKind, Row)> = None;
            for (version, watermark) in versions.iter().zip(&arrival_watermarks) {
                let at = &version.1[*version_time];
                let has_begun = *at != Value::Null && *at <= row[*time];
                let is_visible = match stored {
                    Some(stored) => version.0.adds() && stored.contains(&version.1),
                    None => Value::Int(*watermark) < row[*time],
                };
                // Of two changes of a key with the same time, the later one wins.
                if has_begun
                    && is_visible
                    && valid.is_none_or(|(_, valid)| valid[*version_time] <= *at)
                    && holds(&same_key, &[&row[..], &version.1].concat())?
                {
                    valid = Some(version);
                }
            }
            let valid = valid.filter(|(kind, _)| kind.adds());
            let mut found = valid.map(|(_, version)| [&row[..], version].concat());
            if let Some(both) = &found
                && !holds(&on, both)?
            {
                found = None;
            }
            match found {
                Some(both) => result.push(both),
                None if outer => {
                    let mut row = row;
                    row.resize(relation.width(), Value::Null);
                    result.push(row);
                }
                None => {}
            }
        }
        Ok(result)
    }
}

/// Whether one of the `retracted` rows of a key extends or merges the sessions of its `rows`.
fn extends_session(rows: &[Row], retracted: &[Row], time: usize, gap: i64) -> bool {
    let times: BTreeSet<i64> = rows.iter().filter_map(|row| row[time].as_int()).collect();
    retracted.iter().filter_map(|row| row[time].as_int()).any(|at| {
        let before = times.range(..=at).next_back().map(|before| at - *before);
        let after = times.range(at..).next().map(|after| *after - at);
        let is_inside = before.zip(after).is_some_and(|(before, after)| before + after <= gap);
        !is_inside && before.into_iter().chain(after).any(|distance| distance <= gap)
    })
}

fn aggregates(calls: &[AggregateCall], rows: &[Row]) -> Result<Row, ComponentError> {
    calls.iter().map(|call| definitions::aggregate(call, rows)).collect()
}

fn apply_step(step: &Step, rows: Vec<Row>) -> BatchResult<Vec<Row>> {
    let mut output = Vec::with_capacity(rows.len());
    for mut row in rows {
        let join = |right: &[Row], join_type, on: &Option<Expression>, width| {
            join_rows(
                std::slice::from_ref(&row),
                right,
                join_type,
                on.as_slice(),
                [row.len(), width],
            )
        };
        match step {
            Step::Filter(condition) => output.extend(condition.holds(&row)?.then_some(row)),
            Step::Project(all) => {
                output.push(all.iter().map(|one| one.eval(&row)).collect::<Result<_, _>>()?)
            }
            Step::Extend(more) => {
                for one in more {
                    row.push(one.eval(&row)?);
                }
                output.push(row);
            }
            Step::Windows(time, shape) => {
                let Some(time) = row[*time].as_int() else { continue };
                let windows = definitions::windows(shape, time);
                output.extend(windows.map(|bounds| [&row[..], &bounds.map(Value::Int)].concat()));
            }
            Step::Repeat(times) => {
                output.extend((0..times.eval(&row)?.as_int().unwrap_or(0)).map(|_| row.clone()))
            }
            Step::LookUp { rows, on, join_type, width } => {
                output.extend(join(rows, *join_type, on, *width)?)
            }
            Step::Unnest(unnest) => {
                let collection = unnest.collection.eval(&row)?;
                let columns = |(position, element): (i64, &Value)| {
                    let part = |at| match unnest.flattens {
                        _ if unnest.has_ordinality && at + 1 == unnest.width => position.into(),
                        true => cast::items(element).get(at).cloned().unwrap_or(Value::Null),
                        false => element.clone(),
                    };
                    (0..unnest.width).map(part).collect()
                };
                let elements: Vec<Row> = (1..).zip(cast::items(&collection)).map(columns).collect();
                let join_type = JoinType::InnerOrOuter([unnest.is_outer, false]);
                output.extend(join(&elements, join_type, &unnest.on, unnest.width)?);
            }
            // The remaining steps belong to the sink, not to the query.
            _ => apply_steps(std::slice::from_ref(step), row, &mut |row| output.push(row))?,
        }
    }
    Ok(output)
}

fn widths(join: &Relation) -> [usize; 2] {
    [join.inputs[0].width(), join.inputs[1].width()]
}

fn join_rows(
    left: &[Row],
    right: &[Row],
    join_type: JoinType,
    on: &[Expression],
    widths: [usize; 2],
) -> BatchResult<Vec<Row>> {
    let keys: Vec<_> = on.iter().filter_map(|one| as_equi_join(one, widths[0])).collect();
    let key = |row: &Row, side: usize| -> BatchResult<Row> {
        let sides = keys.iter().map(|(a, b, _)| if side == 0 { a } else { b });
        Ok(sides.map(|one| one.eval(row)).collect::<Result<_, _>>()?)
    };
    let mut by_key: BTreeMap<Row, Vec<usize>> = BTreeMap::new();
    for (at, row) in right.iter().enumerate() {
        by_key.entry(key(row, 1)?).or_default().push(at);
    }
    let on = Expression::conjunction(on.to_vec());
    let (mut output, mut matched_right) = (Vec::new(), BTreeSet::new());
    for row in left {
        let mut is_unmatched = true;
        for at in by_key.get(&key(row, 0)?).into_iter().flatten() {
            let joined_row = [&row[..], &right[*at]].concat();
            if on.as_ref().map_or(Ok(true), |on| on.holds(&joined_row))? {
                is_unmatched = false;
                matched_right.insert(*at);
                if matches!(join_type, JoinType::InnerOrOuter(_)) {
                    output.push(joined_row);
                }
            }
        }
        match join_type {
            JoinType::InnerOrOuter([true, _]) if is_unmatched => {
                output.push([&row[..], &vec![Value::Null; widths[1]]].concat());
            }
            JoinType::Semi if !is_unmatched => output.push(row.clone()),
            JoinType::Anti if is_unmatched => output.push(row.clone()),
            _ => {}
        }
    }
    if matches!(join_type, JoinType::InnerOrOuter([_, true])) {
        let unmatched = right.iter().enumerate().filter(|(at, _)| !matched_right.contains(at));
        output.extend(unmatched.map(|(_, row)| [&vec![Value::Null; widths[0]], &row[..]].concat()));
    }
    Ok(output)
}

fn is_processed(late: &LateRow) -> bool {
    late.kind == LateKind::Processed
}

/// Evaluates an interval join that processed late rows. Each late row joins all matches that were
/// ahead of the watermark when it arrived, plus the older ones that the operator still stored.
fn join_with_late(
    [left, right]: [Vec<Row>; 2],
    late: &[LateRow],
    outer: [bool; 2],
    on: &[Expression],
    relation: &Relation,
) -> BatchResult<Vec<Row>> {
    let late: Vec<&LateRow> = late.iter().filter(|one| is_processed(one)).collect();
    let of_side = |side: usize| late.iter().copied().filter(move |one| one.side == side);
    let on_time = [undo_changes(left, of_side(0)), undo_changes(right, of_side(1))];
    let (inner, width) = (JoinType::InnerOrOuter([false; 2]), relation.inputs[0].width());
    let mut pairs = join_rows(&on_time[0], &on_time[1], inner, on, widths(relation))?;
    // Per side: the matched rows, each with the number of its copies that have a match.
    let mut matched: [BTreeMap<Row, usize>; 2] = Default::default();
    for pair in &pairs {
        matched[0].insert(pair[..width].to_vec(), 0);
        matched[1].insert(pair[width..].to_vec(), 0);
    }
    // A late copy of a row may miss the match that the on-time copies have.
    for (counts, rows) in matched.iter_mut().zip(&on_time) {
        for row in rows {
            counts.get_mut(row).into_iter().for_each(|copies| *copies += 1);
        }
    }
    let (condition, mut unmatched) = (Expression::conjunction(on.to_vec()), Vec::new());
    for late_row in &late {
        let unknown =
            BatchEvalError::OrderDependent("a late row reaches a join whose interval excludes 0");
        let old_matches = late_row.matches.as_ref().ok_or(unknown)?;
        let other = 1 - late_row.side;
        let is_ahead =
            |row: &&Row| row[late_row.other_time_column] > Value::Int(late_row.watermark);
        let mut found: BTreeMap<&Row, usize> = BTreeMap::new();
        for candidate in on_time[other].iter().filter(is_ahead).chain(old_matches) {
            let pair = match late_row.side {
                0 => [&late_row.row[..], candidate].concat(),
                _ => [&candidate[..], &late_row.row].concat(),
            };
            if condition.as_ref().map_or(Ok(true), |on| on.holds(&pair))? {
                pairs.push(pair);
                *found.entry(candidate).or_default() += 1;
            }
        }
        unmatched.extend(found.is_empty().then_some(*late_row));
        for (partner, copies) in found {
            let known = matched[other].entry(partner.clone()).or_default();
            *known = copies.max(*known);
        }
    }
    for side in (0..2).filter(|side| outer[*side]) {
        let nulls = vec![Value::Null; relation.inputs[1 - side].width()];
        let alone = unmatched.iter().filter(|one| one.side == side).map(|one| &one.row);
        for row in on_time[side].iter().chain(alone) {
            match matched[side].get_mut(row).filter(|copies| **copies > 0) {
                Some(copies) => *copies -= 1,
                None if side == 0 => pairs.push([&row[..], &nulls].concat()),
                None => pairs.push([&nulls[..], row].concat()),
            }
        }
    }
    Ok(pairs)
}

//! Batch evaluation of a query, without bolts. Serves as the oracle for runs, and executes queries
//! over static tables.
//!
//! Rows pass from a `table_scan` through a `scan` of each operator. `groups`, `ordered` and the
//! `joins` by time keep only what later results need. The other operators collect their input.
//! Small inputs also get a `naive` evaluation, which does not use the plan.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::LateKind;
use stormglass_api::value::{Value, push_row};
use stormglass_sql::relation::slicing::find_slicing;
use stormglass_sql::relation::upsert_keys::ColumnSet;
use stormglass_sql::relation::{AsOf, Operator, Relation};
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::late::LateRow;
use stormglass_sql_operators::sort::Order;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::stateless::chain::format_row;

use self::definitions::compare_rows;
use self::groups::{GroupCalls, Groups, OverlappingWindows};
use self::joins::{NearJoin, is_processed, join_rows, join_with_late, widths};
use self::meaning::Meaning;
use self::ordered::{Frames, Rankings};
use self::result::BatchResult;
pub use self::result::{BatchEvalError, Row};
use self::scan::{
    ByKey, Emit, Scan, Settling, collect_rows, scan_rows, staged, undo_changes, without_late,
};
use self::table_scan::TableScan;
use crate::late_rows::LateRows;
use crate::stability::Instability;

mod definitions;
mod groups;
mod joins;
pub mod meaning;
mod ordered;
pub mod result;
pub mod scan;
pub mod table_scan;

/// Maximum number of windows into which a row is copied. Above it, and for late rows, windows are
/// aggregated over the slices of the operator.
const MAX_COPIES: i64 = 100;

pub const BY_PROCESSING_TIME: &str = "rows are ordered by processing time";
pub(crate) const READS_THE_CLOCK: &str = "the query reads the clock or random numbers";

#[derive(Clone, Debug, Default)]
pub struct TableContents {
    pub rows: Vec<Row>,
    /// Takes the place of `rows` for a table of inserts in a run.
    pub records: Option<TableScan>,
    /// All changes except `-U`, in partition order. Empty if the table has no watermark.
    /// `None` if they are the inserts of `rows`.
    pub changes: Option<Vec<(RowKind, Row)>>,
    /// The rows that were deleted or replaced. Empty if the table has no watermark.
    pub retracted: Vec<Row>,
    /// Whether all changes come from one partition.
    pub is_single_partition: bool,
    /// Columns that are computed from the clock or from random numbers.
    pub unstable: ColumnSet,
    /// Whether the columns of processing time hold numbers that rise with the arrival of rows.
    pub has_arrivals: bool,
    /// The rows that look-ups find from each such number on. Empty if they are not known.
    pub snapshots: Vec<(i64, Vec<Row>)>,
}

/// Writes the number of a row's arrival into its columns of processing time.
pub fn set_arrival(row: &mut [Value], columns: &[Column], arrival: usize) {
    let clocks = row.iter_mut().zip(columns).filter(|(_, column)| column.role == Role::Proctime);
    clocks.for_each(|(value, _)| *value = Value::Int(arrival as i64));
}

/// Evaluates relations over tables.
#[derive(Clone, Copy, Debug, Default)]
pub struct BatchEvaluator<'a> {
    pub tables: &'a [TableContents],
    /// Whether the arrival order of rows is unknown, which makes order-dependent results an error.
    pub is_unordered: bool,
    /// Whether sums of floating-point numbers are wanted although their last digits can differ.
    pub ignores_rounding: bool,
    /// The rows that were late in the run being checked.
    pub late: Option<&'a LateRows>,
    /// `None` settles nothing before the end of the input.
    pub settling: Option<Settling>,
}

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
    pub fn evaluate(&self, relation: &Relation) -> BatchResult<Vec<Row>> {
        match self.meaning(relation)? {
            Meaning { rows, unstable } if unstable.is_empty() => Ok(rows),
            _ => Err(BatchEvalError::TimeDependent(READS_THE_CLOCK)),
        }
    }

    pub fn meaning(&self, relation: &Relation) -> BatchResult<Meaning> {
        Ok(Meaning { rows: self.rows_of(relation)?, unstable: self.instability(relation).columns })
    }

    fn instability(&self, relation: &Relation) -> Instability {
        Instability::of(relation, &|at| self.tables[at].unstable.clone())
    }

    fn rows_of(&self, relation: &Relation) -> BatchResult<Vec<Row>> {
        collect_rows(self.scan(relation)?)
    }

    /// Scans an input of a relation, without the `late` changes that its operator has dropped.
    fn scan_input<'s>(
        &'s self,
        relation: &'s Relation,
        at: usize,
        late: &[LateRow],
    ) -> BatchResult<Scan<'s>> {
        let dropped = late.iter().filter(|late| (late.side, late.kind) == (at, LateKind::Dropped));
        Ok(undo_changes(self.scan(&relation.inputs[at])?, dropped))
    }

    /// Scans the steps above the windows of `relation` as they are in `sliced`.
    /// See [`find_slicing`].
    fn scan_slices<'s>(
        &'s self,
        relation: &'s Relation,
        sliced: &Relation,
    ) -> BatchResult<Scan<'s>> {
        let Operator::Step(step) = &sliced.operator else { unreachable!("only steps are sliced") };
        let input = match step {
            _ if self.instability(relation).decides => return self.scan(relation),
            Step::Windows(..) => self.scan(&relation.inputs[0])?,
            _ => self.scan_slices(&relation.inputs[0], &sliced.inputs[0])?,
        };
        Ok(scan_step(step.clone(), input))
    }

    pub(crate) fn scan<'s>(&'s self, relation: &'s Relation) -> BatchResult<Scan<'s>> {
        let late = self.late.map_or_else(Vec::new, |late| late.take(relation));
        let input = |at: usize| self.scan_input(relation, at, &late);
        if self.instability(relation).decides {
            let has_no_rows =
                |at| input(at).and_then(collect_rows).is_ok_and(|rows| rows.is_empty());
            let is_empty = late.is_empty() && (0..relation.inputs.len()).all(has_no_rows);
            return is_empty
                .then(|| scan_rows([]))
                .ok_or(BatchEvalError::TimeDependent(READS_THE_CLOCK));
        }
        let role = |column: usize| relation.inputs[0].columns[column].role;
        let window_end = |keys: &[usize]| keys.iter().position(|at| role(*at) == Role::WindowEnd);
        let BatchEvaluator { is_unordered, settling, .. } = *self;
        Ok(match &relation.operator {
            Operator::Table(at) => {
                let TableContents { rows, records, has_arrivals, .. } = &self.tables[*at];
                records
                    .as_ref()
                    .map_or_else(|| scan_rows(rows), |records| records.scan(*has_arrivals))
            }
            Operator::Values(rows) => scan_rows(rows),
            Operator::Step(step) => scan_step(step, input(0)?),
            Operator::Union => {
                let mut open =
                    (0..relation.inputs.len()).map(input).collect::<BatchResult<Vec<_>>>()?;
                Box::new(move |emit| {
                    // If their order does not count, inputs take turns to stay close in time.
                    match open[0](emit)? {
                        true => open.rotate_left(is_unordered.into()),
                        false => drop(open.remove(0)),
                    }
                    Ok(!open.is_empty())
                })
            }
            Operator::Join { on, .. }
                if on.iter().any(|condition| relation.reads_proctime(condition)) =>
            {
                return Err(BatchEvalError::TimeDependent("rows are joined by processing time"));
            }
            Operator::Join { join_type, on, as_of: None, .. }
                if join_type.has_right_columns()
                    && settling.is_some()
                    && !late.iter().any(is_processed)
                    && let Some(join) = NearJoin::new(relation, on, *join_type) =>
            {
                let [left, right] = join.times.map(Some);
                staged(join, [(input(0)?, left), (input(1)?, right)], settling)
            }
            Operator::Group { calls, .. }
                if let Some((slicing, sliced)) = find_slicing(relation)
                    && slicing.is_shared()
                    && (!late.is_empty()
                        || slicing.windows.size / slicing.windows.step > MAX_COPIES) =>
            {
                let input =
                    (self.scan_slices(&relation.inputs[0], &sliced)?, Some(slicing.end_column));
                let windows = OverlappingWindows::new(GroupCalls::new(calls, self), slicing, &late);
                staged(windows, [input], settling)
            }
            Operator::Group { keys, calls, .. } => {
                let end = window_end(keys);
                let groups = Groups::new(GroupCalls::new(calls, self), keys, end);
                staged(groups, [(input(0)?, end.map(|at| keys[at]))], settling)
            }
            Operator::Over { partition, order, calls, frame, .. } => {
                let is_by_clock = |by: &Order| relation.columns[by.column].role == Role::Proctime;
                if frame.preceding.is_some() && !frame.by_rows && order.iter().any(is_by_clock) {
                    return Err(BatchEvalError::TimeDependent(BY_PROCESSING_TIME));
                }
                if self.known_order(&relation.inputs[0], order) != order {
                    return Err(BatchEvalError::OrderDependent(BY_PROCESSING_TIME));
                }
                let time =
                    order.first().filter(|by| !by.descending && role(by.column) == Role::Rowtime);
                let (frame, keys) = (*frame, ByKey::new());
                let frames =
                    Frames { partition, order, calls, frame, is_unordered, keys, row_count: 0 };
                staged(frames, [(input(0)?, time.map(|by| by.column))], settling)
            }
            Operator::Rank { partition, order, from, to, needs_row_number, unread } => {
                let (known, end) =
                    (self.known_order(&relation.inputs[0], order), window_end(partition));
                let tie = is_unordered.then_some(match known == order {
                    true => "different rows are equal in the ORDER BY of a ranking",
                    false => BY_PROCESSING_TIME,
                });
                let (ranks, needs_row_number, keys) =
                    ((*from, *to), *needs_row_number, ByKey::new());
                let rankings = Rankings {
                    partition,
                    end,
                    order: known,
                    ranks,
                    needs_row_number,
                    unread,
                    tie,
                    keys,
                };
                staged(rankings, [(input(0)?, end.map(|at| partition[at]))], settling)
            }
            Operator::Sort(_) if settling.is_some() => input(0)?,
            _ => scan_rows(self.evaluate_at_once(relation, &late)?),
        })
    }

    /// Evaluates an operator that needs all rows of its inputs.
    fn evaluate_at_once(&self, relation: &Relation, late: &[LateRow]) -> BatchResult<Vec<Row>> {
        let input = |at: usize| collect_rows(self.scan_input(relation, at, late)?);
        match &relation.operator {
            Operator::Join { join_type: how, on, as_of: None, .. } => {
                let sides = [input(0)?, input(1)?];
                match *how {
                    how if how.has_right_columns() && late.iter().any(is_processed) => {
                        join_with_late(sides, late, how, on, relation)
                    }
                    how => join_rows(&sides[0], &sides[1], how, on, widths(relation)),
                }
            }
            Operator::Join { join_type: how, on, as_of: Some(as_of), .. } => {
                let outer = how.keeps_left();
                self.temporal_join(relation, input(0)?, late, outer, on, as_of)
            }
            Operator::Sort(order) => {
                let mut rows = input(0)?;
                rows.sort_by(|a, b| compare_rows(order, a, b));
                Ok(rows)
            }
            Operator::Sessions { partition, time, gap } => {
                let mut output = Vec::new();
                let mut late_by_key: BTreeMap<Row, Vec<&LateRow>> = BTreeMap::new();
                for late_row in late.iter().filter(|late| late.kind == LateKind::Note) {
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
            _ => unreachable!("`scan` evaluates the other operators"),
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
                return Some(&self.tables[*at]).filter(|table| {
                    table.has_arrivals && relation.columns[column].role == Role::Proctime
                });
            }
            Operator::Step(Step::Project(all)) => all[column].as_column()?,
            Operator::Step(_) | Operator::LookupJoin { .. } => column,
            _ => return None,
        };
        self.arrivals_in(relation.inputs.first().filter(|input| column < input.width())?, column)
    }

    /// Returns the sort keys before a processing time whose order is unknown. No key after a
    /// processing time counts.
    fn known_order<'o>(&self, input: &Relation, order: &'o [Order]) -> &'o [Order] {
        let at = order.iter().position(|by| input.columns[by.column].role == Role::Proctime);
        let Some(at) = at.filter(|_| self.is_unordered) else { return order };
        let is_known =
            self.arrivals_in(input, order[at].column).is_some_and(|table| table.changes.is_none());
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
        let (snapshots, how) = (&self.tables[*at].snapshots, JoinType::keeping(is_outer, false));
        if let [(_, table)] = &snapshots[..] {
            return join_rows(&rows, table, how, on, widths(join));
        }
        let arrival = (0..left.width()).find(|at| self.arrivals_in(left, *at).is_some());
        let mut output = Vec::new();
        for row in rows {
            let snapshot = arrival
                .and_then(|at| snapshots.iter().rfind(|(since, _)| Value::Int(*since) <= row[at]));
            let unknown = BatchEvalError::TimeDependent(
                "a look-up join reads its table when a row is processed",
            );
            let (_, table) = snapshot.ok_or(unknown)?;
            output.extend(join_rows(&[row], table, how, on, widths(join))?);
        }
        Ok(output)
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
        if late.iter().any(|late| !late.change.adds()) {
            return Err(BatchEvalError::OrderDependent("a late retraction reaches a session"));
        }
        let mut open = without_late(rows, late.iter().copied())?;
        late.sort_by_key(|late| late.watermark);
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
            Operator::Table(at) => Ok(match &self.tables[*at].changes {
                Some(changes) => changes.clone(),
                None => {
                    self.rows_of(relation)?.into_iter().map(|row| (RowKind::Insert, row)).collect()
                }
            }),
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
                // Append the row number.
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
        left: Vec<Row>,
        late: &[LateRow],
        outer: bool,
        on: &[Expression],
        AsOf { times: [time, version_time], keys }: &AsOf,
    ) -> BatchResult<Vec<Row>> {
        let versions = self.version_changes(&relation.inputs[1])?;
        // Per version: the watermark at its arrival, if it was late.
        let mut arrival_watermarks = vec![i64::MIN; versions.len()];
        for late_row in late.iter().filter(|late| late.side == 1) {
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
        let late_rows = || late.iter().filter(|late| late.kind == LateKind::Note);
        if late_rows().any(|late| !late.change.adds()) {
            return Err(BatchEvalError::OrderDependent(
                "a late retraction reaches a temporal join",
            ));
        }
        let on_time = without_late(left, late_rows())?.into_iter().map(|row| (row, None));
        let late_rows = late_rows().map(|late| (late.row.clone(), late.matches.as_ref()));
        let same_key = Expression::conjunction(keys.iter().map(|at| on[*at].clone()).collect());
        let on = Expression::conjunction(on.to_vec());
        let holds =
            |on: &Option<Expression>, row: &Row| on.as_ref().map_or(Ok(true), |on| on.holds(row));
        let mut result = Vec::new();
        for (row, stored) in on_time.chain(late_rows) {
            let mut valid: Option<&(RowKind, Row)> = None;
            for (change, watermark) in versions.iter().zip(&arrival_watermarks) {
                let (kind, version) = change;
                let since = &version[*version_time];
                let has_begun = *since != Value::Null && *since <= row[*time];
                let is_visible = match stored {
                    Some(stored) => kind.adds() && stored.contains(version),
                    None => Value::Int(*watermark) < row[*time],
                };
                // Of two changes of a key with the same time, the later one wins.
                if has_begun
                    && is_visible
                    && valid.is_none_or(|(_, valid)| valid[*version_time] <= *since)
                    && holds(&same_key, &[&row[..], version].concat())?
                {
                    valid = Some(change);
                }
            }
            let valid = valid.filter(|(kind, _)| kind.adds());
            match valid.map(|(_, version)| [&row[..], version].concat()) {
                Some(joined) if holds(&on, &joined)? => result.push(joined),
                _ if outer => {
                    let mut row = row;
                    row.resize(relation.width(), Value::Null);
                    result.push(row);
                }
                _ => {}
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

fn apply_step(step: &Step, rows: Vec<Row>) -> BatchResult<Vec<Row>> {
    collect_rows(scan_step(step, scan_rows(rows)))
}

fn scan_step<'a>(step: impl Borrow<Step> + 'a, mut input: Scan<'a>) -> Scan<'a> {
    let mut buffer = Row::new();
    Box::new(move |emit| input(&mut |row| emit_step(step.borrow(), row, &mut buffer, emit)))
}

/// Emits the rows into which a step turns a row. It builds them in `output`.
fn emit_step(step: &Step, row: &[Value], output: &mut Row, emit: Emit<'_>) -> BatchResult<()> {
    let mut join = |right: &[Row], join_type, on: &Option<Expression>, width| {
        let joined =
            join_rows(&[row.to_vec()], right, join_type, on.as_slice(), [row.len(), width])?;
        joined.iter().try_for_each(|row| emit(row))
    };
    output.clear();
    match step {
        Step::Filter(condition) if !condition.holds(row)? => Ok(()),
        Step::Filter(_) | Step::DropUpdateBefore => emit(row),
        Step::Project(all) => {
            all.iter().try_for_each(|expr| expr.eval_onto(row, &FixedEnvironment, output))?;
            emit(output)
        }
        Step::Extend(more) => {
            push_row(output, row);
            for expr in more {
                output.push(expr.eval(output)?);
            }
            emit(output)
        }
        Step::Windows(time, shape) => {
            let Some(time) = row[*time].as_int() else { return Ok(()) };
            push_row(output, row);
            output.resize(row.len() + 3, Value::Int(0));
            definitions::windows(shape, time).try_for_each(|bounds| {
                output[row.len()..]
                    .iter_mut()
                    .zip(bounds)
                    .for_each(|(value, bound)| value.set(bound.into()));
                emit(output)
            })
        }
        Step::Repeat(times) => {
            (0..times.eval(row)?.as_int().unwrap_or(0)).try_for_each(|_| emit(row))
        }
        Step::LookUp { rows, on, join_type, width } => join(rows, *join_type, on, *width),
        Step::Unnest(unnest) => {
            let collection = unnest.collection.eval(row)?;
            let columns = |(position, element): (i64, &Value)| {
                let part = |at| match unnest.flattens {
                    _ if unnest.has_ordinality && at + 1 == unnest.width => position.into(),
                    true => element.items().get(at).cloned().unwrap_or(Value::Null),
                    false => element.clone(),
                };
                (0..unnest.width).map(part).collect()
            };
            let elements: Vec<Row> = (1..).zip(collection.items()).map(columns).collect();
            let join_type = JoinType::keeping(unnest.is_outer, false);
            join(&elements, join_type, &unnest.on, unnest.width)
        }
        // The remaining steps belong to the sink, not to the query.
        Step::Enforce(constraints) => {
            push_row(output, row);
            if constraints.enforce(output)? { emit(output) } else { Ok(()) }
        }
        Step::Format(types, _) => {
            push_row(output, &row[..types.len()]);
            format_row(output, types);
            emit(output)
        }
    }
}

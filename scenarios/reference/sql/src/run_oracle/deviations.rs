//! Attributes each row in which a sink differs from the batch result of its query to a cause.
//!
//! The batch result is the query's result over the whole input. Its cells are *open* where the
//! query allows several values. A cause's *reach* is the rows that it can affect, given as
//! patterns.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::value::Value;
use stormglass_flink_rules::{HazardKind, PlanHazard};
use stormglass_sql_plan::relation::upsert_keys::ColumnSet;

use super::SinkOracle;
use super::reach::{PatternIndex, RowPattern};
use super::result_keys::{repeated_keys, values_at};
use crate::batch_result::{BatchResult, OpenCause, Row, RowCounts};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DeviationCause {
    Hazard(PlanHazard),
    /// Rows or versions have arrived behind the watermark. This is legal.
    LateRows,
    /// After a restart, a late row has given a window a second result, in an operator that does
    /// not save its watermark. No allowance of late rows covers this.
    ReopenedWindows,
    /// A window or key has a second result, which nothing explains. This is a defect of the engine.
    RepeatedResults,
    /// The `NOT NULL` enforcer has dropped updates, so older rows stay. This is legal.
    DroppedUpdates,
    /// Outputs of a failed attempt stay visible, or were written twice. This is legal.
    RepeatedOutputs,
    /// Records have taken effect twice or never, as the guarantee allows. The rows include those
    /// that late rows have changed in the same run.
    InexactProcessing,
    /// Timers in processing time have emitted after the last checkpoint of the run. This is legal.
    UncommittedTimers,
    /// Retractions can come before their rows: from a shared queue, or in the input of a
    /// scenario's table. This is legal.
    UnorderedChanges,
    /// A queue has removed some changes of a row, so the others do not fit. This is legal.
    RemovedChanges,
    /// A defect of the engine.
    Unexplained,
}

impl DeviationCause {
    pub fn name(&self) -> &'static str {
        match self {
            DeviationCause::Hazard(hazard) => hazard.kind.name(),
            DeviationCause::LateRows => HazardKind::LateRows.name(),
            DeviationCause::ReopenedWindows => "reopened-windows",
            DeviationCause::RepeatedResults => "repeated-results",
            DeviationCause::DroppedUpdates => "dropped-updates",
            DeviationCause::RepeatedOutputs => "repeated-outputs",
            DeviationCause::InexactProcessing => "inexact-processing",
            DeviationCause::UncommittedTimers => "uncommitted-timers",
            DeviationCause::UnorderedChanges => "unordered-changes",
            DeviationCause::RemovedChanges => "removed-changes",
            DeviationCause::Unexplained => "unexplained",
        }
    }
}

/// The rows of a sink that differ for one cause.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Deviation {
    pub cause: DeviationCause,
    /// Surplus copies are positive, and missing ones negative.
    pub rows: RowCounts,
    /// Number of rows. One with a wrong value is both missing and surplus, and counts once.
    pub count: u64,
}

impl Deviation {
    /// Returns `None` if there are no rows.
    pub fn new(sink: &SinkOracle, cause: DeviationCause, rows: RowCounts) -> Option<Deviation> {
        let mut balances = BTreeMap::<Option<Row>, (i64, i64)>::new();
        for (row, copies) in &rows {
            let (surplus, missing) = balances.entry(sink.key_of(row)).or_default();
            *(if *copies > 0 { surplus } else { missing }) += copies.abs();
        }
        let count: i64 =
            balances.into_values().map(|(surplus, missing)| surplus.max(missing)).sum();
        (count > 0).then_some(Deviation { cause, rows, count: count.unsigned_abs() })
    }

    pub fn is_unexplained(&self) -> bool {
        matches!(self.cause, DeviationCause::Unexplained | DeviationCause::RepeatedResults)
    }

    pub fn hazard(&self) -> Option<HazardKind> {
        let DeviationCause::Hazard(hazard) = &self.cause else { return None };
        Some(hazard.kind)
    }
}

/// The final table of a sink.
#[derive(Clone, Debug, Default)]
pub struct FinalTable {
    pub rows: RowCounts,
    /// The keys whose last change is a retraction.
    pub deleted_keys: BTreeSet<Row>,
    /// The retractions that came before their row, if the order of the changes is known.
    pub early_retractions: RowCounts,
}

/// Returns the columns by which a differing row is matched with a cause's reach: those of the
/// sink's key, or all without a key, except columns that are open in any row.
pub(super) fn identifying_columns(sink: &SinkOracle, batch_result: &BatchResult) -> Vec<usize> {
    let (openings, all) = (batch_result.openings(), || (0..sink.plan.relation.width()).collect());
    let mut columns = sink.plan.upsert_key.clone().unwrap_or_else(all);
    columns.retain(|at| openings.iter().all(|part| part.column != Some(*at)));
    columns
}

/// Returns the columns that have other values in each run.
pub(super) fn unstable_columns(batch_result: &BatchResult) -> BTreeSet<usize> {
    use OpenCause::{ChangingLookup, Clock, ProcessingTime, Random, Watermark};
    let unstable = batch_result.openings().into_iter().filter(|part| {
        matches!(part.cause, Clock | Random | ProcessingTime | Watermark | ChangingLookup)
    });
    unstable.filter_map(|part| part.column).collect()
}

/// The differing rows of a table. Each cause in turn *takes* (removes) the rows that it explains.
pub(super) struct Attribution<'a> {
    sink: &'a SinkOracle,
    table: &'a FinalTable,
    unstable: BTreeSet<usize>,
    identifying: Vec<usize>,
    remaining: RowCounts,
    taken: Vec<(DeviationCause, RowCounts)>,
}

impl<'a> Attribution<'a> {
    pub(super) fn new(
        sink: &'a SinkOracle,
        batch_result: &BatchResult,
        table: &'a FinalTable,
    ) -> Self {
        let identifying = identifying_columns(sink, batch_result);
        let unstable = unstable_columns(batch_result);
        let remaining = batch_result.difference(&table.rows);
        Attribution { sink, table, unstable, identifying, remaining, taken: Vec::new() }
    }

    pub(super) fn is_done(&self) -> bool {
        self.remaining.is_empty()
    }

    /// Gives rows to a cause. `share` gets each row with its surplus, and returns the cause's part.
    pub(super) fn take(&mut self, cause: &DeviationCause, mut share: impl FnMut(&Row, i64) -> i64) {
        let known = self.taken.iter().position(|(other, _)| other == cause);
        let mut rows = known.map(|at| self.taken.remove(at).1).unwrap_or_default();
        self.remaining.retain(|row, copies| {
            let part = share(row, *copies);
            if part != 0 {
                *rows.entry(row.clone()).or_default() += part;
                *copies -= part;
            }
            *copies != 0
        });
        self.taken.push((cause.clone(), rows));
    }

    pub(super) fn take_rest(&mut self, cause: &DeviationCause) {
        self.take(cause, |_, copies| copies);
    }

    /// Takes the rows that a cause can change. Calls `reach` only if rows are left.
    pub(super) fn take_within(
        &mut self,
        cause: &DeviationCause,
        reach: impl FnOnce() -> Vec<RowPattern>,
    ) {
        self.take_share_within(cause, reach, |_, copies| copies);
    }

    /// As [`Attribution::take_within`]. `share` returns the cause's part of a row's surplus.
    pub(super) fn take_share_within(
        &mut self,
        cause: &DeviationCause,
        reach: impl FnOnce() -> Vec<RowPattern>,
        share: impl Fn(&Row, i64) -> i64,
    ) {
        if !self.is_done() {
            let reach = PatternIndex::new(&reach(), &self.identifying);
            self.take(cause, |row, copies| if reach.covers(row) { share(row, copies) } else { 0 });
        }
    }

    /// Takes the rows that equal one of `rows` in sign and in the stable columns. `rows` can come
    /// from another run.
    pub(super) fn take_alike(&mut self, cause: &DeviationCause, rows: &RowCounts) {
        let unstable = self.unstable.clone();
        let likeness = |row: &Row, copies: i64| (stable_part(row, &unstable), copies.signum());
        let mut available = BTreeMap::<_, i64>::new();
        for (row, copies) in rows {
            *available.entry(likeness(row, *copies)).or_default() += copies.abs();
        }
        self.take(cause, |row, copies| {
            let Some(left) = available.get_mut(&likeness(row, copies)) else { return 0 };
            withdraw(left, copies.abs()) * copies.signum()
        });
    }

    /// Takes the surplus rows that share the values in the columns `key` with another row.
    pub(super) fn take_repeated_keys(&mut self, cause: &DeviationCause, key: &ColumnSet) {
        let mut excess = repeated_keys(&self.table.rows, key);
        self.take(cause, |row, copies| match excess.get_mut(&values_at(row, key)) {
            Some(left) => withdraw(left, copies.max(0)),
            None => 0,
        });
    }

    /// Takes the missing rows whose key a retraction has deleted.
    pub(super) fn take_deleted_keys(&mut self, cause: &DeviationCause) {
        let Attribution { sink, table, .. } = *self;
        let is_deleted =
            |row: &Row| sink.key_of(row).is_some_and(|key| table.deleted_keys.contains(&key));
        self.take(cause, |row, copies| if is_deleted(row) { copies } else { 0 });
    }

    /// Takes the retractions that have found no row in the sink, and for each one row that stays:
    /// if possible, one that equals it in the stable columns.
    pub(super) fn take_unmatched_retractions(&mut self, cause: &DeviationCause) {
        let retractions = self.table.rows.iter().filter(|(_, copies)| **copies < 0);
        let mut missed =
            RowCounts::from_iter(retractions.map(|(row, copies)| (row.clone(), -copies)));
        missed.extend(self.table.early_retractions.clone());
        let balance: i64 = self.remaining.values().sum();
        self.take(cause, |row, copies| missed.get(row).map_or(0, |count| copies.clamp(-count, 0)));
        self.take_alike(cause, &missed);
        // Each retraction that is still unpaired explains one arbitrary surplus row.
        let mut unpaired = (self.remaining.values().sum::<i64>() - balance).max(0);
        self.take(cause, |_, copies| withdraw(&mut unpaired, copies.max(0)));
    }

    pub(super) fn finish(mut self) -> Vec<Deviation> {
        self.take_rest(&DeviationCause::Unexplained);
        let taken = self.taken.into_iter();
        taken.filter_map(|(cause, rows)| Deviation::new(self.sink, cause, rows)).collect()
    }
}

/// Subtracts at most `wanted` from `available`, and returns that amount.
pub(super) fn withdraw(available: &mut i64, wanted: i64) -> i64 {
    let amount = wanted.min(*available);
    *available -= amount;
    amount
}

/// Returns the values that two runs share: no unstable ones, and no last digits of a double.
pub(super) fn stable_part(row: &Row, unstable: &BTreeSet<usize>) -> Row {
    let stable = row.iter().enumerate().filter(|(at, _)| !unstable.contains(at));
    let rounded = |value: &Value| match value {
        Value::Float(number) => Value::Float(f64::from(*number as f32)),
        other => other.clone(),
    };
    stable.map(|(_, value)| rounded(value)).collect()
}

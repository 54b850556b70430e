//! Computes a sink's batch result from the true changes of a case, and the rows that differ from
//! it.
//!
//! The true changes are what really happened in the source tables, even if their records were
//! faulty. An `OpenPart` is a part of the result that the query leaves nondeterministic.

use std::collections::BTreeMap;

use stormglass_api::component::ComponentError;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_reference_sql::batch_result::{
    BatchResult, NoBatchResult, OpenCause, OpenPart, Row, RowCounts,
};
use stormglass_reference_sql::naive::SinkQuery;
use stormglass_reference_sql::schedule::StepRecord;
use stormglass_reference_sql::table_input::TableInput;
use stormglass_sql_formats::table::description::TableConnector;
use stormglass_sql_plan::job::Job;
use stormglass_sql_plan::physical::facts::PlannedJob;
use stormglass_sql_plan::relation::determinism::unstable_results;
use stormglass_sql_plan::relation::upsert_keys::ColumnSet;

use super::case::{ChangeKind, TrueChange};

/// The reference of the only sink of a job.
#[derive(Clone)]
pub(super) struct SinkReference<'a> {
    job: &'a Job,
    query: SinkQuery,
    /// Columns whose values come from the clock or from random numbers.
    pub(super) unstable: ColumnSet,
    /// Whether readers of the sink find a retracted row by all of its columns.
    retracts_whole_rows: bool,
}

/// Returns a row with nulls in some columns.
fn masked(row: &[Value], columns: &ColumnSet) -> Row {
    let mut row = row.to_vec();
    columns.iter().for_each(|at| row[*at] = Value::Null);
    row
}

/// Adds up the counts of rows that differ only in the `ignored` columns.
fn add_up<'a>(rows: impl Iterator<Item = (&'a Row, i64)>, ignored: &ColumnSet) -> RowCounts {
    let mut sums = BTreeMap::<Row, RowCounts>::new();
    for (row, times) in rows {
        *sums.entry(masked(row, ignored)).or_default().entry(row.clone()).or_default() += times;
    }
    // Within a group, opposite counts cancel. Keep rows of the prevailing sign up to the net count.
    let remainder = |alike: RowCounts| {
        let total: i64 = alike.values().sum();
        let rows = alike.into_iter().filter(move |(_, times)| times.signum() == total.signum());
        rows.scan(total.abs(), move |left, (row, times)| {
            let taken = times.abs().min(*left);
            *left -= taken;
            (taken > 0).then_some((row, taken * total.signum()))
        })
    };
    sums.into_values().flat_map(remainder).collect()
}

/// Returns `found` minus `other`: extra rows have a positive count, and missing rows a negative
/// one. The `ignored` columns are not compared.
pub(super) fn surplus(found: &RowCounts, other: &RowCounts, ignored: &ColumnSet) -> RowCounts {
    let missing = other.iter().map(|(row, times)| (row, -times));
    add_up(found.iter().map(|(row, times)| (row, *times)).chain(missing), ignored)
}

/// Whether a part of the result depends on record order, although the query does not ask for that.
pub(super) fn depends_on_order(part: &OpenPart) -> bool {
    matches!(part.cause, OpenCause::Tie | OpenCause::ArrivalOrder)
}

impl<'a> SinkReference<'a> {
    pub(super) fn new(job: &'a Job, planned: &PlannedJob) -> Self {
        let sink = &planned.sinks[0];
        let target = job.inserts[0].target.map(|at| &job.tables[at].description);
        SinkReference {
            job,
            query: SinkQuery::new(planned, sink),
            unstable: unstable_results(&sink.relation, &job.tables),
            retracts_whole_rows: target.is_none_or(|table| {
                table.key.is_empty() && table.connector != TableConnector::Blackhole
            }),
        }
    }

    fn inputs(&self, changes: &[TrueChange]) -> Result<Vec<TableInput>, ComponentError> {
        let empty = TableInput { in_order: true, ..TableInput::default() };
        let mut inputs = vec![empty; self.job.tables.len()];
        for (table, input) in self.job.tables.iter().zip(&mut inputs) {
            for change in changes.iter().filter(|change| change.row.table == table.name) {
                let (StepRecord { position, record, .. }, start) =
                    (&change.row, input.changes.len());
                input.push_record(table, record, *position, Some(change.arrival))?;
                for decoded in &mut input.changes[start..] {
                    decoded.kind = match change.kind {
                        ChangeKind::New => decoded.kind,
                        ChangeKind::Replaced => RowKind::UpdateBefore,
                        ChangeKind::Deleted => RowKind::Delete,
                    };
                }
            }
        }
        Ok(inputs)
    }

    /// Returns the batch result of the sink, if the changes arrive in their order.
    pub(super) fn batch_result(
        &self,
        changes: &[TrueChange],
    ) -> Result<BatchResult, NoBatchResult> {
        self.query.batch_result(&self.inputs(changes).map_err(NoBatchResult::Fails)?)
    }

    /// Returns the wrong rows of the sink. Retractions that differ from their rows only in the
    /// clock or in random numbers are left out.
    pub(super) fn wrong_values(&self, batch_result: &BatchResult, found: &RowCounts) -> RowCounts {
        batch_result.difference(&surplus(found, &RowCounts::new(), &self.unstable))
    }

    /// Returns the rows that were overwritten by a row with the same key and different
    /// deterministic values.
    pub(super) fn displaced(&self, batch_result: &BatchResult, found: &RowCounts) -> RowCounts {
        let mut lost = batch_result.displaced_rows(found);
        let stable = |row: &Row| masked(row, &self.unstable);
        lost.retain(|row, _| found.keys().all(|surviving| stable(surviving) != stable(row)));
        lost
    }

    /// Returns the retractions that a reader cannot match, and the rows that they leave behind.
    pub(super) fn unmatched(&self, found: &RowCounts) -> RowCounts {
        let retractions = found.iter().filter(|(_, times)| **times < 0 && self.retracts_whole_rows);
        let retracted = Vec::from_iter(retractions.map(|(row, _)| masked(row, &self.unstable)));
        let rows = found.iter().filter(|(row, _)| retracted.contains(&masked(row, &self.unstable)));
        rows.map(|(row, times)| (row.clone(), *times)).collect()
    }

    /// Compares the tables after two orders of the same changes. Returns the rows that differ
    /// because an operator depends on the order, with that operator.
    pub(super) fn order_dependence(
        &self,
        changes: &[TrueChange],
        found: &RowCounts,
        other: &RowCounts,
    ) -> Option<(RowCounts, OpenPart)> {
        let mut inputs = self.inputs(changes).ok().filter(|_| found != other)?;
        let decoded = inputs.iter_mut().flat_map(|input| &mut input.changes);
        // Within one step, the order of different rows is undefined.
        decoded.for_each(|change| change.step = Some(0));
        let batch_result = self.query.batch_result(&inputs).ok()?;
        let (by_order, others): (Vec<_>, Vec<_>) =
            batch_result.openings().into_iter().partition(depends_on_order);
        // The case proves nothing if another cause can decide which rows exist.
        let ignored = others.iter().map(|part| part.column).collect::<Option<ColumnSet>>()?;
        let ignored = &ignored | &self.unstable;
        let wrong = surplus(found, other, &ignored);
        let rows_left_without = |part: &OpenPart| {
            surplus(found, other, &ignored.iter().copied().chain(part.column).collect()).len()
        };
        let cause = by_order.into_iter().min_by_key(rows_left_without)?;
        (!wrong.is_empty() && batch_result.key_conflicts().is_empty()).then_some((wrong, cause))
    }
}

//! The *control run* runs a plan under ideal conditions, so that its result must equal the batch
//! result: one task per operator, no failures, a stopped clock, and watermarks that make no record
//! late.

use stormglass_api::component::ComponentError;
use stormglass_api::time::END;
use stormglass_api::topology::{ReadPartition, Topology};
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ChangelogMode, ColumnOrigin};
use stormglass_sql_plan::job::{Insert, Job};
use stormglass_sql_plan::physical::traits_of;
use stormglass_sql_plan::relation::determinism::{draws_random_numbers, unstable_columns};
use stormglass_sql_plan::relation::{Operator, Relation};

use super::source_keys::{decode, records};
use crate::schedule::{InputStep, ScheduleDriver, ScheduleResult, StepRecord};

/// The wall clock in milliseconds: the start of 2026.
pub(super) const CLOCK: i64 = 1_767_225_600_000;
/// Milliseconds after which the timers of processing time fire.
pub(super) const TIMER_HORIZON: i64 = 366 * 86_400_000;
/// Maximum number of times that a watermark advances.
pub(super) const MAX_STEPS: usize = 200;

/// Feeds the input in batches, each after the highest safe watermark. Then ends all tables, and
/// advances the clock to fire the remaining timers.
pub(super) fn run(
    job: &Job,
    topology: &Topology,
    input: &[ReadPartition<'_>],
) -> Result<ScheduleResult, ComponentError> {
    let records = in_order_of_arrival(job, input);
    let batches = Vec::from_iter(records.chunks(records.len().div_ceil(MAX_STEPS).max(1)));
    let timed = (0..job.tables.len()).filter(|at| keeps_rows_punctual(job, *at));
    let timed = timed.map(|at| &job.tables[at]);
    let watermarks = Vec::from_iter(timed.map(|table| (table, safe_watermarks(table, &batches))));
    let base_step = InputStep { clock: CLOCK, holds_watermarks: true, ..InputStep::default() };
    let (mut driver, mut changes) = (ScheduleDriver::new(job, topology), Vec::new());
    for (index, batch) in batches.iter().enumerate() {
        for (table, times) in &watermarks {
            if let Some(time) = times[index] {
                driver.harness.watermark(&table.name, time)?;
            }
        }
        changes.push(driver.step(&InputStep { records: batch.to_vec(), ..base_step.clone() })?);
    }
    let ended = job.tables.iter().map(|table| table.name.clone()).collect();
    changes.push(driver.step(&InputStep { ended, ..base_step.clone() })?);
    changes.push(driver.step(&InputStep { clock: CLOCK + TIMER_HORIZON, ..base_step })?);
    Ok(ScheduleResult { changes, violation: driver.violation(), rules: driver.rules() })
}

/// Returns all records in order of arrival, except that those of tables that are only looked up
/// come first.
pub(super) fn in_order_of_arrival(job: &Job, input: &[ReadPartition<'_>]) -> Vec<StepRecord> {
    let (mut looked_up, mut streamed) = (Vec::new(), Vec::new());
    for partition in input {
        let table = job.tables.iter().position(|table| table.name == partition.spout);
        let is_streamed = table.is_some_and(|at| job.is_streamed(at));
        let list = if is_streamed { &mut streamed } else { &mut looked_up };
        let step =
            |(record, position)| StepRecord { table: partition.spout.into(), position, record };
        list.extend(records(partition).map(step));
    }
    looked_up.sort_by_key(|step| step.record.arrival);
    streamed.sort_by_key(|step| step.record.arrival);
    looked_up.into_iter().chain(streamed).collect()
}

/// Whether on-time records of a table cause no late rows. Retractions and matches have earlier
/// times than the records that cause them, so their watermarks are held until the end.
fn keeps_rows_punctual(job: &Job, table: usize) -> bool {
    let emits_old_times = |insert: &Insert, part: &Relation| match part.operator {
        Operator::Table(at) => job.tables[at].mode != ChangelogMode::Insert,
        Operator::Rank { .. } | Operator::Match(..) | Operator::Changelog(..) => true,
        _ => part.awaits_old_times(&job.tables, &|below| {
            traits_of(job, insert, below).is_some_and(|traits| traits.follows_watermark)
        }),
    };
    let mut readers =
        job.inserts.iter().filter(|insert| insert.relation.scanned_tables().contains(&table));
    job.is_streamed(table)
        && !readers.any(|insert| insert.relation.any(&|part| emits_old_times(insert, part)))
}

/// Returns for each batch the highest watermark before it that makes no record late.
fn safe_watermarks(table: &Table, batches: &[&[StepRecord]]) -> Vec<Option<i64>> {
    let mut watermarks = vec![None; batches.len()];
    let stable = table.watermark.filter(|(time, _)| !unstable_columns(table).contains(time));
    let Some((column, _)) = stable else { return watermarks };
    let mut earliest = END;
    for (watermark, batch) in watermarks.iter_mut().zip(batches).rev() {
        let table_records = batch.iter().filter(|step| step.table == table.name);
        let rows = table_records.flat_map(|step| decode(table, &step.record, step.position));
        earliest = rows.filter_map(|(_, row)| row[column].as_int()).fold(earliest, i64::min);
        *watermark = (earliest < END).then(|| earliest.saturating_sub(1));
    }
    watermarks
}

/// Whether a retraction can differ from its row even in this run: by random numbers, watermarks,
/// the metadata of a change event, or a look-up in a table that is also streamed.
pub(super) fn has_unstable_values(job: &Job, query: &Relation) -> bool {
    draws_random_numbers(query, &job.tables)
        || query.any(&|part| match &part.operator {
            Operator::Table(at) => {
                let table = &job.tables[*at];
                let mut origins = table.description.columns.iter().map(|column| &column.origin);
                table.mode != ChangelogMode::Insert
                    && origins.any(|origin| matches!(origin, ColumnOrigin::Metadata { .. }))
            }
            Operator::LookupJoin { .. } => {
                part.inputs[1].scanned_tables().iter().any(|at| job.is_streamed(*at))
            }
            Operator::CurrentWatermark => true,
            _ => false,
        })
}

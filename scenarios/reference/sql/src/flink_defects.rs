//! The known defects of Flink that an input can set off.

use stormglass_api::component::Record;
use stormglass_api::time::BEGINNING;
use stormglass_flink_rules::{DefectInput, FlinkDefect, TimedChange, find_defects};
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_operators::bolt::decode_kind;
use stormglass_sql_plan::Script;
use stormglass_sql_plan::job::{Insert, Job};
use stormglass_sql_plan::physical::build_part;
use stormglass_sql_plan::relation::Relation;

use crate::schedule::{InputStep, ScheduleDriver, StepEnd, StepRecord};

/// Maximum number of changes of an operator that are searched. With more, its shape decides.
const MAX_CHANGES: usize = 2_000;

struct SteppedInput<'a> {
    job: &'a Job,
    steps: &'a [InputStep],
}

/// Returns the defects of Flink that the records of `steps` can set off.
pub fn defects_on(script: &Script, steps: &[InputStep]) -> Vec<FlinkDefect> {
    find_defects(script, &[Some(&SteppedInput { job: &script.job, steps })])
}

/// As [`defects_on`], for several orders. Unless they are complete, a defect's shape is enough.
pub fn defects_on_any(
    script: &Script,
    orders: &[Vec<InputStep>],
    are_complete: bool,
) -> Vec<FlinkDefect> {
    let known = Vec::from_iter(orders.iter().map(|steps| SteppedInput { job: &script.job, steps }));
    let mut inputs = if are_complete { Vec::new() } else { vec![None] };
    inputs.extend(known.iter().map(|input| Some(input as &dyn DefectInput)));
    find_defects(script, &inputs)
}

fn watermark_of(table: &Table, placed: &StepRecord) -> Option<i64> {
    let ((time, delay), mut rows) = (table.watermark?, Vec::new());
    table.decode(&placed.record, placed.position, &FixedEnvironment, &mut rows).ok()?;
    Some(rows.last()?.1[time].as_int()?.saturating_sub(delay))
}

impl DefectInput for SteppedInput<'_> {
    /// Runs the part as a job of its own, without the crashes.
    fn changes(&self, insert: &Insert, part: &Relation) -> Option<Vec<TimedChange>> {
        let topology = build_part(self.job, insert, part)?;
        let (mut driver, mut changes) = (ScheduleDriver::new(self.job, &topology), Vec::new());
        let tables = part.scanned_tables().into_iter().map(|at| &self.job.tables[at]);
        let timed = tables.filter(|table| table.watermark.is_some());
        let mut watermarks = Vec::from_iter(timed.map(|table| (table, BEGINNING)));
        for (step, input) in self.steps.iter().enumerate() {
            let watermark = watermarks.iter().map(|(_, time)| *time).min().unwrap_or(BEGINNING);
            for (table, time) in &mut watermarks {
                let own = input.records.iter().filter(|placed| placed.table == table.name);
                *time = own.filter_map(|placed| watermark_of(table, placed)).fold(*time, i64::max);
            }
            let input = InputStep { end: StepEnd::Checkpoint, ..input.clone() };
            for mut row in driver.step(&input).ok()?.remove(&insert.sink)? {
                let kind = decode_kind(&row.remove(0));
                changes.push(TimedChange { kind, row, step, watermark });
            }
            if changes.len() > MAX_CHANGES {
                return None;
            }
        }
        Some(changes)
    }

    fn records(&self, table: &str) -> Vec<&Record> {
        let all = self.steps.iter().flat_map(|step| &step.records);
        all.filter(|placed| placed.table == table).map(|placed| &placed.record).collect()
    }
}

//! The known defects of Flink that an input can set off.

use stormglass_api::component::Record;
use stormglass_api::time::BEGINNING;
use stormglass_flink_rules::{DefectInput, FlinkDefect, TimedChange, find_defects};
use stormglass_sql::Script;
use stormglass_sql::job::{Insert, Job};
use stormglass_sql::physical::build_part;
use stormglass_sql::relation::Relation;
use stormglass_sql_operators::bolt::decode_kind;

use crate::schedule::{InputStep, ScheduleDriver, StepEnd};

/// Maximum number of changes of an operator that are searched. With more, its shape decides.
const MAX_CHANGES: usize = 2_000;

struct SteppedInput<'a> {
    job: &'a Job,
    steps: &'a [InputStep],
}

/// Returns the defects of Flink that the records of `steps` can set off.
pub fn defects_on(script: &Script, steps: &[InputStep]) -> Vec<FlinkDefect> {
    find_defects(script, Some(&SteppedInput { job: &script.job, steps }))
}

impl DefectInput for SteppedInput<'_> {
    /// Runs the part as a job of its own, without the crashes.
    fn changes(&self, insert: &Insert, part: &Relation) -> Option<Vec<TimedChange>> {
        let topology = build_part(self.job, insert, part)?;
        let (mut driver, mut changes) = (ScheduleDriver::new(self.job, &topology), Vec::new());
        for (step, input) in self.steps.iter().enumerate() {
            let watermarks = self.job.tables.iter().filter_map(|table| {
                Some(driver.harness.max_event_time(&table.name)?.saturating_sub(table.watermark?.1))
            });
            let watermark = watermarks.min().unwrap_or(BEGINNING);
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

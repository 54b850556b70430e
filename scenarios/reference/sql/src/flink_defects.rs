//! Finds the known Flink defects that a given input can trigger, by running parts of the job.

use std::cell::{Cell, RefCell};

use stormglass_api::component::Record;
use stormglass_api::time::BEGINNING;
use stormglass_flink_rules::{
    DefectInput, DefectKind, FlinkDefect, TimedChange, find_defects, find_kinds,
};
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_operators::bolt::decode_kind;
use stormglass_sql_plan::Script;
use stormglass_sql_plan::job::{Insert, Job};
use stormglass_sql_plan::physical::build_part;
use stormglass_sql_plan::relation::{Operator, Relation};

use crate::schedule::{InputStep, ScheduleDriver, StepEnd, StepRecord};

/// Maximum number of an operator's changes that are searched. With more, the plan alone decides.
const MAX_CHANGES: usize = 2_000;
/// The same for a suspected defect, in a query without a join. The tests of joins try all pairs.
const MAX_CHANGES_OF_SUSPECTS: usize = 2_000_000;

/// One input of a job, as a sequence of steps that each deliver some records.
struct SteppedInput<'a> {
    job: &'a Job,
    steps: &'a [InputStep],
}

/// Stands for an input, but has no changes for a part whose changes are unknown. A test for a
/// defect would assume the worst of those.
struct KnownPart<'a> {
    input: SteppedInput<'a>,
    has_seen_all: &'a Cell<bool>,
    /// The tests of one operator ask for the same changes again and again.
    last: RefCell<Option<PartChanges>>,
}

struct PartChanges {
    /// The number of the insert in its job.
    insert: Option<usize>,
    part: Relation,
    changes: Vec<TimedChange>,
}

/// What the rows of an input say about the defects that only some rows trigger.
#[derive(Debug)]
pub struct DefectsShown {
    /// The defects that the script can have with some rows, and not without any.
    pub depending_on_rows: Vec<FlinkDefect>,
    /// Those defects that these rows trigger.
    pub met: Vec<FlinkDefect>,
    /// Whether the changes of each operator that a test asked for were known.
    pub has_seen_all: bool,
}

/// Separates the defects that the rows in one of `orders` trigger from those that only match the
/// shape of the script. Looks only for the `suspects`.
pub fn defects_shown_by(
    script: &Script,
    orders: &[Vec<InputStep>],
    suspects: &[&'static DefectKind],
) -> DefectsShown {
    let has_seen_all = Cell::new(true);
    let search = |steps: &[InputStep]| {
        let input = SteppedInput { job: &script.job, steps };
        let known = KnownPart { input, has_seen_all: &has_seen_all, last: RefCell::default() };
        find_kinds(script, &[Some(&known)], suspects)
    };
    let of_shape = search(&[]);
    let mut depending_on_rows = find_kinds(script, &[None], suspects);
    let mut met = Vec::from_iter(orders.iter().flat_map(|steps| search(steps)));
    for defects in [&mut depending_on_rows, &mut met] {
        defects.retain(|defect| !of_shape.contains(defect));
    }
    DefectsShown { depending_on_rows, met, has_seen_all: has_seen_all.get() }
}

impl DefectInput for KnownPart<'_> {
    fn changes(&self, insert: &Insert, part: &Relation) -> Option<Vec<TimedChange>> {
        let number = self.input.job.inserts.iter().position(|other| std::ptr::eq(other, insert));
        if let Some(last) = &*self.last.borrow()
            && last.insert == number
            && last.part == *part
        {
            return Some(last.changes.clone());
        }
        let has_join = insert.relation.any(&|part| matches!(part.operator, Operator::Join { .. }));
        let limit = if has_join { MAX_CHANGES } else { MAX_CHANGES_OF_SUSPECTS };
        let changes = self.input.changes_within(insert, part, limit);
        if changes.is_none() && !self.input.steps.is_empty() {
            self.has_seen_all.set(false);
        }
        let changes = changes.unwrap_or_default();
        let last = PartChanges { insert: number, part: part.clone(), changes: changes.clone() };
        self.last.replace(Some(last));
        Some(changes)
    }

    fn records(&self, table: &str) -> Vec<&Record> {
        self.input.records(table)
    }
}

/// Returns the Flink defects that the records of `steps` can trigger.
pub fn defects_on(script: &Script, steps: &[InputStep]) -> Vec<FlinkDefect> {
    find_defects(script, &[Some(&SteppedInput { job: &script.job, steps })])
}

/// Like [`defects_on`], for several input orders. Unless these are all possible orders, a matching
/// plan is enough to report a defect.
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

/// Returns the watermark that a record implies: its event time minus the delay of its table.
fn watermark_of(table: &Table, placed: &StepRecord) -> Option<i64> {
    let ((time, delay), mut rows) = (table.watermark?, Vec::new());
    table.decode(&placed.record, placed.position, &FixedEnvironment, &mut rows).ok()?;
    Some(rows.last()?.1[time].as_int()?.saturating_sub(delay))
}

impl SteppedInput<'_> {
    /// Runs the subquery `part` as a job of its own, without the crashes, and returns its changes.
    fn changes_within(
        &self,
        insert: &Insert,
        part: &Relation,
        limit: usize,
    ) -> Option<Vec<TimedChange>> {
        let topology = build_part(self.job, insert, part)?;
        let (mut driver, mut changes) = (ScheduleDriver::new(self.job, &topology), Vec::new());
        let tables = part.scanned_tables().into_iter().map(|index| &self.job.tables[index]);
        let timed = tables.filter(|table| table.watermark.is_some());
        let mut watermarks = Vec::from_iter(timed.map(|table| (table, BEGINNING)));
        for (step, input) in self.steps.iter().enumerate() {
            // The changes of a step carry the watermark from before the step's records.
            let watermark = watermarks.iter().map(|(_, time)| *time).min().unwrap_or(BEGINNING);
            for (table, time) in &mut watermarks {
                let table_records =
                    input.records.iter().filter(|placed| placed.table == table.name);
                *time = table_records
                    .filter_map(|placed| watermark_of(table, placed))
                    .fold(*time, i64::max);
            }
            let input = InputStep { end: StepEnd::Checkpoint, ..input.clone() };
            for mut row in driver.step(&input).ok()?.remove(&insert.sink)? {
                let kind = decode_kind(&row.remove(0));
                changes.push(TimedChange { kind, row, step, watermark });
            }
            if changes.len() > limit {
                return None;
            }
        }
        Some(changes)
    }
}

impl DefectInput for SteppedInput<'_> {
    fn changes(&self, insert: &Insert, part: &Relation) -> Option<Vec<TimedChange>> {
        self.changes_within(insert, part, MAX_CHANGES)
    }

    fn records(&self, table: &str) -> Vec<&Record> {
        let all_records = self.steps.iter().flat_map(|step| &step.records);
        all_records.filter(|placed| placed.table == table).map(|placed| &placed.record).collect()
    }
}

//! Warnings about the known defects of Flink that a script and its rows can meet.

use stormglass_flink_rules::{DefectEffect, FlinkDefect, fine_times_of};
use stormglass_format::budget::Name;
use stormglass_format::host::Hosting;
use stormglass_reference_sql::flink_defects::{defects_on_any, defects_shown_by};
use stormglass_reference_sql::schedule::{InputStep, StepRecord};
use stormglass_sim::sorted::{ColdSort, SortedSet};
use stormglass_sql_plan::Script;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::UserText;

use crate::outcome::RunOutcome;
use crate::run::setup::{Setup, table_input};

/// Maximum number of records per file that are searched for the triggers of defects.
const SEARCHED_RECORDS: usize = 1_000;
/// The same for the defects whose shape the script has.
const RECORDS_FOR_SUSPECTS: usize = 1_000_000;

/// The records of a script's input files that are searched.
struct SearchedInput {
    /// Schedules of one record per step, followed by the end of all tables. Empty without files.
    orders: Vec<Vec<InputStep>>,
    has_generated_rows: bool,
    /// Whether a file has further records.
    is_cut_short: bool,
}

/// Returns a warning for each defect that the input files can trigger. With generated rows or large
/// files, the shape of the script is enough for one.
pub(super) fn warnings(setup: &Setup, outcome: &RunOutcome) -> Vec<Warning> {
    let scenario = &setup.scenario;
    let Some(parsed) = scenario.origin.script().filter(|_| !scenario.is_generated_job()) else {
        return Vec::new();
    };
    let script = parsed.script();
    let input = SearchedInput::of(setup, script, SEARCHED_RECORDS);
    let is_complete = !input.has_generated_rows && !input.is_cut_short;
    let mut defects = defects_on_any(script, &input.orders, is_complete);
    // A run shows whether a race has happened. Hosted Flink does not report late records.
    let is_hosted = scenario.hosting() == Hosting::Script;
    let differs = !outcome.findings.is_empty() || outcome.deviations().next().is_some();
    let may_be_late = outcome.flow.late > 0 || is_hosted && differs;
    defects.retain(|defect| may_be_late || defect.kind.effect != DefectEffect::LateRows);

    // A hosted Flink has its defects itself, so its rows show them.
    let is_unseen_harm = |defect: &FlinkDefect| {
        !is_hosted && matches!(defect.kind.effect, DefectEffect::Rows | DefectEffect::Failure)
    };
    let mut met = Vec::new();
    let mut unsearched = Vec::new();
    let mut avoided = Vec::new();
    let suspects = defects.iter().filter(|defect| is_unseen_harm(defect));
    let suspects = Vec::from_iter(suspects.map(|defect| defect.kind));
    if !suspects.is_empty() && !input.orders.is_empty() {
        let input = SearchedInput::of(setup, script, RECORDS_FOR_SUSPECTS);
        let shown = defects_shown_by(script, &input.orders, &suspects);
        met = shown.met;
        if input.is_cut_short || !shown.has_seen_all {
            unsearched = shown.depending_on_rows;
        } else if !input.has_generated_rows {
            avoided = shown.depending_on_rows;
        }
    }
    defects.cold_sort_by_key(|defect| defect.location.start);
    let mut warnings = Vec::new();
    for found in &defects {
        let sinks = parsed.sinks_at(&[&found.location]);
        let place = Name(format!("{}{sinks}", parsed.place(&found.location)));
        let defect = UserText(found.kind.to_string());
        let sink = Name(found.sink.clone());
        let kind = Name(found.kind.name.into());
        let warning = if is_unseen_harm(found) && met.contains(found) {
            Warning::FlinkDefectMet { place, sink, kind, defect }
        } else if is_unseen_harm(found) && unsearched.contains(found) {
            Warning::FlinkDefectUnsearched { place, sink, kind, defect }
        } else if avoided.contains(found) || found.kind.is_allowed(&scenario.allow_hazards) {
            continue;
        } else {
            Warning::FlinkDefect { place, defect }
        };
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }
    warnings
}

impl SearchedInput {
    fn of(setup: &Setup, script: &Script, records_per_file: usize) -> SearchedInput {
        let Setup { scenario, topology, log, .. } = setup;
        let tables = Vec::from_iter(script.sources().iter().map(|table| table.name.clone()));
        let mut searched =
            SearchedInput { orders: Vec::new(), has_generated_rows: false, is_cut_short: false };
        let mut records = Vec::new();
        for table in &tables {
            let input = table_input(scenario, topology, log, table);
            let Some((_, of_file)) = input.filter(|(source, _)| source.file().is_some()) else {
                searched.has_generated_rows = true;
                continue;
            };
            let mut of_file = of_file
                .map(|(record, position)| StepRecord { table: table.clone(), position, record })
                .peekable();
            records.extend(of_file.by_ref().take(records_per_file));
            searched.is_cut_short |= of_file.peek().is_some();
            // The script does not show whether records have microseconds, so search the whole file
            // for them.
            let fine = of_file.filter(|placed| fine_times_of(&placed.record).next().is_some());
            records.extend(fine.take(SEARCHED_RECORDS));
        }
        if records.is_empty() && searched.has_generated_rows {
            return searched;
        }
        let empty = InputStep { clock: scenario.clock_epoch().as_millis(), ..InputStep::default() };
        for records in reading_orders(records) {
            let step = |record| InputStep { records: vec![record], ..empty.clone() };
            let last = InputStep { ended: tables.clone(), ..empty.clone() };
            searched.orders.push(records.into_iter().map(step).chain([last]).collect());
        }
        searched
    }
}

/// Returns the order of arrival, and with several tables also the orders in which one is ahead.
fn reading_orders(mut records: Vec<StepRecord>) -> Vec<Vec<StepRecord>> {
    records.cold_sort_by_key(|placed| placed.record.arrival);
    let tables = SortedSet::from_iter(records.iter().map(|placed| placed.table.clone()));
    let ahead = tables.iter().filter(|_| tables.len() > 1).map(|table| {
        let mut order = records.clone();
        order.cold_sort_by_key(|placed| placed.table != *table);
        order
    });
    ahead.chain([records.clone()]).collect()
}

//! A wrong case with its cause.

use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_flink_rules::{HazardKind, PlanHazard};
use stormglass_sql::TableDescription;
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_reference::batch::meaning::Meaning;

use super::case::{Case, stamped};
use super::remedies::TriedRemedy;
use super::subject::{Comparison, Subject};
use super::trial::CheckTrial;
use crate::step_run::{InputStep, StepRecord};

/// The smallest case that was found for one kind of wrong rows in one sink.
#[derive(Clone, Debug)]
pub struct CheckFinding {
    pub sink: String,
    /// `None` if no hazard explains the rows, which points to a defect of Stormglass.
    pub cause: Option<PlanHazard>,
    pub trial: CheckTrial,
    pub seed: u64,
    /// Step 0 has the rows that exist before the job starts, and the last step has no records.
    pub steps: Vec<InputStep>,
    /// Whether the times of the steps matter.
    pub is_paced: bool,
    /// Later records that move the watermarks of a real job as the last step does.
    pub closing: Vec<StepRecord>,
    /// Name of each column, with whether its values are left out because each run has others.
    pub columns: Vec<(String, bool)>,
    /// The rows that the sink has too often (above 0) or lacks (below 0).
    pub wrong: Vec<(Vec<Value>, i64)>,
    /// The rows of the sink that are not wrong.
    pub correct: Vec<Vec<Value>>,
    /// The table of the sink in the end. A retraction that matched no row counts -1.
    pub actual: Vec<(Vec<Value>, i64)>,
    /// Whether the rows of the undisturbed run were expected, because the oracle has none.
    pub is_against_control: bool,
    pub remedy: Option<TriedRemedy>,
}

impl CheckFinding {
    pub fn kind(&self) -> Option<HazardKind> {
        self.cause.as_ref().map(|cause| cause.kind)
    }
}

impl Subject<'_> {
    pub(super) fn target(&self) -> Option<&TableDescription> {
        self.insert().target.map(|at| &*self.script.job.tables[at].description)
    }

    pub(super) fn is_transactional(&self) -> bool {
        self.target().is_none_or(TableDescription::is_transactional)
    }

    /// Returns the causes that fit a case, the most likely first.
    fn causes(&self, case: &Case, comparison: &Comparison) -> Vec<PlanHazard> {
        use HazardKind::{Disorder, NonDeterministic, Recovery, Ttl};
        let (insert, tables) = (self.insert(), &self.script.job.tables);
        let reports: Vec<_> = comparison.run.reports.iter().collect();
        let changes_lookups = case.events.iter().any(|(event, _)| {
            !event.is_initial && self.script.is_looked_up(&tables[event.table].name)
        });
        let kinds: &[HazardKind] = match case.trial {
            CheckTrial::Changes | CheckTrial::Pauses => &[Ttl, NonDeterministic, Disorder],
            CheckTrial::Races => &[Disorder],
            CheckTrial::LookupChanges => &[NonDeterministic],
            CheckTrial::Crash if self.oracle.upsert_key.is_some() && !self.is_transactional() => {
                &[Recovery]
            }
            // Transactions must hide a crash.
            CheckTrial::Crash if self.is_transactional() => &[NonDeterministic, Disorder],
            // In another order, a case can meet any hazard.
            CheckTrial::Reordering if comparison.undetermined.is_none() => {
                &[NonDeterministic, Disorder]
            }
            trial => {
                let table = match trial {
                    CheckTrial::QuietTable(at) => Some(at),
                    CheckTrial::Crash | CheckTrial::BriefDeletes => insert.target,
                    _ => case.marked().map(|event| event.table),
                };
                let Some((kind, at)) = trial.hazard().zip(table) else { return Vec::new() };
                let mut cause = PlanHazard::of_table(kind, &insert.sink, &tables[at].description);
                if let (CheckTrial::Reordering, Some(why)) = (trial, &comparison.undetermined) {
                    cause.location = insert.location.clone();
                    cause.message.clone_from(why);
                    if comparison.shares_key {
                        cause.remedy =
                            "give the sink a key that tells these rows apart; if the last \
                        row is to win, say so with ON CONFLICT DO DEDUPLICATE"
                                .into();
                    }
                }
                return vec![cause];
            }
        };
        let fits = |hazard: &&PlanHazard| {
            kinds.contains(&hazard.kind) && hazard.can_have_occurred(&reports, changes_lookups)
        };
        let mut causes: Vec<PlanHazard> =
            self.oracle.hazards.iter().filter(fits).cloned().collect();
        causes.sort_by_key(|cause| (!cause.is_lookup, cause.kind));
        causes
    }

    pub(super) fn kind_of(&self, case: &Case, comparison: &Comparison) -> Option<HazardKind> {
        self.causes(case, comparison).first().map(|cause| cause.kind)
    }

    fn closing_records(&self, case: &Case, ended: &[String]) -> Vec<StepRecord> {
        let last_time = case.events.iter().map(|(event, _)| event.time).max().unwrap_or(0);
        let time = last_time + 2 * self.horizon + DAY;
        let tables = self.script.job.tables.iter().enumerate();
        let records =
            tables.filter(|(_, table)| ended.contains(&table.name)).filter_map(|(at, table)| {
                let event = self.source.stranger(at, time)?;
                let record = stamped(table.encode(RowKind::Insert, &event.row).ok()?, &event);
                Some(StepRecord { table: table.name.clone(), position: Root(0), record })
            });
        records.collect()
    }

    /// Explains a wrong case. A cause whose remedy works goes before the others.
    pub(super) fn explain(&self, text: &str, case: Case, comparison: Comparison) -> CheckFinding {
        let mut causes = self.causes(&case, &comparison);
        causes.dedup_by_key(|cause| cause.kind);
        let cured = causes
            .iter()
            .find_map(|hazard| Some((hazard.clone(), self.remedy(text, hazard.kind, &case)?)));
        let (cause, remedy) = cured.unzip();
        let Comparison { run, expected, undetermined, wrong, .. } = comparison;
        let mut right_rows = run.found.clone();
        right_rows.retain(|_, times| *times > 0 && case.trial != CheckTrial::BriefDeletes);
        for (row, times) in wrong.iter().filter(|(_, times)| **times > 0) {
            *right_rows.entry(row.clone()).or_default() -= times;
        }
        let columns = self.oracle.relation.columns.iter().enumerate();
        CheckFinding {
            sink: self.insert().sink.clone(),
            cause: cause.or(causes.into_iter().next()),
            trial: case.trial,
            seed: case.seed,
            is_paced: case.is_paced,
            closing: self.closing_records(&case, &run.steps[run.steps.len() - 1].ended),
            steps: run.steps,
            columns: columns
                .map(|(at, column)| (column.name.clone(), expected.unstable.contains(&at)))
                .collect(),
            correct: Meaning::of_table(&right_rows, expected.unstable).rows,
            wrong: wrong.into_iter().collect(),
            actual: run.found.into_iter().collect(),
            is_against_control: undetermined.is_some(),
            remedy,
        }
    }
}

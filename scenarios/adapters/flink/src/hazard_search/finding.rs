//! A finding of the hazard search: a shrunk failing case, and the hazard or defect that explains
//! it.
//!
//! A trial is one kind of disturbance, such as a crash. A hazard is a known Flink behaviour that
//! makes rows differ from the batch result.

use serde::{Deserialize, Serialize};
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_audit::specification::{AppliedRule, Rule};
use stormglass_flink_rules::{HazardKind, PlanHazard, StateGrowth};
use stormglass_reference_sql::batch_result::{
    OpenCause, OpenPart, Row, RowCounts, misses_row_outside,
};
use stormglass_reference_sql::schedule::{BoltRule, StepRecord};
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_plan::TableDescription;
use stormglass_sql_plan::physical::facts::{ExpiringState, StateContent};

use super::case::{Case, CaseInput, stamped};
use super::reference::{depends_on_order, surplus};
use super::subject::{Comparison, Subject, is_lateness};
use super::ties::is_rank_tie;
use super::trial::{CheckBasis, CheckTrial};

/// A case with exact records, which is independent of the generator.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckCase {
    pub sink: String,
    pub basis: CheckBasis,
    pub trial: CheckTrial,
    /// The index of the table that the disturbance affects.
    struck_table: Option<usize>,
    /// Whether the times of the steps matter.
    pub is_paced: bool,
    /// Whether it has rows of the user's sample.
    pub is_sampled: bool,
    pub disturbed: CaseInput,
    pub(super) undisturbed: CaseInput,
    /// Later records that move the watermarks of a real job as the last step does.
    pub(super) closing: Vec<StepRecord>,
}

/// The smallest case that was found for one kind of wrong rows in one sink.
#[derive(Clone, Debug)]
pub struct CheckFinding {
    pub case: CheckCase,
    pub blame: Blame,
    /// `None` if no hazard explains the rows.
    pub cause: Option<PlanHazard>,
    /// The first operator at which this hazard took effect.
    pub operator: Option<StateGrowth>,
    /// A description of a defect in Stormglass.
    pub violation: Option<String>,
    /// The exception with which the job fails on Flink.
    pub failure: Option<String>,
    /// The name of each column, and whether it is omitted because it is nondeterministic.
    pub columns: Vec<(String, bool)>,
    /// The wrong rows, with their extra (positive) or missing (negative) copies.
    pub wrong: RowCounts,
    /// The rows of the sink that are not wrong.
    pub correct: Vec<Row>,
    /// The sink's final table. A retraction that matched no row counts as -1.
    pub actual: RowCounts,
    /// Whether the expected rows are those after another order of the records.
    pub depends_on_order: bool,
    pub remedy: Option<TriedRemedy>,
}

/// A modified script that passes the case of a finding.
#[derive(Clone, Debug)]
pub struct TriedRemedy {
    /// The changes, in words.
    pub changes: Vec<String>,
    /// The whole script with these changes.
    pub script: String,
    /// Whether the modified script also passes the other cases.
    pub holds: bool,
}

/// What a failing case is attributed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blame {
    Hazard(HazardKind),
    Unknown,
    /// A defect of Stormglass.
    Defect,
    /// Flink's rows differ from the batch result and from our engine's, and no hazard explains
    /// them.
    FlinkDefect,
    /// The job fails on Flink although the query has a batch result.
    FlinkFailure,
    /// Flink computes different values from a single record. The batch result uses our functions
    /// and formats, so it cannot tell which engine is correct.
    OtherValue,
}

impl Blame {
    fn of(cause: Option<&PlanHazard>, comparison: &Comparison) -> Blame {
        // One input change and no crash, and the right number of rows with other values.
        let has_other_values = comparison.input.truth.len() == 1
            && comparison.wrong.values().sum::<i64>() == 0
            && comparison.found.values().all(|times| *times > 0)
            && comparison.input.schedule.steps.iter().all(|step| !step.end.is_crash());
        match cause {
            _ if comparison.violation.is_some() => Blame::Defect,
            _ if comparison.failure.is_some() => Blame::FlinkFailure,
            Some(cause) => Blame::Hazard(cause.kind),
            None if comparison.deviates && has_other_values => Blame::OtherValue,
            None if comparison.deviates => Blame::FlinkDefect,
            None => Blame::Unknown,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Blame::Hazard(kind) => kind.name(),
            Blame::Unknown | Blame::Defect => "unexplained",
            Blame::OtherValue => "other-value",
            Blame::FlinkDefect => "wrong-rows",
            Blame::FlinkFailure => "failure",
        }
    }

    pub fn is_on_flink(self) -> bool {
        matches!(self, Blame::FlinkDefect | Blame::FlinkFailure)
    }
}

impl CheckFinding {
    pub fn kind(&self) -> Option<HazardKind> {
        self.cause.as_ref().map(|cause| cause.kind)
    }

    pub fn is_allowed(&self, allowed: &[String]) -> bool {
        self.kind().is_some_and(|kind| kind.is_allowed(&self.case.sink, allowed))
    }
}

fn expiry(state: &ExpiringState) -> BoltRule {
    let side = if let StateContent::JoinSide(side) = state.content { side as u8 } else { 0 };
    BoltRule { bolt: state.bolt.clone(), applied: AppliedRule { rule: Rule::Expiry, side } }
}

impl Subject<'_> {
    pub(super) fn target(&self) -> Option<&TableDescription> {
        self.insert().target.map(|at| &*self.script.job.tables[at].description)
    }

    pub(super) fn is_transactional(&self) -> bool {
        self.target().is_none_or(TableDescription::is_transactional)
    }

    /// Returns the hazard of an operator whose result depends on the order of its rows.
    pub(super) fn order_hazard(&self, part: &OpenPart) -> PlanHazard {
        let (message, remedy) = match part.cause {
            OpenCause::Tie => (
                "rows are equal in this ORDER BY, so their order of arrival decides",
                "end the ORDER BY with a unique column",
            ),
            _ => (
                "the result of this operator depends on the order in which its rows arrive",
                "choose among rows with ROW_NUMBER and an ORDER BY that ends with a unique column",
            ),
        };
        let is_rank = is_rank_tie(&self.sink.relation, part);
        let kind = if is_rank { HazardKind::RankTie } else { HazardKind::ArrivalOrder };
        PlanHazard::new(kind, &self.sink.name, &part.location, message, remedy)
    }

    /// Returns the plan's hazards that may have affected a run, the most likely first.
    fn planned_causes(&self, kinds: &[HazardKind], comparison: &Comparison) -> Vec<PlanHazard> {
        let steps = comparison.input.schedule.steps.iter().skip(1);
        let mut records = steps.flat_map(|step| &step.records);
        let changes_lookups = records.any(|record| self.script.is_looked_up(&record.table));
        let has_expired = |state| comparison.result.rules.contains(&expiry(state));
        let causes = self.hazards.iter().filter(|hazard| {
            kinds.contains(&hazard.kind)
                && (changes_lookups || !hazard.is_lookup)
                && hazard.state.as_ref().is_none_or(has_expired)
        });
        let mut causes = Vec::from_iter(causes.cloned());
        causes.sort_by_key(|cause| (!cause.is_lookup, cause.kind));
        causes
    }

    /// Returns the causes that fit a wrong run, the most likely first.
    pub(super) fn causes(
        &self,
        trial: CheckTrial,
        struck_table: Option<usize>,
        comparison: &Comparison,
    ) -> Vec<PlanHazard> {
        use CheckTrial::*;
        use HazardKind::{Disorder, NonDeterministic, Recovery, Ttl};
        let planned = |kinds: &[HazardKind]| self.planned_causes(kinds, comparison);
        let in_table = |table_index: Option<usize>| {
            let table = table_index.and_then(|table_index| self.script.job.tables.get(table_index));
            Vec::from_iter(trial.hazard().zip(table).map(|(kind, table)| {
                PlanHazard::of_table(kind, &self.sink.name, &table.description)
            }))
        };
        let mut causes = match trial {
            _ if comparison.violation.is_some() || comparison.failure.is_some() => {
                return Vec::new();
            }
            LateRow | OtherJson => Vec::new(),
            _ if let Some(part) = &comparison.order_dependence => vec![self.order_hazard(part)],
            // No tasks race here, so disorder does not explain rows that only Flink has.
            Changes | Bursts | Restart if comparison.deviates => planned(&[Ttl, NonDeterministic]),
            Changes | Bursts | Restart | Pauses => planned(&[Ttl, NonDeterministic, Disorder]),
            Races => planned(&[Disorder]),
            LookupChanges => planned(&[NonDeterministic]),
            Reordering | SlowPartition => planned(&[NonDeterministic, Disorder]),
            // Transactions must hide a crash.
            Crash if self.is_transactional() => planned(&[NonDeterministic, Disorder]),
            Crash if self.sink.upsert_key.is_some() => planned(&[Recovery]),
            // The reordering hazard comes last, after those that apply to any replay.
            ReplayOrder => Vec::from_iter(planned(&[Recovery]).pop()),
            Crash | BriefDeletes | SharedKeys => in_table(self.insert().target),
            QuietTable(table_index) | KnownLateness(table_index) | KnownFault(table_index, _) => {
                in_table(Some(table_index))
            }
            VersionDeletes | FaultyRecord(_) => in_table(struck_table),
        };
        if causes.is_empty() && self.hosted.is_some() && trial == Pauses {
            // State can expire on Flink where it does not on the built-in engine.
            causes.extend(self.hazards.iter().find(|hazard| hazard.kind == Ttl).cloned());
        }
        if causes.is_empty() && self.basis == CheckBasis::FlinkUndisturbed {
            causes.push(self.hazard_of_difference(trial));
        }
        causes
    }

    pub(super) fn blame(&self, case: &Case, comparison: &Comparison) -> Blame {
        Blame::of(self.causes(case.trial, case.struck_table(), comparison).first(), comparison)
    }

    /// Returns the operator at which a hazard took effect: the owner of the expired state, or the
    /// first that applied a rule for late or faulty records.
    fn operator(
        &self,
        cause: &PlanHazard,
        trial: CheckTrial,
        rules: &[BoltRule],
    ) -> Option<StateGrowth> {
        let bolt = match &cause.state {
            Some(state) => &state.bolt,
            None if trial.has_late_rows() => &rules.iter().find(|rule| is_lateness(rule))?.bolt,
            None if matches!(trial, CheckTrial::FaultyRecord(_) | CheckTrial::KnownFault(..)) => {
                &rules.first()?.bolt
            }
            None => return None,
        };
        self.operators.iter().find(|operator| operator.component == *bolt).cloned()
    }

    /// Returns an unrelated record for each of the `ended` tables, far enough in the future to
    /// close all windows and fire all timers.
    fn closing_records(&self, case: &Case, ended: &[String]) -> Vec<StepRecord> {
        let tables = self.script.job.tables.iter().enumerate();
        let timed = self.operators.iter().filter(|state| !state.expires);
        let delays = tables.clone().filter_map(|(_, table)| Some(table.watermark?.1));
        let longest_wait: i64 =
            timed.filter_map(|state| Some(state.horizon?.as_millis())).chain(delays).sum();
        let last_time = case.events.iter().map(|(event, _)| event.time).max().unwrap_or(0);
        let time = last_time + 2 * longest_wait + DAY;
        let records =
            tables.filter(|(_, table)| ended.contains(&table.name)).filter_map(|(at, table)| {
                let event = self.source.stranger(at, time)?;
                let record = stamped(table.encode(RowKind::Insert, &event.row).ok()?, &event);
                Some(StepRecord { table: table.name.clone(), position: Root(0), record })
            });
        records.collect()
    }

    /// Converts a case to exact records, so that it can be saved and replayed.
    pub(super) fn save(&self, case: &Case, comparison: &Comparison) -> CheckCase {
        let steps = &comparison.input.schedule.steps;
        CheckCase {
            sink: self.sink.name.clone(),
            basis: self.basis,
            trial: case.trial,
            struck_table: case.struck_table(),
            is_paced: case.is_paced,
            is_sampled: case.is_sampled(),
            disturbed: comparison.input.clone(),
            undisturbed: self.render(&case.control()).unwrap_or_default(),
            closing: self.closing_records(case, &steps[steps.len() - 1].ended),
        }
    }

    /// Returns the difference from a correct run, if that run also lacks a missing row. The batch
    /// result bounds each nondeterministic cell separately, so its example can be a row that no
    /// arrival order produces.
    fn difference_from_right_run(
        &self,
        case: &CheckCase,
        comparison: &Comparison,
    ) -> Option<RowCounts> {
        if !comparison.has_wrong_values || !comparison.openings.iter().any(depends_on_order) {
            return None;
        }
        let batch_result = self.reference.batch_result(&case.disturbed.truth).ok()?;
        let correct = self.run_own(&case.undisturbed.schedule).ok()?;
        let is_correct =
            self.reference.wrong_values(&batch_result, &self.table(&correct)).is_empty();
        let correct = self.table(&self.with_sorted_maps(correct));
        let rows = surplus(&comparison.found, &correct, &self.inexact_columns(&batch_result));
        (is_correct && misses_row_outside(&comparison.wrong, &correct) && !rows.is_empty())
            .then_some(rows)
    }

    /// Describes a wrong case. Of several causes that fit, that of the `preferred` kind is named.
    pub(super) fn finding(
        &self,
        case: CheckCase,
        comparison: Comparison,
        preferred: Option<HazardKind>,
    ) -> CheckFinding {
        let causes = self.causes(case.trial, case.struck_table, &comparison);
        let cause = causes.into_iter().min_by_key(|cause| Some(cause.kind) != preferred);
        let blame = Blame::of(cause.as_ref(), &comparison);
        let from_right_run = self.difference_from_right_run(&case, &comparison);
        let Comparison { result, violation, failure, found, wrong, order_dependence, .. } =
            comparison;
        let wrong = from_right_run.unwrap_or(wrong);
        let unstable = &self.reference.unstable;
        let copies = |(row, times): (&Row, &i64)| {
            let surplus = wrong.get(row).map_or(0, |surplus| *surplus.max(&0));
            vec![row.clone(); (times - surplus).max(0) as usize]
        };
        let shown = found.iter().filter(|_| case.trial != CheckTrial::BriefDeletes);
        let columns = self.sink.relation.columns.iter().enumerate();
        CheckFinding {
            operator: cause
                .as_ref()
                .and_then(|cause| self.operator(cause, case.trial, &result.rules)),
            violation,
            blame,
            failure,
            columns: columns
                .map(|(at, column)| (column.name.clone(), unstable.contains(&at)))
                .collect(),
            correct: shown.flat_map(copies).collect(),
            depends_on_order: order_dependence.is_some(),
            actual: found,
            remedy: None,
            wrong,
            cause,
            case,
        }
    }
}

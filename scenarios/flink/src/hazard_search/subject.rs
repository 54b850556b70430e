//! Runs cases on a script, and compares its sinks with the meaning of their queries.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::component::ComponentError;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::LateTuple;
use stormglass_api::topology::Topology;
use stormglass_flink_rules::{HazardKind, state_growth};
use stormglass_generated_rows::history::HistorySource;
use stormglass_sim::settings::SettingsError;
use stormglass_sql::Script;
use stormglass_sql::job::{Insert, Job};
use stormglass_sql::relation::determinism::unstable_columns;
use stormglass_sql::relation::upsert_keys::UpsertKeys;
use stormglass_sql::relation::{Operator, Relation};
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::dice::Dice;
use stormglass_sql_reference::batch::meaning::{Meaning, RowCounts};
use stormglass_sql_reference::batch::{
    BY_PROCESSING_TIME, BatchEvalError, BatchEvaluator, Row, TableContents,
};
use stormglass_sql_reference::run_oracle::QueryOracle;
use stormglass_sql_reference::stability::Instability;

use super::case::Case;
use super::trial::CheckTrial;
use crate::step_run::{InputStep, StepRun};

/// Number of orders of racing tasks in which a case runs.
const SCHEDULES: u64 = 8;
const SHARED_KEY: &str = "different rows have one key in the sink, and the last wins";

/// The inserts of a script into one sink, ready to run.
pub(super) struct Subject<'a> {
    pub(super) script: &'a Script,
    pub(super) source: HistorySource<'a>,
    pub(super) oracle: QueryOracle,
    topology: Topology,
    /// Whether different rows can meet under one key of the sink, by mistake.
    merges_keys: bool,
    /// Whether they can meet on purpose: by `ON CONFLICT`, or as events that replace each other.
    pub(super) overwrites: bool,
    /// Maximum number of milliseconds by which a result waits for the watermark.
    pub(super) horizon: i64,
    /// Number of steps and changes so far, a measure of time that is equal on all machines.
    pub(super) work: Cell<usize>,
}

pub(super) struct CaseRun {
    pub(super) steps: Vec<InputStep>,
    tables: Vec<TableContents>,
    /// The table of the sink in the end.
    pub(super) found: RowCounts,
    /// The rows that a step wrote after it had deleted their keys.
    rewritten: RowCounts,
    pub(super) reports: Vec<LateTuple>,
}

pub(super) struct Comparison {
    pub(super) run: CaseRun,
    pub(super) expected: Meaning,
    /// The reason why the rows of the undisturbed run are expected, and not those of the oracle.
    pub(super) undetermined: Option<String>,
    /// Whether that reason is that different rows have one key in the sink.
    pub(super) shares_key: bool,
    /// See [`Meaning::difference`].
    pub(super) wrong: RowCounts,
}

impl Comparison {
    pub(super) fn is_wrong(&self) -> bool {
        !self.wrong.is_empty()
    }
}

/// The reason why a case has no comparison.
pub(super) enum Void {
    /// The case has late rows, or is wrong without its disturbance.
    Unfit,
    Fails(ComponentError),
    Undetermined(String),
}

impl<'a> Subject<'a> {
    pub(super) fn new(script: &'a Script) -> Result<Self, SettingsError> {
        let planned = script.job.plan("check")?;
        let topology = planned.build()?;
        let (source, oracle) =
            (HistorySource::new(&script.job)?, QueryOracle::new(&planned, &planned.sinks[0]));
        let timed = state_growth(&planned).into_iter().filter(|state| !state.expires);
        let delays = script.job.tables.iter().filter_map(|table| Some(table.watermark?.1));
        let horizon =
            timed.filter_map(|state| Some(state.horizon?.as_millis())).chain(delays).sum();
        let Job { inserts, tables, .. } = &script.job;
        let keys = UpsertKeys { tables, is_lenient: true }.of(&inserts[0].relation);
        let can_meet = oracle.upsert_key.as_ref().is_some_and(|sink_key| {
            inserts.len() > 1 || !keys.iter().any(|key| key.iter().all(|at| sink_key.contains(at)))
        });
        let has_groups =
            oracle.relation.any(&|part| matches!(part.operator, Operator::Group { .. }));
        let is_table = oracle.has_updates || has_groups || !keys.is_empty();
        let merges_keys = can_meet && is_table && inserts[0].on_conflict.is_none();
        Ok(Subject {
            script,
            merges_keys,
            overwrites: can_meet && !merges_keys,
            horizon,
            source,
            oracle,
            topology,
            work: Cell::new(0),
        })
    }

    pub(super) fn insert(&self) -> &'a Insert {
        &self.script.job.inserts[0]
    }

    fn run(&self, case: &Case) -> Result<CaseRun, Void> {
        let (steps, tables) =
            case.render(&self.script.job.tables, &self.source).map_err(Void::Fails)?;
        let mut job = StepRun::new(self.script, &self.topology);
        if case.trial == CheckTrial::Races {
            job.harness.race(Dice::new(case.seed, &[]).below(u64::MAX));
        }
        let (mut found, mut rewritten) = (RowCounts::new(), RowCounts::new());
        let mut by_key = BTreeMap::<Row, Row>::new();
        for step in &steps {
            let (outputs, mut deleted) = (job.step(step).map_err(Void::Fails)?, BTreeSet::new());
            self.work.update(|work| work + 1);
            let changes = outputs.iter().flat_map(|output| &output.1);
            for (times, row) in changes.map(|row| RowKind::count(row)) {
                self.work.update(|work| work + 1);
                let key = self.oracle.upsert_key.as_ref();
                match key.map(|key| key.iter().map(|at| row[*at].clone()).collect::<Row>()) {
                    None => *found.entry(row.to_vec()).or_default() += times,
                    Some(key) if times < 0 => deleted.extend(by_key.remove(&key).map(|_| key)),
                    Some(key) => {
                        rewritten.extend(deleted.contains(&key).then(|| (row.to_vec(), -1)));
                        by_key.insert(key, row.to_vec());
                    }
                }
            }
        }
        found.retain(|_, times| *times != 0);
        found.extend(by_key.into_values().map(|row| (row, 1)));
        let reports: Vec<LateTuple> = job.harness.late().into_iter().cloned().collect();
        if !case.trial.has_late_rows() && reports.iter().any(|report| report.kind.is_late_tuple()) {
            return Err(Void::Unfit);
        }
        Ok(CaseRun { steps, tables, found, rewritten, reports })
    }

    fn meaning(&self, run: &CaseRun) -> Result<Meaning, BatchEvalError> {
        if let Some(reason) = self.oracle.unknowable {
            return Err(BatchEvalError::OrderDependent(reason));
        }
        let tables = &run.tables;
        let (is_unordered, ignores_rounding) = (true, true);
        BatchEvaluator { tables, is_unordered, ignores_rounding, late: None, settling: None }
            .meaning(&self.oracle.relation)
    }

    /// Runs a case. Its rows are wrong only if they are right without its disturbance.
    pub(super) fn compare(&self, case: &Case) -> Result<Comparison, Void> {
        // Several schedules, so that neither a smaller case nor a remedy is right by luck.
        if case.trial == CheckTrial::Races && self.plans(HazardKind::Disorder) {
            let other = |seed| self.compare_once(&Case { seed, ..case.clone() }).ok();
            if let Some(wrong) = (0..SCHEDULES).filter_map(other).find(Comparison::is_wrong) {
                return Ok(wrong);
            }
        }
        self.compare_once(case)
    }

    /// Whether the plan allows a hazard.
    pub(super) fn plans(&self, kind: HazardKind) -> bool {
        self.oracle.hazards.iter().any(|hazard| hazard.kind == kind)
    }

    fn compare_once(&self, case: &Case) -> Result<Comparison, Void> {
        let run = self.run(case)?;
        let meaning = self.meaning(&run);
        let mut wrong = match case.trial {
            CheckTrial::BriefDeletes => run.rewritten.clone(),
            _ => self.oracle.difference(meaning.as_ref().ok(), &run.found),
        };
        let changes_order = case.trial == CheckTrial::Reordering
            || case.trial == CheckTrial::Races && self.script.job.inserts.len() > 1;
        let undetermined = match &meaning {
            _ if !wrong.is_empty() => None,
            Ok(_) if self.merges_keys && changes_order => {
                Some(BatchEvalError::OrderDependent(SHARED_KEY).to_string())
            }
            Ok(_) => None,
            Err(why) if self.must_equal_control(case.trial, why) => Some(why.to_string()),
            Err(why) => return Err(Void::Undetermined(why.to_string())),
        };
        let differs = |meaning: &Result<Meaning, _>, found| {
            meaning.as_ref().is_ok_and(|meaning| {
                !meaning.difference(self.oracle.upsert_key.as_deref(), found).is_empty()
            })
        };
        let shares_key = undetermined.is_some() && meaning.is_ok();
        let has_wrong_values = differs(&meaning, &run.found);
        let mut expected = meaning.unwrap_or_default();
        if undetermined.is_some() || !wrong.is_empty() && case.trial != CheckTrial::Changes {
            let control = self.run(&case.control())?;
            let meaning = self.meaning(&control);
            // Retractions that differ only in the clock must not hide other wrong values.
            if differs(&meaning, &control.found)
                || !has_wrong_values
                    && !self.oracle.difference(meaning.as_ref().ok(), &control.found).is_empty()
            {
                return Err(Void::Unfit);
            }
            if undetermined.is_some() {
                let of_table = |at: usize| run.tables[at].unstable.clone();
                expected = Meaning::of_table(
                    &control.found,
                    Instability::of(&self.oracle.relation, &of_table).columns,
                );
                wrong = self.oracle.difference(Some(&expected), &run.found);
            }
        }
        Ok(Comparison { run, expected, undetermined, shares_key, wrong })
    }

    /// Whether the disturbance may not change a result that the oracle cannot compute.
    fn must_equal_control(&self, trial: CheckTrial, why: &BatchEvalError) -> bool {
        let tables = &self.script.job.tables;
        let is_looked_up = tables.iter().any(|table| self.script.is_looked_up(&table.name));
        // The reason names only the first obstacle of the oracle.
        if self.oracle.relation.any(&|part| self.follows_clock(part)) {
            return false;
        }
        match (trial, why) {
            (_, BatchEvalError::Error(_) | BatchEvalError::TimeDependent(_)) => false,
            // The query asks for the order of arrival.
            (CheckTrial::Reordering, BatchEvalError::OrderDependent(BY_PROCESSING_TIME)) => false,
            // Either of two tied rows is right, and transactions leave no trace of the other.
            (CheckTrial::Crash, _) => !is_looked_up && !self.is_transactional(),
            (CheckTrial::Pauses | CheckTrial::Reordering | CheckTrial::QuietTable(_), _) => true,
            _ => matches!(trial.hazard(), Some(HazardKind::Duplicates | HazardKind::LateRows)),
        }
    }

    /// Whether the clock or random numbers decide which rows an operator emits.
    fn follows_clock(&self, part: &Relation) -> bool {
        let of_table = |at: usize| unstable_columns(&self.script.job.tables[at]);
        Instability::of(part, &of_table).decides
            || match &part.operator {
                Operator::Match(pattern) => !pattern.is_event_time,
                Operator::Over { order, frame, .. } => {
                    frame.preceding.is_some()
                        && !frame.by_rows
                        && order.iter().any(|by| part.columns[by.column].role == Role::Proctime)
                }
                _ => false,
            }
    }

    /// Returns the names of the sink's columns that have other values in each run.
    pub(super) fn unstable_names(&self) -> Vec<String> {
        let (query, tables) = (&self.oracle.relation, &self.script.job.tables);
        let columns = Instability::of(query, &|at| unstable_columns(&tables[at])).columns;
        columns.iter().map(|at| query.columns[*at].name.clone()).collect()
    }
}

//! Runs the hazard search on the user's Flink.
//!
//! Flink first runs the cases that showed hazards on the built-in engine, and then new cases. The
//! built-in engine runs alongside, because its audit shows whether a row was late or state expired.

use std::ops::Range;
use std::sync::Arc;

use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_host::protocol::HostFailure;
use stormglass_flink_jobs::script::target_name;
use stormglass_flink_rules::HazardKind;
use stormglass_reference_sql::batch_result::{BatchResult, OpenCause, RowCounts, sorted_maps};
use stormglass_reference_sql::schedule::{Schedule, ScheduleResult, SinkChanges};
use stormglass_sim::settings::SettingsError;
use stormglass_sql_plan::Script;
use stormglass_sql_plan::job::Insert;

use super::case::{Case, CaseInput, CaseRows};
use super::finding::{Blame, CheckFinding, TriedRemedy};
use super::hosted_sink::{HostedSink, written_tables};
use super::reference::surplus;
use super::subject::{Comparison, Subject, Void};
use super::trial::{CheckBasis, CheckTrial};
use super::{Effort, SinkCheck, UserData, search_hazards};

/// Steps of tasks per case after which a trial on Flink ends early.
const WORK_PER_CASE: usize = 100;
/// Steps of tasks in which the wrong cases of a trial are shrunk.
const WORK_OF_SHRINKING: usize = 40_000;
/// Minimum number of cases of a trial, however many sinks share the seeds.
const LEAST_CASES: usize = 8;
/// Reduces the seeds for a job without an exchange, whose rows do not interact.
const SINGLE_CHAIN_DIVISOR: usize = 4;

/// A script that the user's Flink has planned.
#[derive(Debug)]
pub struct FlinkScript<'a> {
    pub job: Arc<LoadedJob>,
    pub text: String,
    /// Unless `is_planned`, a stub that reads and writes the same tables.
    pub script: &'a Script,
    /// Whether our engine has planned the queries, too.
    pub is_planned: bool,
    /// Whether the reference knows all queries, functions and settings.
    pub has_batch_result: bool,
}

impl FlinkScript<'_> {
    /// Checks each sink as [`search_hazards`] does. Flink runs only a share of the seeds.
    ///
    /// # Errors
    /// If rows cannot be generated.
    pub fn search(
        &self,
        data: &UserData,
        seeds: &Range<u64>,
        asked: &[HazardKind],
        threads: usize,
        on_trial: &(dyn Fn(&str, CheckTrial) + Sync),
    ) -> Result<Vec<SinkCheck>, SettingsError> {
        let built_in = match self.is_planned {
            true => search_hazards(self.script, &self.text, data, seeds, asked, threads, on_trial)?,
            false => {
                let inserts =
                    self.script.job.inserts.iter().filter(|insert| self.is_on_flink(insert));
                inserts.map(|insert| SinkCheck::of(&insert.sink)).collect()
            }
        };
        let (seeds_per_sink, mut checks) =
            (seeds.size_hint().0 / built_in.len().max(1), Vec::new());
        for built_in in built_in {
            let mut check =
                SinkCheck { basis: self.basis(&built_in), ..SinkCheck::of(&built_in.sink) };
            check.commits.clone_from(&built_in.commits);
            match self.part(&built_in.sink) {
                Err(obstacle) => {
                    check.obstacle = Some(obstacle);
                    (check.findings, check.shrunk) = (built_in.findings, built_in.shrunk);
                    check.unshown = built_in.unshown;
                }
                Ok((script, hosted)) => {
                    let mut subject = self.subject(&script, &hosted, check.basis)?;
                    subject.source.set_data(data);
                    subject.asked = asked;
                    let title = format!("{} on Flink", built_in.sink);
                    check.confirm(&subject, built_in);
                    let divisor = if hosted.has_exchange() { 1 } else { SINGLE_CHAIN_DIVISOR };
                    let effort = |trial| {
                        on_trial(&title, trial);
                        effort(trial, seeds.start, seeds_per_sink / divisor)
                    };
                    check.add_trials(&subject, &self.text, &effort);
                    check.obstacle = hosted.obstacle.get().map(HostFailure::to_string);
                }
            }
            let shown = Vec::from_iter(check.findings.iter().filter_map(CheckFinding::kind));
            check.unshown.retain(|hazard| !shown.contains(&hazard.kind));
            check.unconfirmed.retain(|hazard| !shown.contains(&hazard.kind));
            checks.push(check);
        }
        Ok(checks)
    }

    /// Chooses what Flink's rows are compared with: the batch result if it is mostly known, or else
    /// an undisturbed run on Flink.
    fn basis(&self, built_in: &SinkCheck) -> CheckBasis {
        let has_batch_result = self.has_batch_result && !built_in.is_mostly_undetermined();
        if has_batch_result { CheckBasis::Flink } else { CheckBasis::FlinkUndisturbed }
    }

    /// Whether Flink has the sink of an insert. The other queries of a stub only read a table.
    fn is_on_flink(&self, insert: &Insert) -> bool {
        let name = target_name(&self.script.job, insert);
        written_tables(&self.job.graph).any(|table| table.name == name)
    }

    /// Returns the part of the script for one sink, on both engines.
    pub(super) fn part(&self, sink: &str) -> Result<(Script, HostedSink), String> {
        let mut script =
            self.script.only(sink).ok_or(format!("the script has no sink `{sink}`"))?;
        let (job, table) = (&self.script.job, target_name(&script.job, &script.job.inserts[0]));
        if script.job.inserts.iter().any(|insert| target_name(job, insert) != table) {
            return Err(format!("the script writes to `{table}` under several names"));
        }
        let hosted = HostedSink::load(&self.job, table).map_err(|why| why.to_string())?;
        let read = hosted.tables(|table| table.is_streamed || table.is_looked_up);
        // A stub's insert reads nothing, so keep its queries of the tables that Flink reads. They
        // make the generator produce rows for those tables.
        let generates_input = |query: &&Insert| {
            let is_read = |at: &usize| read.contains(job.tables[*at].name.as_str());
            !self.is_planned && query.relation.scanned_tables().iter().any(is_read)
        };
        script.job.inserts.extend(job.inserts.iter().filter(generates_input).cloned());
        let unknown = read
            .into_iter()
            .find(|name| script.sources().iter().all(|source| source.name != *name));
        match unknown {
            Some(name) => Err(format!("rows for the table `{name}` cannot be generated")),
            None => Ok((script, hosted)),
        }
    }

    pub(super) fn subject<'a>(
        &self,
        script: &'a Script,
        hosted: &'a HostedSink,
        basis: CheckBasis,
    ) -> Result<Subject<'a>, SettingsError> {
        let is_planned = self.is_planned;
        let mut subject =
            Subject { hosted: Some(hosted), basis, is_planned, ..Subject::new(script)? };
        if !is_planned {
            subject.guess_demands(&self.text);
        }
        Ok(subject)
    }
}

/// Returns the limits of a trial on Flink. Most defects need no disturbance, so the trials without
/// one get most of the seeds.
fn effort(trial: CheckTrial, first_seed: u64, seeds: usize) -> Effort {
    let seeds_per_case = match trial {
        CheckTrial::Changes => 3,
        CheckTrial::Bursts | CheckTrial::LateRow => 5,
        _ => 20,
    };
    let cases = (seeds / seeds_per_case).max(LEAST_CASES);
    let work = cases.saturating_mul(WORK_PER_CASE);
    Effort {
        rows: CaseRows::Generated,
        first_seed,
        cases,
        work,
        shrunk_cases: 2,
        shrinking_work: WORK_OF_SHRINKING,
    }
}

impl SinkCheck {
    /// Reruns the built-in engine's findings on Flink.
    fn confirm(&mut self, subject: &Subject<'_>, built_in: SinkCheck) {
        self.unshown = built_in.unshown;
        for (finding, case) in built_in.findings.into_iter().zip(built_in.shrunk) {
            let result = subject.can_check(case.trial).then(|| subject.compare(&case));
            let finding = match (finding.blame, result) {
                (Blame::Defect, _) | (_, None | Some(Err(_))) => finding,
                (_, Some(Ok(comparison))) if comparison.is_wrong() => {
                    let saved = subject.save(&case, &comparison);
                    let confirmed = subject.finding(saved, comparison, finding.kind());
                    let is_cure = |remedy: &TriedRemedy| {
                        confirmed.blame == finding.blame && subject.is_cured(remedy, &case)
                    };
                    CheckFinding { remedy: finding.remedy.filter(is_cure), ..confirmed }
                }
                _ => {
                    self.unconfirmed.extend(finding.cause);
                    continue;
                }
            };
            self.add_finding(finding, case);
        }
    }
}

impl Subject<'_> {
    /// Whether Flink accepts a remedy, and passes the case with it.
    fn is_cured(&self, remedy: &TriedRemedy, case: &Case) -> bool {
        let changed = self.hosted.and_then(|hosted| hosted.with_text(&remedy.script).ok());
        changed.is_some_and(|hosted| {
            self.try_remedy(remedy.clone(), Some(&hosted), case, &[]).is_some()
        })
    }

    /// Runs a schedule on Flink.
    pub(super) fn run_hosted(
        &self,
        hosted: &HostedSink,
        schedule: &Schedule,
    ) -> Result<ScheduleResult, Void> {
        self.work.set(self.work.get() + hosted.work(schedule));
        let mut changes = Vec::new();
        for (step, written) in schedule.steps.iter().zip(hosted.changes(schedule)?) {
            let is_visible = !step.end.is_crash() || !self.is_transactional();
            changes.push(SinkChanges::from_iter(
                is_visible.then(|| (self.sink.name.clone(), written)),
            ));
        }
        Ok(self.with_sorted_maps(ScheduleResult { changes, violation: None, rules: Vec::new() }))
    }

    /// Sorts the entries of maps if two engines are compared.
    pub(super) fn with_sorted_maps(&self, mut result: ScheduleResult) -> ScheduleResult {
        let changes = result.changes.iter_mut().flat_map(|step| step.values_mut()).flatten();
        if self.hosted.is_some() {
            for change in changes {
                for (value, column) in change[1..].iter_mut().zip(&self.sink.relation.columns) {
                    *value = sorted_maps(value, column.ty);
                }
            }
        }
        result
    }

    /// Runs an input on Flink, and compares the sink with its batch result. `built_in` is the
    /// result of the built-in engine.
    pub(super) fn run_beside(
        &self,
        hosted: &HostedSink,
        trial: CheckTrial,
        input: CaseInput,
        built_in: ScheduleResult,
    ) -> Result<Comparison, Void> {
        let built_in = self.with_sorted_maps(built_in);
        let built_in_table = self.table(&built_in);
        let mut batch_result =
            self.reference.batch_result(&input.truth).map_err(Void::NoBatchResult)?;
        batch_result.sort_maps();
        let result = match self.run_hosted(hosted, &input.schedule) {
            Err(Void::Fails(error))
                if !matches!(trial, CheckTrial::FaultyRecord(_) | CheckTrial::KnownFault(..)) =>
            {
                return Ok(Comparison::failed(input, error, &built_in_table));
            }
            result => ScheduleResult { rules: built_in.rules, ..result? },
        };
        let deviation =
            surplus(&self.table(&result), &built_in_table, &self.inexact_columns(&batch_result));
        let mut comparison =
            self.check_result(input, result, &batch_result, !deviation.is_empty())?;
        if trial == CheckTrial::LateRow {
            let is_wrong =
                comparison.is_wrong() && self.has_wrong_late_row(&comparison, &batch_result)?;
            comparison.wrong = if is_wrong { deviation } else { RowCounts::new() };
        }
        Ok(comparison)
    }

    /// Whether a table is still wrong if the last record, which is late, counts as dropped.
    fn has_wrong_late_row(
        &self,
        comparison: &Comparison,
        batch_result: &BatchResult,
    ) -> Result<bool, Void> {
        use OpenCause::{Clock, Random, Rounding};
        // The engines can differ in other nondeterministic values, whatever they do with the
        // record.
        if batch_result
            .openings()
            .iter()
            .any(|part| !matches!(part.cause, Clock | Random | Rounding))
        {
            return Err(Void::Unfit);
        }
        let mut truth = comparison.input.truth.clone();
        let last = truth.iter().map(|change| change.arrival).max();
        truth.retain(|change| Some(change.arrival) != last);
        let mut dropped = self.reference.batch_result(&truth).map_err(Void::NoBatchResult)?;
        dropped.sort_maps();
        Ok(!self.reference.wrong_values(&dropped, &comparison.found).is_empty())
    }
}

/// Our engine replaces Flink here.
#[cfg(test)]
mod tests {
    use stormglass_flink_rules::PlanHazard;
    use stormglass_flink_rules::options::FlinkOptions;

    use super::*;

    const SUMS: &str = "SELECT k, SUM(v) FROM t GROUP BY k";

    fn parse(statements: &str) -> (Script, String) {
        let text = format!(
            "CREATE TABLE t (k INT, v INT NOT NULL) WITH ('connector' = 'kafka', 'format' = 'json');
            {statements}"
        );
        (Script::parse(&text, &FlinkOptions::default().for_script()).unwrap(), text)
    }

    #[test]
    fn only_a_right_result_refutes_a_finding() {
        let (script, text) = parse(&format!("SET 'table.exec.state.ttl' = '1 s'; {SUMS}"));
        let own = search_hazards(&script, &text, UserData::NONE, &(0..20), &[], 1, &|_, _| ())
            .unwrap()
            .remove(0);
        let confirm = |other: &Script| {
            let mut check = SinkCheck::of(&own.sink);
            check.confirm(&Subject::new(other).unwrap(), own.clone());
            (check.findings.len(), check.unconfirmed.len())
        };
        assert_eq!(confirm(&script), (1, 0));
        assert_eq!(confirm(&parse(SUMS).0), (0, 1));
        let (failing, _) = parse(&SUMS.replace("(v)", "(v / (v - v))"));
        assert_eq!(confirm(&failing), (1, 0));
    }

    #[test]
    fn trials_that_need_the_batch_result_are_listed_as_untried() {
        let (script, text) = parse("SELECT k, LAST_VALUE(v) FROM t GROUP BY k");
        let basis = CheckBasis::FlinkUndisturbed;
        let subject = Subject { basis, ..Subject::new(&script).unwrap() };
        let mut check = SinkCheck::of(&subject.sink.name);
        check.add_trials(&subject, &text, &|trial| effort(trial, 0, 0));
        assert!(check.untried.contains(&CheckTrial::Reordering), "{:?}", check.untried);
    }

    #[test]
    fn disorder_explains_rows_of_flink_alone_only_in_a_race() {
        let (script, _) = parse(SUMS);
        let mut subject = Subject::new(&script).unwrap();
        subject.hazards.push(PlanHazard::new(HazardKind::Disorder, "publish", &(0..0), "", ""));
        let is_explained = |trial, deviates| {
            let comparison = Comparison { deviates, ..Comparison::default() };
            !subject.causes(trial, None, &comparison).is_empty()
        };
        assert!(is_explained(CheckTrial::Races, true));
        for trial in [CheckTrial::Changes, CheckTrial::Bursts, CheckTrial::Restart] {
            assert!(is_explained(trial, false) && !is_explained(trial, true), "{trial:?}");
        }
    }
}

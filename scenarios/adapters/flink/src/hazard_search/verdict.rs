//! Combines the checks of all sinks into the findings, warnings and verdict for a script.
//!
//! A trial is one kind of disturbance, and a case is one small input for it. `allowed` always lists
//! the hazards that the user accepts.

use stormglass_flink_rules::{FlinkDefect, HazardKind, PlanHazard, sink_hazards};
use stormglass_format::scenario::ScenarioScript;
use stormglass_runner::verdict::Verdict;

use super::{CheckFinding, CheckTrial, CommitFinding, SinkCheck};

impl CheckFinding {
    /// Returns the verdict that this finding would give alone.
    pub fn verdict(&self, allowed: &[String]) -> Verdict {
        if self.violation.is_some() || self.blame.is_on_flink() {
            Verdict::Failed
        } else if self.kind().is_none() {
            Verdict::Inconclusive
        } else if self.is_allowed(allowed) {
            Verdict::Passed
        } else {
            Verdict::Hazard
        }
    }
}

/// A reason why a search may have missed hazards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SearchGap {
    /// The search on Flink has ended early, for this reason.
    Obstacle(String),
    /// No case had rows in this sink that could be compared.
    NoRows(String),
    /// More cases failed, or had no expected rows, than were compared.
    TooFewCases,
    /// No case of a trial could be compared, and its hazard is not allowed.
    EmptyTrial { sink: String, trial: CheckTrial },
}

/// A risk that no case demonstrates, or that loses no data.
#[derive(Clone, Debug)]
pub enum CheckWarning {
    Defect(FlinkDefect),
    Unshown(PlanHazard),
    /// A case shows a tie for a top-N rank.
    RankTie(PlanHazard),
    /// No excerpt of the samples had rows in this sink that could be compared.
    SilentSample(String),
    /// The hazard appeared on the built-in engine, but not on Flink.
    Unconfirmed(PlanHazard),
    /// The job's checkpoints are at-least-once, but those of the cases are exactly-once.
    AtLeastOnce,
    Commit {
        sink: String,
        finding: CommitFinding,
    },
}

/// Returns the warnings, except those about `allowed` hazards. `defects` are those of Flink.
pub fn check_warnings(
    script: &ScenarioScript,
    sinks: &[SinkCheck],
    allowed: &[String],
    defects: Vec<FlinkDefect>,
) -> Vec<CheckWarning> {
    let defects = defects.into_iter().map(CheckWarning::Defect);
    let unshown = sinks.iter().flat_map(|sink| &sink.unshown);
    let unshown = unshown.filter(|hazard| !hazard.kind.is_allowed(&hazard.sink, allowed)).cloned();
    let mut warnings = Vec::from_iter(defects.chain(unshown.map(CheckWarning::Unshown)));
    let unconfirmed = sinks.iter().flat_map(|sink| &sink.unconfirmed);
    let unconfirmed =
        unconfirmed.filter(|hazard| !hazard.kind.is_allowed(&hazard.sink, allowed)).cloned();
    warnings.extend(unconfirmed.map(CheckWarning::Unconfirmed));
    let not_allowed =
        sinks.iter().flat_map(|sink| &sink.findings).filter(|found| !found.is_allowed(allowed));
    let ties = not_allowed.filter(|finding| finding.kind() == Some(HazardKind::RankTie));
    warnings.extend(ties.filter_map(|finding| finding.cause.clone()).map(CheckWarning::RankTie));
    let silent = sinks.iter().filter(|check| check.sampled == Some(0));
    warnings.extend(silent.map(|check| CheckWarning::SilentSample(check.sink.clone())));
    let accepts_recovery =
        |check: &SinkCheck| HazardKind::Recovery.is_allowed(&check.sink, allowed);
    if script.has_at_least_once_job() && !sinks.iter().all(accepts_recovery) {
        warnings.push(CheckWarning::AtLeastOnce);
    }
    warnings.extend(sinks.iter().filter_map(|check| match check.commits.clone()? {
        CommitFinding::UnknownLength => None,
        finding => Some(CheckWarning::Commit { sink: check.sink.clone(), finding }),
    }));
    warnings
}

/// Returns the reason why the search may have missed hazards, also if it has found others.
pub fn search_gap(sinks: &[SinkCheck], allowed: &[String]) -> Option<SearchGap> {
    let mostly_fails =
        |sink: &SinkCheck| sink.failures.iter().any(|(.., failed)| *failed > sink.cases());
    if let Some(why) = sinks.iter().find_map(|sink| sink.obstacle.clone()) {
        Some(SearchGap::Obstacle(why))
    } else if let Some(empty) = sinks.iter().find(|sink| sink.cases() == 0) {
        Some(SearchGap::NoRows(empty.sink.clone()))
    } else if sinks.iter().any(mostly_fails) || sinks.iter().any(SinkCheck::is_mostly_undetermined)
    {
        Some(SearchGap::TooFewCases)
    } else {
        sinks.iter().find_map(|sink| empty_trial(sink, allowed))
    }
}

/// Returns the accepted hazards that were looked for, and that neither a case nor the plan has.
pub fn stale_allowances<'a>(
    script: &ScenarioScript,
    sinks: &[SinkCheck],
    allowed: &'a [String],
) -> Vec<&'a str> {
    let job = script.script().plan("job");
    let planned =
        job.iter().flat_map(|job| job.sinks.iter().flat_map(|sink| sink_hazards(job, sink)));
    let planned = Vec::from_iter(planned);
    // Whether a sink has this hazard, or the search could not rule it out.
    let may_have = |check: &SinkCheck, kind: HazardKind| {
        let empty = check.tried.iter().filter(|(_, cases)| *cases == 0).map(|(trial, _)| trial);
        let mut untried = check.assumed.iter().chain(&check.untried).chain(empty);
        untried.any(|trial| trial.hazard().is_none_or(|trial_kind| trial_kind == kind))
            || check.obstacle.is_some()
            || planned.iter().any(|hazard| hazard.kind == kind && hazard.sink == check.sink)
            || check.findings.iter().any(|finding| finding.kind() == Some(kind))
            || check.unshown.iter().chain(&check.unconfirmed).any(|hazard| hazard.kind == kind)
            || kind == HazardKind::Recovery && script.has_at_least_once_job()
            // No trial looks for these.
            || matches!(kind, HazardKind::NoCheckpoints | HazardKind::SourceKey)
    };
    let is_stale = |name: &&String| {
        HazardKind::of_id(name).is_some_and(|kind| {
            let named = std::slice::from_ref(*name);
            !sinks.iter().any(|check| kind.is_allowed(&check.sink, named) && may_have(check, kind))
        })
    };
    allowed.iter().filter(is_stale).map(String::as_str).collect()
}

/// Returns the first trial that compared no case, unless its hazard is allowed.
fn empty_trial(check: &SinkCheck, allowed: &[String]) -> Option<SearchGap> {
    // A verdict assumes that no row is late.
    let is_allowed = |trial: CheckTrial| {
        trial == CheckTrial::LateRow
            || trial.hazard().is_some_and(|kind| kind.is_allowed(&check.sink, allowed))
    };
    let &(trial, _) =
        check.tried.iter().find(|&&(trial, cases)| cases == 0 && !is_allowed(trial))?;
    Some(SearchGap::EmptyTrial { sink: check.sink.clone(), trial })
}

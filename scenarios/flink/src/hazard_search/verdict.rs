//! The verdict on a script, from the checks of its sinks.

use stormglass_flink_rules::{FlinkDefect, HazardKind, PlanHazard};
use stormglass_format::scenario::ScenarioScript;

use super::{CheckTrial, CommitFinding, SinkCheck};

/// The first of these that applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckVerdict {
    /// An operator or a plan of Stormglass differs from its reference.
    Broken,
    /// Flink has wrong rows or fails, and no hazard explains it.
    Defect,
    /// A case shows a hazard that is not allowed.
    Hazard,
    /// Rows are wrong, and no hazard explains them.
    Unexplained,
    /// The search on Flink has ended early, for this reason.
    Obstacle(String),
    /// No case had rows in this sink that could be compared.
    NoRows(String),
    /// More cases failed, or had no expected rows, than were compared.
    TooFewCases,
    /// No case of a trial could be compared, and its hazard is not allowed.
    EmptyTrial {
        sink: String,
        trial: CheckTrial,
    },
    /// There are warnings, or some rows fail the job.
    Warning,
    Clear,
}

/// A way to go wrong that no case shows.
#[derive(Clone, Debug)]
pub enum CheckWarning {
    Defect(FlinkDefect),
    Unshown(PlanHazard),
    /// Our engine has shown the hazard, and Flink has not.
    Unconfirmed(PlanHazard),
    /// The job's checkpoints are at least once, but those of the cases are exact.
    AtLeastOnce,
    Commit {
        sink: String,
        finding: CommitFinding,
    },
}

/// Judges a script, for which the user accepts the `allowed` hazards. `defects` are those of Flink
/// that deserve a warning.
pub fn judge(
    script: &ScenarioScript,
    sinks: &[SinkCheck],
    allowed: &[HazardKind],
    defects: Vec<FlinkDefect>,
) -> (CheckVerdict, Vec<CheckWarning>) {
    let defects = defects.into_iter().map(CheckWarning::Defect);
    let unshown = sinks.iter().flat_map(|sink| &sink.unshown);
    let unshown = unshown.filter(|hazard| !allowed.contains(&hazard.kind)).cloned();
    let mut warnings = Vec::from_iter(defects.chain(unshown.map(CheckWarning::Unshown)));
    let unconfirmed = sinks.iter().flat_map(|sink| &sink.unconfirmed);
    let unconfirmed = unconfirmed.filter(|hazard| !allowed.contains(&hazard.kind)).cloned();
    warnings.extend(unconfirmed.map(CheckWarning::Unconfirmed));
    if script.options.is_at_least_once() && !allowed.contains(&HazardKind::Recovery) {
        warnings.push(CheckWarning::AtLeastOnce);
    }
    warnings.extend(sinks.iter().filter_map(|check| match check.commits.clone()? {
        CommitFinding::UnknownLength => None,
        finding => Some(CheckWarning::Commit { sink: check.sink.clone(), finding }),
    }));
    let findings = || sinks.iter().flat_map(|sink| &sink.findings);
    let causes = || findings().map(|finding| finding.kind());
    let mostly_fails =
        |sink: &SinkCheck| sink.failures.iter().any(|(.., failed)| *failed > sink.cases());
    let verdict = if findings().any(|finding| finding.violation.is_some()) {
        CheckVerdict::Broken
    } else if findings().any(|finding| finding.blame.is_on_flink()) {
        CheckVerdict::Defect
    } else if causes().flatten().any(|kind| !allowed.contains(&kind)) {
        CheckVerdict::Hazard
    } else if causes().any(|kind| kind.is_none()) {
        CheckVerdict::Unexplained
    } else if let Some(why) = sinks.iter().find_map(|sink| sink.obstacle.clone()) {
        CheckVerdict::Obstacle(why)
    } else if let Some(empty) = sinks.iter().find(|sink| sink.cases() == 0) {
        CheckVerdict::NoRows(empty.sink.clone())
    } else if sinks.iter().any(mostly_fails) || sinks.iter().any(SinkCheck::is_mostly_undetermined)
    {
        CheckVerdict::TooFewCases
    } else if let Some(verdict) = sinks.iter().find_map(|sink| empty_trial(sink, allowed)) {
        verdict
    } else if warnings.is_empty() && sinks.iter().all(|sink| sink.failures.is_empty()) {
        CheckVerdict::Clear
    } else {
        CheckVerdict::Warning
    };
    (verdict, warnings)
}

fn empty_trial(check: &SinkCheck, allowed: &[HazardKind]) -> Option<CheckVerdict> {
    // A verdict assumes that no row is late.
    let is_allowed = |trial: CheckTrial| {
        trial == CheckTrial::LateRow || trial.hazard().is_some_and(|kind| allowed.contains(&kind))
    };
    let &(trial, _) =
        check.tried.iter().find(|&&(trial, cases)| cases == 0 && !is_allowed(trial))?;
    Some(CheckVerdict::EmptyTrial { sink: check.sink.clone(), trial })
}

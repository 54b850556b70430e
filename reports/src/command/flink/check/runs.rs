//! The runs of a check: those of `run`, with its samples, expected rows and faults.

use std::path::PathBuf;
use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Scenario, TableOrigin};
use stormglass_scenarios::outcome::Verdict;
use stormglass_scenarios::outcome::assumptions::Assumed;
use stormglass_scenarios::outcome::fates::{Acceptance, Fate};
use stormglass_scenarios::run::Setup;
use stormglass_studies::failure::case::Case;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::{Finding, Invariant, Violation};

use crate::files;
use crate::kinds::classify::Kind;
use crate::report::PagePart;
use crate::summary::Report;

/// The run of the jobs that have the same settings.
pub(super) struct JobRun {
    pub(super) scenario: Arc<Scenario>,
    /// The losses in the user's own records.
    pub(super) fates: Vec<Fate>,
    /// The sinks without a row, in a run that reads the rows of another job.
    pub(super) warnings: Vec<String>,
    /// The reason why it is not judged.
    pub(super) doubt: Option<String>,
    pub(super) failure: Option<FailedRun>,
    /// The clauses of its first line on the parts that it has not tested.
    pub(super) untested: Vec<String>,
    pub(super) assumptions: Vec<Assumed>,
}

pub(crate) struct FailedRun {
    pub(crate) job: String,
    pub(crate) findings: Vec<RunFinding>,
    pub(super) part: PagePart,
    /// The contents of its case file, and the default path.
    pub(crate) case: String,
    pub(crate) path: PathBuf,
}

pub(crate) struct RunFinding {
    /// The name of the hazard or the invariant, with its sink. It survives edits of the script.
    pub(crate) id: String,
    pub(crate) verdict: Verdict,
    pub(crate) text: String,
}

impl JobRun {
    pub(super) fn new(setup: Setup) -> Result<JobRun, Diagnostic> {
        let (outcome, scenario) = (setup.clone().run(), Arc::clone(&setup.scenario));
        let report = Report::of_run(&setup, &outcome, "");
        let names = report.names();
        let finding = |violation: &Violation| {
            let invariant = violation.invariant();
            let id = match &violation.finding {
                // The check has findings of its own for these.
                Finding::NoCheckpoints { .. } | Finding::FateRefused { .. } => return None,
                Finding::HazardOccurred { hazard, component, .. } => {
                    format!("{}:{}", hazard.0, setup.topology.component(*component).name)
                }
                Finding::RowsDiffer { sink, .. } => format!("{}:{}", invariant.name(), sink.0),
                _ => invariant.name().into(),
            };
            let verdict =
                if invariant == Invariant::Hazard { Verdict::Hazard } else { Verdict::Broken };
            Some(RunFinding { id, verdict, text: names.finding(&violation.finding) })
        };
        let findings = Vec::from_iter(outcome.violations().iter().filter_map(finding));
        let mut failure = None;
        if !findings.is_empty() {
            let mut part = report.findings();
            part.title = format!("The run with seed {} fails", outcome.seed);
            let case = files::case_text(Case::new(&scenario, &outcome)?, Kind::Sql.name());
            let (job, path) = (scenario.name.clone(), files::case_path(&outcome));
            failure = Some(FailedRun { job, findings, part, case, path });
        }
        let own = outcome.fates.harms().filter(|fate| fate.accepted != Some(Acceptance::Generated));
        let mut topics = scenario.script_topics().into_iter();
        let reads_jobs =
            topics.any(|(table, topic)| scenario.origin_of(table, topic) == TableOrigin::Inserts);
        let silent =
            outcome.warnings.iter().filter(|it| matches!(it, Warning::NothingPublished { .. }));
        Ok(JobRun {
            warnings: silent.filter(|_| reads_jobs).map(|it| names.warning(it)).collect(),
            fates: own.cloned().collect(),
            doubt: outcome.unjudged().map(|doubt| format!("in a run, {}", names.doubt(doubt))),
            failure,
            untested: report.untested_parts(),
            assumptions: outcome.assumptions.clone(),
            scenario,
        })
    }
}

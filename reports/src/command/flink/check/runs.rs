//! The simulated runs that `check` performs, with the same samples, expected rows and faults as
//! `run`.

use std::path::PathBuf;
use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Scenario, TableOrigin};
use stormglass_scenarios::outcome::Verdict;
use stormglass_scenarios::outcome::assumptions::Assumed;
use stormglass_scenarios::outcome::record_outcomes::{Acceptance, RecordOutcome};
use stormglass_scenarios::run::Setup;
use stormglass_studies::failure::case::Case;
use stormglass_topologies::Registry;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::{Finding, Violation};

use crate::files::{self, Files};
use crate::kinds::classify::Kind;
use crate::report::PagePart;
use crate::summary::Report;

/// The results of one simulated run. Jobs that have the same settings share a run.
pub(super) struct JobRun {
    pub(super) scenario: Arc<Scenario>,
    /// The harmful record outcomes, such as losses, except those accepted because the records are
    /// generated.
    pub(super) record_outcomes: Vec<RecordOutcome>,
    /// Warnings about columns without values and, if the run reads the rows of another job, about
    /// sinks that published no row.
    pub(super) warnings: Vec<String>,
    /// The reason why it is inconclusive.
    pub(super) inconclusive: Option<String>,
    pub(super) failure: Option<FailedRun>,
    /// The clauses of its verdict line about parts that were not tested.
    pub(super) untested: Vec<String>,
    pub(super) assumptions: Vec<Assumed>,
}

/// The violations of a run, with its report section and its case file.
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
    /// Simulates the run that `setup` describes, and extracts what `check` reports.
    pub(super) fn new(
        setup: Setup,
        inputs: &Files,
        registry: &Registry,
    ) -> Result<JobRun, Diagnostic> {
        let (outcome, scenario) = (setup.clone().run(), Arc::clone(&setup.scenario));
        let outcome = outcome.unless_rule_is_invalid()?;
        let report = Report::of_run(&setup, &outcome, "");
        let names = report.names();
        let finding = |violation: &Violation| {
            let invariant = violation.invariant();
            let id = match &violation.finding {
                // `check` reports these separately.
                Finding::NoCheckpoints { .. } | Finding::OutcomeRefused { .. } => return None,
                Finding::HazardOccurred { hazard, component, .. } => {
                    format!("{}:{}", hazard.0, setup.topology.component(*component).name)
                }
                Finding::Harm { warning } => {
                    format!("{}:{}", warning.allowance()?, violation.subject)
                }
                Finding::RowsDiffer { sink, .. } => format!("{}:{}", invariant.name(), sink.0),
                Finding::FaultsChangeRows { rule, sink, .. } => format!("{}:{}", rule.0, sink.0),
                Finding::RuleViolated { rule, .. } => format!("{}:{}", invariant.name(), rule.0),
                _ => invariant.name().into(),
            };
            let verdict = violation.verdict();
            Some(RunFinding { id, verdict, text: names.finding(&violation.finding) })
        };
        let findings = Vec::from_iter(outcome.violations().iter().filter_map(finding));
        let mut failure = None;
        if !findings.is_empty() {
            let mut part = report.findings(false);
            part.title = format!("The run with seed {} fails", outcome.seed);
            let mut case = Case::new(&scenario, &outcome)?;
            files::copies::add_to(&mut case, &scenario, inputs, registry);
            let case = files::case_text(case, Kind::Sql.name());
            let job = scenario.name.clone();
            let path = files::case_path(&scenario, &outcome);
            failure = Some(FailedRun { job, findings, part, case, path });
        }
        let harmful_outcomes = outcome
            .record_outcomes
            .harms()
            .filter(|record_outcome| record_outcome.accepted != Some(Acceptance::Generated));
        let mut topics = scenario.script_topics().into_iter();
        let reads_jobs =
            topics.any(|(table, topic)| scenario.origin_of(table, topic) == TableOrigin::Inserts);
        let warnings = outcome.warnings.iter().filter(|warning| match warning {
            Warning::NothingPublished { .. } | Warning::EmptyColumn { .. } => reads_jobs,
            _ => matches!(warning, Warning::NullColumns { .. }),
        });
        Ok(JobRun {
            warnings: warnings.map(|warning| names.warning(warning)).collect(),
            record_outcomes: harmful_outcomes.cloned().collect(),
            inconclusive: outcome
                .inconclusive_reason()
                .map(|reason| format!("in a run, {}", names.inconclusive_reason(reason))),
            failure,
            untested: report.untested_parts(),
            assumptions: outcome.assumptions.clone(),
            scenario,
        })
    }
}

//! The parts that the case files of `check` and of `review` share.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_harness::case_file::{BUILD, RUNS_FOLDER};
use stormglass_harness::command::job_reference::JobReference;
use stormglass_runner::case_header::CaseHeader;
use stormglass_sim::hash::checksum;
use stormglass_studies::failure::case::Lines;

use crate::command::result::CommandResult;
use crate::command::to_json;
use crate::files::job_id;
use crate::report::Page;
use crate::shell;

/// The kind of these cases, and the key of their input.
pub(crate) const FINDING: &str = "finding";

/// A scenario as a case file stores it: its file name, its text and its overrides.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SavedJob {
    source: String,
    scenario: Lines,
    settings: Vec<String>,
}

impl SavedJob {
    pub(crate) fn new(scenario: &Scenario) -> SavedJob {
        let (text, settings) = scenario.origin.for_case().expect("it comes from a file");
        let source = scenario.origin.source().into();
        SavedJob { source, scenario: Lines(text), settings }
    }

    /// Returns a scenario that has a script.
    pub(super) fn load(&self) -> Result<Scenario, Diagnostic> {
        with_script(Scenario::parse_with(&self.scenario, &self.source, &self.settings)?)
    }
}

/// Refuses a scenario without a script.
pub(super) fn with_script(scenario: Scenario) -> Result<Scenario, Diagnostic> {
    if scenario.origin.script().is_some() {
        return Ok(scenario);
    }
    let problem =
        Diagnostic::new(scenario.origin.source(), "this scenario has no `topology.script`");
    Err(problem.help("name a .sql file, or use `campaign`"))
}

/// Returns the default path of the case of a job's finding.
pub(super) fn default_path(job: &Scenario, finding: &str) -> PathBuf {
    let name = format!("{}-{finding}.case.json", job_id(job).file_stem());
    Path::new(RUNS_FOLDER).join(name.replace(['/', '\\'], "-"))
}

/// Writes a case, and notes the command that explains it.
pub(super) fn write_case(path: &Path, case: &str, job: &JobReference, result: &mut CommandResult) {
    let written = job.write_case(path, case);
    if written.is_ok() {
        let command = shell::command(&["explain".to_string(), path.display().to_string()]);
        result.notes += &format!("case: {command}\n");
    }
    result.record_write_error(written);
}

/// How much detail the report of a replayed finding has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    Finding,
    AllSteps,
}

/// The result of replaying a finding.
pub(crate) struct Rerun {
    pub(crate) page: Page,
    pub(crate) json: serde_json::Value,
    pub(crate) header: CaseHeader,
}

/// Returns the header of a finding's case. The digest is that of its wrong `rows`.
pub(super) fn header(verdict: &str, hazard: Option<&str>, rows: &impl Serialize) -> CaseHeader {
    let digest = format!("{:016x}", checksum(to_json(rows).as_bytes()));
    CaseHeader { program: BUILD.clone(), ..CaseHeader::new(FINDING, digest, verdict, hazard) }
}

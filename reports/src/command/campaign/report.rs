//! Output of a finished campaign: its page or JSON, the JUnit file and the exit status.

use std::path::Path;

use stormglass_sim::units::Share;
use stormglass_studies::campaign::tally::Tally;

use super::results::ScenarioResults;
use super::{junit, page};
use crate::command::result::{CommandResult, ExitStatus};
use crate::files;
use crate::page::Terminal;

/// File in the run folder that contains the summary and the fault coverage.
const REPORT_FILE: &str = "report.txt";

/// Options for reporting the results.
pub(super) struct ReportOptions<'a> {
    pub(super) json: bool,
    pub(super) coverage: bool,
    pub(super) junit: Option<&'a Path>,
    pub(super) folder: Option<&'a Path>,
    /// Maximum share of runs without a verdict.
    pub(super) max_unjudged: Share,
    /// Reason why the campaign stopped early, if it did.
    pub(super) stop_reason: Option<String>,
}

impl ReportOptions<'_> {
    /// Formats the results as text or JSON. Also writes the JUnit file and the folder's report, if
    /// requested.
    pub(super) fn report(&self, scenarios: &[ScenarioResults]) -> CommandResult {
        let tallies: Vec<&Tally> = scenarios.iter().map(|done| &done.tally).collect();
        let exit = exit_status(&tallies, self.max_unjudged);
        let stop_reason = self.stop_reason.as_deref();
        let page =
            |coverage, terminal| page::page(scenarios, stop_reason, exit, coverage, terminal);
        let text = match self.json {
            true => crate::command::to_json(&scenarios),
            false => page(self.coverage, Terminal::of_stdout()),
        };
        let mut result = CommandResult::new(text, exit);
        if let Some(path) = self.junit {
            result.record_write_error(files::write(path, junit::xml(scenarios).as_bytes()));
        }
        if let Some(folder) = self.folder {
            let report = page(true, Terminal::NONE);
            result.record_write_error(files::write(&folder.join(REPORT_FILE), report.as_bytes()));
            let html = page::html(scenarios, stop_reason, exit, &report);
            result.record_write_error(files::write(&folder.join("index.html"), html.as_bytes()));
        }
        result
    }
}

/// Returns the exit status of a campaign. Up to `max_unjudged` of the runs may lack a verdict.
pub(super) fn exit_status(tallies: &[&Tally], max_unjudged: Share) -> ExitStatus {
    let sum = |field: &dyn Fn(&Tally) -> u64| tallies.iter().map(|tally| field(tally)).sum::<u64>();
    if sum(&|tally| tally.broken) > 0 {
        ExitStatus::Broken
    } else if sum(&|tally| tally.runs) == 0
        || tallies.iter().any(|tally| !tally.missing.is_empty())
        || sum(&|tally| tally.could_not_judge) * 1_000_000
            > sum(&|tally| tally.runs) * u64::from(max_unjudged.0)
    {
        ExitStatus::CouldNotJudge
    } else {
        ExitStatus::Holds
    }
}

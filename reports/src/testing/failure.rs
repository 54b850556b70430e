//! The message of a failing test: the short report on its smallest failing run.

use stormglass_format::problem::Diagnostic;
use stormglass_harness::case_file::shrunk_path;
use stormglass_runner::parallel::Next;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::shrink::{ShrinkBudget, Shrinkage, shrink};

use super::{
    TestRun, add_trace_of_wrong_values, new_process, replay_command, with_options_in_tests,
};
use crate::page::Terminal;
use crate::panics;
use crate::summary::Report;

/// Tests run in parallel already, and only their own thread keeps panics quiet.
const BUDGET: ShrinkBudget = ShrinkBudget { runs: 400, jobs: 1 };

impl TestRun {
    /// Shrinks a failure and saves its case. Returns the short report on the result.
    pub(super) fn shrunk_report(&self) -> String {
        if self.is_replay || self.outcome.violations().is_empty() || new_process::is_waiting() {
            return self.page.clone();
        }
        // Code that is not deterministic may not fail again.
        panics::capture_panics(|| self.shrink()).0.unwrap_or_else(|_| self.brief_report())
    }

    /// Returns the short report on this run, whose case is saved already.
    pub(super) fn brief_report(&self) -> String {
        if self.outcome.violations().is_empty() {
            return self.page.clone();
        }
        let path = self.simulation.case_path(&self.setup.scenario, &self.outcome);
        brief(&self.setup, &self.outcome, None, &replay_command(&path)) + &self.panic_line
    }

    fn shrink(&self) -> Result<String, Diagnostic> {
        let simulation = &self.simulation;
        let load = |name: &str| simulation.files.load(name);
        let case = Case::new(&self.setup.scenario, &self.outcome)?;
        let mut shrunk =
            shrink(&case, &simulation.registry, &load, BUDGET, &mut |_| Next::Continue)?;
        let setup = shrunk.case.setup(&simulation.registry, &load)?;
        add_trace_of_wrong_values(&setup, &mut shrunk.outcome);
        let path = shrunk_path(&simulation.case_path(&self.setup.scenario, &self.outcome));
        simulation.save_case(&path, shrunk.case, &shrunk.scenario)?;
        let command = replay_command(&path);
        Ok(brief(&setup, &shrunk.outcome, Some(shrunk.shrinkage), &command) + &self.panic_line)
    }
}

fn brief(setup: &Setup, outcome: &RunOutcome, shrunk: Option<Shrinkage>, command: &str) -> String {
    let terminal = Terminal::NONE.short();
    let report = Report { terminal, shrunk, ..Report::of_run(setup, outcome, command) };
    with_options_in_tests(&report.page().text(terminal))
}

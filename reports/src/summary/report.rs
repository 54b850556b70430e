//! The input that all sections of the text report share.

use stormglass_api::topology::Topology;
use stormglass_format::scenario::Scenario;
use stormglass_harness::report::obligation::Untested;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_studies::failure::shrink::Shrinkage;
use stormglass_verdict::finding::Invariant;

use crate::page::Terminal;
use crate::text::words::Names;

/// A finished run, with the options for rendering it.
#[derive(Clone, Copy, Debug)]
pub struct Report<'a> {
    /// The scenario, with the settings that the seed drew.
    pub scenario: &'a Scenario,
    /// The topology of the job; after an upgrade, that of the last deployment.
    pub topology: &'a Topology,
    /// The verdict and the measurements of the run.
    pub outcome: &'a RunOutcome,
    /// Command that repeats the run.
    pub rerun_command: &'a str,
    /// Whether to include the timeline of control-plane events.
    pub show_timeline: bool,
    /// Whether a case was saved that may read its input files.
    pub has_usable_case: bool,
    /// Width, colours and verbosity of the output.
    pub terminal: Terminal,
    /// How far the case was shrunk; `None` if it was not.
    pub shrunk: Option<Shrinkage>,
    /// The obligations that the run did not exercise; `None` if they do not apply.
    pub untested: Option<&'a Untested>,
}

impl<'a> Report<'a> {
    /// Creates a report for standard output, without a timeline.
    pub fn new(
        scenario: &'a Scenario,
        topology: &'a Topology,
        outcome: &'a RunOutcome,
        rerun_command: &'a str,
    ) -> Self {
        let terminal = Terminal::of_stdout();
        Report {
            scenario,
            topology,
            outcome,
            rerun_command,
            show_timeline: false,
            has_usable_case: true,
            terminal,
            shrunk: None,
            untested: None,
        }
    }

    pub(crate) fn of_run(
        setup: &'a Setup,
        outcome: &'a RunOutcome,
        rerun_command: &'a str,
    ) -> Self {
        Report::new(&setup.scenario, &setup.topology, outcome, rerun_command)
    }

    /// Returns the resolver from process and task ids to display names.
    pub fn names(&self) -> Names<'_> {
        // The components of an upgrade belong to two scripts.
        let script = self.scenario.origin.script().filter(|_| self.outcome.upgrades.is_empty());
        Names {
            trace: self.outcome.trace.as_deref(),
            script,
            ..Names::new(self.scenario, self.topology)
        }
    }

    /// Whether the run fails only because it misses thresholds.
    pub fn misses_thresholds(&self) -> bool {
        let first = self.outcome.violations().first();
        first.is_some_and(|first| first.invariant() == Invariant::Threshold)
    }
}

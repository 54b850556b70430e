//! The input that all sections of the text report share.

use stormglass_api::topology::Topology;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_studies::failure::shrink::Shrinkage;
use stormglass_verdict::finding::Invariant;
use stormglass_verdict::layout::ClusterLayout;

use crate::page::{Style, Terminal};
use crate::text::words::Names;

/// A finished run, with the options for rendering it.
#[derive(Clone, Copy, Debug)]
pub struct Report<'a> {
    pub scenario: &'a Scenario,
    pub topology: &'a Topology,
    pub outcome: &'a RunOutcome,
    /// Command that repeats the run.
    pub rerun_command: &'a str,
    pub show_timeline: bool,
    pub terminal: Terminal,
    /// Shrink statistics, if the run was shrunk.
    pub shrunk: Option<Shrinkage>,
}

impl Report<'_> {
    /// Returns the name resolver for the run's processes and tasks.
    pub fn names(&self) -> Names<'_> {
        Names {
            places: ClusterLayout::new(self.scenario),
            topology: self.topology,
            trace: self.outcome.trace.as_deref(),
        }
    }

    /// Renders a section heading.
    pub fn heading(&self, text: &str) -> String {
        self.terminal.styled(Style::Bold, text) + "\n"
    }

    /// Whether the run fails only because it misses thresholds.
    pub fn misses_thresholds(&self) -> bool {
        self.outcome
            .violations()
            .first()
            .is_some_and(|first| first.invariant() == Invariant::Threshold)
    }
}

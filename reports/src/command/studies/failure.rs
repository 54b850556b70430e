//! The options of `plot` and `advise` that choose the failure, and its description in reports.

use clap::Args;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{FOREVER, Scenario};
use stormglass_harness::help::heading;
use stormglass_sim::time::Span;
use stormglass_studies::failover::{Failure, FailureKind};

use super::advise::numbers::require_positive;
use crate::cli::values;

/// The failure that each run has.
#[derive(Clone, Debug, Args)]
pub struct FailureArgs {
    /// Failure: process or machine; for `plot` also coordinator or partition
    ///
    /// A partition cuts one worker off. [default: process if the first fault is `crash`, else
    /// machine]
    #[arg(long, value_name = "KIND", value_parser = values::unit::<FailureKind>)]
    #[arg(help_heading = heading::FAULTS)]
    pub failure: Option<FailureKind>,
    /// Duration of the failure [default: until the job has recovered, if it can]
    #[arg(long, value_name = "TIME", value_parser = values::span)]
    #[arg(help_heading = heading::FAULTS, hide_short_help = true)]
    pub down: Option<Span>,
}

impl FailureArgs {
    /// Returns the failure for a scenario.
    pub(super) fn failure(&self, scenario: &Scenario) -> Result<Failure, Diagnostic> {
        require_positive(&[("--down", self.down.map_or(1, Span::as_nanos), "5min")])?;
        let kind = match (self.failure, self.down) {
            (Some(FailureKind::Process), Some(down)) => {
                let problem =
                    Diagnostic::new("--down", "a killed worker is restarted by its supervisor");
                return Err(problem.help(format!("write --set cluster.restart-delay={down}")));
            }
            (Some(kind), _) => kind,
            (None, Some(_)) => FailureKind::Machine,
            (None, None) => FailureKind::of(scenario),
        };
        Ok(Failure::new(kind, self.down, scenario))
    }
}

/// Says how long the failure lasts in a job, and whether the scenario's faults last another time.
pub(super) fn describe_duration(failure: &Failure, job: &Scenario) -> String {
    let (noun, duration) = (failure.kind.noun(), failure.duration(job));
    let mut text = match duration {
        _ if failure.kind == FailureKind::Process => {
            format!("The {noun} restarts after {}", job.cluster.restart_delay)
        }
        None => format!("The {noun} stays away until the job has recovered (--down)"),
        Some(down) if failure.down.is_some() => format!("The {noun} is back after {down} (--down)"),
        Some(down) => {
            format!(
                "The job cannot recover without the {noun}, so it is back after {down} (--down)"
            )
        }
    };
    match failure.scenario_down.filter(|down| *down != duration.unwrap_or(FOREVER)) {
        Some(FOREVER) => text += "; the scenario's permanent fault is not used",
        Some(down) => text += &format!("; the scenario's fault of {down} is not used"),
        None => {}
    }
    text + "."
}

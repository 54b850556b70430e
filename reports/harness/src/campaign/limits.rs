//! Conditions that stop a campaign before all seeds have run.

use std::time::Instant;

use super::args::CampaignArgs;
use super::folder::CommandEnd;
use super::row::{InconclusiveSummary, RunRow};
use super::tally::AfterRun;
use crate::exit::CommandResult;
use crate::output::Unwritable;
use crate::signals::Signals;
use crate::text::words::plural;

/// Number of abandoned seeds after which a campaign stops, because each still occupies a CPU.
const MAX_ABANDONED: u64 = 4;
/// The reason why a campaign stopped after a signal.
pub(super) const INTERRUPTED: &str = "interrupted";

/// Tracks the time limit, the failure limit, signals and write errors of a campaign.
pub(super) struct Limits {
    deadline: Option<Instant>,
    /// End of the current scenario's share of the time limit.
    scenario_deadline: Option<Instant>,
    max_fail: Option<u64>,
    /// Number of runs with a new failure.
    failures: u64,
    abandoned: u64,
    timed_out: bool,
    signals: Signals,
    /// First error in writing to the run folder.
    write_error: Option<Unwritable>,
}

impl Limits {
    pub(super) fn new(args: &CampaignArgs, failures: u64) -> Limits {
        Limits {
            deadline: args.time_limit.map(|time| Instant::now() + time),
            scenario_deadline: None,
            max_fail: args.max_fail,
            failures,
            abandoned: 0,
            timed_out: false,
            signals: Signals::listen(),
            write_error: None,
        }
    }

    /// Divides the remaining time equally among the remaining `scenarios`, and sets the deadline of
    /// the next one.
    pub(super) fn start_scenario(&mut self, scenarios: usize) {
        let now = Instant::now();
        let share = |until: Instant| until.saturating_duration_since(now) / scenarios.max(1) as u32;
        self.scenario_deadline = self.deadline.map(|until| now + share(until));
    }

    pub(super) fn on_run(&mut self, row: &RunRow, has_new_failure: bool) -> AfterRun {
        let cause = row.inconclusive.as_ref().map(|reason| reason.cause.as_str());
        self.abandoned += u64::from(cause == Some(InconclusiveSummary::TIMEOUT));
        self.failures += u64::from(has_new_failure);
        match (self.should_stop(), self.should_discard_runs()) {
            (_, true) => AfterRun::Stop,
            (true, false) => AfterRun::Drain,
            (false, false) => AfterRun::Continue,
        }
    }

    /// Records the first write error, which stops the campaign.
    pub(super) fn record_write_error(&mut self, result: Result<(), Unwritable>) {
        self.write_error = self.write_error.take().or(result.err());
    }

    /// Whether the results of runs that are still in progress must be discarded.
    fn should_discard_runs(&self) -> bool {
        self.write_error.is_some() || self.max_fail.is_some_and(|most| self.failures >= most)
    }

    /// Whether a signal or a write error stopped the campaign, which can then be resumed.
    pub(super) fn is_interrupted(&self) -> bool {
        self.write_error.is_some() || self.signals.exit_status().is_some()
    }

    /// Whether no more runs of this scenario may start.
    pub(super) fn should_stop(&mut self) -> bool {
        let timed_out = self.scenario_deadline.is_some_and(|until| Instant::now() >= until)
            || self.abandoned >= MAX_ABANDONED;
        self.timed_out |= timed_out;
        timed_out || self.should_discard_runs() || self.is_interrupted()
    }

    /// Returns how the campaign ended; `None` if it was interrupted.
    pub(super) fn end(&self) -> Option<CommandEnd> {
        match (self.is_interrupted(), self.should_discard_runs(), self.timed_out) {
            (true, ..) => None,
            (false, true, _) => Some(CommandEnd::MaxFail),
            (false, false, true) => Some(CommandEnd::TimeLimit),
            (false, false, false) => Some(CommandEnd::Complete),
        }
    }

    /// Returns the reason why not all seeds ran, if any.
    pub(super) fn stop_reason(&self) -> Option<String> {
        match self.end() {
            Some(CommandEnd::Complete) => None,
            Some(CommandEnd::TimeLimit) if self.abandoned >= MAX_ABANDONED => {
                Some(format!("stopped after {} seeds exceeded --seed-timeout", self.abandoned))
            }
            Some(CommandEnd::TimeLimit) => Some("stopped by the time limit".to_string()),
            Some(CommandEnd::MaxFail) => {
                Some(format!("stopped after {}", plural(self.failures, "failed run")))
            }
            None if self.write_error.is_some() => Some("stopped by an error".to_string()),
            None => Some(INTERRUPTED.to_string()),
        }
    }

    /// Adds a write error or a signal to the command's notes and exit status.
    pub(super) fn apply_to(&self, result: &mut CommandResult) {
        result.record_write_error(self.write_error.clone().map_or(Ok(()), Err));
        result.exit = self.signals.exit_status().unwrap_or(result.exit);
    }
}

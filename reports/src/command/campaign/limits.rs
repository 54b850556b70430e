//! When a campaign ends before all seeds have run, and how it says so.

use std::time::{Duration, Instant};

use stormglass_format::problem::Problem;

use super::Done;
use super::row::Row;
use crate::cli::{CampaignArgs, CommandResult, Error};
use crate::command::folder::End;
use crate::command::signals::Signals;
use crate::words::plural;

/// See the module's documentation.
pub(super) struct Limits {
    until: Option<Instant>,
    /// The end of the current scenario's share of the time.
    now_until: Option<Instant>,
    max_fail: Option<u64>,
    failures: u64,
    late: bool,
    signals: Signals,
    /// The first thing that could not be written to the run folder.
    unwritable: Option<Problem>,
}

impl Limits {
    pub(super) fn new(args: &CampaignArgs, done: &[Done]) -> Limits {
        Limits {
            until: args.time_limit.map(|time| Instant::now() + time),
            now_until: None,
            max_fail: args.max_fail,
            failures: done.iter().map(|done| done.tally.broken).sum(),
            late: false,
            signals: Signals::listen(),
            unwritable: None,
        }
    }

    /// Gives the next of the remaining scenarios its share of the remaining time.
    pub(super) fn share(&mut self, scenarios: usize) {
        let now = Instant::now();
        self.now_until = self.until.map(|until| {
            let left: Duration = until.saturating_duration_since(now);
            now + left / scenarios.max(1) as u32
        });
    }

    pub(super) fn step(&mut self, row: &Row) {
        self.failures += u64::from(row.failure().is_some());
    }

    /// Keeps the first error of the run folder, which ends the campaign.
    pub(super) fn unwritable(&mut self, written: Result<(), Error>) {
        if let (Err(error), None) = (written, &self.unwritable) {
            self.unwritable = Some(*error.problem);
        }
    }

    /// Whether runs that are still in progress do not count.
    pub(super) fn is_over(&self) -> bool {
        self.unwritable.is_some() || self.max_fail.is_some_and(|most| self.failures >= most)
    }

    /// Whether the campaign was ended from outside, and can be continued.
    pub(super) fn is_cut_short(&self) -> bool {
        self.unwritable.is_some() || self.signals.exit().is_some()
    }

    /// Whether no more runs of this scenario may start.
    pub(super) fn reached(&mut self) -> bool {
        let late = self.now_until.is_some_and(|until| Instant::now() >= until);
        self.late |= late;
        late || self.is_over() || self.is_cut_short()
    }

    /// How the campaign has ended by itself; none if it was cut short.
    pub(super) fn end(&self) -> Option<End> {
        match (self.is_cut_short(), self.is_over(), self.late) {
            (true, ..) => None,
            (false, true, _) => Some(End::MaxFail),
            (false, false, true) => Some(End::TimeLimit),
            (false, false, false) => Some(End::Complete),
        }
    }

    /// Why not all seeds ran.
    pub(super) fn words(&self) -> Option<String> {
        match self.end() {
            Some(End::Complete) => None,
            Some(End::TimeLimit) => Some("stopped by the time limit".to_string()),
            Some(End::MaxFail) => {
                Some(format!("stopped after {}", plural(self.failures, "broken run")))
            }
            None if self.unwritable.is_some() => Some("stopped by an error".to_string()),
            None => Some("interrupted".to_string()),
        }
    }

    /// Reports an end from outside.
    pub(super) fn finish(&self, answer: &mut CommandResult) {
        answer.unwritten(self.unwritable.clone().map_or(Ok(()), Err));
        answer.exit = self.signals.exit().unwrap_or(answer.exit);
    }
}

//! A worker in [quiet time](stormglass_cluster::quiet).

use stormglass_cluster::quiet::{QuietSkip, TimerRole};
use stormglass_sim::time::Instant;

use super::Worker;
use crate::task::source::Source;
use crate::task::timer_tokens::{TaskTimer, Token};

impl Worker {
    pub(crate) fn next_work(&self) -> Option<Instant> {
        self.sources().filter_map(Source::next_work).min()
    }

    pub(crate) fn timer_role(&self, token: u64) -> TimerRole {
        let source = |task| self.sources().find(|source| source.task == task);
        let mut trackers = self.sources().filter_map(|source| source.tracker.as_ref());
        match (Token::unpack(token), self.cluster.recovery.acking()) {
            // No leader answers the worker of a supervisor that has left.
            (Token::Heartbeat | Token::FindLeader, _) => TimerRole::Heartbeat,
            (Token::EndOfInput, _) => TimerRole::Poll,
            (Token::Client(task, ..), _) => {
                source(task).map_or(TimerRole::Deadline, Source::reader_timer_role)
            }
            (Token::Task(TaskTimer::Poll, task, _), _) => {
                TimerRole::Poll.only_if(source(task).is_some())
            }
            (Token::Task(TaskTimer::Commit, ..), Some(acking)) => {
                let is_idle =
                    trackers.all(|tracker| tracker.is_committed(&tracker.pending.positions()));
                TimerRole::Periodic(acking.commit_interval).only_if(is_idle)
            }
            (Token::Task(TaskTimer::Tick, ..), Some(acking)) => {
                let is_idle = trackers.all(|tracker| {
                    tracker.acker.pending_trees() == 0 && tracker.pending.in_flight_count() == 0
                });
                TimerRole::Periodic(acking.message_timeout).only_if(is_idle)
            }
            _ => TimerRole::Deadline,
        }
    }

    pub(crate) fn on_skip(&mut self, skip: QuietSkip) {
        self.load_stats.iter_mut().for_each(|counter| counter.on_skip(skip.length));
    }
}

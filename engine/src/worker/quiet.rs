//! A worker's support for skipping [quiet time](stormglass_cluster::quiet), in which the cluster is
//! idle.

use stormglass_api::ids::TaskId;
use stormglass_cluster::quiet::{QuietSkip, TimerRole};
use stormglass_sim::node::Lane;
use stormglass_sim::time::Instant;

use super::Worker;
pub use crate::task::source::IdlenessStatus;
use crate::task::source::Source;
use crate::task::timer_tokens::{TaskTimer, Token};

impl Worker {
    /// Returns a sample of the pending processing-time timers: an early one, in milliseconds, for
    /// each task that is able to fire timers.
    pub fn processing_timers(&self) -> impl Iterator<Item = (TaskId, Lane, i64)> {
        let running =
            self.regions.iter().filter(move |region| region.is_running && !self.is_shut_down);
        running.flat_map(move |region| {
            region.tasks.iter().filter_map(move |task| {
                let id = task.runtime.id;
                let has_timers =
                    self.cluster.topology.component_of(id).timing.has_processing_timers;
                let time = has_timers.then(|| task.processing_timer())??;
                Some((id, region.assignment.lane_of(id), time))
            })
        })
    }

    /// Returns the state of each unfinished source partition that has an idleness timeout.
    pub fn idleness(&self) -> impl Iterator<Item = IdlenessStatus> {
        self.sources().filter_map(|source| source.idleness()).flatten()
    }

    pub(crate) fn next_work(&self) -> Option<Instant> {
        self.sources().filter_map(Source::next_work).min()
    }

    /// Returns how skipping quiet time affects one of this worker's timers. The commit and timeout
    /// timers of acking can be skipped only while they would have nothing to do.
    pub(crate) fn timer_role(&self, token: u64) -> TimerRole {
        let source = |task| self.sources().find(|source| source.task == task);
        let mut trackers = self.sources().filter_map(|source| source.tracker.as_ref());
        match (Token::unpack(token), self.cluster.recovery.acking()) {
            // A worker whose supervisor has left the cluster searches for a leader forever, so the
            // search must not prevent a skip.
            (Token::Heartbeat | Token::FindLeader | Token::LeaderTimeout, _) => {
                TimerRole::Heartbeat
            }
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
        self.leader_heard_at += skip.length;
        if let Some(counter) = &mut self.load_stats {
            counter.on_skip(skip.length);
        }
    }
}

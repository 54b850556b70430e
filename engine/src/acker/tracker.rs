//! Acking state of a source task: its pending records, its acker, and the choice of the next fetch.
//!
//! A `Root` identifies an input record by partition and offset. A record is *pending* from its
//! emission until it is acked, and is read again if it fails. A *tick* is one period of the message
//! timeout.

use alloc::vec::Vec;

use stormglass_api::ids::{Partition, Root, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_sim::time::{Instant, Span};

use super::Acker;
use super::pending::PendingRecords;
use crate::acker::bugs;
use crate::task::links::Env;

/// Acking state of a source task.
#[derive(Clone, Debug)]
pub(crate) struct SourceTracker {
    pub(crate) pending: PendingRecords,
    pub(crate) acker: Acker,
    /// Number of message timeout ticks so far.
    pub(crate) ticks: u64,
    /// Time of the next tick, and the version of the placement goal under which it was scheduled. A
    /// new version regroups the tasks into executors, which restarts the ticks.
    next_tick: Option<(Instant, u32)>,
    /// Offsets that the broker has confirmed as durable.
    pub(crate) committed: Vec<(Partition, u64)>,
    /// Whether the current fetch is for failed records.
    is_replaying: bool,
    /// Index of the partition to read first when the pending limit does not allow one record from
    /// every partition.
    first_partition: usize,
    /// Maximum number of fetched ranges to read in that case.
    pub(crate) max_ranges: Option<usize>,
}

impl SourceTracker {
    /// Creates a tracker in which all records below `positions` are done and committed.
    pub(crate) fn new(positions: &[Root]) -> Self {
        let pending = PendingRecords::new(positions);
        let committed = pending.positions();
        SourceTracker {
            pending,
            acker: Acker::new(),
            ticks: 0,
            next_tick: None,
            committed,
            is_replaying: false,
            first_partition: 0,
            max_ranges: None,
        }
    }

    /// Returns the time until the first message timeout tick of a generation. An executor that
    /// keeps its tasks also keeps its tick schedule; otherwise frequent reassignments would
    /// postpone the timeout forever.
    pub(crate) fn first_tick(&mut self, timeout: Span, env: &Env) -> Span {
        let (now, version) = (env.cx.now(), env.assignment.goal_version);
        self.next_tick.take_if(|(_, scheduled_version)| *scheduled_version != version);
        let (due, _) = self.next_tick.get_or_insert((now + timeout, version));
        due.since(now)
    }

    pub(crate) fn on_tick(&mut self, env: &Env) {
        self.ticks += 1;
        if let (Some((due, _)), Some(acking)) = (&mut self.next_tick, env.cluster.recovery.acking())
        {
            *due = env.cx.now() + acking.message_timeout;
        }
    }

    /// Advances the tick schedule past the ticks that fell into quiet time, which the simulator has
    /// skipped.
    pub(crate) fn pass_idle_ticks(&mut self, timeout: Span, now: Instant) {
        if let Some((due, _)) = self.next_tick.as_mut().filter(|(due, _)| *due < now) {
            *due += timeout * now.since(*due).as_nanos().div_ceil(timeout.as_nanos());
        }
    }

    /// Whether the broker has confirmed these offsets, or later ones, as durable.
    pub(crate) fn is_committed(&self, positions: &[(Partition, u64)]) -> bool {
        let is_covered = |&(partition, next): &(Partition, u64)| {
            self.committed.iter().any(|&(other, committed)| other == partition && committed >= next)
        };
        positions.iter().all(is_covered)
    }

    /// Called when a record has failed. A planted bug treats an already committed record as done.
    pub(crate) fn on_record_failed(&mut self, task: TaskId, root: Root, env: &mut Env) {
        let next = [(root.partition(), root.offset() + 1)];
        if self.is_committed(&next) && env.cx.bug(bugs::COMMITTED_NOT_RETRIED) {
            self.pending.finish(root);
            let event = AckingEvent::Acked { task, generation: env.generation, root };
            env.cx.observe(Observation::Acking(event));
        }
    }

    /// Whether the current fetch is for failed records.
    pub(crate) fn is_replaying(&self) -> bool {
        self.is_replaying
    }

    /// Returns the positions to fetch next and the number of records from each, or `None` if the
    /// pending limit is reached. Failed records come before new ones. The positions are empty if
    /// the task consumes a shared queue, because the queue then picks the records.
    pub(crate) fn next_fetch(
        &mut self,
        positions: &[Root],
        env: &mut Env,
    ) -> Option<(Vec<Root>, u32)> {
        let settings = env.cluster.recovery.acking()?;
        let (max_pending, fetch_limit) =
            (settings.max_pending as usize, env.cluster.flow.fetch as usize);
        let in_flight = self.pending.in_flight_count();
        let awaiting_replay = self.pending.replay_queue().len();
        let mut room = max_pending.saturating_sub(in_flight).min(fetch_limit);
        if room < fetch_limit && env.cx.bug(bugs::PENDING_UNLIMITED) {
            room = fetch_limit;
        }
        if positions.is_empty() {
            return (room > 0).then_some((Vec::new(), room as u32));
        }
        (self.is_replaying, self.max_ranges) = (awaiting_replay > 0, None);
        if self.is_replaying
            && in_flight + awaiting_replay >= max_pending
            && env.cx.bug(bugs::CAP_BLOCKS_RETRIES)
        {
            return None;
        }
        if self.is_replaying {
            let from: Vec<Root> = self.pending.replay_queue().take(room).collect();
            return (!from.is_empty()).then_some((from, 1));
        }
        if room >= positions.len() {
            return Some((positions.to_vec(), (room / positions.len()) as u32));
        }
        // The pending limit does not allow one record per partition, so rotate among the
        // partitions. All are still fetched, because otherwise an empty one would block the others.
        self.max_ranges = Some(room);
        self.first_partition = (self.first_partition + 1) % positions.len();
        let rotated = positions.iter().cycle().skip(self.first_partition);
        (room > 0).then(|| (rotated.take(positions.len()).copied().collect(), 1))
    }
}

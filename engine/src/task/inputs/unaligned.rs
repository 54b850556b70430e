//! Unaligned checkpoints on the receiving side: a task queues all input and executes it batch by
//! batch.
//!
//! Follows Flink's unaligned checkpoints (FLIP-76). A barrier is noticed on arrival, even if data
//! of its channel is queued. The first overtaking barrier triggers the task's snapshot. For each
//! channel, the snapshot includes all unexecuted data that precedes the barrier, even if it arrives
//! later. Restored in-flight data is queued like any other, so the next checkpoint persists the
//! remainder.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, Generation};
use stormglass_cluster::message::Data;
use stormglass_cluster::model::checkpoint::{Barrier, BarrierAlignment};
use stormglass_cluster::model::snapshot::in_flight::InFlight;
use stormglass_cluster::observation::CheckpointStep;
use stormglass_cluster::probes::Probe;
use stormglass_sim::time::{Instant, Span};

use super::Inputs;
use crate::task::bugs;
use crate::task::links::Env;

/// Generation that marks in-flight data restored from a checkpoint.
const RESTORED: Generation = Generation(0);

/// A checkpoint that may become unaligned, and for which a barrier has arrived.
#[derive(Clone, Debug)]
pub(crate) struct UnalignedCheckpoint {
    /// First barrier that arrived.
    barrier: Barrier,
    /// Number of channels that have delivered the barrier.
    arrived: usize,
    stage: Stage,
}

#[derive(Clone, Debug)]
enum Stage {
    /// Barriers wait behind data. Contains the elapsed time if an alignment timeout applies.
    Aligning(Option<CheckpointAge>),
    /// Barriers overtake data: the task must take its snapshot.
    Due,
    /// The snapshot is taken, and in-flight data is collected until all barriers have arrived.
    Collecting(Vec<InFlight>),
}

/// Age of a checkpoint, for the alignment timeout.
#[derive(Clone, Copy, Debug)]
struct CheckpointAge {
    /// Arrival time of the first barrier, on this process's clock.
    since: Instant,
    /// Age of the checkpoint at that time.
    elapsed: Span,
}

/// Progress of collecting a checkpoint's in-flight data.
pub(crate) enum InFlightCollection {
    /// All barriers have arrived. Contains the data that preceded them.
    Complete(Vec<InFlight>),
    /// Some barriers have not arrived.
    Waiting,
    Aborted,
}

impl UnalignedCheckpoint {
    pub(crate) fn checkpoint(&self) -> CheckpointId {
        self.barrier.checkpoint
    }
}

impl Inputs {
    /// Queues in-flight data from the restored checkpoint. Returns false if its channel does not
    /// exist.
    #[must_use]
    pub(crate) fn restore_in_flight(&mut self, in_flight: InFlight, env: &Env) -> bool {
        let InFlight { from, to, batch } = in_flight;
        let channel = self.channel_from.get(usize::from(from.0).wrapping_sub(1));
        if to != self.task || channel.is_none_or(|at| *at == super::NO_CHANNEL) {
            return false;
        }
        let (lane, credits) = (env.data_lane(to), Vec::new());
        let data = Data { generation: RESTORED, from, to, batch, barrier: None, credits, lane };
        self.enqueue(Arc::new(data));
        true
    }

    /// Queues an arriving batch, and handles its barrier, if any.
    pub(crate) fn receive_unaligned(&mut self, data: Arc<Data>, env: &mut Env) {
        let at = self.channel_index(data.from);
        let (from, to, barrier) = (data.from, data.to, data.barrier);
        let delivered = self.channels[at].barrier.map(|(checkpoint, _)| checkpoint);
        // After the snapshot, data on a channel that has not delivered its barrier yet still
        // belongs to the checkpoint.
        if let Some(pending) = &mut self.unaligned
            && let Stage::Collecting(pieces) = &mut pending.stage
            && delivered != Some(pending.barrier.checkpoint)
            && !data.batch.is_empty()
        {
            pieces.push(InFlight { from, to, batch: data.batch.clone() });
        }
        let overtakes =
            barrier.is_some_and(|barrier| barrier.alignment == BarrierAlignment::Unaligned);
        if !data.batch.is_empty() || !overtakes {
            self.enqueue(data);
        }
        if let Some(barrier) = barrier {
            self.on_unaligned_barrier(at, barrier, env);
        }
    }

    /// Handles a barrier that arrived on the channel with this index.
    fn on_unaligned_barrier(&mut self, channel: usize, barrier: Barrier, env: &mut Env) {
        let Barrier { checkpoint, alignment, .. } = barrier;
        let newest = self.unaligned.as_ref().map(UnalignedCheckpoint::checkpoint);
        let is_new = newest != Some(checkpoint);
        let is_finished = checkpoint <= self.last_finished || self.aborted.contains(&checkpoint);
        if is_new && (is_finished || newest.is_some_and(|newest| newest > checkpoint)) {
            env.cx.probe(Probe::LateBarrier);
            self.on_late_barrier(channel, newest, env);
            return;
        }
        if is_new {
            if let Some(older) = newest {
                env.cx.probe(Probe::BarrierOvertook);
                self.finish_checkpoint(older);
            }
            if self.queue.iter().any(|(_, data)| data.generation == RESTORED) {
                env.cx.probe(Probe::BarrierWhileRefilled);
            }
            let stage = Stage::Aligning(match alignment {
                BarrierAlignment::Timed(elapsed) => {
                    Some(CheckpointAge { since: env.cx.now(), elapsed })
                }
                BarrierAlignment::Aligned | BarrierAlignment::Unaligned => None,
            });
            self.unaligned = Some(UnalignedCheckpoint { barrier, arrived: 0, stage });
        }
        self.channels[channel].barrier = Some((checkpoint, self.next_sequence));
        let newest = self.unaligned.as_mut().expect("it is this one");
        newest.arrived += 1;
        if alignment == BarrierAlignment::Unaligned && matches!(newest.stage, Stage::Aligning(_)) {
            newest.stage = Stage::Due;
        }
    }

    /// Ignores a barrier of a checkpoint that is taken, aborted or obsolete, except under a planted
    /// bug.
    fn on_late_barrier(&mut self, channel: usize, newest: Option<CheckpointId>, env: &mut Env) {
        let Some(newest) = newest else { return };
        let awaited = self.channels[channel].barrier.is_none_or(|(seen, _)| seen != newest);
        if awaited && env.cx.bug(bugs::LATE_BARRIER_ENDS_PERSISTING) {
            self.channels[channel].barrier = Some((newest, self.next_sequence));
        }
    }

    /// Returns the barrier for which the task must take its snapshot now, ahead of queued data.
    pub(crate) fn due_barrier(&self) -> Option<Barrier> {
        let newest = self.unaligned.as_ref()?;
        matches!(newest.stage, Stage::Due).then_some(newest.barrier)
    }

    /// Returns the checkpoint being aligned, and the time at which its alignment times out.
    pub(crate) fn alignment_deadline(&self, timeout: Span) -> Option<(CheckpointId, Instant)> {
        let newest = self.unaligned.as_ref()?;
        let Stage::Aligning(Some(CheckpointAge { since, elapsed })) = newest.stage else {
            return None;
        };
        let left = if elapsed < timeout { timeout - elapsed } else { Span::ZERO };
        Some((newest.checkpoint(), since + left))
    }

    /// Switches a checkpoint to unaligned after its timeout. Returns `None` if it is not being
    /// aligned here.
    pub(crate) fn time_out_alignment(&mut self, checkpoint: CheckpointId) -> Option<Barrier> {
        let is_aligning = |unaligned: &&mut UnalignedCheckpoint| {
            unaligned.checkpoint() == checkpoint && matches!(unaligned.stage, Stage::Aligning(_))
        };
        let newest = self.unaligned.as_mut().filter(is_aligning)?;
        newest.stage = Stage::Due;
        Some(newest.barrier)
    }

    /// Returns the alignment with which to forward the barrier of the checkpoint being aligned.
    pub(crate) fn pace(&self, now: Instant) -> BarrierAlignment {
        match self.unaligned.as_ref().map(|newest| &newest.stage) {
            Some(Stage::Aligning(Some(wait))) => {
                BarrierAlignment::Timed(wait.elapsed + now.since(wait.since))
            }
            _ => BarrierAlignment::Aligned,
        }
    }

    /// Starts collecting for the due checkpoint, and returns the queued data that precedes its
    /// barriers.
    pub(crate) fn snapshot_in_flight(&mut self, env: &mut Env) -> Vec<InFlight> {
        let Some(Barrier { checkpoint, .. }) = self.due_barrier() else { return Vec::new() };
        assert!(checkpoint > self.last_finished, "a task takes its snapshots in order");
        assert!(!self.aborted.contains(&checkpoint), "an aborted checkpoint gets no snapshot");
        let precedes_barrier = |(number, data): &&(u64, Arc<Data>)| {
            let barrier = self.channels[self.channel_index(data.from)].barrier;
            let delivered = barrier.filter(|(seen, _)| *seen == checkpoint);
            delivered.is_none_or(|(_, sequence)| *number < sequence) && !data.batch.is_empty()
        };
        let mut pieces = Vec::new();
        for (_, data) in self.queue.iter().filter(precedes_barrier) {
            if !env.cx.bug(bugs::IN_FLIGHT_NOT_PERSISTED) {
                let (from, to, batch) = (data.from, data.to, data.batch.clone());
                pieces.push(InFlight { from, to, batch });
            }
        }
        // `finish_checkpoint` would drop the entry, which is still needed for collecting.
        let mut newest = self.unaligned.take();
        self.finish_checkpoint(checkpoint);
        if let Some(newest) = &mut newest {
            newest.stage = Stage::Collecting(Vec::new());
            if newest.arrived < self.channels.len() {
                env.observe_step(CheckpointStep::Aligning, self.task, checkpoint);
            }
        }
        self.unaligned = newest;
        pieces
    }

    /// Takes the data that arrived between the task's snapshot and the last barriers, once all have
    /// arrived.
    pub(crate) fn take_collected(&mut self, checkpoint: CheckpointId) -> InFlightCollection {
        let Some(newest) = &mut self.unaligned else { return InFlightCollection::Aborted };
        match &mut newest.stage {
            Stage::Collecting(pieces) if newest.barrier.checkpoint == checkpoint => {
                if newest.arrived < self.channels.len() {
                    return InFlightCollection::Waiting;
                }
                let pieces = core::mem::take(pieces);
                self.unaligned = None;
                InFlightCollection::Complete(pieces)
            }
            _ => InFlightCollection::Aborted,
        }
    }

    /// Dequeues the first batch whose channel is not blocked.
    pub(crate) fn next(&mut self, env: &mut Env) -> Option<Arc<Data>> {
        let ready =
            |(_, data): &(u64, Arc<Data>)| !self.channels[self.channel_index(data.from)].is_blocked;
        let at = self.queue.iter().position(ready)?;
        // Planted bug: new data is executed before restored in-flight data.
        let is_new_data = |entry: &(u64, Arc<Data>)| entry.1.generation != RESTORED && ready(entry);
        let newer = self.queue.iter().position(is_new_data).filter(|newer| *newer > at);
        let at = newer.filter(|_| env.cx.bug(bugs::IN_FLIGHT_BEHIND)).unwrap_or(at);
        self.take(at, env).map(|(_, data)| data)
    }

    /// Whether any queued batch is on an unblocked channel.
    #[inline]
    pub(crate) fn has_next(&self) -> bool {
        let is_open = |from| !self.channels[self.channel_index(from)].is_blocked;
        (0..self.queue.len()).any(|at| is_open(self.queue[at].1.from))
    }
}

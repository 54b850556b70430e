//! Unaligned checkpoints on the sending side: barriers overtake batches that wait for credit.
//!
//! Each channel's queue is copied into the checkpoint and stays queued. The barrier needs no credit
//! and is sent immediately. A restore refills the queue, which is sent before any new data.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::tuple::Batch;
use stormglass_cluster::message::Data;
use stormglass_cluster::model::checkpoint::{Barrier, BarrierAlignment};
use stormglass_cluster::model::snapshot::in_flight::InFlight;
use stormglass_cluster::observation::CheckpointStep;
use stormglass_cluster::probes::Probe;
use stormglass_sim::time::{Instant, Span};

use super::{Channel, NO_CHANNEL, Outbox};
use crate::task::bugs;
use crate::task::links::{Env, TaskLocation};

impl Outbox {
    /// Sends a barrier on every channel ahead of its queue, and returns the overtaken data.
    pub(crate) fn overtake(&mut self, barrier: Barrier, env: &mut Env) -> Vec<InFlight> {
        let mut overtaken = Vec::new();
        for at in 0..self.channels.len() {
            let has_open_batch = !self.channels[at].open.is_empty();
            if has_open_batch && !env.cx.bug(bugs::OPEN_BATCH_LEFT_BEHIND) {
                self.dispatch(at, None, env);
            }
            let channel = &mut self.channels[at];
            channel.persist(channel.queue.len(), &mut overtaken, env);
            channel.send_ahead(self.task, barrier, env);
        }
        self.assert_invariants();
        if !self.channels.is_empty() {
            env.observe_step(CheckpointStep::BarrierSent, self.task, barrier.checkpoint);
        }
        self.cancel_flush(env);
        overtaken
    }

    /// Handles an alignment timeout: sends the checkpoint's queued barriers ahead of the data
    /// before them, and returns that data.
    pub(crate) fn overtake_queued(
        &mut self,
        checkpoint: CheckpointId,
        env: &mut Env,
    ) -> Vec<InFlight> {
        let mut overtaken = Vec::new();
        for channel in &mut self.channels {
            let Some(at) = channel.barrier_index(checkpoint) else { continue };
            channel.persist(at + 1, &mut overtaken, env);
            let barrier = Arc::make_mut(&mut channel.queue[at]).barrier.take();
            if let Some(barrier) = barrier {
                channel.send_ahead(self.task, barrier, env);
            }
        }
        self.assert_invariants();
        overtaken
    }

    /// Whether a barrier of this checkpoint with an alignment timeout is queued behind data.
    pub(crate) fn has_queued_barrier(&self, checkpoint: CheckpointId) -> bool {
        self.channels.iter().any(|channel| channel.barrier_index(checkpoint).is_some())
    }

    /// Returns the time at which a queued barrier of this checkpoint times out.
    pub(crate) fn alignment_deadline(
        &self,
        checkpoint: CheckpointId,
        timeout: Span,
    ) -> Option<Instant> {
        let waiting = self.channels.iter().find_map(|channel| {
            let at = channel.barrier_index(checkpoint)?;
            channel.queue[at].barrier
        })?;
        let BarrierAlignment::Timed(elapsed) = waiting.alignment else { return None };
        let left = if elapsed < timeout { timeout - elapsed } else { Span::ZERO };
        Some(self.barrier_at + left)
    }

    /// Queues in-flight data from the restored checkpoint. Returns false if its channel does not
    /// exist.
    #[must_use]
    pub(crate) fn restore_in_flight(&mut self, in_flight: InFlight, env: &Env) -> bool {
        let InFlight { from, to, batch } = in_flight;
        let at =
            self.channel_to.get(usize::from(to.0).wrapping_sub(1)).copied().unwrap_or(NO_CHANNEL);
        if from != self.task || at == NO_CHANNEL {
            return false;
        }
        assert_eq!(self.open_batches, 0, "restored data precedes all new tuples");
        let channel = &mut self.channels[usize::from(at)];
        self.stalled_channels += u16::from(channel.queue.is_empty());
        let (generation, lane, credits) = (env.generation, env.data_lane(to), Vec::new());
        let data = Data { generation, from, to, batch, barrier: None, credits, lane };
        channel.queue.push_back(Arc::new(data));
        true
    }

    /// Sends the restored data for which there is credit. May be called on the main thread.
    pub(crate) fn send_restored(&mut self, env: &mut Env) {
        let has_local_data = |channel: &Channel| {
            channel.is_stalled() && env.location(channel.to) == TaskLocation::Local
        };
        if self.channels.iter().any(has_local_data) {
            // Posted messages keep their order only within a thread. Wait for the task's thread and
            // hold it until the data is sent, so that the data and a barrier cannot overtake each
            // other.
            let lane = env.lane(self.task);
            env.cx.spend(lane, Span::ZERO);
        }
        self.resume(env);
    }
}

/// Adds the time that a batch has waited for credit to the age of its barrier.
pub(crate) fn add_barrier_age(data: &mut Arc<Data>, waited: Span) {
    if let Some(Barrier { alignment: BarrierAlignment::Timed(age), .. }) = data.barrier
        && let Some(barrier) = &mut Arc::make_mut(data).barrier
    {
        barrier.alignment = BarrierAlignment::Timed(age + waited);
    }
}

impl Channel {
    /// Returns the queue index of this checkpoint's barrier, if it has an alignment timeout.
    fn barrier_index(&self, checkpoint: CheckpointId) -> Option<usize> {
        self.queue.iter().position(|data| {
            data.barrier.is_some_and(|barrier| {
                barrier.checkpoint == checkpoint
                    && matches!(barrier.alignment, BarrierAlignment::Timed(_))
            })
        })
    }

    /// Copies the first `batches` batches of the queue into the checkpoint's in-flight data.
    fn persist(&self, batches: usize, into: &mut Vec<InFlight>, env: &mut Env) {
        let waiting = self.queue.iter().take(batches).filter(|data| !data.batch.is_empty());
        let before = into.len();
        into.extend(waiting.map(|data| {
            let (from, to, batch) = (data.from, data.to, data.batch.clone());
            InFlight { from, to, batch }
        }));
        if into.len() > before {
            env.cx.probe(Probe::BarrierOvertookData);
        }
    }

    /// Sends a barrier ahead of the queue.
    fn send_ahead(&mut self, from: TaskId, barrier: Barrier, env: &mut Env) {
        let (to, generation, lane) = (self.to, env.generation, env.data_lane(self.to));
        let credits = match env.location(to) {
            TaskLocation::Peer(peer) => {
                core::mem::take(&mut env.links.peers[usize::from(peer)].pending_credits)
            }
            TaskLocation::Local => Vec::new(),
        };
        let barrier = Some(Barrier { alignment: BarrierAlignment::Unaligned, ..barrier });
        let batch = Batch::default();
        self.send(Arc::new(Data { generation, from, to, batch, barrier, credits, lane }), env);
    }
}

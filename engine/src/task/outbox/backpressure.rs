//! Credit-based flow control, as in Flink. A batch waits until its receiver has granted credit,
//! and a task with a waiting batch takes no input. The receiver's half is in `task::inputs`.
//!
//! A queued batch can also be *held*: it waits for the task's asynchronous calls to complete. A
//! channel is *stalled* only by batches that are not held. The task is *firing* while the CPU time
//! of its fired timers is still being spent.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::grouping::FULL_LOAD;
use stormglass_api::ids::TaskId;
use stormglass_api::tuple::Batch;
use stormglass_cluster::message::{Data, Message};
use stormglass_cluster::model::checkpoint::Barrier;
use stormglass_cluster::observation::wait::Wait;
use stormglass_cluster::probes::Probe;

use super::unaligned::add_barrier_age;
use super::{Channel, Outbox};
use crate::task::bugs;
use crate::task::links::{Env, TaskLocation};

impl Outbox {
    /// Sends a batch to its task or topic, or queues it until there is credit.
    pub(super) fn send(
        &mut self,
        channel_index: usize,
        batch: Batch,
        barrier: Option<Barrier>,
        env: &mut Env,
    ) {
        let (generation, from) = (env.generation, self.task);
        let channel = &mut self.channels[channel_index];
        let (to, lane) = (channel.to, env.data_lane(channel.to));
        if let Some(sent) = &mut self.topic_output {
            assert!(barrier.is_none(), "topics carry no barriers");
            let credits = Vec::new();
            sent.push(Arc::new(Data { generation, from, to, batch, barrier, credits, lane }));
            return;
        }
        let starved = channel.credit <= 0 && !batch.is_empty();
        let held_until = self.calls.last_end().or(channel.held.back().copied());
        let waits =
            starved || held_until.is_some() || !channel.queue.is_empty() || self.firing_timers > 0;
        // Never piggyback credits on a batch that waits for credit: two workers could deadlock.
        let credits = match env.location(to) {
            TaskLocation::Peer(peer) if !waits || withholds_credits(peer, env) => {
                core::mem::take(&mut env.links.peers[usize::from(peer)].pending_credits)
            }
            _ => Vec::new(),
        };
        let data = channel.share(Data { generation, from, to, batch, barrier, credits, lane });
        if let Some(end) = held_until {
            channel.held.push_back(end);
            return channel.queue.push_back(data);
        }
        if waits {
            env.cx.probe(Probe::CreditExhausted);
            self.stalled_channels += u16::from(channel.queue.is_empty());
            channel.has_stalled = true;
            return channel.queue.push_back(data);
        }
        channel.send(data, env);
    }

    /// Adds credit to a channel. Returns whether queued batches can now be sent.
    pub(crate) fn add_credit(&mut self, to: TaskId, tuples: u32, env: &Env) -> bool {
        let at = self.channel_to[to.index()];
        let channel = &mut self.channels[usize::from(at)];
        channel.credit += i64::from(tuples) + channel.window.on_credit(tuples, env);
        // Check only local channels: a topic uses no credit, and a message from another worker may
        // be forged.
        if self.topic_output.is_none() && env.location(to) == TaskLocation::Local {
            let window = i64::from(channel.window.tuples);
            assert!(channel.credit <= window, "a receiver returns only the credit that was used");
        }
        channel.is_stalled() && channel.credit > 0
    }

    /// Sends the queued batches for which there is credit. Returns whether none waits for it.
    pub(crate) fn resume(&mut self, env: &mut Env) -> bool {
        if self.is_firing() {
            return false;
        }
        for channel in &mut self.channels {
            while let Some(data) = channel.queue.front()
                && channel.is_stalled()
            {
                if channel.credit <= 0 && !data.batch.is_empty() {
                    break;
                }
                let mut data = channel.queue.pop_front().expect("just seen");
                add_barrier_age(&mut data, env.cx.now().since(self.barrier_at));
                channel.send(data, env);
                self.stalled_channels -= u16::from(!channel.is_stalled());
            }
        }
        self.stalled_channels == 0
    }

    /// Whether back-pressure from a channel or a topic prevents the task from taking input.
    pub(crate) fn is_stalled(&self) -> bool {
        self.awaits_credit() || self.is_topic_full || self.is_firing()
    }

    pub(crate) fn wait(&self) -> Option<Wait> {
        let from =
            self.channels.iter().find(|channel| channel.is_stalled()).map(|channel| channel.to);
        (self.awaits_credit() || self.is_topic_full).then_some(Wait::Credit { from })
    }

    /// Whether any channel is waiting for credit.
    pub(crate) fn awaits_credit(&self) -> bool {
        self.stalled_channels > 0 && !self.is_firing()
    }

    /// Sets whether the output topics exert back-pressure, so that the task takes no input.
    pub(crate) fn set_topic_full(&mut self, is_full: bool) {
        self.is_topic_full = is_full;
    }

    /// Returns a lower bound on the tuples queued for each target task. Up to half a window of
    /// executed tuples may not have been credited yet.
    pub(crate) fn backlogs(&self) -> impl Iterator<Item = (TaskId, u64)> {
        self.channels.iter().map(|channel| {
            let half = i64::from(channel.window.tuples.div_ceil(2));
            (channel.to, (half - channel.credit).max(0) as u64 + channel.starved_tuples() as u64)
        })
    }

    /// Whether a channel lacks the credit to send a whole buffer of its queued tuples.
    pub(crate) fn is_overdrawn(&self) -> bool {
        self.channels.iter().any(|channel| {
            let unsent = (channel.starved_tuples() + channel.open.len()) as i64;
            unsent - channel.credit >= channel.window.buffer_tuples() as i64
        })
    }
}

/// Planted bug: credits for a peer are piggybacked on a batch that waits for credit.
fn withholds_credits(peer: u16, env: &mut Env) -> bool {
    let has_credits = !env.links.peers[usize::from(peer)].pending_credits.is_empty();
    has_credits && env.cx.bug(bugs::CREDITS_HELD_BACK)
}

impl Channel {
    /// Moves a message to the heap. An idle channel needs no allocation for its barriers.
    #[inline]
    fn share(&mut self, data: Data) -> Arc<Data> {
        if !data.batch.is_empty() {
            return Arc::new(data);
        }
        if let Some(last) = &mut self.last_empty
            && let Some(unshared) = Arc::get_mut(last)
        {
            *unshared = data;
            return Arc::clone(last);
        }
        Arc::clone(self.last_empty.insert(Arc::new(data)))
    }

    /// Whether a queued batch is waiting for credit, as opposed to being held.
    pub(super) fn is_stalled(&self) -> bool {
        self.queue.len() > self.held.len()
    }

    /// Returns the number of queued tuples that wait only for credit.
    #[inline]
    fn starved_tuples(&self) -> usize {
        let starved = 0..self.queue.len().saturating_sub(self.held.len());
        starved.map(|at| self.queue[at].batch.len()).sum()
    }

    /// Returns the target's load, up to [`FULL_LOAD`]: the fraction of the credit window that it
    /// withholds. The first half does not count, because an idle target returns credit in portions.
    /// A target that has stalled the sender is fully loaded, even if it has granted credit since.
    pub(super) fn load(&self) -> u32 {
        if self.has_stalled {
            return FULL_LOAD;
        }
        let (window, half) = (i64::from(self.window.tuples), i64::from(self.window.tuples / 2));
        let withheld = (window - self.credit - half).clamp(0, window - half);
        (withheld * i64::from(FULL_LOAD) / (window - half).max(1)) as u32
    }

    pub(super) fn send(&mut self, data: Arc<Data>, env: &mut Env) {
        assert!(self.credit > 0 || data.batch.is_empty(), "no tuple is sent without credit");
        self.credit -= data.batch.len() as i64;
        match env.location(data.to) {
            TaskLocation::Local => env.cx.post(data.lane, Message::Data(data)),
            TaskLocation::Peer(peer) => env.send(peer, data.from, Message::Data(data)),
        }
    }
}

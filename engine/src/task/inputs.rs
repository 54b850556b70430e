//! The receiving side of a task: order, alignment, credits.
//!
//! Rules of alignment after Flink (SEMANTICS 1.6): a channel is blocked after its barrier; the task
//! takes its part when every channel has delivered the barrier; a barrier of a newer checkpoint
//! gives the older one up; a barrier of an obsolete one is ignored. At-least-once blocks nothing
//! and counts the barriers of several checkpoints side by side. Where barriers may overtake data,
//! `unaligned` has what is different.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::sorted::SortedSet;

use super::links::{Env, Place};
use crate::api::stream::writes_to;
use crate::api::topology::{Component, Topology};
use crate::message::{Credit, Data, Message};
use crate::model::checkpoint::Barriers;
use crate::model::ids::{CheckpointId, TaskId};
use crate::names::{Probe, Site};
use crate::observation::CheckpointStep;
use crate::planted::PlantedBug;

pub(crate) mod unaligned;

use unaligned::Overtaking;

const NONE: u16 = u16::MAX;
/// How many checkpoints that were given up are remembered. The coordinator has far fewer under way.
const MOST_ABORTED: usize = 128;

/// The receiving side of one task for one attempt.
#[derive(Clone, Debug)]
pub(crate) struct Inputs {
    task: TaskId,
    channels: Vec<Channel>,
    /// The channel from each task from 1 on.
    channel_from: Vec<u16>,
    /// Batches that are not executed yet, in order of arrival, each with its number.
    waiting: VecDeque<(u64, Arc<Data>)>,
    /// How many batches were ever kept.
    kept: u64,
    /// Bytes that wait.
    bytes: u64,
    /// The memory that is reserved for them, because they wait for a barrier.
    reserved: u64,
    /// Where barriers may overtake data: the newest checkpoint of which one has arrived.
    newest: Option<Overtaking>,
    aligning: Option<Aligning>,
    /// At-least-once: checkpoints whose barriers are being counted, ascending.
    tracked: Vec<Aligning>,
    /// The newest checkpoint that is taken or obsolete.
    settled: CheckpointId,
    /// Newer ones that were given up before the task took part: their barriers may still come.
    aborted: SortedSet<CheckpointId>,
}

#[derive(Clone, Debug)]
struct Channel {
    from: TaskId,
    blocked: bool,
    /// Where barriers may overtake data: the newest one that arrived, and how many batches had
    /// been kept before it.
    barrier: Option<(CheckpointId, u64)>,
    /// Tuples executed but not yet granted again.
    owed: u32,
    /// All that comes over it is written to the task's state by another component.
    writes: bool,
}

#[derive(Clone, Copy, Debug)]
struct Aligning {
    checkpoint: CheckpointId,
    arrived: usize,
}

impl Inputs {
    pub(crate) fn new(topology: &Topology, component: &Component, task: TaskId) -> Self {
        let mut channels = Vec::new();
        let mut channel_from = alloc::vec![NONE; usize::from(topology.tasks())];
        for input in &component.inputs {
            let emitter = topology.component(input.from);
            let of_it = component.inputs.iter().filter(|other| other.from == input.from);
            let writes = writes_to(&component.name);
            let mut streams = of_it.map(|of| &emitter.streams[usize::from(of.stream.0)]);
            let writes = streams.all(|stream| stream.name == writes);
            for from in emitter.tasks() {
                let slot = &mut channel_from[usize::from(from.0) - 1];
                if *slot == NONE {
                    *slot = channels.len() as u16;
                    channels.push(Channel { from, blocked: false, barrier: None, owed: 0, writes });
                }
            }
        }
        Inputs {
            task,
            channels,
            channel_from,
            waiting: VecDeque::new(),
            kept: 0,
            bytes: 0,
            reserved: 0,
            newest: None,
            aligning: None,
            tracked: Vec::new(),
            settled: CheckpointId(0),
            aborted: SortedSet::new(),
        }
    }

    /// Whether tuples have arrived that are not executed, for whatever reason.
    pub(crate) fn has_tuples(&self) -> bool {
        self.waiting.iter().any(|(_, data)| !data.batch.is_empty())
    }

    fn at(&self, from: TaskId) -> usize {
        usize::from(self.channel_from[usize::from(from.0) - 1])
    }

    /// A batch arrived. Returned if it may be executed at once, kept otherwise.
    pub(crate) fn arrive(
        &mut self,
        data: Arc<Data>,
        stalled: bool,
        env: &mut Env,
    ) -> Option<Arc<Data>> {
        let blocked = self.channels[self.at(data.from)].blocked;
        // It may not pass what waits and is not blocked.
        if !blocked && !stalled && !self.has_next() {
            return Some(data);
        }
        if blocked {
            env.cx.probe(Probe::AlignmentBlocked);
        }
        self.push(data);
        None
    }

    /// The batches that wait, from this number on.
    pub(crate) fn waiting_from(&self, number: u64) -> impl Iterator<Item = (u64, &Arc<Data>)> {
        let later = self.waiting.iter().filter(move |(of, _)| *of >= number);
        later.map(|(number, data)| (*number, data))
    }

    /// A batch that waits, with its number.
    pub(crate) fn waiting_at(&self, at: usize) -> Option<(u64, &Data)> {
        self.waiting.get(at).map(|(number, data)| (*number, &**data))
    }

    /// The first batch that may be executed and is ready, as this says of its number. It does not
    /// overtake another one of its channel, unless a planted bug lets it.
    pub(crate) fn ready_at(
        &self,
        is_ready: impl Fn(u64) -> bool,
        overtakes: bool,
    ) -> Option<usize> {
        let mut passed = alloc::vec![false; self.channels.len()];
        self.waiting.iter().position(|(number, data)| {
            let at = self.at(data.from);
            let behind = core::mem::replace(&mut passed[at], true) && !overtakes;
            !behind && !self.channels[at].blocked && is_ready(*number)
        })
    }

    /// Takes a batch that waits, with its number.
    pub(crate) fn take(&mut self, at: usize, env: &mut Env) -> Option<(u64, Arc<Data>)> {
        let number = self.waiting.get(at)?.0;
        Some((number, self.remove(at, env)?))
    }

    /// A batch arrived that the task takes when it is told.
    pub(crate) fn keep_waiting(&mut self, data: Arc<Data>) {
        self.push(data);
    }

    fn push(&mut self, data: Arc<Data>) {
        self.bytes += data.batch.size();
        self.waiting.push_back((self.kept, data));
        self.kept += 1;
    }

    /// Asks for the memory of what waits, if that is for a barrier. The checkpoint that has to be
    /// given up for it if it is refused: what is executed needs no memory.
    pub(crate) fn crowded(&mut self, env: &mut Env) -> Option<CheckpointId> {
        let checkpoint = self.aligning?.checkpoint;
        let bytes = self.bytes;
        if bytes > self.reserved && !env.reserve(Site::InputBuffers, self.task, bytes) {
            return Some(checkpoint);
        }
        self.reserved = self.reserved.max(bytes);
        None
    }

    /// Nothing waits for a barrier any more.
    fn release(&mut self, env: &mut Env) {
        if core::mem::take(&mut self.reserved) > 0 {
            env.reserve(Site::InputBuffers, self.task, 0);
        }
    }

    fn remove(&mut self, at: usize, env: &mut Env) -> Option<Arc<Data>> {
        let (_, data) = self.waiting.remove(at)?;
        self.bytes -= data.batch.size();
        if self.waiting.is_empty() {
            self.release(env);
        }
        Some(data)
    }

    /// A batch was executed: its tuples become credit again, in portions. One that a restore put
    /// back used none: it came on a channel of an older generation.
    pub(crate) fn executed(&mut self, data: &Data, env: &mut Env) {
        if data.generation != env.generation {
            return;
        }
        let at = self.at(data.from);
        let channel = &mut self.channels[at];
        channel.owed += data.batch.len() as u32;
        let window = env.cluster.flow.credits;
        if channel.owed == 0 || channel.owed < window / 4 {
            return;
        }
        let (from, to) = (channel.from, self.task);
        let credit = Credit { generation: env.generation, from, to, tuples: channel.owed };
        match env.place(from) {
            Place::Here => {
                env.cx.post(stormglass_sim::node::Lane(0), Message::Credit(Arc::new([credit])));
            }
            Place::Peer(peer) => {
                let link = &mut env.links.peers[usize::from(peer)];
                link.riding.push(credit);
                // No data took earlier credits along: they cannot wait any longer. Nor can half of
                // the window: together with what is owed below, the emitter could stand still.
                if link.riding.len() > 1 || window < 64 || credit.tuples >= window / 2 {
                    let credits = core::mem::take(&mut link.riding);
                    env.send(peer, self.task, Message::Credit(credits.into()));
                }
            }
        }
        channel.owed = 0;
    }

    /// A barrier follows on a channel. Some if it was the last: the task takes its part now.
    pub(crate) fn barrier(
        &mut self,
        from: TaskId,
        checkpoint: CheckpointId,
        env: &mut Env,
    ) -> Option<CheckpointId> {
        if checkpoint <= self.settled {
            return None;
        }
        if self.aborted.contains(&checkpoint) {
            env.cx.probe(Probe::AbortedBarrier);
            return None;
        }
        if env.cluster.barriers == Barriers::Tracked {
            return self.track(checkpoint);
        }
        match self.aligning {
            Some(aligning) if checkpoint < aligning.checkpoint => return None,
            Some(aligning) if checkpoint > aligning.checkpoint => {
                env.cx.probe(Probe::BarrierOvertook);
                self.settle(aligning.checkpoint);
            }
            _ => {}
        }
        let at = self.at(from);
        let passes = self.channels[at].writes && env.cx.bug(PlantedBug::WritesPassBarriers);
        self.channels[at].blocked = !passes;
        let aligning = self.aligning.get_or_insert(Aligning { checkpoint, arrived: 0 });
        aligning.arrived += 1;
        let arrived = aligning.arrived;
        assert!(arrived <= self.channels.len(), "one barrier a channel");
        if arrived == 1 && self.channels.len() > 1 {
            env.stepped(CheckpointStep::Aligning, self.task, checkpoint);
        }
        (arrived == self.channels.len()).then_some(checkpoint)
    }

    /// Counts a barrier that blocks nothing. Some if it was the last (Flink's
    /// `CheckpointBarrierTracker`).
    fn track(&mut self, checkpoint: CheckpointId) -> Option<CheckpointId> {
        let found = self.tracked.binary_search_by_key(&checkpoint, |of| of.checkpoint);
        let at = found.unwrap_or_else(|at| {
            self.tracked.insert(at, Aligning { checkpoint, arrived: 0 });
            at
        });
        self.tracked[at].arrived += 1;
        (self.tracked[at].arrived == self.channels.len()).then_some(checkpoint)
    }

    /// A checkpoint is taken or obsolete: no channel waits for it any more, nor for older ones.
    pub(crate) fn settle(&mut self, checkpoint: CheckpointId) {
        self.settled = self.settled.max(checkpoint);
        self.aborted.retain(|aborted| *aborted >= self.settled);
        self.tracked.retain(|of| of.checkpoint > checkpoint);
        self.newest.take_if(|of| of.checkpoint() <= checkpoint);
        if self.aligning.is_some_and(|aligning| aligning.checkpoint <= checkpoint) {
            self.unblock();
        }
    }

    /// A checkpoint is given up. Older ones may still be taken.
    pub(crate) fn abort(&mut self, checkpoint: CheckpointId) {
        if checkpoint > self.settled {
            self.aborted.insert(checkpoint);
        }
        if self.aborted.len() > MOST_ABORTED {
            self.aborted.pop_first();
        }
        self.tracked.retain(|of| of.checkpoint != checkpoint);
        self.newest.take_if(|of| of.checkpoint() == checkpoint);
        if self.aligning.is_some_and(|aligning| aligning.checkpoint == checkpoint) {
            self.unblock();
        }
    }

    fn unblock(&mut self) {
        self.aligning = None;
        self.channels.iter_mut().for_each(|channel| channel.blocked = false);
    }
}

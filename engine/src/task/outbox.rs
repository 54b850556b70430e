//! The emitting side of a task: routing and batching.
//!
//! There is one *channel* per receiving task. Tuples collect in its *open batch*, which is sent
//! when it is full, when the flush timer fires, or before a barrier. A channel is *stalled* while a
//! batch waits for credit. With acking, each sent tuple is an *edge* of its record's tuple tree,
//! and the acker tracks the XOR of all edge ids, as in Storm.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::grouping::{Locality, Route, Router, RouterContext};
use stormglass_api::ids::{Child, Root, StreamId, TaskId, Tree};
use stormglass_api::planted::BuggifyPoint;
use stormglass_api::time::task_watermark::WatermarkValve;
use stormglass_api::topology::{Component, ComponentKind};
use stormglass_api::tuple::{Batch, Head, OpenBatch};
use stormglass_api::value::Value;
use stormglass_cluster::message::Data;
use stormglass_cluster::message::acking::Ack;
use stormglass_cluster::model::checkpoint::Barrier;
use stormglass_cluster::observation::{CheckpointStep, Observation};
use stormglass_sim::node::TimerId;
use stormglass_sim::time::{Instant, Span};

use super::links::{Env, TaskLocation, tuples_per_slice};
use super::manual_acks::HeldTuple;
use super::meter::Meter;
use crate::acker::edge_id;
use crate::task::bugs;
use crate::task::timer_tokens::TaskTimer;

mod anchors;
mod backpressure;
mod calls;
mod firing;
mod unaligned;
mod window;

pub(crate) use anchors::EmitOptions;
use calls::PendingCalls;
use window::CreditWindow;

/// Approximate interval at which load-aware routers are updated (Storm's `refreshLoadTimer`).
const LOAD_REFRESH: Span = Span::secs(1);
/// Entry of `channel_to` for a task to which this one does not send.
const NO_CHANNEL: u16 = u16::MAX;

/// The emitting side of one task for one attempt.
///
/// Invariant: `stalled_channels` is the number of channels with a queued batch that is not held.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox {
    task: TaskId,
    routers: Vec<Router>,
    channels: Vec<Channel>,
    /// Index in `channels`, by the receiver's task id minus 1.
    channel_to: Vec<u16>,
    stalled_channels: u16,
    /// Number of channels whose open batch is not empty.
    open_batches: u16,
    /// Whether any channel's open batch is full.
    has_full_batch: bool,
    flush_timer: Option<TimerId>,
    flush_due: Instant,
    /// Time at which the newest barrier was sent or queued.
    barrier_at: Instant,
    /// Time of the next load update; `None` if no router is load-aware.
    next_refresh: Option<Instant>,
    /// Tuple tree of the current input, if acking tracks it.
    tree: Tree,
    /// XOR of the edges emitted for the current input.
    edges: u64,
    /// Acks and failures not yet sent to the ackers.
    acks: Vec<Ack>,
    /// Emitted batches, if output goes to topics instead of tasks.
    topic_output: Option<Vec<Arc<Data>>>,
    /// Whether the output topics exert back-pressure.
    is_topic_full: bool,
    /// Number of fired timers whose CPU time is not spent yet.
    firing_timers: u64,
    /// Whether the last execution fired timers.
    has_timer_results: bool,
    /// Set if a bolt sent its final watermark in an older generation, where it may have been lost.
    /// Tracks only this generation's watermarks, so that the final one is sent again once all input
    /// channels have ended again.
    pub(crate) end_to_repeat: Option<Box<WatermarkValve>>,
    calls: PendingCalls,
    /// Sequence number of the last executed tuple, within this task and generation.
    pub(crate) executed: u64,
    /// Tuples that the bolt has neither acked nor failed, by sequence number.
    pub(crate) unacked: BTreeMap<u64, HeldTuple>,
    joined_trees: anchors::JoinedTrees,
    pub(crate) meter: Meter,
}

#[derive(Clone, Debug, Default)]
struct Channel {
    to: TaskId,
    to_bolt: bool,
    open: OpenBatch,
    batch_size: usize,
    /// Whether the target is slow enough that oversized batches are split, so that it can be
    /// cancelled between them.
    is_slow_target: bool,
    /// Decaying maximum of recent batch lengths, used to size the next batch.
    recent_batch_len: usize,
    window: CreditWindow,
    /// Number of tuples that may still be sent. A batch or a shrinking window can make it negative.
    credit: i64,
    /// Batches that wait for credit or for calls, in order.
    queue: VecDeque<Arc<Data>>,
    /// For the last batches of `queue`: the time at which the asynchronous calls that hold each
    /// batch back complete.
    held: VecDeque<Instant>,
    /// Whether a batch has waited for credit since the last load update.
    has_stalled: bool,
    /// The last message without tuples, whose memory the next one reuses.
    last_empty: Option<Arc<Data>>,
}

impl Outbox {
    pub(crate) fn new(component: &Component, task: TaskId, env: &mut Env) -> Self {
        let Env { cx, links, cluster, generation, locations, .. } = env;
        let (topology, flow, generation, me) =
            (&cluster.topology, &cluster.flow, *generation, cx.me());
        let now = cx.now();
        let locality = |target: TaskId| match locations[target.index()] {
            TaskLocation::Local => Locality::Worker,
            TaskLocation::Peer(peer)
                if links.peers[usize::from(peer)].node.machine == me.machine =>
            {
                Locality::Host
            }
            TaskLocation::Peer(_) => Locality::Rack,
        };
        let mut emitting =
            RouterContext { task, generation, locality: &locality, rng: &mut || cx.random() };
        let mut routers = Vec::new();
        let mut channels: Vec<Channel> = Vec::new();
        let mut channel_to = alloc::vec![NO_CHANNEL; usize::from(topology.tasks())];
        for (subscriber, input) in topology.subscribers(component.id) {
            routers.push(Router::new(topology, subscriber, input, &mut emitting));
            let targets = topology.reachable(task, subscriber, input);
            let window = CreditWindow::new(component, subscriber, targets.len(), flow, now);
            for index in targets {
                let to = TaskId(subscriber.first_task.0 + index);
                let slot = &mut channel_to[to.index()];
                if *slot == NO_CHANNEL {
                    *slot = channels.len() as u16;
                    let batch_size = tuples_per_slice(subscriber.busy_time(), flow.batch) as usize;
                    channels.push(Channel {
                        to,
                        to_bolt: matches!(subscriber.kind, ComponentKind::Bolt(_)),
                        batch_size,
                        is_slow_target: batch_size < flow.batch as usize,
                        window: window.clone(),
                        credit: window.tuples.into(),
                        ..Channel::default()
                    });
                }
            }
        }
        Outbox {
            task,
            next_refresh: routers.iter().any(Router::is_load_aware).then_some(Instant::ZERO),
            routers,
            channels,
            channel_to,
            topic_output: env.cluster.recovery.commit_interval().map(|_| Vec::new()),
            ..Outbox::default()
        }
    }

    /// Assigns subsequent emissions to a tuple tree.
    pub(crate) fn begin_tree(&mut self, tree: Tree) {
        (self.tree, self.edges) = (tree, 0);
    }

    /// Returns the XOR of the edges emitted for the current input.
    pub(crate) fn edges(&self) -> u64 {
        self.edges
    }

    /// Replaces the current tree and its emitted edges, and returns the previous ones.
    pub(crate) fn swap_tree(&mut self, (tree, edges): (Tree, u64)) -> (Tree, u64) {
        let before = (self.tree, self.edges);
        (self.tree, self.edges) = (tree, edges);
        before
    }

    /// Whether current emissions belong to no tuple tree.
    pub(crate) fn is_unanchored(&self) -> bool {
        self.tree == Tree::NONE
    }

    /// Acks the current tuple, if it belongs to a tree.
    #[inline]
    pub(crate) fn ack_executed(&mut self, head: &Head, from: TaskId) {
        if head.tree != Tree::NONE {
            self.ack_with_edges(head, from);
        }
    }

    #[inline(never)]
    fn ack_with_edges(&mut self, head: &Head, from: TaskId) {
        self.ack(head, Some(self.edges_with(head, from)));
    }

    /// Returns the XOR of the current tuple's own edge and the edges emitted for it.
    #[inline]
    pub(crate) fn edges_with(&self, head: &Head, from: TaskId) -> u64 {
        self.edges ^ edge_id(head.root, head.tree, head.child, from, self.task)
    }

    /// Queues an ack with these edges, or a failure if `edges` is `None`.
    pub(crate) fn ack(&mut self, head: &Head, edges: Option<u64>) {
        let Head { root, tree, .. } = *head;
        if tree != Tree::NONE {
            self.acks.push(Ack { root, tree, edges });
        }
    }

    /// Fails all tuples that the bolt has not acked yet.
    pub(crate) fn fail_held(&mut self) {
        for tuple in core::mem::take(&mut self.unacked).into_values() {
            self.ack(&tuple.head, None);
        }
    }

    /// Takes the queued acks and failures.
    pub(crate) fn take_acks(&mut self) -> impl Iterator<Item = Ack> {
        core::mem::take(&mut self.acks).into_iter()
    }

    /// Updates load-aware routers with their targets' loads, if an update is due. Called before a
    /// handler that may emit, so that an idle task needs no timer.
    #[inline]
    pub(crate) fn refresh_loads(&mut self, env: &mut Env) {
        if self.next_refresh.is_some_and(|next| env.cx.now() >= next) {
            self.next_refresh = Some(env.cx.now() + LOAD_REFRESH);
            let Outbox { routers, channels, channel_to, .. } = self;
            let places = env.locations;
            let is_local = |to: TaskId| places[to.index()] == TaskLocation::Local;
            let ignores_local =
                channels.iter().any(|channel| channel.has_stalled && is_local(channel.to))
                    && env.cx.bug(bugs::LOCAL_LOAD_IGNORED);
            let load = |to: TaskId| {
                if ignores_local && is_local(to) {
                    return 0;
                }
                let at = channel_to[to.index()];
                channels[usize::from(at)].load()
            };
            routers.iter_mut().for_each(|router| router.refresh_load(load));
            channels.iter_mut().for_each(|channel| channel.has_stalled = false);
        }
    }

    /// Routes one emission. Targets chosen at random or by load are recorded as observations.
    #[inline(always)]
    pub(crate) fn emit(
        &mut self,
        stream: StreamId,
        root: Root,
        child: Child,
        values: &[Value],
        env: &mut Env,
    ) {
        let (arity, tree) = (values.len() as u16, self.tree);
        for router_index in 0..self.routers.len() {
            let router = &mut self.routers[router_index];
            if router.stream != stream {
                continue;
            }
            if let Some((index, hash)) = router.route_common(values) {
                let (to, child) = (router.target(index), router.common_child(child));
                let head = Head { root, child, hash, stream, arity, tree };
                self.add(self.channel_to[to.index()], head, values);
            } else {
                self.route(
                    router_index,
                    Head { root, child, hash: 0, stream, arity, tree },
                    values,
                    env,
                );
            }
        }
    }

    /// Routes a tuple by the router at this index, with any grouping.
    #[inline(never)]
    fn route(&mut self, router_index: usize, head: Head, values: &[Value], env: &mut Env) {
        match self.routers[router_index].route(values) {
            Route::One(to, hash) => self.add_for(router_index, to, Head { hash, ..head }, values),
            Route::Random(to, index) => {
                self.add_for(router_index, to, head, values);
                let (task, generation, word) = (self.task, env.generation, index.into());
                env.buffer_observation(Observation::Answered { task, generation, word });
            }
            Route::Several(targets) => {
                targets.into_iter().for_each(|to| self.add_for(router_index, to, head, values));
            }
        }
    }

    /// Adds a tuple to the open batch for a task that the router at this index has chosen.
    #[inline(never)]
    fn add_for(&mut self, router: usize, to: TaskId, head: Head, values: &[Value]) {
        let head = Head { child: self.routers[router].child_at(head.child, to), ..head };
        self.add(self.channel_to[to.index()], head, values);
    }

    /// Adds a tuple to the open batch of a channel.
    #[inline(always)]
    fn add(&mut self, channel_index: u16, head: Head, values: &[Value]) {
        if head.tree != Tree::NONE {
            self.add_edge(head.root, head.child, channel_index);
        }
        let channel = &mut self.channels[usize::from(channel_index)];
        if channel.open.is_empty() {
            self.open_batches += 1;
            channel.open_batch(values.len());
        }
        self.has_full_batch |= channel.open.len() + 1 >= channel.batch_size;
        self.meter.count_tuple(head.arity, channel.open.push(head, values));
    }

    /// Adds the edge of a tuple to the current tree. Kept out of line, or the compiler would
    /// compute the edge even for tuples without a tree.
    #[cold]
    fn add_edge(&mut self, root: Root, child: Child, channel: u16) {
        let to = self.channels[usize::from(channel)].to;
        self.edges ^= edge_id(root, self.tree, child, self.task, to);
    }

    pub(crate) fn emit_direct(
        &mut self,
        to: TaskId,
        stream: StreamId,
        root: Root,
        child: Child,
        values: &[Value],
    ) {
        let accepts = |router: &Router| router.stream == stream && router.accepts_direct(to);
        let (arity, tree) = (values.len() as u16, self.tree);
        if let Some(at) = self.routers.iter().position(accepts) {
            self.add_for(at, to, Head { root, child, hash: 0, stream, arity, tree }, values);
        }
    }

    /// Moves the batches emitted to topics into `onto`.
    pub(crate) fn take_topic_output(&mut self, onto: &mut Vec<Arc<Data>>) {
        onto.append(self.topic_output.as_mut().unwrap_or(&mut Vec::new()));
    }

    /// Sends full batches, and sets the flush timer for the others. Called after a handler that may
    /// have emitted.
    pub(crate) fn after_event(&mut self, env: &mut Env) {
        if self.topic_output.is_some() {
            self.has_full_batch = false;
            if self.open_batches > 0 {
                self.flush(env);
            }
            return;
        }
        self.send_results(env);
        if self.has_full_batch {
            self.has_full_batch = false;
            for at in 0..self.channels.len() {
                if self.channels[at].open.len() >= self.channels[at].batch_size {
                    self.dispatch(at, None, env);
                }
            }
        }
        if self.open_batches > 0 && self.flush_timer.is_none() {
            if env.cx.buggify(BuggifyPoint::BatchLeavesEarly) {
                return self.flush(env);
            }
            self.flush_due = env.cx.now() + env.cluster.flow.flush;
            self.flush_timer =
                Some(env.set_timer(self.task, env.cluster.flow.flush, TaskTimer::Flush));
        } else if self.open_batches > 0
            && self.flush_due <= env.cx.now()
            && env.component(self.task).calls.is_some()
        {
            // The flush timer would wait behind the blocking calls of all queued input, whereas
            // Flink flushes from a separate thread.
            self.flush_now(env);
        }
    }

    pub(crate) fn targets(&self) -> impl Iterator<Item = TaskId> {
        self.channels.iter().map(|channel| channel.to)
    }

    /// Sends all open batches. Called when the flush timer fires.
    pub(crate) fn flush(&mut self, env: &mut Env) {
        self.flush_timer = None;
        for at in 0..self.channels.len() {
            if !self.channels[at].open.is_empty() {
                self.dispatch(at, None, env);
            }
        }
        assert_eq!(self.open_batches, 0, "a flush leaves no open batch");
    }

    /// Cancels the flush timer and sends all open batches.
    pub(crate) fn flush_now(&mut self, env: &mut Env) {
        self.cancel_flush(env);
        self.flush(env);
    }

    /// Sends the open batch and then a barrier on every channel.
    pub(crate) fn broadcast_barrier(&mut self, barrier: Barrier, env: &mut Env) {
        self.barrier_at = env.cx.now();
        for at in 0..self.channels.len() {
            self.dispatch(at, Some(barrier), env);
        }
        assert_eq!(self.open_batches, 0, "all earlier tuples precede a barrier");
        self.assert_invariants();
        if !self.channels.is_empty() {
            env.observe_step(CheckpointStep::BarrierSent, self.task, barrier.checkpoint);
        }
        self.cancel_flush(env);
    }

    pub(crate) fn assert_settled(&self, env: &Env) {
        self.assert_invariants();
        assert!(self.acks.is_empty(), "acks are passed on after each event");
        assert!(
            self.topic_output.as_ref().is_none_or(Vec::is_empty),
            "output for topics joins a transaction after each event"
        );
        if self.open_batches > 0 && !env.cx.bug_is_on(bugs::OPEN_BATCH_LEFT_BEHIND) {
            assert!(self.flush_timer.is_some(), "an open batch has a flush timer");
            let has_room = |channel: &Channel| channel.open.len() < channel.batch_size;
            assert!(self.channels.iter().all(has_room), "a full batch waits for no timer");
        }
    }

    #[inline]
    pub(crate) fn assert_has_room(&self) {
        assert!(
            self.stalled_channels == 0 && !self.is_topic_full && self.firing_timers == 0,
            "a bolt executes no input while its output waits"
        );
    }

    fn assert_invariants(&self) {
        let stalled = self.channels.iter().filter(|channel| channel.is_stalled()).count();
        assert_eq!(usize::from(self.stalled_channels), stalled, "stalled channels are counted");
        let open = self.channels.iter().filter(|channel| !channel.open.is_empty()).count();
        assert_eq!(usize::from(self.open_batches), open, "open batches are counted");
    }

    fn cancel_flush(&mut self, env: &mut Env) {
        if let Some(timer) = self.flush_timer.take() {
            env.cx.cancel_timer(timer);
        }
    }

    /// Closes and sends the open batch of a channel, followed by `barrier` if there is one. A batch
    /// that is too large for its target or for a network buffer is split.
    fn dispatch(&mut self, channel_index: usize, barrier: Option<Barrier>, env: &mut Env) {
        let channel = &mut self.channels[channel_index];
        channel.recent_batch_len =
            channel.open.len().max(channel.recent_batch_len - channel.recent_batch_len / 8);
        if channel.open.is_empty() {
            return self.send(channel_index, Batch::default(), barrier, env);
        }
        let mut batch = core::mem::take(&mut channel.open).close(channel.to_bolt);
        self.open_batches -= 1;
        let mut max_len = if channel.is_slow_target { channel.batch_size } else { usize::MAX };
        if env.cluster.flow.buffers.is_some() && self.topic_output.is_none() {
            max_len = max_len.min(channel.window.buffer_tuples());
        }
        if batch.len() > max_len {
            let mut pieces = batch.split(max_len);
            batch = pieces.pop().unwrap_or_default();
            pieces.into_iter().for_each(|piece| self.send(channel_index, piece, None, env));
        }
        self.send(channel_index, batch, barrier, env);
    }
}

impl Channel {
    /// Allocates the next batch.
    #[inline(never)]
    fn open_batch(&mut self, arity: usize) {
        // Room for a quarter more tuples than recent batches had.
        let tuples = (self.recent_batch_len + self.recent_batch_len / 4 + 1).next_multiple_of(4);
        self.open = OpenBatch::with_capacity(tuples, arity);
    }
}

//! The emitting side of a task: routing, batching, credits.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::TimerId;
use stormglass_sim::time::{Instant, Span};

use super::links::{Env, Place, at_once};
use super::manual_acks::HeldTuples;
use super::meter::Meter;
use crate::acker::edge;
use crate::api::topology::{Component, ComponentKind};
use crate::api::tuple::{Batch, Head, OpenBatch};
use crate::api::value::Value;
use crate::grouping::{Emitting, FULL_LOAD, Locality, Route, Router};
use crate::message::acking::Ack;
use crate::message::{Data, Message};
use crate::model::checkpoint::Barrier;
use crate::model::ids::{Child, Generation, Root, StreamId, TaskId, Tree};
use crate::names::Probe;
use crate::observation::{CheckpointStep, Observation};
use crate::planted::{PlantedBug, RareEvent};
use crate::task::timer_tokens;

mod unaligned;

use unaligned::let_last;

/// Load-aware routers hear of loads about this often (Storm's `refreshLoadTimer`).
const LOAD_REFRESH: Span = Span::secs(1);
/// No channel.
const NONE: u16 = u16::MAX;

/// The emitting side of one task for one attempt.
///
/// Invariant: `stalled` is the number of channels whose `queue` is not empty.
#[derive(Clone, Debug)]
pub(crate) struct Outbox {
    task: TaskId,
    generation: Generation,
    routers: Vec<Router>,
    channels: Vec<Channel>,
    /// The channel to each task from 1 on.
    channel_to: Vec<u16>,
    stalled: u16,
    /// Channels with an open batch that is not empty.
    filling: u16,
    /// Channels whose open batch is full.
    full: bool,
    flush_timer: Option<TimerId>,
    /// When the newest barrier was sent, or began to wait.
    barrier_at: Instant,
    /// When routers are due to hear of loads; none if no router wants to.
    next_refresh: Option<Instant>,
    /// The tree of what is executed now, if acking follows it, and the edges sent for it.
    tree: Tree,
    edges: u64,
    /// Tuples of trees that were executed and not yet acked.
    acks: Vec<Ack>,
    /// What has left, if it goes to topics instead of tasks.
    sent: Option<Vec<Arc<Data>>>,
    /// Topics have no room for more.
    held: bool,
    /// Those that the bolt acks by itself.
    pub(crate) unacked: HeldTuples,
    pub(crate) meter: Meter,
}

/// A channel to one task.
#[derive(Clone, Debug)]
struct Channel {
    to: TaskId,
    to_bolt: bool,
    open: OpenBatch,
    /// Tuples in a full batch.
    full: usize,
    /// The task needs so much time for a tuple that it never gets more than a full batch at once:
    /// it can be cancelled between two.
    slow: bool,
    /// How many tuples batches had of late, at most: the next one is hardly longer.
    usual: usize,
    /// Tuples that may still be sent; at most one batch below zero.
    credit: i64,
    /// Batches that wait for credit, in order.
    queue: VecDeque<Arc<Data>>,
    /// A batch had to wait for credit since loads were looked at.
    waited: bool,
}

impl Outbox {
    pub(crate) fn new(component: &Component, task: TaskId, env: &mut Env) -> Self {
        let Env { cx, links, cluster, generation, places, .. } = env;
        let (topology, flow, generation, me) =
            (&cluster.topology, &cluster.flow, *generation, cx.me());
        let near = |target: TaskId| match places[usize::from(target.0) - 1] {
            Place::Here => Locality::Worker,
            Place::Peer(peer) if links.peers[usize::from(peer)].node.machine == me.machine => {
                Locality::Host
            }
            Place::Peer(_) => Locality::Rack,
        };
        let mut emitting = Emitting { task, generation, near: &near, chance: &mut || cx.random() };
        let mut routers = Vec::new();
        let mut channels: Vec<Channel> = Vec::new();
        let mut channel_to = alloc::vec![NONE; usize::from(topology.tasks())];
        for (subscriber, input) in topology.subscribers(component.id) {
            routers.push(Router::new(topology, subscriber, input, &mut emitting));
            for to in subscriber.tasks() {
                let slot = &mut channel_to[usize::from(to.0) - 1];
                if *slot == NONE {
                    *slot = channels.len() as u16;
                    let credit = i64::from(flow.credits);
                    let (open, queue) = (OpenBatch::default(), VecDeque::new());
                    let (usual, waited) = (0, false);
                    let full = at_once(subscriber.cpu, flow.batch) as usize;
                    let to_bolt = matches!(subscriber.kind, ComponentKind::Bolt(_));
                    channels.push(Channel {
                        to,
                        to_bolt,
                        open,
                        full,
                        slow: full < flow.batch as usize,
                        usual,
                        credit,
                        queue,
                        waited,
                    });
                }
            }
        }
        Outbox {
            task,
            generation,
            next_refresh: routers.iter().any(Router::is_load_aware).then_some(Instant::ZERO),
            routers,
            channels,
            channel_to,
            stalled: 0,
            filling: 0,
            full: false,
            flush_timer: None,
            tree: Tree::NONE,
            edges: 0,
            acks: Vec::new(),
            sent: env.cluster.recovery.commit_interval().map(|_| Vec::new()),
            held: false,
            unacked: HeldTuples::default(),
            meter: Meter::default(),
            barrier_at: Instant::ZERO,
        }
    }

    /// What is emitted from now on belongs to this tree.
    pub(crate) fn follow(&mut self, tree: Tree) {
        (self.tree, self.edges) = (tree, 0);
    }

    /// The edges that were sent since, by exclusive or.
    pub(crate) fn edges(&self) -> u64 {
        self.edges
    }

    /// What is emitted from now on belongs to this tree, of which these edges were sent. Returns
    /// what was the case before.
    pub(crate) fn turn_to(&mut self, (tree, edges): (Tree, u64)) -> (Tree, u64) {
        let before = (self.tree, self.edges);
        (self.tree, self.edges) = (tree, edges);
        before
    }

    /// Whether what is emitted now belongs to no tree.
    pub(crate) fn is_unfollowed(&self) -> bool {
        self.tree == Tree::NONE
    }

    /// The tuple that is followed was executed.
    #[inline]
    pub(crate) fn executed(&mut self, head: &Head, from: TaskId) {
        if head.tree != Tree::NONE {
            let edges = self.edges_with(head, from);
            self.ack(head, Some(edges));
        }
    }

    /// The edge of the tuple that is followed, and those that were sent for it.
    #[inline]
    pub(crate) fn edges_with(&self, head: &Head, from: TaskId) -> u64 {
        self.edges ^ edge(head.root, head.tree, head.child, from, self.task)
    }

    /// A tuple is acked with these edges, or has failed.
    pub(crate) fn ack(&mut self, head: &Head, edges: Option<u64>) {
        let Head { root, tree, .. } = *head;
        if tree != Tree::NONE {
            self.acks.push(Ack { root, tree, edges });
        }
    }

    /// Fails all tuples that the bolt has not acked yet.
    pub(crate) fn fail_held(&mut self) {
        for tuple in self.unacked.take() {
            self.ack(&tuple.head, None);
        }
    }

    /// What was executed since this was asked last.
    pub(crate) fn take_acks(&mut self) -> impl Iterator<Item = Ack> {
        core::mem::take(&mut self.acks).into_iter()
    }

    /// True while a channel waits for credit: the task then takes no input.
    pub(crate) fn is_stalled(&self) -> bool {
        self.awaits_credit() || self.held
    }

    /// Whether another task has to grant credit first.
    pub(crate) fn awaits_credit(&self) -> bool {
        self.stalled > 0
    }

    /// How many tuples wait for each task that this one sends to, at least: credit comes back for
    /// half a window at once.
    pub(crate) fn waiting(&self, window: u32) -> impl Iterator<Item = (TaskId, u64)> {
        let half = i64::from(window) - i64::from(window / 2);
        self.channels.iter().map(move |channel| {
            let held: usize = channel.queue.iter().map(|data| data.batch.len()).sum();
            (channel.to, (half - channel.credit).max(0) as u64 + held as u64)
        })
    }

    /// Before a handler that may emit: tells load-aware routers how loaded their targets are, if
    /// the last time was a while ago. An idle task does nothing, and needs no timer.
    #[inline]
    pub(crate) fn refresh_loads(&mut self, env: &mut Env) {
        if self.next_refresh.is_some_and(|next| env.cx.now() >= next) {
            self.next_refresh = Some(env.cx.now() + LOAD_REFRESH);
            let Outbox { routers, channels, channel_to, .. } = self;
            let places = env.places;
            let is_local = |to: TaskId| places[usize::from(to.0) - 1] == Place::Here;
            let ignores = channels.iter().any(|channel| channel.waited && is_local(channel.to))
                && env.cx.bug(PlantedBug::LocalLoadIgnored);
            let load = |to: TaskId| {
                if ignores && is_local(to) {
                    return 0;
                }
                let at = channel_to[usize::from(to.0) - 1];
                channels[usize::from(at)].load(env.cluster.flow.credits)
            };
            routers.iter_mut().for_each(|router| router.refresh_load(load));
            channels.iter_mut().for_each(|channel| channel.waited = false);
        }
    }

    /// Routes one emission. Targets that chance or load chose are told.
    #[inline(always)]
    pub(crate) fn emit(
        &mut self,
        stream: StreamId,
        root: Root,
        child: Child,
        values: &[Value],
        env: &mut Env,
    ) {
        // Most components have one subscriber: then the channels are in the order of its tasks.
        if let [router] = &mut self.routers[..]
            && router.stream == stream
            && let Some((index, hash)) = router.route_common(values)
        {
            let (child, arity, tree) = (router.common_child(child), values.len() as u16, self.tree);
            return self.add(index, Head { root, child, hash, stream, arity, tree }, values);
        }
        self.emit_to_each(root, child, stream, values, env);
    }

    #[inline(never)]
    fn emit_to_each(
        &mut self,
        root: Root,
        child: Child,
        stream: StreamId,
        values: &[Value],
        env: &mut Env,
    ) {
        let head =
            Head { root, child, hash: 0, stream, arity: values.len() as u16, tree: self.tree };
        for at in 0..self.routers.len() {
            let router = &mut self.routers[at];
            if router.stream != stream {
                continue;
            }
            match router.route(values) {
                Route::One(to, hash) => self.add_for((at, to), Head { hash, ..head }, values),
                Route::Drawn(to, index) => {
                    self.add_for((at, to), head, values);
                    let (task, generation, word) = (self.task, self.generation, index.into());
                    env.note(Observation::Answered { task, generation, word });
                }
                Route::Several(targets) => {
                    targets.into_iter().for_each(|to| self.add_for((at, to), head, values));
                }
            }
        }
    }

    /// Adds a tuple to the open batch for a task, which the router at this position has chosen.
    #[inline(never)]
    fn add_for(&mut self, (router, to): (usize, TaskId), head: Head, values: &[Value]) {
        let head = Head { child: self.routers[router].child_at(head.child, to), ..head };
        self.add(self.channel_to[usize::from(to.0) - 1], head, values);
    }

    /// Adds a tuple to the open batch of a channel.
    #[inline(always)]
    fn add(&mut self, at: u16, head: Head, values: &[Value]) {
        if head.tree != Tree::NONE {
            self.add_edge(head.root, head.child, at);
        }
        self.meter.count_tuple(values);
        let channel = &mut self.channels[usize::from(at)];
        if channel.open.is_empty() {
            self.filling += 1;
            channel.begin(values.len());
        }
        self.full |= channel.open.len() + 1 >= channel.full;
        channel.open.push(head, values);
    }

    /// On its own, because the compiler would compute the edge of each tuple before it asks.
    #[cold]
    fn add_edge(&mut self, root: Root, child: Child, channel: u16) {
        let to = self.channels[usize::from(channel)].to;
        self.edges ^= edge(root, self.tree, child, self.task, to);
    }

    /// Routes one direct emission.
    pub(crate) fn emit_direct(
        &mut self,
        to: TaskId,
        stream: StreamId,
        root: Root,
        child: Child,
        values: &[Value],
    ) {
        let takes = |router: &Router| router.stream == stream && router.takes_direct(to);
        let (arity, tree) = (values.len() as u16, self.tree);
        if let Some(at) = self.routers.iter().position(takes) {
            self.add_for((at, to), Head { root, child, hash: 0, stream, arity, tree }, values);
        }
    }

    /// Adds what has left for topics.
    pub(crate) fn take_sent(&mut self, onto: &mut Vec<Arc<Data>>) {
        onto.append(self.sent.as_mut().unwrap_or(&mut Vec::new()));
    }

    /// Whether topics have no room for more, so that the task takes no input.
    pub(crate) fn hold(&mut self, held: bool) {
        self.held = held;
    }

    /// After a handler that may have emitted: sends full batches, and sees to it that the others
    /// leave in time.
    pub(crate) fn settle(&mut self, env: &mut Env) {
        if self.sent.is_some() {
            self.full = false;
            if self.filling > 0 {
                self.flush(env);
            }
            return;
        }
        if self.full {
            self.full = false;
            for at in 0..self.channels.len() {
                if self.channels[at].open.len() >= self.channels[at].full {
                    self.dispatch(at, None, env);
                }
            }
        }
        if self.filling > 0 && self.flush_timer.is_none() {
            if env.cx.rare(RareEvent::BatchLeavesEarly) {
                return self.flush(env);
            }
            let token = timer_tokens::flush(self.task, self.generation);
            let after = env.cluster.flow.flush;
            self.flush_timer = Some(env.cx.set_timer(env.lane(self.task), after, token));
        }
    }

    /// The tasks that this one sends to.
    pub(crate) fn targets(&self) -> impl Iterator<Item = TaskId> {
        self.channels.iter().map(|channel| channel.to)
    }

    /// The flush timer fired.
    pub(crate) fn flush(&mut self, env: &mut Env) {
        self.flush_timer = None;
        for at in 0..self.channels.len() {
            if !self.channels[at].open.is_empty() {
                self.dispatch(at, None, env);
            }
        }
    }

    /// Sends everything that is open at once.
    pub(crate) fn flush_now(&mut self, env: &mut Env) {
        if let Some(timer) = self.flush_timer {
            env.cx.cancel_timer(timer);
        }
        self.flush(env);
    }

    /// Sends everything that is open, followed by a barrier, on every channel.
    pub(crate) fn barrier(&mut self, barrier: Barrier, env: &mut Env) {
        self.barrier_at = env.cx.now();
        for at in 0..self.channels.len() {
            self.dispatch(at, Some(barrier), env);
        }
        if !self.channels.is_empty() {
            env.stepped(CheckpointStep::BarrierSent, self.task, barrier.checkpoint);
        }
        self.cancel_flush(env);
    }

    fn cancel_flush(&mut self, env: &mut Env) {
        if let Some(timer) = self.flush_timer.take() {
            env.cx.cancel_timer(timer);
        }
    }

    fn dispatch(&mut self, at: usize, barrier: Option<Barrier>, env: &mut Env) {
        let channel = &mut self.channels[at];
        channel.usual = channel.open.len().max(channel.usual - channel.usual / 8);
        let mut batch = core::mem::take(&mut channel.open).close(channel.to_bolt);
        self.filling -= u16::from(!batch.is_empty());
        if channel.slow && batch.len() > channel.full {
            let mut pieces = batch.split(channel.full);
            batch = pieces.pop().unwrap_or_default();
            pieces.into_iter().for_each(|piece| self.send(at, piece, None, env));
        }
        self.send(at, batch, barrier, env);
    }

    /// Sends a batch to a task, or to the topic that leads there.
    fn send(&mut self, at: usize, batch: Batch, barrier: Option<Barrier>, env: &mut Env) {
        let (generation, from) = (self.generation, self.task);
        let channel = &mut self.channels[at];
        let to = channel.to;
        if let Some(sent) = &mut self.sent {
            let (credits, lane) = (Vec::new(), env.data_lane(to));
            sent.push(Arc::new(Data { generation, from, to, batch, barrier, credits, lane }));
            return;
        }
        let starved = channel.credit <= 0 && !batch.is_empty();
        let waits = starved || !channel.queue.is_empty();
        // A batch that waits for credit takes none along: two workers could wait for each other's.
        let credits = match env.place(to) {
            Place::Peer(peer) if !waits || holds_back(peer, env) => {
                core::mem::take(&mut env.links.peers[usize::from(peer)].riding)
            }
            _ => Vec::new(),
        };
        let data = Arc::new(Data {
            generation,
            from,
            to,
            batch,
            barrier,
            credits,
            lane: env.data_lane(to),
        });
        if waits {
            env.cx.probe(Probe::CreditExhausted);
            self.stalled += u16::from(channel.queue.is_empty());
            channel.waited = true;
            return channel.queue.push_back(data);
        }
        channel.send(data, env);
    }

    /// More credit came. True if the task should be told to go on.
    pub(crate) fn credit(&mut self, to: TaskId, tuples: u32) -> bool {
        let at = self.channel_to[usize::from(to.0) - 1];
        let channel = &mut self.channels[usize::from(at)];
        channel.credit += i64::from(tuples);
        !channel.queue.is_empty() && channel.credit > 0
    }

    /// Sends what credit now allows. True if nothing waits any more.
    pub(crate) fn resume(&mut self, env: &mut Env) -> bool {
        for channel in &mut self.channels {
            while let Some(data) = channel.queue.front() {
                if channel.credit <= 0 && !data.batch.is_empty() {
                    break;
                }
                let mut data = channel.queue.pop_front().expect("just seen");
                let_last(&mut data, env.cx.now().since(self.barrier_at));
                channel.send(data, env);
                self.stalled -= u16::from(channel.queue.is_empty());
            }
        }
        self.stalled == 0
    }
}

/// A planted bug: credits for a peer ride with a batch that waits for credit.
fn holds_back(peer: u16, env: &mut Env) -> bool {
    let riding = !env.links.peers[usize::from(peer)].riding.is_empty();
    riding && env.cx.bug(PlantedBug::CreditsHeldBack)
}

impl Channel {
    /// Makes room for the next batch.
    #[inline(never)]
    fn begin(&mut self, arity: usize) {
        self.open =
            OpenBatch::with_capacity((self.usual + self.usual / 4 + 1).next_multiple_of(4), arity);
    }

    /// How much of its window of credit the target holds back, in parts of [`FULL_LOAD`]. An idle
    /// target grants credit in portions, and may keep half of the window: that is no load. One that
    /// has made the emitter wait is fully loaded, though it must have granted something since.
    fn load(&self, window: u32) -> u32 {
        if self.waited {
            return FULL_LOAD;
        }
        let (window, half) = (i64::from(window), i64::from(window / 2));
        let held = (window - self.credit - half).clamp(0, window - half);
        (held * i64::from(FULL_LOAD) / (window - half).max(1)) as u32
    }

    fn send(&mut self, data: Arc<Data>, env: &mut Env) {
        self.credit -= data.batch.len() as i64;
        match env.place(data.to) {
            Place::Here => env.cx.post(data.lane, Message::Data(data)),
            Place::Peer(peer) => env.send(peer, data.from, Message::Data(data)),
        }
    }
}

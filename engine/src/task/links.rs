//! A worker's connections, and what a task needs of its surroundings.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::discriminant;

use stormglass_sim::node::{ConnId, Lane, NodeId, WriteError};
use stormglass_sim::time::Span;

use super::store_client::Stores;
use crate::cluster::Cluster;
use crate::connectors::cassandra::client::TableClient;
use crate::coordinator::rebalance::Tally;
use crate::message::{Credit, Message};
use crate::model::assignment::Assignment;
use crate::model::ids::{Attempt, CheckpointId, Generation, TaskId};
use crate::names::Site;
use crate::observation::{CheckpointStep, Observation};
use crate::planted::PlantedBug;
use crate::protocol::Cx;

/// A connection that this worker opened, with what did not fit into its buffer.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) node: NodeId,
    pub(crate) conn: Option<ConnId>,
    pub(crate) open: bool,
    /// An earlier connection was lost: what had been asked through it must be asked again.
    pub(crate) again: bool,
    backlog: VecDeque<Message>,
    /// Credits waiting for a data message to ride on.
    pub(crate) riding: Vec<Credit>,
}

impl Link {
    pub(crate) fn connect(node: NodeId, cx: &mut Cx) -> Self {
        let conn = Some(cx.connect(node));
        let (backlog, riding) = (VecDeque::new(), Vec::new());
        Link { node, conn, open: false, again: false, backlog, riding }
    }

    /// Connects again after the connection was lost; what had not been written is forgotten.
    pub(crate) fn reconnect(&mut self, cx: &mut Cx) {
        self.backlog.clear();
        self.open = false;
        self.again = true;
        self.conn = Some(cx.connect(self.node));
    }

    /// Closes the connection: what comes over it does not count any more.
    pub(crate) fn close(&mut self, cx: &mut Cx) {
        self.open = false;
        if let Some(conn) = self.conn.take() {
            cx.close(conn);
        }
    }

    /// Writes, or keeps the message until there is room. Without a connection it is dropped: its
    /// sender learns of the loss by the connection's end.
    pub(crate) fn send(&mut self, message: Message, cx: &mut Cx) {
        let Some(conn) = self.conn else { return };
        if !self.backlog.is_empty() && !cx.bug(PlantedBug::BacklogOvertaken) {
            return self.backlog.push_back(message);
        }
        if let Err(WriteError::Full(message)) = cx.write(conn, message) {
            self.backlog.push_back(message);
        }
    }

    /// There is room again.
    pub(crate) fn drain(&mut self, cx: &mut Cx) {
        let Some(conn) = self.conn else { return };
        while let Some(message) = self.backlog.pop_front() {
            if let Err(WriteError::Full(message)) = cx.write(conn, message) {
                return self.backlog.push_front(message);
            }
        }
    }
}

/// All connections of one generation.
#[derive(Clone, Debug)]
pub(crate) struct Links {
    /// To workers that run tasks of this generation, this one excepted.
    pub(crate) peers: Vec<Link>,
    pub(crate) broker: Link,
    pub(crate) stores: Stores,
    pub(crate) receiver: Link,
    pub(crate) table: TableClient,
}

impl Links {
    /// The link that owns a connection.
    pub(crate) fn find(&mut self, conn: ConnId) -> Option<&mut Link> {
        let services = [&mut self.broker, &mut self.receiver];
        let stores = &mut self.stores.links;
        let mut all = self.peers.iter_mut().chain(services).chain(stores);
        all.find(|link| link.conn == Some(conn))
    }

    pub(crate) fn all_open(&self, cluster: &Cluster) -> bool {
        let mut needed = self.peers.iter().chain([&self.receiver]);
        let broker = self.broker.open || !cluster.uses_broker();
        broker && needed.all(|link| link.open) && self.stores.are_open()
    }

    /// Whether everything is there that cannot be connected again within a generation.
    pub(crate) fn intact(&self, cluster: &Cluster) -> bool {
        let receiver = Some(&self.receiver).filter(|_| !cluster.publishes);
        self.peers.iter().chain(receiver).all(|link| link.conn.is_some())
    }

    /// Closes everything.
    pub(crate) fn close(&mut self, cx: &mut Cx) {
        // In the order in which they were opened.
        let broker = core::iter::once(&mut self.broker);
        let services = broker.chain(&mut self.stores.links).chain([&mut self.receiver]);
        for link in self.peers.iter_mut().chain(services) {
            link.close(cx);
        }
    }
}

/// What a task needs of its surroundings while it reacts.
pub(crate) struct Env<'a, 'b> {
    pub(crate) cx: &'a mut Cx<'b>,
    /// Observations of tuples that are not reported yet.
    pub(crate) notes: &'a mut Vec<Observation>,
    /// Some of them are not executions.
    pub(crate) mixed: bool,
    pub(crate) links: &'a mut Links,
    pub(crate) cluster: &'a Arc<Cluster>,
    pub(crate) control: &'a mut Option<Link>,
    /// What the tasks do, if somebody wants to know.
    pub(crate) tally: &'a mut Option<Tally>,
    pub(crate) generation: Generation,
    pub(crate) attempt: Attempt,
    /// Whether sources may run.
    pub(crate) running: bool,
    /// The checkpoint that the generation restores.
    pub(crate) restored: Option<CheckpointId>,
    pub(crate) assignment: &'a Assignment,
    /// For each task from 1 on: this worker, or the index of the peer that runs it.
    pub(crate) places: &'a [Place],
    /// Number of frames that the process has sent in this life.
    pub(crate) frames: &'a mut u64,
    /// Number of the worker's tasks whose files are being taken into their state.
    pub(crate) restoring: &'a mut u32,
}

/// Where a task runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Place {
    Here,
    Peer(u16),
}

/// Reports what was noted, also if user code has panicked.
impl Drop for Env<'_, '_> {
    fn drop(&mut self) {
        self.tell();
    }
}

impl Env<'_, '_> {
    /// Notes an observation of one tuple of a batch. [`Env::tell`] has to follow before any other
    /// observation.
    #[inline(always)]
    pub(crate) fn note(&mut self, observation: Observation) {
        self.mixed |= !matches!(observation, Observation::Executed { .. });
        // Unlike `push`, this builds the observation in its place.
        self.notes.extend(core::iter::once(observation));
    }

    /// Reports the noted observations.
    #[inline]
    pub(crate) fn tell(&mut self) {
        if !self.notes.is_empty() {
            self.report_notes();
        }
    }

    /// Reports observations of one kind together.
    pub(crate) fn tell_all(&mut self, observations: impl Iterator<Item = Observation>) {
        self.tell();
        self.notes.extend(observations);
        self.tell();
    }

    fn report_notes(&mut self) {
        if core::mem::take(&mut self.mixed) {
            let alike = |a: &Observation, b: &Observation| discriminant(a) == discriminant(b);
            for run in self.notes.chunk_by(alike) {
                match run[0] {
                    Observation::Executed { .. } => self.cx.observe_all(run),
                    _ => run.iter().for_each(|one| self.cx.observe(*one)),
                }
            }
        } else {
            self.cx.observe_all(self.notes);
        }
        self.notes.clear();
    }

    pub(crate) fn place(&self, task: TaskId) -> Place {
        self.places[usize::from(task.0) - 1]
    }

    /// Tells that a task went through a step of a checkpoint.
    pub(crate) fn stepped(&mut self, step: CheckpointStep, task: TaskId, checkpoint: CheckpointId) {
        let generation = self.generation;
        self.cx.observe(Observation::Stepped { step, task, generation, checkpoint });
    }

    /// The thread of a task, here or elsewhere.
    pub(crate) fn lane(&self, task: TaskId) -> Lane {
        self.assignment.lane_of(task)
    }

    /// The thread that takes data for a task. Where barriers may overtake data it is the main
    /// thread: in the queue of a busy task nobody could see it.
    pub(crate) fn data_lane(&self, task: TaskId) -> Lane {
        match self.cluster.barriers.may_overtake() {
            true => Lane(0),
            false => self.lane(task),
        }
    }

    /// Says how many bytes a task needs at a site from now on. False if it wants more than before
    /// and is refused.
    pub(crate) fn reserve(&mut self, site: Site, task: TaskId, bytes: u64) -> bool {
        let granted = self.cx.reserve(site, task.0.into(), bytes);
        if !granted {
            self.cx.probe(site.refused());
        }
        granted
    }

    /// Tells the coordinator what cannot go on: with the process that it concerns.
    pub(crate) fn broken(&mut self, peer: NodeId, task: Option<TaskId>) {
        let generation = self.generation;
        self.tell_coordinator(Message::Broken { generation, peer, task });
    }

    /// Sends to the coordinator; while it is out of reach the message is lost, and the coordinator
    /// that comes next starts from what is durable.
    pub(crate) fn tell_coordinator(&mut self, message: Message) {
        if let Some(control) = self.control {
            control.send(message, self.cx);
        }
    }
}

impl Env<'_, '_> {
    /// A task works on so many tuples.
    pub(crate) fn work(&mut self, task: TaskId, cpu_each: Span, tuples: u64) {
        let cpu = cpu_each * tuples;
        let lane = self.lane(task);
        self.cx.spend(lane, cpu);
        if let Some(tally) = self.tally {
            tally.add(task, tuples, cpu);
        }
    }
}

/// A task works for no longer than this before it looks whether it is still wanted, unless a single
/// tuple takes longer: so it can be cancelled, as Flink's mailbox lets it between two records.
const SLICE: Span = Span::millis(100);

/// How many tuples a task takes at once if each needs so much CPU time: at least one.
pub(crate) fn at_once(cpu_each: Span, most: u32) -> u32 {
    let fit = SLICE.as_nanos() / cpu_each.as_nanos().max(1);
    most.min(u32::try_from(fit).unwrap_or(u32::MAX)).max(1)
}

/// A user's spout or bolt returned an error; the worker has to end.
pub(crate) struct Failed;

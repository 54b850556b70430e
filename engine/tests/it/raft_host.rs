//! A Raft replica as a simulated process, with a built-in client that proposes continuously.
//!
//! The process drives its replica as a coordinator would. The writes of one handler are appended to
//! a file and synced together, one sync at a time. Messages are datagrams, and one timer follows
//! the deadline.

use std::collections::VecDeque;
use std::sync::Arc;

use stormglass_api::codec::Encode;
use stormglass_api::planted::BugSwitches;
use stormglass_cluster::cluster::control::ConsensusSettings;
use stormglass_cluster::model::frame::FrameEncoder;
use stormglass_cluster::raft::storage::{recover, rewrite};
use stormglass_cluster::raft::{
    Index, Membership, PersistId, Raft, RaftMessage, RaftOutput, RaftRole, RaftWrite, ReplicaId,
    Term,
};
use stormglass_sim::hash::Mixer;
use stormglass_sim::machine::{DiskSpec, MachineSpec};
use stormglass_sim::net::NetworkSpec;
use stormglass_sim::node::{
    Context, DiskError, DiskOp, DiskReply, DiskTicket, Event, Lane, NoName, NodeId, Process,
    Protocol, TimerId,
};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::world::World;

/// Raft message on the simulated network.
#[derive(Clone, Debug)]
pub(crate) struct Packet(RaftMessage);

impl stormglass_sim::node::Message for Packet {
    fn wire_size(&self) -> u64 {
        28 + self.0.wire_size()
    }
    fn digest(&self, into: &mut Mixer) {
        self.0.digest(into);
    }
}

/// Observation type of a process that reports nothing.
#[derive(Clone, Debug)]
pub(crate) enum NoObservation {}

impl stormglass_sim::node::Observation for NoObservation {
    fn digest(&self, _: &mut Mixer) {
        match *self {}
    }
}

/// Workload of the built-in client.
#[derive(Clone, Debug)]
pub(crate) struct Load {
    /// Number of commands per proposal.
    pub(crate) batch: u64,
    /// Maximum number of commands in flight. Zero disables the load.
    pub(crate) outstanding: u64,
    /// Payload of every command.
    pub(crate) command: Arc<[u8]>,
    /// Number of applied entries between snapshots.
    pub(crate) compact_every: u64,
}

/// A replica and its driver.
#[derive(Clone, Debug)]
pub(crate) struct Replica {
    id: ReplicaId,
    voters: u16,
    settings: ConsensusSettings,
    load: Load,
    raft: Option<Raft>,
    /// Length of the log file in bytes.
    len: usize,
    /// Writes for the next frame.
    waiting: Vec<(PersistId, RaftWrite)>,
    /// Last disk operation of the frame being written, and the last write that the frame covers.
    in_flight: Option<(DiskTicket, PersistId)>,
    timer: Option<(TimerId, Instant)>,
    proposed: VecDeque<Index>,
    applied: Index,
    compacted: Index,
    /// Latest term in which this replica led, and the time at which it applied that term's first
    /// entry.
    pub(crate) last_led: Option<(Term, Instant)>,
}

const FILE: &str = "raft";
const TEMP_FILE: &str = "raft.new";

impl Replica {
    fn new(id: u16, voters: u16, settings: ConsensusSettings, load: Load) -> Self {
        Replica {
            id: ReplicaId(id),
            voters,
            settings,
            load,
            raft: None,
            len: 0,
            waiting: Vec::new(),
            in_flight: None,
            timer: None,
            proposed: VecDeque::new(),
            applied: Index(0),
            compacted: Index(0),
            last_led: None,
        }
    }

    /// Returns the Raft replica, once the disk has been read.
    pub(crate) fn raft(&self) -> Option<&Raft> {
        self.raft.as_ref()
    }

    fn start(&mut self, found: Result<DiskReply, DiskError>, cx: &mut dyn Context<Self>) {
        let data = match found {
            Ok(DiskReply::Data(data)) => data,
            Err(DiskError::NotFound) => Payload::empty(),
            other => panic!("a file is read: {other:?}"),
        };
        let (durable, valid_len) = recover(data.bytes()).expect("the disk is sound");
        if valid_len < data.bytes().len() {
            let data = Payload::new(&data.bytes()[..valid_len]);
            cx.disk(Lane(0), DiskOp::Write { file: FILE.into(), data });
        }
        self.len = valid_len;
        let membership = Membership {
            voters: (0..self.voters).map(ReplicaId).collect(),
            ..Membership::default()
        };
        let (switches, random) = (BugSwitches::default(), cx.random());
        let (settings, now) = (self.settings, cx.now());
        let mut out = Vec::new();
        let raft =
            Raft::new(self.id, membership, settings, durable, switches, random, now, &mut out);
        self.raft = Some(raft);
        self.handle_outputs(out, cx);
    }

    fn handle_outputs(&mut self, out: Vec<RaftOutput>, cx: &mut dyn Context<Self>) {
        for output in out {
            match output {
                RaftOutput::Persist(id, write) => self.waiting.push((id, write)),
                RaftOutput::Send(to, message) => cx.send(NodeId::new(to.0, 0), Packet(message)),
                RaftOutput::Apply(entry) => {
                    self.applied = entry.index;
                    while self.proposed.pop_front_if(|index| *index <= entry.index).is_some() {}
                    let raft = self.raft.as_ref().expect("it applies");
                    let leads = raft.role() == RaftRole::Leader && raft.term() == entry.term;
                    if leads && self.last_led.is_none_or(|led| led.0 < entry.term) {
                        self.last_led = Some((entry.term, cx.now()));
                    }
                }
                RaftOutput::Restore(snapshot) => {
                    (self.applied, self.compacted) = (snapshot.index, snapshot.index);
                }
                RaftOutput::Point(_)
                | RaftOutput::ReadReady { .. }
                | RaftOutput::ReadLost { .. }
                | RaftOutput::Probe(_)
                | RaftOutput::BugReached(_) => {}
            }
        }
    }

    /// Runs after every event: proposes, compacts, starts a write and updates the timer.
    fn after_event(&mut self, cx: &mut dyn Context<Self>) {
        let Some(raft) = &mut self.raft else { return };
        let (now, mut out) = (cx.now(), Vec::new());
        let has_room = |proposed: &VecDeque<Index>, load: &Load| {
            proposed.len() as u64 + load.batch <= load.outstanding
        };
        if raft.role() != RaftRole::Leader {
            self.proposed.clear();
        } else if raft.is_ready_leader() {
            while has_room(&self.proposed, &self.load) {
                let commands = (0..self.load.batch).map(|_| Arc::clone(&self.load.command));
                match raft.propose(commands.collect(), now, &mut out) {
                    Ok((first, _)) => {
                        self.proposed.extend((0..self.load.batch).map(|n| Index(first.0 + n)));
                    }
                    Err(_) => break,
                }
            }
        }
        if self.applied.0 >= self.compacted.0 + self.load.compact_every {
            self.compacted = self.applied;
            raft.compact(self.applied, self.applied.0.to_le_bytes().into(), &mut out);
        }
        self.handle_outputs(out, cx);
        self.write(cx);
        self.set_timer(cx);
    }

    /// Writes all waiting writes as one frame, unless a frame is in flight.
    fn write(&mut self, cx: &mut dyn Context<Self>) {
        let Some((through, _)) = self.waiting.last().filter(|_| self.in_flight.is_none()) else {
            return;
        };
        let through = *through;
        let writes: Vec<RaftWrite> = self.waiting.drain(..).map(|(_, write)| write).collect();
        let has_snapshot = writes.iter().any(|write| matches!(write, RaftWrite::Snapshot(_)));
        let ticket = if has_snapshot || self.len == 0 {
            let durable = self.raft.as_ref().expect("it writes").state_to_persist();
            let file = rewrite(&durable, &BugSwitches::NONE, |_| {});
            self.len = file.len();
            cx.disk(Lane(0), DiskOp::Write { file: TEMP_FILE.into(), data: Payload::new(file) });
            cx.disk(Lane(0), DiskOp::Sync { file: TEMP_FILE.into() });
            cx.disk(Lane(0), DiskOp::Rename { from: TEMP_FILE.into(), to: FILE.into() });
            cx.disk(Lane(0), DiskOp::SyncDir)
        } else {
            let frame = FrameEncoder::after(self.len).encode(&writes);
            self.len += frame.len();
            cx.disk(Lane(0), DiskOp::Append { file: FILE.into(), data: Payload::new(frame) });
            cx.disk(Lane(0), DiskOp::Sync { file: FILE.into() })
        };
        self.in_flight = Some((ticket, through));
    }

    fn set_timer(&mut self, cx: &mut dyn Context<Self>) {
        let Some(raft) = &self.raft else { return };
        let deadline = raft.deadline();
        // A timer that fires too early is set again; one that would fire too late is replaced.
        if let Some((timer, at)) = self.timer {
            if at <= deadline {
                return;
            }
            cx.cancel_timer(timer);
        }
        let timer = cx.set_timer(Lane(0), deadline.since(cx.now()), 0);
        self.timer = Some((timer, deadline));
    }
}

impl Protocol for Replica {
    type Message = Packet;
    type Observation = NoObservation;
    type Probe = NoName;
    type PlantedBug = NoName;
    type BuggifyPoint = NoName;
    type Site = NoName;
    type Image = Self;
}

impl Process for Replica {
    type Protocol = Self;

    fn on_event(&mut self, lane: Lane, event: Event<Packet>, cx: &mut dyn Context<Self>) {
        let (now, mut out) = (cx.now(), Vec::new());
        match (event, &mut self.raft) {
            (Event::Start, _) => {
                cx.disk(lane, DiskOp::Read { file: FILE.into() });
            }
            (Event::Disk { result, .. }, None) => self.start(result, cx),
            (Event::Disk { ticket, result }, Some(raft)) => {
                result.expect("the disk is sound");
                if let Some((_, through)) = self.in_flight.take_if(|flight| flight.0 == ticket) {
                    raft.on_persisted(through, now, &mut out);
                }
            }
            (Event::Datagram { from, message }, Some(raft)) => {
                raft.receive(ReplicaId(from.machine.0), message.0, now, &mut out);
            }
            (Event::Timer { .. }, Some(raft)) => {
                self.timer = None;
                if raft.deadline() <= now {
                    raft.tick(now, &mut out);
                }
            }
            _ => {}
        }
        self.handle_outputs(out, cx);
        self.after_event(cx);
    }
}

pub(crate) fn settings() -> ConsensusSettings {
    ConsensusSettings::default()
}

/// Builds a world in which all replicas are voters.
pub(crate) fn world(
    seed: u64,
    replicas: u16,
    network: NetworkSpec,
    load: Load,
) -> World<Replica, ()> {
    let mut world = World::new(seed, network, ());
    for id in 0..replicas {
        let disk = DiskSpec { sync_latency: Span::micros(100), ..DiskSpec::default() };
        world.add_machine(MachineSpec { disk, ..MachineSpec::default() });
        world.boot(NodeId::new(id, 0), Replica::new(id, replicas, settings(), load.clone()));
    }
    world
}

/// Returns the leader with the highest term.
pub(crate) fn leader(world: &World<Replica, ()>) -> Option<(Term, NodeId)> {
    let leads = |node: NodeId| {
        let raft = world.process(node)?.raft()?;
        raft.is_ready_leader().then(|| (raft.term(), node))
    };
    world.nodes().filter_map(leads).max()
}

//! A manually driven Raft cluster. Messages wait until they are delivered or dropped, writes wait
//! until they are persisted, and time advances only on request.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::planted::{BugSwitches, PlantedBug};
use stormglass_cluster::cluster::control::ConsensusSettings;
use stormglass_cluster::model::frame::FrameEncoder;
use stormglass_cluster::raft::storage::{recover, rewrite};
use stormglass_cluster::raft::{
    Entry, EntryBody, Index, Membership, PersistId, Raft, RaftDurableState, RaftMessage,
    RaftOutput, RaftPoint, RaftWrite, ReplicaId,
};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Between, Share, Size};

/// One replica with its disk and its state machine.
#[derive(Clone)]
pub(crate) struct TestReplica {
    pub(crate) raft: Option<Raft>,
    /// Concatenation of the applied commands.
    pub(crate) state_machine: Vec<u8>,
    /// Whether writes wait for an explicit `persist` call.
    pub(crate) slow: bool,
    file: Vec<u8>,
    frames: FrameEncoder,
    pending: Vec<(PersistId, RaftWrite)>,
    incarnation: u64,
}

/// Entry of the cluster's trace.
#[derive(Clone, Debug)]
pub(crate) enum LabEvent {
    Received(u16, u16, RaftMessage),
    Output(u16, RaftOutput),
}

#[derive(Clone)]
pub(crate) struct Lab {
    pub(crate) replicas: BTreeMap<u16, TestReplica>,
    pub(crate) net: Vec<(u16, u16, RaftMessage)>,
    /// Links that drop all messages.
    pub(crate) cut: Vec<(u16, u16)>,
    pub(crate) now: Instant,
    pub(crate) settings: ConsensusSettings,
    pub(crate) switches: BugSwitches,
    pub(crate) bootstrap: Membership,
    pub(crate) trace: Vec<LabEvent>,
}

pub(crate) const SETTINGS: ConsensusSettings = ConsensusSettings {
    election_timeout: Between { min: Span::millis(100), max: Span::millis(200) },
    heartbeat: Span::millis(20),
    append: Size(1_000),
    inflight: Size(4_000),
    chunk: Size(4),
    snapshot_after: 1_000,
    lease: false,
    drift_bound: Share(0),
};

impl Lab {
    /// Creates a cluster with these voters. No replica is started.
    pub(crate) fn new(voters: &[u16]) -> Self {
        let bootstrap = Membership::new(voters.iter().map(|id| ReplicaId(*id)).collect(), vec![]);
        Lab {
            replicas: BTreeMap::new(),
            net: Vec::new(),
            cut: Vec::new(),
            now: Instant(0),
            settings: SETTINGS,
            switches: BugSwitches::default(),
            bootstrap,
            trace: Vec::new(),
        }
    }
    /// Creates a cluster of `count` voters and starts them.
    pub(crate) fn started(count: u16) -> Self {
        let mut lab = Lab::new(&(0..count).collect::<Vec<_>>());
        (0..count).for_each(|id| lab.start(id));
        lab
    }
    pub(crate) fn plant(&mut self, bug: PlantedBug) {
        self.switches = BugSwitches::new([bug]);
    }

    fn replica_mut(&mut self, id: u16) -> &mut TestReplica {
        self.replicas.entry(id).or_insert_with(|| TestReplica {
            raft: None,
            state_machine: Vec::new(),
            slow: false,
            file: Vec::new(),
            frames: FrameEncoder::default(),
            pending: Vec::new(),
            incarnation: 0,
        })
    }
    pub(crate) fn raft(&self, id: u16) -> &Raft {
        self.replicas[&id].raft.as_ref().expect("it runs")
    }
    pub(crate) fn is_running(&self, id: u16) -> bool {
        self.replicas.get(&id).is_some_and(|seat| seat.raft.is_some())
    }
    /// Initializes the disk of a stopped replica.
    pub(crate) fn format(&mut self, id: u16, durable: &RaftDurableState) {
        let file = rewrite(durable, &BugSwitches::NONE, |_| ());
        self.replica_mut(id).file = file;
    }
    pub(crate) fn on_disk(&self, id: u16) -> RaftDurableState {
        recover(&self.replicas[&id].file).expect("the file is sound").0
    }

    pub(crate) fn start(&mut self, id: u16) {
        let (now, settings, switches) = (self.now, self.settings, self.switches.clone());
        let bootstrap = self.bootstrap.clone();
        let replica = self.replica_mut(id);
        let (durable, valid_len) = recover(&replica.file).expect("the file is sound");
        replica.file.truncate(valid_len);
        replica.frames = FrameEncoder::after(valid_len);
        replica.incarnation += 1;
        let random = u64::from(id) + 1_000 * replica.incarnation;
        let mut out = Vec::new();
        let id_ = ReplicaId(id);
        let raft = Raft::new(id_, bootstrap, settings, durable, switches, random, now, &mut out);
        replica.raft = Some(raft);
        self.handle_outputs(id, out);
    }
    /// Crashes a replica, dropping its unsynced writes.
    pub(crate) fn crash(&mut self, id: u16) {
        let replica = self.replica_mut(id);
        (replica.raft, replica.state_machine) = (None, Vec::new());
        replica.pending.clear();
    }

    /// Calls a replica and handles its outputs. Returns `None` if the replica is down.
    pub(crate) fn call<T>(
        &mut self,
        id: u16,
        action: impl FnOnce(&mut Raft, Instant, &mut Vec<RaftOutput>) -> T,
    ) -> Option<T> {
        let (now, mut out) = (self.now, Vec::new());
        let raft = self.replicas.get_mut(&id)?.raft.as_mut()?;
        let result = action(raft, now, &mut out);
        self.handle_outputs(id, out);
        Some(result)
    }

    fn handle_outputs(&mut self, id: u16, out: Vec<RaftOutput>) {
        for output in out {
            let replica = self.replicas.get_mut(&id).expect("it has a seat");
            match &output {
                RaftOutput::Persist(number, write) => {
                    replica.pending.push((*number, write.clone()))
                }
                RaftOutput::Send(to, message) => self.net.push((id, to.0, message.clone())),
                RaftOutput::Apply(Entry { body: EntryBody::Command(bytes), .. }) => {
                    replica.state_machine.extend_from_slice(bytes);
                }
                RaftOutput::Restore(snapshot) => replica.state_machine = snapshot.data.to_vec(),
                _ => {}
            }
            self.trace.push(LabEvent::Output(id, output));
        }
        if !self.replicas[&id].slow {
            self.persist(id, usize::MAX);
        }
    }

    /// Completes the first `count` pending writes of a replica.
    pub(crate) fn persist(&mut self, id: u16, count: usize) {
        let replica = self.replicas.get_mut(&id).expect("it has a seat");
        let count = count.min(replica.pending.len());
        let Some((through, _)) = replica.pending[..count].last() else { return };
        let through = *through;
        let writes: Vec<RaftWrite> =
            replica.pending.drain(..count).map(|(_, write)| write).collect();
        let frame = replica.frames.encode(&writes);
        replica.file.extend(frame);
        self.call(id, |raft, now, out| raft.on_persisted(through, now, out));
    }
    pub(crate) fn is_writing(&self, id: u16) -> bool {
        self.replicas.get(&id).is_some_and(|seat| !seat.pending.is_empty())
    }

    /// Advances time to a replica's deadline, and ticks only that replica.
    pub(crate) fn time_out(&mut self, id: u16) {
        let deadline = self.raft(id).deadline();
        if deadline != Instant::FAR {
            self.now = self.now.max(deadline);
        }
        self.call(id, Raft::tick);
    }

    /// Delivers the queued message at index `at`. Drops it if the link is cut or the receiver is
    /// down.
    pub(crate) fn deliver(&mut self, at: usize) {
        let (from, to, message) = self.net.remove(at);
        if self.cut.contains(&(from, to)) || !self.is_running(to) {
            return;
        }
        self.trace.push(LabEvent::Received(from, to, message.clone()));
        self.call(to, |raft, now, out| raft.receive(ReplicaId(from), message, now, out));
    }
    /// Delivers messages, including the resulting ones, until none is left.
    pub(crate) fn settle(&mut self) {
        for _ in 0..10_000 {
            if self.net.is_empty() {
                return;
            }
            self.deliver(0);
        }
        panic!("the replicas never stop talking");
    }
    /// Makes a replica campaign, and delivers messages until it has won.
    pub(crate) fn elect(&mut self, id: u16) {
        // Wait until the followers no longer reject votes in favour of the old leader.
        self.now += self.settings.election_timeout.max;
        self.time_out(id);
        self.settle();
    }

    pub(crate) fn propose(&mut self, id: u16, command: &str) -> bool {
        let command: Arc<[u8]> = Arc::from(command.as_bytes());
        let result = self.call(id, |raft, now, out| raft.propose(vec![command], now, out));
        result.is_some_and(|told| told.is_ok())
    }
    pub(crate) fn compact(&mut self, id: u16) {
        let Some(replica) = self.replicas.get(&id) else { return };
        let data: Arc<[u8]> = Arc::from(&replica.state_machine[..]);
        self.call(id, |raft, _, out| raft.compact(raft.applied(), data, out));
    }
    /// Returns the protocol points that a replica has passed, in order.
    pub(crate) fn points(&self, id: u16) -> Vec<RaftPoint> {
        let points = self.trace.iter().filter_map(|told| match told {
            LabEvent::Output(who, RaftOutput::Point(point)) if *who == id => Some(*point),
            _ => None,
        });
        points.collect()
    }
    /// Returns the queued messages from `from` to `to`.
    pub(crate) fn in_flight(&self, from: u16, to: u16) -> Vec<&RaftMessage> {
        let on_link = self.net.iter().filter(|(a, b, _)| (*a, *b) == (from, to));
        on_link.map(|(.., message)| message).collect()
    }
    /// Returns the terms of a replica's log entries after its snapshot.
    pub(crate) fn terms(&self, id: u16) -> Vec<u32> {
        self.raft(id).state_to_persist().entries.iter().map(|entry| entry.term.0).collect()
    }
}

/// Returns a durable state with the current term `term` and one log entry for each of `terms`.
pub(crate) fn disk(term: u32, terms: &[u32]) -> RaftDurableState {
    let entry = |(index, term): (u64, &u32)| {
        let body = EntryBody::Command(Arc::from(format!("{index}.{term} ").as_bytes()));
        Entry { index: Index(index), term: stormglass_cluster::raft::Term(*term), body }
    };
    let entries = (1..).zip(terms).map(entry).collect();
    RaftDurableState {
        term: stormglass_cluster::raft::Term(term),
        entries,
        ..RaftDurableState::default()
    }
}

//! A Raft replica as a process of the protocol runner. It handles Raft's outputs in order, and
//! passes each one to the checker first.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_api::planted::BugSwitches;
use stormglass_cluster::cluster::control::ConsensusSettings;
use stormglass_cluster::raft::storage::recover;
use stormglass_cluster::raft::{
    Index, Membership, MessageKind, Raft, RaftMessage, RaftOutput, RaftPoint, RaftRole, RaftWrite,
    ReplicaId, Term, fingerprint,
};
use stormglass_harness::prelude::*;

use crate::checker::{RaftChecker, RaftInvariant, StepResult, next_state, violated};
use crate::plan::FaultPoint;
use crate::storage::{FILE, Frame, Storage};

/// Names of the situations that are counted with `sometimes`.
pub(crate) const ACTIVITIES: [&str; 6] =
    ["election", "commit", "read", "restart", "new-membership", "installed-snapshot"];

/// The state that the test keeps outside of the replicas.
pub(crate) struct Cluster {
    pub(crate) checker: RaftChecker,
    pub(crate) bootstrap: Membership,
    pub(crate) settings: ConsensusSettings,
    pub(crate) switches: BugSwitches,
    /// Frames in flight. After a crash, the file shows whether one has survived.
    pub(crate) unfinished: BTreeMap<ReplicaId, Frame>,
    /// A replica whose messages are dropped.
    pub(crate) isolated: Option<ReplicaId>,
    pub(crate) requests: u64,
    /// `Some` while progress is checked. The inner value is the index of the first proposal that
    /// has been acknowledged since.
    pub(crate) awaited: Option<Option<u64>>,
}

pub(crate) struct Replica {
    pub(crate) id: ReplicaId,
    /// `None` until the file is known to be durable.
    pub(crate) raft: Option<Raft>,
    pub(crate) applied: u64,
    cluster: Rc<RefCell<Cluster>>,
    /// The contents of the file at the start.
    file: Vec<u8>,
    storage: Storage,
    timer: Option<(Instant, TimerId)>,
    state: u64,
    /// Proposals that wait to be applied. The value is `Some` for a proposal of the progress check,
    /// and holds the replica that was isolated at the time.
    proposals: BTreeMap<(Index, Term), Option<Option<ReplicaId>>>,
    /// Indices that must be applied before reads are served.
    ready: Vec<Index>,
    last_read: Option<u64>,
    is_dying: bool,
}

/// The context of one call into Raft, and its outputs.
struct Step<'a, 'b> {
    cluster: &'a mut Cluster,
    host: &'a mut Host<'b, RaftMessage>,
    now: Instant,
    out: Vec<RaftOutput>,
}

impl Replica {
    pub(crate) fn start(cluster: Rc<RefCell<Cluster>>, host: &mut Host<RaftMessage>) -> Replica {
        let (id, disk) = (ReplicaId(host.index() as u16), host.disk());
        host.sometimes("restart", host.incarnation() > 1);
        let file = disk.read(FILE).unwrap_or_default();
        if let Ok((_, len @ 1..)) = recover(&file)
            && cluster.borrow().unfinished.contains_key(&id)
        {
            disk.set_len(FILE, len as u64).and(disk.sync(FILE)).and(disk.sync_dir()).unwrap();
        }
        host.set_timer(Span::ZERO, 0);
        let (raft, applied, storage, timer, state, proposals, ready, last_read, is_dying) =
            Default::default();
        Replica {
            id,
            raft,
            applied,
            cluster,
            file,
            storage,
            timer,
            state,
            proposals,
            ready,
            last_read,
            is_dying,
        }
    }

    fn raft(&mut self) -> &mut Raft {
        self.raft.as_mut().expect("the first event recovers it")
    }

    fn recover(&mut self, Step { cluster, host, now, out }: &mut Step) -> StepResult {
        let (durable, len) = recover(&self.file)
            .or_else(|error| violated(RaftInvariant::Recovery, error.to_string()))?;
        if let Some(frame) =
            cluster.unfinished.remove(&self.id).filter(|write| write.is_in(&self.file))
        {
            frame.on_durable(self.id, &mut cluster.checker)?;
        }
        cluster.checker.on_start(self.id, &durable)?;
        let (bootstrap, switches, random) =
            (cluster.bootstrap.clone(), cluster.switches.clone(), host.below(u64::MAX));
        self.raft = Some(Raft::new(
            self.id,
            bootstrap,
            cluster.settings,
            durable,
            switches,
            random,
            *now,
            out,
        ));
        self.storage.len = len;
        Ok(())
    }

    /// Calls Raft, handles its outputs, and sets the timer for its deadline.
    fn drive(
        &mut self,
        host: &mut Host<RaftMessage>,
        call: impl FnOnce(&mut Self, &mut Step) -> StepResult,
    ) {
        let cluster = self.cluster.clone();
        let step = &mut Step {
            cluster: &mut cluster.borrow_mut(),
            now: host.now(),
            host,
            out: Vec::new(),
        };
        let mut result = Ok(());
        if self.raft.is_none() {
            result = self.recover(step).and_then(|()| self.on_outputs(step));
        }
        if let Err(violation) =
            result.and_then(|()| call(self, step)).and_then(|()| self.on_outputs(step))
        {
            host.note(violation.text);
            return host.always(violation.invariant.name(), false);
        }
        host.role("leader", self.raft().role() == RaftRole::Leader);
        // A single replica has no deadline, but must propose when progress is checked.
        let deadline = self.raft().deadline().min(host.now() + Span::millis(500));
        if self.timer.is_none_or(|timer| timer.0 > deadline) {
            let timer = host.set_timer(deadline.since(host.now()), 0);
            if let Some(old) = self.timer.replace((deadline, timer)) {
                host.cancel_timer(old.1);
            }
        }
    }

    fn on_outputs(&mut self, step: &mut Step) -> StepResult {
        for output in std::mem::take(&mut step.out) {
            if self.is_dying {
                return Ok(());
            }
            self.on_output(output, step)?;
        }
        self.flush(step);
        // The clients of these reads have seen all applied entries.
        if self.ready.extract_if(.., |index| index.0 <= self.applied).count() > 0 {
            step.cluster.checker.on_acknowledged(self.applied);
        }
        Ok(())
    }

    fn flush(&mut self, step: &mut Step) {
        let frame = self
            .raft
            .as_ref()
            .and_then(|raft| self.storage.flush(raft, &step.cluster.switches, step.host));
        step.cluster.unfinished.extend(frame.map(|frame| (self.id, frame)));
    }

    fn pass(&mut self, point: FaultPoint, host: &mut Host<RaftMessage>) {
        self.is_dying |= host.point(point.name());
    }

    fn on_output(&mut self, output: RaftOutput, step: &mut Step) -> StepResult {
        let (id, checker, host) = (self.id, &mut step.cluster.checker, &mut *step.host);
        match output {
            RaftOutput::Point(point) => {
                host.note(format_args!("{point:?}"));
                match point {
                    RaftPoint::Elected { .. } => host.sometimes("election", true),
                    RaftPoint::MembershipChanged { .. } => host.sometimes("new-membership", true),
                    RaftPoint::SnapshotInstalled { .. } => {
                        host.sometimes("installed-snapshot", true)
                    }
                    _ => {}
                }
                let before = checker.last_committed();
                checker.on_point(id, point)?;
                (before..checker.last_committed()).for_each(|_| host.sometimes("commit", true));
                FaultPoint::ALL
                    .iter()
                    .filter(|fault_point| fault_point.matches(&point))
                    .for_each(|fault_point| self.pass(*fault_point, host));
            }
            RaftOutput::Persist(number, write) => {
                if let RaftWrite::Entries(entries) = &write {
                    checker.on_write(id, entries)?;
                }
                self.storage.waiting.push((number, write));
                // A driver may write at once, or after it has handled all outputs.
                if host.below(2) == 0 {
                    self.flush(step);
                }
            }
            RaftOutput::Send(to, message) => {
                // A candidate that requests votes has voted for itself.
                let (vote, point) = match message.kind {
                    MessageKind::Vote { .. } => (Some(id), Some(FaultPoint::VoteRequested)),
                    MessageKind::VoteReply { granted: true } => {
                        (Some(to), Some(FaultPoint::VoteSent))
                    }
                    MessageKind::AppendReply { .. } => (None, Some(FaultPoint::Acknowledged)),
                    _ => (None, None),
                };
                vote.map_or(Ok(()), |candidate| checker.on_vote_sent(id, message.term, candidate))?;
                if step.cluster.isolated.is_none_or(|isolated| isolated != id && isolated != to) {
                    host.send(NodeId::new(to.0, 0), message);
                }
                if let Some(point) = point {
                    self.pass(point, host);
                }
            }
            RaftOutput::Apply(entry) => {
                checker.on_apply(id, &entry)?;
                (self.applied, self.state) =
                    (entry.index.0, next_state(self.state, entry.term, fingerprint(&entry.body)));
                if let Some(round) = self.proposals.remove(&(entry.index, entry.term)) {
                    checker.on_acknowledged(self.applied);
                    host.complete(format_args!("entry {}", self.applied));
                    if round == Some(step.cluster.isolated) && step.cluster.awaited == Some(None) {
                        step.cluster.awaited = Some(Some(self.applied));
                    }
                }
            }
            RaftOutput::Restore(snapshot) => {
                let state =
                    snapshot.data.first_chunk().map_or(0, |state| u64::from_le_bytes(*state));
                checker.on_restore(id, &snapshot, state)?;
                (self.applied, self.state) = (snapshot.index.0, state);
            }
            RaftOutput::ReadReady { request, index } => {
                checker.on_read_ready(id, request, index.0)?;
                self.ready.push(index);
                host.sometimes("read", true);
            }
            RaftOutput::ReadLost { .. } | RaftOutput::Probe(_) | RaftOutput::BugReached(_) => {}
        }
        Ok(())
    }

    /// Proposes unique commands.
    fn propose(&mut self, count: u16, bytes: u16, step: &mut Step) {
        let commands = Vec::from_iter((0..count).map(|_| {
            step.cluster.requests += 1;
            padded(step.cluster.requests, bytes.saturating_sub(8)).into()
        }));
        if let Ok((first, term)) = self.raft().propose(commands, step.now, &mut step.out) {
            let round = step.cluster.awaited.map(|_| step.cluster.isolated);
            self.proposals
                .extend((0..count.into()).map(|n: u64| ((Index(first.0 + n), term), round)));
        }
    }

    /// Executes a request. Raft may refuse it.
    fn execute(&mut self, name: &str, numbers: &[u16], step: &mut Step) {
        let members = |mask: u16| (0..8).filter(|id| mask >> id & 1 == 1).map(ReplicaId).collect();
        let (own, applied, state, now, out) =
            (self.id.0, self.applied, self.state, step.now, &mut step.out);
        match (name, numbers) {
            ("propose", &[count, bytes]) => self.propose(count, bytes, step),
            ("read" | "read-again", []) => {
                step.cluster.requests += 1;
                let request =
                    self.last_read.filter(|_| name != "read").unwrap_or(step.cluster.requests);
                self.last_read = Some(request);
                step.cluster.checker.on_read_start(request);
                _ = self.raft().read(request, now, out);
            }
            ("change", &[voters, learners]) => {
                _ = self.raft().change_membership(members(voters), members(learners), now, out)
            }
            ("isolate", &[id]) => step.cluster.isolated = Some(ReplicaId(id)),
            ("transfer", &[to]) => _ = self.raft().transfer(ReplicaId(to), now, out),
            ("transfer-to-other", &[n]) => {
                _ = self.raft().transfer(ReplicaId(n + u16::from(n >= own)), now, out)
            }
            ("compact", &[bytes]) => {
                if self.raft().state_to_persist().snapshot.map_or(0, |snapshot| snapshot.index.0)
                    < applied
                {
                    self.raft().compact(Index(applied), padded(state, bytes).into(), out);
                }
            }
            _ => panic!("`{name}` with {} numbers is not a command", numbers.len()),
        }
    }
}

fn padded(number: u64, padding: u16) -> Vec<u8> {
    [number.to_le_bytes().to_vec(), vec![7; padding.into()]].concat()
}

impl Handler<RaftMessage> for Replica {
    fn on_message(&mut self, from: NodeId, message: RaftMessage, host: &mut Host<RaftMessage>) {
        self.drive(host, |own, step| {
            own.raft().receive(ReplicaId(from.machine.0), message, step.now, &mut step.out);
            Ok(())
        });
    }

    fn on_timer(&mut self, _: u64, host: &mut Host<RaftMessage>) {
        if let Some(old) = self.timer.take() {
            host.cancel_timer(old.1);
        }
        self.drive(host, |own, step| {
            own.raft().tick(step.now, &mut step.out);
            if step.cluster.awaited == Some(None) {
                own.on_outputs(step)?;
                own.propose(1, 16, step);
            }
            Ok(())
        });
    }

    fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<DiskReply, DiskError>,
        host: &mut Host<RaftMessage>,
    ) {
        result.expect("no plan has errors of the disk");
        let Some((_, through)) = self.storage.in_flight.take_if(|write| write.0 == ticket) else {
            return;
        };
        self.drive(host, |own, step| {
            own.raft().on_persisted(through, step.now, &mut step.out);
            let frame = step.cluster.unfinished.remove(&own.id).expect("it was in flight");
            frame.on_durable(own.id, &mut step.cluster.checker)
        });
    }

    fn on_command(&mut self, command: &str, host: &mut Host<RaftMessage>) {
        let words = Vec::from_iter(command.split(':'));
        let numbers = Vec::from_iter(words[1..].iter().map(|word| word.parse().expect("a number")));
        self.drive(host, |own, step| {
            own.execute(words[0], &numbers, step);
            Ok(())
        });
    }
}

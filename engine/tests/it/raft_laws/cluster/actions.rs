//! Execution of a plan's actions.

use std::sync::Arc;

use stormglass_engine::raft::{
    Index, Membership, MessageKind, Raft, RaftMessage, RaftOutput, RaftPoint, RaftRefusal,
    ReplicaId, Term,
};
use stormglass_sim::time::{Instant, Span};

use super::super::plan::ReplicaSet;
use super::{Action, Armed, Cluster, Event, Fault, FaultPoint, ReplicaTarget, StepResult};

/// Returns the replicas in a bit mask.
pub(crate) fn members(mask: u8) -> Vec<ReplicaId> {
    (0..8).filter(|id| mask >> id & 1 == 1).map(ReplicaId).collect()
}

impl Cluster {
    fn leaders(&self) -> Vec<(Term, ReplicaId)> {
        let leads =
            |(id, machine): (u16, &super::Machine)| Some((machine.leader_term()?, ReplicaId(id)));
        (0..).zip(&self.machines).filter_map(leads).collect()
    }
    /// Returns the leader with the highest term.
    pub(super) fn leader(&self) -> Option<ReplicaId> {
        self.leaders().into_iter().max().map(|(_, id)| id)
    }
    fn resolve(&self, who: ReplicaTarget) -> Option<ReplicaId> {
        match who {
            ReplicaTarget::Leader => self.leader(),
            ReplicaTarget::OldLeader => self.leaders().into_iter().min().map(|(_, id)| id),
            ReplicaTarget::Replica(id) => Some(ReplicaId(id % self.plan.replicas)),
            ReplicaTarget::Other(number) => {
                let leader = self.leader()?;
                let others: Vec<_> = self.ids().filter(|id| *id != leader).collect();
                others.get(usize::from(number) % others.len().max(1)).copied()
            }
        }
    }
    fn resolve_set(&self, those: ReplicaSet) -> Option<u8> {
        let leader = || Some(1 << self.leader()?.0);
        Some(match those.leader {
            None => those.mask,
            Some(true) => those.mask | leader()?,
            Some(false) => those.mask & !leader()?,
        })
    }

    /// Executes an action. Does nothing if its target does not exist.
    pub(super) fn execute(&mut self, action: Action) -> StepResult {
        self.try_execute(action).unwrap_or(Ok(()))
    }

    fn try_execute(&mut self, action: Action) -> Option<StepResult> {
        let now = self.now;
        self.log(|| format!("{action:?}"));
        match action {
            Action::Propose { to, commands, bytes } => {
                let to = self.resolve_or_defer(to, action)?;
                return Some(self.propose(to, commands, bytes).map(drop));
            }
            Action::Read { from, again } => {
                let from = self.resolve_or_defer(from, action)?;
                return Some(self.read(from, again));
            }
            Action::Change { at, voters, learners } => {
                let at = self.resolve_or_defer(at, action)?;
                let all = (1 << self.plan.replicas) - 1;
                let (voters, learners) = (members(voters & all), members(learners & !voters & all));
                return Some(self.request(at, move |raft, now, out| {
                    raft.change_membership(voters, learners, now, out).is_ok()
                }));
            }
            Action::Transfer { at, to } => {
                let (at, to) = (self.resolve_or_defer(at, action)?, self.resolve(to)?);
                return Some(
                    self.request(at, move |raft, now, out| raft.transfer(to, now, out).is_ok()),
                );
            }
            Action::Compact { target: who, bytes } => {
                return Some(self.compact(self.resolve(who)?, bytes));
            }
            Action::Crash { target: who, keep, down } => {
                return Some(self.crash(self.resolve(who)?, keep, down));
            }
            Action::CrashAt { target: who, at, nth, keep, down } => {
                let who = self.resolve(who)?;
                let fault = Fault::Crash { keep, down };
                self.machine(who).armed.push(Armed { at, nth, fault });
            }
            Action::IsolateAt { target: who, at, nth, during } => {
                let who = self.resolve(who)?;
                let fault = Fault::Isolate { during };
                self.machine(who).armed.push(Armed { at, nth, fault });
            }
            Action::Pause { target: who, during } => {
                let who = self.resolve(who)?;
                self.machine(who).paused_until = now + during;
            }
            Action::SlowDisk { target: who, during } => {
                let who = self.resolve(who)?;
                self.machine(who).slow_disk_until = now + during;
            }
            Action::Cut { from, both, during } => {
                let from = self.resolve_set(from)?;
                if both {
                    self.isolate(from, during);
                } else {
                    self.network.cut(from, !from, now, now + during);
                }
            }
            Action::CutLink { from, to, during } => {
                let (from, to) = (self.resolve(from)?, self.resolve(to)?);
                self.network.cut(1 << from.0, 1 << to.0, now, now + during);
            }
            Action::Heal => self.network.heal(),
        }
        None
    }

    /// Resolves the target of a request. If the replica is paused, returns `None` and defers the
    /// request until it resumes. Transfers are dropped instead.
    fn resolve_or_defer(&mut self, target: ReplicaTarget, action: Action) -> Option<ReplicaId> {
        let replica = self.resolve(target)?;
        let paused = self.machine(replica).paused_until;
        if paused <= self.now {
            return Some(replica);
        }
        let deferred = match action {
            Action::Propose { commands, bytes, .. } => {
                Action::Propose { to: ReplicaTarget::Replica(replica.0), commands, bytes }
            }
            Action::Read { again, .. } => {
                Action::Read { from: ReplicaTarget::Replica(replica.0), again }
            }
            Action::Change { voters, learners, .. } => {
                Action::Change { at: ReplicaTarget::Replica(replica.0), voters, learners }
            }
            _ => return None,
        };
        // Client requests and Raft messages use different paths, so either may arrive first.
        if self.rng.percent(50) {
            self.early_sequence += 1;
            self.queue.insert((paused, self.early_sequence), Event::Act(deferred));
        } else {
            self.schedule(paused, Event::Act(deferred));
        }
        None
    }

    fn request(
        &mut self,
        replica: ReplicaId,
        call: impl FnOnce(&mut Raft, Instant, &mut Vec<RaftOutput>) -> bool,
    ) -> StepResult {
        self.drive(replica, |raft, now, out| {
            call(raft, now, out);
        })
    }

    /// Proposes unique commands. Returns whether the replica accepted them.
    pub(super) fn propose(
        &mut self,
        to: ReplicaId,
        commands: u8,
        bytes: u16,
    ) -> Result<bool, super::Violation> {
        let mut fresh = || -> Arc<[u8]> {
            self.requests += 1;
            let mut command = vec![0; usize::from(bytes).max(8)];
            command[..8].copy_from_slice(&self.requests.to_le_bytes());
            command.into()
        };
        let commands: Vec<_> = (0..commands).map(|_| fresh()).collect();
        let count = commands.len() as u64;
        let now = self.now;
        let machine = self.machine(to);
        let local = machine.to_local(now);
        let Some(raft) = &mut machine.raft else { return Ok(false) };
        let mut out = Vec::new();
        let result: Result<(Index, Term), RaftRefusal> = raft.propose(commands, local, &mut out);
        if let Ok((first, term)) = result {
            machine.proposals.extend((0..count).map(|n| (Index(first.0 + n), term)));
        }
        self.handle_outputs(to, out)?;
        Ok(result.is_ok())
    }

    fn read(&mut self, from: ReplicaId, again: bool) -> StepResult {
        self.requests += 1;
        let fresh = self.requests;
        let last_read = &mut self.machine(from).last_read;
        let request = if again { last_read.unwrap_or(fresh) } else { fresh };
        *last_read = Some(request);
        self.checker.on_read_start(request);
        self.request(from, move |raft, now, out| raft.read(request, now, out).is_ok())
    }

    fn compact(&mut self, replica: ReplicaId, bytes: u16) -> StepResult {
        let machine = self.machine(replica);
        let (applied, state) = (machine.applied, machine.state);
        let Some(raft) = &mut machine.raft else { return Ok(()) };
        let fresh =
            raft.state_to_persist().snapshot.is_none_or(|snapshot| snapshot.index.0 < applied);
        if applied == 0 || !fresh {
            return Ok(());
        }
        let mut data = state.to_le_bytes().to_vec();
        data.resize(8 + usize::from(bytes), 7);
        let mut out = Vec::new();
        raft.compact(Index(applied), data.into(), &mut out);
        self.handle_outputs(replica, out)
    }

    /// Sends a message through the lossy network. A fault armed for this message fires after it is
    /// sent.
    pub(super) fn send(
        &mut self,
        from: ReplicaId,
        to: ReplicaId,
        message: RaftMessage,
    ) -> StepResult {
        let point = self.inspect_message(from, to, &message)?;
        let arrivals = self.network.arrivals(from, to, self.now);
        for at in arrivals {
            self.schedule(at, Event::Deliver { from, to, message: message.clone() });
        }
        match point {
            Some(aim) => self.maybe_inject(from, |at| at == aim),
            None => Ok(()),
        }
    }

    /// Reports any vote in a message to the checker, and returns the fault point that the message
    /// represents.
    fn inspect_message(
        &mut self,
        from: ReplicaId,
        to: ReplicaId,
        message: &RaftMessage,
    ) -> Result<Option<FaultPoint>, super::Violation> {
        Ok(match message.kind {
            // A candidate that requests votes has voted for itself.
            MessageKind::Vote { .. } => {
                self.checker.on_vote_sent(from, message.term, from)?;
                Some(FaultPoint::VoteRequested)
            }
            MessageKind::VoteReply { granted: true } => {
                self.checker.on_vote_sent(from, message.term, to)?;
                Some(FaultPoint::VoteSent)
            }
            MessageKind::AppendReply { .. } => Some(FaultPoint::Acknowledged),
            _ => None,
        })
    }

    pub(super) fn count(&mut self, point: &RaftPoint) {
        match point {
            RaftPoint::MembershipChanged { .. } => self.stats.memberships += 1,
            RaftPoint::SnapshotInstalled { .. } => self.stats.installed += 1,
            _ => {}
        }
    }

    /// Ends all faults: heals the network, resumes paused replicas and restarts crashed ones.
    pub(super) fn stop_faults(&mut self) {
        let now = self.now;
        self.network.stop_faults();
        for machine in &mut self.machines {
            machine.paused_until = machine.paused_until.min(now);
            machine.slow_disk_until = now;
            machine.armed.clear();
        }
        let down = (0..).zip(&self.machines).filter(|(_, machine)| machine.raft.is_none());
        let down: Vec<(u16, u32)> = down.map(|(id, machine)| (id, machine.incarnation)).collect();
        for (id, life) in down {
            let at = now + Span::millis(u64::from(id));
            self.schedule(at, Event::Restart { replica: ReplicaId(id), incarnation: life });
        }
    }

    /// Returns the membership as seen by the leader with the highest term.
    pub(super) fn members(&self) -> Option<Membership> {
        let leader = &self.machines[usize::from(self.leader()?.0)];
        Some(leader.raft.as_ref()?.membership().clone())
    }
}

//! Verifies the invariants of Raft from the trace points that replicas report: `election-safety`
//! (one leader per term, elected by a quorum), `one-vote` (see `votes`), `log-matching`,
//! `leader-completeness`, `state-machine-safety` (see `state_machine`), `durable-quorum` and
//! `one-change` (see `durable`). A replica is identified by the reporting process.
//!
//! Does not verify: liveness (see `available`), or that messages agree with the trace points.
//! `linearizable` checks the answers to clients without them.
//!
//! An entry is committed when a leader declares it so. Leader completeness uses the term of that
//! declaration, not the term of the entry.
//!
//! Election safety, log matching, leader completeness and state machine safety are the properties
//! in figure 3 of the Raft paper (Ongaro and Ousterhout, 2014).
//!
//! After a restart, the checker may not know which unsynced entries a replica kept, so it tracks a
//! set of *possible logs* (see `log`). A check fails only if it fails for all of them.

use std::collections::VecDeque;

use stormglass_cluster::observation::Observation;
use stormglass_cluster::raft::{Index, RaftPoint, ReplicaId, Term};
use stormglass_sim::hash::Mixer;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_verdict::finding::{Invariant, LogEntry, RaftFinding, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{
    Checker, ClusterSnapshot, Frequent, MembershipSize, RunDescription,
};

mod durable;
mod log;
mod state_machine;
#[cfg(test)]
mod tests;
mod votes;

use durable::LeaderCommit;
use log::{PossibleLogs, TermLog};
use state_machine::{AppliedEntries, ApplyProgress};
use votes::Votes;

/// Models the logs, votes and commits of all replicas.
#[derive(Clone, Debug, Default)]
pub(crate) struct RaftChecker {
    coordinators: Vec<NodeId>,
    replicas: SortedMap<NodeId, Replica>,
    entries: SortedMap<(Index, Term), EntryInfo>,
    /// By index and term of the entry.
    memberships: SortedMap<(Index, Term), MembershipSize>,
    elections: SortedMap<Term, Election>,
    /// The entries that leaders have committed.
    committed: TermLog,
    /// Highest commit index declared by the leader of each term.
    commit_by_term: SortedMap<Term, Index>,
    recent_commits: VecDeque<LeaderCommit>,
    machines: AppliedEntries,
}

/// Identity of a log entry, which must be equal on all replicas.
#[derive(Clone, Copy, Debug)]
struct EntryInfo {
    /// Fingerprint of the entry and all its predecessors.
    chain: u64,
    fingerprint: u64,
    witness: Witness,
}

#[derive(Clone, Debug, Default)]
struct Replica {
    logs: PossibleLogs,
    /// Last durable index of the current log.
    durable: Index,
    /// Whether the log can no longer be tracked after a reported violation.
    is_untracked: bool,
    leader_term: Option<Term>,
    /// Commit index in the current incarnation.
    commit: Index,
    /// A reported membership whose entry has not been appended to the log yet.
    pending_membership: Option<(Index, MembershipSize)>,
    /// Last membership change in the current incarnation.
    last_change: Option<(Index, Witness)>,
    votes: Votes,
    progress: ApplyProgress,
}

/// A won election, with the possible logs of the winner at that time.
#[derive(Clone, Debug)]
struct Election {
    witness: Witness,
    logs: PossibleLogs,
    is_untracked: bool,
}

impl Checker for RaftChecker {
    const INVARIANTS: &[Invariant] = &[
        Invariant::ElectionSafety,
        Invariant::OneVote,
        Invariant::LogMatching,
        Invariant::LeaderCompleteness,
        Invariant::StateMachineSafety,
        Invariant::DurableQuorum,
        Invariant::OneChange,
    ];
    const READS: &[Frequent] = &[Frequent::Raft, Frequent::Applied];

    fn new(run: &RunDescription) -> Self {
        RaftChecker::with_replicas(run.coordinators.clone())
    }

    #[inline]
    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Raft(point) => self.on_trace_point(point, event),
            Observation::Applied { index, term, print } => {
                self.on_applied(index, term, print, event);
            }
            _ => {}
        }
    }

    /// "A server always uses the latest configuration in its log" (Ongaro's dissertation, 4.1).
    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        for &(node, used) in &snapshot.memberships {
            if let Some(newest) = self.membership(node).filter(|newest| *newest != used) {
                let MembershipSize { voters, joint } = used;
                let MembershipSize { voters: expected, joint: expected_joint } = newest;
                let finding =
                    RaftFinding::OtherMembership { voters, joint, expected, expected_joint };
                findings.report(Subject::COORDINATOR, finding.for_replica(node), []);
            }
        }
    }
}

impl RaftChecker {
    /// Creates the checker. All coordinators are voters until the membership changes.
    fn with_replicas(coordinators: Vec<NodeId>) -> Self {
        RaftChecker { coordinators, ..Default::default() }
    }

    fn on_trace_point(&mut self, point: RaftPoint, event: &mut CheckedEvent<'_>) {
        let replica = self.replicas.entry(event.node).or_default();
        match point {
            RaftPoint::Recovered { term, last } => self.on_recovered(term, last, event),
            RaftPoint::Campaigned { term } => {
                replica.leader_term = None;
                self.on_vote(term, None, event);
            }
            RaftPoint::VoteGranted { term, to } => self.on_vote(term, Some(to), event),
            RaftPoint::Elected { term } => self.on_elected(term, event),
            RaftPoint::SteppedDown { .. } => replica.leader_term = None,
            RaftPoint::Appended { index, term, print } => {
                replica.votes.on_appended(index);
                self.on_appended(index, term, print, event);
            }
            RaftPoint::Truncated { from } => self.on_truncated(from, event),
            RaftPoint::Persisted { last } => {
                replica.votes.on_persisted(last);
                replica.logs.on_persisted(last);
                replica.durable = last;
            }
            RaftPoint::Committed { index, term } => self.on_committed(index, term, event),
            RaftPoint::MembershipChanged { index, voters, joint } => {
                self.on_membership_changed(index, MembershipSize { voters, joint }, event);
            }
            RaftPoint::Compacted { index } => replica.progress.on_compacted(index),
            RaftPoint::SnapshotInstalled { index, term } => {
                self.on_snapshot_installed(index, term, event);
            }
            RaftPoint::SnapshotSent { .. } | RaftPoint::TransferBegan { .. } => {}
        }
    }

    /// Records the membership in the entry at `index`, or defers that until the entry is appended.
    fn on_membership_changed(
        &mut self,
        index: Index,
        membership: MembershipSize,
        event: &mut CheckedEvent<'_>,
    ) {
        let replica = self.replicas.entry(event.node).or_default();
        let term = match index {
            Index(0) => Some(Term(0)),
            _ => replica.logs.certain().and_then(|log| log.term_at(index)),
        };
        match term {
            Some(term) => {
                if self.memberships.insert((index, term), membership).is_none() {
                    self.check_late_membership(index, term, membership.voters, event);
                }
            }
            None => replica.pending_membership = Some((index, membership)),
        }
        self.check_membership_change(index, event);
    }

    fn replica_id(&self, node: NodeId) -> Option<ReplicaId> {
        let at = self.coordinators.iter().position(|known| *known == node)?;
        u16::try_from(at).ok().map(ReplicaId)
    }

    /// Whether any leader has declared this index committed.
    fn is_committed(&self, index: Index) -> bool {
        self.commit_by_term.values().any(|commit| *commit >= index)
    }

    fn on_recovered(&mut self, term: Term, last: Index, event: &mut CheckedEvent<'_>) {
        let replica = self.replicas.entry(event.node).or_default();
        (replica.leader_term, replica.commit, replica.pending_membership) = (None, Index(0), None);
        (replica.durable, replica.last_change) = (last, None);
        replica.votes.on_recovered(term, event);
        replica.progress.on_recovered();
        let previous_last = replica.logs.last_index();
        if !replica.logs.on_recovered(last) && !replica.is_untracked {
            replica.is_untracked = true;
            let finding = RaftFinding::LogTruncated { found: last, expected: previous_last }
                .for_replica(event.node);
            event.report(Subject::COORDINATOR, finding, []);
        }
    }

    /// Records a vote. `to` is `None` if a candidate votes for itself.
    fn on_vote(&mut self, term: Term, to: Option<ReplicaId>, event: &mut CheckedEvent<'_>) {
        let Some(to) = to.or_else(|| self.replica_id(event.node)) else { return };
        let replica = self.replicas.entry(event.node).or_default();
        replica.votes.on_vote(term, to, event);
    }

    fn on_elected(&mut self, term: Term, event: &mut CheckedEvent<'_>) {
        if let Some(other) = self.elections.get(&term).map(|election| election.witness) {
            let finding =
                RaftFinding::TwoLeaders { term, rival: other.node }.for_replica(event.node);
            event.report(Subject::COORDINATOR, finding, [other]);
        }
        self.check_election_quorum(term, event);
        let replica = self.replicas.entry(event.node).or_default();
        replica.leader_term = Some(term);
        let Replica { logs, is_untracked, .. } = replica.clone();
        self.elections.entry(term).or_insert(Election { witness: **event, logs, is_untracked });
        let earlier = self.commit_by_term.iter().filter(|(commit_term, _)| **commit_term < term);
        if let Some(upto) = earlier.map(|(_, index)| *index).max() {
            self.check_leader_completeness(term, upto, event);
        }
    }

    /// Checks that a quorum voted for a new leader, and marks the votes that it needed as sent.
    fn check_election_quorum(&mut self, term: Term, event: &mut CheckedEvent<'_>) {
        let Some(leader) = self.replica_id(event.node) else { return };
        let voted = |(_, replica): &(&NodeId, &Replica)| replica.votes.has_voted(term, leader);
        let voters: Vec<NodeId> = self.replicas.iter().filter(voted).map(|(n, _)| *n).collect();
        // With a bare quorum, every vote must have reached the leader. Otherwise only its own is
        // certain.
        let mut needed_voters = vec![event.node];
        if let Some(MembershipSize { voters: members, joint }) = self.membership(event.node) {
            let quorum = usize::from(members / 2 + 1);
            if voters.len() < quorum {
                let (replica, votes) = (event.node, voters.len() as u64);
                let finding = RaftFinding::ElectedWithoutQuorum { term, votes, voters: members }
                    .for_replica(replica);
                event.report(Subject::COORDINATOR, finding, []);
            } else if voters.len() == quorum && !joint {
                needed_voters = voters;
            }
        }
        for node in needed_voters {
            let Some(replica) = self.replicas.get_mut(&node) else { continue };
            replica.votes.mark_sent(node, term, leader, event);
        }
    }

    /// Returns the newest membership in a replica's log.
    fn membership(&self, node: NodeId) -> Option<MembershipSize> {
        let replica = self.replicas.get(&node).filter(|replica| !replica.is_untracked)?;
        let log = replica.logs.certain()?;
        let newest = self.memberships.iter().rev().find(|((index, term), _)| {
            let source = if log.is_in_snapshot(*index) { &self.committed } else { log };
            *index == Index(0) || source.term_at(*index) == Some(*term)
        });
        let coordinators = u16::try_from(self.coordinators.len()).ok()?;
        let initial = MembershipSize { voters: coordinators, joint: false };
        Some(newest.map_or(initial, |(_, membership)| *membership))
    }

    /// Checks that the leader of `term` was elected with all committed entries up to `upto`.
    fn check_leader_completeness(&mut self, term: Term, upto: Index, event: &mut CheckedEvent<'_>) {
        let Some(election) = self.elections.get_mut(&term).filter(|e| !e.is_untracked) else {
            return;
        };
        let has_all = |log: &TermLog| log.first_mismatch(&self.committed, upto).is_none();
        if election.logs.retain(has_all) {
            return;
        }
        election.is_untracked = true;
        let (leader, elected) = (election.witness.node, election.witness);
        let lacking = election.logs.possible()[0].first_mismatch(&self.committed, upto);
        let Some(index) = lacking else { return };
        let entry_term = self.committed.term_at(index).unwrap_or_default();
        let commits = self.commit_by_term.iter();
        let mut committers = commits.filter(|(earlier, last)| **earlier < term && **last >= index);
        let commit_term = committers.next().map_or(entry_term, |(earlier, _)| *earlier);
        let entry = LogEntry { index, term: entry_term };
        let finding = RaftFinding::LeaderLacksEntry { term, entry, committed_in: commit_term }
            .for_replica(leader);
        let mut events: Vec<Witness> =
            self.entries.get(&(index, entry_term)).map(|known| known.witness).into_iter().collect();
        events.push(elected);
        event.report(Subject::COORDINATOR, finding, events);
    }

    /// Checks that a replica's new commit index lies within its log, that a leader has declared it,
    /// and that the log agrees with the committed one.
    fn on_committed(&mut self, index: Index, term: Term, event: &mut CheckedEvent<'_>) {
        let node = event.node;
        let replica = self.replicas.entry(node).or_default();
        replica.commit = replica.commit.max(index);
        let is_leader = replica.leader_term == Some(term);
        let max_commit = self.commit_by_term.values().max().copied().unwrap_or_default();
        if is_leader {
            let term_commit = self.commit_by_term.entry(term).or_default();
            *term_commit = index.max(*term_commit);
        }
        if replica.is_untracked {
            return;
        }
        let mut violation = None;
        if index > replica.logs.last_index() {
            let last = replica.logs.last_index();
            violation = Some(RaftFinding::CommittedBeyondLog { index, last }.for_replica(node));
        } else if !is_leader && index > max_commit {
            violation = Some(RaftFinding::CommittedUnknown { index }.for_replica(node));
        } else if !replica.logs.retain(|log| log.first_mismatch(&self.committed, index).is_none()) {
            let log = &replica.logs.possible()[0];
            let at = log.first_mismatch(&self.committed, index).unwrap_or(index);
            let (found_term, committed_term) = (log.term_at(at), self.committed.term_at(at));
            let entry = LogEntry { index: at, term: found_term.unwrap_or_default() };
            let expected = committed_term.unwrap_or_default();
            violation = Some(RaftFinding::CommittedOther { entry, expected }.for_replica(node));
        }
        if let Some(finding) = violation {
            event.report(Subject::COORDINATOR, finding, []);
        } else if is_leader {
            self.on_leader_commit(index, term, event);
        }
    }

    /// Extends the committed log, and checks the commit against the quorum and later elections.
    fn on_leader_commit(&mut self, index: Index, term: Term, event: &mut CheckedEvent<'_>) {
        let Some(log) = self.replicas.get(&event.node).and_then(|r| r.logs.certain()) else {
            return;
        };
        self.committed.extend(log, index);
        self.check_durable_quorum(index, event);
        let later: Vec<Term> =
            self.elections.keys().copied().filter(|elected| *elected > term).collect();
        for term in later {
            self.check_leader_completeness(term, index, event);
        }
    }

    /// Checks log matching for a new entry: no gap, no decreasing term, and the same content and
    /// predecessors as on other replicas.
    fn on_appended(
        &mut self,
        index: Index,
        term: Term,
        fingerprint: u64,
        event: &mut CheckedEvent<'_>,
    ) {
        let node = event.node;
        let replica = self.replicas.entry(node).or_default();
        if replica.is_untracked {
            return;
        }
        let (entry, last) = (LogEntry { index, term }, replica.logs.last_index());
        // Fingerprint of the new entry and all its predecessors; `None` if those are not known for
        // certain.
        let chain = |log: &TermLog| {
            let before = self.entries.get(&(last, log.last_term())).map(|known| known.chain);
            let before = before.or_else(|| (last == Index(0)).then_some(0))?;
            let mut mixer = Mixer::new();
            mixer.pair(before, index.0);
            mixer.pair(term.0.into(), fingerprint);
            Some(mixer.finish64())
        };
        let follows = |log: &TermLog| log.last_term() <= term;
        let known = self.entries.get(&(index, term)).copied();
        let matches = |log: &TermLog| match (known, chain(log)) {
            (Some(known), Some(chain)) => known.chain == chain,
            _ => true,
        };
        let violation = if index.0 != last.0 + 1 {
            Some(RaftFinding::AppendedWithGap { entry, last }.for_replica(node))
        } else if !replica.logs.retain(follows) {
            let newer = replica.logs.possible()[0].last_term();
            Some(RaftFinding::AppendedOldTerm { entry, newer }.for_replica(node))
        } else if !replica.logs.retain(matches) {
            Some(match known.is_some_and(|known| known.fingerprint == fingerprint) {
                true => RaftFinding::HistoriesDiffer { entry }.for_replica(node),
                false => RaftFinding::EntriesDiffer { entry }.for_replica(node),
            })
        } else {
            None
        };
        if let Some(finding) = violation {
            replica.is_untracked = true;
            return event.report(Subject::COORDINATOR, finding, known.map(|known| known.witness));
        }
        if known.is_none()
            && let Some(chain) = replica.logs.certain().and_then(chain)
        {
            self.entries.insert((index, term), EntryInfo { chain, fingerprint, witness: **event });
        }
        replica.logs.append(index, term);
        if let Some((_, membership)) =
            replica.pending_membership.take_if(|(pending, _)| *pending == index)
        {
            self.memberships.insert((index, term), membership);
        }
    }

    fn on_truncated(&mut self, from: Index, event: &mut CheckedEvent<'_>) {
        let replica = self.replicas.entry(event.node).or_default();
        if from <= replica.commit {
            let (replica, committed) = (event.node, replica.commit);
            let finding = RaftFinding::CommittedRemoved { from, committed }.for_replica(replica);
            event.report(Subject::COORDINATOR, finding, []);
        }
        replica.votes.on_truncated(from);
        replica.truncate_durable(from);
        replica.logs.truncate(from);
    }

    fn on_snapshot_installed(&mut self, index: Index, term: Term, event: &mut CheckedEvent<'_>) {
        let replica = self.replicas.entry(event.node).or_default();
        let (log, last) = (replica.logs.certain(), replica.logs.last_index());
        // The replica must "retain log entries following it" (Ongaro's dissertation, figure 5.3).
        if last > index && log.and_then(|log| log.term_at(index)) == Some(term) {
            let entry = LogEntry { index, term };
            let finding = RaftFinding::DroppedBySnapshot { entry, last }.for_replica(event.node);
            event.report(Subject::COORDINATOR, finding, []);
        }
        let replica = self.replicas.entry(event.node).or_default();
        replica.logs.install(index, term);
        replica.truncate_durable(Index(index.0 + 1));
        replica.progress.on_installed(index);
        replica.is_untracked = false;
        let committed = self.committed.term_at(index);
        if !committed.map_or_else(|| self.is_committed(index), |known| known == term) {
            let entry = LogEntry { index, term };
            let finding = RaftFinding::SnapshotUncommitted { entry }.for_replica(event.node);
            event.report(Subject::COORDINATOR, finding, []);
        }
    }

    /// Checks that an applied entry is the committed one, and unaltered.
    fn on_applied(
        &mut self,
        index: Index,
        term: Term,
        fingerprint: u64,
        event: &mut CheckedEvent<'_>,
    ) {
        let (replica, entry) = (event.node, LogEntry { index, term });
        let known = self.entries.get(&(index, term));
        let violation = match self.committed.term_at(index) {
            Some(expected) if expected != term => {
                Some(RaftFinding::AppliedOther { entry, expected }.for_replica(replica))
            }
            _ if !self.is_committed(index) => {
                Some(RaftFinding::AppliedUncommitted { entry }.for_replica(replica))
            }
            _ if known.is_some_and(|known| known.fingerprint != fingerprint) => {
                Some(RaftFinding::AppliedAltered { entry }.for_replica(replica))
            }
            _ => None,
        };
        if let Some(finding) = violation {
            event.report(Subject::COORDINATOR, finding, known.map(|known| known.witness));
        }
        let RaftChecker { replicas, machines, .. } = self;
        let progress = &mut replicas.entry(event.node).or_default().progress;
        machines.on_applied(index, term, fingerprint, progress, event);
    }
}

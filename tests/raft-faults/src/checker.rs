//! Checker of the Raft invariants, which must hold after every step under any faults.
//!
//! Verifies: the five properties of figure 3.2 of the Raft thesis; that votes and commits rest on
//! durable state and on quorums of the membership in the log; that only one membership change is
//! pending at a time; that a disk returns what was written; and that reads are linearizable. The
//! checker observes protocol points, writes and messages, and keeps its own copy of each log.
//!
//! Does not verify: progress, which `progress` checks once faults have stopped; clocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_cluster::raft::{
    Entry, EntryBody, Index, Membership, RaftDurableState, RaftPoint, RaftSnapshot, ReplicaId,
    Term, fingerprint,
};
use stormglass_sim::hash::Mixer;
use stormglass_sim::units::Names;

mod commits;
#[cfg(test)]
mod tests;

/// Invariant of Raft. The numbers are sections of the Raft thesis.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Names)]
pub(crate) enum RaftInvariant {
    /// At most one leader is elected per term (3.4).
    ElectionSafety,
    /// A leader has the votes of a quorum of each half of the membership in its log (3.4, 4.3).
    ElectionQuorum,
    /// A replica casts at most one vote per term, across restarts (3.4, 3.8).
    OneVote,
    /// A leader neither overwrites nor deletes entries of its log (3.5).
    LeaderAppendOnly,
    /// Logs that have an entry with the same index and term are identical up to that entry (3.5).
    LogMatching,
    /// An entry committed in a term is in the log of every leader of a later term (3.6.3).
    LeaderCompleteness,
    /// All replicas apply the same entry at each index, and skip none (3.6.3).
    StateMachineSafety,
    /// A committed entry stays durable on a quorum of each half of the membership (3.8).
    DurableQuorum,
    /// A membership is appended only after the previous one and an entry of the leader's own term
    /// are committed (4.1, 4.3).
    OneChange,
    /// A restart recovers exactly the state that was durable before the crash (3.8).
    Recovery,
    /// A read sees every write that was acknowledged before the read began (6.4).
    LinearizableReads,
    /// Once faults have stopped, new entries are committed, and reach every member (3.9).
    Progress,
}

impl RaftInvariant {
    /// Returns whether the invariant is internal: a violation is harmless by itself, and only
    /// sometimes leads to the violation of another invariant.
    fn is_internal(self) -> bool {
        use RaftInvariant::{DurableQuorum, ElectionQuorum, OneChange, OneVote, Recovery};
        matches!(self, OneVote | ElectionQuorum | DurableQuorum | OneChange | Recovery)
    }
}

/// Set of invariants to check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CheckScope {
    /// All invariants, so that a bug is caught at its first effect.
    All,
    /// Only the invariants that are not internal.
    Harm,
}

/// Violation of an invariant.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Violation {
    pub(crate) invariant: RaftInvariant,
    pub(crate) text: String,
}

/// Result of checking one step.
pub(crate) type StepResult = Result<(), Violation>;

/// Returns a violation as an error.
pub(crate) fn violated<T>(invariant: RaftInvariant, text: String) -> Result<T, Violation> {
    Err(Violation { invariant, text })
}

/// Term of a log entry and the fingerprint of its body.
type EntryMark = (Term, u64);

/// A committed entry.
#[derive(Clone, Debug)]
struct Committed {
    mark: EntryMark,
    /// Term of the replica that first reported the commit. May be later than the entry's own term.
    commit_term: Term,
    /// Membership under which the entry was committed.
    membership: Arc<Membership>,
    /// Digest of the state machine after this entry.
    state: u64,
}

/// The checker's model of a replica.
#[derive(Clone, Debug, Default)]
struct Replica {
    /// Whole log, as reported by protocol points. The prefix under a snapshot is filled in from the
    /// committed entries.
    log: Vec<EntryMark>,
    /// Log on disk, as reported by completed writes.
    disk: Vec<EntryMark>,
    /// Term and vote on disk.
    hard_state: (Term, Option<ReplicaId>),
    /// Term in which the replica is currently leader.
    leader_term: Option<Term>,
    /// Highest commit index reported in this incarnation.
    commit: usize,
    /// Last index applied in this incarnation.
    applied: u64,
}

/// An election that was won.
#[derive(Clone, Debug)]
struct Election {
    term: Term,
    leader: ReplicaId,
    log: Vec<EntryMark>,
}

/// Checker of the invariants of one cluster.
#[derive(Clone, Debug)]
pub(crate) struct RaftChecker {
    scope: CheckScope,
    bootstrap: Arc<Membership>,
    memberships: BTreeMap<u64, Arc<Membership>>,
    /// For each index and term ever appended: the entry's fingerprint and the previous entry's
    /// term.
    entries: BTreeMap<(u64, Term), (u64, Term)>,
    committed: Vec<Committed>,
    elections: Vec<Election>,
    /// Votes that were sent to other replicas, by voter and term.
    votes: BTreeMap<(ReplicaId, Term), ReplicaId>,
    replicas: Vec<Replica>,
    /// Lowest index that a read starting now must see.
    read_floor: u64,
    reads: BTreeMap<u64, u64>,
}

/// Returns the state digest after one more entry. The digest is a hash chain over the entries.
pub(crate) fn next_state(state: u64, term: Term, fingerprint: u64) -> u64 {
    let mut mixer = Mixer::new();
    mixer.pair(state, term.0.into());
    mixer.word(fingerprint);
    mixer.finish64()
}

/// Returns whether the replicas for which `agrees` holds are a majority of each half.
pub(crate) fn is_quorum(membership: &Membership, agrees: impl Fn(ReplicaId) -> bool) -> bool {
    [&membership.voters, &membership.outgoing].into_iter().all(|half| {
        half.is_empty() || half.iter().filter(|voter| agrees(**voter)).count() > half.len() / 2
    })
}

impl RaftChecker {
    /// Creates a checker for a cluster with the initial membership `bootstrap`.
    pub(crate) fn new(replicas: u16, bootstrap: Membership, scope: CheckScope) -> Self {
        RaftChecker {
            scope,
            bootstrap: Arc::new(bootstrap),
            memberships: BTreeMap::new(),
            entries: BTreeMap::new(),
            committed: Vec::new(),
            elections: Vec::new(),
            votes: BTreeMap::new(),
            replicas: vec![Replica::default(); usize::from(replicas)],
            read_floor: 0,
            reads: BTreeMap::new(),
        }
    }

    /// Returns the highest index that any replica has reported as committed.
    pub(crate) fn last_committed(&self) -> u64 {
        self.committed.len() as u64
    }

    /// Returns a violation, unless the invariant is outside the scope.
    fn violated(&self, invariant: RaftInvariant, text: String) -> StepResult {
        if self.scope == CheckScope::Harm && invariant.is_internal() {
            Ok(())
        } else {
            violated(invariant, text)
        }
    }

    fn replica(&mut self, id: ReplicaId) -> &mut Replica {
        &mut self.replicas[usize::from(id.0)]
    }

    fn membership(&self, log: &[EntryMark]) -> Arc<Membership> {
        let found = log.iter().rev().find_map(|(_, print)| self.memberships.get(print));
        Arc::clone(found.unwrap_or(&self.bootstrap))
    }

    /// Checks the state that a replica recovered from its disk at startup.
    pub(crate) fn on_start(&mut self, id: ReplicaId, recovered: &RaftDurableState) -> StepResult {
        let log = self.full_log(id, recovered)?;
        let replica = self.replica(id);
        if (recovered.term, recovered.vote) != replica.hard_state || log != replica.disk {
            let (term, vote) = replica.hard_state;
            let text = format!(
                "{id} found {} with vote {:?} and {} entries, but {} with vote {vote:?} and {} \
                 entries were durable",
                recovered.term.0,
                recovered.vote,
                log.len(),
                term.0,
                replica.disk.len()
            );
            self.violated(RaftInvariant::Recovery, text)?;
        }
        let (disk, hard) = (log.clone(), (recovered.term, recovered.vote));
        let replica = self.replica(id);
        *replica = Replica { log, disk, hard_state: hard, ..Replica::default() };
        Ok(())
    }

    /// Returns the whole log that a durable state represents, including the prefix under its
    /// snapshot.
    fn full_log(
        &self,
        id: ReplicaId,
        durable: &RaftDurableState,
    ) -> Result<Vec<EntryMark>, Violation> {
        let mut log = Vec::new();
        if let Some(snapshot) = &durable.snapshot {
            self.check_snapshot(id, snapshot.index, snapshot.term)?;
            let covered = &self.committed[..snapshot.index.0 as usize];
            log.extend(covered.iter().map(|entry| entry.mark));
        }
        for entry in &durable.entries {
            if entry.index.0 != log.len() as u64 + 1 {
                let text = format!("{id} has a gap before {} on its disk", entry.index.0);
                return violated(RaftInvariant::Recovery, text);
            }
            log.push((entry.term, fingerprint(&entry.body)));
        }
        Ok(log)
    }

    fn check_snapshot(&self, id: ReplicaId, index: Index, term: Term) -> StepResult {
        match self.committed.get((index.0 as usize).wrapping_sub(1)) {
            Some(entry) if entry.mark.0 == term => Ok(()),
            _ => violated(
                RaftInvariant::StateMachineSafety,
                format!("{id} has a snapshot of {} in term {}, not committed", index.0, term.0),
            ),
        }
    }

    /// Checks a protocol point that a replica has passed.
    pub(crate) fn on_point(&mut self, id: ReplicaId, point: RaftPoint) -> StepResult {
        match point {
            RaftPoint::Elected { term } => self.on_elected(id, term),
            RaftPoint::SteppedDown { .. } => {
                self.replica(id).leader_term = None;
                Ok(())
            }
            RaftPoint::Appended { index, term, print } => {
                self.on_appended(id, index, (term, print))
            }
            RaftPoint::Truncated { from } => self.on_truncated(id, from),
            RaftPoint::Persisted { last } => {
                let replica = self.replica(id);
                let at = last.0 as usize;
                if replica.disk.get(..at) == replica.log.get(..at) {
                    return Ok(());
                }
                self.violated(
                    RaftInvariant::Recovery,
                    format!("{id} wrongly considers its log durable up to {at}"),
                )
            }
            RaftPoint::Committed { index, term } => self.on_committed(id, index, term),
            RaftPoint::Compacted { index } if index.0 > self.replica(id).applied => violated(
                RaftInvariant::StateMachineSafety,
                format!("{id} compacts up to {}, which it has not applied", index.0),
            ),
            RaftPoint::SnapshotInstalled { index, term } => {
                self.on_snapshot_installed(id, index, term)
            }
            _ => Ok(()),
        }
    }

    fn on_elected(&mut self, id: ReplicaId, term: Term) -> StepResult {
        if let Some(other) = self.elections.iter().find(|election| election.term == term) {
            let text = format!("{id} and {} were elected in term {}", other.leader, term.0);
            return violated(RaftInvariant::ElectionSafety, text);
        }
        let replica = &self.replicas[usize::from(id.0)];
        let log = replica.log.clone();
        let membership = self.membership(&log);
        let voted = |voter: ReplicaId| {
            let own = voter == id && replica.hard_state == (term, Some(id));
            own || self.votes.get(&(voter, term)) == Some(&id)
        };
        if !is_quorum(&membership, voted) {
            let text = format!("{id} leads term {} without a quorum of {membership:?}", term.0);
            self.violated(RaftInvariant::ElectionQuorum, text)?;
        }
        for (at, entry) in self.committed.iter().enumerate() {
            if entry.commit_term < term && log.get(at) != Some(&entry.mark) {
                let text = format!(
                    "{id} leads term {} without entry {}, committed in term {}",
                    term.0,
                    at + 1,
                    entry.commit_term.0
                );
                return violated(RaftInvariant::LeaderCompleteness, text);
            }
        }
        self.elections.push(Election { term, leader: id, log });
        self.replica(id).leader_term = Some(term);
        Ok(())
    }

    fn on_appended(&mut self, id: ReplicaId, index: Index, mark: EntryMark) -> StepResult {
        let log = &mut self.replicas[usize::from(id.0)].log;
        if index.0 != log.len() as u64 + 1 {
            let text = format!("{id} appends entry {} to a log of length {}", index.0, log.len());
            return violated(RaftInvariant::LogMatching, text);
        }
        let before = log.last().map_or(Term(0), |last| last.0);
        log.push(mark);
        let known = self.entries.entry((index.0, mark.0)).or_insert((mark.1, before));
        if *known != (mark.1, before) {
            let text = format!("{id} has a conflicting entry {} of term {}", index.0, mark.0.0);
            return violated(RaftInvariant::LogMatching, text);
        }
        Ok(())
    }

    fn on_truncated(&mut self, id: ReplicaId, from: Index) -> StepResult {
        let replica = self.replica(id);
        if let Some(term) = replica.leader_term {
            let text = format!("{id} leads term {} and truncates its log at {}", term.0, from.0);
            return violated(RaftInvariant::LeaderAppendOnly, text);
        }
        if from.0 <= replica.applied {
            let text = format!("{id} truncates its log at {}, which it has applied", from.0);
            return violated(RaftInvariant::StateMachineSafety, text);
        }
        replica.log.truncate(from.0 as usize - 1);
        Ok(())
    }

    fn on_snapshot_installed(&mut self, id: ReplicaId, index: Index, term: Term) -> StepResult {
        self.check_snapshot(id, index, term)?;
        let covered = self.committed[..index.0 as usize].iter().map(|entry| entry.mark).collect();
        let replica = self.replica(id);
        if replica.leader_term.is_some() {
            return violated(
                RaftInvariant::LeaderAppendOnly,
                format!("{id} leads and installs a snapshot"),
            );
        }
        replica.log = covered;
        replica.commit = replica.commit.max(index.0 as usize);
        Ok(())
    }

    /// Checks a vote that a replica sends. A vote request counts as a vote for the sender.
    pub(crate) fn on_vote_sent(
        &mut self,
        voter: ReplicaId,
        term: Term,
        to: ReplicaId,
    ) -> StepResult {
        let first_vote = *self.votes.entry((voter, term)).or_insert(to);
        if first_vote != to {
            let text = format!("{voter} votes for {first_vote} and for {to} in term {}", term.0);
            self.violated(RaftInvariant::OneVote, text)?;
        }
        Ok(())
    }

    /// Records the memberships among entries about to be written, and checks those that a leader
    /// appends.
    pub(crate) fn on_write(&mut self, id: ReplicaId, entries: &[Entry]) -> StepResult {
        self.record_memberships(entries);
        for entry in entries.iter().filter(|entry| matches!(entry.body, EntryBody::Membership(_))) {
            if self.replica(id).leader_term == Some(entry.term) {
                self.check_one_change(id, entry)?;
            }
        }
        Ok(())
    }

    /// Records the membership entries by fingerprint.
    fn record_memberships(&mut self, entries: &[Entry]) {
        for entry in entries {
            if let EntryBody::Membership(membership) = &entry.body {
                self.memberships.insert(fingerprint(&entry.body), Arc::clone(membership));
            }
        }
    }

    /// Checks an entry that a replica applies.
    pub(crate) fn on_apply(&mut self, id: ReplicaId, entry: &Entry) -> StepResult {
        let (index, mark) = (entry.index.0, (entry.term, fingerprint(&entry.body)));
        let known = self.committed.get(index as usize - 1).map(|known| known.mark);
        let replica = self.replica(id);
        if index != replica.applied + 1 {
            let text = format!("{id} applies {index} after {}", replica.applied);
            return violated(RaftInvariant::StateMachineSafety, text);
        }
        if known != Some(mark) || index as usize > replica.commit {
            let text = format!("{id} applies {index} of term {}, not committed", entry.term.0);
            return violated(RaftInvariant::StateMachineSafety, text);
        }
        replica.applied = index;
        Ok(())
    }

    /// Checks a snapshot that a replica restores. `state` is the digest in the snapshot.
    pub(crate) fn on_restore(
        &mut self,
        id: ReplicaId,
        snapshot: &RaftSnapshot,
        state: u64,
    ) -> StepResult {
        self.check_snapshot(id, snapshot.index, snapshot.term)?;
        let at = snapshot.index.0 as usize;
        let expected = self.committed[at - 1].state;
        let log: Vec<EntryMark> = self.committed[..at].iter().map(|entry| entry.mark).collect();
        let membership = self.membership(&log);
        let replica = self.replica(id);
        let is_rollback = snapshot.index.0 <= replica.applied;
        replica.applied = snapshot.index.0;
        replica.commit = replica.commit.max(at);
        if is_rollback || state != expected || *membership != snapshot.membership {
            let text = format!("{id} restores a snapshot of {at} that is not what was applied");
            return violated(RaftInvariant::StateMachineSafety, text);
        }
        Ok(())
    }

    /// Records that a client has seen `index`, through an acknowledged proposal or a read.
    pub(crate) fn on_acknowledged(&mut self, index: u64) {
        self.read_floor = self.read_floor.max(index);
    }

    /// Records the start of a read.
    pub(crate) fn on_read_start(&mut self, request: u64) {
        self.reads.insert(request, self.read_floor);
    }

    /// Checks the index at which a replica offers to serve a read.
    pub(crate) fn on_read_ready(&mut self, id: ReplicaId, request: u64, index: u64) -> StepResult {
        let Some(floor) = self.reads.remove(&request) else {
            let text = format!("{id} answers read {request}, which nobody waits for");
            return violated(RaftInvariant::LinearizableReads, text);
        };
        if index < floor {
            let text = format!("{id} serves a read at {index}, {floor} was acknowledged before");
            return violated(RaftInvariant::LinearizableReads, text);
        }
        Ok(())
    }
}

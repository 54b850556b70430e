//! Verifies the invariants of Raft from the points that replicas pass: `election-safety` (one
//! leader a term, elected by a quorum), `one-vote` (see `votes`), `log-matching`,
//! `leader-completeness`, `state-machine-safety` (see `machine`), `durable-quorum` and `one-change`
//! (see `durable`). A replica is the process that observes.
//!
//! Does not verify: liveness, or that messages say what the points do.
//!
//! What counts as committed is what a leader says of its log. The term in which it said so counts
//! for leader completeness, not the entry's own.

use std::collections::VecDeque;

use stormglass_engine::observation::Observation;
use stormglass_engine::raft::{Index, RaftPoint, ReplicaId, Term};
use stormglass_sim::hash::Mixer;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;

use crate::checkers::checker::{Checker, Conditions, Findings, Look, Seen};
use crate::checkers::finding::{Invariant, LogEntry, RaftFinding, Subject, Witness};

mod durable;
mod log;
mod machine;
#[cfg(test)]
mod tests;
mod votes;

use durable::Word;
use log::{Log, Logs};
use machine::{Machines, Progress};
use votes::Votes;

/// All replicas.
#[derive(Clone, Debug)]
pub(crate) struct Raft {
    coordinators: Vec<NodeId>,
    replicas: SortedMap<NodeId, Replica>,
    entries: SortedMap<(Index, Term), Known>,
    /// Voters of the new half, and whether it is joint, by place and term of the entry.
    memberships: SortedMap<(Index, Term), (u16, bool)>,
    elections: SortedMap<Term, Election>,
    /// What leaders committed, and how far leaders of each term said so.
    committed: Log,
    told: SortedMap<Term, Index>,
    /// The last of what leaders said, with who had it.
    words: VecDeque<Word>,
    machines: Machines,
}

/// What an entry is, wherever it is.
#[derive(Clone, Copy, Debug)]
struct Known {
    /// Fingerprint of it and all before it.
    chain: u64,
    print: u64,
    seen: Witness,
}

#[derive(Clone, Debug, Default)]
struct Replica {
    logs: Logs,
    /// Its log as it is now is durable up to here.
    durable: Index,
    /// Its log makes no sense any more, which was said once.
    lost: bool,
    /// The term that it leads.
    leads: Option<Term>,
    /// How far it took its log for committed in this life.
    commit: Index,
    /// A membership whose entry has not been seen in its log.
    membership: Option<(Index, (u16, bool))>,
    /// The last membership that came into force in this life.
    changed: Option<(Index, Witness)>,
    votes: Votes,
    progress: Progress,
}

/// An election, and the log with which it was won.
#[derive(Clone, Debug)]
struct Election {
    seen: Witness,
    logs: Logs,
    lost: bool,
}

impl Checker for Raft {
    const INVARIANTS: &[Invariant] = &[
        Invariant::ElectionSafety,
        Invariant::OneVote,
        Invariant::LogMatching,
        Invariant::LeaderCompleteness,
        Invariant::StateMachineSafety,
        Invariant::DurableQuorum,
        Invariant::OneChange,
    ];

    fn new(run: &Conditions) -> Self {
        Raft::of(run.coordinators.clone())
    }

    #[inline]
    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Raft(point) => self.passed(point, seen),
            Observation::Applied { index, term, print } => {
                self.applied((index, term, print), seen);
            }
            _ => {}
        }
    }

    /// "A server always uses the latest configuration in its log" (Ongaro's dissertation, 4.1).
    fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
        for &(node, used) in &look.memberships {
            if let Some(newest) = self.membership(node).filter(|newest| *newest != used) {
                let ((voters, joint), (expected, expected_joint)) = (used, newest);
                let what = RaftFinding::OtherMembership { voters, joint, expected, expected_joint };
                findings.report(Subject::COORDINATOR, what.of(node), []);
            }
        }
    }
}

impl Raft {
    /// The replicas of a cluster; all of them vote unless a membership says otherwise.
    fn of(coordinators: Vec<NodeId>) -> Self {
        Raft {
            coordinators,
            replicas: SortedMap::new(),
            entries: SortedMap::new(),
            memberships: SortedMap::new(),
            elections: SortedMap::new(),
            committed: Log::default(),
            told: SortedMap::new(),
            words: VecDeque::new(),
            machines: Machines::default(),
        }
    }

    fn passed(&mut self, point: RaftPoint, seen: &mut Seen<'_>) {
        let replica = self.replicas.entry(seen.node).or_default();
        match point {
            RaftPoint::Recovered { term, last } => self.recovered(term, last, seen),
            RaftPoint::Campaigned { term } => {
                replica.leads = None;
                self.voted(term, None, seen);
            }
            RaftPoint::VoteGranted { term, to } => self.voted(term, Some(to), seen),
            RaftPoint::Elected { term } => self.elected(term, seen),
            RaftPoint::SteppedDown { .. } => replica.leads = None,
            RaftPoint::Appended { index, term, print } => {
                replica.votes.appended(index);
                self.appended((index, term, print), seen);
            }
            RaftPoint::Truncated { from } => self.truncated(from, seen),
            RaftPoint::Persisted { last } => {
                replica.votes.persisted(last);
                replica.logs.persisted(last);
                replica.durable = last;
            }
            RaftPoint::Committed { index, term } => self.committed(index, term, seen),
            RaftPoint::MembershipChanged { index, voters, joint } => {
                self.in_force(index, (voters, joint), seen);
            }
            RaftPoint::Compacted { index } => replica.progress.compacted(index),
            RaftPoint::SnapshotInstalled { index, term } => {
                self.installed(index, term, seen);
            }
            RaftPoint::SnapshotSent { .. } | RaftPoint::TransferBegan { .. } => {}
        }
    }

    fn in_force(&mut self, index: Index, membership: (u16, bool), seen: &mut Seen<'_>) {
        let replica = self.replicas.entry(seen.node).or_default();
        let term = match index {
            Index(0) => Some(Term(0)),
            _ => replica.logs.certain().and_then(|log| log.term_at(index)),
        };
        match term {
            Some(term) => {
                if self.memberships.insert((index, term), membership).is_none() {
                    self.count_late((index, term), membership.0, seen);
                }
            }
            None => replica.membership = Some((index, membership)),
        }
        self.changed(index, seen);
    }

    fn id(&self, node: NodeId) -> Option<ReplicaId> {
        let at = self.coordinators.iter().position(|known| *known == node)?;
        u16::try_from(at).ok().map(ReplicaId)
    }

    /// Whether a leader has said that an entry is committed.
    fn is_told(&self, index: Index) -> bool {
        self.told.values().any(|told| *told >= index)
    }

    fn recovered(&mut self, term: Term, last: Index, seen: &mut Seen<'_>) {
        let replica = self.replicas.entry(seen.node).or_default();
        (replica.leads, replica.commit, replica.membership) = (None, Index(0), None);
        (replica.durable, replica.changed) = (last, None);
        replica.votes.recovered(term, seen);
        replica.progress.recovered();
        let had = replica.logs.last();
        if !replica.logs.recovered(last) && !replica.lost {
            replica.lost = true;
            let what = RaftFinding::LogTruncated { found: last, expected: had }.of(seen.node);
            seen.report(Subject::COORDINATOR, what, []);
        }
    }

    fn voted(&mut self, term: Term, to: Option<ReplicaId>, seen: &mut Seen<'_>) {
        let Some(to) = to.or_else(|| self.id(seen.node)) else { return };
        let replica = self.replicas.entry(seen.node).or_default();
        replica.votes.cast((term, to), seen);
    }

    fn elected(&mut self, term: Term, seen: &mut Seen<'_>) {
        if let Some(other) = self.elections.get(&term).map(|election| election.seen) {
            let what = RaftFinding::TwoLeaders { term, rival: other.node }.of(seen.node);
            seen.report(Subject::COORDINATOR, what, [other]);
        }
        self.count_votes(term, seen);
        let replica = self.replicas.entry(seen.node).or_default();
        replica.leads = Some(term);
        let Replica { logs, lost, .. } = replica.clone();
        self.elections.entry(term).or_insert(Election { seen: **seen, logs, lost });
        let earlier =
            self.told.iter().filter(|(told, _)| **told < term).map(|(_, index)| *index).max();
        if let Some(upto) = earlier {
            self.complete(term, upto, seen);
        }
    }

    /// Whether a quorum can have voted for a leader; whose votes it cannot have done without.
    fn count_votes(&mut self, term: Term, seen: &mut Seen<'_>) {
        let Some(leader) = self.id(seen.node) else { return };
        let voted = |(_, replica): &(&NodeId, &Replica)| replica.votes.has(term, leader);
        let voters: Vec<NodeId> = self.replicas.iter().filter(voted).map(|(n, _)| *n).collect();
        let mut told = vec![seen.node];
        if let Some((members, joint)) = self.membership(seen.node) {
            let quorum = usize::from(members / 2 + 1);
            if voters.len() < quorum {
                let (replica, votes) = (seen.node, voters.len() as u64);
                let what =
                    RaftFinding::ElectedWithoutQuorum { term, votes, voters: members }.of(replica);
                seen.report(Subject::COORDINATOR, what, []);
            } else if voters.len() == quorum && !joint {
                told = voters;
            }
        }
        for node in told {
            let Some(replica) = self.replicas.get_mut(&node) else { continue };
            replica.votes.counted((node, term, leader), seen);
        }
    }

    /// The voters of the new half of the membership in a replica's log, and whether it is joint.
    fn membership(&self, node: NodeId) -> Option<(u16, bool)> {
        let replica = self.replicas.get(&node).filter(|replica| !replica.lost)?;
        let log = replica.logs.certain()?;
        let newest = self.memberships.iter().rev().find(|((index, term), _)| {
            let of = if log.is_in_snapshot(*index) { &self.committed } else { log };
            *index == Index(0) || of.term_at(*index) == Some(*term)
        });
        let all = u16::try_from(self.coordinators.len()).ok()?;
        Some(newest.map_or((all, false), |(_, membership)| *membership))
    }

    /// Whether the leader of a term has what was committed up to a place.
    fn complete(&mut self, term: Term, upto: Index, seen: &mut Seen<'_>) {
        let Some(election) = self.elections.get_mut(&term).filter(|e| !e.lost) else { return };
        let has_all = |log: &Log| log.lacks(&self.committed, upto).is_none();
        if election.logs.retain(has_all) {
            return;
        }
        election.lost = true;
        let (leader, elected) = (election.seen.node, election.seen);
        let lacking = election.logs.possible()[0].lacks(&self.committed, upto);
        let Some(index) = lacking else { return };
        let of = self.committed.term_at(index).unwrap_or_default();
        let mut tellers = self.told.iter().filter(|(t, i)| **t < term && **i >= index);
        let by = tellers.next().map_or(of, |(teller, _)| *teller);
        let entry = LogEntry { index, term: of };
        let what = RaftFinding::LeaderLacksEntry { term, entry, committed_in: by }.of(leader);
        let mut events: Vec<Witness> =
            self.entries.get(&(index, of)).map(|known| known.seen).into_iter().collect();
        events.push(elected);
        seen.report(Subject::COORDINATOR, what, events);
    }

    fn committed(&mut self, index: Index, term: Term, seen: &mut Seen<'_>) {
        let node = seen.node;
        let replica = self.replicas.entry(node).or_default();
        replica.commit = replica.commit.max(index);
        let leads = replica.leads == Some(term);
        let told = self.told.values().max().copied().unwrap_or_default();
        if leads {
            let told = self.told.entry(term).or_default();
            *told = index.max(*told);
        }
        if replica.lost {
            return;
        }
        let mut wrong = None;
        if index > replica.logs.last() {
            let last = replica.logs.last();
            wrong = Some(RaftFinding::CommittedBeyondLog { index, last }.of(node));
        } else if !leads && index > told {
            wrong = Some(RaftFinding::CommittedUnknown { index }.of(node));
        } else if !replica.logs.retain(|log| log.lacks(&self.committed, index).is_none()) {
            let log = &replica.logs.possible()[0];
            let at = log.lacks(&self.committed, index).unwrap_or(index);
            let (own, due) = (log.term_at(at), self.committed.term_at(at));
            let entry = LogEntry { index: at, term: own.unwrap_or_default() };
            let expected = due.unwrap_or_default();
            wrong = Some(RaftFinding::CommittedOther { entry, expected }.of(node));
        }
        if let Some(what) = wrong {
            seen.report(Subject::COORDINATOR, what, []);
        } else if leads {
            self.lead(index, term, seen);
        }
    }

    /// A leader's word of what is committed.
    fn lead(&mut self, index: Index, term: Term, seen: &mut Seen<'_>) {
        let Some(log) = self.replicas.get(&seen.node).and_then(|r| r.logs.certain()) else {
            return;
        };
        self.committed.extend(log, index);
        self.count_durable(index, seen);
        let later: Vec<Term> =
            self.elections.keys().copied().filter(|elected| *elected > term).collect();
        for term in later {
            self.complete(term, index, seen);
        }
    }

    fn appended(&mut self, (index, term, print): (Index, Term, u64), seen: &mut Seen<'_>) {
        let node = seen.node;
        let replica = self.replicas.entry(node).or_default();
        if replica.lost {
            return;
        }
        let (entry, last) = (LogEntry { index, term }, replica.logs.last());
        // None if what is before is not known for certain.
        let chain = |log: &Log| {
            let before = self.entries.get(&(last, log.last_term())).map(|known| known.chain);
            let before = before.or_else(|| (last == Index(0)).then_some(0))?;
            let mut mixer = Mixer::new();
            mixer.pair(before, index.0);
            mixer.pair(term.0.into(), print);
            Some(mixer.finish64())
        };
        let follows = |log: &Log| log.last_term() <= term;
        let known = self.entries.get(&(index, term)).copied();
        let matches = |log: &Log| match (known, chain(log)) {
            (Some(known), Some(chain)) => known.chain == chain,
            _ => true,
        };
        let wrong = if index.0 != last.0 + 1 {
            Some(RaftFinding::AppendedWithGap { entry, last }.of(node))
        } else if !replica.logs.retain(follows) {
            let newer = replica.logs.possible()[0].last_term();
            Some(RaftFinding::AppendedOldTerm { entry, newer }.of(node))
        } else if !replica.logs.retain(matches) {
            Some(match known.is_some_and(|known| known.print == print) {
                true => RaftFinding::HistoriesDiffer { entry }.of(node),
                false => RaftFinding::EntriesDiffer { entry }.of(node),
            })
        } else {
            None
        };
        if let Some(what) = wrong {
            replica.lost = true;
            return seen.report(Subject::COORDINATOR, what, known.map(|known| known.seen));
        }
        if known.is_none()
            && let Some(chain) = replica.logs.certain().and_then(chain)
        {
            self.entries.insert((index, term), Known { chain, print, seen: **seen });
        }
        replica.logs.append(index, term);
        if let Some((_, membership)) = replica.membership.take_if(|(of, _)| *of == index) {
            self.memberships.insert((index, term), membership);
        }
    }

    fn truncated(&mut self, from: Index, seen: &mut Seen<'_>) {
        let replica = self.replicas.entry(seen.node).or_default();
        if from <= replica.commit {
            let (replica, committed) = (seen.node, replica.commit);
            let what = RaftFinding::CommittedRemoved { from, committed }.of(replica);
            seen.report(Subject::COORDINATOR, what, []);
        }
        replica.votes.truncated(from);
        replica.cut_durable(from);
        replica.logs.truncate(from);
    }

    fn installed(&mut self, index: Index, term: Term, seen: &mut Seen<'_>) {
        let replica = self.replicas.entry(seen.node).or_default();
        let (log, last) = (replica.logs.certain(), replica.logs.last());
        // It is to "retain log entries following it" (figure 5.3).
        if last > index && log.and_then(|log| log.term_at(index)) == Some(term) {
            let entry = LogEntry { index, term };
            let what = RaftFinding::DroppedBySnapshot { entry, last }.of(seen.node);
            seen.report(Subject::COORDINATOR, what, []);
        }
        let replica = self.replicas.entry(seen.node).or_default();
        replica.logs.install(index, term);
        replica.cut_durable(Index(index.0 + 1));
        replica.progress.installed(index);
        replica.lost = false;
        let committed = self.committed.term_at(index);
        if !committed.map_or_else(|| self.is_told(index), |of| of == term) {
            let entry = LogEntry { index, term };
            let what = RaftFinding::SnapshotUncommitted { entry }.of(seen.node);
            seen.report(Subject::COORDINATOR, what, []);
        }
    }

    fn applied(&mut self, (index, term, print): (Index, Term, u64), seen: &mut Seen<'_>) {
        let (replica, entry) = (seen.node, LogEntry { index, term });
        let known = self.entries.get(&(index, term));
        let wrong = match self.committed.term_at(index) {
            Some(expected) if expected != term => {
                Some(RaftFinding::AppliedOther { entry, expected }.of(replica))
            }
            _ if !self.is_told(index) => {
                Some(RaftFinding::AppliedUncommitted { entry }.of(replica))
            }
            _ if known.is_some_and(|known| known.print != print) => {
                Some(RaftFinding::AppliedAltered { entry }.of(replica))
            }
            _ => None,
        };
        if let Some(what) = wrong {
            seen.report(Subject::COORDINATOR, what, known.map(|known| known.seen));
        }
        let Raft { replicas, machines, .. } = self;
        let progress = &mut replicas.entry(seen.node).or_default().progress;
        machines.applies((index, term, print), progress, seen);
    }
}

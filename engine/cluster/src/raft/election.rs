//! Terms, votes, leader election and step-down (3.4, 3.6, 6.2, 9.6).
//!
//! A replica without contact to a leader for an election timeout first asks whether it would win
//! (*pre-vote*), so a partitioned replica causes no disruption when it rejoins. A replica refuses
//! votes for the minimum election timeout after contact with a leader (*stickiness*). A leader
//! without replies from a quorum for an election timeout steps down (*check-quorum*).
//!
//! Section numbers and quotations refer to Ongaro's Raft dissertation. The *electorate* is the
//! membership whose votes count in the current election. `self.bug(..)` is false unless that bug is
//! planted.

use alloc::vec::Vec;

use stormglass_sim::hash::Mixer;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;

use crate::probes::Probe;
use crate::raft::bugs;
use crate::raft::entry::EntryBody;
use crate::raft::follower_progress::Progress;
use crate::raft::message::MessageKind;
use crate::raft::output::{RaftOutput, RaftPoint, probe};
use crate::raft::replica::{LeaderState, Raft};
use crate::raft::types::{Index, RaftRole, ReplicaId, Term};

/// Time without a durable write after which a leader no longer counts itself towards its quorum.
const DISK_TIMEOUT: Span = Span::secs(10);

/// The reason for an election: a timeout, or a leadership transfer, which overrides stickiness.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ElectionCause {
    Timeout,
    Transfer,
}

impl Raft {
    /// "Election timeouts are chosen randomly from a fixed interval" (3.4).
    pub(super) fn reset_election_timer(&mut self, now: Instant) {
        let Between { min, max } = self.settings.election_timeout;
        let mut mixer = Mixer::new();
        mixer.pair(self.timeout_seed, self.timeout_draws);
        self.timeout_draws += 1;
        let width = max.as_nanos().saturating_sub(min.as_nanos()).saturating_add(1);
        self.election_at = now + min + Span::nanos(mixer.finish64() % width);
    }

    /// Records a message from the leader of the current term.
    pub(super) fn on_leader_contact(&mut self, leader: ReplicaId, now: Instant) {
        assert!(self.leader_state.is_none(), "a leader follows no other leader");
        self.role = RaftRole::Follower;
        self.leader = Some(leader);
        self.leader_seen_at = Some(now);
        self.reset_election_timer(now);
    }

    /// "If a server receives a RequestVote request within the minimum election timeout of hearing
    /// from a current leader, it does not update its term or grant its vote" (4.2.3).
    fn has_recent_leader(&self, now: Instant) -> bool {
        let min_timeout = self.settings.election_timeout.min;
        self.role == RaftRole::Leader
            || self.leader_seen_at.is_some_and(|heard| now.since(heard) < min_timeout)
    }

    /// "If one server's current term is smaller than the other's, then it updates its current term
    /// to the larger value. If a candidate or leader discovers that its term is out of date, it
    /// immediately reverts to follower state" (3.3).
    pub(super) fn adopt_term(&mut self, term: Term, now: Instant, out: &mut Vec<RaftOutput>) {
        assert!(term > self.term, "terms rise");
        probe(Probe::RaftLeaderDeposed, self.leader_state.is_some(), out);
        probe(Probe::RaftRepliesDropped, !self.disk.deferred.is_empty(), out);
        self.step_down(now, out);
        self.enter_term(term);
        if !self.bug(bugs::RAFT_VOTE_KEPT, self.vote.is_some(), out) {
            self.vote = None;
        }
    }

    /// Sets the term, and drops the deferred actions and the partly received data of the old one.
    fn enter_term(&mut self, term: Term) {
        self.term = term;
        self.disk.dirty = true;
        self.disk.deferred.clear();
        self.incoming_snapshot = None;
        self.early_appends.clear();
    }

    /// Becomes a follower without a known leader, in the same term.
    pub(super) fn step_down(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        self.role = RaftRole::Follower;
        self.leader = None;
        self.votes.clear();
        if let Some(leading) = self.leader_state.take() {
            out.push(RaftOutput::Point(RaftPoint::SteppedDown { term: self.term }));
            probe(Probe::RaftReadLost, !leading.reads.is_empty(), out);
            let lost =
                leading.reads.iter().map(|read| RaftOutput::ReadLost { request: read.request });
            out.extend(lost);
            self.reset_election_timer(now);
        }
    }

    /// Starts a pre-vote, if this replica may campaign.
    pub(super) fn on_election_timeout(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        self.reset_election_timer(now);
        if !self.may_campaign() {
            return;
        }
        self.role = RaftRole::PreCandidate;
        self.leader = None;
        self.electorate = self.membership.clone();
        self.votes = SortedMap::new();
        let next = Term(self.term.0 + 1);
        let (last, last_term) = (self.log.last(), self.log.last_term());
        for id in self.electorate.replicas() {
            if id != self.id && self.electorate.is_voter(id) {
                self.reply(id, MessageKind::PreVote { next_term: next, last, last_term }, out);
            }
        }
        self.count_vote(self.id, true, now, out);
    }

    /// "To begin an election, a follower increments its current term and transitions to candidate
    /// state. It then votes for itself and issues RequestVote RPCs" (3.4).
    pub(super) fn campaign(
        &mut self,
        cause: ElectionCause,
        now: Instant,
        out: &mut Vec<RaftOutput>,
    ) {
        let transfer = cause == ElectionCause::Transfer;
        assert!(self.leader_state.is_none(), "a leader does not campaign");
        self.enter_term(Term(self.term.0 + 1));
        self.vote = Some(self.id);
        self.role = RaftRole::Candidate;
        self.leader = None;
        self.votes.clear();
        self.reset_election_timer(now);
        out.push(RaftOutput::Point(RaftPoint::Campaigned { term: self.term }));
        self.electorate = self.membership.clone();
        // Planted bug: after a transfer, count the votes of the committed membership instead of the
        // newest one.
        let (committed_index, committed) = self.memberships.at(self.commit);
        let has_pending_change = transfer && *committed_index != self.membership_index;
        if self.bug(bugs::RAFT_TRANSFER_UNCHECKED, has_pending_change, out) {
            self.electorate = committed.clone();
        }
        self.defer_own_vote(out);
        let (last, last_term) = (self.log.last(), self.log.last_term());
        for id in self.electorate.replicas() {
            if id != self.id && self.electorate.is_voter(id) {
                self.send_vote(id, MessageKind::Vote { last, last_term, transfer }, out);
            }
        }
    }

    /// Sends a message that reveals this replica's vote, once the vote is durable.
    fn send_vote(&mut self, to: ReplicaId, kind: MessageKind, out: &mut Vec<RaftOutput>) {
        self.write_hard_state(out);
        if self.bug(bugs::RAFT_VOTE_NOT_SYNCED, !self.is_hard_state_durable(), out) {
            return self.send(to, kind, out);
        }
        self.reply(to, kind, out);
    }

    /// "The voter denies its vote if its own log is more up-to-date than that of the candidate"
    /// (3.6.1): the later last term, or the same and the longer log.
    fn is_up_to_date(&self, last: Index, last_term: Term, out: &mut Vec<RaftOutput>) -> bool {
        let up_to_date = (last_term, last) >= (self.log.last_term(), self.log.last());
        up_to_date || self.bug(bugs::RAFT_VOTE_UNCHECKED, true, out)
    }

    /// Tells a pre-candidate whether it would get this vote in `proposed_term`. Term and vote stay
    /// unchanged.
    pub(super) fn on_pre_vote(
        &mut self,
        from: ReplicaId,
        proposed_term: Term,
        last: Index,
        last_term: Term,
        now: Instant,
        out: &mut Vec<RaftOutput>,
    ) {
        let willing = proposed_term > self.term && !self.has_recent_leader(now);
        let granted = willing && self.is_up_to_date(last, last_term, out);
        self.reply(from, MessageKind::PreVoteReply { next_term: proposed_term, granted }, out);
    }

    /// Whether a vote request is ignored entirely, including its term.
    pub(super) fn ignores_vote(&self, transfer: bool, now: Instant) -> bool {
        !transfer && self.has_recent_leader(now)
    }

    /// "Each server will vote for at most one candidate in a given term, on a
    /// first-come-first-served basis" (3.4). The request is of the current term.
    pub(super) fn on_vote(
        &mut self,
        from: ReplicaId,
        last: Index,
        last_term: Term,
        now: Instant,
        out: &mut Vec<RaftOutput>,
    ) {
        let can_vote = self.vote.is_none_or(|vote| vote == from);
        let granted = can_vote && self.is_up_to_date(last, last_term, out);
        if granted && self.vote.is_none() {
            self.vote = Some(from);
            self.disk.dirty = true;
            out.push(RaftOutput::Point(RaftPoint::VoteGranted { term: self.term, to: from }));
            self.reset_election_timer(now);
        }
        if granted {
            self.send_vote(from, MessageKind::VoteReply { granted }, out);
        } else {
            out.push(RaftOutput::Probe(Probe::RaftVoteRefused));
            self.reply(from, MessageKind::VoteReply { granted }, out);
        }
    }

    /// Counts a reply in the current election: "a candidate wins an election if it receives votes
    /// from a majority of the servers" (3.4), in both halves of a joint membership (4.3).
    pub(super) fn count_vote(
        &mut self,
        from: ReplicaId,
        granted: bool,
        now: Instant,
        out: &mut Vec<RaftOutput>,
    ) {
        if !matches!(self.role, RaftRole::PreCandidate | RaftRole::Candidate) {
            return;
        }
        self.votes.entry(from).or_insert(granted);
        let electorate = self.electorate.clone();
        let has_granted = |id| self.votes.get(&id).is_some_and(|granted| *granted);
        let may_grant = |id| self.votes.get(&id).is_none_or(|granted| *granted);
        if self.quorum_value(&electorate, has_granted, out) == Some(true) {
            match self.role {
                RaftRole::PreCandidate => self.campaign(ElectionCause::Timeout, now, out),
                _ => self.become_leader(now, out),
            }
        } else if self.quorum_value(&electorate, may_grant, out) != Some(true) {
            // The election cannot be won any more; the timer for the next one is already running.
            out.push(RaftOutput::Probe(Probe::RaftElectionLost));
            self.step_down(now, out);
        }
    }

    /// "Once a candidate wins an election, it becomes leader. It then sends heartbeat messages to
    /// all of the other servers" (3.4), here with a blank entry of its term (6.4).
    fn become_leader(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        assert_eq!(self.role, RaftRole::Candidate, "only a candidate wins an election");
        assert!(self.leader_state.is_none(), "a leader's state lasts for one term");
        out.push(RaftOutput::Point(RaftPoint::Elected { term: self.term }));
        let is_changing = self.membership.is_joint() || self.membership_index > self.commit;
        probe(Probe::RaftChangeInherited, is_changing, out);
        self.role = RaftRole::Leader;
        self.leader = Some(self.id);
        self.votes.clear();
        let heartbeat_at = now + self.settings.heartbeat;
        let blank_index = self.log.last().next();
        let members = self.membership.replicas();
        let others = members.into_iter().filter(|id| *id != self.id);
        self.leader_state = Some(LeaderState {
            term_start: blank_index,
            progress: others.map(|id| (id, Progress::new(blank_index, now))).collect(),
            heartbeat_at,
            ..LeaderState::default()
        });
        self.append_as_leader([EntryBody::Blank], now, out);
    }

    /// Sends heartbeats when they are due, or steps down if no quorum replies. "A leader steps down
    /// if an election timeout elapses without a successful round of heartbeats to a majority of its
    /// cluster" (6.2).
    pub(super) fn tick_leader(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        self.tick_transfer(now, out);
        let Some(leading) = &mut self.leader_state else { return };
        if now < leading.heartbeat_at {
            return;
        }
        leading.heartbeat_at = now + self.settings.heartbeat;
        let (confirmed, waited) = leading.disk_wait;
        let is_waiting = confirmed == self.disk.confirmed && confirmed < self.disk.issued;
        let waited = if is_waiting { waited + self.settings.heartbeat } else { Span::ZERO };
        leading.disk_wait = (self.disk.confirmed, waited);
        // A leader whose disk hangs commits only with a quorum of followers. Without one it must
        // step down, because the others may form a quorum among themselves.
        let counts_itself = waited < DISK_TIMEOUT || self.membership.voters.len() < 3;
        let own_contact = if counts_itself { now } else { Instant::ZERO };
        let quorum_contact =
            self.quorum_progress(own_contact, |progress| progress.last_contact, out);
        let max_timeout = self.settings.election_timeout.max;
        if quorum_contact.is_none_or(|heard| now.since(heard) >= max_timeout) {
            out.push(RaftOutput::Probe(Probe::RaftQuorumLost));
            return self.step_down(now, out);
        }
        self.begin_round(now, out);
        self.maybe_send_timeout_now(out);
    }
}

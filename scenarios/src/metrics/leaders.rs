//! Leadership metrics: elections, leader changes, and the time in which nothing could be committed.

use stormglass_cluster::observation::{Observation, OperationId};
use stormglass_cluster::raft::{Index, RaftPoint, Term};
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;
use stormglass_sim::watch::Stamp;

use super::histogram::Histogram;
use crate::outcome::{LeaderFacts, LeaderTerm};
use crate::protocol_state::leadership::LeaderTracker;

/// Metrics of the coordinators and of their clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaderMetrics {
    terms: Vec<LeaderTerm>,
    /// Newest term in which an entry was committed.
    commit_term: Option<Term>,
    /// Time at which the leader of `commit_term` was lost, if it was.
    leader_lost_at: Option<Instant>,
    /// An uncommitted entry of the leader, and the time at which it was appended.
    uncommitted: Option<(Index, Instant)>,
    leaderless: Histogram,
    operations: u64,
    /// Start time of each unanswered operation.
    pending: SortedMap<OperationId, Instant>,
    response_time: Histogram,
}

impl LeaderMetrics {
    /// Keeps the totals for the coordinators of the next deployment.
    pub(super) fn totals(self) -> Self {
        let LeaderMetrics { terms, leaderless, operations, response_time, .. } = self;
        LeaderMetrics { terms, leaderless, operations, response_time, ..Self::default() }
    }

    pub(super) fn on_observation(
        &mut self,
        at: Stamp,
        observation: &Observation,
        leadership: &LeaderTracker,
    ) {
        match *observation {
            Observation::Raft(point) => self.on_raft_event(at, point, leadership.elected),
            Observation::Invoked { operation, .. } => {
                self.operations += 1;
                self.pending.insert(operation, at.time);
            }
            Observation::Responded { operation, .. } => {
                if let Some(since) = self.pending.remove(&operation) {
                    self.response_time.add(at.time.since(since).as_nanos());
                }
            }
            _ => {}
        }
    }

    fn on_raft_event(&mut self, at: Stamp, point: RaftPoint, leader: Option<(NodeId, Term)>) {
        if let RaftPoint::SteppedDown { term } = point
            && let Some(ended) = self.terms.iter_mut().rfind(|led| led.term == term)
        {
            ended.stepped_down = Some(at.time);
        }
        match point {
            RaftPoint::Elected { term } => {
                let (node, elected) = (at.node, at.time);
                self.terms.push(LeaderTerm { node, term, elected, stepped_down: None });
                // A leader that no fault has hit counts as lost when its successor is elected.
                if self.terms.len() > 1 {
                    self.leader_lost_at.get_or_insert(at.time);
                }
            }
            RaftPoint::SteppedDown { .. } | RaftPoint::Recovered { .. }
                if leader.is_some_and(|(leader, _)| leader == at.node) =>
            {
                self.leader_lost_at.get_or_insert(at.time);
            }
            RaftPoint::Appended { index, term, .. } if leader == Some((at.node, term)) => {
                self.uncommitted.get_or_insert((index, at.time));
            }
            RaftPoint::Committed { index, term } if leader == Some((at.node, term)) => {
                self.uncommitted.take_if(|(proposed, _)| *proposed <= index);
                self.on_commit(at.time, term);
            }
            _ => {}
        }
    }

    /// Ends a period without a leader at the first commit in a newer term.
    fn on_commit(&mut self, now: Instant, term: Term) {
        let before = self.commit_term.replace(term);
        let Some(lost) = self.leader_lost_at.take() else { return };
        // A commit in the same term means that the leader was not lost after all.
        if before.is_some_and(|before| before < term) {
            self.leaderless.add(now.since(lost).as_nanos());
        }
    }

    /// Returns the time since which an entry of the leader has been uncommitted.
    pub(super) fn uncommitted_since(&self) -> Option<Instant> {
        self.uncommitted.map(|(_, since)| since)
    }

    pub(super) fn on_fault(&mut self, now: Instant, fault: &Fault, leadership: &LeaderTracker) {
        let Some((leader, _)) = leadership.elected else { return };
        let hits_leader = match fault {
            Fault::Crash { node } | Fault::Pause { node, .. } => *node == leader,
            Fault::CrashMachine { machine } => *machine == leader.machine,
            Fault::Cut { links, .. } => links.has_outgoing(leader.machine),
            _ => false,
        };
        if hits_leader {
            self.leader_lost_at.get_or_insert(now);
        }
    }

    pub(crate) fn facts(&self, leadership: &LeaderTracker) -> LeaderFacts {
        LeaderFacts {
            elections: self.terms.len() as u64,
            terms: self.terms.clone(),
            changes: leadership.changes,
            leaderless: self.leaderless.quantiles(),
            operations: self.operations,
            answered: self.response_time.quantiles().count,
            response: self.response_time.quantiles(),
        }
    }
}

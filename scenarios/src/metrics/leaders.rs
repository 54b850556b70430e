//! Who leads the metadata: elections, changes, and how long nothing could be committed.

use stormglass_engine::observation::{Observation, OperationId};
use stormglass_engine::raft::{Index, RaftPoint, Term};
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;
use stormglass_sim::watch::Stamp;

use super::histogram::Histogram;
use crate::outcome::LeaderFacts;
use crate::protocol_state::leadership::Leadership;

/// What coordinators and their clients told.
#[derive(Clone, Debug, Default)]
pub(super) struct Leaders {
    elections: u64,
    /// The newest term in which something was committed.
    committed_in: Option<Term>,
    /// When the leader of that term was lost, if it was.
    lost: Option<Instant>,
    /// An entry that the leader appended and has not committed, and when.
    proposed: Option<(Index, Instant)>,
    leaderless: Histogram,
    operations: u64,
    answered: u64,
    /// When each operation was asked that has no answer.
    asked: SortedMap<OperationId, Instant>,
    response: Histogram,
}

impl Leaders {
    pub(super) fn observed(&mut self, at: Stamp, what: &Observation, leadership: &Leadership) {
        match *what {
            Observation::Raft(point) => self.passed(at, point, leadership.elected),
            Observation::Invoked { operation, .. } => {
                self.operations += 1;
                self.asked.insert(operation, at.time);
            }
            Observation::Responded { operation, .. } => {
                if let Some(since) = self.asked.remove(&operation) {
                    self.answered += 1;
                    self.response.add(at.time.since(since).as_nanos());
                }
            }
            _ => {}
        }
    }

    fn passed(&mut self, at: Stamp, point: RaftPoint, leader: Option<(NodeId, Term)>) {
        match point {
            RaftPoint::Elected { .. } => {
                // A leader that nobody struck is lost when another is elected.
                if self.elections > 0 {
                    self.lost.get_or_insert(at.time);
                }
                self.elections += 1;
            }
            RaftPoint::SteppedDown { .. } | RaftPoint::Recovered { .. }
                if leader.is_some_and(|(leader, _)| leader == at.node) =>
            {
                self.lost.get_or_insert(at.time);
            }
            RaftPoint::Appended { index, term, .. } if leader == Some((at.node, term)) => {
                self.proposed.get_or_insert((index, at.time));
            }
            RaftPoint::Committed { index, term } if leader == Some((at.node, term)) => {
                self.proposed.take_if(|(proposed, _)| *proposed <= index);
                self.committed(at.time, term);
            }
            _ => {}
        }
    }

    /// The leader of a term commits.
    fn committed(&mut self, now: Instant, term: Term) {
        let before = self.committed_in.replace(term);
        let Some(lost) = self.lost.take() else { return };
        // If it is the leader of before, it was not lost after all.
        if before.is_some_and(|before| before < term) {
            self.leaderless.add(now.since(lost).as_nanos());
        }
    }

    /// Since when an entry of the leader has waited for its commit.
    pub(super) fn proposed(&self) -> Option<Instant> {
        self.proposed.map(|(_, since)| since)
    }

    /// A fault strikes.
    pub(super) fn injected(&mut self, now: Instant, fault: &Fault, leadership: &Leadership) {
        let Some((leader, _)) = leadership.elected else { return };
        let hit = match fault {
            Fault::Crash { node } | Fault::Pause { node, .. } => *node == leader,
            Fault::CrashMachine { machine } => *machine == leader.machine,
            Fault::Cut { links, .. } => links.leave(leader.machine),
            _ => false,
        };
        if hit {
            self.lost.get_or_insert(now);
        }
    }

    pub(super) fn facts(&self, leadership: &Leadership) -> LeaderFacts {
        LeaderFacts {
            elections: self.elections,
            changes: leadership.changes,
            leaderless: self.leaderless.quantiles(),
            operations: self.operations,
            answered: self.answered,
            response: self.response.quantiles(),
        }
    }
}

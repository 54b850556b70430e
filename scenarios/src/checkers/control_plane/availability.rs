//! Verifies: that coordinators commit something soon while a majority of them is up, connected and
//! free of faults, and a client waits for an answer (`available`): within three election timeouts
//! after the last candidate stood for election, and within ten in any case. Clients have two
//! seconds more to find the leader.
//!
//! Does not verify: that a certain client gets its answer (progress shows that), or anything in a
//! run without clients.

use stormglass_engine::observation::{Observation, OperationId};
use stormglass_engine::raft::{Index, RaftPoint};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::checkers::checker::{Checker, Conditions, Findings, Look, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject, Witness};

/// A client asks one coordinator after the other until it finds the leader.
const SEARCH: Span = Span::secs(2);

/// What clients wait for, and when something was committed last.
#[derive(Clone, Debug)]
pub(crate) struct Available {
    /// The longest election timeout.
    timeout: Span,
    committed: (Index, Instant),
    /// When a candidate stood for election last.
    campaigned: Instant,
    asked: SortedMap<OperationId, Witness>,
}

impl Checker for Available {
    const INVARIANTS: &[Invariant] = &[Invariant::Available];

    fn new(run: &Conditions) -> Self {
        let timeout = run.scenario.raft.election_timeout.max;
        let (committed, campaigned) = (Default::default(), Instant::ZERO);
        Available { timeout, committed, campaigned, asked: SortedMap::new() }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Raft(RaftPoint::Committed { index, .. }) if index > self.committed.0 => {
                self.committed = (index, seen.at);
            }
            Observation::Raft(RaftPoint::Campaigned { .. }) => self.campaigned = seen.at,
            // A client has one operation at a time: what it asked before it has given up.
            Observation::Invoked { operation, .. } => {
                self.asked.retain(|of, _| of.client != operation.client);
                self.asked.insert(operation, **seen);
            }
            Observation::Responded { operation, .. } => drop(self.asked.remove(&operation)),
            _ => {}
        }
    }

    fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
        // A client that was disturbed may have forgotten its question.
        let waits = |asked: &&Witness| look.calm_since(asked.node) < asked.at;
        let Some(asked) = self.asked.values().filter(waits).min_by_key(|asked| asked.at) else {
            return;
        };
        let since = asked.at.max(self.committed.1).max(look.quorum_since);
        let waited = look.now.since(since);
        let led = look.now.since(since.max(self.campaigned));
        if led > self.timeout * 3 + SEARCH || waited > self.timeout * 10 + SEARCH {
            let what = ClusterFinding::NothingCommitted { waited }.of(asked.node);
            findings.report(Subject::COORDINATOR, what, [*asked]);
        }
    }
}

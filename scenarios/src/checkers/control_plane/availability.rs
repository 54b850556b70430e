//! Verifies that the coordinators commit an entry in time while a client is waiting and a majority
//! is up, connected and free of faults (`available`). The limit is three election timeouts after
//! the last candidacy, and ten election timeouts overall. Clients get two more seconds to find the
//! leader.
//!
//! Does not verify: that a particular client gets its reply, for which no time is guaranteed. In a
//! run without clients, `progress` needs the commits.

use stormglass_cluster::observation::{Observation, OperationId};
use stormglass_cluster::raft::{Index, RaftPoint};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, Frequent, RunDescription};

/// Time allowed for a client to try the coordinators in turn until it finds the leader.
const LEADER_SEARCH: Span = Span::secs(2);

#[derive(Clone, Debug, Default)]
pub(crate) struct AvailabilityChecker {
    /// Maximum election timeout.
    timeout: Span,
    /// Highest committed index, and the time of its commit.
    last_commit: (Index, Instant),
    /// Time at which a candidate last started an election.
    last_campaign: Instant,
    pending: SortedMap<OperationId, Witness>,
}

impl Checker for AvailabilityChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Available];
    const READS: &[Frequent] = &[Frequent::Raft];

    fn new(run: &RunDescription) -> Self {
        let timeout = run.scenario.raft.election_timeout.max;
        AvailabilityChecker { timeout, ..Self::default() }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Raft(RaftPoint::Committed { index, .. }) if index > self.last_commit.0 => {
                self.last_commit = (index, event.at);
            }
            Observation::Raft(RaftPoint::Campaigned { .. }) => self.last_campaign = event.at,
            // A client has one operation at a time, so it has abandoned any earlier one.
            Observation::Invoked { operation, .. } => {
                self.pending.retain(|other, _| other.client != operation.client);
                self.pending.insert(operation, **event);
            }
            Observation::Responded { operation, .. } => drop(self.pending.remove(&operation)),
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        // A client that was hit by a fault may have lost its request.
        let is_waiting = |request: &&Witness| snapshot.healthy_since(request.node) < request.at;
        let Some(oldest) =
            self.pending.values().filter(is_waiting).min_by_key(|request| request.at)
        else {
            return;
        };
        let (_, committed_at) = self.last_commit;
        let since = oldest.at.max(committed_at).max(snapshot.quorum_since);
        let waited = snapshot.now.since(since);
        let since_campaign = snapshot.now.since(since.max(self.last_campaign));
        if since_campaign > self.timeout * 3 + LEADER_SEARCH
            || waited > self.timeout * 10 + LEADER_SEARCH
        {
            let finding = ClusterFinding::NothingCommitted { waited }.for_process(oldest.node);
            findings.report(Subject::COORDINATOR, finding, [*oldest]);
        }
    }
}

//! Verifies that a leader steps down only after a fault of a coordinator, a transfer, a change of
//! the membership, or while entries wait to be committed, and that a transfer between healthy
//! coordinators leads to an election (`available`).
//!
//! Does not verify: clusters whose network or disks can delay heartbeats for an election timeout.
//! Raft guarantees them no stable leader. Jobs with the `memory` backend are exempt too, because
//! their state is in the coordinators' log.

use stormglass_cluster::observation::Observation;
use stormglass_cluster::raft::{RaftPoint, Term};
use stormglass_format::scenario::{Scenario, StateBackend};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use super::catch_up::step_time;
use crate::checkers::checker::{Checker, ClusterSnapshot, FaultEffects, Frequent, RunDescription};
use crate::checkers::deadlines::Deadlines;
use crate::checkers::serving_leader::ServingLeader;

#[derive(Clone, Debug)]
pub(crate) struct StableLeaderChecker {
    coordinators: Vec<NodeId>,
    deadlines: Deadlines,
    /// Longest time between two answered heartbeats if one is lost; `None` without a limit.
    max_silence: Option<Span>,
    min_election_timeout: Span,
    /// Time in which the elections that a fault has caused are over.
    settling_time: Span,
    leader: ServingLeader,
    /// Time of the last election or restart; `None` if the leader may have been asked to leave.
    stable_since: Option<Instant>,
    /// A step-down that is checked at the next cluster snapshot, which shows the recent faults.
    step_down: Option<StepDown>,
    /// A transfer that no election has followed yet.
    transfer: Option<Transfer>,
}

#[derive(Clone, Copy, Debug)]
struct StepDown {
    term: Term,
    witness: Witness,
    stable_since: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Transfer {
    witness: Witness,
    stable_since: Instant,
}

impl Checker for StableLeaderChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Available];
    const READS: &[Frequent] = &[Frequent::Raft, Frequent::Applied];

    fn new(run: &RunDescription) -> Self {
        let Scenario { raft, state, .. } = &*run.scenario;
        let is_state_in_log = matches!(state.backend, StateBackend::Memory);
        StableLeaderChecker {
            coordinators: run.coordinators.clone(),
            deadlines: Deadlines::new(run),
            max_silence: (!is_state_in_log)
                .then(|| raft.heartbeat * 2 + step_time(&run.scenario) * 4),
            min_election_timeout: raft.election_timeout.min,
            settling_time: Span::secs(1) + raft.election_timeout.max * 3,
            leader: ServingLeader::default(),
            stable_since: None,
            step_down: None,
            transfer: None,
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        let was_idle_leader = self.leader.if_idle() == Some(event.node);
        self.leader.on_observation(event);
        match event.observation {
            Observation::Leads { .. } if self.leader.is(event.node) => {
                self.stable_since = Some(event.at)
            }
            Observation::Raft(RaftPoint::Recovered { .. }) => {
                self.stable_since = self.stable_since.and(Some(event.at));
                self.transfer = None;
            }
            Observation::Raft(RaftPoint::MembershipChanged { .. }) => self.stable_since = None,
            Observation::Raft(RaftPoint::TransferBegan { .. }) => {
                let since = self.stable_since.take().filter(|_| was_idle_leader);
                let witness = **event;
                self.transfer = since.map(|stable_since| Transfer { witness, stable_since });
            }
            Observation::Raft(RaftPoint::Campaigned { .. }) => self.transfer = None,
            Observation::Raft(RaftPoint::SteppedDown { term }) if was_idle_leader => {
                let witness = **event;
                self.step_down =
                    self.stable_since.map(|stable_since| StepDown { term, witness, stable_since });
            }
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        if let Some(StepDown { term, witness, stable_since }) = self.step_down.take()
            && witness.at > self.settled_at(stable_since, snapshot)
        {
            let finding = ClusterFinding::SteppedDownInVain { term }.for_process(witness.node);
            findings.report(Subject::COORDINATOR, finding, [witness]);
        }
        if let Some(Transfer { witness, stable_since }) = self.transfer
            && snapshot.now > witness.at + self.settling_time
            && witness.at > self.settled_at(stable_since, snapshot)
        {
            let finding = ClusterFinding::NotTransferred { waited: snapshot.now.since(witness.at) };
            findings.report(Subject::COORDINATOR, finding.for_process(witness.node), [witness]);
        }
    }
}

impl StableLeaderChecker {
    /// Returns the time after which neither a fault nor a delay has disturbed the coordinators.
    /// Returns `Instant::FAR`, which disables the checks, if heartbeats can be delayed for an
    /// election timeout even without faults.
    fn settled_at(&self, stable_since: Instant, snapshot: &ClusterSnapshot<'_>) -> Instant {
        let timeout = self.deadlines.shortest(self.min_election_timeout);
        if self.max_silence.is_none_or(|silence| self.deadlines.longest(silence) >= timeout) {
            return Instant::FAR;
        }
        let healthy = self.coordinators.iter().map(|node| snapshot.stable_since_of(*node));
        healthy.fold(stable_since, Ord::max) + self.settling_time
    }
}

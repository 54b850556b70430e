//! Verifies that a topology reads nothing while it is inactive, and executes nothing after it was
//! killed (`inactive`). A generation that starts later must not begin to do so. A running
//! generation gets a grace period without faults.
//!
//! Does not verify that a topology resumes reading once it is activated; the progress check covers
//! that.

use stormglass_api::ids::{Child, Generation, Sender, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, Frequent, RunDescription};

/// Fault-free time that workers get to finish the work that they have requested or begun.
const GRACE_PERIOD: Span = Span::secs(10);

/// Checker of the coordinators' decisions to deactivate or kill the topology.
#[derive(Clone, Debug, Default)]
pub(crate) struct ActivityChecker {
    /// Decision to deactivate or kill the topology, and the generation that was running then.
    inactive: Option<(Witness, Generation)>,
    killed_at: Option<Instant>,
    /// Latest forbidden execution since the previous cluster snapshot.
    forbidden_execution: Option<(TaskId, Generation)>,
    last_checked: Instant,
}

impl Checker for ActivityChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Inactive];
    const READS: &[Frequent] = &[Frequent::Executed];

    fn new(_: &RunDescription) -> Self {
        ActivityChecker::default()
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Activated { generation, active } => {
                self.inactive = (!active).then_some((**event, generation));
                self.forbidden_execution = None;
            }
            Observation::Killed { generation } => {
                self.inactive = Some((**event, generation));
                self.killed_at = Some(event.at);
            }
            _ => {}
        }
    }

    #[inline]
    fn on_executed(&mut self, _: Instant, _: NodeId, batch: &[Observation], _: &mut Findings) {
        if self.inactive.is_none() {
            return;
        }
        // A drain ends the partitions of an inactive spout, and reads nothing.
        // The mask recognizes the ids of these end-of-partition reports (`Child::end_tick`).
        let is_end = |step: &Observation| {
            matches!(*step, Observation::Executed { child, from, .. }
                if from == Sender::BROKER && child.0 & Child::end_tick(0).0 == Child::end_tick(0).0)
        };
        // After a kill every execution is forbidden. Otherwise only reads are, whose sender is the
        // broker.
        if let Some(Observation::Executed { task, from, generation, .. }) =
            batch.iter().rfind(|step| !is_end(step))
            && (self.killed_at.is_some() || *from == Sender::BROKER)
        {
            self.forbidden_execution = Some((*task, *generation));
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let previous_check = std::mem::replace(&mut self.last_checked, snapshot.now);
        let Some((decision, decided_generation)) = self.inactive else { return };
        let Some((task, generation)) = self.forbidden_execution.take() else { return };
        let stable_since = snapshot.stable_since.max(decision.at);
        // A later generation gets no grace period. The execution happened at some time after the
        // previous check, so that time is compared with the deadline.
        if generation > decided_generation || previous_check >= stable_since + GRACE_PERIOD {
            let killed = self.killed_at.is_some();
            let finding = ClusterFinding::RunsInactive { task, generation, killed };
            findings.report(Subject::COORDINATOR, finding.for_process(decision.node), [decision]);
        }
    }
}

impl ActivityChecker {
    /// Whether the topology is deactivated or killed.
    pub(crate) fn is_inactive(&self) -> bool {
        self.inactive.is_some()
    }
    pub(crate) fn killed_at(&self) -> Option<Instant> {
        self.killed_at
    }
}

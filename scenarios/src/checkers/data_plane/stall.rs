//! Verifies `no-stall`: in a stable period, a task of a running generation that has input, room for
//! its output and an idle thread executes something, unless it is aligning barriers.
//!
//! Does not verify: throughput, which only thresholds demand, or tasks that wait for each other
//! (see `progress`).

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_cluster::observation::{CheckpointStep, Observation};
use stormglass_format::scenario::Scenario;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, Frequent, RunDescription};

/// Maximum idle time of a runnable task, not counting the time for one batch.
const MAX_IDLE: Span = Span::secs(1);

/// Tracks the last progress of each runnable task.
#[derive(Clone, Debug, Default)]
pub(crate) struct StallChecker {
    max_idle: Span,
    /// Time for which a source sleeps after a fetch without records.
    poll: Span,
    /// Time until a broken connection is noticed, and the leader has acted on it.
    reconnect_time: Span,
    /// Tasks that were runnable at the last snapshot: the execution count of each, and the time
    /// since which it is unchanged.
    runnable: SortedMap<TaskId, (u64, Instant)>,
    /// Tasks that wait for barriers of a checkpoint.
    aligning: SortedMap<TaskId, CheckpointId>,
    running: Option<Witness>,
}

impl Checker for StallChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::NoStall];
    const READS: &[Frequent] = &[Frequent::Stepped, Frequent::Cut];

    fn new(run: &RunDescription) -> Self {
        let Scenario { network, cluster, topology, .. } = &*run.scenario;
        // A single batch or snapshot may take a long time.
        let components = run.dataflow.topology.components().iter();
        let time = components.map(|component| component.longest_time()).max().unwrap_or(Span::ZERO);
        let pause = topology.snapshot_cpu.values().copied().max();
        let flow = run.scenario.simulated_flow();
        let batch_time = time * u64::from(flow.batch.max(flow.fetch)) + pause.unwrap_or(Span::ZERO);
        StallChecker {
            max_idle: MAX_IDLE + batch_time * 2,
            poll: flow.poll,
            reconnect_time: network.to_services().detection_time()
                + cluster.monitor_interval
                + cluster.peer_report_delay,
            ..Self::default()
        }
    }

    #[inline(always)]
    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Running { .. } => {
                self.running = Some(**event);
                self.aligning.clear();
            }
            Observation::Granted { .. }
            | Observation::Suspected { .. }
            | Observation::JobFailed { .. }
            | Observation::LeaderTimedOut { .. }
            | Observation::FailureCounted { .. }
            | Observation::Stopped { .. }
            | Observation::Killed { .. } => self.running = None,
            Observation::Stepped { step: CheckpointStep::Aligning, task, checkpoint, .. } => {
                self.aligning.insert(task, checkpoint);
            }
            Observation::Cut { task, .. } => _ = self.aligning.remove(&task),
            Observation::CheckpointAborted { checkpoint, .. } => {
                self.aligning.retain(|_, id| *id != checkpoint);
            }
            Observation::CheckpointCompleted { checkpoint, .. } => {
                self.aligning.retain(|_, id| *id > checkpoint);
            }
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let Some(running) = self.running else { return };
        let before = std::mem::take(&mut self.runnable);
        for status in
            snapshot.runnable.iter().filter(|status| !self.aligning.contains_key(&status.task))
        {
            let idle_since = match before.get(&status.task) {
                Some(&(executed, since)) if executed == status.executed => since,
                _ => snapshot.now,
            };
            self.runnable.insert(status.task, (status.executed, idle_since));
            let mut able_since = snapshot.stable_since.max(running.at);
            let mut max_idle = self.max_idle;
            // A task that depends on another process may sleep between polls, or wait for a
            // connection that a fault has broken.
            if status.needs_peer {
                max_idle = max_idle.max(self.poll * 2);
                able_since += self.reconnect_time;
            }
            let waited = snapshot.now.since(idle_since.max(able_since));
            if waited >= max_idle {
                let finding = ClusterFinding::TaskIdle { task: status.task, waited };
                findings.report(Subject::Cluster, finding.for_process(status.node), [running]);
            }
        }
    }
}

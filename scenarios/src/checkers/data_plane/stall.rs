//! Verifies `no-stall` for the tasks of a running generation:
//!
//! * A task that has input, room for its output and an idle thread executes something, unless it is
//!   aligning barriers or affected by a fault.
//! * A source may wait for a broker or store that knows no generation, but only while faults leave
//!   no healthy leader with a healthy majority, and until broken connections have timed out.
//! * Spared tasks that a service has refused may be idle until the leader's next monitor tick.
//! * While tasks wait for credit and no fault is active, some task executes something, at the
//!   latest when broken connections have timed out. A rollback of stateful bolts drops the remote
//!   rows that batches wait for, so that time starts again. `progress` judges endless rollbacks.
//!   If tasks have lost a connection or their state, the leader has until its next monitor tick to
//!   end their generation.
//!
//! Does not verify: throughput, which only thresholds demand, or that a source resumes after
//! waiting for slower sources (see `progress`).

use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::{CheckpointStep, Observation};
use stormglass_format::scenario::{RecoveryMechanism, StateBackend};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{SortedMap, SortedSet};
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{
    Checker, ClockRates, ClusterSnapshot, FaultEffects, Frequent, RunDescription, RunnableTask,
};
use crate::checkers::serving_leader::ServingLeader;

/// Maximum time without any execution after broken connections have timed out, not counting the
/// time for one batch.
const MAX_JOB_IDLE: Span = Span::secs(2);
/// Maximum idle time of a runnable task, not counting the time for one batch.
const MAX_TASK_IDLE: Span = Span::secs(1);
/// Consecutive messages of a fetch: two to connect, the request and its answer.
const MESSAGES_PER_FETCH: u64 = 4;
/// Maximum time for a worker's report to reach the leader in a healthy cluster.
const MAX_REPORT_DELAY: Span = Span::secs(1);

/// Tracks the last progress of the job and of each runnable task.
#[derive(Clone, Debug)]
pub(crate) struct StallChecker {
    max_task_idle: Span,
    max_job_idle: Span,
    /// Time until a broken connection is noticed.
    connection_timeout: Span,
    monitor_interval: Span,
    clocks: ClockRates,
    abort_drops_rows: bool,
    /// Tasks that were runnable at the last snapshot: the execution count of each, and the time
    /// since which it is unchanged.
    runnable: SortedMap<TaskId, (u64, Instant)>,
    /// Tasks that wait for barriers of a checkpoint.
    aligning: SortedMap<TaskId, CheckpointId>,
    running: Option<Witness>,
    /// Total execution count, and the last time at which it rose or no task waited for credit.
    last_progress: (u64, Instant),
    /// Generations under which current tasks report, each with the newest one that has kept them.
    deployed: SortedMap<Generation, Generation>,
    /// Whether current tasks have reported a loss to the leader since the last grant.
    is_disconnected: bool,
    /// Time of the first snapshot after that loss.
    disconnected_at: Option<Instant>,
    /// Spared tasks that have stopped since the last grant.
    lost_tasks: SortedSet<TaskId>,
    /// Time of the first fence of each process since its last start.
    fenced_at: SortedMap<NodeId, Instant>,
    leader: ServingLeader,
}

impl Checker for StallChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::NoStall];
    const READS: &[Frequent] =
        &[Frequent::Stepped, Frequent::Cut, Frequent::Raft, Frequent::Applied];

    fn new(run: &RunDescription) -> Self {
        // A single batch or snapshot may take a long time.
        let components = run.dataflow.topology.components().iter();
        let time = components.map(|component| component.longest_time()).max().unwrap_or(Span::ZERO);
        let pause = run.scenario.topology.snapshot_cpu.values().copied().max();
        let flow = run.scenario.simulated_flow();
        let batch_time = time * u64::from(flow.batch.max(flow.fetch)) + pause.unwrap_or(Span::ZERO);
        StallChecker {
            max_task_idle: MAX_TASK_IDLE + batch_time * 2,
            max_job_idle: run.scenario.network.patience + MAX_JOB_IDLE + batch_time * 2,
            abort_drops_rows: run.scenario.recovery == RecoveryMechanism::StatefulBolts
                && run.scenario.state.backend == StateBackend::Remote,
            last_progress: (0, Instant::ZERO),
            connection_timeout: run.scenario.network.patience.max(run.scenario.network.keepalive),
            monitor_interval: run.scenario.cluster.monitor_interval,
            clocks: ClockRates::new(run),
            runnable: SortedMap::new(),
            aligning: SortedMap::new(),
            running: None,
            deployed: SortedMap::new(),
            is_disconnected: false,
            disconnected_at: None,
            lost_tasks: SortedSet::new(),
            fenced_at: SortedMap::new(),
            leader: ServingLeader::default(),
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.clocks.on_fault(effects);
    }

    fn on_detail(&mut self, _: NodeId, detail: &Detail) {
        match detail {
            Detail::TasksDisconnected { generation } | Detail::StateUnreadable { generation } => {
                self.is_disconnected |= self.deployed.contains_key(generation);
            }
            Detail::SparedTaskLost { generation, task }
                if self.deployed.contains_key(generation) =>
            {
                self.is_disconnected = true;
                self.lost_tasks.insert(*task);
            }
            _ => {}
        }
    }

    #[inline(always)]
    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        self.leader.on_observation(event);
        match event.observation {
            Observation::Running { .. } => {
                self.running = Some(**event);
                self.aligning.clear();
            }
            Observation::Granted { generation, .. } => {
                self.running = None;
                self.deployed.retain(|_, kept_by| *kept_by >= generation);
                self.deployed.insert(generation, generation);
                (self.is_disconnected, self.disconnected_at) = (false, None);
                self.lost_tasks.clear();
            }
            Observation::Spared { generation, since, .. } => {
                self.deployed.insert(since, generation);
            }
            Observation::Fenced { node, .. } => _ = self.fenced_at.entry(node).or_insert(event.at),
            Observation::ServiceReturned { .. } => _ = self.fenced_at.remove(&event.node),
            Observation::Suspected { .. }
            | Observation::JobFailed { .. }
            | Observation::FailureCounted { .. }
            | Observation::Stopped { .. }
            | Observation::Killed { .. } => self.running = None,
            Observation::Stepped { step: CheckpointStep::Aligning, task, checkpoint, .. } => {
                self.aligning.insert(task, checkpoint);
            }
            Observation::Cut { task, .. } => _ = self.aligning.remove(&task),
            Observation::CheckpointAborted { checkpoint, .. } => {
                self.aligning.retain(|_, id| *id != checkpoint);
                if self.abort_drops_rows {
                    self.last_progress.1 = event.at;
                }
            }
            Observation::CheckpointCompleted { checkpoint, .. } => {
                self.aligning.retain(|_, id| *id > checkpoint);
            }
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        if snapshot.executed != self.last_progress.0 || snapshot.stalled_tasks == 0 {
            self.last_progress = (snapshot.executed, snapshot.now);
        }
        if self.is_disconnected {
            self.disconnected_at.get_or_insert(snapshot.now);
        }
        let Some(running) = self.running else { return };
        self.check_tasks(running, snapshot, findings);
        let (_, progressed_at) = self.last_progress;
        let since = progressed_at.max(running.at).max(snapshot.all_healthy_since);
        let waited = snapshot.now.since(since);
        if waited > self.max_job_idle
            && !self.awaits_monitor_tick(snapshot.all_healthy_since, snapshot.now)
        {
            let finding = ClusterFinding::NothingExecuted { tasks: snapshot.stalled_tasks, waited };
            findings.report(Subject::Cluster, finding.for_process(running.node), [running]);
        }
    }
}

impl StallChecker {
    /// Whether the tick at which the leader acts on a lost connection may still be ahead. A fault
    /// can delay the worker's report.
    fn awaits_monitor_tick(&self, healthy_since: Instant, now: Instant) -> bool {
        self.disconnected_at.is_some_and(|at| {
            let waited = now.since(at.max(healthy_since));
            waited <= self.clocks.longest(self.monitor_interval) + MAX_REPORT_DELAY
        })
    }

    /// Returns the time from which no missing fence explains that a task is idle.
    fn admitted_since(&self, task: &RunnableTask, snapshot: &ClusterSnapshot<'_>) -> Instant {
        // A leader confirms the generation with a majority before it sends a fence.
        let led_since = self.leader.current().map_or(snapshot.now, |(leader, since)| {
            since.max(snapshot.healthy_since(leader)).max(snapshot.quorum_since)
        });
        // Without a fault, the lack of a leader is no excuse.
        let due = led_since.min(snapshot.coordinators_healthy_since) + self.connection_timeout;
        let admits_at = |node: &NodeId| self.fenced_at.get(node).map_or(due, |at| due.min(*at));
        task.suppliers.iter().map(admits_at).fold(Instant::ZERO, Ord::max)
    }

    /// Reports runnable tasks that have executed nothing for too long.
    fn check_tasks(
        &mut self,
        running: Witness,
        snapshot: &ClusterSnapshot<'_>,
        findings: &mut Findings,
    ) {
        let before = std::mem::take(&mut self.runnable);
        for runnable in
            snapshot.runnable.iter().filter(|status| !self.aligning.contains_key(&status.task))
        {
            let unchanged =
                before.get(&runnable.task).filter(|(executed, _)| *executed == runnable.executed);
            let since = unchanged.map_or(snapshot.now, |(_, since)| *since);
            self.runnable.insert(runnable.task, (runnable.executed, since));
            let free_since = runnable.healthy_since.max(self.admitted_since(runnable, snapshot));
            let since = since.max(running.at).max(free_since);
            let waited = snapshot.now.since(since);
            let delay = || {
                snapshot.retransmission_time(
                    &[runnable.node],
                    &runnable.awaited,
                    since,
                    MESSAGES_PER_FETCH,
                )
            };
            let awaits_restart = self.lost_tasks.contains(&runnable.task)
                && self.awaits_monitor_tick(runnable.healthy_since, snapshot.now);
            if waited >= self.max_task_idle
                && !awaits_restart
                && waited >= self.max_task_idle + delay()
            {
                let finding = ClusterFinding::TaskIdle { task: runnable.task, waited };
                findings.report(Subject::Cluster, finding.for_process(runnable.node), [running]);
            }
        }
    }
}

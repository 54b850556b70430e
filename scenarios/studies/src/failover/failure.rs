//! The failure that a study injects: what fails, and for how long.
//!
//! A machine that returns makes the job spread its tasks, and the extra checkpoint for that would
//! hide the cost of a long interval. So whatever fails stays down, unless the user states a time or
//! the job cannot recover without it.

use stormglass_cluster::cluster::control::Scheduler;
use stormglass_format::scenario::{ActionKind, FOREVER, Override, Profile, Role, Scenario};
use stormglass_sim::settings::TreeNode;
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use super::{MAX_LOAD, detection_period, span};

/// Fewest coordinators that elect a new leader when they lose one.
const HIGHLY_AVAILABLE: u16 = 3;

/// The process, machine or link that a study makes fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Names)]
#[names(what = "a kind of failure", plural = "kinds")]
pub enum FailureKind {
    /// A worker process is killed, and restarts after `cluster.restart-delay`.
    Process,
    /// A worker machine stops responding, and its disk is lost.
    Machine,
    /// The leading coordinator is killed.
    Coordinator,
    /// A worker machine keeps running, but is cut off from all others.
    Partition,
}

impl FailureKind {
    /// Returns the kind that is most like the first fault of a scenario.
    pub fn of(scenario: &Scenario) -> FailureKind {
        match scenario.faults.first().map(|fault| fault.action.kind()) {
            Some(ActionKind::Crash) => FailureKind::Process,
            _ => FailureKind::Machine,
        }
    }

    /// Returns the name of this kind of failure in reports, such as "killed worker".
    pub const fn noun(self) -> &'static str {
        match self {
            FailureKind::Process => "killed worker",
            FailureKind::Machine => "lost machine",
            FailureKind::Coordinator => "killed coordinator",
            FailureKind::Partition => "partitioned worker",
        }
    }
}

/// The failure of each run of a study.
#[derive(Clone, Copy, Debug)]
pub struct Failure {
    /// The kind of failure.
    pub kind: FailureKind,
    /// Duration that the user has asked for.
    pub down: Option<Span>,
    /// Longest duration of the scenario's own faults of this kind.
    pub scenario_down: Option<Span>,
}

impl From<FailureKind> for Failure {
    fn from(kind: FailureKind) -> Failure {
        Failure { kind, down: None, scenario_down: None }
    }
}

impl Failure {
    /// Creates the failure for a scenario, whose own faults it replaces.
    pub fn new(kind: FailureKind, down: Option<Span>, scenario: &Scenario) -> Failure {
        use ActionKind::{Crash, CrashMachine, Isolate, Partition, PowerLoss, WipeAndRejoin};
        let similar = scenario.faults.iter().filter(|fault| {
            let role = fault.target.role();
            kind == match fault.action.kind() {
                Crash | CrashMachine if role == Some(Role::Coordinator) => FailureKind::Coordinator,
                _ if role != Some(Role::Worker) => return false,
                CrashMachine | PowerLoss | WipeAndRejoin => FailureKind::Machine,
                Isolate | Partition => FailureKind::Partition,
                _ => return false,
            }
        });
        let scenario_down = similar.filter_map(|fault| Some(fault.action.duration()?.max)).max();
        Failure { kind, down, scenario_down }
    }

    /// Returns the setting for high availability, if the failure would otherwise end a Flink job.
    pub fn assumed_coordinators(&self, Scenario { cluster, .. }: &Scenario) -> Option<Override> {
        let is_fatal = self.kind == FailureKind::Coordinator
            && cluster.profile == Profile::Flink
            && cluster.coordinators.min == 1
            && cluster.high_availability.is_none();
        is_fatal.then(|| Override::new("cluster.coordinators", u64::from(HIGHLY_AVAILABLE)))
    }

    /// Whether the job cannot recover while the failure lasts: it has no standby coordinator, no
    /// spare slots although its scheduler waits for them, or too few cores.
    pub fn blocks_recovery(&self, job: &Scenario) -> bool {
        let cluster = &job.cluster;
        match self.kind {
            FailureKind::Process => false,
            FailureKind::Coordinator => cluster.coordinators.min < HIGHLY_AVAILABLE,
            _ if cluster.spares >= cluster.slots => false,
            _ if cluster.workers == 1 => true,
            _ if cluster.scheduler == Scheduler::SlotSharing && cluster.adaptive.is_none() => true,
            _ => {
                let mut smaller = job.clone();
                smaller.cluster.workers -= 1;
                smaller.core_load() > MAX_LOAD
            }
        }
    }

    /// Returns the time after which the failure ends, or `None` if it outlasts the recovery. A
    /// replacement comes no sooner than a new process would, nor before the loss is detected.
    pub fn duration(&self, job: &Scenario) -> Option<Span> {
        let cluster = &job.cluster;
        let detected = cluster.heartbeat_timeout + detection_period(job);
        let stated = self.scenario_down.filter(|down| *down != FOREVER).unwrap_or_default();
        let replaced = cluster.restart_delay.max(detected).max(stated);
        self.down.or(self.blocks_recovery(job).then_some(replaced))
    }

    /// Returns the time for which the job waits for the end of the failure.
    pub(crate) fn wait(&self, job: &Scenario) -> Span {
        self.duration(job).filter(|_| self.blocks_recovery(job)).unwrap_or_default()
    }

    /// Returns the fault at a time of an input of this duration. The first worker has the busiest
    /// task of each vertex.
    pub(super) fn fault(&self, job: &Scenario, at: f64, input: f64) -> TreeNode {
        // A run need not wait for a return that comes after its recovery.
        let matters = |down: &Span| self.blocks_recovery(job) || *down < span(input - at);
        let down = self.duration(job).filter(matters);
        let (action, who, key) = match self.kind {
            FailureKind::Process => ("crash", "worker-1", None),
            FailureKind::Machine if down.is_some() => ("wipe-and-rejoin", "worker-1", Some("down")),
            FailureKind::Machine => ("crash-machine", "worker-1", Some("down")),
            FailureKind::Coordinator => ("crash", "leader", Some("down")),
            FailureKind::Partition => ("isolate", "worker-1", Some("for")),
        };
        let mut fault = TreeNode::default();
        fault.set("at", span(at));
        fault.at(action).set("who", who);
        if let Some(key) = key {
            fault
                .at(action)
                .set(key, down.map_or("forever".into(), |down| down.to_string()).as_str());
        }
        fault
    }
}

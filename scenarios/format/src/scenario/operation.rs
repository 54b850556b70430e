//! Operations: requests to the running cluster.

use std::collections::BTreeMap;

use stormglass_sim::serde_as_tree;
use stormglass_sim::settings::{
    SettingsError, SettingsTree, SettingsValue, TreeEntry, TreeForm, TreeNode, read_beside,
    settings,
};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Names, Share};

use super::document::{exactly_one, with_variants};
use super::topology::TopologySettings;
use super::{EventTriggerSpec, RecoveryMechanism, Role, Target, Time};
use crate::json;

/// An operation as written in a scenario, with a range of times from which each seed draws one.
#[derive(Clone, Debug, PartialEq)]
pub struct OperationSpec {
    /// Time of the request, or the time from which it waits for `on`.
    pub at: Time,
    /// The event at which the request should arrive, if any.
    pub on: Option<EventTriggerSpec>,
    /// The request.
    pub operation: Operation,
    /// Time after which the operator stops waiting for a reply; never if absent.
    pub timeout: Option<Span>,
}

/// A request of an operator to the cluster. It is retried until it succeeds or its `timeout`
/// expires.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Operation {
    /// Runs the topology with another number of workers or executors (Storm's `rebalance`).
    Rebalance {
        /// New number of workers. If absent, unchanged.
        #[setting(default)]
        workers: Option<u16>,
        /// Number of executors by component. Other components keep theirs.
        #[setting(default)]
        executors: BTreeMap<String, u16>,
    },
    /// Removes a supervisor and its workers from the cluster.
    Leave {
        /// A supervisor with its number: "supervisor-3".
        who: Target,
    },
    /// Adds a supervisor that was not part of the cluster before.
    Join {
        /// A supervisor with its number: "supervisor-3".
        who: Target,
    },
    /// Takes a savepoint: a checkpoint that the engine never deletes.
    Savepoint {},
    /// Stops the job with a savepoint. The rest of the input is not processed.
    StopWithSavepoint {
        /// Whether the final watermark first closes all windows. If absent, false.
        #[setting(default)]
        drain: Option<bool>,
    },
    /// Stops the job and redeploys it against the same services, with or without changes. State is
    /// matched by component and state name. Absent keys keep their current values.
    Upgrade {
        /// The way in which the old job ends. If absent, "savepoint".
        #[setting(default)]
        stop: Option<StopMode>,
        /// The state with which the new job starts. If absent, "savepoint", or "checkpoint" after a
        /// cancel.
        #[setting(default)]
        from: Option<StartFrom>,
        /// Id of the new job. If absent, "new".
        #[setting(default)]
        job_id: Option<JobIdentity>,
        /// Time between the end of the old job and the start of the new cluster. If absent, none.
        #[setting(default)]
        downtime: Option<Span>,
        /// Name of another registered topology, which does not inherit the settings.
        #[setting(default)]
        name: Option<String>,
        /// New value of `topology.settings`.
        #[setting(default)]
        #[serde(skip_serializing_if = "TopologySettings::is_absent")]
        settings: TopologySettings,
        /// New value of `topology.sql`.
        #[setting(default)]
        sql: Option<String>,
        /// New value of `topology.query`.
        #[setting(default)]
        query: Option<String>,
        /// New value of `topology.jar.file`. Its state is matched by the rules of Flink.
        #[setting(default, not_drawn = "a generated job starts no subprocess")]
        jar: Option<String>,
        /// Number of tasks by component. Other components keep theirs.
        #[setting(default)]
        parallelism: BTreeMap<String, u16>,
        /// Whether saved state that no component of the new job claims is dropped. Otherwise the
        /// new job is rejected.
        #[setting(default = false)]
        ignore_unclaimed_state: bool,
    },
    /// Transfers leadership to another coordinator.
    Transfer {},
    /// Changes the members of the Raft group: coordinators by number.
    Coordinators {
        /// Coordinators that vote.
        voters: Vec<u16>,
        /// Coordinators that replicate without a vote.
        #[setting(default)]
        learners: Vec<u16>,
    },
    /// Deactivates the topology: its spouts stop reading, and everything else remains as it is.
    Deactivate {},
    /// Activates the topology again.
    Activate {},
    /// Kills the topology: it ends without a savepoint, and its resources are released.
    Kill {},
}

/// The way in which a deployment ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a way to stop", plural = "ways")]
pub enum StopMode {
    /// With a savepoint, whose outputs are committed.
    Savepoint,
    /// With a savepoint, after the final watermark has closed all windows.
    Drain,
    /// At once. Checkpoints are retained, and transactions stay open.
    Cancel,
}

/// The state with which a deployment starts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a starting point", plural = "starting points")]
pub enum StartFrom {
    /// The latest savepoint.
    Savepoint,
    /// The latest retained checkpoint.
    Checkpoint,
    /// No state; sources start at the last committed offsets.
    Offsets,
    /// No state; sources start at the beginning of the input.
    Nothing,
}

/// The job id of a deployment.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a job id", plural = "job ids")]
pub enum JobIdentity {
    /// An id that no earlier deployment had.
    New,
    /// The id of the previous deployment.
    Same,
}

/// The step from one deployment to the next: an upgrade with its defaults filled in.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Redeployment {
    /// How the old job ends.
    pub stop: StopMode,
    /// The state with which the new job starts.
    pub from: StartFrom,
    /// Whether the new job keeps the old job's id.
    pub job_id: JobIdentity,
    /// Time between the end of the old job and the start of the new cluster.
    pub downtime: Span,
    /// Whether more than the parallelism may change.
    pub changes_job: bool,
    /// Whether saved state that the new job does not claim is dropped.
    pub ignores_unclaimed: bool,
}

impl Redeployment {
    fn describe(self) -> String {
        let stop = match self.stop {
            StopMode::Savepoint => "",
            StopMode::Drain => "drain and ",
            StopMode::Cancel => "cancel and ",
        };
        let from = match self.from {
            StartFrom::Savepoint => "a savepoint",
            StartFrom::Checkpoint => "a checkpoint",
            StartFrom::Offsets => "committed offsets",
            StartFrom::Nothing => "nothing",
        };
        format!("{stop}upgrade from {from}")
    }
}

/// An operation while the job runs: `at` sets the time, and one of the other keys sets the request.
#[settings]
#[derive(Clone, PartialEq, Debug)]
struct Written {
    /// Time of the request: "30s", "20%..40%" of the input's duration, or "fault-phase" for any
    /// time in the fault phase.
    at: Time,
    /// A trigger, written as for a fault. The request then arrives at about the first matching
    /// event after `at`, if one occurs during the input. Later operations wait for it.
    #[setting(default)]
    on: Option<EventTriggerSpec>,
    /// Time after which the operator stops retrying; the operation may still take effect. If
    /// absent, the request is retried until it succeeds.
    #[setting(default)]
    timeout: Option<Span>,
}

impl TreeForm for OperationSpec {
    fn read_tree(from: &TreeNode) -> Result<Self, SettingsError> {
        let (Written { at, on, timeout }, found) = read_beside(from, Operation::NAMES)?;
        let none = [
            "the operation has no request",
            "add a request, such as `rebalance = { workers = 8 }`",
        ];
        let request =
            exactly_one(&found, from, none, ["requests", "write one `[[operation]]` for each"])?;
        if let Some(tasks) = from.find("upgrade.parallelism")
            && !matches!(tasks.tree, SettingsTree::Table(_))
        {
            let message = format!("expected tasks by component, found {}", tasks.describe());
            return Err(tasks.error(message, "write, for example, `parallelism = { count = 3 }`"));
        }
        Ok(OperationSpec { at, on, operation: Operation::read_variant(request)?, timeout })
    }
    fn write_tree(&self) -> TreeNode {
        let written = Written { at: self.at, on: self.on.clone(), timeout: self.timeout };
        written.write().concat(self.operation.write())
    }
}
serde_as_tree!(OperationSpec, schema = with_variants::<Written, Operation>);

impl OperationSpec {
    /// Returns the key of the operation's random stream.
    pub fn rng_key(&self) -> String {
        let (when, operation) = (self.at.rng_key(), self.operation.write());
        let mut entries =
            Vec::from([TreeEntry::new("when", when), TreeEntry::new("operation", operation)]);
        if let Some(timeout) = self.timeout {
            entries.push(TreeEntry::new("timeout", timeout.write()));
        }
        json::to_line(&TreeNode::table(entries))
    }
}

impl Operation {
    /// The name in `allow-hazards` that accepts wrong state after an upgrade.
    pub const UPGRADE_HAZARD: &str = "upgrade";

    /// Returns the operation that changes only the parallelism. Without checkpoints, state belongs
    /// to its task, so the same tasks get another number of threads.
    pub fn rescale(parallelism: BTreeMap<String, u16>, recovery: RecoveryMechanism) -> Operation {
        if !recovery.takes_checkpoints() {
            return Operation::Rebalance { workers: None, executors: parallelism };
        }
        Operation::Upgrade {
            stop: None,
            from: None,
            job_id: None,
            downtime: None,
            name: None,
            settings: TopologySettings::default(),
            sql: None,
            query: None,
            jar: None,
            parallelism,
            ignore_unclaimed_state: false,
        }
    }

    /// Whether the operation emits the final watermark before it stops the job.
    pub const fn drains(&self) -> bool {
        matches!(
            self,
            Operation::StopWithSavepoint { drain: Some(true) }
                | Operation::Upgrade { stop: Some(StopMode::Drain), .. }
        )
    }

    /// Whether this is an [`Operation::Upgrade`].
    pub const fn is_upgrade(&self) -> bool {
        matches!(self, Operation::Upgrade { .. })
    }

    /// Returns `None` unless this is an upgrade.
    pub fn redeployment(&self) -> Option<Redeployment> {
        let Operation::Upgrade {
            stop,
            from,
            job_id,
            downtime,
            name,
            settings,
            sql,
            query,
            jar,
            ignore_unclaimed_state,
            ..
        } = self
        else {
            return None;
        };
        let stop = stop.unwrap_or(StopMode::Savepoint);
        Some(Redeployment {
            stop,
            from: from.unwrap_or(match stop {
                StopMode::Savepoint | StopMode::Drain => StartFrom::Savepoint,
                StopMode::Cancel => StartFrom::Checkpoint,
            }),
            job_id: job_id.unwrap_or(JobIdentity::New),
            downtime: downtime.unwrap_or_default(),
            changes_job: [name, sql, query, jar].iter().any(|key| key.is_some())
                || !settings.is_absent(),
            ignores_unclaimed: *ignore_unclaimed_state,
        })
    }

    /// Returns the jar to which a job is upgraded.
    pub fn new_jar(&self) -> Option<&str> {
        match self {
            Operation::Upgrade { jar, .. } => jar.as_deref(),
            _ => None,
        }
    }

    /// Returns the number of the supervisor that joins or leaves.
    pub const fn supervisor(&self) -> Option<u32> {
        match self {
            Operation::Leave { who: Target::Member(Role::Supervisor, number) }
            | Operation::Join { who: Target::Member(Role::Supervisor, number) } => Some(*number),
            _ => None,
        }
    }

    /// Returns a short description for reports, such as `rebalance to 8 workers`.
    pub fn describe(&self) -> String {
        let list = |numbers: &[u16]| Vec::from_iter(numbers.iter().map(u16::to_string)).join(", ");
        match self {
            Operation::Rebalance { workers, executors } => {
                let suffix = |n: &u16| if *n == 1 { "" } else { "s" };
                let workers = workers.iter().map(|n| format!("{n} worker{}", suffix(n)));
                let executors = executors
                    .iter()
                    .map(|(name, n)| format!("{n} executor{} of {name}", suffix(n)));
                format!("rebalance to {}", workers.chain(executors).collect::<Vec<_>>().join(", "))
            }
            Operation::Leave { who } => format!("{who} leaves"),
            Operation::Join { who } => format!("{who} joins"),
            Operation::Savepoint {} => "savepoint".to_string(),
            Operation::StopWithSavepoint { drain: Some(true) } => "drain and stop".to_string(),
            Operation::StopWithSavepoint { .. } => "stop with savepoint".to_string(),
            Operation::Upgrade { parallelism, .. } => {
                let mut text = self.redeployment().map(Redeployment::describe).unwrap_or_default();
                text.extend(
                    parallelism.iter().map(|(name, n)| format!(", parallelism {n} of {name}")),
                );
                text
            }
            Operation::Transfer {} => "leadership to another coordinator".to_string(),
            Operation::Deactivate {} => "deactivate".to_string(),
            Operation::Activate {} => "activate".to_string(),
            Operation::Kill {} => "kill".to_string(),
            Operation::Coordinators { voters, learners } if learners.is_empty() => {
                format!("coordinators {} vote", list(voters))
            }
            Operation::Coordinators { voters, learners } => {
                format!("coordinators {} vote, {} listen", list(voters), list(learners))
            }
        }
    }
}

/// Returns the supervisors whose first operation is a join. Validation ensures that the order is
/// the same in every seed.
pub(super) fn joining_supervisors(
    operations: &[OperationSpec],
    window: Between<Share>,
) -> Vec<u32> {
    let mut first: BTreeMap<u32, (Span, bool)> = BTreeMap::new();
    for spec in operations {
        let Some(number) = spec.operation.supervisor() else { continue };
        let joins = matches!(spec.operation, Operation::Join { .. });
        let time = spec.at.ordering_range(window).min;
        if first.get(&number).is_none_or(|(earliest, _)| time < *earliest) {
            first.insert(number, (time, joins));
        }
    }
    first.into_iter().filter(|(_, (_, joins))| *joins).map(|(number, _)| number).collect()
}

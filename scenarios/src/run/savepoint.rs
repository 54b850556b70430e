//! A savepoint as a value that one deployment produces and a later one starts from.
//!
//! The value is self-contained: it holds the state of every task and of the checkers.
//!
//! A retained checkpoint works too: its files are merged, and the new job owns the copy. A
//! checkpoint with in-flight data needs the same tasks, because that data belongs to their
//! channels. Flink can also rescale from it, but cannot change the job graph.

use std::any::Any;
use std::borrow::Cow;
use std::sync::Arc;

use stormglass_api::ids::{Attempt, CheckpointId, Generation};
use stormglass_api::log::InputLog;
use stormglass_api::topology::{Component, Topology};
use stormglass_audit::auditor::Auditor;
use stormglass_cluster::model::checkpoint::{
    CheckpointKind, CompletedCheckpoint, InitialSavepoint,
};
use stormglass_cluster::model::files::{FileRef, SnapshotHandle};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Role, Scenario};
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::payload::Payload;
use stormglass_sim::time::Span;

use super::savepoint::state_match::counterpart;
use crate::checkers::delivery_guarantee::barriers::snapshot::CheckerSnapshot;

pub(super) mod flink_warnings;
pub(super) mod old_run;
pub(super) mod redeploy;
pub(super) mod start_effects;
pub(super) mod state_match;
pub(super) mod store_export;

/// State that a deployment hands to a later one of the same job.
#[derive(Clone, Debug)]
pub struct Savepoint {
    /// The completed checkpoint, with all task snapshots inline.
    completed: Arc<CompletedCheckpoint>,
    /// The topology that took the savepoint.
    pub(super) topology: Arc<Topology>,
    /// Whether the next job differs in more than its parallelism. Its states have been compared.
    pub is_for_changed_job: bool,
    /// Whether it holds only the offsets of its checkpoint, without state.
    pub(super) has_only_offsets: bool,
    /// The input, which the next deployment continues to read.
    pub(crate) log: InputLog,
    pub(crate) checkers: CheckerSnapshot,
    pub(crate) auditor: Auditor,
    /// The state that the host of the job has saved.
    pub host_state: Option<Arc<dyn Any + Send + Sync>>,
}

impl Savepoint {
    /// Collects a completed savepoint or checkpoint. `read` returns an intact copy of a file.
    ///
    /// # Errors
    /// If a file is lost or corrupt.
    pub(crate) fn new(
        completed: &CompletedCheckpoint,
        topology: &Arc<Topology>,
        log: &InputLog,
        checkers: CheckerSnapshot,
        auditor: Auditor,
        read: impl Fn(&FileRef) -> Option<Payload>,
    ) -> Result<Self, Diagnostic> {
        let inline = |part: &Arc<SnapshotHandle>| {
            let data = read_snapshot(part, &read)
                .map_err(|why| not_restorable(completed.checkpoint, &why))?;
            let handle = SnapshotHandle { inline: Some(data), files: vec![], ..(**part).clone() };
            Ok(Arc::new(handle))
        };
        let completed = CompletedCheckpoint {
            // The next deployment sees an ordinary savepoint, taken before its first generation.
            kind: CheckpointKind::Savepoint,
            generation: Generation(0),
            attempt: Attempt(0),
            parts: completed.parts.iter().map(inline).collect::<Result<_, Diagnostic>>()?,
            ..completed.clone()
        };
        Ok(Savepoint {
            completed: Arc::new(completed),
            topology: Arc::clone(topology),
            is_for_changed_job: false,
            has_only_offsets: false,
            log: log.clone(),
            checkers,
            auditor,
            host_state: None,
        })
    }

    /// Returns the checkpoint id. The next deployment continues numbering from it.
    pub fn checkpoint(&self) -> CheckpointId {
        self.completed.checkpoint
    }

    /// Checks that `job` can restore the in-flight tuples, if there are any. That needs the same
    /// job with the same parallelism.
    pub(super) fn check_channels(&self, job: &Topology) -> Result<(), Diagnostic> {
        let mut pairs = self.topology.components().iter().zip(job.components());
        let has_same_tasks =
            !self.is_for_changed_job && pairs.all(|(old, new)| old.parallelism == new.parallelism);
        let parts = self.completed.parts.iter();
        let mut snapshots = parts.filter_map(|part| Snapshot::decode(part.inline.as_ref()?));
        if has_same_tasks || snapshots.all(|snapshot| snapshot.in_flight.is_empty()) {
            return Ok(());
        }
        let why = "its in-flight data can be restored only with the same job and parallelism; stop \
            with a savepoint";
        Err(not_restorable(self.checkpoint(), why))
    }

    /// Returns the checker state with which a job starts.
    pub(crate) fn checkers_for(&self, job: &Arc<Dataflow>) -> Cow<'_, CheckerSnapshot> {
        if !self.is_for_changed_job {
            return Cow::Borrowed(&self.checkers);
        }
        let saved = job.topology.components().iter().map(|new| counterpart(&self.topology, new));
        Cow::Owned(self.checkers.upgraded(job, &self.log, &saved.collect::<Vec<_>>()))
    }

    /// Returns the time that the busiest store or worker machine needs to transfer the state, if
    /// files and tasks are spread evenly.
    fn download_time(&self, scenario: &Scenario, topology: &Topology) -> Span {
        let Scenario { cluster, disk, network, .. } = scenario;
        let (mut sent, mut received) = (0, 0);
        for new in topology.components() {
            let Some(old) = counterpart(&self.topology, new) else { continue };
            let parts = old.tasks().map(|task| &self.completed.parts[task.index()]);
            // Merged increments have only their encoded size.
            let sizes =
                parts.filter_map(|part| Some(part.inline.as_ref()?.size().max(part.state_size)));
            let bytes: u64 = sizes.sum();
            let largest_share =
                |tasks: u64, machines: u64| bytes / tasks * tasks.div_ceil(machines.max(1));
            sent += largest_share(old.parallelism.into(), cluster.members(Role::Store).into());
            received += largest_share(new.parallelism.into(), cluster.workers.into());
        }
        let limits = [
            (sent, Some(disk.bandwidth)),
            (sent, network.bandwidth),
            (received, network.worker_bandwidth.or(network.bandwidth)),
        ];
        let times = limits.map(|(bytes, rate)| Some(Span::secs(1).scale(bytes, rate?.0.max(1))));
        times.into_iter().flatten().max().unwrap_or_default()
    }

    /// Converts the savepoint to the engine's representation.
    pub(crate) fn origin(&self, scenario: &Scenario, topology: &Topology) -> Arc<InitialSavepoint> {
        // Tasks are numbered from 1, and their snapshots from 0.
        let tasks = |component: &Component| {
            component.first_task.0 - 1..component.first_task.0 - 1 + component.parallelism
        };
        let saved = topology.components().iter().map(|component| {
            counterpart(&self.topology, component)
                .filter(|saved| !self.has_only_offsets || saved.inputs.is_empty())
        });
        Arc::new(InitialSavepoint {
            completed: Arc::clone(&self.completed),
            component_ranges: saved.map(|saved| saved.map_or(0..0, tasks)).collect(),
            drops_unclaimed: self.is_for_changed_job,
            download_time: self.download_time(scenario, topology),
        })
    }
}

/// Reads a task's snapshot, which is inline, in one file, or in a base file plus increments. Fails
/// if a file is lost or corrupt.
fn read_snapshot(
    part: &SnapshotHandle,
    read: &impl Fn(&FileRef) -> Option<Payload>,
) -> Result<Payload, String> {
    let read_intact = |file: &FileRef| {
        read(file).ok_or_else(|| format!("no store has an intact copy of file {}", file.id))
    };
    let corrupt = || format!("the snapshot of task {} is corrupt", part.task.0);
    let data = match (&part.inline, &part.files[..]) {
        (Some(inline), _) => inline.clone(),
        (None, [file]) => read_intact(file)?,
        (None, files) => {
            let files: Vec<Payload> = files.iter().map(read_intact).collect::<Result<_, _>>()?;
            let files: Option<Vec<Snapshot>> = files.iter().map(Snapshot::decode).collect();
            files.and_then(Snapshot::merge).ok_or_else(corrupt)?.encode()
        }
    };
    Snapshot::decode(&data).ok_or_else(corrupt)?;
    Ok(data)
}

/// Returns the error for a checkpoint that no job can start from.
pub(crate) fn not_restorable(checkpoint: CheckpointId, why: &str) -> Diagnostic {
    let message = format!("no job can start from checkpoint {}: {why}", checkpoint.0);
    Diagnostic::new("", message)
}

//! Exports checkpoints from a run's durable store, so that later deployments can start from them.

use std::sync::Arc;

use stormglass_api::ids::{Attempt, CheckpointId, Generation, Partition, Root};
use stormglass_api::operators::audit::KeySample;
use stormglass_audit::auditor::Auditor;
use stormglass_cluster::model::checkpoint::{CheckpointKind, CompletedCheckpoint};
use stormglass_cluster::model::files::{FileRef, SnapshotHandle};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_format::problem::Diagnostic;
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::epochs::reader_task;
use stormglass_sim::time::Span;

use crate::checkers::delivery_guarantee::barriers::snapshot::CheckerSnapshot;
use crate::run::cluster::SimulatedCluster;
use crate::run::savepoint::old_run::SpoutOffsets;
use crate::run::savepoint::{Savepoint, not_restorable};
use crate::run::setup::Setup;

/// Exports a checkpoint or savepoint that a job has kept beyond its end.
pub(crate) fn kept(
    cluster: &SimulatedCluster,
    checkpoint: CheckpointId,
    snapshot: CheckerSnapshot,
) -> Result<Arc<Savepoint>, Diagnostic> {
    let mut available = cluster
        .metadata()
        .flat_map(|metadata| metadata.savepoints().iter().chain(metadata.retained()));
    let completed = available.find(|completed| completed.checkpoint == checkpoint);
    let completed = completed.ok_or_else(|| not_restorable(checkpoint, "it is gone"))?;
    let read = |file: &FileRef| cluster.intact_copy(file);
    let Setup { topology, log, .. } = &*cluster.setup;
    let auditor = cluster.world.watcher().checkers.audit.auditor.clone();
    let mut savepoint = Savepoint::new(completed, topology, log, snapshot, auditor, read)?;
    if let Some(host) = &cluster.world.watcher().host {
        savepoint.host_state = host.save(checkpoint);
    }
    Ok(Arc::new(savepoint))
}

/// Returns the start of a job at the offsets that a checkpoint has committed, without any state.
pub(crate) fn at_offsets(
    Setup { scenario, topology, log, .. }: &Setup,
    checkpoint: CheckpointId,
    committed: &SpoutOffsets,
) -> Result<Arc<Savepoint>, Diagnostic> {
    let (mut parts, mut offsets) = (Vec::new(), Vec::new());
    // `VALUES` commits no offsets, so each job without state emits its rows.
    let is_literal =
        |partition| scenario.starts_literal_rows(&scenario.place_of(Partition(partition)));
    for component in topology.components() {
        // Only spouts, which have no inputs, have offsets.
        let partitions =
            0..if component.inputs.is_empty() { log.partitions.len() as u16 } else { 0 };
        // A partition that the spout does not read counts as read to its end.
        let next = |partition: u16| match component.partitions.contains(&partition) {
            true if is_literal(partition) => 0,
            true => committed.get(component, partition),
            false => log.partitions[usize::from(partition)].len(),
        };
        offsets.push(Vec::from_iter(partitions.clone().map(next)));
        // Each task gets a snapshot that holds only its offsets.
        for task in component.tasks() {
            let task_partitions = partitions
                .clone()
                .filter(|partition| reader_task(component, usize::from(*partition)) == Some(task));
            let positions = task_partitions
                .map(|partition| Root::new(Partition(partition), next(partition)))
                .collect();
            let inline = Some(Snapshot { positions, ..Snapshot::default() }.encode());
            let (pause, files) = (Span::ZERO, Vec::new());
            parts.push(Arc::new(SnapshotHandle { task, state_size: 0, pause, inline, files }));
        }
    }
    let completed = CompletedCheckpoint {
        checkpoint,
        kind: CheckpointKind::Savepoint,
        generation: Generation(0),
        attempt: Attempt(0),
        parts,
        running_time: Span::ZERO,
    };
    let job = Arc::new(Dataflow::new(Arc::clone(topology)));
    let checkers = CheckerSnapshot::at_offsets(&job, log, offsets);
    let auditor = Auditor::new(Arc::clone(topology), KeySample::All, |_| None);
    let start = Savepoint::new(&completed, topology, log, checkers, auditor, |_| None)?;
    Ok(Arc::new(Savepoint { has_only_offsets: true, ..start }))
}

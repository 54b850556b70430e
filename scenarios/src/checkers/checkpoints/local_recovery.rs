//! Verifies that a task which restarts on its machine in the next generation does not download the
//! last snapshot that it took there (`local-recovery`). A download hides each bug that makes
//! the local store unreadable.
//!
//! Does not verify: the contents of the store (see `state-equals-oracle`), or that older snapshots
//! and local copies of changelogs are used, which only the probe `local-state-taken` shows.

use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::Detail;
use stormglass_format::scenario::{Alignment, Role, StateBackend};
use stormglass_sim::fault::Fault;
use stormglass_sim::node::{MachineId, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_verdict::finding::{ClusterFinding, Finding, Invariant, Subject};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, Frequent, RunDescription};
use crate::checkers::succession::Succession;

#[derive(Clone, Debug, Default)]
pub(crate) struct LocalRecoveryChecker {
    /// The tasks that may restore from their disks.
    tasks: Vec<TaskId>,
    /// Whether a task waits for the sync of its local store before it acknowledges a checkpoint.
    survives_power_loss: bool,
    /// The last snapshot that each task took on each machine, while its local copy should exist.
    last_snapshots: SortedMap<(MachineId, TaskId), LocalSnapshot>,
    faulty_disks: Vec<MachineId>,
    /// A needless download, which is reported at the next restore because `on_detail` cannot
    /// report.
    unreported: Option<Finding>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
struct LocalSnapshot {
    checkpoint: CheckpointId,
    generation: Generation,
}

impl Checker for LocalRecoveryChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::LocalRecovery];
    const READS: &[Frequent] = &[Frequent::Cut];

    fn new(run: &RunDescription) -> Self {
        let state = &run.scenario.state;
        // A local store has no in-flight data.
        let is_guaranteed = matches!(state.backend, StateBackend::Log | StateBackend::Embedded)
            && state.local_recovery
            && run.scenario.checkpoint.alignment == Alignment::Aligned;
        let components = run.dataflow.topology.components().iter();
        let keyed = components.filter(|component| is_guaranteed && component.is_keyed());
        LocalRecoveryChecker {
            tasks: keyed.flat_map(|component| component.tasks()).collect(),
            survives_power_loss: state.backend == StateBackend::Embedded,
            ..Default::default()
        }
    }

    fn succeed(&mut self, old: Self, _: &Succession) {
        self.faulty_disks = old.faulty_disks;
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Cut { task, generation, checkpoint } if self.tasks.contains(&task) => {
                let snapshot = LocalSnapshot { checkpoint, generation };
                self.last_snapshots.insert((event.node.machine, task), snapshot);
            }
            Observation::Restored { task, .. } => {
                self.last_snapshots.remove(&(event.node.machine, task));
                if let Some(finding) = self.unreported.take() {
                    event.report(Subject::Role(Role::Worker), finding, []);
                }
            }
            _ => {}
        }
    }

    fn on_detail(&mut self, node: NodeId, detail: &Detail) {
        match *detail {
            Detail::LocalStateDropped { task } => {
                self.last_snapshots.remove(&(node.machine, task));
            }
            // Only a snapshot of the directly preceding generation must be there, because a
            // generation in between may have removed the store.
            Detail::DownloadBegan { task, generation, checkpoint, taken_in }
                if generation.0 == taken_in.0 + 1 && !self.faulty_disks.contains(&node.machine) =>
            {
                let wanted = LocalSnapshot { checkpoint, generation: taken_in };
                if self.last_snapshots.get(&(node.machine, task)) == Some(&wanted) {
                    let finding = ClusterFinding::LocalStateUnused { checkpoint, task };
                    self.unreported = Some(finding.for_process(node));
                }
            }
            _ => {}
        }
    }
}

impl LocalRecoveryChecker {
    /// Stops expecting the local snapshots that an injected fault may have destroyed.
    pub(crate) fn on_fault_step(&mut self, step: &Fault) {
        match *step {
            Fault::CrashMachine { machine } if !self.survives_power_loss => {
                self.last_snapshots.retain(|(other, _), _| *other != machine);
            }
            Fault::FailDisk { machine, .. }
            | Fault::LoseDisk { machine, .. }
            | Fault::WipeDisk { machine }
            | Fault::RotFile { machine, .. } => self.faulty_disks.push(machine),
            _ => {}
        }
    }
}

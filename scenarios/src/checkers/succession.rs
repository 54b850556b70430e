//! Describes how a deployment continues from the previous one, and maps task ids between the two.

use std::collections::BTreeMap;

use stormglass_api::ids::{CheckpointId, ComponentId, TaskId};
use stormglass_api::topology::Topology;
use stormglass_cluster::cluster::deployments::heir;
use stormglass_connectors::cassandra::model::rows::RowKey;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::FindingTopology;

/// The facts about the start of a later deployment that checkers need.
#[derive(Clone, Debug)]
pub(crate) struct Succession {
    pub(crate) at: Instant,
    /// The deployment that has ended.
    pub(crate) old: FindingTopology,
    /// The checkpoint whose state is restored, and whose transactions must be committed.
    pub(crate) restored: Option<CheckpointId>,
    /// The checkpoint at whose offsets the spouts start.
    pub(crate) resumed: Option<CheckpointId>,
    /// Whether the restored state comes from a changed job, or from one whose groupings copied
    /// tuples a different number of times.
    pub(crate) restores_other_results: bool,
    pub(crate) restores_drained_state: bool,
    /// Whether the results are no longer those of one job over the whole input.
    pub(crate) mixes_results: bool,
    /// Whether sink rows keep stale values, because a rewound job wrote them or updates were lost.
    pub(crate) outdates_rows: bool,
}

/// Maps the components and tasks of one topology to those of a later one, by name.
#[derive(Clone, Copy)]
pub(crate) struct Renumbering<'a> {
    pub(crate) old: &'a Topology,
    pub(crate) new: &'a Topology,
}

impl Renumbering<'_> {
    pub(crate) fn component(self, old: ComponentId) -> Option<ComponentId> {
        self.new.find(&self.old.component(old).name).map(|new| new.id)
    }

    /// Returns the task that takes over the transactions and rows of an old one.
    pub(crate) fn task(self, task: TaskId) -> Option<TaskId> {
        let old = self.old.component_of(task);
        let new = self.new.find(&old.name)?;
        Some(TaskId(new.first_task.0 + heir(task.0 - old.first_task.0, new)))
    }

    pub(crate) fn table_row(self, row: RowKey) -> Option<RowKey> {
        Some(RowKey { table: self.component(row.table)?, ..row })
    }

    pub(crate) fn table_rows<T>(self, rows: BTreeMap<RowKey, T>) -> BTreeMap<RowKey, T> {
        rows.into_iter().filter_map(|(row, value)| Some((self.table_row(row)?, value))).collect()
    }

    /// Converts a map whose keys are the number of a component and the key of a row.
    pub(crate) fn rows<T>(self, rows: BTreeMap<(u16, u64), T>) -> BTreeMap<(u16, u64), T> {
        let convert = |((sink, key), row)| Some(((self.component(ComponentId(sink))?.0, key), row));
        rows.into_iter().filter_map(convert).collect()
    }
}

//! Tables of aggregating sinks: sums by key, updated at the end of each batch.
//!
//! Each task has its own rows. [`BatchTable`] decides the effect of a replayed batch. A write
//! becomes visible as soon as it is durable.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use stormglass_api::ids::{TaskId, Txid};
use stormglass_sim::sorted::SortedMap;

use crate::context::Cx;
use crate::micro_batches::batch_table::{BatchRow, BatchTable};
use crate::model::sums::{BatchUpdate, Sum};
use crate::observation::Observation;

/// The tables, by sink task.
#[derive(Clone, Debug, Default)]
pub struct SumTables(SortedMap<TaskId, BatchTable<u64, Sum>>);

impl SumTables {
    /// Applies a batch's sums, replacing those of an earlier attempt as far as the kind of table
    /// allows. Returns the keys whose rows may have changed.
    pub fn add(&mut self, update: &BatchUpdate) -> BTreeSet<u64> {
        let new = || BatchTable::new(update.kind);
        let table = self.0.entry(update.task).or_insert_with(new);
        let written = table.rows().filter(|(_, row)| row.txid == update.batch);
        let mut keys: BTreeSet<u64> = written.map(|(key, _)| *key).collect();
        table.roll_back(update.batch);
        table.begin(update.batch);
        for (key, sum) in &update.sums {
            keys.insert(*key);
            // The update fails if a later batch wrote the row, which means that the job has lost
            // the checkpoint between the two batches. The row then stays as it is.
            let _ = table.update(*key, |old| old.copied().unwrap_or_default().plus(*sum));
        }
        keys
    }

    /// Returns a task's row for the key with this fingerprint, if it has one.
    pub fn row(&self, task: TaskId, key: u64) -> Option<&BatchRow<Sum>> {
        self.0.get(&task)?.row(&key)
    }

    /// Reports the current values of these keys of a task.
    pub fn report(&self, task: TaskId, keys: impl IntoIterator<Item = u64>, cx: &mut Cx) {
        for key in keys {
            let row = self.row(task, key);
            let Sum { value, records } = row.map(|row| row.value).unwrap_or_default();
            cx.observe(Observation::Aggregated { task, key, value, records });
        }
    }

    /// Reports all rows after a restart, and returns their number.
    pub fn report_all(&self, cx: &mut Cx) -> usize {
        let report_task = |(task, table): (&TaskId, &BatchTable<u64, Sum>)| {
            self.report(*task, table.rows().map(|(key, _)| *key), cx);
            table.rows().count()
        };
        self.0.iter().map(report_task).sum()
    }

    /// Returns the fewest updates that rebuild these tables, for a snapshot.
    pub fn updates(&self) -> Vec<BatchUpdate> {
        let mut updates = Vec::new();
        for (task, table) in self.0.iter() {
            let mut batches: BTreeMap<Txid, Vec<(u64, Sum)>> = BTreeMap::new();
            for (key, row) in table.rows() {
                // Batch 0 precedes all others, so its sum becomes the previous value again.
                if let Some(previous) = row.previous {
                    batches.entry(Txid(0)).or_default().push((*key, previous));
                }
                let added = row.value.since(row.previous.unwrap_or_default());
                batches.entry(row.txid).or_default().push((*key, added));
            }
            updates.extend(batches.into_iter().map(|(batch, sums)| BatchUpdate {
                task: *task,
                batch,
                kind: table.kind(),
                sums,
            }));
        }
        updates
    }
}

#[cfg(test)]
mod tests;

//! The tables of aggregating sinks: sums by key, to which each batch adds when it ends.
//!
//! Each task has rows of its own. What a batch does that comes again is up to
//! [`BatchTable`]. A write counts when it is durable, and is visible at once.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::sorted::SortedMap;

use crate::connectors::receiver::log::Frame;
use crate::micro_batches::batch_table::BatchTable;
use crate::model::ids::{TaskId, Txid};
use crate::model::sums::{BatchUpdate, Sum};
use crate::observation::Observation;
use crate::protocol::Cx;

/// The tables, by sink task.
#[derive(Clone, Debug, Default)]
pub(crate) struct SumTables(SortedMap<TaskId, BatchTable<u64, Sum>>);

impl SumTables {
    /// Adds what a batch has, in the place of what an earlier attempt of it has added, as far as
    /// the table can tell. Returns the keys of which the row may have changed.
    pub(crate) fn add(&mut self, of: &BatchUpdate) -> BTreeSet<u64> {
        let new = || BatchTable::new(of.kind);
        let table = self.0.entry(of.task).or_insert_with(new);
        let written = table.rows().filter(|(_, row)| row.txid == of.batch);
        let mut keys: BTreeSet<u64> = written.map(|(key, _)| *key).collect();
        table.take_back(of.batch);
        table.begin(of.batch);
        for (key, sum) in &of.sums {
            keys.insert(*key);
            // A row of a later batch stays: the job has lost the checkpoint between them.
            let _ = table.update(*key, |old| old.copied().unwrap_or_default().plus(*sum));
        }
        keys
    }

    /// Says what rows there are now, of these keys of a task.
    pub(crate) fn tell(&self, task: TaskId, keys: impl IntoIterator<Item = u64>, cx: &mut Cx) {
        for key in keys {
            let row = self.0.get(&task).and_then(|table| table.row(&key));
            let Sum { value, records } = row.map(|row| row.value).unwrap_or_default();
            cx.observe(Observation::Aggregated { task, key, value, records });
        }
    }

    /// Says what is there, after a start. Returns the number of rows.
    pub(crate) fn tell_all(&self, cx: &mut Cx) -> usize {
        let of_task = |(task, table): (&TaskId, &BatchTable<u64, Sum>)| {
            self.tell(*task, table.rows().map(|(key, _)| *key), cx);
            table.rows().count()
        };
        self.0.iter().map(of_task).sum()
    }

    /// What a log has to hold: the fewest batches that lead to the same rows.
    pub(crate) fn frames(&self) -> Vec<Frame> {
        let mut frames = Vec::new();
        for (task, table) in self.0.iter() {
            let mut batches: BTreeMap<Txid, Vec<(u64, Sum)>> = BTreeMap::new();
            for (key, row) in table.rows() {
                if let Some(previous) = row.previous {
                    batches.entry(Txid(0)).or_default().push((*key, previous));
                }
                let added = row.value.since(row.previous.unwrap_or_default());
                batches.entry(row.txid).or_default().push((*key, added));
            }
            frames.extend(batches.into_iter().map(|(batch, sums)| {
                Frame::Sums(Arc::new(BatchUpdate { task: *task, batch, kind: table.kind(), sums }))
            }));
        }
        frames
    }
}

#[cfg(test)]
mod tests;

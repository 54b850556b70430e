//! External state that outlives the job's tasks: a table that is updated batch by batch.
//!
//! Follows `TransactionalMap`, `OpaqueMap` and `NonTransactionalMap` of Trident in Storm 2.8, with
//! one difference: [`BatchTable::roll_back`] undoes all writes of a failed attempt. Trident undoes
//! only the rows that the next attempt also writes, so a record that moves to a later batch counts
//! twice.

use alloc::collections::BTreeMap;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::Txid;
use stormglass_sim::units::Names;

/// Data that a table stores for each row.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode, Names)]
#[names(what = "a kind of state", plural = "kinds of state")]
pub enum TableKind {
    /// The value, and the batch that wrote it. A replayed batch changes nothing.
    Transactional,
    /// The value, the batch that wrote it, and the previous value. A replayed batch starts from the
    /// previous value.
    Opaque,
    /// The value only. A replayed batch counts again.
    Plain,
}

/// A row of a [`BatchTable`], with the metadata that makes replays safe.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BatchRow<V> {
    /// Batch that last wrote the row.
    pub txid: Txid,
    /// The current value.
    pub value: V,
    /// Value before batch `txid`, if the table is opaque and the row existed.
    pub previous: Option<V>,
    /// Number of [`BatchTable::begin`] calls when the row was written, which identifies the
    /// attempt.
    attempt: u64,
}

/// Error for an update of an opaque table whose row was written by a later batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BatchTooOld;

/// A key-value table whose rows record the batch that wrote them.
#[derive(Clone, Debug)]
pub struct BatchTable<K, V> {
    kind: TableKind,
    rows: BTreeMap<K, BatchRow<V>>,
    batch: Txid,
    attempt: u64,
}

impl<K: Ord, V: Clone> BatchTable<K, V> {
    /// Creates an empty table.
    pub const fn new(kind: TableKind) -> Self {
        BatchTable { kind, rows: BTreeMap::new(), batch: Txid(0), attempt: 0 }
    }

    /// Returns how the table treats replayed batches.
    pub const fn kind(&self) -> TableKind {
        self.kind
    }

    /// Returns all rows in key order.
    pub fn rows(&self) -> impl Iterator<Item = (&K, &BatchRow<V>)> {
        self.rows.iter()
    }

    /// Returns the row of a key, if it has one.
    pub fn row(&self, key: &K) -> Option<&BatchRow<V>> {
        self.rows.get(key)
    }

    /// Undoes the writes of an earlier attempt of a batch; call before the next attempt begins. Has
    /// no effect unless the table is opaque.
    pub fn roll_back(&mut self, batch: Txid) {
        if self.kind != TableKind::Opaque {
            return;
        }
        self.rows.retain(|_, row| {
            // Remove the rows that the batch created, and restore those that it changed.
            let Some(previous) = &row.previous else { return row.txid != batch };
            if row.txid == batch {
                row.value = previous.clone();
            }
            true
        });
    }

    /// Starts an attempt of a batch, to which the following updates belong.
    pub fn begin(&mut self, batch: Txid) {
        (self.batch, self.attempt) = (batch, self.attempt + 1);
    }

    /// Updates a key's row and returns whether it was written. A transactional table skips rows
    /// that an earlier attempt of the batch wrote. An attempt may update a key several times.
    ///
    /// # Errors
    /// If the table is opaque and a later batch wrote the row.
    pub fn update(
        &mut self,
        key: K,
        change: impl FnOnce(Option<&V>) -> V,
    ) -> Result<bool, BatchTooOld> {
        let (batch, attempt, kind) = (self.batch, self.attempt, self.kind);
        let Some(row) = self.rows.get_mut(&key) else {
            let row = BatchRow { txid: batch, value: change(None), previous: None, attempt };
            self.rows.insert(key, row);
            return Ok(true);
        };
        let is_replay = row.txid == batch && row.attempt != attempt;
        match kind {
            TableKind::Transactional if is_replay => return Ok(false),
            TableKind::Transactional | TableKind::Plain => row.value = change(Some(&row.value)),
            TableKind::Opaque if batch < row.txid => return Err(BatchTooOld),
            TableKind::Opaque if is_replay => row.value = change(row.previous.as_ref()),
            TableKind::Opaque => {
                let value = change(Some(&row.value));
                let before = core::mem::replace(&mut row.value, value);
                if batch > row.txid {
                    row.previous = Some(before);
                }
            }
        }
        (row.txid, row.attempt) = (batch, attempt);
        Ok(true)
    }
}

#[cfg(test)]
mod tests;

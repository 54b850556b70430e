//! State outside of the job, which outlives its tasks: a table that is updated batch by batch.
//!
//! Rules after Trident's `TransactionalMap`, `OpaqueMap` and `NonTransactionalMap`. One difference:
//! [`BatchTable::take_back`] undoes what a failed attempt has written. Trident undoes only the rows
//! that the next attempt writes, too, so that a record which comes in a later batch instead counts
//! twice.

use alloc::collections::BTreeMap;
use core::fmt;

use crate::model::codec::{Decode, Encode};
use crate::model::ids::Txid;

stormglass_sim::names! {
    /// What a table keeps of each row.
    #[derive(Encode, Decode)]
    TableKind, "a kind of state", "kinds of state":
    /// The value, and the batch that wrote it. A batch that comes again changes nothing.
    Transactional = "transactional",
    /// Also the value before that batch. A batch that comes again starts from there.
    Opaque = "opaque",
    /// The value. A batch that comes again counts again.
    Plain = "plain",
}

/// A row.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BatchRow<V> {
    /// The batch that wrote it last.
    pub txid: Txid,
    /// The value.
    pub value: V,
    /// The value before that batch, if the table is opaque and there was one.
    pub previous: Option<V>,
    /// The call of [`BatchTable::begin`] after which it was written.
    begun: u64,
}

/// An opaque table has a row of a later batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BatchTooOld {
    /// The batch that was to be stored.
    pub batch: Txid,
    /// The batch that wrote the row.
    pub stored: Txid,
}

impl fmt::Display for BatchTooOld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BatchTooOld { batch, stored } = self;
        write!(f, "{batch} cannot be stored behind {stored}: batches must commit in order")
    }
}

impl core::error::Error for BatchTooOld {}

/// The table.
#[derive(Clone, Debug)]
pub struct BatchTable<K, V> {
    kind: TableKind,
    rows: BTreeMap<K, BatchRow<V>>,
    batch: Txid,
    begun: u64,
}

impl<K: Ord, V: Clone> BatchTable<K, V> {
    /// An empty table.
    pub const fn new(kind: TableKind) -> Self {
        BatchTable { kind, rows: BTreeMap::new(), batch: Txid(0), begun: 0 }
    }

    /// What it keeps of each row.
    pub const fn kind(&self) -> TableKind {
        self.kind
    }

    /// All rows, by key.
    pub fn rows(&self) -> impl Iterator<Item = (&K, &BatchRow<V>)> {
        self.rows.iter()
    }

    /// The row of a key, if it has one.
    pub fn row(&self, key: &K) -> Option<&BatchRow<V>> {
        self.rows.get(key)
    }

    /// Undoes what an earlier attempt of a batch has written, before the next attempt begins. Only
    /// an opaque table can.
    pub fn take_back(&mut self, batch: Txid) {
        if self.kind != TableKind::Opaque {
            return;
        }
        self.rows.retain(|_, row| {
            let Some(previous) = &row.previous else { return row.txid != batch };
            if row.txid == batch {
                row.value = previous.clone();
            }
            true
        });
    }

    /// The updates of an attempt of a batch follow.
    pub fn begin(&mut self, batch: Txid) {
        (self.batch, self.begun) = (batch, self.begun + 1);
    }

    /// Updates the row of a key, if the batch still has to. A key can be updated several times in
    /// an attempt. Returns whether the row was written.
    ///
    /// # Errors
    /// If the table is opaque, and the row is of a later batch.
    pub fn update(
        &mut self,
        key: K,
        change: impl FnOnce(Option<&V>) -> V,
    ) -> Result<bool, BatchTooOld> {
        let (batch, begun, kind) = (self.batch, self.begun, self.kind);
        let Some(row) = self.rows.get_mut(&key) else {
            let row = BatchRow { txid: batch, value: change(None), previous: None, begun };
            self.rows.insert(key, row);
            return Ok(true);
        };
        let comes_again = row.txid == batch && row.begun != begun;
        match kind {
            TableKind::Transactional if comes_again => return Ok(false),
            TableKind::Transactional | TableKind::Plain => row.value = change(Some(&row.value)),
            TableKind::Opaque if batch < row.txid => {
                return Err(BatchTooOld { batch, stored: row.txid });
            }
            TableKind::Opaque if comes_again => row.value = change(row.previous.as_ref()),
            TableKind::Opaque => {
                let value = change(Some(&row.value));
                let before = core::mem::replace(&mut row.value, value);
                if batch > row.txid {
                    row.previous = Some(before);
                }
            }
        }
        (row.txid, row.begun) = (batch, begun);
        Ok(true)
    }
}

#[cfg(test)]
mod tests;

//! Sums of aggregating sinks.

use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{TaskId, Txid};

use crate::micro_batches::batch_table::TableKind;

/// A sum or an increment, with its number of records.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct Sum {
    pub value: i64,
    pub records: u64,
}

impl Sum {
    #[must_use]
    pub const fn plus(self, other: Sum) -> Sum {
        Sum {
            value: self.value.wrapping_add(other.value),
            records: self.records.wrapping_add(other.records),
        }
    }

    /// Returns the difference from the earlier sum `before`.
    #[must_use]
    pub const fn since(self, before: Sum) -> Sum {
        Sum {
            value: self.value.wrapping_sub(before.value),
            records: self.records.wrapping_sub(before.records),
        }
    }
}

/// Increments that one micro-batch makes to the rows of a sink task.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct BatchUpdate {
    pub task: TaskId,
    /// Transaction id of the batch.
    pub batch: Txid,
    /// Kind of the table, which determines what is stored with each row.
    pub kind: TableKind,
    /// Increment for each key, by the key's fingerprint.
    pub sums: Vec<(u64, Sum)>,
}

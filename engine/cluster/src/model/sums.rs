//! Per-key sums that aggregating sinks write for each micro-batch.

use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{TaskId, Txid};

use crate::micro_batches::batch_table::TableKind;

/// A sum or an increment, with its number of records.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct Sum {
    /// Sum of the records' values; wraps on overflow.
    pub value: i64,
    /// Number of records that were added.
    pub records: u64,
}

impl Sum {
    /// Adds the values and the record counts, wrapping on overflow.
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
    /// The sink task whose rows are updated.
    pub task: TaskId,
    /// Transaction id of the batch.
    pub batch: Txid,
    /// Kind of the table, which determines what is stored with each row.
    pub kind: TableKind,
    /// Increment for each key, by the key's fingerprint.
    pub sums: Vec<(u64, Sum)>,
}

//! What aggregating sinks add up.

use alloc::vec::Vec;

use crate::micro_batches::batch_table::TableKind;
use crate::model::codec::{Decode, Encode};
use crate::model::ids::{TaskId, Txid};

/// A sum, or what is added to one.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct Sum {
    /// The sum.
    pub value: i64,
    /// Number of records in it.
    pub records: u64,
}

impl Sum {
    /// Both together.
    #[must_use]
    pub const fn plus(self, other: Sum) -> Sum {
        Sum {
            value: self.value.wrapping_add(other.value),
            records: self.records.wrapping_add(other.records),
        }
    }

    /// What has come since `before`.
    #[must_use]
    pub const fn since(self, before: Sum) -> Sum {
        Sum {
            value: self.value.wrapping_sub(before.value),
            records: self.records.wrapping_sub(before.records),
        }
    }
}

/// What a batch has for the rows of a sink task.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct BatchUpdate {
    /// The task.
    pub task: TaskId,
    /// The batch.
    pub batch: Txid,
    /// What the table keeps of each row.
    pub kind: TableKind,
    /// By the fingerprint of a key, what is to be added.
    pub sums: Vec<(u64, Sum)>,
}

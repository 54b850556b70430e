//! The output of sinks, as messages carry it and the sink system stores it.

use alloc::string::String;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{Child, Root};
use stormglass_api::tuple::Head;

/// Identity and fingerprint of a tuple that a sink writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct SinkOutput {
    /// Input record at the root of the tuple's tree.
    pub root: Root,
    /// Position of the tuple in the tree.
    pub child: Child,
    /// Fingerprint of the tuple's values.
    pub fingerprint: u64,
}

impl SinkOutput {
    /// Creates the identity from a tuple's header and the fingerprint of its values.
    pub fn new(&(head, fingerprint): &(Head, u64)) -> Self {
        SinkOutput { root: head.root, child: head.child, fingerprint }
    }
}

/// The records of a transaction.
#[derive(Clone, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct TransactionRecords {
    /// Outputs in write order.
    pub outputs: Vec<SinkOutput>,
    /// Total size of the values in bytes. The log is charged for this size, but stores only
    /// fingerprints.
    pub value_bytes: u64,
    /// The records themselves, if another job reads them.
    pub texts: Vec<TextRecord>,
}

/// A record of a topic that another job reads.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TextRecord {
    /// Partition of the topic, from 0.
    pub partition: u32,
    /// Key for compaction.
    pub key: Option<String>,
    /// The record's value, formatted as text.
    pub text: String,
    /// Whether compaction treats the record as a deletion of its key.
    pub is_tombstone: bool,
}

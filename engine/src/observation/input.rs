//! What is told of the input log: records that are not there any more.

use stormglass_derive::Facts;

use crate::model::codec::Encode;
use crate::model::ids::{Generation, Partition, Root, TaskId};

/// One thing that is told of the input log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
pub enum InputEvent {
    /// The broker was asked for records that it does not keep any more: a fetch below the start of
    /// a partition gets none.
    #[text = "{partition}@{asked} was requested, but retention starts at @{start}"]
    Trimmed {
        /// The partition.
        partition: Partition,
        /// The offset that was asked for.
        asked: u64,
        /// The first one that is kept.
        start: u64,
    },
    /// The broker drops records because it was asked to.
    #[text = "dropped the records of {partition} before @{start}"]
    Truncated {
        /// The number of the request.
        request: u32,
        /// The partition.
        partition: Partition,
        /// The first offset that is kept.
        start: u64,
    },
    /// The broker answers a fetch with records from before what was asked for, the first time since
    /// that befell it.
    #[text = "serves records from before the requested offset"]
    Rewound {
        /// The number of the request.
        request: u32,
    },
    /// A source cannot continue in a partition, for the record that is next is gone. It says so,
    /// and reads no more of that partition.
    #[text = "{task} of {generation} needs {next}, but the broker starts at @{start}"]
    Lost {
        /// The source task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The record that is next.
        next: Root,
        /// The first offset that is kept.
        start: u64,
    },
    /// A broker leads a partition from now on, because the one before fell silent.
    #[text = "leads {partition} in epoch {epoch}, with {end:record}"]
    TakenOver {
        /// The partition.
        partition: Partition,
        /// It rises with each leader.
        epoch: u32,
        /// How many records it has.
        end: u64,
    },
    /// The leader of a partition counts these records as committed: all replicas in sync have them.
    #[text = "committed {end:record} of {partition} in epoch {epoch}"]
    Committed {
        /// The partition.
        partition: Partition,
        /// The epoch of the leader.
        epoch: u32,
        /// How many, from the first one on.
        end: u64,
    },
}

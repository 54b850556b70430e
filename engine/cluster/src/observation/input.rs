//! Observations of the input log: retention, injected corruption, replication, and consumer groups.

use stormglass_api::codec::Encode;
use stormglass_api::ids::{Child, Generation, Partition, Root, TaskId};
use stormglass_derive::Facts;

/// An event about the input log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
pub enum InputEvent {
    /// The broker received a fetch below the log start offset of a partition, and returns no
    /// records.
    #[text = "{partition}@{asked} was requested, but retention starts at @{start}"]
    Trimmed {
        /// The partition.
        partition: Partition,
        /// The offset that was asked for.
        asked: u64,
        /// The log start offset.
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
    /// The broker answers a fetch with records from before the requested offset, for the first time
    /// since the fault was injected.
    #[text = "serves records from before the requested offset"]
    Rewound {
        /// The number of the request.
        request: u32,
    },
    /// A source cannot continue in a partition because its next record was deleted. It reads no
    /// more of that partition.
    #[text = "{task} of {generation} needs {next}, but the broker starts at @{start}"]
    Lost {
        /// The source task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The record that is next.
        next: Root,
        /// The first offset that is kept.
        start: u64,
    },
    /// A broker leads a partition from now on, because the previous leader stopped responding.
    #[text = "leads {partition} in epoch {epoch}, with {end:record}"]
    TakenOver {
        /// The partition.
        partition: Partition,
        /// Leader epoch, which increases with each leader.
        epoch: u32,
        /// Log end offset of the new leader.
        end: u64,
    },
    /// The leader of a partition counts these records as committed: all replicas in sync have them.
    #[text = "committed {end:record} of {partition} in epoch {epoch}"]
    Committed {
        /// The partition.
        partition: Partition,
        /// The epoch of the leader.
        epoch: u32,
        /// The high watermark: number of committed records.
        end: u64,
        /// Number of in-sync replicas.
        replicas: u16,
    },
    /// A sink whose `acks` is not "all" takes an output as written, although Kafka can lose it.
    #[text = "{task} of {generation} takes an output of {root} as written"]
    Acknowledged {
        /// The sink task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// Input record at the root of the output's tree.
        root: Root,
        /// Position of the output in the tree.
        child: Child,
        /// Fingerprint of the output's values.
        print: u64,
    },
    /// A database's CDC connector has lost changes because of an injected fault. It publishes no
    /// more events.
    #[text = "lost changes of the database"]
    ChangesLost {
        /// The number of the request.
        request: u32,
    },
    /// A source task gets a partition from its consumer group.
    #[text = "{task} of {generation} gets {partition} from its consumer group"]
    PartitionAssigned {
        /// The source task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The partition.
        partition: Partition,
    },
    /// A source task stops reading a partition of its consumer group.
    #[text = "{task} of {generation} {is_lost:has lost|gives up} {partition}"]
    PartitionRevoked {
        /// The source task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The partition.
        partition: Partition,
        /// Whether the task is no longer a member, so that another may read the partition already.
        is_lost: bool,
    },
    /// The coordinator of a consumer group refuses a commit, because the membership is outdated.
    #[text = "refuses the offsets of {task} of {generation}, whose membership is outdated"]
    OffsetsRefused {
        /// The source task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
    },
    /// One of several brokers has committed a sink's records, whose reports follow. A new leader
    /// may report the same batch again.
    #[text = "wrote a {is_duplicate:repeated|new} batch of {generation} at {partition}@{offset}"]
    BatchCommitted {
        /// The partition.
        partition: Partition,
        /// Position of the batch in its log.
        offset: u64,
        /// Generation of the sink.
        generation: Generation,
        /// Number that increases with each batch of the task, to any partition.
        order: u32,
        /// Whether a producer without idempotence has sent the records again.
        is_duplicate: bool,
    },
    /// A source without a checkpoint starts at an offset that it has committed automatically.
    #[text = "{task} of {generation} resumes at the auto-committed {next}"]
    Resumed {
        /// The source task.
        task: TaskId,
        /// Generation in which the task runs.
        generation: Generation,
        /// The record that is read next.
        next: Root,
    },
}

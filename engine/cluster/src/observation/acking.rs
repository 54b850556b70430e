//! Observations of recovery without barriers: acking, stateful bolts and changelogs.

use stormglass_api::codec::Encode;
use stormglass_api::ids::{CheckpointId, Child, ComponentId, Generation, Root, TaskId, Txid};
use stormglass_derive::{Facts, IsFact};
use stormglass_sim::units::Names;

use crate::model::state_transaction::TransactionPhase;

/// An event of acking, stateful bolts or changelogs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
pub enum AckingEvent {
    /// A transaction of the checkpoint spout entered a new phase.
    #[name = "transaction-stepped"]
    #[text = "{txid} of {generation} {phase} as {version}"]
    Stepped {
        /// The generation.
        generation: Generation,
        /// The transaction.
        txid: Txid,
        /// The new phase.
        phase: TransactionPhase,
        /// Checkpoint id under which the transaction's state is prepared.
        version: CheckpointId,
    },
    /// A keyed task prepared, restored or rolled back to a version of its state.
    #[text = "{task} {how} {version|no state} in {generation}"]
    Versioned {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The version; none for no state at all.
        version: Option<CheckpointId>,
        /// Reason for the report.
        how: StateVersionChange,
        /// Fingerprint of all key groups of the task.
        #[hex]
        print: u64,
    },
    /// A source task's record is done: its tree is complete.
    #[text = "{root} of {task} is acknowledged in {generation}"]
    Acked {
        /// The source task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The record.
        root: Root,
    },
    /// A source task's record has failed, and will be read again.
    #[text = "{root} of {task} failed in {generation}: {timed_out:timed out|a task failed it}"]
    Failed {
        /// The source task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The record.
        root: Root,
        /// Whether the tree timed out; otherwise a task failed it.
        timed_out: bool,
    },
    /// A committed offset is durable at the broker: no later generation will read the records
    /// before it.
    #[text = "{component} committed its position {next}"]
    Kept {
        /// The reading component.
        component: ComponentId,
        /// The record that is read next.
        next: Root,
    },
    /// A task continues with the state that it had in an older generation.
    #[text = "{task} continues in {generation}"]
    Continued {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
    },
    /// With changelogs: a transaction of a task is durable, and visible to all.
    #[name = "task-committed"]
    #[text = "{task} committed its transaction {number} after {tuples:tuple}"]
    Committed {
        /// The task.
        task: TaskId,
        /// Number of earlier transactions of the task, over all incarnations.
        number: u64,
        /// Number of tuples consumed, over all incarnations.
        tuples: u64,
        /// Number of batches consumed, over all incarnations.
        batches: u64,
        /// Number of batches that this transaction sends to tasks.
        emitted: u32,
    },
    /// With changelogs: a task begins with the state that it had after a transaction.
    #[name = "task-began"]
    #[text = "{task} begins in {generation} with its state after {tuples:tuple}"]
    Began {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// Number of tuples consumed, over all incarnations.
        tuples: u64,
    },
    /// A bolt emitted a tuple without an anchor, or anchored to an untracked tuple, so it may be
    /// lost.
    #[text = "{task} emitted {child} of {root} without an anchor in {generation}"]
    Unanchored {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// Source record of the input that was being executed.
        root: Root,
        /// Id of the tuple among that record's descendants.
        child: Child,
    },
    /// A stateful bolt with remote state is about to use a row that it has not changed since it
    /// last prepared, restored or rolled back its state.
    #[text = "{task} uses its saved row of {key:key @|a key} in {generation}"]
    RowUsed {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// Fingerprint of the key's row, empty if the key has none.
        #[hex]
        row: u64,
    },
    /// With changelogs, a bolt reports its state when it commits a transaction or is restored.
    #[text = "{task} {is_restored:restored|logged} its state after {transactions:transaction}"]
    StateHeld {
        /// The task.
        task: TaskId,
        /// Number of transactions, over all incarnations.
        transactions: u64,
        /// Whether the state was restored rather than committed.
        is_restored: bool,
        /// Fingerprint of the state. Keyed state is excluded if it has more than 100 keys.
        #[hex]
        print: u64,
    },
}

/// Reason why a keyed task reports the version of its state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Names, IsFact)]
#[form = "versioning"]
pub enum StateVersionChange {
    /// The task prepared this version.
    Prepared,
    /// The task started with this version.
    Restored,
    /// The task rolled back to this version.
    #[text = "rolled back to"]
    RolledBack,
}

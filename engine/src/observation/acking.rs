//! What is told where acking and the commit of stateful bolts take the place of barriers.

use stormglass_derive::{Facts, Words};

use crate::model::codec::Encode;
use crate::model::ids::{CheckpointId, Child, ComponentId, Generation, Root, TaskId, Txid};
use crate::model::state_transaction::TransactionPhase;

/// One thing that is told.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
pub enum Acking {
    /// A transaction of the checkpoint spout has another state: that is decided.
    #[name = "transaction-stepped"]
    #[text = "{txid} of {generation} {phase} as {version}"]
    Stepped {
        /// The generation.
        generation: Generation,
        /// The transaction.
        txid: Txid,
        /// How far it has come.
        phase: TransactionPhase,
        /// The name of what is prepared for it.
        version: CheckpointId,
    },
    /// A keyed task has this state.
    #[text = "{task} {how} {version|no state} in {generation}"]
    Versioned {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The version; none for no state at all.
        version: Option<CheckpointId>,
        /// Why it says so.
        how: Versioning,
        /// Fingerprint of all its key groups.
        #[hex]
        print: u64,
    },
    /// A source task's record is done: its tree is complete.
    #[text = "{root} of {task} is acknowledged in {generation}"]
    Acked {
        /// The source task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The record.
        root: Root,
    },
    /// A source task's record has failed, and will be read again.
    #[text = "{root} of {task} failed in {generation}: {timed_out:timed out|a task failed it}"]
    Failed {
        /// The source task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The record.
        root: Root,
        /// Whether its time was over; otherwise a task gave it up.
        timed_out: bool,
    },
    /// A position is durable at the broker: no later generation will read what is below it.
    #[text = "{component} committed its position {next}"]
    Kept {
        /// Which component reads.
        component: ComponentId,
        /// The record that is read next.
        next: Root,
    },
    /// A task continues with the state that it had in an older generation.
    #[text = "{task} continues in {generation}"]
    Continued {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
    },
    /// With changelogs: a transaction of a task is durable, and visible to all.
    #[name = "task-committed"]
    #[text = "{task} committed its transaction {number} after {tuples:tuple}"]
    Committed {
        /// The task.
        task: TaskId,
        /// How many it had before, in all its lives.
        number: u64,
        /// Tuples that it has consumed, in all its lives.
        tuples: u64,
        /// Batches that wait for any task now.
        waiting: u32,
    },
    /// With changelogs: a task begins with the state that it had after a transaction.
    #[name = "task-began"]
    #[text = "{task} begins in {generation} with its state after {tuples:tuple}"]
    Began {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// Tuples that it had consumed, in all its lives.
        tuples: u64,
    },
    /// A bolt emitted a tuple that is anchored to none, or to one that nobody follows: it may be
    /// lost.
    #[text = "{task} emitted {child} of {root} without an anchor in {generation}"]
    Unanchored {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The record of what it executed.
        root: Root,
        /// The place of the tuple among that record's descendants.
        child: Child,
    },
}

/// Why a keyed task says which state it has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Words)]
pub enum Versioning {
    /// It prepares this version.
    Prepared,
    /// It starts with it.
    Restored,
    /// It has gone back to it.
    #[text = "rolled back to"]
    RolledBack,
}

//! Observations of look-ups, and of writes to keyed tables.

use stormglass_api::codec::Encode;
use stormglass_api::ids::{ComponentId, Generation, TaskId};
use stormglass_derive::Facts;

/// Returns the number by which events name a task's look-up: the task in the high 16 bits, and the
/// look-up's id in the low ones.
pub const fn request_number(task: TaskId, lookup: u32) -> u32 {
    (task.0 as u32) << 16 | lookup & 0xffff
}

/// Returns the task of a [`request_number`].
pub const fn requester(number: u32) -> TaskId {
    TaskId((number >> 16) as u16)
}

/// An event that a worker reports about the table that it uses.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
pub enum TableEvent {
    /// A worker begins to write a row.
    #[name = "row-written"]
    #[text = "writes {print:@|a row} to table {table}, with timestamp {timestamp}"]
    Written {
        /// The writing task.
        task: TaskId,
        /// The sink.
        table: ComponentId,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// The timestamp, by which the last write wins.
        timestamp: i64,
        /// Fingerprint of the value.
        #[hex]
        print: u64,
    },
    /// The write of a row is acknowledged: enough replicas have it.
    #[name = "row-acknowledged"]
    #[text = "gets the ack for {key:row @|a row} of table {table}, with timestamp {timestamp}"]
    Acknowledged {
        /// The sink.
        table: ComponentId,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// The timestamp.
        timestamp: i64,
    },
    /// A worker begins to look a row up.
    #[name = "row-asked"]
    #[text = "asks for {key:row @|a row} of table {table}"]
    Asked {
        /// See [`request_number`].
        number: u32,
        /// The sink.
        table: ComponentId,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
    },
    /// The table has answered a look-up.
    #[name = "row-found"]
    #[text = "receives {print:@|an answer} from table {table}: {timestamp:written at *|none}"]
    Found {
        /// See [`request_number`].
        number: u32,
        /// The sink.
        table: ComponentId,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// The timestamp of the row; none if there is none.
        timestamp: Option<i64>,
        /// Fingerprint of the value.
        #[hex]
        print: u64,
    },
    /// A worker sends or resends an increment of a counter.
    #[name = "increment-sent"]
    #[text = "asks to add {number} to {key:counter @|a counter} of {table}"]
    IncrementSent {
        /// The table.
        table: ComponentId,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// The amount to add.
        number: i64,
    },
    /// The table has acknowledged an increment.
    #[name = "increment-acknowledged"]
    #[text = "{number} was added to {key:counter @|a counter} of {table}"]
    IncrementAcknowledged {
        /// The table.
        table: ComponentId,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// The amount that was added.
        number: i64,
    },
    /// A worker asks for the value of a counter.
    #[name = "counter-asked"]
    #[text = "asks for {key:counter @|a counter} of {table}"]
    CounterAsked {
        /// See [`request_number`].
        request: u32,
        /// The table.
        table: ComponentId,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
    },
    /// The table has returned the value of a counter.
    #[name = "counter-read"]
    #[text = "{key:counter @|a counter} of {table} is {value}"]
    CounterRead {
        /// See [`request_number`].
        request: u32,
        /// The table.
        table: ComponentId,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// The value.
        value: i64,
    },
    /// A worker asks to write a row if it has the expected value.
    #[name = "conditional-write"]
    #[text = "asks to write {key:row @|a row} of {table} if it has the expected value"]
    ConditionalWrite {
        /// See [`request_number`].
        request: u32,
        /// The table.
        table: ComponentId,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// Fingerprint of the expected value; 0 if the row must not exist.
        #[hex]
        from: u64,
        /// Fingerprint of the new value.
        #[hex]
        to: u64,
    },
    /// The table has answered a conditional write with the row's current value.
    #[name = "conditional-answer"]
    #[text = "receives {key:row @|a row} of {table} after a conditional write"]
    ConditionalAnswer {
        /// See [`request_number`].
        request: u32,
        /// The table.
        table: ComponentId,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// Fingerprint of the value; 0 if the row is not there.
        #[hex]
        value: u64,
    },
    /// An idempotent sink begins to delete a row, in any service.
    #[name = "row-deleting"]
    #[text = "{task} of {generation} deletes {key:row @|a row}"]
    Deleting {
        /// The sink task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// Index among the task's outputs in this generation.
        sequence: u32,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// Fingerprint of the output's values.
        #[hex]
        print: u64,
    },
}

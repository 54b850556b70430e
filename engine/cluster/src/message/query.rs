//! Requests of queryable state.

use stormglass_api::codec::Encode;
use stormglass_api::ids::{Generation, TaskId};
use stormglass_api::state_table::Key;
use stormglass_api::value::Value;

/// Request to the owner of a key for its state.
#[derive(Debug, Encode)]
pub struct Query {
    /// Request number, assigned by the client.
    pub number: u32,
    /// The task that owns the key.
    pub task: TaskId,
    /// Generation in which the task owns the key.
    pub generation: Generation,
    /// Values of the key fields.
    pub key: Key,
}

impl Query {
    pub(crate) fn wire_size(&self) -> u64 {
        12 + self.key.iter().map(Value::size).sum::<u64>()
    }
}

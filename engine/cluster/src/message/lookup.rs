//! Messages between tasks and stores for remote keyed state, which is read row by row.

use alloc::vec::Vec;

use stormglass_api::codec::Encode;
use stormglass_api::ids::{Generation, TaskId};
use stormglass_api::state_table::rows::GroupedKey;
use stormglass_api::value::Value;
use stormglass_sim::payload::Payload;

use crate::model::files::{FileId, FileReadError};

/// A task's request for the row of a key.
#[derive(Debug, Encode)]
pub struct Lookup {
    /// The requesting task.
    pub task: TaskId,
    /// Generation of the requesting task.
    pub generation: Generation,
    /// The key to look up, with its key group.
    pub key: GroupedKey,
    /// Files that may contain the key, newest first, each with its checksum.
    pub files: Vec<(FileId, u64)>,
}

/// A store's reply to a [`Lookup`].
#[derive(Debug, Encode)]
pub struct LookupResponse {
    /// The requesting task.
    pub task: TaskId,
    /// Generation of the requesting task.
    pub generation: Generation,
    /// The key from the request.
    pub key: GroupedKey,
    /// First file in the request's list.
    pub first_file: FileId,
    /// The row, or why there is none.
    pub result: LookupOutcome,
}

/// Result of looking up a key in a store's files.
#[derive(Debug, Encode)]
pub enum LookupOutcome {
    /// The encoded row.
    Row(Payload),
    /// The newest file that contains the key marks its row as deleted.
    Deleted,
    /// None of the files contains the key.
    NotFound,
    /// The store could not read this file, so the result is unknown.
    Unreadable(FileId, FileReadError),
}

fn key_size((_group, key): &GroupedKey) -> u64 {
    2 + key.iter().map(Value::size).sum::<u64>()
}

impl Lookup {
    /// Bytes on the wire.
    pub(crate) fn wire_size(&self) -> u64 {
        8 + key_size(&self.key) + 28 * self.files.len() as u64
    }
}

impl LookupResponse {
    /// Bytes on the wire.
    pub(crate) fn wire_size(&self) -> u64 {
        let row = match &self.result {
            LookupOutcome::Row(row) => row.size(),
            LookupOutcome::Deleted | LookupOutcome::NotFound | LookupOutcome::Unreadable(..) => 0,
        };
        28 + key_size(&self.key) + row
    }
}

//! The interface to embedded storage engines.
//!
//! A [`StorageEngine`] is an embedded key-value engine that uses the blocking interface of a
//! machine's disk. The engine is stateless: a store is a file that is open only during one call.
//! Between calls only the file's bytes exist, so a run can be cloned there. During a call each
//! write and sync takes device time, so a crash can occur between any two of them.

use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use stormglass_sim::node::{BlockingDisk, DiskError};

use crate::codec::{Decode, Encode};

/// A key and its value, as bytes.
pub type StoredEntry = (Vec<u8>, Vec<u8>);

/// A put or a delete of one key.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct EntryChange {
    /// The encoded key.
    pub key: Vec<u8>,
    /// New value; `None` deletes the key.
    pub value: Option<Vec<u8>>,
}

/// A range of keys, in the order of their bytes.
pub type KeyRange = Range<Vec<u8>>;

/// Failure of a [`StorageEngine`] operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StorageError {
    /// The file does not exist.
    Missing,
    /// The file is not a valid store: torn during creation, or corrupted.
    Corrupt,
    /// The disk failed, so the outcome of a change is unknown. The store must be recreated before
    /// it is used again.
    Disk(DiskError),
}

impl fmt::Display for StorageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StorageError::Missing => f.write_str("there is no store"),
            StorageError::Corrupt => f.write_str("the store is corrupt"),
            StorageError::Disk(error) => write!(f, "the disk failed: {error:?}"),
        }
    }
}

/// An embedded key-value engine: ordered tables of bytes, each in a file of its own.
///
/// A commit is atomic: after a crash during a commit, the store holds all of its changes or none.
/// If the disk reports syncs falsely, a store may revert to an older commit without noticing. A
/// caller that needs a particular commit must store a marker entry and verify it, also before each
/// commit.
pub trait StorageEngine: fmt::Debug + Send + Sync {
    /// Creates a store with these entries, replacing any store of that name. The contents and the
    /// name are durable on return. An earlier crash leaves the previous store or nothing.
    ///
    /// # Errors
    /// [`StorageError::Disk`] if the disk failed.
    fn create(
        &self,
        disk: &mut dyn BlockingDisk,
        file: &str,
        entries: &[StoredEntry],
    ) -> Result<(), StorageError>;

    /// Applies `changes` in order, makes them durable, and reads the ranges in `read` back from
    /// storage, each in key order.
    ///
    /// Does nothing unless the store contains `expected`, an entry that the last commit left. This
    /// detects a store that has silently reverted to an older commit.
    ///
    /// # Errors
    /// See [`StorageError`]; [`StorageError::Corrupt`] if the store does not contain `expected`.
    fn commit(
        &self,
        disk: &mut dyn BlockingDisk,
        file: &str,
        expected: &StoredEntry,
        changes: &[EntryChange],
        read: &[KeyRange],
    ) -> Result<Vec<StoredEntry>, StorageError>;

    /// Reads a range in key order. Verifies the data first, so that a corrupt store gives an error.
    ///
    /// # Errors
    /// See [`StorageError`].
    fn scan(
        &self,
        disk: &mut dyn BlockingDisk,
        file: &str,
        read: &KeyRange,
    ) -> Result<Vec<StoredEntry>, StorageError>;
}

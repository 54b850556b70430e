//! Values with the time at which they were written.

use alloc::sync::Arc;

use crate::model::codec::{Decode, Encode};

/// Before all timestamps.
pub(super) const NEVER: i64 = i64::MIN;

/// When something was written, and when it expires.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct WriteTime {
    /// Timestamp in microseconds.
    pub timestamp: i64,
    /// Second at which it expires, on the replica's clock; none if it lasts.
    pub expires: Option<i64>,
}

impl WriteTime {
    /// Whether it is there at a second, if everything up to a timestamp is deleted.
    pub(super) fn is_live(&self, deleted: i64, now: i64) -> bool {
        self.timestamp > deleted && self.expires.is_none_or(|expires| now < expires)
    }
}

/// A value, or the deletion of one.
///
/// Of two writes the later one stays. With the same timestamp a deletion wins, then a value that
/// expires, the one that does so later, and the larger bytes (`Cells.resolveRegular`). So an
/// expired value can hide a lasting one.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct StoredCell {
    /// When it was written.
    pub written: WriteTime,
    /// The bytes; none if it was deleted.
    pub value: Option<Arc<[u8]>>,
}

impl StoredCell {
    /// The share of a counter.
    pub(crate) fn number(&self) -> i64 {
        let bytes = self.value.as_deref().and_then(|value| value.try_into().ok());
        bytes.map_or(0, i64::from_le_bytes)
    }

    /// The bytes that can be read at a second.
    pub(crate) fn read(&self, now: i64) -> Option<&[u8]> {
        self.value.as_deref().filter(|_| self.written.is_live(NEVER, now))
    }

    /// The cell with the higher rank stays.
    pub(super) fn rank(&self) -> impl Ord + '_ {
        let WriteTime { timestamp, expires } = self.written;
        let is_deleted = self.value.is_none();
        (timestamp, is_deleted || expires.is_some(), is_deleted, expires, &self.value)
    }
}

//! Cells: values with their write timestamps.

use alloc::sync::Arc;

use stormglass_api::codec::{Decode, Encode};

/// Timestamp lower than all others.
pub(super) const NEVER: i64 = i64::MIN;

/// Write timestamp and expiry time of a value.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct WriteTime {
    /// Timestamp in microseconds.
    pub timestamp: i64,
    /// Expiry time in seconds on the replica's clock; `None` if the value does not expire.
    pub expires: Option<i64>,
}

impl WriteTime {
    /// Whether the write is newer than the deletion timestamp and has not expired at second `now`.
    pub(super) fn is_live(&self, deleted_until: i64, now: i64) -> bool {
        self.timestamp > deleted_until && self.expires.is_none_or(|expires| now < expires)
    }
}

/// A value or a tombstone.
///
/// The later of two writes wins. Ties are won by a tombstone, then by an expiring value, then by
/// the later expiry, then by the larger bytes (`Cells.resolveRegular`). An expired value can
/// therefore hide one that does not expire.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct StoredCell {
    /// Timestamp and expiry time of the write.
    pub written: WriteTime,
    /// `None` for a tombstone.
    pub value: Option<Arc<[u8]>>,
}

impl StoredCell {
    /// Returns the precedence for conflict resolution: the cell with the higher rank wins.
    pub(super) fn rank(&self) -> impl Ord + '_ {
        let WriteTime { timestamp, expires } = self.written;
        let is_deleted = self.value.is_none();
        (timestamp, is_deleted || expires.is_some(), is_deleted, expires, &self.value)
    }
}

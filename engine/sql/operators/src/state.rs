//! Operator state: its cell names, time to live, and layouts for many rows under one key.

use stormglass_api::state::cell::Cell;
use stormglass_sim::units::Names;

pub mod expiry;
pub mod hash_order;
pub mod paged_rows;
pub mod row_index;
pub mod ties;

/// The state cells whose layout the job-upgrade model knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
pub enum SqlCell {
    /// The one row of a deduplication.
    Row,
    /// Rows of an unordered `OVER`, a materializer or a window in processing time.
    Rows,
    /// Rows that wait for the watermark.
    Waiting,
    Group,
    /// Deadlines of the values of a group, or of the rows of a top-N.
    Values,
    Slices,
    /// Open sessions.
    Open,
    /// Rows of an `OVER` that wait for the watermark.
    Pending,
    /// The frame of an `OVER`.
    Seen,
    Ranked,
    /// The index of a top-N.
    AllRows,
    /// The ties of a top-N with a time to live.
    SortValues,
    /// State that Flink keeps only in memory.
    Cache,
    Left,
    Right,
    LeftBuffer,
    RightBuffer,
    LeftCleanup,
    Versions,
    /// Deadline of all state of a key.
    Expires,
}

impl SqlCell {
    pub fn of(cell: &Cell) -> Option<SqlCell> {
        SqlCell::ALL.iter().copied().find(|known| known.name() == cell.name)
    }
}

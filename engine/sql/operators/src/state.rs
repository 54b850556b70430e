//! The state of operators: its time to live, and layouts for many rows under one key.

pub mod expiry;
pub mod paged_rows;
pub mod row_index;

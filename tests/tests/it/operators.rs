//! Groupings, windows, joins and patterns under faults.

pub(crate) mod event_time;
pub(crate) mod groupings;
pub(crate) mod joins;
mod planted_bugs;
pub(crate) mod your_own_topology;

//! Failures are shrunk and explained, and known ones do not return.

pub(crate) mod combinations;
pub(crate) mod forks;
pub(crate) mod lineage;
pub(crate) mod pinned;
mod planted_bugs;
pub(crate) mod regressions;
mod shared_counter;
pub(crate) mod shrinking;
mod signatures;

//! Tests of the commands that measure settings over many runs.

pub(crate) mod advice;
pub(crate) mod comparisons;
pub(crate) mod plots;
pub(crate) mod relations;
pub(crate) mod sweeps;

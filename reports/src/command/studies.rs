//! The commands that measure settings over many runs.

pub mod advise;
pub mod calibrate;
pub mod compare;
pub mod failure;
pub mod plot;
pub mod sweep;

//! Tools for a failed run.
//!
//! A [`signature`] tells failures apart. A [`case`] saves one as a file, [`shrink`] finds the
//! smallest run that fails for the same reason, [`explain`] finds its causes, and a [`regression`]
//! test keeps it from returning.

pub mod case;
pub mod explain;
pub mod regression;
pub mod shrink;
pub mod signature;

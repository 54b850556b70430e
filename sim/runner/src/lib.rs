//! Runs any protocol on the simulator, and searches for its failures.
//!
//! A run is a pure function of the user's code and a [`ProtocolCase`](case::ProtocolCase). Nothing
//! here prints or reads a file: `stormglass-harness` has the test API and the command line.
//!
//! - A user writes a [`system`] of processes, which act through their [`host`] and its [`disk`].
//! - Ready parts: clients and a history that are checked for [`linearizability`], and a
//!   [`record_log`].
//! - One [`run`] injects each [`fault`] of a [`case`], and gives an [`outcome`] and a [`trace`].
//! - [`failure`] shrinks and forks a failed run, selects its causes, and finds hidden randomness.
//! - Shared with the stream engine: the traits of a [`trial`], [`parallel`] runs, the search for a
//!   smaller input ([`shrink`]), the [`likelihood`] of a failure over time, its [`signature`], the
//!   [`case_header`] of a saved run, the [`verdict`], the [`difference`] of rows, and quiet
//!   [`panics`].

// The lint cannot be allowed for a smaller scope than the crate.
#![expect(clippy::disallowed_macros, reason = "`panics` keeps a message per thread, and prints")]

pub mod case;
pub mod case_header;
pub mod difference;
pub mod disk;
pub mod failure;
pub mod fault;
pub mod host;
pub mod likelihood;
pub mod linearizability;
pub mod outcome;
pub mod panics;
pub mod parallel;
pub mod record_log;
pub mod run;
pub mod shrink;
pub mod signature;
pub mod system;
pub mod trace;
pub mod trial;
pub mod verdict;

//! Runs any protocol on the simulator, and searches for its failures.
//!
//! A run is a pure function of the user's code and a [`ProtocolCase`](case::ProtocolCase). This
//! crate neither prints nor reads files: the test API and the command line are in
//! `stormglass-harness`.
//!
//! - A user describes a [`system`] of processes, which act through their [`host`] and its [`disk`].
//! - Building blocks: clients and a history that are checked for [`linearizability`], and a
//!   crash-safe [`record_log`].
//! - A [`run`] injects each [`fault`] of a [`case`], and produces an [`outcome`] and a [`trace`].
//! - [`failure`] shrinks and forks a failed run, selects its causes, and detects nondeterminism.
//! - Shared with the stream engine: the [`trial`] traits, [`parallel`] runs, the search for a
//!   smaller input ([`shrink`]), the [`signature`] of a failure, the [`case_header`] of a saved
//!   run, the versions of [`stored`] files, the [`verdict`], the [`difference`] between row sets,
//!   the text of a user's [`rule`], and the capture of [`panics`].

#![warn(missing_docs)]
// The lint cannot be allowed for a smaller scope than the crate.
#![expect(clippy::disallowed_macros, reason = "`panics` keeps a message per thread, and prints")]

pub mod case;
pub mod case_header;
pub mod difference;
pub mod failure;
pub mod fault;
pub mod host;
pub mod linearizability;
pub mod outcome;
pub mod panics;
pub mod parallel;
pub mod record_log;
pub mod rule;
pub mod run;
pub mod shrink;
pub mod signature;
pub mod stored;
pub mod system;
pub mod trace;
pub mod trial;
pub mod verdict;

pub use host::disk;

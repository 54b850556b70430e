//! Values that several processes share.
//!
//! [`ids`] name things. [`log`](mod@log) and [`input_files`] are the input. A [`checkpoint`]
//! consists of [`files`] and grants a [`permit`] to commit; stateful bolts have a
//! [`state_transaction`] instead. A [`command`] changes the metadata, for example the
//! [`assignment`] of tasks. Sinks write [`sink_output`], and micro-batches add to [`sums`].
//! [`codec`] and [`frame`] turn all of these into bytes.

pub mod assignment;
pub mod checkpoint;
pub mod command;
pub mod files;
pub mod frame;
pub mod input_files;
pub mod permit;
pub mod sink_output;
pub mod state_transaction;
pub mod sums;

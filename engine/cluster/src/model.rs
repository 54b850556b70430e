//! Values that several processes share.
//!
//! A [`checkpoint`] holds a [`snapshot`] of each task in [`files`] with their [`file_names`], and
//! grants a [`permit`] to commit. Other recovery mechanisms have a [`state_transaction`] or a
//! [`changelog`] instead. A [`command`] changes the metadata, for example the [`assignment`] of
//! tasks. Sources read [`input_files`], sinks write [`sink_output`], and micro-batches add to
//! [`sums`]. A [`frame`] is an entry of an append-only file.

pub mod assignment;
pub mod changelog;
pub mod checkpoint;
pub mod command;
pub mod file_names;
pub mod files;
pub mod frame;
pub mod input_files;
pub mod permit;
pub mod sink_output;
pub mod snapshot;
pub mod state_transaction;
pub mod sums;

//! Data types that several processes exchange in messages or store in files.
//!
//! * Checkpoints: [`checkpoint`], [`snapshot`], and the [`permit`] to commit.
//! * Other recovery mechanisms: [`state_transaction`], [`changelog`], [`sums`] (micro-batches).
//! * Metadata of the coordinators: [`command`], [`assignment`].
//! * Storage: [`files`], [`file_names`], [`frame`].
//! * Input and output: [`input_files`], [`sink_output`].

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

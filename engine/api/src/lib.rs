//! The API for jobs: spouts, bolts and sinks, their topology, their state and their values.
//!
//! The crate knows no cluster. A job that is written against it runs in the runtime
//! (`stormglass-engine`), or alone in a [`test_driver`].
//!
//! # Modules
//!
//! * Data: a [`value`], a [`tuple`](mod@tuple), and the input [`log`](mod@log) of records.
//! * A [`component`] is a spout or a bolt. It has [`state`] and event [`time`] with timers.
//! * A [`topology`] connects components by streams, and a [`grouping`] routes their tuples.
//! * [`operators`] are built-in bolts: windows, joins, patterns and others.
//! * [`test_driver`] runs components in unit tests.
//! * For hosts of components: [`state_table`] holds the state of a task, and a [`storage_engine`]
//!   keeps it on a disk.
//! * Shared with the runtime: [`ids`], the [`codec`] for bytes and digests, and [`planted`] bugs.
#![no_std]
extern crate alloc;
// Derived code refers to this crate by name.
extern crate self as stormglass_api;
#[cfg(test)]
extern crate std;

pub mod codec;
pub mod component;
pub mod grouping;
pub mod ids;
pub mod log;
pub mod operators;
pub mod planted;
pub mod state;
pub mod state_table;
pub mod storage_engine;
pub mod test_driver;
pub mod time;
pub mod topology;
pub mod tuple;
pub mod value;

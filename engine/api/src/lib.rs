//! The API for writing jobs: spouts, bolts, topologies, state, event time and built-in operators.
//!
//! This crate is independent of the cluster runtime. A job that is written against it runs in the
//! runtime (`stormglass-engine`), or in a unit test with the [`test_driver`]. Start with
//! [`typed`], in which records and state are your own types. All other modules are the untyped
//! layer below it, which SQL and other languages use, too.
//!
//! # Modules
//!
//! * Data: a [`value`], a [`tuple`](mod@tuple), and the input [`log`](mod@log) of records.
//! * A [`component`] is a spout or a bolt. A bolt can keep [`state`], and set timers in event
//!   [`time`].
//! * A [`topology`] connects components by streams, and a [`grouping`] routes their tuples.
//! * [`operators`] are built-in bolts: windows, joins, patterns and others.
//! * [`test_driver`] runs components in unit tests.
//! * For code that executes components: a [`state_table`] holds the state of a task, and a
//!   [`storage_engine`] stores it on disk.
//! * Shared with the runtime: [`ids`], the [`codec`] for bytes and digests, and [`planted`] bugs.

#![warn(missing_docs)]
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

#[doc(inline)]
pub use topology::typed;

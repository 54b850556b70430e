//! The API for jobs: spouts, bolts and sinks, their topology, their state and their values.
//!
//! In reading order: [`value`] and [`tuple`](mod@tuple); [`stream`] and [`component`] for spouts
//! and bolts; [`state`], declared in a [`cell`] and split into [`key_groups`]; [`time`] for event
//! time and timers; [`foreign`] for the state of other components; [`builder`] and [`topology`];
//! [`csv`] for the fields of records;
//! [`harness`] for unit tests. Windows, joins and patterns are in [`operators`](crate::operators).

pub mod builder;
pub mod cell;
pub mod component;
pub mod csv;
pub mod foreign;
pub mod harness;
pub mod key_groups;
pub mod state;
pub mod stream;
pub mod time;
pub mod topology;
pub mod tuple;
pub mod value;

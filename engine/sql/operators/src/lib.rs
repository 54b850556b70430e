//! The spouts and bolts that run SQL queries: all code that a row passes through.
//!
//! Each operator emits the changes that Flink's operator of the same kind emits. The planner only
//! configures them. No type here is generic, so all operator code is compiled with this crate.
//!
//! * A [`table_source`] decodes records, which the [`segment_cache`] parses only once.
//! * A [`bolt`] runs one operator, and then a chain of [`stateless`] steps, as its [`definition`]
//!   specifies.
//! * The operators are [`group`], [`window`], [`join`], [`over`], [`rank`], [`deduplicate`],
//!   [`sort`], and [`match_recognize`] with its [`pattern`]. [`upserts`] and [`conflicts`] precede
//!   sinks.
//! * [`mini_batch`] wraps an operator. [`state`] implements time to live and the layouts of stored
//!   rows.
//! * `bugs` declares the planted bugs.

pub mod bolt;
#[doc(hidden)]
pub mod bugs;
pub mod conflicts;
pub mod deduplicate;
pub mod definition;
pub mod group;
pub mod join;
pub mod match_recognize;
pub mod mini_batch;
pub mod over;
pub mod pattern;
pub mod rank;
pub mod segment_cache;
pub mod sort;
pub mod state;
pub mod stateless;
pub mod table_source;
pub mod upserts;
pub mod window;

//! Built-in operators: ordinary bolts that use only the public [`api`](stormglass_api).
//!
//! * [`basic`]: filter, map, deduplicate, aggregate by key, enrich from a table.
//! * [`window`], [`join`] and [`pattern`]: operators on event time, with the rules of Flink.
//! * [`changes`]: tables as streams of changes.
//! * [`event_sourcing`]: state that follows from the events of a key.
//!
//! Each bolt is its own [`definition`](crate::component::Bolt::definition): its specification in
//! the crate `stormglass-audit` reads the public settings, and calls only the user's functions.
//!
//! The operators of SQL are in the crate `stormglass-sql-operators`.
//!
//! A [`recorder`] reports their steps for the [`audit`].

pub mod audit;
pub mod basic;
#[doc(hidden)]
pub mod bugs;
pub mod changes;
pub mod event_sourcing;
pub mod join;
pub mod pattern;
pub mod recorder;
pub mod window;

//! Built-in operators: ordinary bolts that use only the public [`api`](stormglass_api).
//!
//! * [`basic`]: filter, map, deduplicate, aggregate by key, enrich from a table.
//! * [`window`], [`join`] and [`pattern`]: operators on event time, with the rules of Flink.
//! * [`changes`]: conversions between retract and upsert streams.
//! * [`event_sourcing`]: per-key state that is derived from a journal of events.
//!
//! Each bolt returns itself as its [`definition`](crate::component::Bolt::definition). The
//! independent specification in the crate `stormglass-audit` reads the bolt's public fields, and
//! shares no code with it except user-supplied functions.
//!
//! The operators of SQL are in the crate `stormglass-sql-operators`.
//!
//! A [`recorder`] reports each call of an operator to the [`audit`].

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

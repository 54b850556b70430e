//! Managed state of bolts, which is checkpointed and therefore survives failures.
//!
//! A state is described by a constant: its slot, name and kind. A bolt declares it, and accesses it
//! through the context:
//!
//! ```
//! use stormglass_api::component::{BoltContext, Outcome};
//! use stormglass_api::state::{ListState, MapState};
//! use stormglass_api::state::cell::Ttl;
//! use stormglass_api::state::ReducingState;
//! use stormglass_api::value::Value;
//! use stormglass_sim::time::Span;
//!
//! const RECENT: ListState = ListState::new(0, "recent").ttl(Ttl::new(Span::secs(60)));
//! const BY_PAGE: MapState = MapState::new(1, "by-page").weight(12);
//! const LARGEST: ReducingState = ReducingState::new(2, "largest", |a, b| a.max(b).clone());
//!
//! fn visit(page: Value, amount: Value, cx: &mut dyn BoltContext) -> Outcome {
//!     RECENT.add(cx, page.clone());
//!     let before = BY_PAGE.get(cx, &page).and_then(Value::as_int).unwrap_or(0);
//!     BY_PAGE.put(cx, page, Value::Int(before + 1));
//!     LARGEST.add(cx, amount);
//!     Ok(())
//! }
//! ```
//!
//! Keyed state has one value per key, and a bolt sees the value of the current tuple's key.
//! Operator and broadcast state have one value per task.
//!
//! All changes made while executing one tuple are atomic: no checkpoint falls between them. If the
//! bolt returns an error, the worker restarts without them, and the tuple is replayed.
//!
//! Expired contents are never returned, as with Flink's `StateTtlConfig`. They are deleted at the
//! next access; until then snapshots contain them.
//!
//! # Layout
//!
//! State backends store one [`Value`](crate::value::Value) per key and state, a *cell*:
//!
//! * values, reduced values, aggregates and user-defined states: the value itself;
//! * lists: the list of elements; maps: the list of alternating keys and values, ordered by key. An
//!   empty list or map is stored as null.
//!
//! With a time-to-live, a write timestamp precedes each value and each element; in maps it is
//! stored between key and value.

pub mod cell;
mod collections;
mod common;
pub mod foreign;
pub mod key_groups;
mod single;
#[cfg(test)]
mod tests;

pub(crate) use collections::update_items;
pub use collections::{BroadcastState, ListState, MapState, OperatorListState};
pub use single::{
    Aggregate, AggregatingState, BuiltInAggregate, ReducingState, StateFactory, UserState,
    ValueState,
};

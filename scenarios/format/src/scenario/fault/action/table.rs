//! The table of actions, which defines everything about an action in one place.
//!
//! An entry has this form:
//!
//! ```text
//! /// What it does.
//! Variant = "name" on Scope as Harm {
//!     /// The target.
//!     who;
//!     /// A quantity or choice.
//!     field "key": Type = default,
//! } says " and the description after its name, with {field}",
//! ```
//!
//! The types come from [`field`](super::field), and must be in scope where the table is expanded.
//! Names, keys and the order of entries and fields must not change after a release: saved scenarios
//! and cases contain them, and the random values of a plan are keyed by a fault's text. Fields can
//! be added, because plans omit defaults and optional fields.
//!
//! Suggested reading order: `processes` (and machines), `network`, `disks`, `clocks` (and memory),
//! `broker`. Each macro passes its entries to the next.

pub(super) mod broker;
pub(super) mod clocks;
pub(super) mod disks;
pub(super) mod network;
pub(super) mod processes;

/// Invokes a macro with the whole table.
macro_rules! actions {
    ($macro:ident) => {
        table::processes::processes! { $macro }
    };
}
pub(super) use actions;

//! Faults hit their targets at the planned moment, and have their effects.

pub(crate) mod actions;
pub(crate) mod budget;
mod engine;
mod lasting;
pub(crate) mod machines;
pub(crate) mod rare_events;
pub(crate) mod targeting;

//! Faults hit their targets at the planned moment, and have their effects.

pub(crate) mod actions;
pub(crate) mod budget;
pub(crate) mod buggify;
mod engine;
pub(crate) mod machines;
mod permanent;
pub(crate) mod targeting;

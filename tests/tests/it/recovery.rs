//! Each recovery mechanism keeps its guarantee, and recovers in the expected time.

mod account;
pub(crate) mod anchors;
pub(crate) mod at_least_once;
mod baseline;
pub(crate) mod changelog;
pub(crate) mod checkpoint_storm;
pub(crate) mod interval;
mod keys;
mod lifecycle;
pub(crate) mod manual_acks;
pub(crate) mod micro_batches;
pub(crate) mod properties;
pub(crate) mod regions;
pub(crate) mod replay;
pub(crate) mod rescale;
pub(crate) mod restart_strategies;
mod restore;
pub(crate) mod stateful_bolts;
pub(crate) mod time;
pub(crate) mod unaligned;
pub(crate) mod upgrade;

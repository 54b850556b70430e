//! Tests of a user's own topologies and connectors, written with the public API only.

pub(crate) mod compile_errors;
pub(crate) mod errors;
pub(crate) mod new;
pub(crate) mod own_lookup;
pub(crate) mod own_sink;
pub(crate) mod own_source;
pub(crate) mod payments;
pub(crate) mod results;
pub(crate) mod shop;
pub(crate) mod snapshots;

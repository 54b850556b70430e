//! Every kind of state survives faults, in every backend and store.

pub(crate) mod backends;
pub(crate) mod remote_state;
pub(crate) mod states;
pub(crate) mod stores;

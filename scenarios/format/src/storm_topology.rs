//! Topologies as Storm describes them.
//!
//! [`components`] builds the topology of `topology.components`, to which a host adds the
//! subprocesses. [`conf`] finds the settings that are not simulated.

pub mod components;
pub mod conf;

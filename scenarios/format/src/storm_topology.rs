//! Topologies whose components are programs, as Storm describes them.
//!
//! `components` builds the topology of `topology.components`. [`flux`] reads Storm's own files.
//! `conf` finds the settings that are not simulated.

pub(crate) mod components;
pub(crate) mod conf;
pub mod flux;

//! Topologies whose components are programs, as Storm describes them.
//!
//! `components` builds the topology of `topology.components`. [`flux`] reads Storm's own files.

pub(crate) mod components;
pub mod flux;

//! What the processes of a cluster share, among them the API for connectors. The runtime
//! (`stormglass-engine`) and the connectors both build on this crate, and not on each other.
//!
//! # Modules
//!
//! * For authors of connectors: the traits of a [`connector`], and the building blocks of
//!   [`services`].
//! * A process acts through its [`context`]. It sends a [`message`], reports an [`observation`],
//!   and counts rare situations with [`probes`]. Messages and files hold the values of [`model`].
//! * [`cluster`] has the members and settings that every process receives.
//! * In [`quiet`] time, a process states which of its timers a run may skip.
//! * State machines without I/O: [`raft`], Trident's [`micro_batches`], and the [`store_client`].
#![no_std]
extern crate alloc;
// Derived code refers to this crate by name.
extern crate self as stormglass_cluster;
#[cfg(test)]
extern crate std;

pub mod cluster;
pub mod connector;
pub mod context;
pub mod message;
pub mod micro_batches;
pub mod model;
pub mod observation;
pub mod probes;
pub mod quiet;
pub mod raft;
pub mod services;
pub mod store_client;

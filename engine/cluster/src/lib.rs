//! Types that all processes of a simulated cluster share, including the connector API. The runtime
//! (`stormglass-engine`) and the connectors both depend on this crate, but not on each other.
//!
//! # Modules
//!
//! * To write a connector, start with the traits in [`connector`]. [`services`] has building blocks
//!   for the server side.
//! * A process performs all I/O through its [`context`]. It can send a [`message`], report an
//!   [`observation`], and count rare situations with [`probes`]. [`model`] has the data types in
//!   messages and files.
//! * [`cluster`] has the members and settings that every process receives.
//! * [`quiet`] lets a process declare which timers may be postponed when a run skips idle time.
//! * State machines without I/O: [`raft`], Trident's [`micro_batches`], and the [`store_client`].

#![warn(missing_docs)]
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

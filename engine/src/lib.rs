//! The runtime: topologies on a cluster that fails, with exactly-once effects.
//!
//! A [`Node`](node::Node) is one process of the cluster: coordinator, supervisor, worker, broker,
//! store or receiver. Each is a state machine without I/O that acts only through the
//! [`Context`](stormglass_sim::node::Context) of its host. The crate promises:
//!
//! * **Exactly once.** With checkpoints, every record takes effect once, in keyed state and in
//!   published output, through crashes, partitions, zombies and slow disks.
//! * **An attempt is part of every name.** Whatever crosses a failure (a file, an acknowledgement,
//!   a commit) carries its generation, and its attempt where a task is meant.
//! * **Decisions are pure.** What the coordinator decides is a function of facts, with table tests
//!   of its own; what it must not forget changes by replicated commands alone.
//! * **Processes know no checker.** They report what they do as
//!   [`Observation`](stormglass_cluster::observation::Observation)s, and do not know who receives
//!   them.
//! * **Assertions state what a process knows of itself.** They hold under every fault, so they
//!   never test unvalidated input from the network or the disk, and they leave the effects of
//!   planted bugs to the checkers. A failed one breaks the run.
//!
//! **Invariant:** of the simulator the engine imports only the interface of processes, time,
//! hashes, payloads, units, settings and small collections. A test checks that.
//!
//! # Modules
//!
//! * Processes: [`coordinator`], [`supervisor`], [`worker`], [`checkpoint_store`] and [`clients`].
//!   [`node`] is any of them, or the service of a connector.
//! * Inside a worker: `task` runs a component, whose state a [`state_backend`] keeps. Workers send
//!   each other messages in the [`wire`] format.
//! * Fault tolerance: the [`recovery`] mechanisms, and Storm's [`acker`].
//! * For tests: `identity_bugs` has the planted mistakes that make a measurement wrong.
//!
//! Jobs are written against [`stormglass_api`]. Messages, settings and the traits of connectors are
//! in [`stormglass_cluster`]. The runtime knows no connector by name.
#![no_std]
extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod acker;
pub mod checkpoint_store;
pub mod clients;
pub mod coordinator;
#[doc(hidden)]
pub mod identity_bugs;
pub mod node;
pub mod recovery;
pub mod state_backend;
pub mod supervisor;
#[doc(hidden)] // Only its `bugs` are public.
pub mod task;
pub mod wire;
pub mod worker;

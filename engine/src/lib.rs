//! The stream processing runtime: runs topologies on an unreliable cluster with exactly-once
//! effects.
//!
//! A [`Node`](node::Node) is one process of the cluster: coordinator, supervisor, worker, broker,
//! store or sink system. Each is a state machine without I/O that acts only through the
//! [`Context`](stormglass_sim::node::Context) of its host. The crate guarantees:
//!
//! * **Exactly once.** With checkpoints, every record takes effect once, in keyed state and in
//!   published output, through crashes, partitions, zombies and slow disks.
//! * **Everything is fenced.** Whatever can outlive a failure (a file, an acknowledgement, a
//!   commit) carries its generation and, if it belongs to a task, the task's attempt.
//! * **Decisions are pure.** The coordinator's decisions are pure functions with table-driven
//!   tests. Its durable state changes only through replicated commands.
//! * **Processes are independent of the checkers.** They report what they do as
//!   [`Observation`](stormglass_cluster::observation::Observation)s, and do not know who receives
//!   them.
//! * **Assertions cover only a process's own state.** They hold under every fault, so they never
//!   test unvalidated input from the network or the disk, and they leave the effects of planted
//!   bugs to the checkers. A failed assertion fails the run.
//!
//! **Invariant:** from the simulator, the engine imports only the process interface, time, hashes,
//! payloads, units, settings and small collections. A test checks that.
//!
//! # Modules
//!
//! * Processes: [`coordinator`], [`supervisor`], [`worker`], [`checkpoint_store`] and [`clients`].
//!   [`node`] wraps any of them, or a connector's service. The leading coordinator also runs the
//!   `kafka_controller`.
//! * Inside a worker: `task` runs a component and keeps its state in a [`state_backend`]. Workers
//!   send each other messages in the [`wire`] format.
//! * Fault tolerance: the [`recovery`] mechanisms, and Storm's [`acker`].
//! * For tests: `identity_bugs` has the planted bugs that make a measurement wrong.
//!
//! Jobs are written against [`stormglass_api`]. Messages, settings and connector traits are in
//! [`stormglass_cluster`]. The runtime does not depend on any specific connector.

#![warn(missing_docs)]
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
mod kafka_controller;
pub mod node;
pub mod recovery;
pub mod state_backend;
pub mod supervisor;
#[doc(hidden)] // Only its `bugs` are public.
pub mod task;
pub mod wire;
pub mod worker;

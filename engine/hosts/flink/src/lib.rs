//! Operator chains of a Flink job, hosted by a JVM in lock step.
//!
//! The JVM has the graph, operators, partitioners, serializers, state, timers and watermarks. Its
//! sources are in the folder `java`. The simulated cluster has workers, network, barriers, clock,
//! faults and the checkpoint store.
//!
//! * [`graph`] describes a job, and [`protocol`] has the requests to the JVM and its answers.
//! * [`installation`] finds Flink, and compiles the sources with it.
//! * [`jvm`] has the child processes, and [`job`] the jobs that they load.
//! * [`chain`] makes a topology of a job. [`cluster`] answers its tasks, with the records of
//!   `input`, and a [`session`] keeps their calls. [`delays`] move their clock at a restore.
//! * [`local_run`] runs a job without a cluster, and [`survey`] finds what it needs.
//! * [`diagnosis`] judges the results.

#![allow(clippy::disallowed_macros, reason = "each thread has a JVM")]

pub mod chain;
pub mod cluster;
pub mod delays;
pub mod diagnosis;
pub mod graph;
mod input;
pub mod installation;
pub mod job;
pub mod jvm;
pub mod local_run;
pub mod protocol;
pub mod session;
pub mod survey;

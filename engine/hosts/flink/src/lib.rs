//! Runs the operator chains of a real Flink job in a JVM, in lock step with the simulator.
//!
//! The JVM provides the graph, operators, partitioners, serializers, state, timers and watermarks.
//! Its source code is in the folder `java`. The simulated cluster provides workers, network,
//! barriers, clock, faults and checkpoint storage.
//!
//! * [`graph`] describes a job, and [`protocol`] defines the requests to the JVM and its answers.
//! * [`installation`] finds Flink, and compiles the Java code against it.
//! * [`jvm`] manages the child processes, and [`job`] the jobs that they load.
//! * [`chain`] builds a topology from a job. [`cluster`] executes the calls of its tasks on the
//!   records of `input`, and a [`session`] logs those calls. [`delays`] advance the clock at a
//!   restore, and [`calls`] to the database, HTTP [`stubs`] and files can fail.
//! * [`local_run`] runs a job without a cluster, and [`survey`] finds the stubs and input it needs.
//! * [`diagnosis`] checks the results.

#![allow(clippy::disallowed_macros, reason = "each thread has a JVM")]

pub mod calls;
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
pub mod stubs;
pub mod survey;

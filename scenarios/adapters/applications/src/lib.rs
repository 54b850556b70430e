//! Runs a user's Kafka application or Storm topology under faults, and checks its output.
//!
//! * A [`job`] describes the application and its `input`. A [`plan`] holds the faults of one seed.
//! * A [`run`] connects the instances to the simulated Kafka through the `network`, and ends when
//!   it is `quiet`. Its [`outcome`] holds the history and the [`rows`] that a consumer sees.
//! * The `routes` lead other connections to a database or a stub. Written `files` are sinks, too.
//! * The [`ledger`] follows each input record, and gives latencies and recovery times.
//! * Fault-free runs give the [`reference`](mod@reference), which says how each sink is compared.
//! * [`checker`] compares a run with the reference, and finds the [`cause`] of a difference.
//!   Only its [excuses](checker::excuses) keep a finding from failing the run.
//! * A job's [`platform`] is Kafka or [`storm`], which adds record accounting for its tuples.
//! * A [`testbed`] does all this for one job, and shrinks failures.

#![cfg(feature = "kafka")]

pub mod cause;
pub mod checker;
mod files;
pub mod input;
pub mod job;
pub mod ledger;
mod network;
pub mod outcome;
pub mod plan;
pub mod platform;
mod quiet;
pub mod reference;
mod routes;
pub mod rows;
pub mod run;
pub mod storm;
pub mod testbed;

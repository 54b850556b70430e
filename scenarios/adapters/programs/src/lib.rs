//! Runs a user's Kafka program under faults, and judges its output.
//!
//! * A [`job`] names the program and its `input`. A [`plan`] has the faults of one seed.
//! * One [`run`] connects the instances to the simulated Kafka through the `network`, and ends when
//!   it is `quiet`. Its [`outcome`] has the history, and the [`rows`] that a reader sees.
//! * Runs without faults give the [`reference`](mod@reference): how each sink is compared.
//! * [`judge`] compares a run with it, and finds the [`cause`] of a difference in the requests.
//! * The [`platform`] of a job is Kafka or [`storm`], which also has an account of its tuples.
//! * A [`testbed`] does all this for one job, and shrinks a failure.

#![cfg(feature = "kafka")]

pub mod cause;
mod input;
pub mod job;
pub mod judge;
mod network;
pub mod outcome;
pub mod plan;
pub mod platform;
mod quiet;
pub mod reference;
pub mod rows;
pub mod run;
pub mod storm;
pub mod testbed;

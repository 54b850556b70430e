//! One run: the cluster in its simulated world, the checkers and the metrics.
//!
//! The crate promises: a run is a value and a pure function of scenario, seed and plan; observers
//! never change it. This is the code that campaigns spend their time in, so it is optimised, and
//! what runs once per command belongs elsewhere.
//!
//! The modules, in reading order: [`run`] drives a run; [`places`] has the addresses of processes;
//! `observer` receives every observation and passes it to [`checkers`], to `metrics` (recoveries,
//! throughput) and to `follow`, the one model of who leads, which generation runs, which checkpoint
//! is open and what is staged, which metrics, triggers and recordings ask; `retention` says which
//! checkpoints a job can go back to; [`outcome`] is the result, [`rows`] what sinks made visible,
//! and [`chronicle`] the recording for plots; [`savepoint`] is what one run leaves to the next, and
//! [`topic`] what a run of another scenario publishes for it.
//!
//! Use it through `stormglass_scenarios`, which exports what is public.

pub mod checkers;
pub mod chronicle;
pub(crate) mod follow;
pub mod metrics;
mod observer;
pub mod outcome;
pub mod places;
mod retention;
pub mod rows;
pub mod run;
pub mod savepoint;
pub mod topic;

pub use stormglass_format::{
    budget, catalog, generate, input, json, plan, problem, scenario, schema, topologies, units,
};

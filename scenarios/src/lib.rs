//! One run of a simulated cluster: its driver, its checkers and its outcome.
//!
//! ```
//! use std::sync::Arc;
//! use stormglass_scenarios::catalog;
//! use stormglass_scenarios::run::Setup;
//! use stormglass_topologies::Registry;
//!
//! let scenario = Arc::new(catalog::load("word-count", &["input.words.count=5000"]).unwrap());
//! let setup = Setup::new(&scenario, &Registry::default(), &catalog::file, 7).unwrap();
//! let outcome = setup.run();
//! assert_eq!(outcome.verdict.name(), "holds");
//! ```
//!
//! The crate promises:
//!
//! * **A run is a pure function** of scenario, seed and plan; whether it is recorded never changes
//!   it.
//! * **A run is a value.** World, plan and checkers together can be cloned, forked and sent between
//!   any two events.
//! * **Faults are data.** What a seed drew can be printed, edited and replayed; a trigger strikes
//!   at the very observation that fired it.
//! * **Checkers share no code with the engine**, but the traits, the values and the user's bolts.
//!
//! **Invariant:** it never prints and never reads the machine's clock or files; the caller hands
//! in a loader.
//!
//! # Modules
//!
//! * The [`catalog`] has the shipped scenarios.
//! * [`run`] builds the cluster and drives it. `observer` passes each observation to the
//!   [`checkers`], the [`metrics`] and `protocol_state`. The checkers ask the oracles of
//!   [`stormglass_reference`], and report the findings of [`stormglass_verdict`].
//! * [`outcome`] is the result of a run, and a [`trace`] the way of each record through it.
//!
//! Campaigns, shrinking and sweeps are in `stormglass-studies`.

pub mod catalog;
pub mod checkers;
pub mod metrics;
pub(crate) mod observer;
pub mod outcome;
pub(crate) mod protocol_state;
pub mod run;
pub mod trace;

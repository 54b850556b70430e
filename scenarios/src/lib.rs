//! Runs a scenario on a simulated cluster, checks its invariants, and returns the outcome.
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
//! assert_eq!(outcome.verdict.name(), "passed");
//! ```
//!
//! The crate guarantees:
//!
//! * **A run is a pure function** of scenario, seed and fault plan. Recording never changes it.
//! * **A run is a value.** World, plan and checkers together can be cloned, forked and sent to
//!   another thread between any two events.
//! * **Faults are data.** The plan that a seed generates can be printed, edited and replayed. A
//!   triggered fault is injected at exactly the observation that fired its trigger.
//! * **Checkers share no code with the engine**, except the traits, the values and the user's
//!   bolts.
//!
//! **Invariant:** this crate never prints, and never reads the machine's clock or files. The caller
//! supplies a file loader.
//!
//! # Modules
//!
//! * The [`catalog`] has the built-in scenarios.
//! * [`run`] builds the cluster and drives it. Its processes report events, called observations,
//!   which `observer` passes to the [`checkers`], the [`metrics`] and `protocol_state`. The
//!   checkers consult the oracles of [`stormglass_reference`], and report the findings of
//!   [`stormglass_verdict`]. Only the table of [`excuses`] lets a violation pass.
//! * [`rules`] evaluates the user's own rules about rows.
//! * [`outcome`] is the result of a run, and a [`trace`] records the path of each record through
//!   the job.
//!
//! Campaigns, shrinking and sweeps are in `stormglass-studies`.

#![warn(missing_docs)]

pub mod catalog;
pub mod checkers;
pub mod excuses;
pub mod metrics;
pub(crate) mod observer;
pub mod outcome;
pub(crate) mod protocol_state;
pub mod rules;
pub mod run;
pub mod trace;

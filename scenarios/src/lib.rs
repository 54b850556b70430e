//! What is done to the engine, and how it is judged: scenarios, fault plans, runs and verdicts.
//!
//! ```
//! use std::sync::Arc;
//! use stormglass_scenarios::run::Setup;
//! use stormglass_scenarios::{catalog, topologies::Registry};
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
//! **Invariant:** it never prints and never reads the machine's clock or files; whoever calls hands
//! in a loader. Threads live in [`campaign`] alone.
//!
//! # The modules, in reading order
//!
//! * What people write: [`scenario`] in TOML or Rust; [`units`], its numbers; [`problem`], what a
//!   mistake is answered with; [`catalog`], what is shipped; [`topologies`], by name.
//! * What a seed makes of it: [`input`], the records; [`plan`], the faults; [`budget`], which of
//!   them must be survived.
//! * One run: [`run`] drives it; [`places`] has the addresses of its processes; `observer` receives
//!   what they report, and passes it to [`checkers`] (the invariants) and to the metrics;
//!   [`outcome`] is the result; [`rows`], what sinks made visible, and [`chronicle`], the
//!   recording, are part of it if they were asked for.
//! * One run after the other: [`savepoint`], taken or retained by one and restored by the next;
//!   [`topic`], published by one and read by the next.
//! * What the modules below know of a run, of whatever protocol it is: [`trial`].
//! * Many runs: [`campaign`]; [`coverage`], what they could have seen; [`signature`], what failures
//!   have in common; [`bugs`], planted and hunted; [`sweep`], over a grid of settings; [`compare`],
//!   variants under the same faults; [`advise`], settings for a cluster; [`calibrate`], its
//!   measured failures again.
//! * One run kept: [`case`], it as a file; [`shrink`], the smallest that fails for the same reason;
//!   [`explain`], why it failed; [`regression`], one that must not fail again.

pub mod advise;
pub mod bugs;
pub mod calibrate;
pub mod campaign;
pub mod case;
pub mod compare;
pub mod coverage;
pub mod explain;
pub mod regression;
pub mod shrink;
pub mod signature;
pub mod sweep;
pub mod trial;

pub use stormglass_format::{
    budget, catalog, generate, input, json, plan, problem, scenario, schema, sql, topologies, units,
};
pub use stormglass_run::{checkers, chronicle, outcome, places, rows, run, savepoint, topic};

//! Flink-specific analyses of jobs and clusters. Nothing here reads a file or prints.
//!
//! * [`config`] reads the configuration of a cluster.
//! * [`project`] combines the files of a project into one SQL script.
//! * [`hazard_search`] searches for small inputs with which a script shows a hazard.
//! * [`upgrade`] starts a changed script from the state of an old one, as Flink would.
//! * [`import`] builds the scenario of a running job from its REST API.
//! * `defects` distinguishes Stormglass's own defects from the hazards of a script.
//!
//! Two related crates are in `scenarios/sql`, because scenario files depend on them: `rules` knows
//! options, hazards, defects and state growth, and `rows` generates the input of a script.

pub mod config;
mod defects;
pub mod hazard_search;
pub mod import;
pub mod project;
pub mod upgrade;

fn regex(pattern: &str) -> regex_lite::Regex {
    regex_lite::Regex::new(pattern).expect("the pattern is valid")
}

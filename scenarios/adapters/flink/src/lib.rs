//! Questions about Apache Flink as a product. Nothing here reads a file or prints.
//!
//! * [`config`] reads the configuration of a cluster.
//! * [`project`] makes one script of the files in which a job is kept.
//! * [`hazard_search`] searches such runs for small inputs with which a hazard occurs.
//! * [`upgrade`] starts a changed script from the state of an old one, as Flink would.
//! * [`import`] makes the scenario of a running job from the replies of its REST API.
//!
//! Two crates in this folder lie below the scenario files, which use them: `rules` knows options,
//! hazards, defects and the growth of state, and `generated-rows` makes up the input of a script.
//! * `defects` tells our own defects from the hazards of a script.

pub mod config;
mod defects;
pub mod hazard_search;
pub mod import;
pub mod project;
pub mod upgrade;

fn regex(pattern: &str) -> regex_lite::Regex {
    regex_lite::Regex::new(pattern).expect("the pattern is valid")
}

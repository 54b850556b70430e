//! Helpers shared by the workspace's integration tests. `tests/tests/it` contains those tests by
//! subject, and `tests/tests/conformance` replays traces that were recorded from real systems.
//!
//! In reading order: [`runs`] sets up runs that are short enough for a test; [`divergence`] finds
//! where two runs diverge; [`sources`] reads the source tree; [`generated`] runs generated jobs;
//! [`production`] has scenarios of production size; [`random_sql`] draws from the grammar.
//!
//! The tools of `cargo xtask`:
//!
//! * [`refresh`] regenerates checked-in files, among them the [`covering_array`] of generated jobs.
//! * [`corpus`] grows the jobs that come first in `general`.
//! * [`self_test`] searches for the planted bugs, and [`pins`] keeps a seed that catches each.
//! * [`differential`] runs generated scripts on our engine and on Flink, and compares them.
//! * [`mutants`] runs mutation tests with the engine changes that [`mutation`] generates.

pub mod corpus;
pub mod covering_array;
pub mod differential;
pub mod divergence;
pub mod generated;
pub mod mutants;
pub mod mutation;
pub mod pins;
pub mod production;
pub mod random_sql;
pub mod refresh;
pub mod runs;
pub mod self_test;
pub mod sources;

/// The result of a tool. Its error is printed.
pub type Fallible<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

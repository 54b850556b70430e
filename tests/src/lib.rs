//! Helpers shared by the workspace's integration tests. `tests/tests/it` has those by subject, and
//! `tests/tests/conformance` the traces that were recorded from real systems.
//!
//! In reading order: [`runs`] sets up runs that are short enough for a test; [`divergence`] finds
//! where two runs diverge; [`sources`] reads the source tree; [`generated`] runs generated jobs;
//! [`mutation`] finds small changes of the engine for the command `mutants`; [`production`] has
//! scenarios of production size.

pub mod divergence;
pub mod generated;
pub mod mutation;
pub mod production;
pub mod runs;
pub mod sources;

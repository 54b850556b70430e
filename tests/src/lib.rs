//! Helpers shared by the workspace's integration tests. Each file of `tests/tests` begins with the
//! properties that it checks:
//!
//! * `determinism`: a run is a pure function. `forks`: a run is a value.
//! * `exactly_once`: the checkers' invariants, over seeds, planted bugs and a user's own topology.
//!   `groupings`: those invariants for every grouping. `control_plane`: during leader changes.
//! * `checkpoint_storm`: while anything dies at any phase of a checkpoint. `unaligned`,
//!   `at_least_once`, `stateful_bolts`: in every mode, each held to what it claims. `rescale`: on
//!   other numbers of tasks.
//! * `states`, `backends`: every kind of state, in every backend. `stores`: checkpoint duration and
//!   corrupt files. `sinks`: how outputs become visible.
//! * `interval`: useful work follows the formulas, and the interval follows the failures.
//!   `restart_strategies`: when a job that fails restarts, and when it gives up.
//! * `production`: verdicts with the numbers of production. `reported`: healthy jobs that users
//!   reported as broken. `fuzz`: scenarios and cases with values that nobody would think of.
//! * `generated`: random jobs crossed with the features of the cluster. `combinations`: features
//!   that once raised a false alarm together.
//! * `repeatable`: what bolts keep where they should not. `any_order`: results that must not depend
//!   on the order of the input.
//! * `regressions`: bugs that campaigns found; `pinned`: cases kept as files; `shrinking`: how they
//!   get small. `bad_input`, `memory`: what is refused, and what
//!   must not grow.
//! * `conformance`, a program of its own: traces that were recorded from real systems.
//! * `your_own_topology`: the example for application developers.
//! * `tidy`: layers, maps and style, read off the sources. `bans`: what clippy must refuse.
//!
//! In reading order: [`runs`] sets up runs that are short enough for a test; [`divergence`] finds
//! where two runs diverge; [`sources`] reads the source tree; [`generated`] generates jobs.

pub mod divergence;
pub mod generated;
pub mod production;
pub mod runs;
pub mod sources;

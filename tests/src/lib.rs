//! Helpers shared by the workspace's integration tests. Each file of `tests/tests` begins with the
//! properties that it checks:
//!
//! * `determinism`: a run is a pure function. `forks`: a run can be cloned and forked.
//! * `exactly_once`: the checkers' invariants, over seeds, planted bugs and a user's own topology.
//!   `groupings`: the invariants for every grouping. `control_plane`: the invariants during leader
//!   changes.
//! * `checkpoint_storm`: crashes of any process in any phase of a checkpoint. `unaligned`,
//!   `at_least_once`, `stateful_bolts`: each mode keeps its guarantee. `rescale`: changes of
//!   parallelism.
//! * `states`, `backends`: every kind of state, in every backend. `stores`: checkpoint duration and
//!   corrupt files. `sinks`: visibility of outputs.
//! * `interval`: useful work matches the formulas, and the checkpoint interval adapts to failures.
//!   `restart_strategies`: a failed job restarts or fails permanently, as its strategy requires.
//! * `production`: verdicts with production-scale settings. `reported`: healthy jobs that users
//!   reported as broken. `fuzz`: scenarios and cases with unexpected values.
//! * `generated`: random jobs crossed with the features of the cluster. `combinations`: features
//!   that once raised a false alarm together.
//! * `repeatable`: bolts that keep data outside their declared state. `any_order`: results that
//!   must not depend on the order of the input.
//! * `regressions`: bugs that campaigns found. `pinned`: cases kept as files. `shrinking`:
//!   minimisation of cases. `bad_input`: invalid input is refused. `memory`: memory use is bounded.
//! * `conformance`, a separate program: traces that were recorded from real systems.
//! * `your_own_topology`: the example for application developers.
//! * `tidy`: layering, module lists and style of the sources. `bans`: code that clippy must refuse.
//!
//! In reading order: [`runs`] sets up runs that are short enough for a test; [`divergence`] finds
//! where two runs diverge; [`sources`] reads the source tree; [`generated`] runs generated jobs;
//! [`mutation`] finds small changes of the engine for the command `mutants`.

pub mod divergence;
pub mod generated;
pub mod mutation;
pub mod production;
pub mod runs;
pub mod sources;

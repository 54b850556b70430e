//! Scenario files and fault plans: their keys, their validation and their schema.
//!
//! Every number has a unit. Every error names its location, the rule and the remedy. This crate
//! runs no cluster and is compiled without optimisation. `stormglass-generators` draws plans and
//! jobs from a scenario, and `stormglass-inputs` produces its records.
//!
//! The modules, each of which imports only earlier ones:
//!
//! * [`units`]: numbers with units.
//! * [`limits`]: the limits on scenarios and their runs.
//! * [`problem`]: error messages.
//! * [`json`]: settings as JSON.
//! * [`secrets`]: redacts passwords and tokens in settings.
//! * [`scenario`]: the contents of a scenario.
//! * [`allowance`]: the causes of data loss and the warnings that `--allow` can accept.
//! * [`yaml`]: YAML as a tree.
//! * [`storm_topology`]: components and their wiring, as Storm describes them.
//! * [`vertices`]: topologies that are described only by rates, costs and sizes.
//! * [`host`]: the interface to code that runs outside the simulator.
//! * [`plan`]: the faults of one run.
//! * `validation`: parses and validates a scenario.
//! * [`schema`]: the JSON schema, for editors.
//! * [`declaration`]: all keys, and the values that generated jobs draw for them.
//! * [`budget`]: the faults that a job must survive.
//! * `examples`: the shipped scenarios, for tests.

#![warn(missing_docs)]

pub mod allowance;
pub mod budget;
pub mod declaration;
#[cfg(test)]
mod examples;
pub mod host;
pub mod json;
pub mod limits;
pub mod plan;
pub mod problem;
pub mod scenario;
pub mod schema;
pub mod secrets;
pub mod storm_topology;
pub mod units;
mod validation;
pub mod vertices;
pub mod yaml;

pub use scenario::fault_overrides;
pub use validation::PlanCache;
pub use validation::sample::{SampleMeter, SampleSize, rate_for};
pub use validation::unused_keys::UnusedKeys;

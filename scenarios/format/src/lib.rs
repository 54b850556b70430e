//! Scenario files and fault plans: their keys, their validation and their schema.
//!
//! Every number has a unit. Every error names its location, the rule and the remedy. This crate
//! runs no cluster and is not optimised. `stormglass-generators` draws plans and jobs from a
//! scenario, and `stormglass-inputs` makes its records.
//!
//! The modules, each of which imports only earlier ones:
//!
//! * [`units`]: numbers with units.
//! * [`problem`]: error messages.
//! * [`json`]: settings as JSON.
//! * [`secrets`]: takes passwords and tokens out of settings.
//! * [`scenario`]: the contents of a scenario.
//! * [`allowance`]: the rules that lose data, and their limits.
//! * [`yaml`]: YAML as a tree.
//! * [`storm_topology`]: components and their wiring, as Storm describes them.
//! * [`vertices`]: the topology of a job without code.
//! * [`host`]: the interface to code that runs outside the simulator.
//! * [`plan`]: the faults of one run.
//! * `validation`: parses and validates a scenario.
//! * [`schema`]: the JSON schema, for editors.
//! * [`declaration`]: all keys, and how generated jobs draw them.
//! * [`budget`]: the faults that a job must survive.
//! * `examples`: the shipped scenarios, for tests.

pub mod allowance;
pub mod budget;
pub mod declaration;
#[cfg(test)]
mod examples;
pub mod host;
pub mod json;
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

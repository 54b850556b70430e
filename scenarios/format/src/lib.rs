//! Scenario files, and the fault plans and inputs that a seed generates from them.
//!
//! A plan is a pure function of scenario and seed. Every number has a unit. Every error names its
//! location, the rule and the remedy. This crate does not run a cluster.
//!
//! The modules, each of which imports only earlier ones:
//!
//! * [`units`]: numbers with units.
//! * [`problem`]: error messages.
//! * [`json`]: settings as JSON.
//! * [`scenario`]: the contents of a scenario.
//! * `components`: the topology of a job of programs, which [`flux`] reads from Storm's files.
//! * [`vertices`]: the topology of a job without code.
//! * [`yaml`]: YAML as a tree. [`flink_config`]: the configuration files of Flink.
//! * `check`: parses and validates a scenario.
//! * [`schema`]: the JSON schema, for editors.
//! * `record_fields`: the key, timestamp and headers of the records of a file.
//! * [`csv_file`]: the CSV reader. `jsonl_file`: the reader of JSON lines.
//! * [`input`]: the input records.
//! * [`rows`]: published and expected rows of sinks.
//! * [`plan`]: the faults of one run.
//! * [`budget`]: the faults that a job must survive.
//! * [`generate`]: generates the plan for a seed.
//! * [`general`]: generates the whole job for a seed.
//! * `catalog`: example scenarios for tests.

pub mod budget;
#[cfg(test)]
mod catalog;
mod check;
mod components;
pub mod csv_file;
pub mod flink_config;
pub mod flux;
pub mod general;
pub mod generate;
pub mod input;
pub mod json;
mod jsonl_file;
pub mod plan;
pub mod problem;
mod record_fields;
pub mod rows;
pub mod scenario;
pub mod schema;
pub mod units;
pub mod vertices;
pub mod yaml;

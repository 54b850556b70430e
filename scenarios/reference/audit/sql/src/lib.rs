//! Executable specifications of the SQL operators, against which the audit checks each step of a
//! run.
//!
//! A specification reads an operator's settings. It shares only a little code with the operator:
//! scalar expressions, the last step of a few aggregates, and the rules by which a join orders and
//! identifies its stored rows. Where a model follows a mechanism of Flink, the recordings in
//! `tests/golden` check it: the conformance tests run with the audit on.
//!
//! * Each operator has a `model` of one key, which says which `changes` a step must emit.
//! * The models are in `stateless`, `groups`, `windows`, `over`, `joins`, `rankings`,
//!   `deduplications` and `sinks`. Several use the `aggregates`. `ties` models state expiry in a
//!   top-N.
//! * `retention` adds a time to live or mini-batches to a model.
//! * `bolt` compares the changes with those of the operator, and then the results of its `chain` of
//!   stateless steps.

use std::any::Any;

use stormglass_audit::edge_case::EdgeCase;
use stormglass_audit::specification::Specification;
use stormglass_sql_operators::definition::SpoutDefinition;

mod aggregates;
mod bolt;
mod chain;
mod changes;
mod deduplications;
mod groups;
mod joins;
mod model;
mod over;
mod rankings;
mod retention;
mod sinks;
mod stateless;
#[cfg(test)]
mod tests;
mod ties;
mod windows;

/// Returns the specification for the [`definition`](stormglass_api::component::Bolt::definition) of
/// any built-in operator, of SQL or of the Rust API.
pub fn specification(definition: &dyn Any) -> Option<Box<dyn Specification>> {
    if let Some(spout) = definition.downcast_ref::<SpoutDefinition>() {
        return Some(Box::new(bolt::SpoutSpecification::new(spout)));
    }
    match definition.downcast_ref() {
        Some(definition) => Some(bolt::specification(definition)),
        None => stormglass_audit::operators::specification(definition),
    }
}

/// Returns the edge cases of all built-in operators, of SQL and of the Rust API.
pub fn declared_edge_cases() -> Vec<EdgeCase> {
    let mut all = bolt::declared_edge_cases();
    all.extend(retention::declared_edge_cases());
    all.extend(chain::declared_edge_cases());
    all.extend(stormglass_audit::operators::declared_edge_cases());
    all
}

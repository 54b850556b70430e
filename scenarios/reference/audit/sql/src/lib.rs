//! The specifications of the operators of SQL.
//!
//! They read the settings of an operator, and share scalar expressions with its code, the last
//! step of a few aggregates, and the rules by which a join orders and identifies its stored rows.
//! Where a model follows a mechanism of Flink, the recordings in `tests/golden` judge it: the
//! conformance tests run audited.
//!
//! * Each operator has a `model` of one key, which says which `changes` a step must emit.
//! * The models are in `stateless`, `groups`, `windows`, `over`, `joins`, `rankings`,
//!   `deduplications` and `sinks`. Several use the `aggregates`. A top-N can expire by `ties`.
//! * `retention` adds a time to live or mini-batches to a model.
//! * `bolt` compares the changes with those of the operator, and then the results of its `chain` of
//!   stateless steps.

use std::any::Any;

use stormglass_audit::hard_input::HardInput;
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

/// Returns the hard inputs of all built-in operators, of SQL and of the Rust API.
pub fn declared_hard_inputs() -> Vec<HardInput> {
    let mut all = bolt::declared_hard_inputs();
    all.extend(retention::declared_hard_inputs());
    all.extend(chain::declared_hard_inputs());
    all.extend(stormglass_audit::operators::declared_hard_inputs());
    all
}

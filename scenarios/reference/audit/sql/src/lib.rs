//! The specifications of the operators of SQL.

use std::any::Any;

use stormglass_audit::specification::Specification;

/// Returns the specification for the [`definition`](stormglass_api::component::Bolt::definition) of
/// any built-in operator, of SQL or of the Rust API.
pub fn specification(definition: &dyn Any) -> Option<Box<dyn Specification>> {
    stormglass_audit::operators::specification(definition)
}

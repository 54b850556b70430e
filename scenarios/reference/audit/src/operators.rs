//! The specifications of the operators of the Rust API.

use std::any::Any;

use crate::specification::Specification;

/// Returns the specification for a [`definition`](stormglass_api::component::Bolt::definition).
pub fn specification(_definition: &dyn Any) -> Option<Box<dyn Specification>> {
    None
}

//! The specifications of the operators of the Rust API.
//!
//! They read the settings of a bolt and call the user's functions, but no code of the bolt.

use std::any::Any;

use stormglass_api::operators::basic::{Deduplicate, Enrich, RunningAggregate, Transform};
use stormglass_api::operators::changes::{ToRetract, ToUpsert};
use stormglass_api::operators::event_sourcing::EventSourced;
use stormglass_api::operators::join::{IntervalJoin, TableJoin, VersionJoin, WindowJoin};
use stormglass_api::operators::pattern::PatternBolt;
use stormglass_api::operators::window::WindowBolt;

pub use self::model::{BoltModel, ExpectedStep, specify};
use self::model::{BuiltIn, specify_built_in};
use crate::edge_case::EdgeCase;
use crate::specification::Specification;

mod aggregates;
mod basic;
mod joins;
mod model;
mod pattern;
#[cfg(test)]
mod tests;
mod windows;

/// The definition of a bolt from another crate, which supplies its own specification.
pub struct OwnSpecification(pub fn() -> Box<dyn Specification>);

/// A built-in bolt, whatever its type.
struct BoltType {
    /// Returns `None` for the definition of another type.
    specify: fn(&dyn Any) -> Option<Box<dyn Specification>>,
    edge_cases: &'static [EdgeCase],
}

const fn bolt_type<M: BuiltIn>() -> BoltType {
    BoltType { specify: specify_built_in::<M>, edge_cases: M::EDGE_CASES }
}

const BUILT_IN: &[BoltType] = &[
    bolt_type::<Transform>(),
    bolt_type::<Deduplicate>(),
    bolt_type::<RunningAggregate>(),
    bolt_type::<Enrich>(),
    bolt_type::<ToRetract>(),
    bolt_type::<ToUpsert>(),
    bolt_type::<EventSourced>(),
    bolt_type::<WindowBolt>(),
    bolt_type::<WindowJoin>(),
    bolt_type::<IntervalJoin>(),
    bolt_type::<TableJoin>(),
    bolt_type::<VersionJoin>(),
    bolt_type::<PatternBolt>(),
];

/// Returns the specification for a [`definition`](stormglass_api::component::Bolt::definition).
pub fn specification(definition: &dyn Any) -> Option<Box<dyn Specification>> {
    match definition.downcast_ref() {
        Some(OwnSpecification(create)) => Some(create()),
        None => BUILT_IN.iter().find_map(|bolt| (bolt.specify)(definition)),
    }
}

pub fn declared_edge_cases() -> Vec<EdgeCase> {
    BUILT_IN.iter().flat_map(|bolt| bolt.edge_cases).copied().collect()
}

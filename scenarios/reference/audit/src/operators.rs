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
use crate::specification::Specification;

mod aggregates;
mod basic;
mod joins;
mod model;
mod pattern;
#[cfg(test)]
mod tests;
mod windows;

/// The definition of a bolt of another crate, which brings its specification along.
pub struct OwnSpecification(pub fn() -> Box<dyn Specification>);

/// Returns the specification for a [`definition`](stormglass_api::component::Bolt::definition).
pub fn specification(definition: &dyn Any) -> Option<Box<dyn Specification>> {
    let built_in = [
        specify_as::<Transform>,
        specify_as::<Deduplicate>,
        specify_as::<RunningAggregate>,
        specify_as::<Enrich>,
        specify_as::<ToRetract>,
        specify_as::<ToUpsert>,
        specify_as::<EventSourced>,
        specify_as::<WindowBolt>,
        specify_as::<WindowJoin>,
        specify_as::<IntervalJoin>,
        specify_as::<TableJoin>,
        specify_as::<VersionJoin>,
        specify_as::<PatternBolt>,
    ];
    match definition.downcast_ref() {
        Some(OwnSpecification(create)) => Some(create()),
        None => built_in.iter().find_map(|specify| specify(definition)),
    }
}

fn specify_as<M: BoltModel>(definition: &dyn Any) -> Option<Box<dyn Specification>> {
    definition.downcast_ref::<M>().cloned().map(specify)
}

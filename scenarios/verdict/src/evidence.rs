//! The facts on which excuses rest, such as a disk that a fault has damaged.
//!
//! A fact comes from the simulator or the scenario, never from the engine under test. It can have
//! any type, so that a connector defines its own beside its checker and its excuses.

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

/// The facts of one run. They are only ever added.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Evidence(Vec<AnyValue>);

/// A value whose type belongs to another crate.
#[derive(Clone, Debug)]
pub struct AnyValue(Arc<dyn Comparable>);

trait Comparable: Any + Debug + Send + Sync {
    fn equals(&self, other: &dyn Any) -> bool;
}

impl<T: Any + Debug + PartialEq + Send + Sync> Comparable for T {
    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }
}

impl AnyValue {
    /// Wraps a value.
    pub fn new<T: Any + Debug + PartialEq + Send + Sync>(value: T) -> AnyValue {
        AnyValue(Arc::new(value))
    }

    /// Returns the value, if it has this type.
    pub fn get<T: Any>(&self) -> Option<&T> {
        (&*self.0 as &dyn Any).downcast_ref()
    }
}

impl PartialEq for AnyValue {
    fn eq(&self, other: &AnyValue) -> bool {
        (*self.0).equals(&*other.0)
    }
}

impl Eq for AnyValue {}

impl Evidence {
    /// Adds a fact, unless it is known.
    pub fn add<T: Any + Debug + Eq + Send + Sync>(&mut self, fact: T) {
        if !self.contains(&fact) {
            self.0.push(AnyValue::new(fact));
        }
    }

    /// Whether this fact is known.
    pub fn contains<T: Any + Eq>(&self, fact: &T) -> bool {
        self.all::<T>().any(|known| known == fact)
    }

    /// Returns the facts of a type, in the order in which they were added.
    pub fn all<T: Any>(&self) -> impl Iterator<Item = &T> {
        self.0.iter().filter_map(AnyValue::get)
    }

    /// Returns the first fact of a type.
    pub fn first<T: Any>(&self) -> Option<&T> {
        self.all().next()
    }

    /// Whether there is a fact of a type.
    pub fn has<T: Any>(&self) -> bool {
        self.first::<T>().is_some()
    }
}

//! The facts on which excuses rest, such as a disk that a fault has damaged.
//!
//! A fact comes from the simulator or the scenario, never from the engine under test. It can have
//! any type, so that a connector defines its own beside its checker and its excuses.

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

/// The facts of one run. They are only ever added.
#[derive(Clone, Debug, Default)]
pub struct Evidence(Vec<Arc<dyn AnyFact>>);

trait AnyFact: Any + Debug + Send + Sync {
    fn equals(&self, other: &dyn Any) -> bool;
}

impl<T: Any + Debug + Eq + Send + Sync> AnyFact for T {
    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }
}

impl Evidence {
    /// Adds a fact, unless it is known.
    pub fn add<T: Any + Debug + Eq + Send + Sync>(&mut self, fact: T) {
        if self.all::<T>().all(|known| *known != fact) {
            self.0.push(Arc::new(fact));
        }
    }

    /// Returns the facts of a type, in the order in which they were added.
    pub fn all<T: Any>(&self) -> impl Iterator<Item = &T> {
        self.0.iter().filter_map(|fact| (&**fact as &dyn Any).downcast_ref())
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

impl PartialEq for Evidence {
    fn eq(&self, other: &Evidence) -> bool {
        let mut pairs = self.0.iter().zip(&other.0);
        self.0.len() == other.0.len() && pairs.all(|(own, other)| (**own).equals(&**other))
    }
}

impl Eq for Evidence {}

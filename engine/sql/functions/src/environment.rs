//! The clock and the random numbers that expressions read.

use std::cell::{Cell, RefCell};

use stormglass_api::component::Collector;
use stormglass_api::value::Value;

/// The inputs of an expression besides its row.
pub trait Environment {
    /// Returns the wall clock in milliseconds since 1970.
    fn now(&self) -> i64;
    fn random(&self) -> u64;
    /// Counts one of many rows that a step makes from one row toward the limits of the run. A later
    /// filter can drop them all, so that no emitted tuple shows the work.
    fn count_row(&self) {}
}

/// The environment outside of a task, where nothing may depend on the clock or on random numbers.
pub struct FixedEnvironment;

impl Environment for FixedEnvironment {
    fn now(&self) -> i64 {
        0
    }
    fn random(&self) -> u64 {
        0
    }
}

/// The environment of one row in a task. The engine records the values it returns, for the oracle.
pub struct TaskEnvironment<'a, C: ?Sized> {
    collector: RefCell<&'a mut C>,
    /// The clock is read at most once per row.
    now: Cell<Option<i64>>,
}

impl<'a, C: Collector + ?Sized> TaskEnvironment<'a, C> {
    pub fn new(collector: &'a mut C) -> Self {
        TaskEnvironment { collector: RefCell::new(collector), now: Cell::new(None) }
    }

    pub fn emit(&self, tuple: &[Value]) {
        self.collector.borrow_mut().emit(tuple);
    }
}

impl<C: Collector + ?Sized> Environment for TaskEnvironment<'_, C> {
    fn now(&self) -> i64 {
        let read = || self.collector.borrow_mut().wall_clock().div_euclid(1_000_000);
        let now = self.now.get().unwrap_or_else(read);
        self.now.set(Some(now));
        now
    }
    fn random(&self) -> u64 {
        self.collector.borrow_mut().random()
    }
    fn count_row(&self) {
        self.collector.borrow_mut().count_added_items(1);
    }
}

/// A value that comes from the [`Environment`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reading {
    Now,
    /// A double from 0 up to 1.
    Rand,
    /// A UUID of version 4.
    Uuid,
}

impl Reading {
    pub fn read(self, environment: &dyn Environment) -> Value {
        match self {
            Reading::Now => environment.now().into(),
            // A double has 53 significant bits.
            Reading::Rand => ((environment.random() >> 11) as f64 / (1_u64 << 53) as f64).into(),
            Reading::Uuid => {
                // Six bits are fixed: the version 4, and the variant 0b10.
                let high = environment.random() & !0xf000 | 0x4000;
                let low = environment.random() >> 2 | 1 << 63;
                let mut text = format!("{high:016x}{low:016x}");
                [20, 16, 12, 8].into_iter().for_each(|at| text.insert(at, '-'));
                text.into()
            }
        }
    }
}

//! The parts of a search for failures that do not depend on what is simulated: the traits of a
//! [`trial`], [`parallel`] runs, the [`search`] for a smaller input, the [`likelihood`] of a
//! failure over time, and quiet [`panics`].

pub mod likelihood;
pub mod panics;
pub mod parallel;
pub mod search;
pub mod trial;

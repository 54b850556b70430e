//! Quantities that are ranges until a seed draws a value.
//!
//! The numbers with units themselves (`"2s"`, `"1Gbit/s"`, `"5k/s"`, `"0.1%"`) are in
//! [`stormglass_sim::units`].

mod form;
#[cfg(test)]
mod tests;

pub use form::{Drawn, Form, Pick, PickMin, Quantum, Stated, rounded};

//! Numbers with units, as written in scenarios: `"2s"`, `"1Gbit/s"`, `"5k/s"`, `"0.1%"`.
//!
//! Most types come from [`stormglass_sim::units`]. This module adds quantities that are ranges
//! until a seed draws a value.

pub use stormglass_sim::units::{
    Bandwidth, Between, Drift, Names, Rate, Share, SignedSpan, Size, Text, UnitError,
};

mod form;
#[cfg(test)]
mod tests;

pub use form::{Drawn, Form, Pick, PickMin, Quantum, Stated, rounded};

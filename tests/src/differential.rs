//! Differential tests of our SQL engine against Flink.
//!
//! [`grammar`] draws a [`case`] with its `rows`. [`recorder`] adds the outputs of a hosted Flink,
//! [`comparison`] sets ours against them, and [`shrink`] reduces a case that differs. [`command`]
//! does all that for many seeds.

pub mod case;
pub mod command;
pub mod comparison;
pub mod grammar;
pub mod recorder;
mod rows;
pub mod shrink;
#[cfg(test)]
mod tests;

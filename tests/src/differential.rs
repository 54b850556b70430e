//! Differential tests of the built-in SQL engine against Flink.
//!
//! `scripts` draws a [`case`] with its `rows`. [`recorder`] adds the outputs of a hosted Flink,
//! [`comparison`] compares ours with them, and [`shrink`] reduces a case that differs. [`command`]
//! does all that for many seeds.

pub mod case;
pub mod command;
pub mod comparison;
pub mod recorder;
mod rows;
mod scripts;
pub mod shrink;
#[cfg(test)]
mod tests;

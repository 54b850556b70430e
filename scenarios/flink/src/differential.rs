//! Differential tests of our SQL engine against Flink.

pub mod case;

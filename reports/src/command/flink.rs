//! The commands about jobs of Flink.

pub mod check;
pub mod import;
pub mod upgrade;

//! The values of SQL, and everything that computes one value from others.
//!
//! Results are those of Apache Flink. They depend only on the arguments and on the [`environment`].
//!
//! * [`types`] defines the types of values, and [`column`](mod@column) the columns of rows.
//! * [`cast`], [`decimal`] and [`datetime`] convert and compare values.
//! * An [`expression`] is a typed tree of operations. It calls [`scalar`] functions, which match
//!   patterns with `regex`.
//! * [`aggregate`] functions fold rows into accumulators.
//! * A [`user_function`] runs its code, or else a `stand_in`.
//! * [`dice`] are random numbers outside of a run.

pub mod aggregate;
pub mod cast;
pub mod column;
pub mod datetime;
pub mod decimal;
pub mod dice;
pub mod environment;
pub mod expression;
mod regex;
pub mod scalar;
mod stand_in;
pub mod types;
pub mod user_function;

/// Expressions with the values that Flink gave them, one on a line: `EXPRESSION => VALUE`.
pub const FLINK_EXPRESSIONS: &str = include_str!("flink_expressions.txt");

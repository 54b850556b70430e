//! SQL types, values, expressions and built-in functions.
//!
//! Results are those of Apache Flink. They depend only on the arguments and on the [`environment`].
//!
//! * [`types`] defines the types of values, and [`column`](mod@column) the columns of rows.
//! * [`cast`], [`decimal`] and [`datetime`] convert and compare values.
//! * An [`expression`] is a typed tree of operations. It calls [`scalar`] functions, which match
//!   patterns with `regex`.
//! * [`aggregate`] functions fold rows into accumulators.
//! * A [`user_function`] calls the user's implementation, or a `stub` if there is none.
//! * [`dice`] provides seeded random numbers outside of a simulation.
//! * [`limits`] has the limits on scripts.

pub mod aggregate;
pub mod cast;
pub mod column;
pub mod datetime;
pub mod decimal;
pub mod dice;
pub mod environment;
pub mod expression;
pub mod limits;
mod regex;
pub mod scalar;
mod stub;
pub mod types;
pub mod user_function;

/// Expressions and the values that Flink computed for them, one per line: `EXPRESSION => VALUE`.
pub const FLINK_EXPRESSIONS: &str = include_str!("flink_expressions.txt");

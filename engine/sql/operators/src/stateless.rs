//! Stateless steps, which a [`chain`] applies to each row. A step never changes the row kind, so
//! the [`changelog`] functions are operators instead.

use std::sync::Arc;

use stormglass_api::value::Value;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;

use self::constraints::SinkConstraints;
use self::unnest::Unnest;
use crate::join::JoinType;
use crate::window::WindowAssigner;

pub mod chain;
pub mod changelog;
pub mod constraints;
pub mod unnest;

/// A stateless operation on single rows.
#[derive(Clone, PartialEq, Debug)]
pub enum Step {
    Filter(Expression),
    Project(Vec<Expression>),
    /// Appends columns.
    Extend(Vec<Expression>),
    /// Emits the row once per window that contains the time in this column, with window start, end
    /// and time appended.
    Windows(usize, WindowAssigner),
    /// Emits the row as many times as the expression specifies.
    Repeat(Expression),
    Unnest(Box<Unnest>),
    /// Joins the row with a constant set of rows.
    LookUp {
        rows: Arc<[Vec<Value>]>,
        on: Option<Expression>,
        join_type: JoinType,
        width: usize,
    },
    /// Drops `-U`. In a list of steps it also tells the planner that the consumer takes upserts.
    DropUpdateBefore,
    /// Checks the constraints of a sink.
    Enforce(Arc<SinkConstraints>),
    /// Formats the row kind and all values for display, as columns with these names and types.
    /// A change that the sink cannot encode fails the job.
    Format(Vec<(String, SqlType)>, Option<SinkEncoder>),
}

impl Step {
    /// Whether the step reads neither the clock nor random numbers.
    pub fn is_deterministic(&self) -> bool {
        match self {
            Step::Project(exprs) | Step::Extend(exprs) => {
                exprs.iter().all(Expression::is_deterministic)
            }
            Step::Filter(expr) | Step::Repeat(expr) | Step::LookUp { on: Some(expr), .. } => {
                expr.is_deterministic()
            }
            _ => true,
        }
    }
}

pub fn drops_update_before(steps: &[Step]) -> bool {
    steps.iter().any(|step| matches!(step, Step::DropUpdateBefore))
}

/// The table whose formats a sink uses for encoding. Compared by identity.
#[derive(Clone, Debug)]
pub struct SinkEncoder(pub Arc<Table>);

impl PartialEq for SinkEncoder {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

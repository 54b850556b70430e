//! The bound form of `MATCH_RECOGNIZE`: pattern, conditions and measures.

use stormglass_api::component::ComponentError;
use stormglass_api::value::Value;

use crate::aggregate::{Accumulators, AggregateCall};
use crate::expression::Expression;
use crate::syntax::SkipTo;

/// A bound `MATCH_RECOGNIZE` clause.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct MatchSpec {
    pub(crate) partition: Vec<usize>,
    pub(crate) time_column: usize,
    /// False if rows are matched in processing time.
    pub(crate) is_event_time: bool,
    pub(crate) stages: Vec<Stage>,
    pub(crate) skip: SkipTo,
    /// Maximum duration of a match in milliseconds.
    pub(crate) within: Option<i64>,
    pub(crate) measures: Vec<MatchExpr>,
}

/// A variable of the pattern.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Stage {
    pub(crate) name: String,
    /// Minimum and maximum number of rows.
    pub(crate) times: (usize, Option<usize>),
    pub(crate) greedy: bool,
    /// The `DEFINE` condition; `None` matches any row.
    pub(crate) condition: Option<MatchExpr>,
}

/// An expression over the current row's columns, followed by one extra column per entry of `refs`.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct MatchExpr {
    pub(crate) expression: Expression,
    pub(crate) refs: Vec<MatchRef>,
}

/// A value derived from the rows of one pattern variable, or from all rows if `variable` is `None`.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct MatchRef {
    pub(crate) variable: Option<usize>,
    pub(crate) selector: MatchSelector,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum MatchSelector {
    /// `FIRST`: evaluated at this offset after the first row.
    First(usize, Expression),
    /// `LAST`: evaluated at this offset before the last row.
    Last(usize, Expression),
    Aggregate(AggregateCall),
    /// `MATCH_ROWTIME`.
    Time,
}

impl MatchExpr {
    /// Evaluates the expression for the `current` row. `rows` returns the rows matched by a
    /// variable.
    pub(crate) fn eval(
        &self,
        mut current: Vec<Value>,
        time: i64,
        rows: &dyn Fn(Option<usize>) -> Vec<Vec<Value>>,
    ) -> Result<Value, ComponentError> {
        for reference in &self.refs {
            let matched = rows(reference.variable);
            let eval_at =
                |at: Option<usize>, expr: &Expression| match at.and_then(|at| matched.get(at)) {
                    Some(row) => expr.eval(row),
                    None => Ok(Value::Null),
                };
            current.push(match &reference.selector {
                MatchSelector::First(after, expr) => eval_at(Some(*after), expr)?,
                MatchSelector::Last(before, expr) => {
                    eval_at(matched.len().checked_sub(before + 1), expr)?
                }
                MatchSelector::Time => time.into(),
                MatchSelector::Aggregate(call) => {
                    let calls =
                        Accumulators { calls: [call.clone()].into(), has_retractions: false };
                    let mut states = calls.initial_states();
                    matched.iter().try_for_each(|row| calls.update(&mut states, row, true))?;
                    calls.results(&states).remove(0)
                }
            });
        }
        self.expression.eval(&current)
    }
}

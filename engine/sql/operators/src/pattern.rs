//! The bound form of `MATCH_RECOGNIZE`: pattern, conditions and measures.

use stormglass_api::component::Outcome;
use stormglass_api::operators::pattern::Skip;
use stormglass_api::value::Value;
use stormglass_sql_functions::aggregate::{Accumulators, AggregateCall};
use stormglass_sql_functions::expression::Expression;

/// A bound `MATCH_RECOGNIZE` clause.
#[derive(Clone, PartialEq, Debug)]
pub struct MatchSpec {
    pub partition: Vec<usize>,
    pub time_column: usize,
    /// False if rows are matched in processing time.
    pub is_event_time: bool,
    pub stages: Vec<Stage>,
    /// The `AFTER MATCH SKIP` strategy. It refers to variables by [`stage_name`].
    pub skip: Skip,
    /// Maximum duration of a match in milliseconds.
    pub within: Option<i64>,
    pub measures: Vec<MatchExpr>,
}

/// One variable of the `PATTERN`, with its quantifier and its condition.
#[derive(Clone, PartialEq, Debug)]
pub struct Stage {
    pub name: String,
    /// Minimum and maximum number of rows.
    pub times: (usize, Option<usize>),
    pub greedy: bool,
    /// The `DEFINE` condition; `None` matches any row.
    pub condition: Option<MatchExpr>,
}

/// An expression over the current row's columns, followed by one extra column per entry of `refs`.
#[derive(Clone, PartialEq, Debug)]
pub struct MatchExpr {
    pub expression: Expression,
    pub refs: Vec<MatchRef>,
}

/// A value derived from the rows of one pattern variable, or from all rows if `variable` is `None`.
#[derive(Clone, PartialEq, Debug)]
pub struct MatchRef {
    pub variable: Option<usize>,
    pub selector: MatchSelector,
}

#[derive(Clone, PartialEq, Debug)]
pub enum MatchSelector {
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
    ) -> Outcome<Value> {
        for reference in &self.refs {
            let matched = rows(reference.variable);
            let eval_at = |index: Option<usize>, expr: &Expression| match index
                .and_then(|index| matched.get(index))
            {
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

/// Returns the name that the pattern bolt has for a variable.
pub fn stage_name(variable: &str) -> String {
    format!("variable-{variable}")
}

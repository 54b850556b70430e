//! What `MATCH_RECOGNIZE` looks for, and what it reads from the rows that it finds.

use stormglass_engine::api::component::ComponentError;
use stormglass_engine::api::value::Value;

use crate::aggregate::{Accumulators, Call};
use crate::expression::Expression;
use crate::syntax::SkipTo;

/// What to look for.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Recognition {
    pub(crate) partition: Vec<usize>,
    /// The column with the event time.
    pub(crate) time: usize,
    pub(crate) stages: Vec<Stage>,
    pub(crate) skip: SkipTo,
    /// In milliseconds.
    pub(crate) within: Option<i64>,
    pub(crate) measures: Vec<Reading>,
}

/// A variable of the pattern.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Stage {
    pub(crate) name: String,
    /// Least and most number of rows.
    pub(crate) times: (usize, Option<usize>),
    pub(crate) greedy: bool,
    /// None if any row fits.
    pub(crate) condition: Option<Reading>,
}

/// An expression over the current row, with values that are taken from a match behind its columns.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Reading {
    pub(crate) expression: Expression,
    pub(crate) taken: Vec<Taken>,
}

/// A value from the rows of a variable, or from all.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Taken {
    pub(crate) variable: Option<usize>,
    pub(crate) pick: Pick,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Pick {
    /// Of the first row, or of one so many rows after it.
    First(usize, Expression),
    /// Of the last row, or of one so many rows before it.
    Last(usize, Expression),
    Aggregate(Call),
    /// The time of the match.
    Time,
}

impl Reading {
    /// The value for a row; `rows` gives those of a variable.
    pub(crate) fn value(
        &self,
        mut current: Vec<Value>,
        time: i64,
        rows: &dyn Fn(Option<usize>) -> Vec<Vec<Value>>,
    ) -> Result<Value, ComponentError> {
        for taken in &self.taken {
            let all = rows(taken.variable);
            let of = |at: Option<usize>, of: &Expression| match at.and_then(|at| all.get(at)) {
                Some(row) => of.value(row),
                None => Ok(Value::Null),
            };
            current.push(match &taken.pick {
                Pick::First(after, one) => of(Some(*after), one)?,
                Pick::Last(before, one) => of(all.len().checked_sub(before + 1), one)?,
                Pick::Time => time.into(),
                Pick::Aggregate(call) => {
                    let calls = Accumulators { calls: [call.clone()].into(), retracts: false };
                    let mut states = calls.start();
                    all.iter().try_for_each(|row| calls.change(&mut states, row, true))?;
                    calls.results(&states).remove(0)
                }
            });
        }
        self.expression.value(&current)
    }
}

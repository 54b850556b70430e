//! Finds aggregations over windows in processing time.
//!
//! In the logical plan, such windows are assigned by a column with the clock. The physical plan
//! moves that assignment into the aggregating operator, so that no row is ever late.

use stormglass_sql_functions::column::has_window;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::window::processing_time::ClockShape;

use super::{Operator, Relation};

/// The windows in processing time below an operator.
#[derive(Clone, Debug)]
pub struct ClockWindows<'a> {
    /// The rows before they get their time.
    pub input: &'a Relation,
    /// Columns of `input` that are equal within a group.
    pub partition: Vec<usize>,
    pub shape: ClockShape,
    /// The steps that follow the assignment of windows.
    pub steps: Vec<Step>,
}

impl ClockWindows<'_> {
    /// Returns the windows of a relation that groups by windows in processing time.
    pub fn find(group: &Relation) -> Option<ClockWindows<'_>> {
        let Operator::Group { keys, .. } = &group.operator else { return None };
        let is_windowed = has_window(&group.columns[..keys.len()]);
        ClockWindows::below(&group.inputs[0], keys.clone()).filter(|_| is_windowed)
    }

    /// Returns the longest step or gap of all such windows of a query, in milliseconds.
    pub fn period(query: &Relation) -> Option<i64> {
        let period_here = ClockWindows::find(query).map(|clock| match clock.shape {
            ClockShape::Fixed(windows) => windows.step,
            ClockShape::Sessions(gap) => gap,
        });
        query.inputs.iter().map(ClockWindows::period).fold(period_here, Option::max)
    }

    /// Returns the windows that `relation` assigns, or that it reaches through steps. `keys` are
    /// columns of `relation`.
    pub fn below(relation: &Relation, keys: Vec<usize>) -> Option<ClockWindows<'_>> {
        let timed = relation.inputs.first()?;
        let (time, shape, mut partition) = match &relation.operator {
            Operator::Step(Step::Windows(time, windows)) => {
                (*time, ClockShape::Fixed(*windows), keys)
            }
            Operator::Sessions { partition, time, gap, .. } => {
                (*time, ClockShape::Sessions(*gap), partition.clone())
            }
            Operator::Step(step) => {
                let source = |column: usize| match step {
                    Step::Project(exprs) => exprs[column].as_column(),
                    _ => Some(column).filter(|column| *column < timed.width()),
                };
                let keys = keys.into_iter().filter_map(source).collect();
                let mut windows = ClockWindows::below(timed, keys)?;
                windows.steps.push(step.clone());
                return Some(windows);
            }
            _ => return None,
        };
        // The windows are in processing time if their time is a clock column appended just below.
        let is_clock = time + 1 == timed.width()
            && timed.operator == Operator::Step(Step::Extend(vec![Expression::now()]));
        partition.retain(|column| *column < time);
        let input = timed.inputs.first().filter(|_| is_clock)?;
        Some(ClockWindows { input, partition, shape, steps: Vec::new() })
    }
}

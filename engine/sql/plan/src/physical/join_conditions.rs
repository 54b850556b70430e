//! Extracts equi-join keys and time bounds from the conditions of a join.

use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::Arithmetic;

use crate::relation::{AsOf, Relation, as_equi_join};

/// The conditions of a join, by their use.
#[derive(Clone, Default)]
pub(super) struct JoinConditions {
    /// Per side: the expressions that must be equal.
    pub(super) keys: [Vec<Expression>; 2],
    /// Per key: whether null equals null.
    pub(super) null_safe: Vec<bool>,
    /// The other conditions, over the columns of both sides.
    pub(super) residual: Vec<Expression>,
}

/// The limits on the distance in time of rows that match.
pub(super) struct IntervalBounds {
    /// The time column of each side.
    pub(super) times: [usize; 2],
    /// Per side: the milliseconds by which a matching row can be later.
    pub(super) upper: [i64; 2],
}

/// A time column of one side plus some milliseconds.
struct ShiftedTime {
    side: usize,
    column: usize,
    offset: i64,
}

impl JoinConditions {
    pub(super) fn new(on: &[Expression], left_width: usize, as_of: Option<&AsOf>) -> Self {
        let mut conditions = JoinConditions::default();
        for (index, condition) in on.iter().enumerate() {
            let can_be_key = as_of.is_none_or(|as_of| as_of.keys.contains(&index));
            match as_equi_join(condition, left_width).filter(|_| can_be_key) {
                Some((left, right, null_safe)) => {
                    conditions.keys[0].push(left);
                    conditions.keys[1].push(right);
                    conditions.null_safe.push(null_safe);
                }
                None => conditions.residual.push(condition.clone()),
            }
        }
        conditions
    }

    /// Returns the columns of the first key that has this role on both sides.
    fn key_with_role(&self, join: &Relation, role: Role) -> Option<[usize; 2]> {
        let column = |side: usize, key: &Expression| {
            key.as_column().filter(|at| join.inputs[side].columns[*at].role == role)
        };
        let mut pairs = self.keys[0].iter().zip(&self.keys[1]);
        pairs.find_map(|(left, right)| Some([column(0, left)?, column(1, right)?]))
    }

    /// Returns the column with the window's end on each side, if the windows must be equal.
    pub(super) fn window_ends(&self, join: &Relation) -> Option<[usize; 2]> {
        self.key_with_role(join, Role::WindowStart).and(self.key_with_role(join, Role::WindowEnd))
    }

    /// Removes the conditions that limit the distance between the columns with the role `time`, and
    /// returns their bounds. Changes nothing unless there is a limit in both directions.
    pub(super) fn take_interval(&mut self, join: &Relation, time: Role) -> Option<IntervalBounds> {
        if time == Role::Rowtime
            && let Some(times) = self.key_with_role(join, time)
        {
            return Some(IntervalBounds { times, upper: [0, 0] });
        }
        let (mut times, mut upper, mut residual) = ([None; 2], [None::<i64>; 2], Vec::new());
        for condition in &self.residual {
            let Some((a, b, holds_if)) = compared_times(condition, join, time) else {
                residual.push(condition.clone());
                continue;
            };
            times[a.side] = Some(a.column);
            times[b.side] = Some(b.column);
            // `holds_if` tells whether the comparison holds for less, equal and greater.
            let (earlier, later, allows_equal) = match holds_if {
                [true, equal, false] => (a, b, equal),
                [false, equal, true] => (b, a, equal),
                _ => return None,
            };
            // a + x <= b + y: a row of a's side is at most y - x later than its match.
            let bound = later.offset - earlier.offset - i64::from(!allows_equal);
            upper[later.side] = Some(upper[later.side].map_or(bound, |known| known.min(bound)));
        }
        let bounds =
            IntervalBounds { times: [times[0]?, times[1]?], upper: [upper[0]?, upper[1]?] };
        self.residual = residual;
        Some(bounds)
    }
}

/// Matches a comparison of the times of both sides. The flags are those of [`Operation::Compare`].
fn compared_times(
    condition: &Expression,
    join: &Relation,
    time: Role,
) -> Option<(ShiftedTime, ShiftedTime, [bool; 3])> {
    let Node::Call(Operation::Compare(holds_if), args) = &condition.node else { return None };
    let (a, b) = (shifted_time(&args[0], join, time)?, shifted_time(&args[1], join, time)?);
    (a.side != b.side).then_some((a, b, *holds_if))
}

/// Matches a column with the role `time`, alone or plus or minus a literal.
fn shifted_time(expr: &Expression, join: &Relation, time: Role) -> Option<ShiftedTime> {
    let (at, offset) = match &expr.node {
        Node::Column(at) => (*at, 0),
        Node::Call(Operation::Arithmetic(sign @ (Arithmetic::Plus | Arithmetic::Minus)), args) => {
            let length = args[1].int_literal()?;
            (args[0].as_column()?, if *sign == Arithmetic::Plus { length } else { -length })
        }
        _ => return None,
    };
    let left_width = join.inputs[0].width();
    let (side, column) = if at < left_width { (0, at) } else { (1, at - left_width) };
    (join.inputs[side].columns[column].role == time).then_some(ShiftedTime { side, column, offset })
}

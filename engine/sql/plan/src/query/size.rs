//! The limit on the size of a plan.

use stormglass_sql_functions::limits::{MAX_OPERATORS, MAX_PLAN_DEPTH};
use stormglass_sql_syntax::{SqlResult, TextRange, fail_at};

use crate::relation::Relation;

/// Refuses a plan that would take too much time or stack. Each use of a view is a copy of it.
pub(super) fn check_size(relation: &Relation, location: &TextRange) -> SqlResult {
    let (mut pending, mut operators) = (vec![(relation, 1)], 0);
    while let Some((relation, depth)) = pending.pop() {
        operators += 1;
        let excess = if operators > MAX_OPERATORS {
            format!("{MAX_OPERATORS} operators")
        } else if depth > MAX_PLAN_DEPTH {
            format!("{MAX_PLAN_DEPTH} operators in a row")
        } else {
            pending.extend(relation.inputs.iter().map(|input| (input, depth + 1)));
            continue;
        };
        let message = format!("this query has more than {excess}, including its views");
        return fail_at(location, message, "split it into several jobs");
    }
    Ok(())
}

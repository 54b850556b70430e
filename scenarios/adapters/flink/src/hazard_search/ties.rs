//! Classifies ties in an `ORDER BY`: a tie for a top-N rank, or one that decides which version of a
//! key is kept; and a tie that the query causes, or one that needs duplicates in the input.
//!
//! An `OpenPart` is a part of a result that the query does not determine, such as the choice
//! between tied rows.

use stormglass_flink_rules::copied_keys;
use stormglass_reference_sql::batch_result::{OpenCause, OpenPart};
use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::expression::Node;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::Script;
use stormglass_sql_plan::relation::{Operator, Relation};

/// Whether a part of a result is nondeterministic because of a tie for a rank. False if unsure.
pub(super) fn is_rank_tie(query: &Relation, part: &OpenPart) -> bool {
    // A view can be the top-N of one reader and the deduplication of another.
    part.cause == OpenCause::Tie
        && query.any(&|relation| sorts_at(relation, part))
        && !query.any(&|relation| sorts_at(relation, part) && !ranks_places(relation))
}

/// Whether a part is nondeterministic because of a tie on sort keys that are copied unchanged from
/// the source tables.
pub(super) fn needs_duplicates(query: &Relation, part: &OpenPart, script: &Script) -> bool {
    let is_caused_by_query = |relation: &Relation| {
        let columns = relation.operator.sort_columns();
        sorts_at(relation, part) && copied_keys(&relation.inputs[0], &columns, script).is_empty()
    };
    part.cause == OpenCause::Tie
        && query.any(&|relation| sorts_at(relation, part))
        && !query.any(&is_caused_by_query)
        && !is_rank_tie(query, part)
}

/// Whether an operator can have the `ORDER BY` of a part. The location of a `LIMIT` is its query.
fn sorts_at(relation: &Relation, part: &OpenPart) -> bool {
    match &relation.operator {
        Operator::Rank { location, .. } | Operator::Over { location, .. } => {
            location.contains(&part.location.start)
        }
        operator => matches!(operator, Operator::Match(..)),
    }
}

/// Whether a `Rank` operator is a real ranking and not a deduplication: it keeps several rows, has
/// no key besides its window, or sorts by a score.
fn ranks_places(relation: &Relation) -> bool {
    let Operator::Rank { partition, order, to, .. } = &relation.operator else { return false };
    let (input, Some(first)) = (&relation.inputs[0], order.first()) else { return false };
    let is_window_bound =
        |column: &usize| matches!(input.columns[*column].role, Role::WindowStart | Role::WindowEnd);
    // Without PARTITION BY, the planner appends a constant key.
    let is_global = matches!(&input.operator, Operator::Step(Step::Extend(keys))
        if partition[..] == [input.width() - 1]
            && keys.last().is_some_and(|key| matches!(key.node, Node::Literal(_))));
    *to > 1 || is_global || partition.iter().all(is_window_bound) || is_score(input, first.column)
}

/// Whether a column is the count, sum or average of a group.
fn is_score(relation: &Relation, column: usize) -> bool {
    let is_input_score =
        |index: usize| index < relation.inputs[0].width() && is_score(&relation.inputs[0], index);
    match &relation.operator {
        Operator::Group { keys, calls, .. } => {
            column.checked_sub(keys.len()).and_then(|index| calls.get(index)).is_some_and(|call| {
                matches!(call.function, Aggregate::Count | Aggregate::Sum | Aggregate::Average)
            })
        }
        Operator::Step(Step::Project(columns)) => {
            columns[column].as_column().is_some_and(is_input_score)
        }
        Operator::Step(Step::Filter(_) | Step::Extend(_)) => is_input_score(column),
        _ => false,
    }
}

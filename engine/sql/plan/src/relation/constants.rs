//! Computes the relations that read no table, such as `VALUES`, while the query is planned.

use std::collections::BTreeMap;

use stormglass_api::value::Value;
use stormglass_sql_functions::aggregate::{Accumulators, Aggregate, AggregateCall};
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::over::Frame;
use stormglass_sql_operators::sort::{Order, compare_rows};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::stateless::chain::Chain;

use super::{Operator, Relation};

type Row = Vec<Value>;

/// Returns the rows of a relation that reads no table, no clock and no random numbers. Returns
/// `None` for any other relation, or if an expression fails.
pub(crate) fn constant_rows(relation: &Relation) -> Option<Vec<Row>> {
    let is_variable = |part: &Relation| match &part.operator {
        Operator::Table(_) => true,
        Operator::Step(step) => !step.is_deterministic(),
        Operator::Join { on, .. } => !on.iter().all(Expression::is_deterministic),
        Operator::Group { calls, .. } | Operator::Over { calls, .. } => {
            let mut read = calls.iter().flat_map(AggregateCall::expressions);
            !read.all(Expression::is_deterministic)
        }
        _ => false,
    };
    if relation.any(&is_variable) { None } else { evaluate(relation) }
}

fn evaluate(relation: &Relation) -> Option<Vec<Row>> {
    let inputs = relation.inputs.iter().map(evaluate).collect::<Option<Vec<_>>>()?;
    match &relation.operator {
        Operator::Values(rows) => Some(rows.to_vec()),
        Operator::Step(step) => apply(step, &inputs[0]),
        Operator::Union => Some(inputs.concat()),
        Operator::Sort(order) => Some(sorted(&inputs[0], order)),
        Operator::Join { join_type, on, as_of: None, .. } => {
            join(relation, *join_type, on, &inputs[0], &inputs[1])
        }
        Operator::Group { keys, calls, .. } => {
            let groups = partitioned(&inputs[0], keys).into_iter();
            groups.map(|(key, rows)| Some([key, aggregate(calls, &rows)?].concat())).collect()
        }
        Operator::Rank { partition, order, from, to, .. } => {
            let partitions = partitioned(&inputs[0], partition).into_values();
            let numbered = partitions.flat_map(|rows| (1..).zip(sorted(&rows, order)));
            let in_range = numbered.filter(|(number, _)| (*from..=*to).contains(number));
            Some(in_range.map(|(number, row)| [row, vec![number.into()]].concat()).collect())
        }
        Operator::Over { partition, order, calls, frame, .. } => {
            let partitions = partitioned(&inputs[0], partition).into_values();
            let results = partitions.map(|rows| over(&sorted(&rows, order), order, calls, *frame));
            Some(results.collect::<Option<Vec<_>>>()?.concat())
        }
        // The other operators need a time attribute.
        _ => None,
    }
}

fn apply(step: &Step, rows: &[Row]) -> Option<Vec<Row>> {
    let Some(first) = rows.first() else { return Some(Vec::new()) };
    let mut chain = Chain::new(first.len(), vec![step.clone()]);
    let results = rows.iter().map(|row| chain.rows(row, &FixedEnvironment).ok());
    Some(results.collect::<Option<Vec<_>>>()?.concat())
}

fn sorted(rows: &[Row], order: &[Order]) -> Vec<Row> {
    let mut rows = rows.to_vec();
    rows.sort_by(|a, b| compare_rows(order, a, b));
    rows
}

fn partitioned(rows: &[Row], keys: &[usize]) -> BTreeMap<Row, Vec<Row>> {
    let mut partitions = BTreeMap::<Row, Vec<Row>>::new();
    for row in rows {
        let key = keys.iter().map(|at| row[*at].clone()).collect();
        partitions.entry(key).or_default().push(row.clone());
    }
    partitions
}

fn aggregate(calls: &[AggregateCall], rows: &[Row]) -> Option<Row> {
    let accumulators = Accumulators { calls: calls.into(), has_retractions: false };
    let mut states = accumulators.initial_states();
    rows.iter().try_for_each(|row| accumulators.update(&mut states, row, true)).ok()?;
    Some(accumulators.results(&states))
}

fn join(
    relation: &Relation,
    join_type: JoinType,
    on: &[Expression],
    left: &[Row],
    right: &[Row],
) -> Option<Vec<Row>> {
    let look_up = |rows: &[Row], join_type| {
        let (on, width) = (Expression::conjunction(on.to_vec()), relation.inputs[1].width());
        apply(&Step::LookUp { rows: rows.into(), on, join_type, width }, left)
    };
    let mut joined = look_up(right, join_type)?;
    // The look-up step emits only for left rows, so unmatched right rows are padded here.
    if join_type.keeps_right() {
        for row in right {
            if look_up(std::slice::from_ref(row), JoinType::Semi)?.is_empty() {
                joined.push([&vec![Value::Null; relation.inputs[0].width()], &row[..]].concat());
            }
        }
    }
    Some(joined)
}

/// Appends the results of an `OVER` to the sorted rows of one partition.
fn over(rows: &[Row], order: &[Order], calls: &[AggregateCall], frame: Frame) -> Option<Vec<Row>> {
    let time = |row: &Row| order.first().and_then(|by| row[by.column].as_int());
    let mut output = Vec::new();
    // Peers are rows that tie in the order. They share their rank, and a `RANGE` frame includes all
    // of them.
    for (dense_rank, peers) in (1..).zip(rows.chunk_by(|a, b| compare_rows(order, a, b).is_eq())) {
        let first_peer = output.len();
        for (at, row) in (first_peer..).zip(peers) {
            let start = match frame.preceding {
                None => 0,
                Some(count) if frame.by_rows => at.saturating_sub(count as usize),
                Some(range) => {
                    let earliest = time(row).map(|time| time.saturating_sub(range));
                    rows.partition_point(|other| time(other) < earliest)
                }
            };
            let end = if frame.by_rows { at + 1 } else { first_peer + peers.len() };
            let mut extended = row.clone();
            for (call, result) in calls.iter().zip(aggregate(calls, &rows[start..end])?) {
                extended.push(match call.function {
                    Aggregate::RowNumber => Value::Int(at as i64 + 1),
                    Aggregate::Rank => Value::Int(first_peer as i64 + 1),
                    Aggregate::DenseRank => Value::Int(dense_rank),
                    Aggregate::Lag(offset) if offset > at => call.lag_default(&rows[at]).ok()?,
                    Aggregate::Lag(offset) => call.args[0].eval(&rows[at - offset]).ok()?,
                    _ => result,
                });
            }
            output.push(extended);
        }
    }
    Some(output)
}

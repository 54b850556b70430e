//! Follows the values of the clock and of random numbers through a query.

use crate::aggregate::AggregateCall;
use crate::catalog::Table;
use crate::expression::Expression;
use crate::relation::{Operator, Order, Relation, Step};
use crate::upsert_keys::{ColumnSet, columns_read, projection};

/// The effect of the clock and of random numbers on one operator.
pub(crate) struct Instability {
    /// The output columns that have other values in each run.
    pub(crate) columns: ColumnSet,
    /// Whether such values decide which rows the operator emits.
    pub(crate) decides: bool,
}

fn is_unstable(expression: &Expression, unstable: &ColumnSet) -> bool {
    !expression.is_deterministic() || !columns_read(expression).is_disjoint(unstable)
}

/// Returns the computed columns of a table that have other values in each run.
pub(crate) fn unstable_columns(table: &Table) -> ColumnSet {
    let mut columns = ColumnSet::new();
    for (at, computed) in table.computed.iter().enumerate() {
        if computed.as_ref().is_some_and(|expr| is_unstable(expr, &columns)) {
            columns.insert(at);
        }
    }
    columns
}

impl Instability {
    /// Analyzes a relation. `of_table` returns the unstable columns of a table.
    pub(crate) fn of(relation: &Relation, of_table: &dyn Fn(usize) -> ColumnSet) -> Instability {
        let (mut input, mut width) = (ColumnSet::new(), 0);
        for side in &relation.inputs {
            input.extend(Instability::of(side, of_table).columns.iter().map(|at| at + width));
            width += if matches!(relation.operator, Operator::Union) { 0 } else { side.width() };
        }
        let reads = |expression: &Expression| is_unstable(expression, &input);
        let has = |columns: &[usize]| columns.iter().any(|at| input.contains(at));
        let sorts = |order: &[Order]| order.iter().any(|by| input.contains(&by.column));
        let results = |first: usize, calls: &[AggregateCall]| -> ColumnSet {
            let is_hit = |call: &AggregateCall| call.args.iter().chain(&call.filter).any(reads);
            (first..).zip(calls).filter(|(_, call)| is_hit(call)).map(|(at, _)| at).collect()
        };
        let columns = match (&relation.operator, projection(relation)) {
            (_, Some(row)) => (0..row.len()).filter(|at| reads(&row[*at])).collect(),
            (Operator::Table(at), _) => of_table(*at),
            (Operator::Group { keys, calls, .. }, _) => results(keys.len(), calls),
            (Operator::Over { calls, .. }, _) => &input | &results(width, calls),
            _ => input.range(..relation.width()).copied().collect(),
        };
        let decides = match &relation.operator {
            Operator::Step(Step::Filter(expr) | Step::Repeat(expr)) => reads(expr),
            Operator::Step(Step::LookUp { on, .. }) => on.iter().any(reads),
            Operator::Step(Step::Unnest(unnest)) => {
                reads(&unnest.collection) || unnest.on.iter().any(reads)
            }
            Operator::Step(Step::Windows(time, _)) => has(&[*time]),
            Operator::Join { on, as_of, .. } => {
                let times = as_of.as_ref().map(|as_of| as_of.times);
                let left = relation.inputs[0].width();
                on.iter().any(reads) || times.is_some_and(|[a, b]| has(&[a, left + b]))
            }
            Operator::LookupJoin { on, .. } => on.iter().any(reads),
            Operator::Group { keys, .. } => has(keys),
            Operator::Over { partition, order, .. } | Operator::Rank { partition, order, .. } => {
                has(partition) || sorts(order)
            }
            Operator::Sort(order) => sorts(order),
            Operator::Sessions { partition, time, .. } => has(partition) || has(&[*time]),
            Operator::Match(_) => !input.is_empty(),
            _ => false,
        };
        Instability { columns, decides }
    }
}

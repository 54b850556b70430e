//! Follows the values of the clock and of random numbers through a query.

use stormglass_sql::relation::determinism::is_unstable;
use stormglass_sql::relation::upsert_keys::{ColumnSet, projection};
use stormglass_sql::relation::{Operator, Relation};
use stormglass_sql_functions::aggregate::AggregateCall;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::sort::Order;
use stormglass_sql_operators::stateless::Step;

/// The effect of the clock and of random numbers on one operator.
pub struct Instability {
    /// The output columns that have other values in each run.
    pub columns: ColumnSet,
    /// Whether such values decide which rows the operator emits.
    pub decides: bool,
}

impl Instability {
    /// Analyzes a relation. `of_table` returns the unstable columns of a table.
    pub fn of(relation: &Relation, of_table: &dyn Fn(usize) -> ColumnSet) -> Instability {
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

//! Global aggregates (*totals*), which have no keys. In batch mode they emit a row even for an
//! empty input.
//!
//! A placeholder row, which no call counts, creates the group. The group is emitted only at the end
//! of the input, because an early count of 0 or a null sum could fail the job.

use stormglass_api::value::Value;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;

use super::{Operator, Relation};

impl Relation {
    pub(crate) fn has_totals(&self) -> bool {
        matches!(&self.operator, Operator::Group { total_keys, .. } if !total_keys.is_empty())
    }
}

/// Adds a placeholder to the input of each total in the tree.
pub(crate) fn add_placeholders(relation: &mut Relation) {
    relation.inputs.iter_mut().for_each(add_placeholders);
    let Operator::Group { keys, calls, total_keys, .. } = &mut relation.operator else { return };
    let Some(input) = relation.inputs.pop_if(|_| !total_keys.is_empty()) else { return };
    // An extra column is true for real rows and false for placeholders. Each call filters by it.
    let is_real = Expression::column(input.width(), SqlType::Boolean);
    for call in calls {
        let conditions = std::iter::once(is_real.clone()).chain(call.filter.take());
        call.filter = Expression::conjunction(conditions.collect());
    }
    let input = input.extend(vec![Expression::literal(true, SqlType::Boolean)]);
    let placeholder = |key: &Vec<Value>| {
        let mut row = vec![Value::Null; input.width() - 1];
        keys.iter().zip(key).for_each(|(column, value)| row[*column] = value.clone());
        row.push(false.into());
        row
    };
    let operator = Operator::Values(total_keys.iter().map(placeholder).collect());
    let columns = input.columns.clone();
    let placeholders = Relation { operator, inputs: Vec::new(), columns: columns.clone() };
    let inputs = vec![input, placeholders];
    relation.inputs.push(Relation { operator: Operator::Union, inputs, columns });
}

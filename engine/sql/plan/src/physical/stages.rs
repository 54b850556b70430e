//! Names the columns that each component emits, for `stormglass explain`.

use stormglass_api::topology::HIDDEN_FIELD;
use stormglass_api::value::Value;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::cast::format_value;
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::expression::Node;
use stormglass_sql_operators::bolt::decode_kind;
use stormglass_sql_operators::stateless::Step;

use crate::relation::{Operator, Relation};

/// The rows that a component emits.
#[derive(Clone, Debug)]
pub struct Stage {
    pub component: String,
    columns: Vec<Column>,
    /// For each column: whether it is not part of the query, such as an unread column of a table.
    hidden: Vec<bool>,
    /// Whether the values are formatted for a sink.
    is_formatted: bool,
}

impl Stage {
    /// Returns the stage of a relation with the steps that the planner has added, unless their
    /// columns are unknown.
    pub fn new(
        component: &str,
        relation: &Relation,
        steps: &[Step],
        tables: &[Table],
    ) -> Option<Stage> {
        let (mut relation, mut is_formatted) = (relation.clone(), false);
        for step in steps {
            let mut columns = relation.columns.clone();
            match step {
                Step::Extend(more) => {
                    columns.extend(more.iter().map(|expr| Column::new("", expr.ty)))
                }
                Step::Format(shown, _) => {
                    columns.truncate(shown.len());
                    is_formatted = true;
                }
                Step::DropUpdateBefore => continue,
                Step::Filter(_) | Step::Enforce(_) => {}
                _ => return None,
            }
            relation = relation.step(step.clone(), columns);
        }
        let hidden = if is_formatted { Vec::new() } else { hidden_columns(&relation, tables) };
        Some(Stage {
            component: component.to_string(),
            hidden,
            columns: relation.columns,
            is_formatted,
        })
    }

    /// Returns the name and the formatted value of a field. The first is the kind of the change.
    pub fn label(&self, field: usize, value: &Value) -> Option<(&str, Value)> {
        let Some(index) = field.checked_sub(1) else { return Some(label_kind(value)) };
        let (column, mut value) = (self.columns.get(index)?, value.clone());
        if !self.is_formatted {
            format_value(&mut value, column.ty);
        }
        Some((
            if self.hidden.get(index) == Some(&true) { HIDDEN_FIELD } else { &column.name },
            value,
        ))
    }
}

pub fn label_kind(value: &Value) -> (&'static str, Value) {
    ("change", value.as_int().map_or_else(|| value.clone(), |_| decode_kind(value).name().into()))
}

/// Returns for each column of a relation whether to hide it: an unread column of a table, or a
/// constant that the planner has appended.
fn hidden_columns(relation: &Relation, tables: &[Table]) -> Vec<bool> {
    let inputs =
        || Vec::from_iter(relation.inputs.iter().flat_map(|input| hidden_columns(input, tables)));
    let mut hidden = match &relation.operator {
        Operator::Table(index) => tables[*index].used.iter().map(|is_used| !is_used).collect(),
        Operator::Step(Step::Project(exprs)) => {
            let input = inputs();
            exprs.iter().map(|expr| expr.as_column().is_some_and(|index| input[index])).collect()
        }
        // The planner appends a literal as a constant key, to send all rows to one task.
        Operator::Step(Step::Extend(more)) => inputs()
            .into_iter()
            .chain(more.iter().map(|expr| matches!(expr.node, Node::Literal(_))))
            .collect(),
        Operator::Step(_)
        | Operator::Join { .. }
        | Operator::Over { .. }
        | Operator::Rank { .. }
        | Operator::Sort(_) => inputs(),
        _ => Vec::new(),
    };
    hidden.resize(relation.width(), false);
    hidden
}

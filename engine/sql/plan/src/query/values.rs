//! Plans the `VALUES` clause.

use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{Expr, SqlResult, error_at, fail_at};

use crate::binder::Scope;
use crate::relation::{Operator, Relation};

pub(super) fn plan_values(rows: &[Vec<Expr>]) -> SqlResult<Relation> {
    let mut bound: Vec<Vec<Expression>> = Vec::new();
    for row in rows {
        bound.push(Scope::default().binder().bind_all(row)?);
        if row.len() != rows[0].len() {
            let help = "give each row the same number of values";
            return fail_at(&row[0].location, "this row has a different number of values", help);
        }
    }
    let mut columns = Vec::new();
    for index in 0..rows[0].len() {
        let mut ty = SqlType::Null;
        for (row, values) in rows.iter().zip(&bound) {
            ty = ty.operand_type(values[index].ty).ok_or_else(|| {
                let message = format!("{ty} and {} have no common type", values[index].ty);
                error_at(&row[index].location, message, "use CAST(... AS ...)")
            })?;
        }
        columns.push(Column::new(format!("EXPR${index}"), ty));
    }
    let typed = |values: &[Expression]| -> Vec<Expression> {
        values.iter().zip(&columns).map(|(value, column)| value.clone().cast(column.ty)).collect()
    };
    // Values that depend on the session or the clock are not known yet: each row is a projection.
    if bound.iter().flatten().any(|value| value.as_literal().is_none()) {
        let project = |values: &Vec<_>| {
            Relation::one_row().step(Step::Project(typed(values)), columns.clone())
        };
        let inputs = bound.iter().map(project).collect();
        return Ok(Relation { operator: Operator::Union, inputs, columns });
    }
    let mut literal_rows = Vec::new();
    for (row, values) in rows.iter().zip(&bound) {
        let values: Result<Vec<_>, _> = typed(values).iter().map(|value| value.eval(&[])).collect();
        let help = "write values that fit their column";
        literal_rows.push(values.map_err(|error| error_at(&row[0].location, error.0, help))?);
    }
    Ok(Relation { operator: Operator::Values(literal_rows.into()), inputs: Vec::new(), columns })
}

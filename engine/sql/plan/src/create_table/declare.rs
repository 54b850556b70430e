//! Turns `CREATE TABLE` into a table: columns, key and watermark.

use std::sync::Arc;

use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ColumnOrigin, TableDescription};
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::datetime::MAX_DELAY_MS;
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::{Arithmetic, SqlType};
use stormglass_sql_syntax::{
    ColumnDef, CreateTable, Expr, Ident, SqlResult, fail_at, or_use_flink,
};

use super::connector::{self, Declaration};
use crate::binder::Scope;
use crate::settings::ScriptNote;

/// Declares the columns, the key and the watermark. [`connect_table`] reads the options.
pub fn declare_table(definition: &CreateTable, declaration: Declaration<'_>) -> SqlResult<Table> {
    let (columns, computed) = declare_columns(definition)?;
    let mut table = Table::with_columns(declaration.name, columns);
    let mut description = TableDescription::plain(declaration.name, &table.columns);
    let indices = |names: &[Ident]| {
        names.iter().map(|name| column_index(&table.columns, name)).collect::<Result<Vec<_>, _>>()
    };
    description.partitioned_by = indices(&definition.partitioned_by)?;
    (table.key, table.not_null) = (indices(&definition.key)?, indices(&definition.not_null)?);
    table.computed = computed;
    for (index, (_, column_def)) in definition.columns.iter().enumerate() {
        let column = &mut description.columns[index];
        column.is_not_null = table.key.contains(&index) || table.not_null.contains(&index);
        column.origin = match column_def {
            ColumnDef::Type(_) => ColumnOrigin::Physical,
            ColumnDef::Computed(_) => ColumnOrigin::Computed,
            ColumnDef::Metadata { key, is_virtual, .. } => {
                ColumnOrigin::Metadata { key: key.clone(), is_virtual: *is_virtual }
            }
        };
    }
    if let Some((name, expr)) = &definition.watermark {
        declare_watermark(&mut table, name, expr)?;
        if expr.is_call_of("SOURCE_WATERMARK") {
            let text = format!("the latest `{}` replaces SOURCE_WATERMARK()", name.name);
            description.stubs.push(text);
        }
    }
    table.description = Arc::new(TableDescription {
        declared_name: definition.name.name.clone(),
        location: definition.name.location.clone(),
        key: table.key.clone(),
        watermark: table.watermark,
        options: definition.options.clone(),
        is_materialized: definition.freshness.is_some()
            && definition.options.iter().all(|option| option.key != "connector"),
        ..description
    });
    Ok(table)
}

/// Reads the connector and format options. Returns notes about ignored options and about stubs.
pub fn connect_table(
    table: &mut Table,
    declaration: Declaration<'_>,
) -> SqlResult<Vec<ScriptNote>> {
    let notes = connector::connect(Arc::make_mut(&mut table.description), declaration)?;
    table.mode = table.description.mode;
    table.idle_timeout = connector::idle_timeout(&table.description)?;
    // In a scenario, `None` stands for its default topic, `input`. Otherwise each table has a topic
    // with its own name.
    let topic = match declaration.scenario {
        Some(_) => table.description.option("topic").filter(|topic| *topic != "input"),
        None => Some(table.name.as_str()),
    };
    table.topic = topic.map(str::to_string);
    table.set_formats(declaration.session.settings.time_zone.as_deref().and_then(Zone::find))?;
    Ok(notes)
}

pub fn column_index(columns: &[Column], name: &Ident) -> SqlResult<usize> {
    name.position_in(columns.iter().map(|column| column.name.as_str()), "column")
}

fn declare_watermark(table: &mut Table, name: &Ident, expr: &Expr) -> SqlResult {
    let index = column_index(&table.columns, name)?;
    let delay = match expr.is_call_of("SOURCE_WATERMARK") {
        true => Some(0),
        false => watermark_delay(&bind_over_columns(expr, &table.columns)?, index),
    };
    let Some(delay) = delay else {
        let help = format!("write {0} or {0} - INTERVAL '5' SECOND", name.name);
        return fail_at(&expr.location, "this watermark is not supported", or_use_flink(&help));
    };
    if delay > MAX_DELAY_MS {
        let message = "this watermark delay is too long";
        return fail_at(&expr.location, message, "write at most 100 years");
    }
    let column = &mut table.columns[index];
    if !column.ty.is_timestamp() {
        let message = format!("`{}` is {}, not a TIMESTAMP(3)", column.name, column.ty);
        return fail_at(&name.location, message, "event time must be a TIMESTAMP(3)");
    }
    column.role = Role::Rowtime;
    table.watermark = Some((index, delay));
    Ok(())
}

/// Returns the columns, and the expression of each computed one. An expression can use all columns
/// except the computed ones after it.
fn declare_columns(definition: &CreateTable) -> SqlResult<(Vec<Column>, Vec<Option<Expression>>)> {
    let mut columns = Vec::new();
    for (index, (name, column_def)) in definition.columns.iter().enumerate() {
        if definition.columns[..index].iter().any(|(other, _)| other.name == name.name) {
            let message =
                format!("`{}` already has a column `{}`", definition.name.name, name.name);
            return fail_at(&name.location, message, "give it another name");
        }
        columns.push(match column_def {
            ColumnDef::Type(ty) | ColumnDef::Metadata { ty, .. } => Column::new(&name.name, *ty),
            // An unnamed placeholder until the second pass, so that earlier expressions cannot
            // refer to it.
            ColumnDef::Computed(_) => Column::new("", SqlType::Null),
        });
    }
    let mut computed = vec![None; columns.len()];
    for (index, (name, column_def)) in definition.columns.iter().enumerate() {
        match column_def {
            ColumnDef::Computed(expr) if expr.is_call_of("PROCTIME") => {
                let column = Column::new(&name.name, SqlType::TimestampLtz(3));
                columns[index] = column.with_role(Role::Proctime);
                computed[index] = Some(Expression::null(SqlType::Null));
            }
            ColumnDef::Computed(expr) => {
                let mut bound = bind_over_columns(expr, &columns)?;
                // A `WATERMARK` on the column determines the result type of a user-defined
                // function.
                if definition.watermark.as_ref().is_some_and(|(time, _)| time.name == name.name) {
                    bound = bound.typed_if_null(SqlType::Timestamp(3));
                }
                columns[index] = Column::new(&name.name, bound.ty);
                computed[index] = Some(bound);
            }
            _ => {}
        }
    }
    Ok((columns, computed))
}

/// Returns the watermark delay in milliseconds, or `None` unless the expression is the column
/// `time`, optionally minus an interval.
fn watermark_delay(watermark: &Expression, time: usize) -> Option<i64> {
    match &watermark.node {
        Node::Column(at) if *at == time => Some(0),
        Node::Call(Operation::Arithmetic(sign), args) if args[0].as_column() == Some(time) => {
            let length = args[1].int_literal().filter(|_| args[1].ty != SqlType::Months)?;
            let behind = if *sign == Arithmetic::Minus { length } else { length.checked_neg()? };
            (behind >= 0).then_some(behind)
        }
        _ => None,
    }
}

pub fn bind_over_columns(expr: &Expr, columns: &[Column]) -> SqlResult<Expression> {
    Scope::new(columns, None).binder().bind_expr(expr)
}

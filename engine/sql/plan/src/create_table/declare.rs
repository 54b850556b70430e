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
    for (at, (_, column_def)) in definition.columns.iter().enumerate() {
        let column = &mut description.columns[at];
        column.is_not_null = table.key.contains(&at) || table.not_null.contains(&at);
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
            let text = format!("the latest `{}` stands in for SOURCE_WATERMARK()", name.name);
            description.stand_ins.push(text);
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

/// Reads the options of the connector and the formats. Returns notes on those that are passed
/// over, and on stand-ins.
pub fn connect_table(
    table: &mut Table,
    declaration: Declaration<'_>,
) -> SqlResult<Vec<ScriptNote>> {
    let notes = connector::connect(Arc::make_mut(&mut table.description), declaration)?;
    table.mode = table.description.mode;
    table.idle_timeout = connector::idle_timeout(&table.description)?;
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
    let at = column_index(&table.columns, name)?;
    let delay = match expr.is_call_of("SOURCE_WATERMARK") {
        true => Some(0),
        false => watermark_delay(&bind_over_columns(expr, &table.columns)?, at),
    };
    let Some(delay) = delay else {
        let help = format!("write {0} or {0} - INTERVAL '5' SECOND", name.name);
        return fail_at(&expr.location, "this watermark is not supported", or_use_flink(&help));
    };
    if delay > MAX_DELAY_MS {
        let message = "this watermark is too far behind its time";
        return fail_at(&expr.location, message, "write at most 100 years");
    }
    let column = &mut table.columns[at];
    if !column.ty.is_timestamp() {
        let message = format!("`{}` is {}, not a TIMESTAMP(3)", column.name, column.ty);
        return fail_at(&name.location, message, "event time is a TIMESTAMP(3)");
    }
    column.role = Role::Rowtime;
    table.watermark = Some((at, delay));
    Ok(())
}

/// Returns the columns, and the expression of each computed one. An expression can use all columns
/// except the computed ones after it.
fn declare_columns(definition: &CreateTable) -> SqlResult<(Vec<Column>, Vec<Option<Expression>>)> {
    let mut columns = Vec::new();
    for (at, (name, column_def)) in definition.columns.iter().enumerate() {
        if definition.columns[..at].iter().any(|(other, _)| other.name == name.name) {
            let message =
                format!("`{}` has a column `{}` already", definition.name.name, name.name);
            return fail_at(&name.location, message, "give it another name");
        }
        columns.push(match column_def {
            ColumnDef::Type(ty) | ColumnDef::Metadata { ty, .. } => Column::new(&name.name, *ty),
            ColumnDef::Computed(_) => Column::new("", SqlType::Null),
        });
    }
    let mut computed = vec![None; columns.len()];
    for (at, (name, column_def)) in definition.columns.iter().enumerate() {
        match column_def {
            ColumnDef::Computed(expr) if expr.is_call_of("PROCTIME") => {
                let column = Column::new(&name.name, SqlType::TimestampLtz(3));
                columns[at] = column.with_role(Role::Proctime);
                computed[at] = Some(Expression::null(SqlType::Null));
            }
            ColumnDef::Computed(expr) => {
                let mut bound = bind_over_columns(expr, &columns)?;
                // A watermark tells the type of a user-defined function.
                if definition.watermark.as_ref().is_some_and(|(time, _)| time.name == name.name) {
                    bound = bound.typed_if_null(SqlType::Timestamp(3));
                }
                columns[at] = Column::new(&name.name, bound.ty);
                computed[at] = Some(bound);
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

//! Batch queries over static tables.

use stormglass_api::value::Value;
use stormglass_sim::settings::SettingsError;
use stormglass_sql::query::plan_static_query;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::types::{STRING, SqlType};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::error_at;

use crate::batch::{BatchEvalError, BatchEvaluator, Row, TableContents};

#[derive(Clone, Debug, PartialEq)]
pub struct StaticTable {
    pub name: String,
    pub columns: Vec<String>,
    /// Declared SQL types of the leading columns. Other types are inferred from the values.
    pub types: Vec<Option<String>>,
    /// The rows, each with a value for every column.
    pub rows: Vec<Vec<Value>>,
}

/// Returns the declared type of a column, or infers it from the values.
fn column_type(StaticTable { types, rows, .. }: &StaticTable, column: usize) -> SqlType {
    if let Some(declared) = types.get(column).and_then(|name| SqlType::parse(name.as_deref()?)) {
        return declared;
    }
    let value_type = |row: &Row| match &row[column] {
        Value::Null => SqlType::Null,
        Value::Bool(_) => SqlType::Boolean,
        Value::Int(_) => SqlType::BigInt,
        Value::Float(_) => SqlType::Double,
        _ => STRING,
    };
    let common = |a: SqlType, b: SqlType| a.common_type(b).unwrap_or(STRING);
    match rows.iter().map(value_type).reduce(common) {
        None | Some(SqlType::Null) => STRING,
        Some(ty) => ty,
    }
}

fn coerce_value(value: &Value, ty: SqlType) -> Value {
    match (value, ty) {
        (Value::Str(text), ty) if !ty.is_text() => {
            cast::parse(text.trim_end_matches('Z'), ty).unwrap_or(Value::Null)
        }
        (Value::Null | Value::Str(_), _) => value.clone(),
        (Value::Int(number), SqlType::Double) => Value::Float(*number as f64),
        (value, STRING) => Value::from(value.to_string()),
        (value, _) => value.clone(),
    }
}

/// Runs a query over static tables. The result values are formatted for display.
///
/// ```
/// use stormglass_sql_reference::{StaticTable, select};
/// let rows = vec![vec!["a".into(), 2.into()], vec!["b".into(), 5.into()]];
/// let columns = vec!["word".into(), "n".into()];
/// let counts = StaticTable { name: "counts".into(), columns, types: Vec::new(), rows };
/// let found = select(&[counts], "SELECT word FROM counts WHERE n > 2").unwrap();
/// assert_eq!(format!("{:?}", found.rows), r#"[["b"]]"#);
/// ```
///
/// # Errors
/// The first error, with its location in the query.
pub fn select(tables: &[StaticTable], query: &str) -> Result<StaticTable, SettingsError> {
    let (mut declared, mut contents) = (Vec::new(), Vec::new());
    for table in tables {
        let columns = table.columns.iter().enumerate();
        let columns: Vec<Column> =
            columns.map(|(at, name)| Column::new(name, column_type(table, at))).collect();
        let row = |row: &Row| {
            let values = row.iter().zip(&columns);
            values.map(|(value, column)| coerce_value(value, column.ty)).collect()
        };
        let rows = table.rows.iter().map(row).collect();
        contents.push(TableContents {
            rows,
            changes: Some(Vec::new()),
            ..TableContents::default()
        });
        declared.push(Table::with_columns(&table.name, columns));
    }
    let location = 0..query.len();
    let relation = plan_static_query(&declared, query)?;
    let columns: Vec<String> = relation.columns.iter().map(|column| column.name.clone()).collect();
    let output_fields =
        relation.columns.iter().map(|column| (column.name.clone(), column.ty)).collect();
    let types = relation.columns.iter().map(|column| Some(column.ty.to_string())).collect();
    let output_columns = relation.columns.clone();
    let relation = relation.step(Step::Format(output_fields, None), output_columns);
    let rows =
        BatchEvaluator { tables: &contents, ..BatchEvaluator::default() }.evaluate(&relation);
    let rows = rows.map_err(|why| match why {
        BatchEvalError::Error(error) => {
            error_at(&location, error.0, "use TRY_CAST, or leave such rows out")
        }
        _ => error_at(
            &location,
            "this query needs a stream",
            "write it as `topology.sql` of a scenario",
        ),
    })?;
    Ok(StaticTable { name: "result".into(), columns, types, rows })
}

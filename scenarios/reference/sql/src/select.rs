//! Batch queries over static tables.

use stormglass_api::ids::Partition;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sim::settings::SettingsError;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::types::{STRING, SqlType};
use stormglass_sql_plan::job::WrittenQuery;
use stormglass_sql_plan::query::plan_static_query;
use stormglass_sql_syntax::{fail_at, parse_query};

use crate::batch_result::{NoBatchResult, Row};
use crate::naive::static_batch_result;
use crate::table_input::{InputChange, TableInput};

#[derive(Clone, Debug, PartialEq)]
pub struct StaticTable {
    pub name: String,
    pub columns: Vec<String>,
    /// Declared SQL types of the leading columns. Other types are inferred from the values.
    pub types: Vec<Option<String>>,
    /// The rows, each with a value for every column.
    pub rows: Vec<Vec<Value>>,
}

impl StaticTable {
    /// Returns the type of each column that is declared or has a value, so that a table with only
    /// some of the rows can have the same.
    pub fn known_types(&self) -> Vec<Option<String>> {
        let known = |column: usize| match self.types.get(column) {
            Some(Some(declared)) => Some(declared.clone()),
            _ if self.rows.iter().all(|row| row[column] == Value::Null) => None,
            _ => Some(column_type(self, column).to_string()),
        };
        (0..self.columns.len()).map(known).collect()
    }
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
/// use stormglass_reference_sql::{StaticTable, select};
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
    let (mut declared, mut inputs) = (Vec::new(), Vec::new());
    for table in tables {
        let columns = table.columns.iter().enumerate();
        let columns: Vec<Column> =
            columns.map(|(at, name)| Column::new(name, column_type(table, at))).collect();
        let row = |row: &Row| {
            let values = row.iter().zip(&columns);
            values.map(|(value, column)| coerce_value(value, column.ty)).collect()
        };
        let insert =
            |row| InputChange { kind: RowKind::Insert, row, partition: Partition(0), step: None };
        inputs.push(TableInput {
            changes: table.rows.iter().map(row).map(insert).collect(),
            in_order: true,
            ..TableInput::default()
        });
        declared.push(Table::with_columns(&table.name, columns));
    }
    // The planner finds the errors of the query, and names its columns.
    let planned = plan_static_query(&declared, query)?.columns;
    let columns = planned.iter().map(|column| column.name.clone()).collect();
    let types = planned.iter().map(|column| Some(column.ty.to_string())).collect();
    let (sources, qualified) = Default::default();
    let written = WrittenQuery { query: parse_query(query)?, sources, qualified };
    let location = 0..query.len();
    match static_batch_result(&written, &declared, &inputs) {
        Ok(batch_result) if batch_result.is_exact() => {
            Ok(StaticTable { name: "result".into(), columns, types, rows: batch_result.rows() })
        }
        Ok(_) => fail_at(
            &location,
            "this query needs a stream",
            "write it as `topology.sql` of a scenario",
        ),
        Err(NoBatchResult::Fails(error)) => {
            fail_at(&location, error.0, "use TRY_CAST, or leave such rows out")
        }
        Err(NoBatchResult::Unsupported(error)) => Err(error),
    }
}

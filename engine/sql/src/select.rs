//! Queries over tables that do not change.

use std::collections::BTreeMap;

use stormglass_engine::api::value::Value;
use stormglass_sim::settings::Mistake;

use crate::cast;
use crate::catalog::{Mode, Table};
use crate::oracle::{Contents, Evaluation, NoResult, Row};
use crate::query::Planner;
use crate::relation::{Column, Step};
use crate::syntax::{self, Statement, mistake};
use crate::types::{STRING, SqlType};

/// Rows with names for their columns.
#[derive(Clone, Debug, PartialEq)]
pub struct GivenTable {
    /// Name.
    pub name: String,
    /// Names of the columns.
    pub columns: Vec<String>,
    /// SQL types of the first columns, where they are declared. Others follow from the values.
    pub types: Vec<Option<String>>,
    /// The rows, each with a value for every column.
    pub rows: Vec<Vec<Value>>,
}

/// The type of a column: the declared one, or the one that follows from its values.
fn ty(GivenTable { types, rows, .. }: &GivenTable, at: usize) -> SqlType {
    if let Some(declared) = types.get(at).and_then(|name| SqlType::parse(name.as_deref()?)) {
        return declared;
    }
    let one = |row: &Row| match &row[at] {
        Value::Null => SqlType::Null,
        Value::Bool(_) => SqlType::Boolean,
        Value::Int(_) => SqlType::BigInt,
        Value::Float(_) => SqlType::Double,
        _ => STRING,
    };
    let common = |a: SqlType, b: SqlType| a.common(b).unwrap_or(STRING);
    match rows.iter().map(one).reduce(common) {
        None | Some(SqlType::Null) => STRING,
        Some(ty) => ty,
    }
}

/// A value in the type of its column.
fn typed(value: &Value, ty: SqlType) -> Value {
    match (value, ty) {
        (Value::Str(text), ty) if !ty.is_text() => {
            cast::read(text.trim_end_matches('Z'), ty).unwrap_or(Value::Null)
        }
        (Value::Null | Value::Str(_), _) => value.clone(),
        (Value::Int(number), SqlType::Double) => Value::Float(*number as f64),
        (value, STRING) => Value::from(value.to_string()),
        (value, _) => value.clone(),
    }
}

/// The result of a query over these tables, with values as people read them.
///
/// ```
/// use stormglass_sql::{GivenTable, select};
/// let rows = vec![vec!["a".into(), 2.into()], vec!["b".into(), 5.into()]];
/// let columns = vec!["word".into(), "n".into()];
/// let counts = GivenTable { name: "counts".into(), columns, types: Vec::new(), rows };
/// let found = select(&[counts], "SELECT word FROM counts WHERE n > 2").unwrap();
/// assert_eq!(format!("{:?}", found.rows), r#"[["b"]]"#);
/// ```
///
/// # Errors
/// The first mistake, with its place in the query.
pub fn select(tables: &[GivenTable], query: &str) -> Result<GivenTable, Mistake> {
    let (mut declared, mut contents) = (Vec::new(), Vec::new());
    for table in tables {
        let columns = table.columns.iter().enumerate();
        let columns: Vec<Column> =
            columns.map(|(at, name)| Column::new(name, ty(table, at))).collect();
        let row = |row: &Row| {
            let values = row.iter().zip(&columns);
            values.map(|(value, column)| typed(value, column.ty)).collect()
        };
        let rows = table.rows.iter().map(row).collect();
        contents.push(Contents { rows, ..Contents::default() });
        declared.push(Table {
            name: table.name.clone(),
            needed: vec![true; columns.len()],
            computed: vec![None; columns.len()],
            columns,
            watermark: None,
            key: Vec::new(),
            not_null: Vec::new(),
            mode: Mode::Insert,
            topic: None,
            idle: None,
            shared: false,
        });
    }
    let all = 0..query.len();
    let Ok([Statement::Query(read)]) = <[Statement; 1]>::try_from(syntax::read(query)?) else {
        return Err(mistake(&all, "expected one query", "write SELECT ... FROM ..."));
    };
    let planner = Planner { tables: &declared, named: &BTreeMap::new(), ends: true };
    let relation = planner.query(&read)?;
    let columns: Vec<String> = relation.columns.iter().map(|column| column.name.clone()).collect();
    let shown = relation.columns.iter().map(|column| (column.name.clone(), column.ty)).collect();
    let types = relation.columns.iter().map(|column| Some(column.ty.to_string())).collect();
    let shown_columns = relation.columns.clone();
    let relation = relation.step(Step::Present(shown), shown_columns);
    let rows = Evaluation { tables: &contents, unordered: false, late: None }.rows(&relation);
    let rows = rows.map_err(|why| match why {
        NoResult::Error(error) => mistake(&all, error.0, "use TRY_CAST, or leave such rows out"),
        NoResult::Order(_) | NoResult::Stream => {
            mistake(&all, "this query needs a stream", "write it as `topology.sql` of a scenario")
        }
    })?;
    Ok(GivenTable { name: "result".into(), columns, types, rows })
}

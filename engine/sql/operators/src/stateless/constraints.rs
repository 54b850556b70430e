//! The constraints of a sink's columns, as Flink's `ConstraintEnforcer` checks them.

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::value::Value;
use stormglass_sql_formats::table::description::{ColumnDescription, TableDescription};
use stormglass_sql_functions::types::{STRING, SqlType};

#[derive(Clone, PartialEq, Debug)]
pub struct SinkConstraints {
    table: String,
    /// The written columns that have a constraint, each with its index in a row.
    pub columns: Vec<(usize, ColumnDescription)>,
    pub drops_nulls: bool,
    pub lengths: LengthEnforcer,
    /// Whether a column outside the primary key is `NOT NULL`. A delete then needs the whole row.
    pub needs_whole_rows: bool,
}

impl SinkConstraints {
    /// Returns `None` if the table has nothing to check.
    pub fn new(
        table: &TableDescription,
        lengths: LengthEnforcer,
        drops_nulls: bool,
    ) -> Option<Self> {
        let is_checked = |(_, column): &(usize, ColumnDescription)| {
            column.is_not_null
                || lengths != LengthEnforcer::Ignore && column.ty.is_text() && column.ty != STRING
        };
        let written = table.columns.iter().filter(|column| column.is_written()).cloned();
        let columns: Vec<_> = written.enumerate().filter(is_checked).collect();
        let mut declared = table.columns.iter().enumerate();
        (!columns.is_empty()).then(|| SinkConstraints {
            table: table.declared_name.clone(),
            columns,
            drops_nulls,
            lengths,
            needs_whole_rows: declared
                .any(|(index, column)| column.is_not_null && !table.key.contains(&index)),
        })
    }

    /// Checks a row, and trims or pads its strings. Returns false if the row is to be dropped.
    pub(crate) fn enforce(&self, row: &mut [Value]) -> Outcome<bool> {
        let table = &self.table;
        let is_missing = |(index, column): &&(usize, ColumnDescription)| {
            column.is_not_null && row[*index] == Value::Null
        };
        match self.columns.iter().find(is_missing) {
            Some(_) if self.drops_nulls => return Ok(false),
            Some((_, ColumnDescription { name, .. })) => {
                return Err(ComponentError(format!(
                    "`{name}` of `{table}` is NOT NULL, but a row has no value for it: filter such \
                     rows, or SET 'table.exec.sink.not-null-enforcer' = 'DROP'"
                )));
            }
            None if self.lengths == LengthEnforcer::Ignore => return Ok(true),
            None => {}
        }
        for (index, ColumnDescription { name, ty, .. }) in &self.columns {
            let (SqlType::Char(limit) | SqlType::Varchar(limit)) = *ty else { continue };
            let Some(text) = row[*index].as_str() else { continue };
            let (length, limit) = (text.chars().count(), limit as usize);
            if length == limit || length < limit && matches!(ty, SqlType::Varchar(_)) {
                continue;
            }
            if self.lengths == LengthEnforcer::Error {
                return Err(ComponentError(format!(
                    "`{name}` of `{table}` is {ty}, but a value has {length} characters: cast it, \
                     or SET 'table.exec.sink.type-length-enforcer' = 'TRIM_PAD'"
                )));
            }
            let fitted: String = text.chars().chain(std::iter::repeat(' ')).take(limit).collect();
            row[*index] = fitted.into();
        }
        Ok(true)
    }
}

/// Values of `table.exec.sink.type-length-enforcer`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LengthEnforcer {
    #[default]
    Ignore,
    TrimPad,
    Error,
}

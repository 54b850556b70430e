//! Finds the decimals of records that are too large for their columns. Flink's formats read such a
//! value as null, without an error.

use std::borrow::Cow;

use stormglass_api::component::{Outcome, Record};
use stormglass_api::value::Value;
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::types::SqlType;

use super::Table;
use crate::json::JsonFormat;
use crate::{FormatColumn, RowFormat};

/// A table, and a copy of it that reads doubles in place of its decimals.
#[derive(Debug)]
pub struct DecimalCheck<'a> {
    table: &'a Table,
    widened: Table,
}

impl<'a> DecimalCheck<'a> {
    /// Returns `None` if the job reads no decimal from the table's records.
    pub fn of(table: &'a Table) -> Option<Self> {
        let widened = table.with_doubles(|column| column.is_read);
        let key_columns = |table: &Table| table.parts.key.as_ref().map(|key| key.columns.clone());
        let has_decimals =
            widened.stored != table.stored || key_columns(&widened) != key_columns(table);
        has_decimals.then_some(DecimalCheck { table, widened })
    }

    /// Returns the first column that the job needs, and that loses its value in this record.
    pub fn overflow(&self, record: &Record) -> Option<&'a Column> {
        let mut rows = Vec::new();
        self.table.decode_stored(record, &mut rows).ok()?;
        let mut cells = rows.iter().flat_map(|(_, row)| row.iter().zip(&self.table.columns));
        if !cells.any(|(value, column)| can_lack_decimal(value, column.ty)) {
            return None;
        }
        let mut wide_rows = Vec::new();
        self.widened.decode_stored(record, &mut wide_rows).ok()?;
        let position = rows.iter().zip(&wide_rows).find_map(|((_, row), (_, wide_row))| {
            let is_needed = |at: usize| self.table.used[at] && !self.table.irrelevant.contains(&at);
            (0..row.len()).find(|at| is_needed(*at) && lacks_part(&row[*at], &wide_row[*at]))
        });
        Some(&self.table.columns[position?])
    }
}

impl Table {
    /// Returns a copy in whose records the selected columns have doubles in place of decimals.
    fn with_doubles(&self, selects: impl Fn(&FormatColumn) -> bool) -> Table {
        let mut widened = self.clone();
        let in_key = widened.parts.key.iter_mut().flat_map(|key| &mut key.columns);
        for column in widened.stored.iter_mut().chain(in_key).filter(|column| selects(column)) {
            column.ty = replace_decimals(column.ty);
        }
        widened
    }

    /// Puts the numbers of a JSON line that are too large for their decimals back into its `row`.
    /// Returns the table that can encode this row, as the producer of such a record does.
    pub(super) fn keep_overflows(
        &self,
        format: &JsonFormat,
        columns: &[FormatColumn],
        line: &str,
        row: &mut [Value],
    ) -> Outcome<Cow<'_, Table>> {
        if !row.iter().zip(columns).any(|(value, column)| can_lack_decimal(value, column.ty)) {
            return Ok(Cow::Borrowed(self));
        }
        let widen = |column: &FormatColumn| FormatColumn {
            ty: replace_decimals(column.ty),
            ..column.clone()
        };
        let mut wide_rows = Vec::new();
        format.decode_text(&Vec::from_iter(columns.iter().map(widen)), line, &mut wide_rows)?;
        let wide_row = wide_rows.into_iter().flat_map(|(_, row)| row);
        let mut overflowing = Vec::new();
        for ((value, wide), column) in row.iter_mut().zip(wide_row).zip(columns) {
            if lacks_part(value, &wide) {
                *value = wide;
                overflowing.push(&column.name);
            }
        }
        if overflowing.is_empty() {
            return Ok(Cow::Borrowed(self));
        }
        Ok(Cow::Owned(self.with_doubles(|column| overflowing.contains(&&column.name))))
    }
}

fn can_lack_decimal(value: &Value, ty: SqlType) -> bool {
    ty.is_nested() || *value == Value::Null && matches!(ty, SqlType::Decimal(..))
}

fn replace_decimals(ty: SqlType) -> SqlType {
    match ty {
        SqlType::Decimal(..) => SqlType::Double,
        SqlType::Array(element) => SqlType::array(replace_decimals(*element)),
        SqlType::Map(&(key, value)) => SqlType::map(key, replace_decimals(value)),
        SqlType::Row(row) => SqlType::row(
            row.fields.iter().map(|(name, field)| (name.clone(), replace_decimals(*field))),
        ),
        other => other,
    }
}

/// Whether `value` is null, or has a null, where `wide` has a number.
fn lacks_part(value: &Value, wide: &Value) -> bool {
    match (value, wide) {
        (_, Value::Null) => false,
        // For a decimal, that is a parse error.
        (_, Value::Float(number)) if !number.is_finite() => false,
        (Value::Null, _) => true,
        _ => value.items().iter().zip(wide.items()).any(|(item, wide)| lacks_part(item, wide)),
    }
}

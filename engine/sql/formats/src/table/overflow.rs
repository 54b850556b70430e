//! Finds the decimals of records that are too large for their columns. Flink's formats read such a
//! value as null, without an error.

use stormglass_api::component::Record;
use stormglass_api::value::Value;
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::types::SqlType;

use super::Table;

/// A table, and copies of it that read larger numbers in place of its decimals.
#[derive(Debug)]
pub struct DecimalCheck<'a> {
    table: &'a Table,
    for_text: Table,
    /// A binary format needs a decimal to find the next field.
    for_bytes: Table,
}

impl<'a> DecimalCheck<'a> {
    /// Returns `None` if the job reads no decimal from the values of the table's records.
    pub fn of(table: &'a Table) -> Option<Self> {
        let [for_text, for_bytes] = [SqlType::Double, SqlType::Decimal(38, 0)].map(|wide| {
            let mut widened = table.clone();
            for column in widened.stored.iter_mut().filter(|column| column.is_read) {
                column.ty = replace_decimals(column.ty, wide);
            }
            widened
        });
        (for_text.stored != table.stored).then_some(DecimalCheck { table, for_text, for_bytes })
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
        let widened = if record.text.is_empty() { &self.for_bytes } else { &self.for_text };
        widened.decode_stored(record, &mut wide_rows).ok()?;
        let position = rows.iter().zip(&wide_rows).find_map(|((_, row), (_, wide_row))| {
            let is_needed = |at: usize| self.table.used[at] && !self.table.irrelevant.contains(&at);
            (0..row.len()).find(|at| is_needed(*at) && lacks_part(&row[*at], &wide_row[*at]))
        });
        Some(&self.table.columns[position?])
    }
}

fn can_lack_decimal(value: &Value, ty: SqlType) -> bool {
    ty.is_nested() || *value == Value::Null && matches!(ty, SqlType::Decimal(..))
}

fn replace_decimals(ty: SqlType, wide: SqlType) -> SqlType {
    match ty {
        SqlType::Decimal(..) => wide,
        SqlType::Array(element) => SqlType::array(replace_decimals(*element, wide)),
        SqlType::Map(&(key, value)) => SqlType::map(key, replace_decimals(value, wide)),
        SqlType::Row(row) => SqlType::row(
            row.fields.iter().map(|(name, field)| (name.clone(), replace_decimals(*field, wide))),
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

//! Finds the decimals of records that are too large for their columns. Flink's formats read such a
//! value as null, without an error.

use stormglass_api::component::Record;
use stormglass_api::value::Value;
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::types::SqlType;

use super::Table;

/// A table, and a copy of it that reads each decimal with as many whole digits as possible.
#[derive(Debug)]
pub struct DecimalCheck<'a> {
    table: &'a Table,
    widened: Table,
}

impl<'a> DecimalCheck<'a> {
    /// Returns `None` if the job reads no decimal from the values of the table's records.
    pub fn of(table: &'a Table) -> Option<Self> {
        let mut widened = table.clone();
        for column in widened.stored.iter_mut().filter(|column| column.is_read) {
            column.ty = widen(column.ty);
        }
        (widened.stored != table.stored).then_some(DecimalCheck { table, widened })
    }

    /// Returns the first column that loses its value in a row of this record.
    pub fn overflow(&self, record: &Record) -> Option<&'a Column> {
        let mut rows = Vec::new();
        self.table.decode_stored(record, &mut rows).ok()?;
        let mut cells = rows.iter().flat_map(|(_, row)| row.iter().zip(&self.table.columns));
        let is_suspect = |(value, column): (&Value, &Column)| {
            column.ty.is_nested() || *value == Value::Null && widen(column.ty) != column.ty
        };
        if !cells.any(is_suspect) {
            return None;
        }
        let mut wide_rows = Vec::new();
        self.widened.decode_stored(record, &mut wide_rows).ok()?;
        let position = rows.iter().zip(&wide_rows).find_map(|((_, row), (_, wide_row))| {
            row.iter().zip(wide_row).position(|(value, wide)| lacks_part(value, wide))
        });
        Some(&self.table.columns[position?])
    }
}

fn widen(ty: SqlType) -> SqlType {
    match ty {
        SqlType::Decimal(..) => SqlType::Decimal(38, 0),
        SqlType::Array(element) => SqlType::array(widen(*element)),
        SqlType::Map(&(key, value)) => SqlType::map(key, widen(value)),
        SqlType::Row(row) => {
            SqlType::row(row.fields.iter().map(|(name, field)| (name.clone(), widen(*field))))
        }
        other => other,
    }
}

/// Whether `value` is null, or has a null, where `wide` has none.
fn lacks_part(value: &Value, wide: &Value) -> bool {
    let mut items = value.items().iter().zip(wide.items());
    *value == Value::Null && *wide != Value::Null
        || items.any(|(item, wide)| lacks_part(item, wide))
}

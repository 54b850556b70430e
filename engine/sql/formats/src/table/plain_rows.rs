//! Reads test rows that are written as plain JSON, whatever the format of their table.

use stormglass_api::component::{Outcome, Record};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::Instant;
use stormglass_sql_functions::types::SqlType;

use super::Table;
use super::description::{ChangelogMode, ColumnOrigin};
use super::record_parts::KIND_COLUMN;
use super::records::{TableCodec, kind_named};
use crate::json::{JsonFormat, all_fields, elements, find_fields};
use crate::text::TimestampStyle;
use crate::{FormatColumn, RowFormat, error};

/// Name of the field with the old row of an update.
const OLD_ROW: &str = "row_before";

impl TableCodec<'_> {
    /// Returns the JSON object with the physical columns of a record, if that inserts one row.
    pub fn plain_row(&self, record: &Record) -> Option<String> {
        let mut rows = Vec::new();
        self.0.decode_stored(record, &mut rows).ok()?;
        let [(kind, row)] = &rows[..] else { return None };
        let mut columns = Vec::new();
        let mut values = Vec::new();
        for (column, value) in self.0.description.columns.iter().zip(row) {
            if column.origin == ColumnOrigin::Physical {
                columns.push(FormatColumn::new(&column.name, column.ty));
                values.push(value.clone());
            }
        }
        JsonFormat::default().write_row(&columns, &values).ok().filter(|_| kind.adds())
    }

    /// Encodes a JSON object, which has one field per column, as a record in the table's formats.
    ///
    /// # Errors
    /// If a field is unknown or does not fit its column, or the table cannot have such a change.
    pub fn read_row(&self, arrival: Instant, json: &str) -> Outcome<Record> {
        let (table, name) = (self.0, &self.0.name);
        let row = table.parse_plain_row(json)?;
        let [kind, old] = find_fields(json, [KIND_COLUMN, OLD_ROW])?;
        let kind = kind.map(|kind| kind_named(&kind.trim_matches('"').into())).transpose()?;
        if table.mode == ChangelogMode::Insert
            && (old.is_some() || kind.is_some_and(|kind| kind != RowKind::Insert))
        {
            return error(format!("table `{name}` has only inserts, no updates or deletes"));
        }
        let record = match (kind, old) {
            (None | Some(RowKind::UpdateAfter), Some(old)) => {
                let old = table.parse_plain_row(old)?;
                let mut records = table.encode_update(Some(&old[..]), &row)?;
                if records.len() > 1 {
                    return error(format!("an update of `{name}` is two rows: -U and +U"));
                }
                records.remove(0)
            }
            (_, Some(_)) => return error(format!("only an update has `{OLD_ROW}`")),
            (Some(RowKind::UpdateBefore | RowKind::UpdateAfter), None)
                if table.format.has_changes() =>
            {
                return error(format!(
                    "an update of `{name}` is one event: write the new row, with the old one \
                     in `{OLD_ROW}`"
                ));
            }
            (kind, None) => table.encode(kind.unwrap_or(RowKind::Insert), &row)?,
        };
        Ok(record.arriving_at(arrival))
    }
}

impl Table {
    /// Returns a value for each declared column; null for those that are left out.
    fn parse_plain_row(&self, json: &str) -> Outcome<Vec<Value>> {
        let format = JsonFormat { timestamps: TimestampStyle::Any, ..JsonFormat::default() };
        for field in format.field_names(json.as_bytes()).unwrap_or_default() {
            if field != KIND_COLUMN && field != OLD_ROW {
                self.check_settable(&field)?;
            }
        }
        let columns = self.columns.iter().map(|column| FormatColumn::new(&column.name, column.ty));
        let row = format.parse_row(&Vec::from_iter(columns), json)?;
        for (name, value) in all_fields(json)? {
            if let Some(column) = self.columns.iter().find(|column| column.name == name) {
                check_exact(&name, value, column.ty)?;
            }
        }
        Ok(row)
    }

    /// Checks that a field names a column whose value a test row can set.
    fn check_settable(&self, field: &str) -> Outcome {
        let columns = &self.description.columns;
        let Some(position) = columns.iter().position(|column| column.name == field) else {
            let help = suggest(field, columns.iter().map(|column| column.name.as_str()), "columns");
            return error(format!("table `{}` has no column `{field}`: {help}", self.name));
        };
        if columns[position].origin == ColumnOrigin::Computed {
            return error(format!("`{field}` is a computed column: remove the field"));
        }
        if self
            .parts
            .metadata
            .iter()
            .any(|column| column.at == position && !column.is_from_producer())
        {
            return error(format!("`{field}` is metadata that the source sets: remove the field"));
        }
        Ok(())
    }
}

/// Rejects a value that Flink's JSON format would accept but round or truncate.
fn check_exact(path: &str, json: &str, ty: SqlType) -> Outcome {
    match ty {
        _ if json == "null" => Ok(()),
        SqlType::Array(element) => elements(json)?.enumerate().try_for_each(|(index, item)| {
            check_exact(&format!("{path}[{}]", index + 1), item, *element)
        }),
        SqlType::Map((_, item)) => all_fields(json)?
            .into_iter()
            .try_for_each(|(key, value)| check_exact(&format!("{path}[{key}]"), value, *item)),
        SqlType::Row(row) => all_fields(json)?.into_iter().try_for_each(|(field, value)| {
            let Some((_, ty)) = row.fields.iter().find(|(name, _)| *name == field) else {
                let names = row.fields.iter().map(|(name, _)| name.as_str());
                let help = suggest(&field, names, "fields");
                return error(format!("`{path}` has no field `{field}`: {help}"));
            };
            check_exact(&format!("{path}.{field}"), value, *ty)
        }),
        _ => match remedy_for_loss(json, ty) {
            Some(remedy) => error(format!("`{path}` is {ty}, and cannot hold {json}: {remedy}")),
            None => Ok(()),
        },
    }
}

/// Returns advice if a scalar value would lose information in this type.
fn remedy_for_loss(json: &str, ty: SqlType) -> Option<&'static str> {
    let text = json.trim_matches('"');
    let digits = fraction_digits(text);
    let is_null = || matches!(JsonFormat::default().parse_field(json, ty), Some(Value::Null));
    match ty {
        SqlType::Boolean if !matches!(text, "true" | "false") => Some("write true or false"),
        SqlType::Int | SqlType::BigInt if digits > 0 => Some("write a whole number"),
        SqlType::Decimal(_, scale) if digits > i64::from(scale) => Some("round it"),
        SqlType::Decimal(..) if is_null() => Some("write a smaller number, or widen the column"),
        SqlType::Time(_) | SqlType::Timestamp(_) | SqlType::TimestampLtz(_) if digits > 3 => {
            Some("round it to milliseconds, the resolution of the simulation")
        }
        _ => None,
    }
}

/// Counts the digits after the point of a number or a time, without trailing zeros.
fn fraction_digits(text: &str) -> i64 {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let fraction = mantissa.split_once('.').map_or("", |(_, fraction)| fraction);
    let digits = String::from_iter(fraction.chars().take_while(char::is_ascii_digit));
    digits.trim_end_matches('0').len() as i64 - i64::from(exponent.parse::<i32>().unwrap_or(0))
}

//! Flink's `json` format.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

use serde::Deserialize;
use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::value::RawValue;
use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::types::SqlType;

use crate::text::TimestampStyle;
use crate::{DecodedRows, FormatColumn, RowFormat, error, text, utf8};

/// Flink's `json` format: a record is an object, or an array of objects. A column is the field with
/// exactly its name; other fields are left out. Numbers and strings are converted to the column's
/// type. A tombstone and an empty record have no row.
///
/// As in `JsonParserRowDataDeserializationSchema` of Flink 2.3.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JsonFormat {
    /// Whether a missing field is an error. Otherwise it is null.
    pub fail_on_missing_field: bool,
    /// Whether a bad field becomes null, and a record that is not an object is skipped.
    pub ignore_parse_errors: bool,
    /// Whether timestamps are in SQL or ISO 8601 form (`json.timestamp-format.standard`).
    pub timestamps: TimestampStyle,
    /// Whether a decimal is written as `100.00` instead of `1E+2`.
    pub has_plain_decimals: bool,
    /// Whether a plain decimal is written without trailing zeros, as in Flink 1.20.
    pub trims_decimals: bool,
    /// Whether nulls are left out of the objects that are written.
    pub omits_nulls: bool,
    /// How to write a map entry whose key is null.
    pub null_keys: NullMapKeys,
    /// Whether the last of several fields with the same name always wins, as in Flink's tree
    /// decoder.
    pub reads_all_fields: bool,
}

/// How to write a map entry whose key is null (`json.map-null-key.mode`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum NullMapKeys {
    /// Fails to encode the row.
    #[default]
    Fail,
    /// Omits the entry.
    Drop,
    /// Uses this string as the key.
    Literal(String),
}

/// The name of a field, which is borrowed unless it has escapes.
#[derive(Deserialize)]
#[serde(transparent)]
struct FieldName<'a>(#[serde(borrow)] Cow<'a, str>);

/// Calls a function with the name and the JSON text of each field of an object.
/// Values are not converted, so that a decimal keeps all its digits.
struct FieldVisitor<F>(F);

impl<'de, F: FnMut(&str, &'de str)> Visitor<'de> for FieldVisitor<F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<(), A::Error> {
        while let Some(FieldName(name)) = map.next_key::<FieldName<'de>>()? {
            let value: &'de RawValue = map.next_value()?;
            (self.0)(&name, value.get());
        }
        Ok(())
    }
}

fn visit_fields<'a>(json: &'a str, visit: impl FnMut(&str, &'a str)) -> Outcome {
    serde_json::Deserializer::from_str(json).deserialize_map(FieldVisitor(visit)).map_err(malformed)
}

#[cold]
fn malformed(error: serde_json::Error) -> ComponentError {
    let reason = error.to_string().replace(" at line 1 column ", " at column ");
    ComponentError(format!("it is not a JSON object: {reason}"))
}

/// Returns the fields with these names, as they are written. Ignores what follows the object.
pub(crate) fn find_fields<'a, const N: usize>(
    json: &'a str,
    names: [&str; N],
) -> Outcome<[Option<&'a str>; N]> {
    let fields = find_first_fields(json, names.into_iter(), usize::MAX)?;
    Ok(std::array::from_fn(|index| fields[index]))
}

/// Like `find_fields`, but ignores all fields after the first `limit` whose names match.
pub(crate) fn find_first_fields<'a, 'n>(
    json: &'a str,
    names: impl ExactSizeIterator<Item = &'n str> + Clone,
    limit: usize,
) -> Outcome<Vec<Option<&'a str>>> {
    let (mut fields, mut found) = (vec![None; names.len()], 0);
    visit_fields(json, |name, value| {
        // Flink stops after as many known names as there are columns, even if one is repeated.
        if found < limit
            && let Some(index) = names.clone().position(|known| known == name)
        {
            fields[index] = Some(value);
            found += 1;
        }
    })?;
    Ok(fields)
}

/// Returns the names and values of all fields of an object, as they are written.
pub(crate) fn all_fields(json: &str) -> Outcome<Vec<(String, &str)>> {
    let mut fields = Vec::new();
    visit_fields(json, |name, value| fields.push((name.to_string(), value)))?;
    Ok(fields)
}

/// Returns the elements of an array, as they are written.
pub(super) fn elements(json: &str) -> Result<impl Iterator<Item = &str>, ComponentError> {
    let array = Vec::<&RawValue>::deserialize(&mut serde_json::Deserializer::from_str(json));
    Ok(array.map_err(malformed)?.into_iter().map(RawValue::get))
}

fn write_quoted(out: &mut String, text: &str) {
    _ = write!(out, "{}", serde_json::Value::from(text));
}

/// Ends a list whose items are each followed by a comma.
fn close(out: &mut String, bracket: char) {
    out.truncate(out.len() - usize::from(out.ends_with(',')));
    out.push(bracket);
}

/// Removes the white space between the tokens of valid JSON.
fn compact(json: &str) -> String {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let is_kept = |letter: &char| {
        is_quoted ^= *letter == '"' && !is_escaped;
        is_escaped = *letter == '\\' && !is_escaped;
        is_quoted || !letter.is_whitespace()
    };
    json.chars().filter(is_kept).collect()
}

impl JsonFormat {
    /// Converts one value. Returns `None` if it does not fit the type.
    pub(crate) fn parse_field(&self, json: &str, ty: SqlType) -> Option<Value> {
        let parse = |text: &str| text::parse(text, ty, self.timestamps);
        match json.as_bytes()[0] {
            b'n' => Some(Value::Null),
            _ if ty.is_nested() => self.parse_nested(json, ty),
            b'"' if json.contains('\\') => parse(&serde_json::from_str::<String>(json).ok()?),
            b'"' => parse(&json[1..json.len() - 1]),
            b'{' | b'[' => parse(&compact(json)),
            // Only these two types cut off the fraction of a number.
            _ if matches!(ty, SqlType::Int | SqlType::BigInt) && json.contains(['.', 'e', 'E']) => {
                parse(&format!("{:.0}", json.parse::<f64>().ok()?.trunc()))
            }
            _ => parse(json),
        }
    }

    #[inline(never)]
    fn parse_nested(&self, json: &str, ty: SqlType) -> Option<Value> {
        let item = |json, ty| {
            self.parse_field(json, ty).or(self.ignore_parse_errors.then_some(Value::Null))
        };
        match ty {
            SqlType::Row(row) => {
                let names = row.fields.iter().map(|(name, _)| name.as_str());
                let fields = self.find_columns(json, names).ok()?.into_iter().zip(&row.fields);
                let values = fields.map(|(json, (_, ty))| match json {
                    Some(json) => item(json, *ty),
                    None => (!self.fail_on_missing_field).then_some(Value::Null),
                });
                values.collect::<Option<Vec<_>>>().map(cast::list)
            }
            SqlType::Map((key_type, ty)) => {
                let fields = all_fields(json).ok()?.into_iter();
                let entries = fields.map(|(key, json)| {
                    Some((text::parse(&key, *key_type, TimestampStyle::Sql)?, item(json, *ty)?))
                });
                entries.collect::<Option<Vec<_>>>().map(cast::map_of)
            }
            _ => {
                let values = elements(json).ok()?.map(|json| item(json, ty.item_type(0)));
                values.collect::<Option<Vec<_>>>().map(cast::list)
            }
        }
    }

    /// Returns the JSON text of each column's field, and resolves repeated names as the configured
    /// Flink decoder does.
    fn find_columns<'a, 'n>(
        &self,
        json: &'a str,
        names: impl ExactSizeIterator<Item = &'n str> + Clone,
    ) -> Outcome<Vec<Option<&'a str>>> {
        let limit = if self.reads_all_fields { usize::MAX } else { names.len() };
        find_first_fields(json, names, limit)
    }

    pub(super) fn parse_row(&self, columns: &[FormatColumn], json: &str) -> Outcome<Vec<Value>> {
        let fields = self.find_columns(json, columns.iter().map(|column| column.name.as_str()))?;
        let mut row = Vec::with_capacity(columns.len());
        for (column, field) in columns.iter().zip(fields) {
            row.push(match field {
                None if self.fail_on_missing_field => {
                    return error(format!("it has no field `{}`", column.name));
                }
                Some(json) if column.is_read => match self.parse_field(json, column.ty) {
                    Some(value) => value,
                    None if self.ignore_parse_errors => Value::Null,
                    None => {
                        let hint = text::hint(column.ty, self.timestamps);
                        return Err(column.mismatch(json, &hint));
                    }
                },
                _ => Value::Null,
            });
        }
        Ok(row)
    }

    fn parse_rows(&self, columns: &[FormatColumn], json: &str, rows: &mut DecodedRows) -> Outcome {
        let mut push =
            |json| self.parse_row(columns, json).map(|row| rows.push((RowKind::Insert, row)));
        match json.trim_start().as_bytes().first() {
            None => Ok(()),
            Some(b'[') => elements(json)?.try_for_each(push),
            Some(_) => push(json),
        }
    }

    pub(super) fn write_row(&self, columns: &[FormatColumn], row: &[Value]) -> Outcome<String> {
        let mut out = String::new();
        let fields = columns.iter().map(|column| (column.name.as_str(), column.ty));
        self.write_object(&mut out, fields, row).map(|()| out)
    }

    fn write_object<'a>(
        &self,
        out: &mut String,
        fields: impl Iterator<Item = (&'a str, SqlType)>,
        row: &[Value],
    ) -> Outcome {
        out.push('{');
        for ((name, ty), value) in fields.zip(row) {
            if !self.omits_nulls || *value != Value::Null {
                self.write_field(out, name, value, ty)?;
            }
        }
        close(out, '}');
        Ok(())
    }

    fn write_field(&self, out: &mut String, name: &str, value: &Value, ty: SqlType) -> Outcome {
        write_quoted(out, name);
        out.push(':');
        self.write_value(out, value, ty).map(|()| out.push(','))
    }

    pub(crate) fn write_value(&self, out: &mut String, value: &Value, ty: SqlType) -> Outcome {
        let text = || text::write(value, ty, self.timestamps);
        match (value, ty) {
            (Value::Null, _) => *out += "null",
            (_, SqlType::Row(row)) => {
                let fields = row.fields.iter().map(|(name, ty)| (name.as_str(), *ty));
                self.write_object(out, fields, value.items())?;
            }
            (_, SqlType::Array(element)) => {
                out.push('[');
                for item in value.items() {
                    self.write_value(out, item, *element).map(|()| out.push(','))?;
                }
                close(out, ']');
            }
            (_, SqlType::Map(&(key_type, value_type))) => {
                out.push('{');
                for (key, value) in cast::entries(value) {
                    let name = match (key, &self.null_keys) {
                        (Value::Null, NullMapKeys::Drop) => continue,
                        (Value::Null, NullMapKeys::Literal(text)) => text.clone(),
                        (Value::Null, NullMapKeys::Fail) => {
                            return error("a map has a null key; set 'json.map-null-key.mode'");
                        }
                        _ => cast::to_text(key, key_type),
                    };
                    self.write_field(out, &name, value, value_type)?;
                }
                close(out, '}');
            }
            (Value::Float(number), _) if !number.is_finite() => write_quoted(out, &text()),
            (_, SqlType::Decimal(_, scale)) if !self.has_plain_decimals => {
                *out += &text::shortest_decimal(value, scale);
            }
            (_, SqlType::Decimal(_, 1..)) if self.trims_decimals => {
                *out += &text::trimmed_decimal(value, ty)
            }
            _ if ty.is_number() || ty == SqlType::Boolean => *out += &text(),
            _ => write_quoted(out, &text()),
        }
        Ok(())
    }
}

impl RowFormat for JsonFormat {
    fn decode(
        &self,
        columns: &[FormatColumn],
        value: Option<&[u8]>,
        rows: &mut DecodedRows,
    ) -> Outcome {
        let parsed =
            utf8(value.unwrap_or_default()).and_then(|json| self.parse_rows(columns, json, rows));
        if self.ignore_parse_errors { Ok(()) } else { parsed }
    }

    fn encode(
        &self,
        columns: &[FormatColumn],
        _: RowKind,
        row: &[Value],
    ) -> Outcome<Option<Vec<u8>>> {
        Ok(Some(self.write_row(columns, row)?.into_bytes()))
    }

    fn field_names(&self, value: &[u8]) -> Option<Vec<String>> {
        Some(names_in(&serde_json::from_slice::<serde_json::Value>(value).unwrap_or_default()))
    }
}

/// Returns the names of the fields of an object, or of the objects in an array.
pub(super) fn names_in(json: &serde_json::Value) -> Vec<String> {
    match json {
        serde_json::Value::Object(fields) => fields.keys().cloned().collect(),
        serde_json::Value::Array(objects) => objects.iter().flat_map(names_in).collect(),
        _ => Vec::new(),
    }
}

//! Writes decoded rows as JSON, which the simulation uses in place of their binary format. The
//! column type decides how a value is written: a timestamp is a number for `BIGINT`, and a string
//! for `TIMESTAMP`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::value::RawValue;
use stormglass_sql_functions::datetime::{DAY, FOUR_DIGIT_YEARS};
use stormglass_sql_functions::{cast, decimal};
use stormglass_sql_plan::{
    ColumnDescription, ColumnOrigin, SqlType, TableDescription, fine_times, timestamp_millis,
    timestamp_text,
};

use crate::decoding::{DumpedDecimal, SampleValue};
use crate::file::jsonl::text_of;
use crate::rows::quoted;

/// Maximum nesting of JSON.
const MAX_DEPTH: usize = 64;

pub(super) struct JsonWriter<'a> {
    columns: &'a [ColumnDescription],
    /// The prefix that column names have and the sample's field names lack.
    prefix: &'a str,
    /// The format in which the table is simulated.
    format: &'a str,
    has_iso_times: bool,
    /// Whether values are in Avro's JSON encoding: a union is an object, and bytes are a text.
    pub(super) reads_avro_json: bool,
    /// Whether bytes are written as in Avro's JSON encoding, instead of Base64.
    pub(super) writes_avro_bytes: bool,
    /// Whether a decimal that may be bytes or digits is taken as bytes, instead of refused.
    pub(super) is_lenient: bool,
}

/// Parses JSON, keeping all digits of its numbers. `depth` is the current nesting level.
pub(super) fn from_json(json: &str, depth: usize) -> Option<SampleValue> {
    use serde_json::{Value, from_str};
    let inner = |json: &RawValue| from_json(json.get(), depth + 1);
    Some(match json.trim_start().bytes().next().filter(|_| depth < MAX_DEPTH)? {
        b'{' => {
            let fields = from_str::<BTreeMap<String, &RawValue>>(json).ok()?.into_iter();
            let fields = fields.map(|(name, json)| Some((name, inner(json)?)));
            SampleValue::Row(fields.collect::<Option<_>>()?)
        }
        b'[' => {
            let items = from_str::<Vec<&RawValue>>(json).ok()?.into_iter();
            SampleValue::List(items.map(inner).collect::<Option<_>>()?)
        }
        _ => match from_str(json).ok()? {
            Value::Null => SampleValue::Null,
            Value::Bool(flag) => SampleValue::Bool(flag),
            Value::String(text) => SampleValue::Text(text),
            _ => {
                json.parse().map_or_else(|_| SampleValue::Float(json.into()), SampleValue::Integer)
            }
        },
    })
}

/// The reason why a value cannot be written, and the names of the fields around it.
struct Mismatch {
    path: Vec<String>,
    reason: String,
}

impl From<Mismatch> for String {
    fn from(Mismatch { path, reason }: Mismatch) -> String {
        if path.is_empty() {
            format!("it {reason}")
        } else {
            format!("`{}` {reason}", path.join("."))
        }
    }
}

type Json = Result<String, Mismatch>;

fn mismatch(reason: impl Into<String>) -> Mismatch {
    Mismatch { path: Vec::new(), reason: reason.into() }
}

/// Joins fields into a JSON object. The name of a field that failed is added to the path of its
/// error.
fn object<N: AsRef<str>>(fields: impl Iterator<Item = (N, Json)>) -> Json {
    let fields = fields.map(|(name, json)| match json {
        Ok(json) => Ok(format!("{}:{json}", quoted(name.as_ref()))),
        Err(mut error) => {
            error.path.insert(0, name.as_ref().into());
            Err(error)
        }
    });
    Ok(format!("{{{}}}", fields.collect::<Result<Vec<_>, _>>()?.join(",")))
}

/// Formats a number in big-endian two's complement. Returns `None` if no `DECIMAL` holds it.
fn decimal_text(bytes: &[u8], scale: i64) -> Option<String> {
    let sign = -i128::from(bytes.first().is_some_and(|byte| *byte >= 0x80));
    let append = |units: i128, byte: &u8| Some(units.checked_mul(256)? + i128::from(*byte));
    Some(decimal::to_text(bytes.iter().try_fold(sign, append)?, scale.try_into().ok()?))
}

/// Formats a time since 1970, given as `count` units of 10^-`digits` seconds, as
/// `2026-01-31 10:00:00.5`.
fn time_text(count: i128, digits: u32) -> Option<String> {
    let per_second = 10_i128.pow(digits);
    let millis = i64::try_from(count.div_euclid(per_second)).ok()?.checked_mul(1_000)?;
    let text = FOUR_DIGIT_YEARS.contains(&millis).then(|| timestamp_text(millis))?;
    let fraction = format!(".{:01$}", count.rem_euclid(per_second), digits as usize);
    Some(text.split('.').next()?.to_string() + fraction.trim_end_matches(['0', '.']))
}

impl<'a> JsonWriter<'a> {
    /// Creates the writer for the `key` or the `value` of a table's records.
    pub(super) fn new(table: Option<&'a TableDescription>, side: &str) -> Self {
        let is_key = side == "key";
        let format =
            table.and_then(|table| if is_key { &table.key_format } else { &table.format }.as_ref());
        let standard = format.and_then(|format| {
            table?.option(&format!("{}timestamp-format.standard", format.prefix))
        });
        let prefix = table.filter(|_| is_key).and_then(|table| table.option("key.fields-prefix"));
        JsonWriter {
            columns: table.map_or(&[][..], |table| &table.columns[..]),
            prefix: prefix.unwrap_or_default(),
            format: format.map_or("json", |format| format.name),
            has_iso_times: standard == Some("ISO-8601"),
            reads_avro_json: false,
            writes_avro_bytes: false,
            is_lenient: false,
        }
    }

    /// Whether the table's format can read what [`JsonWriter::record`] writes.
    pub(super) fn fits_format(&self) -> bool {
        matches!(self.format, "json" | "debezium-json")
    }

    fn is_change_event(&self, row: &SampleValue) -> bool {
        self.format == "debezium-json" && row.field("op").and(row.field("after")).is_some()
    }

    /// Whether the row's JSON is already a value in the table's format. Otherwise it has to be
    /// encoded.
    pub(super) fn is_value(&self, row: &SampleValue) -> bool {
        self.format == "json" || self.is_change_event(row)
    }

    fn column(&self, field: &str) -> Option<&ColumnDescription> {
        let mut stored =
            self.columns.iter().filter(|column| column.origin != ColumnOrigin::Computed);
        stored.find(|column| column.name.strip_prefix(self.prefix) == Some(field))
    }

    /// Writes all fields of a row or a change event.
    pub(super) fn record(&self, row: &SampleValue) -> Result<String, String> {
        let json = match row {
            SampleValue::Row(fields) if self.is_change_event(row) => {
                object(fields.iter().map(|(name, value)| match name.as_str() {
                    "before" | "after" => (name, self.row(value)),
                    "ts_ms" => (name, self.value(value, Some(SqlType::BigInt))),
                    _ => (name, self.value(value, None)),
                }))
            }
            _ => self.row(row),
        };
        Ok(json?)
    }

    /// Writes the fields of a row that are columns.
    pub(super) fn columns_only(&self, row: &SampleValue) -> Result<String, String> {
        let mut row = row.clone();
        if let SampleValue::Row(fields) = &mut row {
            let columns =
                self.columns.iter().filter(|column| column.origin == ColumnOrigin::Physical);
            let mut names = columns.map(|column| &column.name);
            if let Some(name) = names.find(|name| fields.iter().all(|(field, _)| field != *name)) {
                return Err(format!("it has no field `{name}`"));
            }
            fields.retain(|(name, _)| self.column(name).is_some_and(ColumnDescription::is_written));
        }
        Ok(self.row(&row)?)
    }

    /// Returns a value without quotes, or `None` for null.
    pub(super) fn plain_text(&self, value: &SampleValue) -> Option<String> {
        text_of(&self.value(value, None).ok()?)
    }

    /// Returns what the format expects between date and time, and after the time.
    fn time_style(&self, ty: SqlType) -> (&'static str, &'static str) {
        let separator = if self.has_iso_times { "T" } else { " " };
        (separator, if matches!(ty, SqlType::TimestampLtz(_)) { "Z" } else { "" })
    }

    /// Rewrites a truth value, an integer or a time in a CSV file, unless the format reads it as it
    /// is. Returns `None` for a text that the format would silently take as false.
    pub(super) fn respell(&self, cell: &mut Cow<'_, str>, ty: SqlType) -> Option<()> {
        if ty == SqlType::Boolean {
            let flag = cast::parse(cell, ty)?.to_string();
            if !cell.eq_ignore_ascii_case(&flag) {
                *cell = flag.into();
            }
        } else if ty.is_integer()
            && let Some(whole) = cell.strip_suffix(".0")
        {
            *cell = whole.to_string().into();
        } else if ty.is_timestamp() {
            let (separator, zone) = self.time_style(ty);
            let time = cell.strip_suffix(zone).and_then(|text| text.split_once(separator));
            let is_readable = time.is_some_and(|(_, time)| {
                time.len() >= "HH:mm:ss".len() && !time.contains(['Z', '+', '-', ' '])
            });
            if !is_readable && let Some(millis) = timestamp_millis(cell.trim()) {
                let further_digits = fine_times(cell).next().map_or("", |(_, digits)| digits);
                let time = timestamp_text(millis).replace(' ', separator);
                *cell = [&time, further_digits, zone].concat().into();
            }
        }
        Some(())
    }

    fn row(&self, row: &SampleValue) -> Json {
        let type_of = |name: &str| Some(self.column(name)?.ty);
        match self.branch(row, &|name| type_of(name).is_some()) {
            SampleValue::Row(fields) => {
                object(fields.iter().map(|(name, value)| (name, self.value(value, type_of(name)))))
            }
            other => self.value(other, None),
        }
    }

    /// Unwraps a union in Avro's JSON encoding: an object whose only key is a type name.
    fn branch<'v>(
        &self,
        value: &'v SampleValue,
        is_field: &dyn Fn(&str) -> bool,
    ) -> &'v SampleValue {
        match value {
            SampleValue::Row(fields) if self.reads_avro_json => match &fields[..] {
                [(name, inner)] if !is_field(name) => inner,
                _ => value,
            },
            _ => value,
        }
    }

    /// Converts a value. `ty` is `None` for a field that is not a column.
    fn value(&self, value: &SampleValue, ty: Option<SqlType>) -> Json {
        let type_of = |name: &str| match ty? {
            SqlType::Row(row) => row.fields.iter().find(|field| field.0 == name).map(|(_, ty)| *ty),
            SqlType::Map((_, ty)) => Some(*ty),
            _ => None,
        };
        let value = self.branch(value, &|name| match ty {
            Some(SqlType::Map(_)) => name != "map",
            _ => type_of(name).is_some(),
        });
        match (value, ty) {
            (SampleValue::Null, _) => Ok("null".into()),
            (SampleValue::List(items), None | Some(SqlType::Array(_))) => {
                let items = items.iter().map(|item| self.value(item, ty.map(|ty| ty.item_type(0))));
                Ok(format!("[{}]", items.collect::<Result<Vec<_>, _>>()?.join(",")))
            }
            (SampleValue::Row(fields), None | Some(SqlType::Row(_) | SqlType::Map(_))) => {
                object(fields.iter().map(|(name, value)| (name, self.value(value, type_of(name)))))
            }
            (SampleValue::Map(entries), None | Some(SqlType::Map(_))) => {
                let key_type =
                    if let Some(SqlType::Map((key, _))) = ty { Some(*key) } else { None };
                object(entries.iter().map(|(key, value)| match self.value(key, key_type) {
                    Ok(key) => (text_of(&key).unwrap_or(key), self.value(value, type_of(""))),
                    error => ("key".into(), error),
                }))
            }
            (_, None) => Ok(self.scalar(value, own_type(value)).unwrap_or_else(|| raw(value))),
            (_, Some(ty)) => self.scalar(value, ty).ok_or_else(|| {
                let found = self.value(value, None).unwrap_or_default();
                mismatch(format!("is {ty}, but the sample has {found:.60}"))
            }),
        }
    }

    fn decimal_form(&self, text: &str) -> Option<DumpedDecimal> {
        DumpedDecimal::of(text).or(self.is_lenient.then_some(DumpedDecimal::Bytes))
    }

    /// Writes a scalar as the JSON of type `ty`. Returns `None` if the value does not fit the type.
    fn scalar(&self, value: &SampleValue, ty: SqlType) -> Option<String> {
        use SampleValue as V;
        let has_fraction = ty.is_number() && !ty.is_integer();
        let text = match (value, ty) {
            (V::Bool(flag), SqlType::Boolean) => return Some(flag.to_string()),
            (_, SqlType::Boolean) => return None,
            (V::Integer(_) | V::Enum(..) | V::Date(_) | V::Time(..) | V::Timestamp(..), _)
                if ty.is_number() =>
            {
                return Some(raw(value));
            }
            // Infinity and NaN are not JSON numbers, so they are quoted.
            (V::Float(text), _) if has_fraction && text.contains(['I', 'N']) => text.clone(),
            (V::Float(text), _) if has_fraction => return Some(text.clone()),
            // pandas writes a column of integers with nulls as floating-point numbers.
            (V::Float(text), _) if ty.is_integer() => return Some(text.strip_suffix(".0")?.into()),
            (V::Decimal(bytes, scale), _) if has_fraction || ty.is_integer() && *scale == 0 => {
                return decimal_text(bytes, *scale);
            }
            (V::Bytes(bytes), SqlType::Decimal(_, scale)) => {
                return decimal_text(bytes, scale.into());
            }
            (V::Text(text), SqlType::Decimal(..))
                if self.reads_avro_json && self.decimal_form(text)? == DumpedDecimal::Digits =>
            {
                text.clone()
            }
            (V::Text(text), SqlType::Decimal(..) | SqlType::Bytes) if self.reads_avro_json => {
                let bytes = text.chars().map(|letter| u8::try_from(letter).ok());
                return self.scalar(&V::Bytes(bytes.collect::<Option<_>>()?), ty);
            }
            (V::Text(text), SqlType::Bytes) => BASE64_STANDARD.encode(text),
            (V::Bytes(bytes), SqlType::Bytes) if self.writes_avro_bytes => {
                bytes.iter().copied().map(char::from).collect()
            }
            (V::Bytes(bytes), SqlType::Bytes) => BASE64_STANDARD.encode(bytes),
            (V::Bytes(bytes), _) if ty.is_text() => str::from_utf8(bytes).ok()?.into(),
            (V::Text(text) | V::Enum(_, text), _) => text.clone(),
            (_, _) if ty.is_text() => self.plain_text(value)?,
            (V::Date(days), SqlType::Date) => {
                time_text(i128::from(*days) * i128::from(DAY), 3)?.split_once(' ')?.0.into()
            }
            (V::Time(count, digits), SqlType::Time(_)) => {
                time_text((*count).into(), *digits)?.strip_prefix("1970-01-01 ")?.into()
            }
            (V::Timestamp(count, digits), _) if ty.is_timestamp() => {
                let (separator, zone) = self.time_style(ty);
                time_text((*count).into(), *digits)?.replace(' ', separator) + zone
            }
            // A number without a logical type counts days or milliseconds, as in Flink's Avro.
            (V::Integer(number), _) => {
                let count = i64::try_from(*number).ok()?;
                let times = [V::Date(count), V::Time(count, 3), V::Timestamp(count, 3)];
                return times.iter().find_map(|time| self.scalar(time, ty));
            }
            _ => return None,
        };
        Some(quoted(&text))
    }
}

/// Returns the type in which a scalar value is written if it has no column.
fn own_type(value: &SampleValue) -> SqlType {
    match value {
        SampleValue::Bool(_) => SqlType::Boolean,
        SampleValue::Text(_) | SampleValue::Enum(..) => SqlType::STRING,
        SampleValue::Bytes(_) => SqlType::Bytes,
        SampleValue::Date(_) => SqlType::Date,
        SampleValue::Time(..) => SqlType::Time(3),
        SampleValue::Timestamp(..) => SqlType::Timestamp(3),
        _ => SqlType::Double,
    }
}

/// Writes a number or a time without its logical type.
fn raw(value: &SampleValue) -> String {
    use SampleValue as V;
    match value {
        V::Integer(number) => number.to_string(),
        V::Enum(number, _) => number.to_string(),
        V::Date(count) | V::Time(count, _) | V::Timestamp(count, _) => count.to_string(),
        V::Decimal(bytes, _) => quoted(&BASE64_STANDARD.encode(bytes)),
        _ => unreachable!("other values fit their own type"),
    }
}

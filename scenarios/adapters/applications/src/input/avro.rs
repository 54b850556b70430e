//! Encodes JSON in Avro.
//!
//! The `apache-avro` crate encodes the scalars. Its own conversion of JSON knows no decimals, times
//! or named branches of unions, and it writes the entries of a map in random order.

use std::collections::BTreeMap;
use std::error::Error;

use apache_avro::Schema;
use apache_avro::schema::{NamesRef, ResolvedSchema, SchemaKind};
use apache_avro::types::Value;
use apache_avro::writer::datum::GenericDatumWriter;
use serde_json::value::RawValue;
use stormglass_inputs::decoding::DumpedDecimal;
use stormglass_sql_functions::{datetime, decimal};

type Fallible<T> = Result<T, Box<dyn Error>>;
type Object<'a> = BTreeMap<String, &'a RawValue>;

/// Maximum nesting of values.
const MAX_DEPTH: usize = 64;

/// Returns Confluent's framing: a zero, the id of the schema, and the datum. With `has_byte_texts`,
/// a string stands for bytes as in Avro's JSON encoding, with one character for each.
pub(super) fn encode(
    json: &str,
    id: u32,
    schema: &Schema,
    has_byte_texts: bool,
) -> Fallible<Vec<u8>> {
    let resolved = ResolvedSchema::try_from(schema)?;
    let encoder = Encoder { names: resolved.get_names(), has_byte_texts, depth: 0 };
    Ok([&[0][..], &id.to_be_bytes(), &encoder.value(json, schema)?].concat())
}

#[derive(Clone, Copy)]
struct Encoder<'a> {
    names: &'a NamesRef<'a>,
    has_byte_texts: bool,
    depth: usize,
}

fn write(value: Value, schema: &Schema) -> Fallible<Vec<u8>> {
    Ok(GenericDatumWriter::builder(schema).build()?.write_value_to_vec(value.resolve(schema)?)?)
}

fn long(number: usize) -> Fallible<Vec<u8>> {
    write(Value::Long(number.try_into()?), &Schema::Long)
}

/// Encodes the items of an array or a map: one block, and then an empty one.
fn blocks(items: Vec<Vec<u8>>) -> Fallible<Vec<u8>> {
    if items.is_empty() {
        return long(0);
    }
    Ok([long(items.len())?, items.concat(), long(0)?].concat())
}

/// Returns the name of a union's branch in Avro's JSON encoding.
fn branch_name(schema: &Schema) -> String {
    if let Some(name) = schema.name() {
        return name.fullname(None);
    }
    let json = serde_json::json!(schema);
    json.get("type").unwrap_or(&json).as_str().unwrap_or_default().into()
}

impl Encoder<'_> {
    fn value(mut self, json: &str, schema: &Schema) -> Fallible<Vec<u8>> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(format!("it exceeds {MAX_DEPTH} levels").into());
        }
        let mismatch = |_| format!("{json:.60} is no `{}`", branch_name(schema));
        match schema {
            Schema::Ref { name } => self.value(json, self.names.get(name).ok_or("unknown type")?),
            Schema::Union(union) => self.branch(json, union.variants()),
            Schema::Record(record) => {
                let object: Object<'_> = serde_json::from_str(json).map_err(mismatch)?;
                let mut bytes = Vec::new();
                let is_field =
                    |key: &&String| record.fields.iter().any(|field| field.name == **key);
                let unknown = Vec::from_iter(object.keys().filter(|key| !is_field(key)));
                for field in &record.fields {
                    let given = object.get(&field.name).map(ToString::to_string);
                    // The default must not replace a column with another name.
                    let is_alike = |key: &&&String| key.eq_ignore_ascii_case(&field.name);
                    if given.is_none()
                        && let Some(key) = unknown.iter().find(is_alike)
                    {
                        return Err(format!("rename `{key}` to `{}`", field.name).into());
                    }
                    let json = given.or(field.default.as_ref().map(ToString::to_string));
                    let json = json.ok_or_else(|| format!("it has no field `{}`", field.name))?;
                    let value = self.value(&json, &field.schema);
                    bytes.extend(value.map_err(|why| format!("`{}`: {why}", field.name))?);
                }
                Ok(bytes)
            }
            Schema::Array(array) => {
                let items: Vec<&RawValue> = serde_json::from_str(json).map_err(mismatch)?;
                let items = items.iter().map(|item| self.value(item.get(), &array.items));
                blocks(items.collect::<Fallible<_>>()?)
            }
            Schema::Map(map) => {
                let object: Object<'_> = serde_json::from_str(json).map_err(mismatch)?;
                let entries = object.into_iter().map(|(key, value)| {
                    let key = write(Value::String(key), &Schema::String)?;
                    Ok([key, self.value(value.get(), &map.types)?].concat())
                });
                blocks(entries.collect::<Fallible<_>>()?)
            }
            _ => {
                let bytes = self.scalar(json, schema).and_then(|value| write(value, schema).ok());
                Ok(bytes.ok_or_else(|| {
                    format!("{json:.60} does not fit {}", serde_json::json!(schema))
                })?)
            }
        }
    }

    /// Encodes a value in the branch that it names, or else in the first that fits it. A branch of
    /// the value's own type comes before the others.
    fn branch(self, json: &str, branches: &[Schema]) -> Fallible<Vec<u8>> {
        let encode = |at, json| Ok([long(at)?, self.value(json, &branches[at])?].concat());
        let object: Object<'_> = serde_json::from_str(json).unwrap_or_default();
        if object.len() == 1
            && let Some((name, inner)) = object.first_key_value()
            && let Some(at) = branches.iter().position(|branch| branch_name(branch) == *name)
        {
            return encode(at, inner.get());
        }
        let kind =
            SchemaKind::from(&Value::try_from(serde_json::from_str::<serde_json::Value>(json)?)?);
        let mut order = Vec::from_iter(0..branches.len());
        order.sort_by_key(|at| {
            (SchemaKind::from(&branches[*at]) != kind, branches[*at] != Schema::Null)
        });
        let mut result: Fallible<_> = Err("a union has no branch".into());
        for at in order {
            result = result.or_else(|_| encode(at, json));
        }
        result
    }

    /// Returns the meaning of a string where a decimal is due, or `None` if it is ambiguous.
    fn decimal_form(self, text: &str) -> Option<DumpedDecimal> {
        if self.has_byte_texts {
            return DumpedDecimal::of(text);
        }
        let is_printable = text.chars().all(|letter| (' '..='~').contains(&letter));
        Some(if is_printable { DumpedDecimal::Digits } else { DumpedDecimal::Bytes })
    }

    /// Converts a scalar. A number, a truth value or a time can be a string, as in a CSV file.
    fn scalar(self, json: &str, schema: &Schema) -> Option<Value> {
        let string = serde_json::from_str::<String>(json).ok();
        let text = string.as_deref().unwrap_or(json);
        let bytes = || text.chars().map(|letter| u8::try_from(letter).ok()).collect::<Option<_>>();
        let time = |parse: fn(&str) -> Option<i64>, digits: usize| {
            let further = datetime::fine_times(text).next().map_or("", |(_, further)| further);
            // A time with more digits than its type has would be cut.
            if further.len() > digits {
                return None;
            }
            let further: i64 = format!("0{further:0<digits$}").parse().ok()?;
            let scale = 10_i64.pow(digits as u32);
            text.parse().ok().or_else(|| parse(text)?.checked_mul(scale)?.checked_add(further))
        };
        use Schema as S;
        Some(match schema {
            S::Boolean => Value::Boolean(text.to_ascii_lowercase().parse().ok()?),
            S::Int => Value::Int(text.parse().ok()?),
            S::Long => Value::Long(text.parse().ok()?),
            S::Float | S::Double => Value::Double(text.parse().ok()?),
            S::Bytes if self.has_byte_texts && string.is_some() => Value::Bytes(bytes()?),
            S::Decimal(_)
                if string.is_some() && self.decimal_form(text)? == DumpedDecimal::Bytes =>
            {
                Value::Bytes(bytes()?)
            }
            S::Decimal(decimal) => Value::Bytes(unscaled(text, decimal.scale)?),
            S::Date => Value::Int(time(datetime::parse_date, 0)?.try_into().ok()?),
            S::TimeMillis => Value::Int(time(datetime::parse_time, 0)?.try_into().ok()?),
            S::TimeMicros => Value::Long(time(datetime::parse_time, 3)?),
            S::TimestampMillis | S::LocalTimestampMillis => {
                Value::Long(time(datetime::timestamp_millis, 0)?)
            }
            S::TimestampMicros | S::LocalTimestampMicros => {
                Value::Long(time(datetime::timestamp_millis, 3)?)
            }
            S::TimestampNanos | S::LocalTimestampNanos => {
                Value::Long(time(datetime::timestamp_millis, 6)?)
            }
            _ => serde_json::from_str::<serde_json::Value>(json).ok()?.try_into().ok()?,
        })
    }
}

/// Returns a decimal without its point, in the fewest bytes of big-endian two's complement. Returns
/// `None` if the `wanted` scale cannot hold it.
fn unscaled(text: &str, wanted: usize) -> Option<Vec<u8>> {
    let (units, scale) = decimal::parse(text)?;
    let wanted = u8::try_from(wanted).ok()?;
    let factor = decimal::pow10(wanted.abs_diff(scale))?;
    if scale > wanted && units % factor != 0 {
        return None;
    }
    let units = if scale > wanted { units / factor } else { units.checked_mul(factor)? };
    let sign_bits = (units ^ (units >> 127)).leading_zeros() as usize;
    Some(units.to_be_bytes()[(sign_bits - 1) / 8..].to_vec())
}

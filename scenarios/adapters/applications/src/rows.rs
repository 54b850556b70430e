//! The output rows of a sink: how they are decoded, split into parts, and compared.
//!
//! A part is a named field of a row's key or value. Nondeterministic parts are left out of
//! comparisons.

use std::collections::BTreeMap;

use apache_avro::Schema;
use apache_avro::reader::datum::GenericDatumReader;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use stormglass_jvm::row_parts;
pub use stormglass_jvm::row_parts::Parts;
pub(crate) use stormglass_jvm::row_parts::{covers, from_text};
use stormglass_kafka_wire::registry::SchemaRegistry;
use stormglass_runner::difference::RowDifference;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// All rows are compared, in any order.
    Stream,
    /// Only the last value of each key is compared.
    Table,
}

/// A committed record, or a line that the application wrote or printed as a side effect. Headers
/// and timestamps are not compared.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    pub key: Value,
    pub value: Value,
    /// The index in the history of the request that wrote it.
    pub written: Option<usize>,
}

/// Decodes bytes as Schema Registry Avro, JSON, text, or a number from Kafka's serializers.
pub(crate) fn decode(bytes: Option<&[u8]>, registry: &SchemaRegistry) -> Value {
    let Some(bytes) = bytes else { return Value::Null };
    let is_text =
        |text: &&str| !text.contains(|letter: char| letter.is_control() && !letter.is_whitespace());
    if let Some(value) = decode_registered(bytes, registry) {
        value
    } else if let Some(text) = str::from_utf8(bytes).ok().filter(is_text) {
        from_text(text)
    } else if let Ok(word) = bytes.try_into() {
        // Eight bytes are a long or a double. A huge integer is less likely than a fraction.
        let (whole, fraction) = (i64::from_be_bytes(word), f64::from_be_bytes(word));
        if (1e-9..1e15).contains(&fraction.abs()) { fraction.into() } else { whole.into() }
    } else if let Ok(word) = bytes.try_into() {
        i32::from_be_bytes(word).into()
    } else {
        bytes.escape_ascii().to_string().into()
    }
}

/// Decodes Confluent's framing: a zero byte, a schema id, and an Avro or JSON datum.
fn decode_registered(bytes: &[u8], registry: &SchemaRegistry) -> Option<Value> {
    let (id, mut datum) = bytes.strip_prefix(&[0])?.split_first_chunk()?;
    let registered = registry.schema(u32::from_be_bytes(*id))?;
    if registered.kind == "JSON" {
        return serde_json::from_slice(datum).ok();
    }
    let schema = Schema::parse_str(&registered.text).ok()?;
    let value = GenericDatumReader::builder(&schema).build().ok()?.read_value(&mut datum).ok()?;
    value.try_into().ok().filter(|_| datum.is_empty())
}

impl Row {
    /// Returns the text by which a changed row is matched with the row that it replaces.
    pub(crate) fn key_text(&self) -> String {
        self.key.to_string()
    }

    /// Returns the name and the text of each part that is not `left_out`.
    pub(crate) fn parts(&self, left_out: &Parts) -> Vec<(String, String)> {
        let mut parts = row_parts::of_row(&self.key, &self.value);
        parts.retain(|(name, _)| !left_out.iter().any(|outer| covers(outer, name)));
        parts
    }
}

impl Shape {
    /// Returns the rows that count. A null value deletes its key from a table.
    pub fn view(self, rows: &[Row]) -> Vec<&Row> {
        if self == Shape::Stream {
            return rows.iter().collect();
        }
        let last = BTreeMap::from_iter(rows.iter().map(|row| (row.key.to_string(), row)));
        last.into_values().filter(|row| !row.value.is_null()).collect()
    }
}

/// Returns the parts whose values differ between two sets of rows. With `counts`, it matters how
/// often each value occurs.
pub(crate) fn differing_parts(sides: [&[&Row]; 2], left_out: &Parts, counts: bool) -> Parts {
    let parts = |rows: &[&Row]| rows.iter().flat_map(|row| row.parts(left_out)).collect();
    row_parts::differing(sides.map(parts), counts)
}

/// Compares rows without their parts in `left_out`. Missing rows are in the order of writing.
pub(crate) fn compare(expected: &[&Row], actual: &[&Row], left_out: &Parts) -> RowDifference<Row> {
    let mut difference = RowDifference::between(expected, actual, |row| row.parts(left_out));
    difference.missing.sort_by_key(|row| row.written);
    difference.map(|row| Row::clone(row))
}

/// The name of an accumulating part, and the other compared parts of its rows.
type SeriesName = (String, Vec<(String, String)>);
/// The highest value of each series, with its row.
pub type Peaks = BTreeMap<SeriesName, (f64, Row)>;

fn number(text: &str) -> Option<f64> {
    text.trim_matches('"').parse().ok()
}

/// Returns the successive values of the numeric parts in `accumulating`, each with its row.
pub(crate) fn series<'a>(
    rows: &'a [Row],
    left_out: &Parts,
    accumulating: &Parts,
) -> BTreeMap<SeriesName, Vec<(f64, &'a Row)>> {
    let mut series = BTreeMap::<_, Vec<_>>::new();
    for row in rows {
        let (own, others): (Vec<_>, Vec<_>) =
            row.parts(left_out).into_iter().partition(|(name, _)| accumulating.contains(name));
        for (name, value) in own.into_iter().filter_map(|(name, text)| Some((name, number(&text)?)))
        {
            series.entry((name, others.clone())).or_default().push((value, row));
        }
    }
    series
}

pub(crate) fn peaks(rows: &[Row], left_out: &Parts, accumulating: &Parts) -> Peaks {
    let peak = |(name, values): (SeriesName, Vec<(f64, &Row)>)| {
        let (value, row) =
            values.into_iter().max_by(|(one, _), (other, _)| one.total_cmp(other))?;
        Some((name, (value, row.clone())))
    };
    series(rows, left_out, accumulating).into_iter().filter_map(peak).collect()
}

/// Whether a key of a table has a smaller number than expected.
pub(crate) fn has_lower_value(difference: &RowDifference<Row>, left_out: &Parts) -> bool {
    let is_lower = |(expected_part, actual_part): ((String, String), (String, String))| {
        number(&expected_part.1)
            .zip(number(&actual_part.1))
            .is_some_and(|(expected, actual)| actual < expected)
    };
    difference.missing.iter().any(|expected| {
        let mut same_key = difference.unexpected.iter().filter(|actual| actual.key == expected.key);
        same_key.any(|actual| {
            expected.parts(left_out).into_iter().zip(actual.parts(left_out)).any(is_lower)
        })
    })
}

//! Reads and normalizes JSON texts. A `serde_json::Value` would lose digits and repeated keys.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::value::RawValue;

use crate::types::MAX_PRECISION;
use crate::{cast, decimal};

/// Depth to which a text is normalized or searched. It limits the recursion.
pub(super) const MAX_LEVELS: u32 = 64;

/// Splits a text after its first value.
fn split_value(text: &str) -> Option<(&str, &str)> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>();
    let first = values.next()?.ok()?;
    Some((first.get(), &text[values.byte_offset()..]))
}

/// Returns the first value of a text. As in Flink, the rest does not matter.
pub(super) fn document(text: &str) -> Option<&str> {
    split_value(text).map(|(json, _)| json)
}

pub(super) fn is_scalar(json: &str) -> bool {
    !json.starts_with(['[', '{'])
}

/// Returns the elements of an array, and nothing for another value.
pub(super) fn elements(json: &str) -> Vec<&str> {
    let elements: Vec<&RawValue> = serde_json::from_str(json).unwrap_or_default();
    elements.into_iter().map(RawValue::get).collect()
}

/// Returns the members of a valid object as they are written, and nothing for another value.
pub(super) fn members(json: &str) -> Vec<(String, &str)> {
    let (mut members, mut rest) = (Vec::new(), json.strip_prefix('{'));
    while let Some((key, after)) = rest.and_then(split_value)
        && let Some((value, after)) = after.trim_start().strip_prefix(':').and_then(split_value)
    {
        members.push((serde_json::from_str(key).unwrap_or_default(), value));
        rest = after.trim_start().strip_prefix(',');
    }
    members
}

/// Returns the last value of the key `name` in an object.
pub(super) fn member<'a>(json: &'a str, name: &str) -> Option<&'a str> {
    members(json).into_iter().rfind(|(key, _)| key == name).map(|(_, value)| value)
}

/// Writes a string. `write_other` writes the characters that have no short escape.
pub(super) fn quote_with(text: &str, write_other: fn(&mut String, char)) -> String {
    let mut json = String::from('"');
    for letter in text.chars() {
        // The two strings list the characters with a short escape, and their escape letters, in the
        // same order.
        match "\"\\\x08\x0c\n\r\t".find(letter) {
            Some(at) => json.extend(['\\', char::from(b"\"\\bfnrt"[at])]),
            None => write_other(&mut json, letter),
        }
    }
    json + "\""
}

pub(super) fn quote(text: &str) -> String {
    quote_with(text, |json, letter| match letter < ' ' {
        true => _ = write!(json, "\\u{:04X}", u32::from(letter)),
        false => json.push(letter),
    })
}

/// Builds an object from keys and the JSON texts of their values. Keys are sorted, as in Flink.
pub fn object<'a>(members: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let sorted: BTreeMap<&str, &str> = members.collect();
    let members = sorted.into_iter().map(|(key, json)| format!("{}:{json}", quote(key)));
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

/// Writes a number as the JSON functions do, which read it as a decimal: `1e3` gives `1E+3`.
pub(super) fn decimal_number(json: &str) -> String {
    let number = decimal::parse_wide(json)
        .and_then(|(units, scale)| Some(decimal::to_java_text(units.try_into().ok()?, scale)));
    number.unwrap_or_else(|| json.into())
}

/// Writes a number of a `VARIANT`: a decimal without trailing zeros if possible, else a double.
pub(super) fn variant_number(json: &str) -> String {
    let fits = |&(units, scale): &(i128, u8)| {
        scale <= MAX_PRECISION && decimal::fits(units.into(), MAX_PRECISION)
    };
    match decimal::parse(json).filter(fits).filter(|_| !json.contains(['e', 'E'])) {
        Some((units, 0)) => units.to_string(),
        Some((units, scale)) => {
            decimal::to_text(units, scale).trim_end_matches('0').trim_end_matches('.').into()
        }
        None => cast::float_text(json.parse().unwrap_or(f64::NAN)),
    }
}

/// Writes valid JSON without white space, and with sorted keys.
pub(super) struct Normalizer {
    /// Formats a number.
    pub(super) number: fn(&str) -> String,
    /// Whether an object had a duplicate key. The last value wins.
    pub(super) has_repeated_key: bool,
}

impl Normalizer {
    pub(super) fn write(&mut self, json: &str, levels: u32) -> String {
        match json.as_bytes().first() {
            _ if levels == 0 => json.into(),
            Some(b'[') => {
                let items = elements(json).into_iter().map(|item| self.write(item, levels - 1));
                format!("[{}]", Vec::from_iter(items).join(","))
            }
            Some(b'{') => {
                let mut sorted = BTreeMap::new();
                for (key, value) in members(json) {
                    let value = self.write(value, levels - 1);
                    self.has_repeated_key |= sorted.insert(key, value).is_some();
                }
                object(sorted.iter().map(|(key, value)| (key.as_str(), value.as_str())))
            }
            Some(b'"') => {
                serde_json::from_str::<String>(json).map_or(json.into(), |text| quote(&text))
            }
            Some(b'-' | b'0'..=b'9') => (self.number)(json),
            _ => json.into(),
        }
    }
}

pub(super) fn normalize(json: &str) -> String {
    Normalizer { number: decimal_number, has_repeated_key: false }.write(json, MAX_LEVELS)
}

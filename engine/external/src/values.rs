//! Converts between JSON and tuple values, with the Java classes that Storm 2.8.4 uses for them.
//!
//! Objects and integers beyond 64 bits travel as [`Value::json`]. Storm loses the order of keys, so
//! they are sorted.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::value::RawValue;
use stormglass_api::component::{CustomStreamGrouping, GroupingContext};
use stormglass_api::grouping::java;
use stormglass_api::ids::TaskId;
use stormglass_api::value::Value;

/// Valid JSON that stands for `NaN`.
const NAN: &str = "-0e999";
const MAX_DEPTH: usize = 50;
/// Length of the longest number that Storm reads as a `Double`.
const MAX_DOUBLE_CHARS: usize = 18;

/// Returns `text` as a JSON string literal.
pub fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Replaces the constants that Python writes, but JSON lacks. Storm reads infinity as a string.
pub fn without_constants(json: &str) -> Cow<'_, str> {
    if !json.contains("NaN") && !json.contains("Infinity") {
        return json.into();
    }
    let constants = [("NaN", NAN), ("Infinity", "\"Infinity\""), ("-Infinity", "\"-Infinity\"")];
    // Copy character by character, and track string literals, so that only constants outside them
    // are replaced.
    let (mut out, mut rest, mut is_quoted, mut is_escaped) = (String::new(), json, false, false);
    while let Some(next) = rest.chars().next() {
        let constant = constants.into_iter().find(|(name, _)| !is_quoted && rest.starts_with(name));
        let (old, new) = constant.unwrap_or((&rest[..next.len_utf8()], &rest[..next.len_utf8()]));
        is_quoted ^= next == '"' && !is_escaped;
        is_escaped = next == '\\' && !is_escaped;
        out += new;
        rest = &rest[old.len()..];
    }
    out.into()
}

/// Reads JSON. Returns `None` if it is invalid or too deep.
pub fn from_json(json: &str) -> Option<Value> {
    parse(&without_constants(json), 0)
}

fn parse(json: &str, depth: usize) -> Option<Value> {
    Some(match json.as_bytes().first().filter(|_| depth <= MAX_DEPTH)? {
        b'n' => Value::Null,
        b't' | b'f' => Value::Bool(json == "true"),
        b'"' => {
            let text = serde_json::from_str::<String>(json).ok().map(Value::from);
            // A string that does not decode, or that would be mistaken for a `Value::json`, is kept
            // in its JSON form.
            text.filter(|text| text.as_json().is_none()).unwrap_or_else(|| Value::json(json))
        }
        b'[' => {
            let items = serde_json::from_str::<Vec<&RawValue>>(json).ok()?.into_iter();
            Value::List(Arc::new(
                items.map(|item| parse(item.get(), depth + 1)).collect::<Option<_>>()?,
            ))
        }
        b'{' => {
            let entries = entries(json, depth)?.into_iter();
            let entries: Vec<String> = entries
                .map(|(key, value)| format!("{}:{}", quoted(&key), to_json(&value)))
                .collect();
            Value::json(&format!("{{{}}}", entries.join(",")))
        }
        _ if json == NAN => Value::Float(f64::NAN),
        _ if json.contains(['.', 'e', 'E']) => Value::Float(json.parse().ok()?),
        _ => json.parse().map_or_else(|_| Value::json(json), Value::Int),
    })
}

/// Parses the members of a JSON object, sorted by key.
fn entries(json: &str, depth: usize) -> Option<Vec<(String, Value)>> {
    let members = serde_json::from_str::<BTreeMap<String, &RawValue>>(json).ok()?.into_iter();
    members.map(|(key, value)| Some((key, parse(value.get(), depth + 1)?))).collect()
}

/// Writes a value as Storm does: `NaN` bare, and infinity as null. Bytes, which Storm refuses, are
/// a list of numbers.
pub fn to_json(value: &Value) -> String {
    match value {
        Value::Str(text) => value.as_json().map_or_else(|| quoted(text), String::from),
        Value::Float(number) if number.is_infinite() => "null".into(),
        Value::Bytes(bytes) => format!("{:?}", &bytes[..]),
        Value::List(items) => list_to_json(items),
        Value::Null | Value::Bool(_) | Value::Int(_) | Value::Float(_) => value.to_string(),
    }
}

pub fn list_to_json(items: &[Value]) -> String {
    format!("[{}]", items.iter().map(to_json).collect::<Vec<_>>().join(","))
}

/// Returns the simple name of the Java class of a value that a subprocess has emitted.
pub fn java_class(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "Boolean",
        Value::Int(number) if i32::try_from(*number).is_ok() => "Integer",
        Value::Int(_) => "Long",
        Value::Float(number) if number.is_nan() => "Float",
        Value::Float(_) if value.to_string().len() > MAX_DOUBLE_CHARS => "BigDecimal",
        Value::Float(_) => "Double",
        Value::List(_) | Value::Bytes(_) => "JSONArray",
        Value::Str(_) => match value.as_json().and_then(|json| json.chars().next()) {
            None | Some('"') => "String",
            Some('{') => "JSONObject",
            Some(_) => "BigInteger",
        },
    }
}

/// One step of Java's `List.hashCode`.
fn combine(hash: i32, next: i32) -> i32 {
    hash.wrapping_mul(31).wrapping_add(next)
}

/// `BigInteger.hashCode` of the digits in a text.
fn digits_hash(text: &str) -> i32 {
    // The magnitude in base 2^32, lowest word first.
    let mut words: Vec<u32> = Vec::new();
    for mut carry in text.chars().filter_map(|digit| digit.to_digit(10)) {
        for word in &mut words {
            let product = u64::from(*word) * 10 + u64::from(carry);
            (*word, carry) = (product as u32, (product >> 32) as u32);
        }
        if carry > 0 {
            words.push(carry);
        }
    }
    let hash = words.iter().rev().map(|word| *word as i32).fold(0, combine);
    if text.starts_with('-') { hash.wrapping_neg() } else { hash }
}

/// `hashCode` of the value's [`java_class`].
fn hash_code(value: &Value) -> i32 {
    let json = value.as_json().unwrap_or_default();
    match (java_class(value), value) {
        ("Integer", Value::Int(number)) => *number as i32,
        ("Float", _) => 0x7fc0_0000, // The bits of NaN, the only value of this class.
        ("BigInteger", _) => digits_hash(json),
        ("BigDecimal", _) => {
            let text = value.to_string();
            let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
            let decimals = digits.split_once('.').map_or(0, |(_, rest)| rest.len() as i32);
            combine(digits_hash(digits), decimals - exponent.parse().unwrap_or(0))
        }
        ("JSONObject", _) => {
            let entries = entries(&without_constants(json), 0).unwrap_or_default().into_iter();
            entries
                .map(|(key, value)| java::hash_code(&key.into()) ^ hash_code(&value))
                .fold(0, i32::wrapping_add)
        }
        (_, Value::List(items)) => items.iter().map(hash_code).fold(1, combine),
        _ => java::hash_code(value),
    }
}

/// Storm's fields grouping: the hash of the Java values modulo the number of tasks.
#[derive(Clone, Debug, Default)]
pub struct StormFields {
    names: Vec<String>,
    positions: Vec<usize>,
    targets: Vec<TaskId>,
}

impl StormFields {
    /// Groups by these fields, which the stream must have.
    pub fn new(names: &[String]) -> StormFields {
        StormFields { names: names.to_vec(), ..StormFields::default() }
    }
}

impl CustomStreamGrouping for StormFields {
    fn prepare(&mut self, context: &GroupingContext<'_>, _: &str, targets: &[TaskId]) {
        self.positions = self
            .names
            .iter()
            .map(|name| {
                context.fields.index_of(name).expect("the stream has the fields of its grouping")
            })
            .collect();
        self.targets = targets.to_vec();
    }

    fn grouped_fields(&self) -> Option<&[String]> {
        Some(&self.names)
    }

    fn choose_tasks(&mut self, _: TaskId, values: &[Value]) -> Vec<TaskId> {
        let hash =
            self.positions.iter().map(|position| hash_code(&values[*position])).fold(1, combine);
        vec![self.targets[usize::from(java::floor_mod(hash, self.targets.len() as u16))]]
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn json() -> impl Strategy<Value = String> {
        let text = || "(\u{fdd0}|NaN|-Infinity|\"|\\\\|.){0,4}".prop_map(|text| quoted(&text));
        let floats = prop::num::f64::NORMAL.prop_map(|number| format!("{number:?}"));
        let leaf = prop_oneof![text(), floats, "-?[1-9][0-9]{0,30}|null|true|NaN"];
        leaf.prop_recursive(3, 12, 3, move |inner| {
            let list = prop::collection::vec(inner.clone(), 0..3);
            let list = list.prop_map(|items| format!("[{}]", items.join(",")));
            prop_oneof![list, (text(), inner).prop_map(|(key, value)| format!("{{{key}:{value}}}"))]
        })
    }

    proptest! {
        #[test]
        fn a_value_reaches_the_next_subprocess_unchanged(json in json()) {
            prop_assert_eq!(to_json(&from_json(&json).unwrap()), json);
        }
    }
}

//! Splits output rows of unknown types into named parts, such as `value.user.id`. Parts that differ
//! between two fault-free runs are nondeterministic, like timestamps and random ids, and are
//! excluded from comparisons.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// The offset between the clocks of the two runs, in milliseconds. It changes every time field from
/// the hour down.
pub const CLOCK_SHIFT: i64 = 4_033_337;

/// The names of parts, such as `value.user.id`. A name also covers the parts below it.
pub type Parts = BTreeSet<String>;

/// Parses a JSON object or array. Any other text becomes a string.
pub fn from_text(text: &str) -> Value {
    let json = serde_json::from_str::<Value>(text).ok();
    json.filter(|json| json.is_object() || json.is_array()).unwrap_or(text.into())
}

/// Lists the fields of an object, the items of an array, and the words of a text.
fn split(name: String, value: &Value, parts: &mut Vec<(String, String)>) {
    let is_separator = |letter: char| letter.is_whitespace() || ",;|=".contains(letter);
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            fields.iter().for_each(|(field, inner)| split(format!("{name}.{field}"), inner, parts));
        }
        Value::Array(items) if !items.is_empty() => {
            (1..)
                .zip(items)
                .for_each(|(position, inner)| split(format!("{name}.{position}"), inner, parts));
        }
        Value::String(text) if text.contains(is_separator) => {
            let words = text.split(is_separator).filter(|word| !word.is_empty());
            parts.extend(
                (1..)
                    .zip(words)
                    .map(|(position, word)| (format!("{name}.{position}"), word.into())),
            );
        }
        _ => parts.push((name, value.to_string())),
    }
}

/// Whether `part` is the part `outer` or is nested in it.
pub fn covers(outer: &str, part: &str) -> bool {
    part.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Returns the name and the text of each part of a row.
pub fn of_row(key: &Value, value: &Value) -> Vec<(String, String)> {
    let mut parts = Vec::new();
    split("key".into(), key, &mut parts);
    split("value".into(), value, &mut parts);
    parts
}

/// Returns the names whose texts differ between two lists of parts. With `counts`, it matters how
/// often each text occurs.
pub fn differing(sides: [Vec<(String, String)>; 2], counts: bool) -> Parts {
    let mut occurrences: BTreeMap<(String, String), [u64; 2]> = BTreeMap::new();
    for (side, parts) in sides.into_iter().enumerate() {
        for part in parts {
            let number = &mut occurrences.entry(part).or_default()[side];
            *number = if counts { *number + 1 } else { 1 };
        }
    }
    occurrences
        .into_iter()
        .filter(|(_, [first, second])| first != second)
        .map(|((name, _), _)| name)
        .collect()
}

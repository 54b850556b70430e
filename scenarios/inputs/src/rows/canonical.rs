//! Canonical text for each value, so that expected rows are compared by value and not by notation.

use stormglass_sim::settings::{SettingsTree, TreeNode};
use stormglass_sql_plan::{SqlType, fine_times, timestamp_millis};

/// Returns the same text for `2` and `2.00`, or for `08:05:00` and `08:05:00.000`. `value` is a
/// node of `json`. Outside SQL, `ty` is the null type.
fn canonical_text(value: &TreeNode, json: &str, ty: SqlType) -> String {
    let written = &json[value.span.clone()];
    match &value.tree {
        SettingsTree::Text(text) => typed_text(text, ty).unwrap_or_else(|| format!("{text:?}")),
        SettingsTree::Whole(_) | SettingsTree::Real(_) => {
            number_text(written, ty).unwrap_or_else(|| written.to_string())
        }
        SettingsTree::List(items) => {
            let item = |(index, item): (usize, &TreeNode)| match (ty, &item.tree) {
                (SqlType::Map((key, value)), SettingsTree::List(entry)) if entry.len() == 2 => {
                    canonical_text(&entry[0], json, *key)
                        + ":"
                        + &canonical_text(&entry[1], json, *value)
                }
                _ => canonical_text(item, json, ty.item_type(index)),
            };
            let mut items = Vec::from_iter(items.iter().enumerate().map(item));
            if matches!(ty, SqlType::Map(_)) {
                items.sort();
            }
            format!("[{}]", items.join(","))
        }
        SettingsTree::Table(_) if written != "null" => match object_items(value, json, ty) {
            Some(items) => format!("[{}]", items.join(",")),
            None => format!("{:?}", normalize(value, json, &|_| SqlType::Null)),
        },
        _ => written.to_string(),
    }
}

/// Returns the items of a `ROW` or `MAP` that is written as an object, in the order of its list
/// form.
fn object_items(object: &TreeNode, json: &str, ty: SqlType) -> Option<Vec<String>> {
    match ty {
        SqlType::Row(row) => {
            let is_known = |key: &str| row.fields.iter().any(|(name, _)| name == key);
            let items = row.fields.iter().map(|(name, ty)| match object.get(name) {
                Some(field) => canonical_text(&field.value, json, *ty),
                None => "null".to_string(),
            });
            object.entries().iter().all(|field| is_known(&field.key)).then(|| items.collect())
        }
        SqlType::Map(&(key_type, value_type)) => {
            let is_bare = key_type.is_integer() || key_type == SqlType::Boolean;
            let mut items = Vec::from_iter(object.entries().iter().map(|entry| {
                let plain = if is_bare { entry.key.clone() } else { format!("{:?}", entry.key) };
                let key = typed_text(&entry.key, key_type).unwrap_or(plain);
                format!("{key}:{}", canonical_text(&entry.value, json, value_type))
            }));
            items.sort();
            Some(items)
        }
        _ => None,
    }
}

/// Non-null fields of a row by name, each value in canonical form.
pub(super) type NormalizedRow = std::collections::BTreeMap<String, String>;

pub(super) fn normalize(
    row: &TreeNode,
    json: &str,
    type_of: &dyn Fn(&str) -> SqlType,
) -> NormalizedRow {
    let entries = row.entries().iter();
    let fields = entries
        .map(|field| (field.key.clone(), canonical_text(&field.value, json, type_of(&field.key))));
    fields.filter(|(_, value)| value != "null").collect()
}

/// Returns the canonical text of a time, a number or bytes that are written as a string. Returns
/// `None` for other types, and if the string cannot be parsed.
fn typed_text(text: &str, ty: SqlType) -> Option<String> {
    let finer_digits =
        fine_times(text).next().map_or(String::new(), |(_, digits)| format!(".{digits}"));
    let time = |text: &str| Some(format!("{}{finer_digits} ms", timestamp_millis(text)?));
    match ty {
        SqlType::Timestamp(_) | SqlType::TimestampLtz(_) => time(text),
        SqlType::Time(_) => time(&format!("1970-01-01 {text}")),
        SqlType::Bytes => Some(format!("0x{}", text.to_lowercase())),
        SqlType::Decimal(..) | SqlType::Float | SqlType::Double => number_text(text, ty),
        _ => None,
    }
}

/// Returns the canonical text of a number. A `DOUBLE` is rounded to 12 digits, because the last
/// ones of a sum depend on the order of its rows.
fn number_text(written: &str, ty: SqlType) -> Option<String> {
    let number: f64 = written.parse().ok()?;
    Some(match ty {
        _ if number == 0.0 => "0".to_string(),
        SqlType::Double if number.fract() != 0.0 => {
            format!("{number:.11e}").parse::<f64>().ok()?.to_string()
        }
        SqlType::Double => number.to_string(),
        SqlType::Float => (number as f32).to_string(),
        _ if written.contains(['e', 'E']) => number.to_string(),
        _ if written.contains('.') => {
            written.trim_end_matches('0').trim_end_matches('.').to_string()
        }
        _ => written.to_string(),
    })
}

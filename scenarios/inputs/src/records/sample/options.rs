//! Reads a table's format options for the `key` or the `value` of its records.

use stormglass_sql_plan::TableDescription;

/// Whether the format that a table declares for its `key` or `value` has this word in its name.
pub(super) fn declares(table: Option<&TableDescription>, side: &str, word: &str) -> bool {
    option(table, side, "format").is_some_and(|name| name.to_ascii_lowercase().contains(word))
}

pub(super) fn option<'a>(
    table: Option<&'a TableDescription>,
    side: &str,
    key: &str,
) -> Option<&'a str> {
    table?.option(&format!("{side}.{key}")).or(table?.option(key).filter(|_| side == "value"))
}

/// Whether the rows of a table are written as JSON in a sample.
pub(super) fn has_json(table: &TableDescription) -> bool {
    let is_json = table.format.as_ref().is_some_and(|format| format.name.ends_with("json"));
    is_json || table.key_format.is_some()
}

/// Returns the delimiter of a table in the format `csv`; for any other, a comma.
pub(super) fn csv_delimiter(table: Option<&TableDescription>) -> u8 {
    match option(table, "value", "csv.field-delimiter").map(str::as_bytes) {
        Some(br"\t" | br"\u0009") => b'\t',
        Some(&[delimiter]) => delimiter,
        _ => b',',
    }
}

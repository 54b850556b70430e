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

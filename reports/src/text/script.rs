//! Names the parts of a SQL script in reports: its tables, views, columns and lines.
//!
//! A script is *unplanned* if only Flink can plan it, and the built-in planner cannot. Its text and
//! plan are then those of a stub, whose lines and operators must not be shown as the user's.

use std::ops::Range;
use std::sync::Arc;

use stormglass_api::value::Value;
use stormglass_flink_host::job::LoadedJob;
use stormglass_format::problem::SourceLocation;
use stormglass_format::scenario::ScenarioScript;
use stormglass_sql_plan::physical::facts::OriginPlace;

/// Terms of the engine, each with its counterpart in SQL. Longer phrases come first.
const TERMS: [(&str, &str); 8] = [
    ("a spout or bolt", "the query"),
    ("a bolt", "an operator"),
    ("bolt", "operator"),
    ("spout", "source"),
    ("tuple", "row"),
    ("oracle", "reference run"),
    // Some messages name both the SQL option and the Rust method, each in backticks. Drop the
    // method there (the leading backtick closes the option's name), and replace it elsewhere.
    ("`, `.idle_after(..)`", "`"),
    ("`.idle_after(..)`", "`scan.watermark.idle-timeout`"),
];

/// Replaces engine terms by SQL terms, such as "bolt" by "operator". `text` must not contain the
/// user's names or data.
pub(crate) fn in_sql_terms(text: &str) -> String {
    TERMS.iter().fold(text.to_string(), |text, (engine, sql)| text.replace(engine, sql))
}

/// Names a place in a script: `line 80 (view located_orders)`.
pub(crate) fn place(parsed: &ScenarioScript, location: &Range<usize>) -> String {
    let view = parsed.script().view_at(location.start).map(|view| format!(" (view {view})"));
    format!("{}{}", parsed.place(location), view.unwrap_or_default())
}

/// Names the part of a script that a bolt computes, with the index of a `task` if one is meant:
/// `join[1] in line 80 (view located_orders)`. Returns `None` for an unplanned script.
pub(crate) fn operator(parsed: &ScenarioScript, bolt: &str, task: Option<u16>) -> Option<String> {
    let origin = parsed.script().origin(bolt).filter(|_| parsed.unplanned.is_none())?;
    let index = task.map(|index| format!("[{index}]")).unwrap_or_default();
    let place = match &origin.place {
        OriginPlace::Table(table) => format!("from {table}"),
        OriginPlace::Clause(location) => format!("in {}", place(parsed, location)),
    };
    Some(format!("{}{index} {place}", origin.operator))
}

/// Returns the text column at which a bolt's clause starts, if the same line of the script has
/// another operator of the same kind.
pub(crate) fn column_if_ambiguous<'a>(
    parsed: &ScenarioScript,
    bolt: &str,
    others: impl Iterator<Item = &'a str>,
) -> Option<usize> {
    let kind = parsed.script().origin(bolt)?.operator;
    let offset_of = |bolt: &str| {
        let origin = parsed.script().origin(bolt).filter(|origin| origin.operator == kind)?;
        let OriginPlace::Clause(location) = &origin.place else { return None };
        Some(location.start)
    };
    let offset = offset_of(bolt)?;
    let shares_line = |other_offset: usize| {
        let between = parsed.text().get(offset.min(other_offset)..offset.max(other_offset));
        other_offset != offset && between.is_some_and(|text| !text.contains('\n'))
    };
    let is_ambiguous = others.filter_map(offset_of).any(shares_line);
    is_ambiguous.then(|| SourceLocation::from_range(parsed.text(), offset..offset).column)
}

/// Names the sink of a query without a target table: `SELECT in line 12`. Returns `None` for an
/// unplanned script.
pub(crate) fn bare_query(parsed: &ScenarioScript, sink: &str) -> Option<String> {
    let insert = parsed.script().job.inserts.iter().find(|insert| insert.sink == sink)?;
    (insert.target.is_none() && parsed.unplanned.is_none())
        .then(|| format!("SELECT in {}", place(parsed, &insert.location)))
}

/// Names a sink by its table, or else by its query.
pub(crate) fn sink_title(parsed: &ScenarioScript, sink: &str) -> String {
    bare_query(parsed, sink).unwrap_or_else(|| sink.to_string())
}

/// Returns the names of the columns of a sink, and of those of its primary key.
pub(crate) fn columns_and_key(parsed: &ScenarioScript, sink: &str) -> Option<[Vec<String>; 2]> {
    let output = parsed.script().outputs().into_iter().find(|output| output.sink == sink)?;
    let key = output
        .target
        .into_iter()
        .flat_map(|table| table.key.iter().map(|at| table.columns[*at].name.clone()));
    Some([output.columns.into_iter().map(|(name, _)| name).collect(), key.collect()])
}

/// Formats bytes that are not readable text as a literal of SQL: `x'00000009'`.
pub(crate) fn hex_if_unreadable(bytes: &[u8]) -> Option<String> {
    let is_readable = |c: char| !c.is_control() || "\n\r\t".contains(c);
    let is_text = str::from_utf8(bytes).is_ok_and(|text| text.chars().all(is_readable));
    (!is_text).then(|| hex_literal(bytes))
}

/// Formats a byte array, or a string that is not readable text, as a hexadecimal literal of SQL.
pub(crate) fn hex_if_binary(value: &Value) -> Option<String> {
    match value {
        Value::Str(text) if value.as_json().is_none() => hex_if_unreadable(text.as_bytes()),
        Value::Bytes(bytes) => Some(hex_literal(bytes)),
        _ => None,
    }
}

fn hex_literal(bytes: &[u8]) -> String {
    format!("x'{}'", String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))))
}

/// Returns the name of the engine that runs a script, given its job on Flink.
pub(crate) fn engine(loaded: Option<&Arc<LoadedJob>>) -> String {
    loaded.map_or("the built-in engine".into(), |job| format!("Flink {}", job.flink.version))
}

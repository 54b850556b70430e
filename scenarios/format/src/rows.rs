//! Rows that sinks publish, as values and as JSON lines, and files of expected rows.
//!
//! A line of a table is `{"sink":"publish","row":{"word":"storm","count":3}}`. A line of a change
//! also has `time_ns` and `change`. A file of expected rows has lines of a table, or only their
//! `row` objects.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;
use std::sync::Arc;

use stormglass_engine::api::topology::{Component, Input, Topology};
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::changes::RowKind;
use stormglass_sim::settings::{Mistake, SettingsTree, TreeNode};
use stormglass_sim::time::Instant;

use crate::input::Loader;
use crate::json;
use crate::problem::{Problem, suggest};
use crate::scenario::Scenario;

#[cfg(test)]
mod tests;

/// A field of published rows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowField {
    /// Name of the field, or of the column in SQL.
    pub name: String,
    /// Type of the column, such as `DECIMAL(10, 2)`; none outside of SQL.
    pub sql_type: Option<String>,
}

impl RowField {
    /// Whether the tuples of a sink's input are changes of a table: their first field is `change`.
    pub fn has_changes(topology: &Topology, input: &Input) -> bool {
        let stream = &topology.component(input.from).streams[usize::from(input.stream.0)];
        stream.fields.index_of("change") == Some(0)
    }

    /// The fields of the tuples of a sink's input.
    pub fn of(topology: &Topology, input: &Input) -> Vec<RowField> {
        let stream = &topology.component(input.from).streams[usize::from(input.stream.0)];
        let types = topology.whole_input().map_or(Vec::new(), |whole| whole.column_types());
        // The first field is the kind of the change.
        let types = [None].into_iter().chain(types.into_iter().map(Some));
        let names = stream.fields.0.iter().map(ToString::to_string);
        RowField::named(names.zip(types.chain(std::iter::repeat(None))))
    }

    /// Fields with these names and types. Names that repeat are numbered: `time`, `time-2`.
    pub fn named(all: impl Iterator<Item = (String, Option<String>)>) -> Vec<RowField> {
        let mut fields: Vec<RowField> = Vec::new();
        for (name, sql_type) in all {
            let mut names = [name.clone()].into_iter().chain((2..).map(|n| format!("{name}-{n}")));
            let name = names.find(|name| fields.iter().all(|of| of.name != *name));
            fields.push(RowField { name: name.unwrap_or_default(), sql_type });
        }
        fields
    }

    /// Whether the field is a decimal: its values are strings of digits.
    pub fn is_decimal(&self) -> bool {
        self.sql_type.as_deref().is_some_and(|name| name.starts_with("DECIMAL"))
    }
}

/// A row with named fields. In SQL, decimals, dates and times are strings, as Flink prints them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublishedRow {
    /// A value for each field.
    pub values: Arc<[Value]>,
    /// The fields.
    pub fields: Arc<[RowField]>,
}

impl PublishedRow {
    /// The value of a field, if the row has this field.
    pub fn get(&self, field: &str) -> Option<&Value> {
        self.values.get(self.fields.iter().position(|of| of.name == field)?)
    }

    /// The integer in a field.
    ///
    /// # Panics
    /// If the row has no such field, or another kind of value in it.
    #[track_caller]
    pub fn int(&self, field: &str) -> i64 {
        self.typed(field, "an integer", Value::as_int)
    }

    /// The number in a field: an integer, a float or a decimal.
    ///
    /// # Panics
    /// If the row has no such field, or another kind of value in it.
    #[track_caller]
    pub fn float(&self, field: &str) -> f64 {
        self.typed(field, "a number", |value| match value {
            Value::Int(number) => Some(*number as f64),
            Value::Str(text) => text.parse().ok(),
            value => value.as_float(),
        })
    }

    /// The string in a field.
    ///
    /// # Panics
    /// If the row has no such field, or another kind of value in it.
    #[track_caller]
    pub fn text(&self, field: &str) -> &str {
        self.typed(field, "a string", Value::as_str)
    }

    #[track_caller]
    fn typed<'a, T>(&'a self, field: &str, kind: &str, read: impl Fn(&'a Value) -> Option<T>) -> T {
        let value = &self[field];
        let Some(read) = read(value) else { panic!("field `{field}` is {value}, not {kind}") };
        read
    }

    /// The row with only these fields, in this order.
    ///
    /// # Panics
    /// If the row lacks one of them.
    #[must_use]
    #[track_caller]
    pub fn select(&self, fields: &[&str]) -> PublishedRow {
        let (mut values, mut kept) = (Vec::new(), Vec::new());
        for name in fields {
            values.push(self[*name].clone());
            kept.extend(self.fields.iter().find(|field| field.name == *name).cloned());
        }
        PublishedRow { values: values.into(), fields: kept.into() }
    }

    /// The values as people read them: strings without quotes.
    pub fn cells(&self) -> impl Iterator<Item = String> {
        self.values.iter().map(|value| match value {
            Value::Str(text) => text.to_string(),
            other => other.to_string(),
        })
    }

    /// The row as a JSON object, with the fields in their order. Decimals are numbers, bytes are
    /// strings of hexadecimal digits, and floats that JSON lacks are strings, too.
    pub fn json(&self) -> String {
        object(self.json_fields())
    }

    fn json_fields(&self) -> impl Iterator<Item = (&str, String)> {
        self.fields.iter().zip(self.values.iter()).map(|(field, value)| match value {
            Value::Str(digits) if field.is_decimal() => (field.name.as_str(), digits.to_string()),
            value => (field.name.as_str(), json_value(value)),
        })
    }

    /// The line of a row in the table of a sink.
    pub fn table_line(&self, sink: &str) -> String {
        object([("sink", quoted(sink)), ("row", self.json())].into_iter()) + "\n"
    }

    /// The line of a change that a sink made visible.
    pub fn change_line(&self, sink: &str, at: Instant, kind: RowKind) -> String {
        let (time, change) = (at.nanos().to_string(), quoted(kind.name()));
        let all =
            [("sink", quoted(sink)), ("time_ns", time), ("change", change), ("row", self.json())];
        object(all.into_iter()) + "\n"
    }

    /// The form in which the row is compared with an expected one.
    fn comparable(&self) -> Comparable {
        let json = self.json();
        comparable(&json::parse_data(&json).expect("rows are written as JSON"), &json)
    }
}

impl Index<&str> for PublishedRow {
    type Output = Value;

    #[track_caller]
    fn index(&self, field: &str) -> &Value {
        let Some(value) = self.get(field) else {
            let names = self.fields.iter().map(|field| field.name.as_str());
            panic!("the row has no field `{field}`: {}", suggest(field, names, "fields"))
        };
        value
    }
}

/// The values, separated by commas: `storm, 3`.
impl fmt::Display for PublishedRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cells().collect::<Vec<_>>().join(", "))
    }
}

impl fmt::Debug for PublishedRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.to_string())
    }
}

/// Compares the values, separated by commas.
impl PartialEq<&str> for PublishedRow {
    fn eq(&self, other: &&str) -> bool {
        self.cells().collect::<Vec<_>>().join(", ") == *other
    }
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn object<'a>(fields: impl Iterator<Item = (&'a str, String)>) -> String {
    let fields: Vec<_> = fields.map(|(name, value)| format!("{}:{value}", quoted(name))).collect();
    format!("{{{}}}", fields.join(","))
}

fn json_value(value: &Value) -> String {
    match value {
        Value::Str(text) => quoted(text),
        Value::Float(number) if !number.is_finite() => quoted(&number.to_string()),
        Value::Bytes(bytes) => {
            quoted(&bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>())
        }
        Value::List(all) => {
            format!("[{}]", all.iter().map(json_value).collect::<Vec<_>>().join(","))
        }
        Value::Null | Value::Bool(_) | Value::Int(_) | Value::Float(_) => value.to_string(),
    }
}

/// The fields of a row that are not null, by name, each value in one spelling.
type Comparable = BTreeMap<String, String>;

fn comparable(row: &TreeNode, json: &str) -> Comparable {
    let fields = row.entries().iter().map(|of| (of.key.clone(), spelling(&of.value, json)));
    fields.filter(|(_, value)| value != "null").collect()
}

/// One spelling for equal JSON values: `2`, `2.0` and `2.00` are the same number.
fn spelling(value: &TreeNode, json: &str) -> String {
    let written = &json[value.place.clone()];
    match &value.tree {
        SettingsTree::Text(text) => quoted(text),
        SettingsTree::Whole(number) => number.to_string(),
        SettingsTree::Real(number) if *number == 0.0 => "0".to_string(),
        SettingsTree::Real(number) if written.contains(['e', 'E']) => number.to_string(),
        SettingsTree::Real(_) if written.contains('.') => {
            written.trim_end_matches('0').trim_end_matches('.').to_string()
        }
        SettingsTree::List(all) => {
            format!("[{}]", all.iter().map(|one| spelling(one, json)).collect::<Vec<_>>().join(","))
        }
        _ => written.to_string(),
    }
}

/// The rows that the table of a sink must have at the end of each run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedRows {
    /// Name of the sink.
    pub sink: String,
    /// The file, as the scenario names it.
    pub file: String,
    /// Each row as it is written, and how often it is expected.
    rows: BTreeMap<Comparable, (String, i64)>,
}

/// The difference between a table and the expected one. Rows are JSON objects, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RowDifference {
    /// Expected rows that the table lacks, with the number of missing copies.
    pub missing: Vec<(String, u64)>,
    /// Rows of the table that are not expected, with their number.
    pub unexpected: Vec<(String, u64)>,
    /// Expected rows that the table has too often, with the number of further copies.
    pub repeated: Vec<(String, u64)>,
}

impl ExpectedRows {
    /// Reads the files of expected rows that a scenario names.
    ///
    /// # Errors
    /// If a sink does not exist, or a file cannot be read or has a mistake.
    pub fn of(
        scenario: &Scenario,
        topology: &Topology,
        loader: &Loader<'_>,
    ) -> Result<Vec<ExpectedRows>, Problem> {
        let read = |(name, file): (&String, &String)| {
            let wrong =
                |message| scenario.origin.problem(&format!("expected-rows.{name}"), message);
            let Some(sink) = topology.sinks().find(|sink| sink.name == name) else {
                let help = suggest(name, topology.sinks().map(|sink| sink.name.as_str()), "sinks");
                return Err(wrong(format!("the topology has no sink `{name}`")).help(help));
            };
            let text = loader(file).map_err(|why| {
                wrong(why).help(format!(
                    "write the rows by hand; or create an empty file, fill it with `run SCENARIO \
                     --rows {file} --final`, and check that its rows are right"
                ))
            })?;
            let rows = read_lines(&text, topology, sink);
            let rows = rows.map_err(|mistake| json::problem(&text, file, mistake))?;
            Ok(ExpectedRows { sink: name.clone(), file: file.clone(), rows })
        };
        scenario.expected_rows.iter().map(read).collect()
    }

    /// Compares a table, which has each row a number of times. A row that was retracted more often
    /// than it was added is unexpected.
    pub fn compare(&self, table: &BTreeMap<PublishedRow, i64>) -> RowDifference {
        let mut found: BTreeMap<Comparable, (&PublishedRow, i64)> = BTreeMap::new();
        for (row, times) in table {
            found.entry(row.comparable()).or_insert((row, 0)).1 += times;
        }
        let mut difference = RowDifference::default();
        for (row, (written, expected)) in &self.rows {
            let times = found.remove(row).map_or(0, |(_, times)| times);
            let entry = (written.clone(), times.abs_diff(*expected));
            match times.cmp(expected) {
                std::cmp::Ordering::Less => difference.missing.push(entry),
                std::cmp::Ordering::Greater => difference.repeated.push(entry),
                std::cmp::Ordering::Equal => {}
            }
        }
        let others = found.into_values().filter(|(_, times)| *times != 0);
        difference.unexpected = others.map(|(row, n)| (row.json(), n.unsigned_abs())).collect();
        difference
    }
}

/// Reads the rows of one sink from JSON lines.
fn read_lines(
    text: &str,
    topology: &Topology,
    sink: &Component,
) -> Result<BTreeMap<Comparable, (String, i64)>, Mistake> {
    let fields = sink.inputs.iter().flat_map(|input| RowField::of(topology, input));
    let fields: Vec<String> = fields.map(|field| field.name).collect();
    let (mut rows, mut start) = (BTreeMap::new(), 0);
    for line in text.split_inclusive('\n') {
        let offset = start;
        start += line.len();
        if line.trim().is_empty() {
            continue;
        }
        let row = read_line(line.trim_end(), topology, (sink, &fields)).map_err(|mistake| {
            Mistake { place: mistake.place.start + offset..mistake.place.end + offset, ..mistake }
        })?;
        if let Some(row) = row {
            let written = line[row.place.clone()].to_string();
            rows.entry(comparable(&row, line)).or_insert((written, 0)).1 += 1;
        }
    }
    Ok(rows)
}

/// The row of a line; none if it belongs to another sink.
fn read_line(
    line: &str,
    topology: &Topology,
    (sink, fields): (&Component, &[String]),
) -> Result<Option<TreeNode>, Mistake> {
    let is_object = |node: &TreeNode| matches!(node.tree, SettingsTree::Table(_));
    let whole = json::parse_data(line)?;
    if !is_object(&whole) {
        let help = "write one row per line, such as {\"word\":\"storm\",\"count\":3}";
        return Err(whole.mistake("a row must be a JSON object", help));
    }
    let row = match whole.get("row").filter(|row| is_object(&row.value)) {
        None => &whole,
        Some(row) => {
            let mut keys = whole.entries().iter();
            if let Some(other) = keys.find(|of| of.key != "sink" && of.key != "row") {
                let message = format!("a row of a table has no `{}`", other.key);
                let help = "write the table instead of its changes: `--rows FILE --final`";
                return Err(Mistake::new(other.at.clone(), message, help));
            }
            if let Some(named) = whole.get("sink") {
                let name = named.value.as_text().unwrap_or_default();
                let names = || topology.sinks().map(|sink| sink.name.as_str());
                // The sinks of submitted topologies are called `TOPOLOGY/SINK`.
                if !name.contains('/') && names().all(|known| known != name) {
                    let message = format!("the topology has no sink `{name}`");
                    return Err(named.value.mistake(message, suggest(name, names(), "sinks")));
                }
                if name != sink.name {
                    return Ok(None);
                }
            }
            &row.value
        }
    };
    if let Some(unknown) = row.entries().iter().find(|of| !fields.contains(&of.key)) {
        let message = format!("the rows of `{}` have no field `{}`", sink.name, unknown.key);
        let help = suggest(&unknown.key, fields.iter().map(String::as_str), "fields");
        return Err(Mistake::new(unknown.at.clone(), message, help));
    }
    Ok(Some(row.clone()))
}

//! Rows that sinks publish, as values and as JSON lines, and files of expected rows.
//!
//! A row of a sink's table is written as `{"sink":"publish","row":{"word":"storm","count":3}}`. A
//! change also has `time_ns` and `change`. A file of expected rows contains table lines, or only
//! their `row` objects. For a jar it contains table lines, or only each row's `value`, as JSON or
//! text.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;
use std::sync::Arc;

use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::{Component, Input, Topology};
use stormglass_api::value::Value;
use stormglass_format::host::Hosting;
use stormglass_format::json;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_runner::difference::RowDifference;
use stormglass_runner::rule::is_query;
use stormglass_sim::settings::{SettingsError, SettingsTree, TreeNode, suggest};
use stormglass_sim::time::Instant;
use stormglass_sql_plan::{SqlType, parse_type};

use self::canonical::{NormalizedRow, normalize};
use crate::file::Loader;

mod canonical;
#[cfg(test)]
mod tests;

/// A column of the rows that a sink publishes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowField {
    /// Name of the column, unique within its row.
    pub name: String,
    /// Column type, such as `DECIMAL(10, 2)`; `None` outside SQL.
    pub sql_type: Option<String>,
}

impl RowField {
    /// Whether a sink's input is a changelog stream, whose first field is `change`.
    pub fn has_changes(topology: &Topology, input: &Input) -> bool {
        topology.stream_of(input).fields.has_changes()
    }

    /// Returns the fields of the tuples of a sink's input.
    pub fn for_input(topology: &Topology, input: &Input) -> Vec<RowField> {
        let stream = topology.stream_of(input);
        let sink = topology.sinks().find(|sink| sink.input(input.from, input.stream).is_some());
        let reference = sink.and_then(|sink| topology.whole_input_of(sink));
        let types = reference.map_or(Vec::new(), |whole| whole.column_types());
        // The first field is the change kind. It has no SQL type, and neither do the fields of
        // non-SQL streams.
        let types = [None].into_iter().chain(types.into_iter().map(Some));
        let names = stream.fields.0.iter().map(ToString::to_string);
        RowField::from_columns(names.zip(types.chain(std::iter::repeat(None))))
    }

    /// Returns the fields of an encoded record.
    pub fn of_records() -> Vec<RowField> {
        ["key", "value"].map(|name| RowField { name: name.into(), sql_type: None }).into()
    }

    /// Creates fields from names and types. Duplicate names are numbered: `time`, `time-2`.
    pub fn from_columns(columns: impl Iterator<Item = (String, Option<String>)>) -> Vec<RowField> {
        let mut fields: Vec<RowField> = Vec::new();
        for (name, sql_type) in columns {
            let mut names = [name.clone()].into_iter().chain((2..).map(|n| format!("{name}-{n}")));
            let name = names.find(|name| fields.iter().all(|other| other.name != *name));
            fields.push(RowField { name: name.unwrap_or_default(), sql_type });
        }
        fields
    }

    /// Returns the fields of all rows, each once.
    pub fn union<'a>(rows: impl IntoIterator<Item = &'a PublishedRow>) -> Vec<RowField> {
        let mut all: Vec<RowField> = Vec::new();
        for field in rows.into_iter().flat_map(|row| row.fields.iter()) {
            if all.iter().all(|known| known.name != field.name) {
                all.push(field.clone());
            }
        }
        all
    }

    /// Whether the field is a decimal: its values are strings of digits.
    pub fn is_decimal(&self) -> bool {
        self.sql_type.as_deref().is_some_and(|name| name.starts_with("DECIMAL"))
    }
}

/// A row with named fields. In SQL, decimals, dates and times are strings, as Flink prints them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublishedRow {
    /// One value per field.
    pub values: Arc<[Value]>,
    /// Names and types of the values, in the same order.
    pub fields: Arc<[RowField]>,
}

impl PublishedRow {
    /// Returns the value of a field, or `None` if the row has no such field.
    pub fn get(&self, field: &str) -> Option<&Value> {
        self.values.get(self.fields.iter().position(|other| other.name == field)?)
    }

    /// Returns an integer field.
    ///
    /// # Panics
    /// If the field is missing or has another type.
    #[track_caller]
    pub fn int(&self, field: &str) -> i64 {
        self.get_as(field, "an integer", Value::as_int)
    }

    /// Returns an integer, float or decimal field as `f64`.
    ///
    /// # Panics
    /// If the field is missing or has another type.
    #[track_caller]
    pub fn float(&self, field: &str) -> f64 {
        self.get_as(field, "a number", |value| match value {
            Value::Int(number) => Some(*number as f64),
            Value::Str(text) => text.parse().ok(),
            value => value.as_float(),
        })
    }

    /// Returns a string field.
    ///
    /// # Panics
    /// If the field is missing or has another type.
    #[track_caller]
    pub fn text(&self, field: &str) -> &str {
        self.get_as(field, "a string", Value::as_str)
    }

    #[track_caller]
    fn get_as<'a, T>(
        &'a self,
        field: &str,
        kind: &str,
        read: impl Fn(&'a Value) -> Option<T>,
    ) -> T {
        let value = &self[field];
        let Some(read) = read(value) else { panic!("field `{field}` is {value}, not {kind}") };
        read
    }

    /// Returns the row with only the given fields, in the given order.
    ///
    /// # Panics
    /// If a field is missing.
    #[must_use]
    #[track_caller]
    pub fn select(&self, fields: &[&str]) -> PublishedRow {
        let (mut values, mut selected) = (Vec::new(), Vec::new());
        for name in fields {
            values.push(self[*name].clone());
            selected.extend(self.fields.iter().find(|field| field.name == *name).cloned());
        }
        PublishedRow { values: values.into(), fields: selected.into() }
    }

    /// Returns the row with the members of each JSON object in its place. The rows of jars and
    /// applications have only a key and a value.
    #[must_use]
    pub fn with_json_members(&self) -> PublishedRow {
        let objects = self.values.iter().filter_map(|value| {
            serde_json::from_str::<serde_json::Map<_, _>>(value.as_json()?).ok()
        });
        let members = Vec::from_iter(objects.flatten());
        if members.is_empty() {
            return self.clone();
        }
        let mut row =
            BTreeMap::from_iter(members.iter().map(|(name, json)| (name, from_json(json))));
        for (field, value) in self.fields.iter().zip(self.values.iter()) {
            if !value.as_json().is_some_and(|json| json.trim_start().starts_with('{')) {
                row.entry(&field.name).or_insert_with(|| value.clone());
            }
        }
        let fields = row.keys().map(|name| RowField { name: (*name).clone(), sql_type: None });
        PublishedRow { fields: fields.collect(), values: row.into_values().collect() }
    }

    /// Returns the row with exactly these fields, and null for those that it lacks.
    #[must_use]
    pub fn with_fields(&self, fields: &Arc<[RowField]>) -> PublishedRow {
        let value = |field: &RowField| self.get(&field.name).cloned().unwrap_or(Value::Null);
        PublishedRow { values: fields.iter().map(value).collect(), fields: Arc::clone(fields) }
    }

    /// Returns the values formatted for display, with strings unquoted.
    pub fn cells(&self) -> impl Iterator<Item = String> {
        self.values.iter().map(|value| match value {
            Value::Str(text) => value.as_json().unwrap_or(text).to_string(),
            other => other.to_string(),
        })
    }

    /// Returns the row as a JSON object, with the fields in order. Decimals become numbers, bytes
    /// become hexadecimal strings, and non-finite floats become strings.
    pub fn json(&self) -> String {
        object(self.json_fields())
    }

    fn json_fields(&self) -> impl Iterator<Item = (&str, String)> {
        self.fields.iter().zip(self.values.iter()).map(|(field, value)| match value {
            Value::Str(digits) if field.is_decimal() => (field.name.as_str(), digits.to_string()),
            value => (field.name.as_str(), json_value(value)),
        })
    }

    /// Returns the JSON line for this row in a sink's table.
    pub fn table_line(&self, sink: &str) -> String {
        object([("sink", quoted(sink)), ("row", self.json())].into_iter()) + "\n"
    }

    /// Returns the JSON line for a change of this row that became visible at `at`.
    pub fn change_line(&self, sink: &str, at: Instant, kind: RowKind) -> String {
        let (time, change) = (at.nanos().to_string(), quoted(kind.name()));
        let fields =
            [("sink", quoted(sink)), ("time_ns", time), ("change", change), ("row", self.json())];
        object(fields.into_iter()) + "\n"
    }

    /// Returns the normalized form used for comparison with expected rows.
    fn normalized(&self) -> NormalizedRow {
        let json = self.json();
        let row = json::parse_with_nulls(&json).expect("rows are written as JSON");
        normalize(&row, &json, &|name| type_of(&self.fields, name))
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

/// Converts JSON to the value of a field. An object or an array stays JSON.
pub fn from_json(json: &serde_json::Value) -> Value {
    use serde_json::Value as Json;
    match json {
        Json::Null => Value::Null,
        Json::Bool(truth) => Value::Bool(*truth),
        Json::Number(number) if let Some(whole) = number.as_i64() => Value::Int(whole),
        Json::Number(number) => Value::Float(number.as_f64().unwrap_or(f64::NAN)),
        Json::String(text) => text.as_str().into(),
        Json::Array(_) | Json::Object(_) => Value::json(&json.to_string()),
    }
}

pub(crate) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn object<'a>(fields: impl Iterator<Item = (&'a str, String)>) -> String {
    let fields: Vec<_> = fields.map(|(name, value)| format!("{}:{value}", quoted(name))).collect();
    format!("{{{}}}", fields.join(","))
}

fn json_value(value: &Value) -> String {
    match value {
        Value::Str(text) => value
            .as_json()
            .filter(|text| json::parse_with_nulls(text).is_ok())
            .map_or_else(|| quoted(text), String::from),
        Value::Float(number) if !number.is_finite() => quoted(&number.to_string()),
        Value::Bytes(bytes) => {
            quoted(&bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>())
        }
        Value::List(items) => {
            format!("[{}]", items.iter().map(json_value).collect::<Vec<_>>().join(","))
        }
        Value::Null | Value::Bool(_) | Value::Int(_) | Value::Float(_) => value.to_string(),
    }
}

/// Returns the SQL type of a field, or the null type if it has none.
fn type_of(fields: &[RowField], name: &str) -> SqlType {
    let text =
        fields.iter().find(|field| field.name == name).and_then(|field| field.sql_type.as_ref());
    text.and_then(|text| parse_type(text).ok()).unwrap_or(SqlType::Null)
}

/// The value of `expected-rows` for a table that must be empty.
pub const NO_ROWS: &str = "none";

/// File name suffix for expected results that are a sink's encoded records instead of its rows.
const RECORDS: &str = stormglass_format::scenario::InputSource::RECORDS_ENDING;

/// The rows that the table of a sink must have at the end of each run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedRows {
    /// Name of the sink.
    pub sink: String,
    /// The value of `expected-rows`, such as a file name or [`NO_ROWS`], or the place of a model.
    pub file: String,
    /// Source text and expected count of each row.
    rows: BTreeMap<NormalizedRow, (String, i64)>,
    /// Whether the file has only the field `value` of each row.
    has_bare_values: bool,
    /// The fields that are compared, if the rows are computed.
    computed_fields: Option<Arc<[RowField]>>,
}

impl ExpectedRows {
    /// Takes the rows that a query or a model has computed. Only their `fields` are compared.
    pub fn computed(sink: &str, origin: &str, fields: Vec<RowField>, rows: &[Vec<Value>]) -> Self {
        let fields: Arc<[RowField]> = fields.into();
        let mut counts = BTreeMap::new();
        for values in rows {
            let row = PublishedRow { values: values[..].into(), fields: Arc::clone(&fields) };
            counts.entry(row.normalized()).or_insert((row.json(), 0)).1 += 1;
        }
        ExpectedRows {
            sink: sink.into(),
            file: origin.into(),
            rows: counts,
            has_bare_values: false,
            computed_fields: Some(fields),
        }
    }

    /// Whether the rows follow from the input, and so are valid for any part of it.
    pub const fn are_computed(&self) -> bool {
        self.computed_fields.is_some()
    }

    /// Reads the files of expected rows that a scenario names.
    ///
    /// # Errors
    /// If a sink does not exist, or a file is unreadable or invalid.
    pub fn load(
        scenario: &Scenario,
        topology: &Topology,
        loader: &Loader<'_>,
    ) -> Result<Vec<ExpectedRows>, Diagnostic> {
        let read = |(name, file): (&String, &String)| {
            let error =
                |message| scenario.origin.error_at_value(&format!("expected-rows.{name}"), message);
            let Some(sink) = topology.sinks().find(|sink| sink.name == name) else {
                let help = suggest(name, topology.sinks().map(|sink| sink.name.as_str()), "sinks");
                return Err(error(format!("the topology has no sink `{name}`")).help(help));
            };
            let expected = |rows| ExpectedRows {
                sink: name.clone(),
                file: file.clone(),
                rows,
                has_bare_values: false,
                computed_fields: None,
            };
            if file == NO_ROWS {
                return Ok(expected(BTreeMap::new()));
            }
            let text = loader(file).and_then(|content| content.into_text(file)).map_err(|why| {
                error(why).help(format!(
                    "write the rows by hand; or create an empty file, fill it with `run SCENARIO \
                     --rows {file} --final`, and check that its rows are right"
                ))
            })?;
            if scenario.hosting() == Hosting::Job && !text.lines().any(is_table_line) {
                return Ok(ExpectedRows { has_bare_values: true, ..expected(read_values(&text)) });
            }
            let inputs = sink.inputs.iter();
            let fields = match file.ends_with(RECORDS) {
                true => RowField::of_records(),
                false => inputs.flat_map(|input| RowField::for_input(topology, input)).collect(),
            };
            let rows = read_lines(&text, topology, sink, &fields);
            rows.map(expected).map_err(|error| json::diagnostic(&text, file, error))
        };
        scenario.expected_rows.iter().filter(|(_, file)| !is_query(file)).map(read).collect()
    }

    /// Whether the rows are the keys and values of the records that the sink writes.
    pub fn are_records(&self) -> bool {
        self.file.ends_with(RECORDS) && !self.are_computed()
    }

    /// Compares the expected rows with a table, given as a count per row. A row that was retracted
    /// more often than added is unexpected. The rows of the result are JSON objects, in order.
    pub fn compare(&self, table: &BTreeMap<PublishedRow, i64>) -> RowDifference<String> {
        let mut actual: BTreeMap<NormalizedRow, (PublishedRow, i64)> = BTreeMap::new();
        for (row, times) in table {
            let row = match &self.computed_fields {
                Some(fields) => row.with_json_members().with_fields(fields),
                None => row.clone(),
            };
            let normalized = match row.get("value").filter(|_| self.has_bare_values) {
                Some(value) => {
                    let text = value.as_json().or(value.as_str());
                    value_row(&text.map_or_else(|| json_value(value), String::from)).normalized()
                }
                None => row.normalized(),
            };
            actual.entry(normalized).or_insert((row, 0)).1 += times;
        }
        let mut difference = RowDifference::default();
        for (row, (written, expected)) in &self.rows {
            let times = actual.remove(row).map_or(0, |(_, times)| times);
            difference.add(written.clone(), *expected, times);
        }
        for (row, times) in actual.into_values() {
            difference.add(row.json(), 0, times.abs());
        }
        difference
    }
}

/// Whether a line has the form `{"sink":…,"row":…}`.
fn is_table_line(line: &str) -> bool {
    let has_keys = |root: TreeNode| root.get("sink").is_some() && root.get("row").is_some();
    json::parse_with_nulls(line).is_ok_and(has_keys)
}

/// Returns a row with the single field `value`: the text parsed as JSON if possible, otherwise the
/// text itself.
fn value_row(text: &str) -> PublishedRow {
    // The parser limits nesting, and the row adds one level. So the text must also parse inside
    // brackets.
    let is_json = json::parse_with_nulls(&format!("[{text}]")).is_ok()
        && json::parse_with_nulls(text).is_ok();
    let value = if is_json { Value::json(text) } else { Value::from(text) };
    let field = RowField { name: "value".into(), sql_type: None };
    PublishedRow { values: [value].into(), fields: [field].into() }
}

/// Reads a file with one bare value per line. Returns the text and the count of each row.
fn read_values(text: &str) -> BTreeMap<NormalizedRow, (String, i64)> {
    let mut rows = BTreeMap::new();
    for row in text.lines().filter(|line| !line.is_empty()).map(value_row) {
        rows.entry(row.normalized()).or_insert((row.json(), 0)).1 += 1;
    }
    rows
}

/// Reads the rows of `sink` from a file of JSON lines. Returns the text and the count of each row.
fn read_lines(
    text: &str,
    topology: &Topology,
    sink: &Component,
    fields: &[RowField],
) -> Result<BTreeMap<NormalizedRow, (String, i64)>, SettingsError> {
    let names = Vec::from_iter(fields.iter().map(|field| field.name.clone()));
    let (mut rows, mut start) = (BTreeMap::new(), 0);
    for line in text.split_inclusive('\n') {
        let offset = start;
        start += line.len();
        if line.trim().is_empty() {
            continue;
        }
        let row = read_line(line.trim_end(), topology, sink, &names).map_err(|error| {
            let span = error.span.start + offset..error.span.end + offset;
            SettingsError { span, ..error }
        })?;
        if let Some(row) = row {
            let written = line[row.span.clone()].to_string();
            let row = normalize(&row, line, &|name| type_of(fields, name));
            rows.entry(row).or_insert((written, 0)).1 += 1;
        }
    }
    Ok(rows)
}

/// Parses the row in a line. Returns `None` if the row belongs to another sink.
fn read_line(
    line: &str,
    topology: &Topology,
    sink: &Component,
    fields: &[String],
) -> Result<Option<TreeNode>, SettingsError> {
    let is_object = |node: &TreeNode| matches!(node.tree, SettingsTree::Table(_));
    let root = json::parse_with_nulls(line)?;
    if !is_object(&root) {
        let help = "write one row per line, such as {\"word\":\"storm\",\"count\":3}";
        return Err(root.error("a row must be a JSON object", help));
    }
    let row = match root.get("row").filter(|row| is_object(&row.value)) {
        None => &root,
        Some(row) => {
            let mut keys = root.entries().iter();
            if let Some(other) = keys.find(|entry| entry.key != "sink" && entry.key != "row") {
                let message = format!("unexpected key `{}` in a table row", other.key);
                let help = "write the table instead of its changes: `--rows FILE --final`";
                return Err(SettingsError::new(other.key_span.clone(), message, help));
            }
            if let Some(named) = root.get("sink") {
                let name = named.value.as_text().unwrap_or_default();
                let names = || topology.sinks().map(|sink| sink.name.as_str());
                // The sinks of submitted topologies are called `TOPOLOGY/SINK`.
                if !name.contains('/') && names().all(|known| known != name) {
                    let message = format!("the topology has no sink `{name}`");
                    return Err(named.value.error(message, suggest(name, names(), "sinks")));
                }
                if name != sink.name {
                    return Ok(None);
                }
            }
            &row.value
        }
    };
    if let Some(unknown) = row.entries().iter().find(|entry| !fields.contains(&entry.key)) {
        let message = format!("the rows of `{}` have no field `{}`", sink.name, unknown.key);
        let help = suggest(&unknown.key, fields.iter().map(String::as_str), "fields");
        return Err(SettingsError::new(unknown.key_span.clone(), message, help));
    }
    Ok(Some(row.clone()))
}

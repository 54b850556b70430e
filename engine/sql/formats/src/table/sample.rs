//! Inspects a user's records before a run: finds their timestamps, and diagnoses columns that do
//! not match the data.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use stormglass_api::component::{Outcome, Record};
use stormglass_api::ids::Root;
use stormglass_api::value::Value;
use stormglass_sim::settings::nearest;
use stormglass_sim::time::Instant;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::{RowType, SqlType};

use super::Table;
use super::description::ColumnOrigin;
use super::metadata::event_field;
use crate::error;
use crate::json::names_in;

/// Maximum number of records that are examined for field names and time units.
const EXAMINED_RECORDS: usize = 200;
const MAX_LISTED_FIELDS: usize = 5;
const MAX_NESTED_FIELDS: usize = 3;
const UNKNOWN_CAUSE: &str = "its field is null, or has another name or type";
/// The step of a path that leads to all elements of an array.
const ANY_ELEMENT: usize = usize::MAX;

/// Multiplier and divisor that correct a number, and a description of its error.
const WRONG_UNITS: [(i64, i64, &str); 3] = [
    (1, 1_000, "1,000 times too large, as if milliseconds were read as seconds"),
    (1_000, 1, "1,000 times too small, as if seconds were read as milliseconds"),
    (1, 1_000_000, "1,000,000 times too large, as if nanoseconds were read as milliseconds"),
];

/// Whether milliseconds since 1970 lie in the years 2000 to 2099.
pub fn is_plausible_time(millis: i64) -> bool {
    (946_684_800_000..4_102_444_800_000).contains(&millis)
}

impl Table {
    /// Returns the row that a record adds. A column that cannot be computed from it alone is null.
    pub fn added_row(&self, record: &Record) -> Option<Vec<Value>> {
        let mut rows = Vec::new();
        self.decode_stored(record, &mut rows).ok()?;
        let (_, mut row) = rows.pop().filter(|(kind, _)| kind.adds())?;
        for column in &self.parts.metadata {
            let value = column.read(&record.arriving_at(Instant::ZERO), Root(0));
            row[column.at] = value.unwrap_or(Value::Null);
        }
        for (at, computed) in self.computed.iter().enumerate() {
            if let Some(computed) = computed.as_ref().filter(|computed| computed.is_pure()) {
                row[at] = computed.eval(&row).unwrap_or(Value::Null);
            }
        }
        Some(row)
    }

    /// Returns the time at which Debezium wrote a change event, in milliseconds since 1970.
    pub fn change_time(&self, record: &Record) -> Option<i64> {
        self.format.has_changes().then(|| event_field(&record.text, "ts_ms"))??.parse().ok()
    }

    /// Returns each column that the job needs but that is null in all rows, with the likely cause.
    /// For a column with nested rows, returns the first few such fields.
    pub fn empty_columns(
        &self,
        records: &mut dyn Iterator<Item = Record>,
    ) -> Vec<(String, String)> {
        let mut empty = Vec::from_iter((0..self.columns.len()).filter(|column| {
            self.description.columns[*column].origin == ColumnOrigin::Physical
                && self.used[*column]
                && !self.irrelevant.contains(column)
        }));
        let mut nested = Vec::new();
        for column in &empty {
            NestedField::collect(
                self.columns[*column].ty,
                &[*column],
                &self.columns[*column].name,
                &mut nested,
            );
        }
        // Cross off each column and nested field that has a value in some row.
        let mut examined = Vec::new();
        for record in records {
            let Some(row) = self.added_row(&record) else { continue };
            empty.retain(|column| row[*column] == Value::Null);
            let row = cast::list(row);
            nested.retain(|field| !has_value(&row, &field.path));
            if empty.is_empty() && nested.is_empty() {
                break;
            }
            if examined.len() < EXAMINED_RECORDS {
                examined.push(record);
            }
        }
        let explain = |column: &usize| {
            let cause = self.missing_field(*column, &examined);
            let cause = cause.unwrap_or(UNKNOWN_CAUSE.into());
            (self.columns[*column].name.clone(), cause)
        };
        // Report a nested field only if nothing that contains it is reported.
        let outermost = nested.iter().filter(|field| {
            let is_above = |other: &NestedField| {
                other.path != field.path && field.path.starts_with(&other.path)
            };
            !empty.contains(&field.path[0]) && !nested.iter().any(is_above)
        });
        let fields = outermost
            .take(MAX_NESTED_FIELDS)
            .map(|field| (field.name.clone(), field.cause(&examined)));
        empty.iter().filter(|_| !examined.is_empty()).map(explain).chain(fields).collect()
    }

    /// Describes the fields that the records have instead of a column. Returns `None` if any record
    /// has the column's field.
    fn missing_field(&self, column_index: usize, records: &[Record]) -> Option<String> {
        let (name, mut fields) = (&self.columns[column_index].name, BTreeSet::new());
        for value in records.iter().filter_map(Record::value) {
            fields.extend(self.format.field_names(value)?);
        }
        if fields.contains(name) || !self.parts.in_value.contains(&column_index) {
            return None;
        }
        fields.retain(|field| self.columns.iter().all(|column| column.name != *field));
        Some(no_such_field(name, &fields))
    }

    /// Returns each column whose numbers are converted to times with the wrong unit, and a
    /// description of the error. Examines the computed columns and `expressions`, which are over
    /// the table's rows.
    pub fn misread_times(
        &self,
        expressions: &[Expression],
        records: &mut dyn Iterator<Item = Record>,
    ) -> BTreeSet<(&str, String)> {
        let records = records.take(EXAMINED_RECORDS);
        let rows = Vec::from_iter(records.filter_map(|record| self.added_row(&record)));
        let computed = self.computed.iter().zip(&self.used).filter(|(_, is_used)| **is_used);
        let candidates = computed.filter_map(|(computed, _)| computed.as_ref()).chain(expressions);
        candidates.filter_map(|expression| self.misread_time(expression, &rows)).collect()
    }

    /// Finds the outermost conversion with a wrong unit in an expression. Returns the column that
    /// it reads, and the problem.
    fn misread_time(&self, expression: &Expression, rows: &[Vec<Value>]) -> Option<(&str, String)> {
        let Node::Call(_, args) = &expression.node else { return None };
        let Some(problem) = wrong_unit(expression, rows) else {
            return args.iter().find_map(|arg| self.misread_time(arg, rows));
        };
        let remedy = "TO_TIMESTAMP_LTZ(n, 3) takes milliseconds, TO_TIMESTAMP_LTZ(n, 0) and \
            FROM_UNIXTIME(n) seconds";
        let column = &self.columns[self.first_operand(expression)?];
        Some((column.name.as_str(), format!("{problem}; {remedy}")))
    }

    /// Returns the first column that an expression reads.
    fn first_operand(&self, expression: &Expression) -> Option<usize> {
        (0..self.columns.len()).find(|at| expression.reads_column(&|other| other == *at))
    }

    /// Returns the error for a null in a column that has a `rule`, with the likely cause.
    #[cold]
    pub(super) fn refuse_null(
        &self,
        at: usize,
        rule: &str,
        record: &Record,
        row: &[Value],
    ) -> Outcome {
        let cause = self.cause_of_null(at, record, row);
        let cause = cause.map_or(String::new(), |cause| format!(": {cause}"));
        error(format!("`{}` is {rule}, but has no value{cause}", self.columns[at].name))
    }

    /// Explains why a column is null. For a computed column, follows its first operand.
    fn cause_of_null(&self, column_index: usize, record: &Record, row: &[Value]) -> Option<String> {
        let Some(computed) = &self.computed[column_index] else {
            return self.missing_field(column_index, std::slice::from_ref(record));
        };
        if let Some((column, problem)) = self.misread_time(computed, &[row.to_vec()]) {
            return Some(format!("`{column}` is {problem}"));
        }
        let operand = self.first_operand(computed)?;
        match row[operand] {
            Value::Null => self.cause_of_null(operand, record, row),
            _ => Some(format!(
                "its expression cannot read this `{}`; compare their formats",
                self.columns[operand].name
            )),
        }
    }
}

/// A field of a `ROW` in a column.
struct NestedField {
    /// The index of the column, followed by the field index at each level.
    path: Vec<usize>,
    /// The names along the path, with dots between them.
    name: String,
    row: &'static RowType,
}

impl NestedField {
    /// Appends all row fields within a type, at any depth.
    fn collect(ty: SqlType, path: &[usize], name: &str, fields: &mut Vec<NestedField>) {
        match ty {
            SqlType::Array(element) => {
                Self::collect(*element, &[path, &[ANY_ELEMENT]].concat(), name, fields)
            }
            SqlType::Row(row) => {
                for (index, (field, ty)) in row.fields.iter().enumerate() {
                    let (path, name) = ([path, &[index]].concat(), format!("{name}.{field}"));
                    Self::collect(*ty, &path, &name, fields);
                    fields.push(NestedField { path, name, row });
                }
            }
            _ => {}
        }
    }

    /// Explains why the field is always null, from the names that the records have at its place.
    fn cause(&self, records: &[Record]) -> String {
        let mut names = self.name.rsplit('.');
        let (name, parent) = names.next().zip(names.next()).unwrap_or_default();
        let values = records.iter().flat_map(|record| serde_json::from_str::<Json>(&record.text));
        let mut fields = BTreeSet::from_iter(values.flat_map(|json| names_below(&json, parent)));
        if fields.is_empty() || fields.contains(name) {
            return UNKNOWN_CAUSE.into();
        }
        fields.retain(|field| self.row.fields.iter().all(|(declared, _)| declared != field));
        no_such_field(name, &fields)
    }
}

fn has_value(value: &Value, path: &[usize]) -> bool {
    match (value, path) {
        (Value::List(items), [ANY_ELEMENT, rest @ ..]) => {
            items.iter().any(|item| has_value(item, rest))
        }
        (Value::List(items), [at, rest @ ..]) => {
            items.get(*at).is_some_and(|item| has_value(item, rest))
        }
        _ => *value != Value::Null,
    }
}

/// Returns the names in the objects at the key `parent`, also inside an envelope.
fn names_below(json: &Json, parent: &str) -> Vec<String> {
    let below = |inner| names_below(inner, parent);
    match json {
        Json::Object(fields) => {
            fields.values().flat_map(below).chain(names_in(&json[parent])).collect()
        }
        Json::Array(items) => items.iter().flat_map(below).collect(),
        _ => Vec::new(),
    }
}

/// Describes a missing field, with hints from the `unread` fields of the same object.
fn no_such_field(name: &str, unread: &BTreeSet<String>) -> String {
    let listed = unread.iter().take(MAX_LISTED_FIELDS).map(|field| format!("`{field}`"));
    let hint = match nearest(name, unread.iter().map(String::as_str)) {
        Some(field) if field.eq_ignore_ascii_case(name) => {
            format!(", and names are case-sensitive; did you mean `{field}`?")
        }
        Some(field) => format!("; did you mean `{field}`?"),
        None if unread.is_empty() => String::new(),
        None => format!("; no column reads {}", Vec::from_iter(listed).join(", ")),
    };
    format!("there is no field `{name}`{hint}")
}

/// Returns the error of a call that turns a number into a time, if another unit makes most of the
/// times plausible.
fn wrong_unit(call: &Expression, rows: &[Vec<Value>]) -> Option<&'static str> {
    let Node::Call(operation @ Operation::Function(_), args) = &call.node else { return None };
    if !(call.ty.is_timestamp() && args.first()?.ty.is_number() && call.is_pure()) {
        return None;
    }
    let number = args[0].clone().cast(SqlType::BigInt);
    let numbers = rows.iter().filter_map(|row| Some((number.eval(row).ok()?.as_int()?, row)));
    let numbers = Vec::from_iter(numbers);
    let is_plausible = |number: i64, row: &[Value]| {
        let mut args = args.clone();
        args[0] = Expression::literal(number, SqlType::BigInt);
        let time = Expression::call(operation.clone(), args, call.ty).eval(row);
        time.is_ok_and(|time| time.as_int().is_some_and(is_plausible_time))
    };
    WRONG_UNITS.into_iter().find_map(|(multiplier, divisor, problem)| {
        let corrected = numbers
            .iter()
            .filter(|(number, row)| is_plausible(number.saturating_mul(multiplier) / divisor, row));
        (corrected.count() * 2 > numbers.len()).then_some(problem)
    })
}

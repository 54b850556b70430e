//! Searches for malformed or differently shaped JSON that fails a query over a `VARIANT`. Generated
//! JSON always fits the query.
//!
//! A `Subject` is the part of a script that writes to one sink, and a `Case` is a generated input
//! history for it.

use serde_json::{Value as Json, json};
use stormglass_api::value::Value;
use stormglass_sql_functions::cast::list;

use super::case::{Case, CaseRows};
use super::subject::{Subject, Void};
use super::trial::CheckTrial;

/// Number of histories whose documents are changed.
const HISTORIES: u64 = 8;

/// Returns the documents in which one object or array has become the other.
fn other_shapes(document: &Json) -> Vec<Json> {
    let mut shapes = Vec::new();
    if let Json::Object(members) = document {
        shapes.push(json!([1]));
        for (key, member) in members {
            shapes.extend(other_shapes(member).into_iter().map(|shape| json!({ key: shape })));
        }
    } else if let Json::Array(items) = document {
        shapes.push(json!({}));
        shapes.extend(
            items.iter().flat_map(other_shapes).map(|shape| Json::Array(vec![shape; items.len()])),
        );
    }
    shapes
}

/// Returns the rows in which one document has another shape, or is cut off.
fn other_rows(row: &[Value]) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for (column, value) in row.iter().enumerate() {
        let variants: Vec<Value> = match value {
            Value::List(items) => other_rows(items).into_iter().map(list).collect(),
            Value::Str(text) if text.starts_with(['{', '[']) => {
                let shapes = other_shapes(&text.parse::<Json>().unwrap_or_default());
                shapes
                    .iter()
                    .map(Json::to_string)
                    .chain(["{".to_string()])
                    .map(Value::from)
                    .collect()
            }
            _ => continue,
        };
        rows.extend(
            variants
                .into_iter()
                .map(|variant| [&row[..column], &[variant], &row[column + 1..]].concat()),
        );
    }
    rows
}

impl Subject<'_> {
    /// Returns the error of a case. On Flink, only the cases that fail our engine are run.
    fn error_of(&self, case: &Case) -> Option<String> {
        let schedule = self.render(case).ok()?.schedule;
        let own_error = self.run_own(&schedule).err()?;
        match self.hosted.map_or(Err(own_error), |hosted| self.run_hosted(hosted, &schedule)) {
            Err(Void::Fails(error)) => Some(error.0),
            _ => None,
        }
    }

    /// Takes cases that run without an error, alters one JSON document at a time, and returns the
    /// first error that results.
    pub(super) fn error_by_other_json(&self) -> Option<String> {
        let seeds = (0..HISTORIES).filter(|_| self.source.has_variants());
        let cases =
            seeds.flat_map(|seed| self.draw(CheckTrial::Changes, seed, CaseRows::Generated));
        cases.filter(|case| self.error_of(case).is_none()).find_map(|case| {
            case.events.iter().enumerate().find_map(|(index, (event, _))| {
                other_rows(&event.row).into_iter().find_map(|row| {
                    let mut changed = case.clone();
                    changed.events[index].0.row = row;
                    self.error_of(&changed)
                })
            })
        })
    }
}

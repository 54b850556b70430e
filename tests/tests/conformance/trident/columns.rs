//! What topologies make of the rows of one batch.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use stormglass_engine::api::state::Aggregate;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::window::{COUNT, SUM};

/// A key and a number.
pub(crate) type Row = (String, i64);

pub(crate) fn row(json: &Json) -> Row {
    (json[0].as_str().unwrap_or_default().to_string(), json[1].as_i64().unwrap_or_default())
}

/// An aggregate over rows; without any, its zero.
fn over<'a>(aggregate: &dyn Aggregate, rows: impl IntoIterator<Item = &'a Row>) -> i64 {
    let mut all = aggregate.create();
    rows.into_iter().for_each(|(_, number)| aggregate.add(&mut all, &Value::Int(*number)));
    aggregate.result(&all).as_int().unwrap_or_default()
}

/// The sum of each key; or of all rows under one key.
pub(crate) fn sums(rows: &[Row], key: Option<&str>) -> BTreeMap<String, i64> {
    if let Some(key) = key {
        return [(key.to_string(), over(SUM, rows))].into();
    }
    let mut groups: BTreeMap<String, Vec<&Row>> = BTreeMap::new();
    rows.iter().for_each(|row| groups.entry(row.0.clone()).or_default().push(row));
    groups.into_iter().map(|(key, rows)| (key, over(SUM, rows))).collect()
}

/// What an aggregate gives for a batch, by its name and the number of its values. `parts` are the
/// rows of each partition. None if it is not known.
pub(crate) fn aggregate(name: &str, width: usize, parts: &[Vec<Row>]) -> Option<Vec<Json>> {
    let rows: Vec<Row> = parts.concat();
    let of_all = match (name, width) {
        ("count", 1) => return Some(parts.iter().map(|part| json!([over(COUNT, part)])).collect()),
        ("sum", 1) => json!([over(SUM, &rows)]),
        ("aggregates", 2) => json!([over(COUNT, &rows), over(SUM, &rows)]),
        ("sum", 2) => return Some(sums(&rows, None).iter().map(|group| json!(group)).collect()),
        // The last of equals.
        ("max" | "min", 2) => {
            let sign = if name == "max" { 1 } else { -1 };
            return Some(
                rows.iter().max_by_key(|row| sign * row.1).map(|r| json!(r)).into_iter().collect(),
            );
        }
        _ => return None,
    };
    Some([of_all].into())
}

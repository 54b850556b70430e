//! Aggregations over the rows of one batch.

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

/// Applies an aggregate to rows. Returns its zero value if there are none.
fn fold_rows<'a>(aggregate: &dyn Aggregate, rows: impl IntoIterator<Item = &'a Row>) -> i64 {
    let mut accumulator = aggregate.create();
    rows.into_iter().for_each(|(_, number)| aggregate.add(&mut accumulator, &Value::Int(*number)));
    aggregate.result(&accumulator).as_int().unwrap_or_default()
}

/// Returns the sum per key or, if `key` is given, the sum of all rows under that key.
pub(crate) fn sums(rows: &[Row], key: Option<&str>) -> BTreeMap<String, i64> {
    if let Some(key) = key {
        return [(key.to_string(), fold_rows(SUM, rows))].into();
    }
    let mut groups: BTreeMap<String, Vec<&Row>> = BTreeMap::new();
    rows.iter().for_each(|row| groups.entry(row.0.clone()).or_default().push(row));
    groups.into_iter().map(|(key, rows)| (key, fold_rows(SUM, rows))).collect()
}

/// Computes the aggregate that is identified by its name and its number of output values. `parts`
/// has the rows of each partition. Returns `None` for an unknown aggregate.
pub(crate) fn aggregate(name: &str, width: usize, parts: &[Vec<Row>]) -> Option<Vec<Json>> {
    let rows: Vec<Row> = parts.concat();
    let global = match (name, width) {
        ("count", 1) => {
            return Some(parts.iter().map(|part| json!([fold_rows(COUNT, part)])).collect());
        }
        ("sum", 1) => json!([fold_rows(SUM, &rows)]),
        ("aggregates", 2) => json!([fold_rows(COUNT, &rows), fold_rows(SUM, &rows)]),
        ("sum", 2) => return Some(sums(&rows, None).iter().map(|group| json!(group)).collect()),
        // The last row wins a tie.
        ("max" | "min", 2) => {
            let sign = if name == "max" { 1 } else { -1 };
            return Some(
                rows.iter().max_by_key(|row| sign * row.1).map(|r| json!(r)).into_iter().collect(),
            );
        }
        _ => return None,
    };
    Some([global].into())
}

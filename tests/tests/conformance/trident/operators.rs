//! Builds the windows, joins and aggregates of a recorded topology from the built-in operators.
//!
//! A case does not list the arguments of its operators, so they are inferred from its output.

use std::sync::Arc;

use serde_json::{Value as Json, json};
use stormglass::prelude::untyped::*;

use super::cluster::{first_output, items, partitions};
use super::has_several_per_batch;

/// The names under which cases record the results of these operators.
pub(super) const RESULTS: [&str; 5] = ["joined", "max", "merged", "min", "window"];

/// Adds the operators of a case behind the spout `steps`. `began` is the time of the first batch.
/// Returns the last bolts, which emit their name and a row in the format of the recording.
pub(super) fn add(case: &Json, began: i64, builder: &mut TopologyBuilder) -> Vec<&'static str> {
    let mut names = RESULTS.to_vec();
    names.retain(|name| first_output(case, name).is_some());
    for &name in &names {
        match name {
            "joined" => add_join(case, builder),
            "merged" => add_result(name, "steps", |row| row[..2].to_vec(), builder),
            "window" => {
                let (window, aggregate) = window(case, began);
                let bolt = window.aggregate(&["all"], "", ("number", aggregate));
                builder.bolt("windows", bolt, 1).fields("steps", &["all"]);
                add_result(name, "windows", |row| row[row.len() - 1..].to_vec(), builder);
            }
            _ => add_extreme(case, name, builder),
        }
    }
    names
}

fn list(values: Vec<Value>) -> Value {
    Value::List(Arc::new(values))
}

fn add_result(
    name: &'static str,
    from: &str,
    row: impl Fn(&[Value]) -> Vec<Value> + Send + Sync + 'static,
    builder: &mut TopologyBuilder,
) {
    let named = move |tuple: &Tuple<'_>| vec![name.into(), list(row(tuple.values))];
    builder.bolt(name, Transform::map(&["name", "row"], named), 1).shuffle(from);
}

/// Adds `minBy` or `maxBy`, which give one row for each task of the spout.
fn add_extreme(case: &Json, name: &'static str, builder: &mut TopologyBuilder) {
    let group = if has_several_per_batch(case, name) { "partition" } else { "all" };
    let (ranked, winners) = (format!("{name}-ranked"), format!("{name}-winners"));
    let rank = Transform::map(&["group", "row"], move |tuple| {
        let row = list(vec![tuple.values[1].clone(), tuple.values[0].clone()]);
        vec![tuple.get(group).unwrap().clone(), row]
    });
    builder.bolt(&ranked, rank, 1).shuffle("steps");
    let aggregate = if name == "min" { MIN } else { MAX };
    let bolt = Window::batch().aggregate(&["group"], "", ("row", aggregate));
    builder.bolt(&winners, bolt, 2).fields(&ranked, &["group"]);
    let unrank = |row: &[Value]| row[row.len() - 1].items().iter().rev().cloned().collect();
    add_result(name, &winners, unrank, builder);
}

/// Joins the streams one by one. In Trident, `OUTER` marks a stream that may be missing in a row.
fn add_join(case: &Json, builder: &mut TopologyBuilder) {
    let streams = partitions(case).expect("a join has several spouts") as usize;
    let rows = Vec::from_iter(items(&case["output"]).iter().filter_map(|row| row.get("joined")));
    // With `JoinOutFieldsMode.PRESERVE`, each stream has its own key field.
    let preserves_keys = items(rows[0]).len() == 2 * streams;
    let is_outer = |stream: usize| {
        let column = if preserves_keys { 2 * stream + 1 } else { stream + 1 };
        rows.iter().any(|row| row[column].is_null())
    };
    let names = Vec::from_iter((0..streams).map(|stream| format!("stream-{stream}")));
    let names = Vec::from_iter(names.iter().map(String::as_str));
    for (partition, &name) in (0..).zip(&names) {
        let select = Transform::flat_map(&["key", name], move |tuple| {
            let is_own = tuple.get("partition") == Some(&Value::Int(partition));
            Vec::from_iter(is_own.then(|| tuple.values[..2].to_vec()))
        });
        builder.bolt(name, select, 1).shuffle("steps");
    }
    let mut left = names[0].to_string();
    for right in 1..streams {
        let kind = match ((0..right).all(is_outer), is_outer(right)) {
            (false, false) => JoinKind::Inner,
            (false, true) => JoinKind::Left,
            (true, false) => JoinKind::Right,
            (true, true) => JoinKind::Full,
        };
        let input = |fields: &[&str]| JoinInput::new(&["key"], "", fields);
        let join = Join::new(input(&names[..right]), input(&names[right..=right])).kind(kind);
        let name = format!("join-{right}");
        let bolt = builder.bolt(&name, join.in_window(Window::batch()), 2);
        bolt.fields(&left, &["key"]).fields(names[right], &["key"]);
        left = name;
    }
    let result = move |row: &[Value]| {
        let numbers = &row[row.len() - streams..];
        let with_key = |number: &Value| match number {
            Value::Null => [Value::Null, Value::Null],
            _ => [row[0].clone(), number.clone()],
        };
        match preserves_keys {
            true => numbers.iter().flat_map(with_key).collect(),
            false => [&row[..1], numbers].concat(),
        }
    };
    add_result("joined", &left, result, builder);
}

/// Returns the window of a case. For a count window, this is the smallest one that gives the
/// recorded results before the first failure.
fn window(case: &Json, began: i64) -> (Window, &'static dyn Aggregate) {
    let is_list = first_output(case, "window").is_some_and(|row| row[0].is_array());
    let aggregate = if is_list { COLLECT } else { SUM };
    let seconds = |key: &str| case["parameters"][key].as_u64().map(Span::secs);
    if let Some((size, slide)) = seconds("windowSeconds").zip(seconds("slideSeconds")) {
        // Trident's windows begin with their task, here half a second before the first batch.
        return (Window::sliding(size, slide).offset(began - 500).processing_time(), aggregate);
    }
    let output = items(&case["output"]);
    let failure = output.iter().position(|row| row.get("fails").is_some());
    let before = output[..failure.unwrap_or(output.len())].iter();
    let recorded = Vec::from_iter(before.filter_map(|row| row.get("window")).cloned());
    let rows = items(&case["input"]).iter().flat_map(|step| items(&step["rows"]));
    let numbers = Vec::from_iter(rows.filter_map(|row| row[1].as_i64()));
    let fits = |&(size, slide): &(usize, usize)| {
        let ends = (slide..=numbers.len()).step_by(slide).take(recorded.len());
        let contents = ends.map(|end| &numbers[end.saturating_sub(size)..end]);
        let result =
            |all: &[i64]| if is_list { json!([all]) } else { json!([all.iter().sum::<i64>()]) };
        contents.map(result).eq(recorded.iter().cloned())
    };
    let mut shapes =
        (1..=numbers.len()).flat_map(|size| (1..=size).map(move |slide| (size, slide)));
    let (size, slide) = shapes.find(fits).expect("no count window gives the recorded results");
    let window = match size == slide {
        true => Window::count(size as i64),
        false => Window::sliding_count(size as i64, slide as i64),
    };
    (window.processing_time(), aggregate)
}

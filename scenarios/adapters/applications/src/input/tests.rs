use serde_json::{Value, json};
use stormglass_kafka_wire::registry::SchemaRegistry;

use super::{read, register};
use crate::job::InputTopic;
use crate::rows::decode;

fn input(topic: &str, lines: &[&str]) -> InputTopic {
    let lines = lines.iter().map(ToString::to_string).collect();
    InputTopic { topic: topic.into(), file: format!("{topic}.jsonl"), lines, ..Default::default() }
}

/// Returns the key and the value of each record, as the rows of a sink would have them.
fn decoded(inputs: &[InputTopic]) -> Result<Value, String> {
    let mut registry = SchemaRegistry::default();
    register(inputs, &mut registry);
    let rows = read(inputs)?.into_iter().map(|input| {
        json!(
            [&input.record.key, &input.record.value]
                .map(|bytes| decode(bytes.as_deref(), &registry))
        )
    });
    Ok(rows.collect())
}

#[test]
fn a_line_is_a_value_or_an_envelope() {
    let lines = [
        "plain text",
        r#"{"value": 3, "unit": "m"}"#,
        r#"{"key": "k", "value": null}"#,
        r#"{"key": {"$int": 7}, "value": {"$double": 1.5}}"#,
    ];
    let rows =
        json!([[null, "plain text"], [null, {"value": 3, "unit": "m"}], ["k", null], [7, 1.5]]);
    assert_eq!(decoded(&[input("a", &lines)]), Ok(rows));
    let problem = decoded(&[input("a", &["", r#"{"value": 1, "timestamp": "now"}"#])]);
    assert_eq!(problem.unwrap_err(), "a.jsonl:2: `timestamp` is \"now\"; write a whole number");
}

#[test]
fn files_alternate_and_keep_their_order() {
    let rows =
        decoded(&[input("a", &["a1", "a2", "a3", "a4"]), input("b", &["b1", "b2"])]).unwrap();
    let values = Vec::from_iter((0..6).map(|at| rows[at][1].as_str().unwrap()));
    assert_eq!(values, ["a1", "b1", "a2", "a3", "b2", "a4"]);
}

#[test]
fn avro_is_written_and_read_through_the_registry() {
    let fields = json!([{"name": "id", "type": "string"}, {"name": "n", "type": ["null", "long"]}]);
    let schema = json!({"type": "record", "name": "Order", "fields": fields}).to_string();
    let orders = |line| InputTopic {
        avro_schema: Some(schema.clone()),
        key_field: Some("id".into()),
        ..input("a", &[line])
    };
    let rows = decoded(&[orders(r#"{"id": "x", "n": 4}"#)]);
    assert_eq!(rows, Ok(json!([["x", {"id": "x", "n": 4}]])));
    assert!(decoded(&[orders(r#"{"id": 5}"#)]).unwrap_err().contains("does not fit the schema"));
}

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

/// Returns the datum of a record with one field, in hexadecimal.
fn datum(ty: Value, line: &str) -> Result<String, String> {
    let schema = json!({"type": "record", "name": "R", "fields": [{"name": "a", "type": ty}]});
    let input = InputTopic { avro_schema: Some(schema.to_string()), ..input("a", &[line]) };
    let value = read(&[input])?.remove(0).record.value.unwrap();
    Ok(value[5..].iter().map(|byte| format!("{byte:02x}")).collect())
}

#[test]
fn avro_values_are_exact_or_refused() {
    let decimal = json!({"type": "bytes", "logicalType": "decimal", "precision": 22, "scale": 2});
    let fixed = json!({"type": "fixed", "name": "F", "size": 3,
        "logicalType": "decimal", "precision": 4, "scale": 2});
    let time = |unit| json!({"type": "long", "logicalType": format!("timestamp-{unit}")});
    let union = json!(["null", "long", "string", {"type": "map", "values": "int"}]);
    for (ty, value, expected) in [
        (&decimal, "12.5", Some("0404e2")),
        (&decimal, r#""12.50""#, Some("0404e2")),
        (&decimal, r#""\u0004\u00e2""#, Some("0404e2")),
        (&decimal, "1.280", Some("040080")),
        (&decimal, "-1.28", Some("0280")),
        (&decimal, "0", Some("0200")),
        (&decimal, "184467440737095516.17", Some("12010000000000000001")),
        (&decimal, "12.505", None),
        (&decimal, r#""n/a""#, None),
        (&fixed, "-0.01", Some("ffffff")),
        (&fixed, "100", None),
        (&json!(["null", decimal]), r#"{"bytes": 12.5}"#, Some("020404e2")),
        (&union, "null", Some("00")),
        (&union, "5", Some("020a")),
        (&union, r#""5""#, Some("040235")),
        (&union, r#"{"string": "x"}"#, Some("040278")),
        (&union, r#"{"b": 2, "a": 1}"#, Some("060402610202620400")),
        (&union, "1.5", None),
        (&json!("int"), "4294967296", None),
        (&time("millis"), "7", Some("0e")),
        (&time("micros"), r#""1970-01-01T00:00:00.000007Z""#, Some("0e")),
        (&time("nanos"), r#""1970-01-01 00:00:00.00000001""#, Some("14")),
        (&time("millis"), r#""1970-01-01 00:00:00.000007""#, None),
    ] {
        let found = datum(ty.clone(), &format!(r#"{{"a": {value}}}"#));
        assert_eq!(found.as_deref().ok(), expected, "{value} as {ty}: {found:?}");
    }
    // In a dump, a decimal is its bytes, even if they look like digits.
    let dumped = json!({"value": r#"{"a": "12"}"#}).to_string();
    assert_eq!(datum(decimal, &dumped).unwrap(), "043132");
}

//! Tests of published rows and their comparison with expected rows.

use stormglass_topologies::Registry;

use super::*;
use crate::file::InputFile;

const SCENARIO: &str = r#"
name = "prices"
expected-rows.publish = "rows.jsonl"
input = { rate = "1/s", words = { count = 1 } }
topology.name = "prices"
topology.sql = "CREATE TABLE t (k STRING, price DECIMAL(30, 2), x DOUBLE); SELECT * FROM t"
"#;

fn read(text: &'static str) -> Result<(ExpectedRows, Arc<[RowField]>), Diagnostic> {
    let scenario = Scenario::parse(SCENARIO, "prices.toml").unwrap();
    let topology = scenario.topology(&Registry::default()).unwrap();
    let fields = RowField::for_input(&topology, &topology.find("publish").unwrap().inputs[0]);
    let mut all = ExpectedRows::load(&scenario, &topology, &|_| Ok(InputFile::from_text(text)))?;
    Ok((all.remove(0), fields[1..].into()))
}

fn row(fields: &Arc<[RowField]>, values: [Value; 3]) -> PublishedRow {
    PublishedRow { values: values.into(), fields: Arc::clone(fields) }
}

#[test]
fn numbers_are_compared_by_value_and_a_missing_field_is_null() {
    let text = "{\"price\": 12.5, \"k\": \"a\", \"x\": 1000000000000000000000}\n\n\
                {\"sink\":\"publish\",\"row\":{\"k\":null,\"price\":100.00}}";
    let (expected, fields) = read(text).unwrap();
    let rows = [
        row(&fields, ["a".into(), "12.50".into(), 1e21.into()]),
        row(&fields, [Value::Null, "100.00".into(), Value::Null]),
    ];
    assert_eq!(rows[0].json(), r#"{"k":"a","price":12.50,"x":1e21}"#);
    assert_eq!(expected.compare(&rows.map(|row| (row, 1)).into()), RowDifference::default());
}

#[test]
fn the_last_digit_of_a_long_decimal_counts() {
    let (expected, fields) = read("{\"price\":1234567890123456789012.01}\n{\"k\":\"a\"}").unwrap();
    let long = row(&fields, [Value::Null, "1234567890123456789012.02".into(), Value::Null]);
    let twice = row(&fields, ["a".into(), Value::Null, Value::Null]);
    let difference = expected.compare(&[(long.clone(), 1), (twice, 3)].into());
    assert_eq!(difference.missing, ["{\"price\":1234567890123456789012.01}"]);
    assert_eq!(difference.unexpected, [long.json()]);
    assert_eq!(difference.repeated, ["{\"k\":\"a\"}"; 2]);
}

#[test]
fn an_error_in_the_file_has_its_place() {
    for (text, line, expected) in [
        ("{}\n{\"prise\":1}", 2, "did you mean `price`?"),
        ("[1]", 1, "must be a JSON object"),
        ("{}\n{}\n{\"k\":", 3, "unexpected end of file"),
        ("{\"sink\":\"publsh\",\"row\":{}}", 1, "did you mean `publish`?"),
        ("{\"sink\":\"publish\",\"time_ns\":1,\"row\":{}}", 1, "--final"),
    ] {
        let problem = read(text).unwrap_err();
        assert_eq!(problem.location.as_ref().unwrap().line, line, "{problem}");
        assert!(problem.to_string().contains(expected), "{problem}");
    }
}

#[test]
fn bare_values_are_compared_as_json_or_else_as_text() {
    let rows = read_values("{\"b\": 2.0, \"a\": 1}\n(storm,3)\n(glass, 1)\n");
    let (sink, file) = Default::default();
    let expected = ExpectedRows { sink, file, rows, has_bare_values: true, computed_fields: None };
    let fields: Arc<[RowField]> = RowField::of_records().into();
    let table = [r#"{"a":1,"b":2}"#, "(storm,3)", "(glass,1)"].map(|value| {
        let values = [Value::from("key"), Value::from(value)].into();
        (PublishedRow { values, fields: Arc::clone(&fields) }, 1)
    });
    let difference = expected.compare(&table.into());
    assert_eq!(difference.missing, [r#"{"value":"(glass, 1)"}"#]);
    assert_eq!(difference.unexpected.len(), 1);
}

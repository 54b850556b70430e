//! Tests that a table's columns round-trip through the key, value and metadata of its records.

use stormglass_api::ids::Root;
use stormglass_sim::time::Instant;
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_plan::{Script, ScriptOptions};

/// Turns a line into a record of a table, and describes the record and its rows.
fn round_trip(declaration: &str, line: &str) -> String {
    let text = format!("CREATE TABLE t {declaration}; SELECT * FROM t");
    let script = match Script::parse(&text, &ScriptOptions::default()) {
        Ok(script) => script,
        Err(errors) => return errors[0].error.message.clone(),
    };
    let (codec, mut rows) = (script.codec("t").unwrap(), Vec::new());
    let record = codec.read_line(Instant::ZERO, line).unwrap();
    codec.0.decode(&record, Root(7), &FixedEnvironment, &mut rows).unwrap();
    let key = String::from_utf8_lossy(record.key().unwrap_or_default());
    let again = codec.0.encode(rows[0].0, &rows[0].1).unwrap();
    format!("{key} {} {}{:?}", again.text, rows[0].0.name(), rows[0].1)
}

#[test]
fn columns_are_in_keys_values_and_metadata() {
    let upserts = "(twice AS 2 * n, n INT, k_id INT, o BIGINT METADATA FROM 'offset' VIRTUAL,
        PRIMARY KEY (k_id) NOT ENFORCED) WITH ('connector' = 'upsert-kafka', 'topic' = 't',
        'key.format' = 'json', 'key.fields-prefix' = 'k_', 'value.format' = 'csv',
        'value.fields-include' = 'EXCEPT_KEY')";
    let events = "(n INT, t TIMESTAMP_LTZ(3) METADATA FROM 'value.source.timestamp' VIRTUAL)
        WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'debezium-json')";
    let event = r#"{"source":{"ts_ms":5},"before":null,"after":{"n":1},"op":"c"}"#;
    for (declaration, line, expected) in [
        (upserts, r#"{"k_id":1,"n":4}"#, r#"{"id":1} 4 +I[8, 4, 1, 7]"#),
        (upserts, r#"{"k_id":1,"row_kind":"-D"}"#, r#"{"id":1}  -D[null, null, 1, 7]"#),
        (events, event, &format!(" {event} +I[1, 5]")),
        (&events.replace("value.", ""), "", "`t` has the unknown metadata key 'source.timestamp'"),
        (&upserts.replace("'k_'", "'x'"), "", "`key.fields-prefix` cannot be 'x'"),
    ] {
        assert_eq!(round_trip(declaration, line), expected);
    }
}

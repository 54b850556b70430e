//! Tests of the formats. The expected values were recorded from Flink 2.3.0.

use proptest::proptest;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sql_functions::types::SqlType;

use crate::binlog::BinlogJsonFormat;
use crate::csv::CsvFormat;
use crate::debezium::DebeziumJsonFormat;
use crate::json::JsonFormat;
use crate::raw::RawFormat;
use crate::text::TimestampStyle;
use crate::{FormatColumn, RowFormat};

fn columns(declared: &str) -> Vec<FormatColumn> {
    let column = |text: &str| {
        let (name, ty) = text.split_once(' ').unwrap();
        FormatColumn::new(name, stormglass_sql_syntax::parse_type(ty).unwrap())
    };
    declared.split("; ").map(column).collect()
}

/// Decodes a record, and returns its rows as JSON, or the error.
fn read(format: &dyn RowFormat, declared: &str, value: &str) -> String {
    let (columns, mut rows) = (columns(declared), Vec::new());
    if let Err(error) = format.decode(&columns, Some(value.as_bytes()), &mut rows) {
        return error.0;
    }
    let write = |(kind, row): &(RowKind, Vec<Value>)| {
        let kind = if format.has_changes() { kind.name() } else { "" };
        format!("{kind}{}", JsonFormat::default().write_row(&columns, row).unwrap())
    };
    rows.iter().map(write).collect()
}

#[test]
fn json_fields_are_converted_or_null() {
    let lenient = JsonFormat { ignore_parse_errors: true, ..JsonFormat::default() };
    for (ty, cases) in [
        ("INT", r#"" 12 " = 12 | -1.9 = -1 | 1e3 = 1000 | "+7" = 7 | "1.9" = null | 3e10 = null"#),
        ("INT", r#"3000000000 = null | "" = null | true = null | {"v":5} = null"#),
        ("TINYINT", "127 = 127 | 128 = null | 1.9 = null"),
        ("BOOLEAN", r#"1 = false | "yes" = false | " TRUE " = true"#),
        ("DOUBLE", r#"1e7 = 1.0E7 | 1 = 1.0 | "NaN" = "NaN""#),
        ("DECIMAL(5, 2)", "1.005 = 1.01 | -0.005 = -0.01 | 999.995 = null | 1e2 = 1E+2 | 0.0 = 0"),
        ("STRING", r#"1.50 = "1.50" | "a\"é" = "a\"é" | [1, "a b"] = "[1,\"a b\"]""#),
        ("DATE", r#""2026-01-02" = "2026-01-02" | "2026-02-30" = null | 20455 = null"#),
        (
            "TIME(3)",
            r#""12:34:56.789" = "12:34:56.789" | "00:00:00" = "00:00:00" | "12:34" = null"#,
        ),
        ("TIMESTAMP(0)", r#""2026-01-02 03:04:05.10" = "2026-01-02 03:04:05.1" | 1767323 = null"#),
        ("TIMESTAMP(3)", r#""2026-01-02T03:04:05" = null | "2026-1-2 03:04:05" = null"#),
        ("TIMESTAMP(3)", r#""2026-02-30 24:00:00" = "2026-03-01 00:00:00" | "2026-01-02" = null"#),
        ("TIMESTAMP_LTZ(3)", r#""2026-01-02 03:04:05Z" = "2026-01-02 03:04:05Z""#),
        ("TIMESTAMP_LTZ(3)", r#""2026-01-02 03:04:05" = null"#),
        ("BYTES", r#""YQ==" = "YQ==" | "?" = null"#),
        ("ARRAY<INT>", r#"[1, "2", "x"] = [1,2,null] | [] = [] | {} = null"#),
        ("MAP<STRING, INT>", r#"{"b": 1, "a": null, "b": 2} = {"b":2,"a":null} | 1 = null"#),
        ("ROW<a INT, r ROW<b DATE>>", r#"{"r": {}} = {"a":null,"r":{"b":null}} | [] = null"#),
    ] {
        for (given, expected) in cases.split(" | ").map(|case| case.split_once(" = ").unwrap()) {
            let row = read(&lenient, &format!("v {ty}"), &format!(r#"{{"v": {given}}}"#));
            assert_eq!(row, format!(r#"{{"v":{expected}}}"#), "{given} as {ty}");
        }
    }
}

#[test]
fn a_json_record_has_any_number_of_rows() {
    for (record, rows) in [
        (r#"{"ID":3,"more":[{"id":2}],"n":1} rest"#, r#"{"id":null,"n":1}"#),
        (r#"{"id":5,"id":6,"n":7}"#, r#"{"id":6,"n":null}"#),
        (r#"[{"id":1},{"n":2}]"#, r#"{"id":1,"n":null}{"id":null,"n":2}"#),
        (" ", ""),
        (r#"{"id":"x"}"#, r#"`id` is INT, not `"x"`"#),
        (r#"{"id":8,}"#, "it is not a JSON object: trailing comma at column 9"),
    ] {
        assert_eq!(read(&JsonFormat::default(), "id INT; n INT", record), rows);
    }
    let strict = JsonFormat { fail_on_missing_field: true, ..JsonFormat::default() };
    assert_eq!(read(&strict, "id INT; n INT", r#"{"id":null}"#), "it has no field `n`");
}

#[test]
fn csv_follows_flink_unless_it_is_an_export() {
    let flink = CsvFormat::default();
    let lenient = CsvFormat { ignore_parse_errors: true, ..flink.clone() };
    let export = CsvFormat { is_export: true, ..flink.clone() };
    let other = CsvFormat { delimiter: b'|', null_literal: Some("NA".into()), ..flink.clone() };
    for (format, record, rows) in [
        (&flink, ", 9 ,", r#"{"s":"","n":9}"#),
        (&flink, "a,", "`n` is INT, not ``; `'csv.null-literal' = ''` reads it as NULL"),
        (&flink, "a,1,extra", "wrong number of values: found 3, expected 2"),
        (&flink, "h,1\ni,2", r#"{"s":"h","n":1}"#),
        (&lenient, "b", r#"{"s":"b","n":null}"#),
        (&lenient, "\"f,g\",1.9", r#"{"s":"f,g","n":null}"#),
        (&lenient, "c,7,extra", ""),
        (&lenient, "\"unclosed,1", ""),
        (&export, ",", r#"{"s":null,"n":null}"#),
        (&other, "a,b|NA", r#"{"s":"a,b","n":null}"#),
    ] {
        assert_eq!(read(format, "s STRING; n INT", record), rows, "{record}");
    }
}

#[test]
fn debezium_events_are_changes() {
    let bare = DebeziumJsonFormat::default();
    let wrapped = DebeziumJsonFormat { has_schema: true, ..bare.clone() };
    let envelope = r#"{"schema":{},"payload":{"after":{"n":1},"op":"r"}}"#;
    for (format, record, rows) in [
        (&bare, r#"{"before":{"n":1},"after":{"n":2},"op":"u"}"#, r#"-U{"n":1}+U{"n":2}"#),
        (&bare, r#"{"before":{"n":1},"after":null,"op":"d"}"#, r#"-D{"n":1}"#),
        (&bare, r#"{"after":{},"op":"u"}"#, "its `before` is null; use REPLICA IDENTITY FULL"),
        (&bare, r#"{"op":"t"}"#, "its `op` is `t`, not r, c, u or d"),
        (&bare, "null", ""),
        (&bare, envelope, "it has a `payload`; set 'debezium-json.schema-include' = 'true'"),
        (&wrapped, envelope, r#"+I{"n":1}"#),
        (&wrapped, r#"{"schema":null,"payload":null}"#, ""),
        (&wrapped, r#"{"op":"c"}"#, "it has no `payload`; remove 'debezium-json.schema-include'"),
    ] {
        assert_eq!(read(format, "n INT", record), rows);
    }
}

#[test]
fn each_row_of_a_canal_event_has_its_own_old_values() {
    let canal = BinlogJsonFormat { is_canal: true, ..BinlogJsonFormat::default() };
    let event = r#"{"data":[{"a":1,"b":2},{"a":3,"b":4}],"old":[{"a":0},{"b":null}],
        "type":"UPDATE"}"#;
    let rows = r#"-U{"a":0,"b":2}+U{"a":1,"b":2}-U{"a":3,"b":null}+U{"a":3,"b":4}"#;
    assert_eq!(read(&canal, "a INT; b INT", event), rows);
}

#[test]
fn csv_has_other_quotes_and_escapes() {
    let single = CsvFormat { quote: Some('\''), escape: Some('\\'), ..CsvFormat::default() };
    let bare = CsvFormat { quote: None, allows_comments: true, ..CsvFormat::default() };
    for (format, record, rows) in [
        (&single, "'a,''b',1", r#"{"s":"a,'b","n":1}"#),
        (&single, r"a\,b,1", r#"{"s":"a,b","n":1}"#),
        (&single, "'a,1", "a quote is not closed"),
        (&bare, r#""a,1"#, r#"{"s":"\"a","n":1}"#),
        (&bare, "# a,1", ""),
    ] {
        assert_eq!(read(format, "s STRING; n INT", record), rows, "{record}");
    }
}

#[test]
fn raw_numbers_are_binary() {
    assert_eq!(read(&RawFormat, "n INT", "1234"), r#"{"n":825373492}"#);
    assert_eq!(read(&RawFormat, "n INT", "12"), "its length is 2, but INT needs 4 bytes");
    let write = |value| RawFormat.encode(&columns("n INT"), RowKind::Insert, &[value]).unwrap();
    assert_eq!([write(258.into()), write(Value::Null)], [Some(vec![0, 0, 1, 2]), None]);
}

#[test]
fn each_format_reads_what_it_writes() {
    let columns = columns("d DECIMAL(10, 2); x DOUBLE; t TIMESTAMP(3); b BOOLEAN; s STRING; n INT");
    let time = 1_767_323_045_120.into();
    let row = vec![10_000.into(), 1e7.into(), time, true.into(), "a,\"b\"".into(), Value::Null];
    let csv = CsvFormat { null_literal: Some(String::new()), ..CsvFormat::default() };
    let written = csv.encode(&columns, RowKind::Insert, &row).unwrap().unwrap();
    assert_eq!(written, br#"100.00,1.0E7,"2026-01-02 03:04:05.12",true,"a,""b""","#);
    let json = JsonFormat { timestamps: TimestampStyle::Iso, ..JsonFormat::default() };
    let debezium = DebeziumJsonFormat { has_schema: true, json: json.clone() };
    for (format, kind) in [
        (&csv as &dyn RowFormat, RowKind::Insert),
        (&json, RowKind::Insert),
        (&debezium, RowKind::Delete),
    ] {
        let (value, mut rows) = (format.encode(&columns, kind, &row).unwrap(), Vec::new());
        format.decode(&columns, value.as_deref(), &mut rows).unwrap();
        format.decode(&columns, None, &mut rows).unwrap();
        assert_eq!(rows, [(kind, row.clone())], "{format:?}");
    }
}

proptest! {
    #[test]
    fn plain_fields_have_their_general_values(
        field in r" ?([-+]?[0-9]{0,20}|2026-0[0-2]-[0-3]0 [0-2]4:00:00(\.[0-9]{2,4})?)[ .]?",
        is_export: bool,
    ) {
        let format = CsvFormat { is_export, ..CsvFormat::default() };
        for ty in [SqlType::TinyInt, SqlType::BigInt, SqlType::Char(3), SqlType::Timestamp(0)] {
            let mut row = Vec::new();
            if format.push_plain(Some(&field), ty, &mut row).is_some() {
                assert_eq!(row.pop(), format.parse_field(Some(&field), ty));
            }
            assert!(row.is_empty());
        }
    }
}

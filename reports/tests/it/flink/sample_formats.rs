//! Tests of the sample file formats, as real tools write them. All files have the same three rows.

use super::scripts::assert_shows;
use crate::executable::{CliOutput, Folder};

const COLUMNS: &str = "id BIGINT, note STRING, price DECIMAL(10, 2), weight DOUBLE, gift BOOLEAN,
    placed TIMESTAMP(3), due DATE, code BYTES, tags ARRAY<STRING>, counts MAP<STRING, INT>,
    address ROW<city STRING, since TIMESTAMP(3)>, status STRING";

fn samples(test: &str) -> Folder {
    let folder = Folder::new(&format!("sample-formats-{test}"));
    let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/samples/tests/files"));
    for file in files.unwrap().flatten() {
        std::fs::copy(file.path(), folder.path(file.file_name().to_str().unwrap())).unwrap();
    }
    folder
}

fn kafka(columns: &str, format: &str) -> String {
    format!(
        "({columns}) WITH ('connector' = 'kafka', 'topic' = 'orders',
        'properties.bootstrap.servers' = 'kafka:9092', 'format' = '{format}')"
    )
}

fn select(folder: &Folder, list: &str, table: &str, file: &str) -> CliOutput {
    folder.write("job.sql", &format!("CREATE TABLE t {table}; SELECT {list} FROM t;"));
    folder.run(&["run", "job.sql", "--input", &format!("t={file}"), "--rows", "-"])
}

/// Returns the distinct rows, sorted.
#[track_caller]
fn rows(output: CliOutput) -> Vec<String> {
    assert_shows(&output, 0, &[]);
    let row = |line: &str| line.split_once("\"row\":").unwrap().1.to_string();
    let rows = std::collections::BTreeSet::from_iter(output.out.lines().map(row));
    assert_eq!(rows.len(), 3, "{}", output.out);
    rows.into_iter().collect()
}

#[test]
fn each_format_gives_the_same_rows() {
    let folder = samples("same");
    let read = |format, file: &str| rows(select(&folder, "*", &kafka(COLUMNS, format), file));
    let expected = read("json", "orders.jsonl");
    let parquet = "snappy.parquet gzip.parquet zstd.parquet lz4.parquet duckdb.parquet";
    for (format, files, is_built) in [
        ("json", "json.kcat console.txt", true),
        ("avro", "null.avro deflate.avro snappy.avro zstandard.avro", cfg!(feature = "avro")),
        ("avro", "avro.txt", true),
        ("debezium-json", "null.avro", cfg!(feature = "avro")),
        ("json", parquet, cfg!(feature = "parquet")),
        ("protobuf", "orders.pb orders.kcat", cfg!(feature = "protobuf")),
    ] {
        if is_built {
            for file in files.split(' ') {
                std::fs::copy(folder.path(file), folder.path("orders")).unwrap();
                assert_eq!(read(format, "orders"), expected, "{file} as {format}");
            }
        }
    }
}

#[test]
fn dumps_have_key_partition_time_and_headers() {
    let folder = samples("metadata");
    let columns = "k STRING, id INT, p INT METADATA FROM 'partition' VIRTUAL,
        ts TIMESTAMP_LTZ(3) METADATA FROM 'timestamp', headers MAP<STRING, BYTES> METADATA";
    let format = "json', 'key.format' = 'raw', 'key.fields' = 'k', \
        'value.fields-include' = 'EXCEPT_KEY";
    let list = "CONCAT_WS('|', k, CAST(p AS STRING), CAST(ts AS STRING),
        CAST(headers['via'] AS STRING)) AS parts";
    for file in ["json.kcat", "console.txt"] {
        let output = select(&folder, list, &kafka(columns, format), file);
        assert_shows(&output, 0, &["user:0|0|", "user:1|2|2026-01-31 10:00:02.250|a,b"]);
    }
    folder.write("keys.txt", "user:7\t{\"id\":1}\nProcessed a total of 1 messages\n");
    assert_shows(&select(&folder, list, &kafka(columns, format), "keys.txt"), 0, &["user:7|0|"]);
    folder.write("times.txt", "CreateTime:5\t{\"id\":1}\n");
    let output = select(&folder, list, &kafka(columns, format), "times.txt");
    assert_shows(&output, 64, &["times.txt:1", "print.key=true"]);
}

#[test]
#[cfg(feature = "avro")]
fn the_column_decides_how_a_value_is_read() {
    let folder = samples("types");
    let read = |columns| select(&folder, "*", &kafka(columns, "avro"), "null.avro");
    assert_shows(&read("placed BIGINT"), 0, &["1769853602250"]);
    assert_shows(&read("placed TIMESTAMP_LTZ(3)"), 0, &["10:00:02.25"]);
    assert_shows(&read("weight INT"), 64, &["null.avro", "row 2: `weight` is INT", "has 0.1"]);
    assert_shows(&read("address ROW<city BOOLEAN>"), 64, &["`address.city` is BOOLEAN"]);
}

#[test]
fn a_change_event_in_avro_loses_the_names_of_its_unions() {
    let folder = samples("events");
    folder.write("events", r#"{"before":null,"after":{"shop.Value":{"id":{"int":7}}},"op":"c"}"#);
    let table = kafka("id INT", "debezium-avro-confluent");
    assert_shows(&select(&folder, "*", &table, "events"), 0, &[r#"{"id":7}"#]);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_each_command_takes_the_partitions_of_a_dump() {
    let folder = samples("commands");
    rows(select(&folder, "id", &kafka("id INT", "json"), "json.kcat"));
    for command in
        ["check", "review --savepoint-only job.sql", "review job.sql", "campaign --seeds 0..2"]
    {
        let line = format!("{command} job.sql --input t=json.kcat");
        assert_shows(&folder.run(&Vec::from_iter(line.split(' '))), 0, &[]);
    }
}

#[test]
fn a_dump_without_its_beginning_or_with_two_topics_is_refused() {
    let folder = samples("refused");
    let (dump, table) = (folder.read("json.kcat"), kafka("id INT", "json"));
    folder.write("tail", &dump[20..]);
    assert_shows(&select(&folder, "*", &table, "tail"), 64, &["tail:1", "not a complete line"]);
    folder.write("mixed", &dump.replacen("json", "other", 1));
    assert_shows(&select(&folder, "*", &table, "mixed"), 64, &["mixed:2", "one file per topic"]);
    let both =
        kafka("id INT, topic STRING METADATA VIRTUAL", "json").replace("orders", "json;other");
    assert_eq!(rows(select(&folder, "*", &both, "mixed")).concat().matches("other").count(), 1);
}

#[test]
fn offsets_are_not_renumbered_where_that_changes_the_records_that_are_read() {
    let folder = samples("offsets");
    let (dump, table) = (folder.read("console.txt"), kafka("id INT", "json"));
    folder.write("twice", &dump.repeat(2));
    assert_shows(&select(&folder, "*", &table, "twice"), 64, &["twice:4", "follows offset 1"]);
    folder.write("later", &dump.replace("Offset:", "Offset:7"));
    rows(select(&folder, "*", &table, "later"));
    let format = "json', 'scan.startup.mode' = 'specific-offsets',
        'scan.startup.specific-offsets' = 'partition:0,offset:71";
    let output = select(&folder, "*", &kafka("id INT", format), "later");
    assert_shows(&output, 64, &["later:1", "offset 70 becomes 0 in a run"]);
}

#[test]
#[cfg(feature = "avro")]
fn a_table_of_files_reads_its_own_path() {
    let folder = samples("path");
    std::fs::create_dir_all(folder.path("data/shop=north")).unwrap();
    std::fs::rename(folder.path("snappy.avro"), folder.path("data/shop=north/part-0")).unwrap();
    let table = "(id INT, shop STRING) PARTITIONED BY (shop)
        WITH ('connector' = 'filesystem', 'path' = 'data', 'format' = 'avro')";
    let named = rows(select(&folder, "*", table, "data"));
    assert!(named[0].contains("north"));
    assert_eq!(rows(folder.run(&["run", "job.sql", "--rows", "-"])), named);
}

#[test]
#[cfg(feature = "avro")]
fn a_sample_gives_one_run_wherever_it_is_named_and_its_case_replays() {
    let folder = samples("named");
    folder.write(
        "job.sql",
        &format!("CREATE TABLE t {}; SELECT id FROM t;", kafka("id INT", "json")),
    );
    let digest = |command: &str| {
        let output = folder.run(&Vec::from_iter(command.split(' ').chain(["--json"])));
        assert_shows(&output, 0, &[]);
        let json: serde_json::Value = serde_json::from_str(&output.out).unwrap();
        json.get("outcome").unwrap_or(&json)["digest"].as_str().unwrap().to_string()
    };
    for file in ["json.kcat", "deflate.avro"] {
        let keys = format!("topology.script = 'job.sql'\ntopics.t.jsonl.file = '{file}'\n");
        folder.write("job.toml", &(keys + "cluster.workers = 2\n"));
        folder.write("stormglass.toml", &format!("scripts = ['job.sql']\nsamples.t = '{file}'"));
        let by_flag = digest(&format!("run job.sql --input t={file} --set fault=[] --case a.json"));
        for command in ["run job.toml", "run stormglass.toml --set fault=[]", "replay a.json"] {
            assert_eq!(digest(command), by_flag, "{command} with {file}");
        }
    }
}

#[test]
#[cfg(feature = "avro")]
fn a_pinned_case_names_the_files_that_it_needs() {
    let folder = samples("pin");
    let job = "CREATE TABLE c WITH ('connector' = 'print') AS SELECT id FROM t;";
    folder.write("job.sql", &format!("CREATE TABLE t {}; {job}", kafka("id BIGINT", "avro")));
    folder.write("c.jsonl", r#"{"id":77}"#);
    folder.shell("stormglass run job.sql --input t=null.avro --expect c=c.jsonl --case a.json");
    assert_shows(&folder.run(&["pin", "a.json"]), 0, &["today's job.sql, c.jsonl;"]);
    assert_shows(&folder.run(&["replay", "regressions/a.case.json"]), 1, &["same digest"]);
}

#[test]
fn a_sample_that_would_need_a_guess_is_refused_with_its_line() {
    let folder = samples("ambiguous");
    let columns = "id INT, amount INT, paid BOOLEAN";
    for (format, file, text, place, cause) in [
        ("json", "a.csv", "id,discount,paid\n1,2,true\n", 1, "no column `amount`"),
        ("json", "a.csv", "id,amount,paid\n1,2,true\n\n2,n/a,true\n", 4, "n/a"),
        ("csv", "a.csv", "id,amount,paid\n1,2,true\nTotal,2,true\n", 3, "Total"),
        ("json", "a.csv", "id,amount,paid\n1,2,maybe\n", 2, "`paid` is BOOLEAN"),
        ("csv', 'csv.field-delimiter' = '|", "a.csv", "id|total|paid\n1|2|true\n", 1, "`amount`"),
        ("json", "a.tsv", "id\tamount\tpaid\n1\tNULL\ttrue\n", 2, "may be a null or a text"),
        ("json", "a.txt", "CreateTime:5|k|{\"id\":1}\n", 1, "without `key.separator`"),
        ("json", "a.txt", "id\tamount\tpaid\n1\t2\ttrue\n", 1, "the ending .csv or .tsv"),
        ("json", "a.jsonl", "{\"id\":1}\n{\"id\":2},\n", 2, "`,` follows the JSON value"),
        ("json", "a.jsonl", "{\"id\":1}{\"id\":\n", 1, "follows the JSON value"),
        ("json", "a.json", "[\n{\"id\":1},\n{\"id\":2}\n{\"id\":3}]\n", 4, "this is not JSON"),
        ("json", "a.json", "[\n{\"id\":1},\n", 2, "this is not JSON"),
        ("json", "a.json", "[\n{\"id\":1},\n{\n\"id\":\"x\"}]\n", 3, "`id` is INT"),
        ("json", "a.txt", "d\":1}\nOffset:1\tk\t{}\nOffset:2\tk\t{}\n", 1, "this line lacks"),
    ] {
        folder.write(file, text);
        let output = select(&folder, "*", &kafka(columns, format), file);
        assert_shows(&output, 64, &[&format!("{file}:{place}:"), cause]);
    }
    std::fs::write(folder.path("latin.csv"), b"id\n1\n\xe4\n").unwrap();
    let output = select(&folder, "*", &kafka("id STRING", "json"), "latin.csv");
    assert_shows(&output, 64, &["latin.csv", "line 3 is not UTF-8"]);
}

#[test]
fn a_word_for_null_is_a_text_only_in_quotes() {
    let folder = samples("null-words");
    let table = kafka("note STRING", "json");
    for word in ["NULL", "null", "\\N"] {
        folder.write("a.csv", &format!("note\n{word}\n"));
        assert_shows(&select(&folder, "*", &table, "a.csv"), 64, &["a.csv:2:", "needs quotes"]);
        folder.write("a.csv", &format!("note\n\"{word}\"\n"));
        let row = serde_json::json!({ "note": word }).to_string();
        assert_shows(&select(&folder, "*", &table, "a.csv"), 0, &[&row]);
    }
}

#[test]
fn the_key_in_a_dump_is_no_part_of_a_csv_value() {
    let folder = samples("keyed-csv");
    let read =
        |format, file| select(&folder, "*", &kafka("name STRING, note STRING", format), file);
    folder.write("clean.txt", "a,x\t1\nb,y\t2\nc,z\t3\n");
    let clean = rows(read("csv", "clean.txt"));
    assert!(clean[0].contains(r#"{"name":"a","note":"x\t1"}"#));
    folder.write("keyed.txt", "a\ta,x\nb\tb,y\nc\tc,z\n");
    assert_shows(&read("csv", "keyed.txt"), 64, &["keyed.txt:1:", "`a` may be a key"]);
    let keyed = rows(read("csv', 'key.format' = 'raw', 'key.fields' = 'name", "keyed.txt"));
    assert!(keyed[0].contains(r#"{"name":"a","note":"x"}"#));
}

#[test]
fn a_decimal_in_an_avro_dump_is_its_bytes_or_its_digits() {
    let folder = samples("decimals");
    let read = |text: &str| {
        folder.write("a.txt", &format!(r#"{{"price":{{"bytes":"{text}"}}}}"#));
        select(&folder, "*", &kafka("price DECIMAL(12, 2)", "avro"), "a.txt")
    };
    for text in [r"\u0004\u00e2", "12.50", "12.5"] {
        assert_shows(&read(text), 0, &[r#""price":12.5"#]);
    }
    assert_shows(&read("1.5"), 64, &["a.txt:1:", "`price`"]);
}

#[test]
fn csv_is_converted_to_the_format_of_its_table() {
    let folder = samples("converted");
    let columns = "id INT, placed TIMESTAMP(3), paid BOOLEAN, note STRING";
    let read = |format, file| rows(select(&folder, "*", &kafka(columns, format), file));
    let row = |id| format!("{id},2026-03-04 10:00:00,true,\"a,b|\"\n");
    folder.write("clean.csv", &format!("id,placed,paid,note\n{}", [1, 2, 3].map(row).concat()));
    let expected = read("json", "clean.csv");
    folder.write(
        "other.TSV",
        &format!(
            "note\tpaid\tplaced\tid\n{}",
            [1, 2, 3].map(|id| { format!("a,b|\ttrue\t2026-03-04 10:00:00\t{id}\n") }).concat()
        ),
    );
    for format in ["csv", "csv', 'csv.field-delimiter' = '|", "debezium-json"] {
        assert_eq!(read(format, "other.TSV"), expected, "{format}");
    }
    folder.write(
        "iso.csv",
        "id;placed;paid;note\n1;2026-03-04T10:00:00;1;a,b|\n2.0;2026-03-04T11:00:00+01:00;t;a,b|
3;2026-03-04 10:00:00.000Z;TRUE;a,b|\n",
    );
    for format in ["json", "json', 'json.timestamp-format.standard' = 'ISO-8601"] {
        assert_eq!(read(format, "iso.csv"), expected, "{format}");
    }
}

#[test]
fn json_values_can_span_the_chunks_of_a_large_file() {
    let folder = samples("large");
    let row = |id| serde_json::json!({"id": id % 3, "note": "x".repeat(999)});
    let values = Vec::from_iter((0..200).map(row));
    folder.write("array.json", &format!("{:#}", serde_json::json!(values)));
    folder.write("stream.json", &String::from_iter(values.iter().map(|row| format!("{row:#}\n"))));
    for file in ["array.json", "stream.json"] {
        let output = select(&folder, "COUNT(*) AS n", &kafka("id INT", "json"), file);
        assert_shows(&output, 0, &[r#"{"n":200}"#]);
        assert!(!output.out.contains(r#"{"n":201}"#));
    }
}

#[test]
#[cfg(feature = "protobuf")]
fn the_features_of_a_protobuf_edition_say_what_an_absent_field_is() {
    let folder = samples("editions");
    let table = kafka("id INT, note STRING, amount INT", "protobuf");
    let expected = [r#"{"id":1,"note":"a","amount":5}"#, r#"{"id":2,"note":null,"amount":0}"#];
    assert_shows(&select(&folder, "*", &table, "editions.pb"), 0, &expected);
}

#[test]
fn a_folder_has_its_scripts_however_they_are_saved() {
    let folder = Folder::new("sample-formats-scripts");
    let script = "\u{feff}-- The job\rCREATE TABLE t (id INT) WITH ('connector' = 'kafka',\r\
        'topic' = 't', 'format' = 'json');\r-- The result\r\
        CREATE TABLE o WITH ('connector' = 'print') AS SELECT id + 1 AS id FROM t;\r";
    let utf16 = |text: &str| Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    std::fs::write(folder.path("job.sql"), utf16(script)).unwrap();
    std::fs::write(folder.path("o.jsonl"), utf16("\u{feff}{\"id\":2}\r\n")).unwrap();
    std::fs::write(folder.path("Other.java"), b"// J\xfcrgen\nclass Other {}\n").unwrap();
    folder.write("t.csv", "id\r1\r");
    let run = "stormglass run . --input t=t.csv --expect o=o.jsonl --fault none";
    assert_shows(&folder.shell(run), 0, &["passed"]);
    std::fs::write(folder.path("job.sql"), b"-- The job\n-- J\xfcrgen\nSELECT 1;").unwrap();
    assert_shows(&folder.shell(run), 64, &["job.sql", "line 2 is not UTF-8"]);
}

#[test]
fn a_spout_of_a_flux_file_takes_the_partitions_of_a_dump() {
    let folder = samples("flux");
    folder.write(
        "job.yaml",
        "name: job
spouts: [{ id: t, className: org.apache.storm.kafka.spout.KafkaSpout }]
bolts: [{ id: o, className: org.apache.storm.flux.wrappers.bolts.LogInfoBolt }]
streams: [{ from: t, to: o, grouping: { type: SHUFFLE } }]",
    );
    let output = folder.shell("stormglass run job.yaml --input t=json.kcat --fault none --rows -");
    assert_shows(&output, 0, &[r#""partition":2,"offset":0,"key":"user:1""#]);
}

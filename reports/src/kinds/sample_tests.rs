//! Each kind of job gets the same records from a sample in each format, however it was saved.
//!
//! Both are matched exhaustively, so a new kind or format does not compile without its row. No job
//! runs here: a row checks the records that its job is given.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::{Args, FromArgMatches};
use serde_json::{Value, json};
use stormglass_api::component::Record;
use stormglass_applications::input;
use stormglass_format::scenario::Override;
use stormglass_inputs::file::LineFormat;
use stormglass_inputs::records::{BinaryFormat, DumpFormat, SampleFormat, read_sample};
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;

use super::application::options;
use super::classify::Kind;
use crate::cli::application::ApplicationArgs;
use crate::cli::script::ScriptArgs;
use crate::files::settings::{input_setting, topic_setting};
use crate::files::{self, Files};
use crate::testing::Simulation;

const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/samples/tests/files");
const NOTICE: &str = "Option --property is deprecated and will be removed in a future version.
[2026-01-31 10:00:00,000] WARN Error while fetching metadata: {orders=LEADER_NOT_AVAILABLE}\n";
const LOG: &str = "[2026-01-31 10:00:00,000] WARN [Consumer clientId=console-consumer] Slow\n";
const SCRIPT: &str = "CREATE TABLE t (id INT, headers MAP<STRING, BYTES> METADATA VIRTUAL)
    WITH ('connector' = 'kafka', 'topic' = 't',
    'scan.startup.mode' = 'earliest-offset', 'format' = 'json');
    CREATE TABLE o WITH ('connector' = 'print') AS SELECT id FROM t;";
const SCENARIO: &str = "name = 'job'\ntopology.name = 'word-count'\ninput.rate = '9/s'";
const FLUX: &str = "name: job
spouts: [{ id: t, className: org.apache.storm.kafka.spout.KafkaSpout }]
bolts: [{ id: o, className: org.apache.storm.flux.wrappers.bolts.LogInfoBolt }]
streams: [{ from: t, to: o, grouping: { type: SHUFFLE } }]";

/// Returns the name and the bytes of each sample. All have the records with the ids 0, 1 and 2.
fn samples() -> Vec<(&'static str, Vec<u8>)> {
    let read = |name| std::fs::read(Path::new(FILES).join(name)).unwrap();
    let lines = |line: fn(u8) -> String| String::from_iter((0..3).map(line));
    let texts = [
        ("orders.csv", "id,note\n0,é\n1,\"a\nb\"\n2,\n".to_string()),
        ("orders.tsv", "id\tnote\n0\ta,b\n1\t\n2\té\n".into()),
        ("joined.jsonl", "{\"id\":0}\n{\"id\":1}{\"id\":2}\n".into()),
        ("array.json", json!([{"id": 0}, {"id": 1}, {"id": 2}]).to_string()),
        ("pretty.json", format!("{:#}", json!([{"id": 0}, {"id": 1}, {"id": 2}]))),
        ("stream.jsonl", lines(|id| format!("{:#}\n", json!({"id": id})))),
        (
            "values.txt",
            LOG.to_string()
                + &lines(|id| format!("{{\"id\":{id}}}\n"))
                + "Processed a total of 3 messages",
        ),
        ("keys.txt", NOTICE.to_string() + &lines(|id| format!("k\t{{\"id\":{id}}}\n"))),
        ("a.records.jsonl", lines(|id| format!("{}\n", json!({"key": "k", "value": {"id": id}})))),
    ];
    let files = "orders.jsonl json.kcat console.txt null.avro snappy.parquet orders.pb";
    let texts = texts.into_iter().map(|(name, text)| (name, text.into_bytes()));
    texts.chain(files.split(' ').map(|name| (name, read(name)))).collect()
}

/// Returns the names of the samples in a format.
fn samples_of(format: SampleFormat) -> &'static [&'static str] {
    match format {
        SampleFormat::Csv => &["orders.csv", "orders.tsv"],
        SampleFormat::Lines(LineFormat::Text) => &["values.txt"],
        SampleFormat::Lines(LineFormat::JsonLines) => &["orders.jsonl", "joined.jsonl"],
        SampleFormat::Lines(LineFormat::Json) => &["array.json", "pretty.json", "stream.jsonl"],
        SampleFormat::Dump(DumpFormat::WholeRecords) => &["a.records.jsonl"],
        SampleFormat::Dump(DumpFormat::Kcat) => &["json.kcat"],
        SampleFormat::Dump(DumpFormat::Console(_)) => &["console.txt", "keys.txt"],
        SampleFormat::Binary(BinaryFormat::Avro) => &["null.avro"],
        SampleFormat::Binary(BinaryFormat::Parquet) => &["snappy.parquet"],
        SampleFormat::Binary(BinaryFormat::Protobuf) => &["orders.pb"],
    }
}

/// The parts of a record that a job is given.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Given {
    value: String,
    key: Option<Vec<u8>>,
    headers: Vec<(String, Vec<u8>)>,
}

impl Given {
    /// Returns the field `id` of a JSON object, or the first of a row.
    fn id(&self) -> String {
        match serde_json::from_str::<Value>(&self.value) {
            Ok(Value::Object(row)) => row["id"].to_string().replace('"', ""),
            _ => self.value.split([',', '\t']).next().unwrap().into(),
        }
    }
}

struct Project(tempfile::TempDir);

impl Project {
    fn new() -> Project {
        let project = Project(tempfile::tempdir().unwrap());
        let on_script = "topology.script = 'job.sql'";
        for (name, text) in [
            ("job.sql", SCRIPT),
            ("job.toml", SCENARIO),
            ("test.toml", on_script),
            ("job.yaml", FLUX),
            ("job.jar", ""),
            ("storm-client.jar", ""),
        ] {
            project.write(name, text.as_bytes());
        }
        for name in ["orders.desc", "copy-ORDERS.desc"] {
            project.write(name, &std::fs::read(Path::new(FILES).join("orders.desc")).unwrap());
        }
        project
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn write(&self, name: &str, bytes: &[u8]) -> String {
        std::fs::write(self.path(name), bytes).unwrap();
        self.path(name)
    }

    fn on_cluster(&self, job: &str, setting: Override) -> Vec<Given> {
        let (scenario, files) = files::load_scenario(&self.path(job), &[setting]).unwrap();
        let registry = Registry::default();
        let setup = Setup::new(&Arc::new(scenario), &registry, &|name| files.load(name), 0);
        let given = |record: Record| Given {
            value: record.text.to_string(),
            key: record.key().map(Vec::from),
            headers: record.headers().iter().map(|(n, v)| (n.to_string(), v.to_vec())).collect(),
        };
        setup.unwrap().log.partitions.iter().flat_map(|log| log.records()).map(given).collect()
    }

    fn records_of_application(
        &self,
        kind: Kind,
        job: &str,
        options: &[&str],
    ) -> Vec<input::InputRecord> {
        let command =
            ApplicationArgs::augment_args(ScriptArgs::augment_args(clap::Command::new("run")));
        let matches = command.try_get_matches_from(["run"].iter().chain(options)).unwrap();
        let script = ScriptArgs::from_arg_matches(&matches).unwrap();
        let args = ApplicationArgs::from_arg_matches(&matches).unwrap();
        let job = options::job(kind, job, &script, &args, &[]).unwrap();
        let records = input::read(&job.inputs).unwrap();
        assert!(records.iter().all(|record| record.partition < Some(job.partitions)));
        records
    }

    fn of_application(&self, kind: Kind, job: &str, file: &str, options: &[&str]) -> Vec<Given> {
        let input = format!("--input=t={file}");
        let records = self.records_of_application(kind, job, &[options, &[&input]].concat());
        let given = records.into_iter().map(|input::InputRecord { record, .. }| Given {
            value: String::from_utf8(record.value.unwrap().to_vec()).unwrap(),
            key: record.key.map(|key| key.to_vec()),
            headers: record.headers,
        });
        given.collect()
    }

    /// Returns the records that a job gets from `--input t=FILE`, sorted.
    fn records(&self, kind: Kind, file: &str) -> Vec<Given> {
        let of_table = input_setting("t", file.as_ref(), file);
        let to_input = |setting: Override| setting.moved(&["topics", "t"], "input");
        let jar = self.path("job.jar");
        let mut records = match kind {
            Kind::Sql => self.on_cluster("job.sql", of_table),
            Kind::Scenario => self.on_cluster("job.toml", to_input(of_table)),
            Kind::Flux => self.on_cluster("job.yaml", of_table),
            // Loading a jar needs a JVM. Like this spout, its sources read a topic without a table.
            Kind::FlinkJar => self.on_cluster("job.toml", to_input(topic_setting("t", file))),
            Kind::KafkaJar => self.of_application(kind, &jar, file, &[]),
            Kind::KafkaCommand => self.of_application(kind, "", file, &["--program=true"]),
            Kind::StormJar => self.of_application(kind, &jar, file, &["--storm", &self.path("")]),
        };
        records.sort_by_key(Given::id);
        records
    }
}

/// Returns a text file as editors and shells save it.
fn ways_to_save(bytes: &[u8]) -> Vec<Vec<u8>> {
    let text = str::from_utf8(bytes).unwrap();
    // The line break in a cell is data.
    let with_crlf = text.replace('\n', "\r\n").replace("a\r\nb", "a\nb");
    let marked = format!("\u{feff}{with_crlf}");
    vec![
        text.replace('\n', "\r").into(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.into(),
    ]
}

#[test]
fn each_kind_of_job_reads_each_format() {
    let project = Project::new();
    let files = Files::Folder(PathBuf::new());
    for (name, bytes) in samples() {
        let file = project.write(name, &bytes);
        let (format, _) = read_sample(&file, None, false, &|name| files.load(name)).unwrap();
        assert!(samples_of(format).contains(&name), "{name} is read as {format:?}");
        let mut variants = vec![bytes.clone()];
        if !matches!(format, SampleFormat::Binary(_)) {
            variants.extend(ways_to_save(&bytes));
        }
        let of_script = project.records(Kind::Sql, &file);
        for kind in Kind::ALL.iter().copied() {
            let clean = project.records(kind, &file);
            assert_eq!(
                Vec::from_iter(clean.iter().map(Given::id)),
                ["0", "1", "2"],
                "{kind:?} {name}"
            );
            if let SampleFormat::Dump(_) = format {
                assert!(clean.iter().all(|record| record.key.is_some()));
                assert_eq!(clean, of_script, "{kind:?} {name}");
            }
            for bytes in &variants {
                let variant = project.write(&format!("copy-{}", name.to_uppercase()), bytes);
                assert_eq!(project.records(kind, &variant), clean, "{kind:?} {name} {bytes:?}");
            }
        }
    }
}

#[test]
fn the_test_api_reads_each_format() {
    let project = Project::new();
    for (name, bytes) in samples() {
        let setting = input_setting("t", name.as_ref(), &project.write(name, &bytes));
        let run = Simulation::set(&project.path("test.toml"), &[&setting])
            .cases_into(project.path("runs"))
            .run(0);
        run.rows("o").assert_eq(&["0", "1", "2"]);
    }
}

#[test]
fn an_application_gets_the_times_partitions_and_bytes_of_a_dump() {
    let project = Project::new();
    let dump = std::fs::read(Path::new(FILES).join("orders.kcat")).unwrap();
    let tombstone = json!({"topic": "orders", "partition": 7, "offset": 0, "tstype": "create",
        "ts": 1_769_853_609_000_i64, "key": null, "payload": null});
    let dump = [dump, tombstone.to_string().into_bytes()].concat();
    let input = format!("--input=t={}", project.write("dump", &dump));
    let records =
        project.records_of_application(Kind::KafkaCommand, "", &["--program=true", &input]);
    let places =
        records.iter().map(|input| (input.partition.unwrap(), input.record.timestamp % 10_000));
    assert_eq!(Vec::from_iter(places), [(0, 0), (0, 4_500), (2, 2_250), (7, 9_000)]);
    let messages = std::fs::read(Path::new(FILES).join("orders.pb")).unwrap();
    let first = &messages[1..=usize::from(messages[0])];
    assert_eq!(records[0].record.value.as_deref(), Some(first));
    assert_eq!(records[3].record.value, None);
}

#[test]
fn the_key_field_and_the_avro_schema_apply_to_each_format() {
    let project = Project::new();
    let schema = json!({"type": "record", "name": "A", "fields": [{"name": "id", "type": "int"}]});
    let schema =
        format!("--avro-schema=t={}", project.write("a.avsc", schema.to_string().as_bytes()));
    for (name, bytes) in samples() {
        let file = project.write(name, &bytes);
        let read = |option: &str| {
            project.of_application(Kind::KafkaCommand, "", &file, &["--program=true", option])
        };
        for record in read("--key-field=t=id") {
            assert_eq!(record.key, Some(record.id().into_bytes()), "{name}");
        }
        let mut values = Vec::from_iter(read(&schema).into_iter().map(|record| record.value));
        values.sort();
        assert_eq!(values, ["\0\0\0\0\x01\0", "\0\0\0\0\x01\x02", "\0\0\0\0\x01\x04"], "{name}");
    }
}

#[test]
fn without_a_table_the_rows_must_fit_their_header() {
    let project = Project::new();
    let files = Files::Folder(PathBuf::new());
    for (text, refusal) in [
        ("1,a\n2,b\n", "a.csv:1:1: the header has the value `1`"),
        ("Orders\nid,note\n1,a\n", "a.csv:2:4: line 2 has the wrong number of values"),
        ("u-1,login\nu-2,logout\n", "a.csv:1:1: `u-1` is like the values below it"),
        ("Orders,,\nid,note,at\n", "a.csv:1:9: the header has the column `` twice"),
    ] {
        let file = project.write("a.csv", text.as_bytes());
        let error = read_sample(&file, None, false, &|name| files.load(name)).unwrap_err();
        assert!(error.to_string().contains(refusal), "{error}");
    }
}

#[test]
fn an_event_with_a_field_value_is_never_taken_for_a_whole_record() {
    let project = Project::new();
    let event = r#"{"value":21.50,"key":"a"}"#;
    for (name, text) in [("a.rows.jsonl", event.to_string()), ("a.json", format!("[{event}]"))] {
        let file = project.write(name, text.as_bytes());
        let given = project.of_application(Kind::KafkaCommand, "", &file, &["--program=true"]);
        assert_eq!(given, [Given { value: event.into(), key: None, headers: Vec::new() }]);
    }
    let find = |lines: &[&str]| {
        let lines = Vec::from_iter(lines.iter().map(ToString::to_string));
        input::envelope::find_first("a", &lines).map_err(|why| why[..4].to_string())
    };
    assert_eq!(find(&["text", event]), Ok(Some(2)));
    assert_eq!(find(&[r#"{"value":1,"unit":"m"}"#]), Ok(None));
    assert_eq!(find(&[event, r#"{"value":1,"unit":"m"}"#]), Err("a:1:".into()));
    assert_eq!(find(&["text", r#"{"timestamp":7,"value":21.5}"#]), Err("a:2:".into()));
}

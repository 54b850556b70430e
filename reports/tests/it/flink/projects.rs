//! Tests of jobs that are kept in several files, in Kubernetes manifests, or as dbt models.

use serde_json::json;

use super::scripts::{COUNT, assert_shows};
use crate::executable::Folder;

pub(super) const CLICKS: &str = "CREATE TABLE clicks (page STRING) WITH ('connector' = 'kafka',
    'topic' = 'clicks', 'properties.bootstrap.servers' = '${BROKERS}', 'format' = 'json');\n";
pub(super) const COUNTS: &str =
    "CREATE TABLE counts (page STRING, n BIGINT, PRIMARY KEY (page) NOT ENFORCED)
    WITH ('connector' = 'print');\n";
const TTL: &str = "SET 'table.exec.state.ttl' = '1 h';\n";
pub(super) const ROWS: &str = "--input clicks=clicks.jsonl --rows - --final";
pub(super) const TWO_OF_A: &str = r#"{"sink":"counts","row":{"page":"a","n":2}}"#;

pub(super) fn project(test: &str, files: &[(&str, &str)]) -> Folder {
    let folder = Folder::new(&format!("projects-{test}"));
    folder.write("clicks.jsonl", "{\"page\":\"a\"}\n{\"page\":\"b\"}\n{\"page\":\"a\"}\n");
    for (name, text) in files {
        std::fs::create_dir_all(std::path::Path::new(&folder.path(name)).parent().unwrap())
            .unwrap();
        folder.write(name, text);
    }
    folder
}

/// Returns the output, in one line.
#[track_caller]
pub(super) fn shows(folder: &Folder, arguments: &str, code: i32, parts: &[&str]) -> String {
    let mut output = folder.shell(&format!("FROM_SHELL=b stormglass {arguments} 2>&1"));
    output.out = Vec::from_iter(output.out.split_whitespace()).join(" ");
    assert_shows(&output, code, parts);
    output.out
}

fn manifest(job: &str) -> String {
    format!(
        "apiVersion: flink.apache.org/v1beta1\nkind: FlinkDeployment\nspec:
  flinkConfiguration: {{ execution.checkpointing.interval: 3s }}
  job: {{ jarURI: 'local:///opt/job.jar', parallelism: 3, {job} }}\n"
    )
}

#[test]
fn each_way_to_name_the_files_gives_the_same_rows() {
    let whole = format!("{CLICKS}{COUNTS}{COUNT}");
    let files =
        [("p/a.sql", COUNT), ("p/ddl/b.sql", CLICKS), ("p/ddl/c.sql", COUNTS), ("job", &whole)];
    let folder = project("ways", &files);
    for job in [
        "p",
        "job",
        "p/a.sql p/ddl/b.sql p/ddl/c.sql",
        "p/a.sql --catalog p",
        "p/a.sql --init p/ddl/b.sql --init p/ddl/c.sql",
    ] {
        shows(&folder, &format!("run {job} {ROWS}"), 0, &[TWO_OF_A]);
    }
    let first = shows(&folder, "run p/a.sql --init p/ddl", 0, &["passed"]);
    assert_eq!(shows(&folder, first.split_once("rerun cargo run -- ").unwrap().1, 0, &[]), first);
    shows(&folder, "campaign p --seeds 1", 0, &["passed"]);
    shows(&folder, "run p --case p.json", 0, &[]);
    std::fs::remove_dir_all(folder.path("p")).unwrap();
    shows(&folder, "replay p.json", 0, &["passed"]);
}

#[test]
#[ignore = "slow: many or long runs"]
fn a_setting_reaches_only_its_jobs_and_a_finding_names_its_file() {
    let own = format!("{TTL}\n{COUNT}");
    let other = format!("{CLICKS}{COUNTS}{COUNT}").replace("counts", "totals");
    let tables = format!("{CLICKS}{COUNTS}");
    let folder = project("sessions", &[("a.sql", &own), ("b.sql", &other), ("ddl/t.sql", &tables)]);
    let text = shows(&folder, "check . --seeds 40", 1, &["a.sql:3: ", "line 5 of b.sql"]);
    assert!(!text.contains("b.sql:5: ") && !text.contains("clicks_2"), "{text}");
    folder.write("ddl/settings.sql", TTL);
    shows(&folder, "check . --seeds 40 --out .out", 1, &["a.sql:3: ", "b.sql:5: "]);
    assert!(
        folder.read(".out/totals-ttl.remedy.sql").contains("RESET;\nSET 'table.exec.state.ttl'")
    );
}

#[test]
fn jobs_keep_their_own_declarations_of_one_name() {
    let view =
        |page| format!("CREATE VIEW some_clicks AS SELECT * FROM clicks WHERE page = '{page}';");
    let job = format!("{COUNTS}{}", COUNT.replace("clicks", "chosen"));
    let shared = format!("{CLICKS}CREATE VIEW chosen AS SELECT * FROM some_clicks;");
    let files = [
        ("a/job.sql", &*job),
        ("a/view.sql", &view("a")),
        ("b/job.sql", &job.replace("counts", "totals")),
        ("b/view.sql", &view("b")),
        ("shared.sql", &shared),
    ];
    let of_b = r#"{"sink":"totals","row":{"page":"b","n":1}}"#;
    shows(&project("duplicates", &files), &format!("run . {ROWS}"), 0, &[TWO_OF_A, of_b]);
}

#[test]
fn files_that_do_not_run_limit_the_verdict_and_a_wrong_job_is_an_error() {
    let files = [
        ("job.sql", &*format!("{CLICKS}{COUNTS}SHOW JARS;\n{COUNT}QUIT;")),
        ("db/init.sql", "CREATE TABLE counts (id SERIAL PRIMARY KEY); GRANT ALL ON counts TO a;"),
        ("db/seed.sql", "INSERT INTO counts VALUES (1);"),
        ("db/owner.sql", "CREATE DATABASE reports OWNER shop;"),
        ("peek.sql", "SELECT * FROM clicks;"),
    ];
    let folder = project("left-out", &files);
    for command in ["run .", "check . --seeds 20"] {
        assert!(!shows(&folder, command, 0, &["without peek.sql"]).contains("db/"));
    }
    shows(&folder, "run . -v", 0, &["another database): init.sql, owner.sql, seed.sql in db/"]);
    for wrong in ["paeg, 1", "page, '1'::BIGINT"] {
        folder.write("wrong.sql", &format!("\nINSERT INTO counts SELECT {wrong} FROM clicks;"));
        shows(&folder, "run .", 64, &["wrong.sql:2:", "--exclude wrong.sql"]);
    }
    shows(&folder, "run . --exclude wrong.sql", 0, &["without 2 files"]);
    shows(&folder, "run . --exclude worng.sql", 64, &["does not exist"]);
}

#[test]
fn a_misspelt_file_is_not_taken_for_that_of_another_database() {
    let folder = project("misspelt", &[("job.sql", &format!("{CLICKS}{COUNTS}{COUNT}"))]);
    for text in ["SET table.exec.state.ttl 1h;", "ALTER TABEL clicks ADD n INT;"] {
        folder.write("more.sql", text);
        shows(&folder, "run .", 64, &["more.sql:1:"]);
    }
}

#[cfg(not(feature = "tree-sitter"))]
#[test]
fn a_build_without_parsers_names_the_feature_for_a_source_file_with_sql() {
    let files = [
        ("job.sql", &*format!("{CLICKS}{COUNTS}{COUNT}")),
        ("start.py", "import pyflink\nenv.execute_sql('SELECT 1')"),
    ];
    let folder = project("no-parsers", &files);
    shows(&folder, "run .", 64, &["start.py", "`--features tree-sitter`"]);
    shows(&folder, "run . --exclude start.py", 0, &[]);
}

#[cfg(feature = "tree-sitter")]
#[test]
fn a_source_file_with_sql_makes_the_job_inconclusive_until_it_is_excluded() {
    let launcher = "import org.apache.flink.table.api.*;\nenv.getConfig().set(key, \"2 min\");";
    let files = [
        ("job.sql", &*format!("{CLICKS}{COUNTS}{COUNT}")),
        ("src/Launcher.java", launcher),
        ("src/other.py", "import sqlite3\ndatabase.execute_sql('SELECT 1')"),
    ];
    let folder = project("source-files", &files);
    for command in ["run . --case a.json", "replay a.json", "check . --seeds 20"] {
        shows(&folder, command, 2, &["`--exclude src/Launcher.java`"]);
    }
    assert!(!shows(&folder, "run . --exclude src/Launcher.java", 0, &[]).contains("other.py"));
}

#[test]
fn a_deployment_gives_its_release_settings_and_scripts() {
    let compose = "services:\n  jobmanager:\n    image: flink:1.18.1\n    environment:
      - |\n        FLINK_PROPERTIES=\n        table.exec.state.ttl: 1 h\n";
    let shell = format!("sql-client.sh <<'EOF'\n{CLICKS}{COUNTS}{COUNT}\nEOF\n");
    let application = "parallelism.default: 9\nname: a\nport: 1\n";
    let files = [("compose.yaml", compose), ("submit.sh", &shell), ("app.yaml", application)];
    let folder = project("deployment", &files);
    let said = ["1.18 (compose.yaml:3); the rules of 1.20 apply", "state.ttl = 1 h"];
    assert!(!shows(&folder, "run . -v", 0, &said).contains("app.yaml"));
    folder.write("submit.sh", &shell.replace("BY page", "BY page ON CONFLICT DO DEDUPLICATE"));
    shows(&folder, "run .", 64, &["submit.sh:", "1.20 has no ON CONFLICT"]);
    folder.write("submit.sh", &shell);
    folder.write("start.sh", "flink run -Dtable.exec.state.ttl=2h job.jar");
    shows(&folder, "run .", 2, &["start.sh:1 has SQL or Flink settings"]);
}

#[test]
fn a_folder_uses_its_only_configuration_and_asks_for_one_of_several() {
    let files = [
        ("job.sql", &*format!("{CLICKS}{COUNTS}{COUNT}")),
        ("conf/flink-conf.yaml", "table.exec.state.ttl: 1 h"),
    ];
    let nested = [files[0], ("config.yaml", "table:\n  exec:\n    state:\n      ttl: 1 h")];
    let said = ["the configuration is config.yaml", "checkpoints are off"];
    shows(&project("nested-keys", &nested), "run .", 1, &said);
    let folder = project("configurations", &files);
    shows(&folder, "check . --seeds 40", 1, &["the configuration is conf/flink-conf.yaml", "ttl"]);
    folder.write("local.yaml", "parallelism.default: 3\nexecution.checkpointing.interval: 3s");
    shows(&folder, "run .", 2, &["choose one with --flink-config", "2 files have"]);
    let chosen = ["parallelism.default = 3", "without conf/flink-conf.yaml"];
    shows(&folder, "run . --flink-config ./local.yaml -v", 0, &chosen);
}

#[test]
fn a_file_of_declarations_stands_for_an_outside_catalog() {
    let catalog = "CREATE CATALOG hive WITH ('type' = 'hive');";
    let job = format!("{catalog}{COUNTS}{}", COUNT.replace("clicks", "hive.web.clicks"));
    let folder = project("catalog", &[("job.sql", &job), ("hive.sql", CLICKS)]);
    shows(&folder, "run job.sql", 64, &["not contacted"]);
    shows(&folder, &format!("run job.sql --catalog hive.sql {ROWS}"), 0, &[TWO_OF_A]);
    folder.write("job.sql", &job.replace(catalog, "USE CATALOG hive;"));
    shows(
        &folder,
        &format!("run job.sql --catalog hive.sql {ROWS}"),
        0,
        &[TWO_OF_A, "to be empty"],
    );
}

#[test]
fn a_misplaced_insert_is_not_passed_over_as_a_query() {
    let wrong = "; WITH c AS (SELECT * FROM clicks) INSERT INTO counts SELECT page, 1 FROM c";
    let folder = project("misplaced", &[("job.sql", &format!("{CLICKS}{COUNTS}{COUNT}{wrong}"))]);
    shows(&folder, "run .", 64, &["found `INSERT`"]);
}

#[test]
fn a_placeholder_for_options_needs_no_value() {
    let job = format!("{CLICKS}{COUNTS}{COUNT}").replace("'topic'", "${LOGIN}, 'topic'");
    let job = job.replace("'print'", "'print' ${MORE}");
    let address = "jobmanager.rpc.address: flink\n";
    let folder = project("options", &[("job.sql", &job), ("flink-conf.yaml", address)]);
    shows(&folder, &format!("run . {ROWS}"), 0, &[TWO_OF_A, "(--var): ${LOGIN}, ${MORE}"]);
}

#[test]
fn a_placeholder_in_a_name_needs_no_value() {
    let job = format!("CREATE DATABASE `${{DB}}`; USE ${{DB}};{CLICKS}{COUNTS}{COUNT}");
    let folder = project("names", &[("job.sql", &job.replace("counts", "${STAGE}_counts"))]);
    shows(
        &folder,
        &format!("run job.sql {ROWS}"),
        0,
        &["STAGE__counts", "(--var): ${DB}, ${STAGE}"],
    );
}

#[test]
fn a_placeholder_takes_its_option_the_environment_or_its_default() {
    let query = "-- ${IN_COMMENT}\nSELECT '${FIRST}${FROM_SHELL:-x}${LAST:-c}' FROM clicks;";
    let folder = project("placeholders", &[("job.sql", &format!("{CLICKS}{query}"))]);
    shows(&folder, "run job.sql", 64, &["job.sql:4: no value for ${FIRST} help"]);
    let notes = ["abc", "environment: ${FROM_SHELL}", "${BROKERS}", "placeholder ${LSAT}"];
    shows(&folder, "run job.sql --var FIRST=a --var LSAT=z", 0, &notes);
    shows(&folder, "run job.sql --var FIRST=1 --var FROM_SHELL=2 --var LAST=3", 0, &["123"]);
    shows(&folder, "run word-count --var A=b", 64, &["no SQL script"]);
}

#[test]
fn a_manifest_gives_its_job_and_its_options() {
    let sql = format!("{CLICKS}{COUNTS}{COUNT}");
    let by_path = manifest("args: [/opt/sql/job.sql]");
    let map = "apiVersion: v1\nkind: ConfigMap\ndata:\n  job.sql: |\n    ";
    let mounted = format!("{map}{}\n---\n{by_path}", sql.replace('\n', "\n    "));
    let files = [
        ("sql/job.sql", &*sql),
        ("old/job.sql", "wrong"),
        ("k8s/path.yaml", &by_path),
        ("inline.yaml", &manifest(&format!("args: [{}]", json!(sql)))),
        ("mounted.yaml", &mounted),
        ("wrong.yaml", &mounted.replace("BY page", "BY paeg")),
        ("lost.yaml", &manifest("args: [/opt/lost.sql]")),
        ("two.yaml", &format!("{by_path}---\n{by_path}")),
    ];
    let folder = project("manifests", &files);
    for job in ["k8s", "inline.yaml", "mounted.yaml"] {
        shows(&folder, &format!("run {job} -v"), 0, &["passed", "parallelism.default = 3"]);
    }
    shows(&folder, "run wrong.yaml", 64, &["wrong.yaml:9:"]);
    shows(&folder, "run lost.yaml", 64, &["`/opt/lost.sql` is not in the project"]);
    shows(&folder, "run two.yaml", 64, &["a second deployment"]);
}

#[test]
fn a_session_job_has_the_options_of_its_cluster() {
    let job = "apiVersion: flink.apache.org/v1beta1\nkind: FlinkSessionJob
spec: { deploymentName: shared, job: { parallelism: 3, args: [/opt/job.sql] } }\n";
    let cluster = "---\napiVersion: flink.apache.org/v1beta1\nkind: FlinkDeployment
metadata: { name: shared }
spec: { flinkConfiguration: { execution.checkpointing.interval: 3s, parallelism.default: 1 } }\n";
    let files = [
        ("job.sql", &*format!("{CLICKS}{COUNTS}{COUNT}")),
        ("job.yaml", job),
        ("cluster.yaml", &cluster.replace("shared", "other")),
        ("both", &format!("{job}{cluster}")),
    ];
    let folder = project("session-job", &files);
    shows(&folder, "run job.yaml", 1, &["`shared` has Flink's defaults", "checkpoints are off"]);
    folder.write("cluster.yaml", cluster);
    for job in ["both", "job.yaml", "."] {
        shows(&folder, &format!("run {job} -v"), 0, &["interval = 3s", "parallelism.default = 3"]);
    }
    folder.write("copy.yaml", &cluster.replace("3s", "soon"));
    shows(&folder, "run .", 64, &["cluster.yaml or copy.yaml"]);
    shows(&folder, "run . --exclude cluster.yaml", 64, &["copy.yaml:5"]);
}

#[test]
fn compiled_models_run_unless_they_are_stale() {
    let raw =
        "{{ config() }}\nSELECT page, COUNT(*) AS n FROM {{ source('a', 'clicks') }} GROUP BY page";
    let compiled = json!({
        "metadata": { "dbt_schema_version": "dbt/manifest/v7.json", "adapter_type": "flink" },
        "nodes": { "model.counts": {
            "resource_type": "model", "alias": "counts", "original_file_path": "models/counts.sql",
            "config": { "connector_properties": { "connector": "print" } },
            "raw_code": raw,
            "compiled_code": "\nSELECT page, COUNT(*) AS n FROM web.clicks GROUP BY page",
        }},
        "sources": { "source.clicks": {
            "resource_type": "source", "identifier": "clicks", "relation_name": "web.clicks",
            "original_file_path": "models/sources.yml",
            "columns": { "page": { "name": "page", "data_type": "STRING" } },
            "config": {
                "default_connector_properties": { "connector": "filesystem", "format": "csv" },
                "connector_properties": { "path": "/clicks", "format": "json" },
            },
        }},
    });
    let files = [
        ("dbt_project.yml", "name: web\nprofile: web"),
        ("models/counts.sql", raw),
        ("target/manifest.json", &compiled.to_string()),
    ];
    let folder = project("dbt", &files);
    for job in [".", "target/manifest.json"] {
        shows(&folder, &format!("run {job} {ROWS}"), 0, &[TWO_OF_A]);
    }
    shows(&folder, "run models/counts.sql", 64, &["a model of dbt"]);
    folder.write("models/counts.sql", "SELECT 1");
    shows(&folder, "run .", 64, &["models/counts.sql has changed", "dbt compile"]);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_project_file_replaces_the_flags() {
    let keys = "scripts = ['job.sql']\ninit = ['tables.sql']\nvars.SINK = 'counts'
        samples.clicks = 'in.jsonl'\nexpected.counts = 'out.jsonl'\nallow = ['ttl']";
    let files = [
        ("p/stormglass.toml", keys),
        ("p/tables.sql", &format!("{TTL}{CLICKS}{COUNTS}")),
        ("p/job.sql", &COUNT.replace("counts", "${SINK}")),
        ("p/in.jsonl", r#"{"page":"a"}"#),
        ("p/out.jsonl", r#"{"page":"a","n":1}"#),
    ];
    let folder = project("file", &files);
    for job in ["p", "./p/", "p/stormglass.toml"] {
        shows(&folder, &format!("run {job} --case p.json"), 0, &["passed"]);
        shows(&folder, "replay p.json", 0, &["passed"]);
    }
    let elsewhere = folder.shell("mkdir q; cd q; stormglass replay ../p.json");
    assert_shows(&elsewhere, 0, &["same digest"]);
    shows(&folder, "check p --seeds 40", 0, &["ttl"]);
    shows(&folder, "run p --input clicks=clicks.jsonl", 1, &["out.jsonl"]);
    folder.write("p/stormglass.toml", "\nsample.clicks = 'in.jsonl'");
    shows(&folder, "run p", 64, &["stormglass.toml:2: unknown key `sample`"]);
}

#[test]
fn a_project_starts_no_program_without_consent() {
    let flux = "name: job\nspouts:\n  - id: s
    className: org.apache.storm.flux.wrappers.spouts.FluxShellSpout
    constructorArgs: [[touch, started], [word]]
bolts: [{ id: out, className: org.apache.storm.kafka.bolt.KafkaBolt }]
streams: [{ from: s, to: out, grouping: { type: SHUFFLE } }]";
    let files = [
        ("udf/stormglass.toml", "functions = ['f.py']"),
        ("udf/f.py", "open('started', 'w')"),
        ("udf/job.sql", "SELECT 1;"),
        ("java/job.yaml", &manifest("")),
        ("java/target/job.jar", ""),
        ("storm/job.yaml", flux),
        ("topology", flux),
    ];
    let folder = project("consent", &files);
    for command in [
        "run udf",
        "check udf",
        "review udf udf --savepoint-only",
        "run java/job.yaml",
        "run topology",
    ] {
        shows(&folder, command, 64, &["--allow-programs"]);
    }
    shows(&folder, "run storm", 64, &["storm/job.yaml"]);
    shows(&folder, "check storm/job.yaml", 64, &[]);
    assert_eq!(folder.shell("find . -name started").out, "");
}

#[test]
fn another_file_is_refused_as_what_it_seems_to_be() {
    let folder = project("content", &[]);
    for (name, text, seen) in [
        ("a.yaml", "services:\n  flink: {}", "Docker Compose"),
        ("b.yaml", "jobmanager.rpc.port: 1", "--flink-config"),
        ("c.yaml", "apiVersion: v1\nkind: Service", "manifest of a Service"),
        ("d.py", "import pyflink", "passes no SQL"),
        (
            "e.flux",
            "spouts: [{ id: s, className: Url }]\nbolts: [{ id: b, className: B }]",
            "`Url`",
        ),
    ] {
        folder.write(name, text);
        shows(&folder, &format!("run {name}"), 64, &[seen]);
    }
}

#[test]
fn no_part_of_a_project_is_dropped_and_none_lies_outside() {
    let table = "CREATE TABLE clicks (page STRING)
        WITH ('connector' = 'filesystem', 'path' = 'in.json', 'format' = 'json');";
    let files = [
        ("p/stormglass.toml", ""),
        ("p/.git/HEAD", ""),
        ("p/in.json", "{\"page\":\"a\"}\n{\"page\":\"a\"}\n"),
        ("p/source/clicks.sql", table),
        ("p/target/counts.sql", &format!("{COUNTS}{COUNT}")),
    ];
    let folder = project("bounds", &files);
    for job in ["p", "p/stormglass.toml"] {
        shows(&folder, &format!("run {job} --rows - --final"), 0, &[TWO_OF_A]);
    }
    shows(&folder, "run .", 64, &["a project within"]);
    shows(&folder, "run p --exclude \"$PWD/p/target\"", 64, &["nothing to run"]);
    for (keys, code, said) in [
        ("samples.clicks = '../clicks.jsonl'", 64, "outside the project's repository"),
        ("expected.counts = 'missing.jsonl'", 64, "correct p/stormglass.toml"),
        ("facts = ['views: never deleted']", 64, "stormglass.toml:1"),
        ("facts = ['clicks: never deleted']", 0, "passed"),
    ] {
        folder.write("p/stormglass.toml", keys);
        shows(&folder, "run p", code, &[said]);
    }
    folder.shell("ln -s ../clicks.jsonl p/link.sql");
    shows(&folder, "run p", 64, &["p/link.sql: this file is outside"]);
}

#[test]
fn a_run_refuses_a_fact_that_its_sample_contradicts() {
    let keys = "samples.clicks = 'in.jsonl'\nfacts = ['clicks: equal id are equal rows']";
    let files = [
        ("stormglass.toml", keys),
        ("job.sql", &format!("{}{COUNTS}{COUNT}", CLICKS.replace("(page", "(id INT, page"))),
        ("in.jsonl", "{\"id\":1,\"page\":\"a\"}\n{\"id\":1,\"page\":\"b\"}\n"),
    ];
    let folder = project("facts", &files);
    for command in ["run .", "campaign . --seeds 1"] {
        shows(&folder, command, 64, &["contradicts the fact"]);
    }
}

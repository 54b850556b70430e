//! Tests that an input that affects the result is simulated, or else named in an error or in the
//! verdict.

use super::scripts::{COUNT, assert_shows, job};
use crate::executable::Folder;

fn case(name: &str) -> String {
    format!("{}/../tests/cases/inputs/{name}", env!("CARGO_MANIFEST_DIR"))
}

#[test]
#[ignore = "slow: many or long runs"]
fn a_setting_without_effect_must_be_allowed_by_name() {
    let key = "table.exec.legacy-cast-behaviour";
    let folder = job("unsimulated", &format!("SET '{key}' = 'ENABLED';\n{COUNT}"));
    for command in ["run", "check"] {
        assert_shows(&folder.run(&[command, "job.sql"]), 2, &["inconclusive", key, "in line 6"]);
        assert_shows(&folder.run(&[command, "job.sql", "--allow", "other.key"]), 2, &[key]);
        assert_shows(&folder.run(&[command, "job.sql", "--allow", key]), 0, &["simulated:"]);
        assert_shows(&folder.run(&[command, "job.sql", "--allow", "tll"]), 64, &["`ttl`"]);
    }
    assert_shows(&folder.run(&["campaign", "job.sql", "--seeds", "2"]), 2, &[key]);
    let with_bug = folder.run(&["run", "job.sql", "--bug", "restore-one-too-far"]);
    assert_shows(&with_bug, 1, &["failed"]);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_function_without_code_is_named_and_cannot_check_given_rows() {
    let query = "CREATE FUNCTION shout AS 'a.Shout'; SELECT shout(page) FROM clicks;";
    let folder = job("no-code", query);
    for command in ["run job.sql", "check job.sql", "review job.sql job.sql --savepoint-only"] {
        let output = folder.shell(&format!("stormglass {command}"));
        assert_shows(&output, 0, &[]);
        let text = output.out.replace("\n  ", " ");
        let first = text.lines().next().unwrap();
        assert!(
            first.contains("made-up values of shout") && !first.contains("equals the batch result"),
            "{first}"
        );
    }
    let with_rows = "stormglass run job.sql --input clicks=clicks.jsonl";
    assert_shows(&folder.shell(with_rows), 2, &["inconclusive: `shout`"]);
    assert_shows(&folder.shell(&format!("{with_rows} --allow shout")), 0, &["passed"]);
}

#[test]
fn a_configuration_is_accounted_for_with_and_without_a_script() {
    let folder = job("config-typo", COUNT);
    folder.write("config.yaml", "rest.port: 1\nheartbeat.timout: 9s");
    folder.write("compose.yaml", "services: { jobmanager: { image: flink } }");
    for job in ["job.sql", "word-count --set input.words.count=200"] {
        let run = |file| folder.shell(&format!("stormglass run {job} --flink-config {file}"));
        assert_shows(&run("config.yaml"), 2, &["inconclusive: `heartbeat.timout`"]);
        assert_shows(&run("compose.yaml"), 64, &["none of its keys is a Flink option"]);
    }
}

#[test]
fn the_options_of_a_manifest_take_effect() {
    let (folder, manifest) = (job("manifest", COUNT), case("deployment-manifest.yaml"));
    let output = folder.run(&["run", "job.sql", "-v", "--flink-config", &manifest]);
    assert_shows(&output, 2, &["`restart-strategy.none` gave up", "parallelism.default = 3"]);
    assert_shows(&folder.run(&["run", &manifest]), 64, &["a manifest", "--flink-config"]);
}

#[test]
fn the_settings_of_storm_are_accounted_for() {
    let folder = Folder::new("unsimulated-storm");
    let run = |config: &str, properties: &str| {
        let flux = format!(
            "{{ name: job, config: {{ {config} }},
              spouts: [{{ id: lines, className: org.apache.storm.kafka.spout.KafkaSpout }}],
              bolts: [{{ id: out, className: org.apache.storm.kafka.bolt.KafkaBolt,
                        properties: [{properties}] }}],
              streams: [{{ from: lines, to: out, grouping: {{ type: SHUFFLE }} }}] }}"
        );
        folder.write("job.flux", &flux);
        folder.run(&["run", "job.flux"])
    };
    assert_shows(&run("topology.enable.message.timeouts: true", ""), 0, &["passed"]);
    let parts = ["inconclusive: `topology.enable.message.timeouts`"];
    assert_shows(&run("topology.enable.message.timeouts: false", ""), 2, &parts);
    assert_shows(&run("topology.message.timeout.sec: 3", ""), 2, &["timeout.secs`"]);
    assert_shows(&run("", "{ name: fireAndForget, value: true }"), 2, &["`fireAndForget`"]);
}

#[test]
fn a_built_in_function_without_code_is_refused() {
    let output = Folder::new("built-in").run(&["run", &case("built-in-function.sql")]);
    assert_shows(&output, 64, &["APPROX_COUNT_DISTINCT is not supported", "batch", "--flink"]);
}

#[test]
fn a_number_that_would_overflow_is_refused_with_its_limit() {
    let folder = Folder::new("overflow");
    assert_shows(&folder.run(&["run", &case("too-many-partitions.toml")]), 64, &["30000"]);
    for setting in ["changelog.standby-replicas=65535", "state.bytes-per-key=18000000000GB"] {
        let output = folder.run(&["run", "word-count", "--set", setting]);
        assert_shows(&output, 64, &["out of range", "help: write ", " to "]);
    }
}

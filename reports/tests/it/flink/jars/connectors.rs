//! Jobs with real connectors. Their sources are in `engine/hosts/flink/tests/connectors`.

use super::assert_names;
use super::project::{FLINK_2, Project};
use crate::subprocesses::assert_says;

const JDBC: &str = "jdbc.jar --class-path jdbc --database tables.sql";
const ICEBERG: &str = "iceberg.jar --class-path lakes";
const CAMPAIGN: &str = "campaign --flink auto --jobs 1 --no-shrink --allow flink-defects";

fn project(test: &str) -> Option<Project> {
    Project::new(test, &FLINK_2).inspect(Project::add_connector_jobs)
}

#[test]
#[ignore = "slow: JVMs"]
fn right_jobs_pass_up_to_their_readers() {
    let Some(project) = project("right-connectors") else { return };
    for job in [
        &format!("{JDBC} -- newer"),
        &format!("{JDBC} -- drawn"),
        &format!("{ICEBERG} -- FlinkSink"),
        "paimon.sql --class-path lakes",
        "files.sql --class-path lakes",
    ] {
        let output = project.stormglass(&format!("{CAMPAIGN} --seeds 6 {job}"));
        assert_says(&output, 0, "passed: 6 runs");
        assert!(!output.out.contains("only"), "{}", output.out);
    }
}

#[test]
#[ignore = "slow: JVMs"]
fn campaigns_find_the_defects_of_connectors() {
    let Some(project) = project("connector-defects") else { return };
    for (job, found) in [
        ("copy.sql --class-path jdbc", "does not resume"),
        // A failed call would lead to the next defect first.
        (
            &format!("{JDBC} --set topology.jar.failed-call=none -- xa"),
            "cannot restore its savepoint with parallelism 1",
        ),
        (&format!("{JDBC} --set 'operation=[]' -- xa"), "committed rows that are replayed"),
        (&format!("{JDBC} -- adds"), "a restore repeats its writes"),
        (&format!("{JDBC} -- upsert"), "an old attempt wrote"),
        (&format!("{ICEBERG} -- IcebergSink"), "does not commit all rows"),
    ] {
        let output = project.stormglass(&format!("{CAMPAIGN} --seeds 50 --max-fail 1 {job}"));
        assert_says(&output, 1, found);
    }
    let replay = project.stormglass("replay $(find . -name 'iceberg*.case.json') --allow-programs");
    assert_says(&replay, 1, "same digest");
}

#[test]
#[ignore = "slow: JVMs"]
fn the_database_shows_its_rows_and_names_what_it_refuses() {
    let Some(project) = project("database") else { return };
    let run = |job: &str| project.stormglass(&format!("run {job}"));
    assert_names(&run(&format!("{JDBC} -- dialect")), 2, &["`RETURNING`", "--replace out"]);
    assert_names(&run("jdbc.jar --class-path jdbc -- upsert"), 2, &["`counts`", "--database"]);
    assert_says(
        &run(&format!("{JDBC} --expect out=none --rows rows --final -- newer")),
        1,
        "10 rows",
    );
    assert_eq!(project.folder.read("rows").lines().count(), 10);
    assert_says(&run(&format!("{JDBC} -- two-xa")), 2, "identifier is already in use");
    assert_says(&run(&format!("{JDBC} -- two-dialects")), 0, "passed");
}

#[test]
#[ignore = "slow: JVMs"]
fn no_rows_of_a_dump_are_skipped() {
    let Some(project) = project("dump") else { return };
    let run = |rows: &str| {
        project.folder.write("changed.sql", &format!("{}{rows}", project.folder.read("dump.sql")));
        let options = "--database changed.sql --set 'fault=[]' --rows rows --final";
        project.stormglass(&format!("run copy.sql --flink auto --class-path jdbc {options}"))
    };
    assert_says(&run(""), 0, "passed");
    let rows = project.folder.read("rows");
    assert!(rows.lines().count() == 3 && rows.contains(r"jsonb\\u000B1"), "{rows}");
    assert_says(&run("LOAD DATA INFILE 'items.csv' INTO TABLE items;"), 64, "lacks the syntax");
    assert_says(&run("\\i rows.sql"), 64, "reads only one file");
    let reference = "CREATE TABLE tags (id int, all_tags text[]);
        ALTER TABLE items ADD FOREIGN KEY (id) REFERENCES tags (id);";
    assert_says(&run(reference), 64, "text[]");
    let block = |table| format!("DO $$ BEGIN ALTER TABLE {table} ADD UNIQUE (id); END $$;");
    assert_says(&run(&block("items")), 64, "`DO`");
    assert_says(&run(&block("empty")), 0, "passed");
}

#[test]
#[ignore = "slow: JVMs"]
fn a_survey_finds_the_id_that_a_table_has_as_its_key() {
    let Some(project) = project("ledger") else { return };
    project.pack_classes("jdbc.jar", "connectors.Ledger", "own");
    let survey = project.stormglass(&format!("import jar {JDBC}{}", project.kafka_options()));
    assert_says(&survey, 0, "ledger runs for real, and gets 200 rows");
    let sample = project.folder.read("jdbc-samples/payments.records.jsonl");
    assert!(sample.matches(r#""accountId":1,"#).count() > 1, "{sample}");
    let campaign = format!("{CAMPAIGN} --seeds 50 --max-fail 1 jdbc.toml --allow-programs");
    assert_names(&project.stormglass(&campaign), 1, &["Writer`", "use an upsert"]);
    let replay = project.stormglass("replay $(find . -name '*.case.json') --allow-programs");
    assert_says(&replay, 1, "same digest");
}

#[test]
#[ignore = "slow: JVMs"]
fn an_upgrade_keeps_the_state_of_a_connector_with_a_native_library() {
    let Some(project) = project("native") else { return };
    project.folder.shell("cp jdbc.jar old.jar");
    for old in ["old.jar", "jdbc.jar"] {
        let output = project.stormglass(&format!("review {old} {JDBC} --savepoint-only -- newer"));
        assert_says(&output, 0, "all state is compatible");
    }
}

#[test]
#[ignore = "slow: JVMs"]
fn a_table_with_a_time_absorbs_other_rows() {
    let Some(project) = project("absorbs") else { return };
    let output = project.stormglass(&format!("run {JDBC} -- stamped"));
    assert_names(&output, 0, &["its table is the same", "compared without"]);
    assert!(!output.out.contains("resumes correctly"), "{}", output.out);
}

#[test]
#[ignore = "slow: JVMs"]
fn the_registry_serves_avro() {
    let Some(project) = project("registry") else { return };
    project.pack_classes("job.jar", "connectors.Registry", "own");
    let survey = format!("import jar job.jar --class-path lakes{}", project.kafka_options());
    assert_says(&project.stormglass(&survey), 0, "gets 200 rows");
    assert_says(&project.stormglass("run job.toml --allow-programs"), 0, "none lost");
}

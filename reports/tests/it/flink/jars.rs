//! Java jobs on Flink 1.20 and 2.3. Their sources are in `engine/hosts/flink/tests/java`.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::executable::{CliOutput, EXECUTABLE, Folder};
use crate::kinds::table::Row;
use crate::subprocesses::assert_says;

mod check;
mod connectors;
mod project;
mod scripts;

use project::{FLINK_1, FLINK_2, Project};

#[track_caller]
fn assert_names(output: &CliOutput, code: i32, names: &[&str]) {
    for name in names {
        assert_says(output, code, name);
    }
}

/// Returns the sorted values in the file `rows`.
fn written_rows(project: &Project) -> Vec<String> {
    let value = |line: &str| {
        serde_json::from_str::<Value>(line).unwrap()["row"]["value"].as_str().unwrap().to_string()
    };
    let mut rows = Vec::from_iter(project.folder.read("rows").lines().map(value));
    rows.sort();
    rows
}

/// Returns the sorted rows of `CountInState`.
fn right_counts() -> Vec<String> {
    let rows = (0..300).map(|number| format!("{}: {}", number % 10, number / 10 + 1));
    BTreeSet::from_iter(rows).into_iter().collect()
}

#[test]
fn the_sandbox_seeds_guards_and_shows_a_job() {
    let Some(project) = Project::new("sandbox", &FLINK_2) else { return };
    let output = project.check_sandbox();
    assert_eq!(output.code, Some(0), "{}", output.err);
}

#[test]
#[ignore = "slow: JVMs"]
fn a_flink_jar_has_all_commands() {
    let Some(project) = Project::new("kinds", &FLINK_2) else { return };
    project.pack("job.jar", "pitfalls.CountInField");
    project.pack("right.jar", "right.CountInState");
    let row = Row {
        kind: "flink-jar",
        executable: EXECUTABLE,
        folder: &std::path::PathBuf::from(project.folder.path("")),
        variables: &[
            ("FLINK_HOME", &project.flink),
            ("XDG_CACHE_HOME", env!("CARGO_TARGET_TMPDIR")),
        ],
        job: "job.jar",
        project_file: "job = 'job.jar'",
        fault: "crash worker-1 at 5s",
        fault_table: "at = '5s'\ncrash = { who = 'worker-1' }",
        allow: "late-rows",
        starts_programs: true,
    };
    row.check_commands();
    row.check_studies("right.jar");
    project.pack("wrong.jar", "pitfalls.CountInField");
    row.check_fix("cp wrong.jar job.jar", "cp right.jar job.jar");
}

#[test]
fn an_unfit_flink_or_jdk_is_named() {
    let folder = Folder::new("jars-unfit");
    folder.shell(
        "mkdir -p old/lib new/lib
        touch job.jar old/lib/flink-dist-1.18.1.jar new/lib/flink-dist-2.3.0.jar",
    );
    let run = |flink: &str| {
        folder.shell(&format!("export JAVA_HOME=no-jdk\nstormglass run job.jar --flink {flink}"))
    };
    assert_names(&run("."), 64, &["flink-dist", "FLINK_HOME"]);
    assert_names(&run("old"), 64, &["1.18.1", "1.20 and 2.3"]);
    assert_names(&run("new"), 64, &["no-jdk", "JAVA_HOME"]);
}

#[test]
fn an_exception_of_main_shows_no_secret() {
    let Some(project) = Project::new("secret", &FLINK_2) else { return };
    let options = format!("{} -- password=c4n4ry", project.kafka_options());
    let output = project.run("right.KafkaCounts", &options);
    assert_says(&output, 64, "password=__SECRET_JAR_ARGUMENTS_1__");
    assert!(!output.err.contains("c4n4ry"), "{}", output.err);
}

#[test]
#[ignore = "slow: JVMs"]
fn an_exception_of_an_operator_shows_no_secret() {
    let Some(project) = Project::new("quoted", &FLINK_2) else { return };
    project.pack("job.jar", "inconclusive.QuotesSecrets");
    let output = project.folder.shell(&format!(
        "export API_TOKEN=c4n4ry-inherited XDG_CACHE_HOME='{}'
         stormglass run job.jar --flink '{}' --fault none --junit a.xml -- password=c4n4ry",
        env!("CARGO_TARGET_TMPDIR"),
        project.flink
    ));
    assert_names(&output, 2, &["password=__SECRET_JAR_ARGUMENTS_1__", "__SECRET_API_TOKEN__"]);
    let written = output.out + &output.err + &project.folder.read("a.xml");
    assert!(!written.contains("c4n4ry"), "{written}");
}

#[test]
fn counts_from_kafka_to_kafka_survive_a_crash() {
    for project in Project::on_both("kafka") {
        project.folder.shell("seq 0 299 > numbers.txt");
        let kafka = project.kafka_options();
        let options = format!("{kafka} --input numbers=numbers.txt --rows rows -- EXACTLY_ONCE");
        assert_says(&project.run("right.KafkaCounts", &options), 0, "exactly-once");
        assert_eq!(written_rows(&project), right_counts());
    }
}

/// Only RocksDB shows this bug: it returns a copy of the state, so that each count stays at 1.
#[test]
#[ignore = "slow: JVMs"]
fn a_job_that_starts_without_a_savepoint_keeps_its_backend() {
    let Some(project) = Project::new("backend", &FLINK_2) else { return };
    let redeploy = r#"--set 'operation=[{ at = "10%", upgrade = { from = "nothing" } }]'"#;
    let options = format!("{redeploy} --backend rocksdb --fault none --rows rows");
    project.run("pitfalls.MissingUpdate", &options);
    let rows = written_rows(&project);
    assert!(rows.len() >= 300 && rows.iter().all(|row| row.ends_with(": 1")), "{rows:?}");
}

#[test]
#[ignore = "slow: JVMs"]
fn without_checkpoints_only_a_job_with_a_strategy_restarts() {
    let off = "--set checkpoint.interval=0s";
    let own = format!("{off} --set topology.jar.options.restart-strategy=fixed-delay");
    for project in Project::on_both("restarts") {
        assert_says(&project.run("right.CountInState", off), 1, "failure ends the job");
        assert_says(&project.run("right.CountInState", &own), 0, "rereads all input");
    }
}

#[test]
#[ignore = "slow: JVMs"]
fn right_jobs_pass_on_both_backends_and_after_a_rescale() {
    let jobs = [
        "CacheInField",
        "Windows",
        "BroadcastLabels",
        "CountsToFiles",
        "StagedFiles",
        "AsyncSquares",
        "FlushesBeforeBarrier",
    ];
    for project in Project::on_both("right") {
        for job in jobs {
            project.pack(&format!("{job}.jar"), &format!("right.{job}"));
        }
        assert_says(&project.stormglass("campaign *.jar --seeds 4 --jobs 1"), 0, "passed");
    }
}

#[test]
#[ignore = "slow: JVMs"]
fn lines_that_a_sink_writes_in_close_are_compared() {
    let Some(project) = Project::new("close", &FLINK_2) else { return };
    assert_says(&project.run("pitfalls.WritesInClose", ""), 1, "missing (");
    let parquet = project.run("pitfalls.WritesInClose", "-- PAR1");
    assert_names(&parquet, 0, &["reading numbers.txt fails", "org.apache.parquet"]);
}

#[test]
#[ignore = "slow: JVMs"]
fn missing_and_repeated_lines_are_checked_apart() {
    let Some(project) = Project::new("batches", &FLINK_2) else { return };
    let run = |options: &str| project.run("pitfalls.Batches", options);
    assert_names(&run("--allow repeated-rows"), 1, &["loses rows", "missing-rows:ledger"]);
    assert_says(&run("-- flushes"), 1, "repeated-rows:ledger");
    assert_says(&run("--allow repeated-rows:ledger -- flushes"), 0, "repeated");
}

#[test]
#[ignore = "slow: JVMs"]
fn the_first_line_says_where_the_tested_path_ends() {
    let Some(project) = Project::new("path", &FLINK_2) else { return };
    let replaced = project.run("pitfalls.Batches", "--replace ledger");
    assert_says(&replaced, 0, "only up to the input of ledger");
    project.folder.shell("seq 0 299 > numbers.txt");
    let options = format!("{} --input numbers=numbers.txt -- NONE", project.kafka_options());
    let names = ["only up to the input of out", "DeliveryGuarantee.NONE"];
    assert_names(&project.run("right.KafkaCounts", &options), 0, &names);
    assert_says(&project.run("right.NoRows", ""), 2, "no sink received a row");
}

#[test]
#[ignore = "slow: JVMs"]
fn a_short_sample_passes_unless_its_source_has_no_watermarks() {
    let Some(project) = Project::new("watermarks", &FLINK_1) else { return };
    project.folder.shell("seq 0 59 > numbers.txt");
    let options = format!("{} --input numbers=numbers.txt", project.kafka_options());
    let run = |variant| project.run("pitfalls.NoWatermarks", &format!("{options} -- {variant}"));
    assert_names(&run("none"), 1, &["no watermark", "stuck-watermark"]);
    assert_says(&run("assigned"), 0, "flushed 10 of 10 rows");
    let bounded = run("bounded");
    assert!(bounded.code == Some(0) && !bounded.out.contains("flushed"), "{}", bounded.out);
}

#[test]
#[ignore = "slow: JVMs"]
fn spare_tasks_and_late_records_are_accounted_for() {
    let Some(project) = Project::new("event-time", &FLINK_2) else { return };
    project.folder.shell("seq 0 59 > numbers.txt");
    let input = format!("{} --input numbers=numbers.txt", project.kafka_options());
    let run = |options| project.run("pitfalls.NoWatermarks", &format!("{input} {options}"));
    assert_says(&run("-- four"), 0, "only if numbers has a partition for each of its 4 tasks");
    assert_says(&run("--set topics.numbers.partitions=2 -- four"), 1, "60 rows pending");
    assert_says(&run("--set topics.numbers.partitions=2 -- idle"), 0, "none lost");
    project.folder.shell("echo 1 >> numbers.txt");
    assert_names(&run("-- four"), 1, &["late-rows", "1 row lost"]);
}

#[test]
#[ignore = "slow: JVMs"]
fn nothing_is_sent_after_a_stopping_savepoint() {
    let Some(project) = Project::new("stop", &FLINK_2) else { return };
    project.pack("job.jar", "inconclusive.EmitsAfterStop");
    let options = "--seeds 8..12 --jobs 1 --backend heap --set topology.jar.max-records=60";
    assert_says(
        &project.stormglass(&format!("campaign job.jar {options}")),
        0,
        "checked only for correct operator restores",
    );
}

#[test]
#[ignore = "slow: JVMs"]
fn a_paused_writer_of_files_is_named_unless_zombies_are_excluded() {
    let Some(project) = Project::new("zombie", &FLINK_2) else { return };
    project.pack("job.jar", "right.CountsToFiles");
    for zombies in [true, false] {
        let scenario = format!(
            "name = 'zombies-{zombies}'
            topology.jar = {{ file = 'job.jar', backend = 'heap', zombies = {zombies} }}
            fault = [
                {{ at = '1200ms', crash.who = 'worker-1' }},
                {{ at = '4s', pause = {{ who = 'worker-1', for = '2s' }} }},
            ]"
        );
        project.folder.write(&format!("{zombies}.toml"), &scenario);
    }
    let search = "campaign *.toml --allow-programs --seeds 1 --no-shrink --jobs 1";
    let names = ["failed: 1 of 2", "`same-rows` failed at `out: Writer`", "an old attempt"];
    assert_names(&project.stormglass(search), 1, &names);
}

#[test]
#[ignore = "slow: JVMs"]
fn drawn_ids_batches_and_map_order_are_not_bugs() {
    let Some(project) = Project::new("differs", &FLINK_2) else { return };
    project.pack("job.jar", "inconclusive.DiffersWithoutBug");
    // The third seed rescales.
    let output = project.stormglass("campaign job.jar --seeds 3 --jobs 1 --no-shrink");
    assert_names(&output, 2, &["3 of 3", "(HashOrder)", "hash table"]);
    let output = project.run("inconclusive.IteratesMap", "--set topology.jar.execution=2");
    assert_names(&output, 2, &["(IteratesMap)", "map state"]);
}

#[test]
#[ignore = "slow: JVMs"]
fn late_records_are_not_a_bug() {
    let Some(project) = Project::new("late", &FLINK_1) else { return };
    let output = project.run("right.LateRecords", "--rows rows");
    assert_names(&output, 0, &["order", "each operator resumes correctly"]);
    assert!(project.folder.read("rows").contains(r#""sink":"late""#));
}

#[test]
#[ignore = "slow: JVMs"]
fn each_bug_is_found_and_named() {
    let bugs = [
        ("CountInField", ["(CountInField)", "CountInField.counts"]),
        ("TimeInField", ["(TimeInField)", "TimeInField.times"]),
        ("EarlyWatermark", ["watermark", "before its first record"]),
        ("CountInStaticField", ["(CountInStaticField)", "CountInStaticField.COUNTS"]),
        ("CountInListState", ["(CountInListState)", "list state"]),
        ("MissingUpdate", ["(MissingUpdate)", "`update`"]),
        ("EmitsInSnapshot", ["(EmitsInSnapshot)", "`snapshotState`"]),
        ("SetInMain", ["(SetInMain)", "SetInMain.factor"]),
        ("LossySerializer", ["(LossySerializer)", "`tally`"]),
        ("EnumInKey", ["(CountInState)", "Parity"]),
        ("AppendingCommit", ["ledger", "idempotent"]),
    ];
    let search = "campaign job.jar --seeds 20 --max-fail 1 --no-shrink --jobs 1";
    for project in Project::on_both("pitfalls") {
        for (job, names) in bugs {
            project.pack("job.jar", &format!("pitfalls.{job}"));
            assert_names(&project.stormglass(search), 1, &names);
        }
    }
}

#[test]
#[ignore = "slow: JVMs"]
fn seeds_draw_what_a_restored_task_meets_first() {
    let Some(project) = Project::new("first-event", &FLINK_2) else { return };
    for event in ["timer", "watermark", "barrier"] {
        assert_says(&project.run("pitfalls.SetByRecord", &format!("-- {event}")), 0, "none lost");
        let search = "campaign job.jar --seeds 20 --max-fail 1 --no-shrink --jobs 1";
        assert_says(&project.stormglass(&format!("{search} -- {event}")), 1, "SetByRecord.unit");
    }
    let delayed = "--set topology.jar.restore-delay=timers -- timer";
    assert_says(
        &project.run("pitfalls.SetByRecord", delayed),
        1,
        "so that timers fire before any record",
    );
    let campaign = "campaign job.jar --seeds 1 --set topology.jar.restore-delay=ttl -- timer";
    assert_says(&project.stormglass(campaign), 0, "restore-delay had no effect");
}

#[test]
#[ignore = "slow: JVMs"]
fn a_sink_must_notice_a_call_that_fails_or_hangs() {
    let Some(project) = Project::new("failed-calls", &FLINK_2) else { return };
    project.pack("job.jar", "pitfalls.Loader");
    project.folder.write("tables.sql", "CREATE TABLE loaded (number BIGINT PRIMARY KEY)");
    let campaign = |options: &str| {
        let common = "--no-shrink --jobs 1 --database tables.sql --allow repeated-rows:load";
        project.stormglass(&format!("campaign job.jar {common} {options}"))
    };
    for (target, system) in [("file", "files"), ("table", "database")] {
        let place = format!("to the {system} at pitfalls.Loader.store");
        assert_says(&campaign(&format!("--max-fail 1 -- {target} ignores")), 1, &place);
        assert_says(&campaign(&format!("--seeds 22 -- {target} checks")), 0, "passed");
    }
    let unawaited = |how: &str| {
        campaign(&format!("--set topology.jar.failed-call={how} --max-fail 1 -- table returns"))
    };
    assert_says(&unawaited("hang"), 1, "missing");
    assert_says(&unawaited("none"), 0, "failure:database");
}

#[test]
#[ignore = "slow: JVMs"]
fn the_requests_of_a_sink_are_its_rows_and_can_fail() {
    let Some(project) = Project::new("http", &FLINK_2) else { return };
    project.pack("job.jar", "pitfalls.Loader");
    let campaign = |options: &str| {
        project.stormglass(&format!("campaign job.jar --no-shrink --jobs 1 {options}"))
    };
    assert_says(&project.stormglass("run job.jar -- socket checks"), 2, "stub it with `--http`");
    let keyed = "--http billing:8080 --idempotency-key id --max-fail 1";
    for client in ["socket", "client"] {
        let place = "to the service at billing:8080";
        assert_says(&campaign(&format!("{keyed} -- {client} ignores")), 1, place);
        assert_says(&campaign(&format!("{keyed} --seeds 22 -- {client} checks")), 0, "passed");
    }
    let unkeyed = "--http billing:8080 --set topology.jar.failed-call=none --max-fail 1";
    assert_says(&campaign(&format!("{unkeyed} -- client checks")), 1, "--idempotency-key");
}

#[test]
#[ignore = "slow: JVMs"]
fn only_an_outage_lets_state_expire_before_its_timer() {
    let Some(project) = Project::new("expiry", &FLINK_2) else { return };
    project.folder.shell("seq 0 99 > numbers.txt");
    let run = |options: &str| {
        let input = format!("{} --input numbers=numbers.txt", project.kafka_options());
        project.run("pitfalls.ExpiringRate", &format!("{input} {options}"))
    };
    let outage = "--set topology.jar.restore-delay=ttl";
    assert_names(&run(""), 1, &["the job then fails", "`--allow ttl`"]);
    assert_names(&run("--allow ttl"), 0, &["none lost", "the job then fails"]);
    assert_names(&run(outage), 1, &["expired in an outage of 120s", "NullPointerException"]);
    let right = run(&format!("{outage} -- reloads"));
    assert_says(&right, 0, "none lost");
    assert!(!right.out.contains("expire"), "{}", right.out);
}

#[test]
#[ignore = "slow: JVMs"]
fn expiry_without_an_outage_is_not_blamed_on_one() {
    let Some(project) = Project::new("usual-expiry", &FLINK_2) else { return };
    project.folder.shell("(seq 0 49; seq 0 49) > numbers.txt");
    let options = format!("{} --input numbers=numbers.txt", project.kafka_options());
    let output = project.run("right.DropsQuickRepeats", &format!("{options} --set 'fault=[]'"));
    assert_says(&output, 0, "none lost");
    assert!(!output.out.contains("expire"), "{}", output.out);
}

#[test]
#[ignore = "slow: JVMs"]
fn a_case_is_shrunk_in_a_used_jvm_and_repeats_in_a_new_one() {
    let Some(project) = Project::new("case", &FLINK_2) else { return };
    assert_says(&project.run("pitfalls.CountInField", "--case it.json"), 1, "(CountInField)");
    assert_says(&project.stormglass("replay it.json"), 64, "--allow-programs");
    let shrink = "shrink it.json --allow-programs --runs 6 --jobs 1 --case small.json";
    assert_says(&project.stormglass(shrink), 1, "shrunk");
    let replay = project.stormglass("replay small.json --allow-programs");
    assert_names(&replay, 1, &["same digest", "(CountInField)"]);
    let explanation = project.stormglass("explain small.json --allow-programs");
    assert_names(&explanation, 1, &["restarts from that snapshot", "instead of"]);
    assert_says(&project.stormglass("pin small.json --into pinned --allow-programs"), 0, "job.jar");
    assert_says(&project.stormglass("replay pinned --allow-programs"), 1, "0 of 1 pinned case");
    project.pack("job.jar", "right.CountInState");
    assert_says(&project.stormglass("replay pinned --allow-programs"), 0, "passed: 1 pinned case");
}

#[test]
#[ignore = "slow: JVMs"]
fn operators_are_checked_where_chance_decides_the_rows() {
    let Some(project) = Project::new("chance", &FLINK_2) else { return };
    let names = ["each operator resumes correctly", "(DrawsSample)", "random"];
    assert_names(&project.run("right.DrawsSample", ""), 0, &names);
}

#[test]
#[ignore = "slow: JVMs"]
fn threads_are_scheduled_deterministically() {
    let Some(project) = Project::new("threads", &FLINK_2) else { return };
    assert_says(&project.run("right.Threads", ""), 0, "none lost");
    assert_says(&project.run("right.AwaitsFileReads", ""), 0, "none lost");
    assert_says(&project.run("pitfalls.OwnThread", ""), 1, "OwnThread.latest");
}

#[test]
#[ignore = "slow: JVMs"]
fn a_survey_writes_a_scenario_that_follows_timers_and_times_to_live() {
    for project in Project::on_both("survey") {
        project.pack("job.jar", "right.Visits");
        let survey = format!("import jar job.jar{}", project.kafka_options());
        let names = ["200 generated records", "remote has a stub", "and gets 14 rows"];
        let output = project.stormglass(&survey);
        assert_names(&output, 0, &names);
        assert!(!output.out.contains("--allow-access"), "{}", output.out);
        assert_says(&project.stormglass(&survey), 64, "exists already");
        assert_says(&project.stormglass("run job.toml --allow-programs"), 1, "`--allow ttl`");
        let run = || project.stormglass("run job.toml --allow-programs --allow ttl");
        assert_names(&run(), 0, &["only up to the input of remote", "an outage of 30s"]);
        let expired = project.stormglass("run job.toml --allow-programs --allow ttl --seed 4");
        assert_names(&expired, 0, &["resumes correctly", "expired in an outage of 30s"]);
        project.folder.write("job-samples/visits.records.jsonl", "");
        assert_says(&run(), 2, "no sink received a row");
    }
}

#[test]
#[ignore = "slow: JVMs"]
fn a_survey_passes_over_a_guess_that_a_stub_cannot_read() {
    let Some(project) = Project::new("guesses", &FLINK_2) else { return };
    project.pack("job.jar", "right.Changes");
    assert_says(&project.stormglass("import jar job.jar"), 0, "gets 200 rows");
}

#[test]
#[ignore = "slow: JVMs"]
fn a_survey_learns_from_the_code_that_reads_its_probes() {
    let Some(project) = Project::new("probes", &FLINK_2) else { return };
    for job in ["ParsesTexts", "WalksJson"] {
        project.pack(&format!("{job}.jar"), &format!("right.{job}"));
        let survey = format!("import jar {job}.jar{}", project.kafka_options());
        let output = project.stormglass(&survey);
        assert_says(&output, 0, "print has a stub, and gets");
        assert!(!output.out.contains("no sample reaches"), "{}", output.out);
    }
}

#[test]
#[ignore = "slow: JVMs"]
fn records_of_a_survey_wait_for_their_partners_at_checkpoints() {
    let Some(project) = Project::new("partners", &FLINK_2) else { return };
    project.pack("job.jar", "pitfalls.WaitsInField");
    let survey = format!("import jar job.jar{}", project.kafka_options());
    assert_says(&project.stormglass(&survey), 0, "runs the job");
    let campaign = "campaign job.toml --allow-programs --seeds 10 --jobs 1 --no-shrink";
    assert_says(&project.stormglass(campaign), 1, "WaitsInField.waiting");
}

#[test]
#[ignore = "slow: JVMs"]
fn rows_are_compared_without_their_times_and_random_numbers() {
    let Some(project) = Project::new("volatile", &FLINK_2) else { return };
    assert_says(&project.run("right.ReadsClock", ""), 0, "out is compared without `value.3`");
    assert_says(&project.run("right.DrawsRandom", ""), 0, "out is compared without `value.2`");
}

#[test]
#[ignore = "slow: JVMs"]
fn the_final_table_is_compared_if_rows_depend_on_order() {
    let Some(project) = Project::new("order", &FLINK_1) else { return };
    assert_names(&project.run("inconclusive.DependsOnOrder", "-v"), 0, &["last row", "Reduce"]);
}

#[test]
#[ignore = "slow: JVMs"]
fn a_job_makes_no_connection() {
    let Some(project) = Project::new("socket", &FLINK_2) else { return };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap();
    let output = project.run("inconclusive.WritesToSocket", &format!("-- {}", address.port()));
    assert_names(&output, 2, &["(WritesToSocket)", &address.to_string(), "--allow-access"]);
    assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
#[ignore = "slow: JVMs"]
fn a_job_writes_outside_of_its_folder_only_if_allowed() {
    let Some(project) = Project::new("file", &FLINK_1) else { return };
    let path = project.folder.path("written");
    let run =
        |options: &str| project.run("inconclusive.WritesToFile", &format!("{options} -- '{path}'"));
    assert_names(&run(""), 2, &["(WritesToFile)", "--allow-access"]);
    assert!(!std::fs::exists(&path).unwrap());
    assert_says(&run("--allow-access ."), 0, "passed");
    assert!(std::fs::exists(&path).unwrap());
}

#[test]
#[ignore = "slow: JVMs"]
fn an_endless_loop_ends_with_its_operator() {
    let Some(project) = Project::new("loop", &FLINK_2) else { return };
    let options = "--backend heap --set topology.jar.timeout=15s";
    assert_says(&project.run("inconclusive.EndlessLoop", options), 2, "(EndlessLoop)");
}

#[track_caller]
fn wait_until(is_done: impl Fn() -> bool) {
    assert!((0..1200).any(|_| {
        std::thread::sleep(Duration::from_millis(100));
        is_done()
    }));
}

#[test]
#[ignore = "slow: JVMs"]
fn a_killed_run_leaves_no_jvm_and_no_file() {
    let Some(project) = Project::new("killed", &FLINK_2) else { return };
    project.pack("job.jar", "inconclusive.EndlessLoop");
    let temporary = project.folder.path("temporary");
    std::fs::create_dir(&temporary).unwrap();
    // The timeout is the last argument of the JVM, and tells it from those of other tests.
    let timeout = 1_000_000 + std::process::id();
    let has_jvm =
        || project.folder.shell("ps -A -ww -o args").out.contains(&format!("Main {timeout}"));
    let mut run = Command::new(EXECUTABLE)
        .args(["run", "job.jar", "--flink", &project.flink])
        .arg(format!("--set=topology.jar.timeout={timeout}ms"))
        .env("TMPDIR", &temporary)
        .env("XDG_CACHE_HOME", env!("CARGO_TARGET_TMPDIR"))
        .current_dir(project.folder.path(""))
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    wait_until(has_jvm);
    run.kill().and_then(|()| run.wait()).unwrap();
    wait_until(|| !has_jvm() && std::fs::read_dir(&temporary).unwrap().next().is_none());
}

#[test]
#[ignore = "slow: JVMs"]
fn an_upgrade_reports_the_restore_status_of_each_state() {
    for (release, job, code, expected) in [
        (&FLINK_1, "AddedFilter", 0, "kept `offsets` of Source: numbers, `count`"),
        (&FLINK_2, "ChangedUid", 1, "refused `count`"),
        (&FLINK_1, "ChangedType", 1, "refused `count`"),
        (&FLINK_1, "ChangedUnit", 1, "no error, but the rows are wrong"),
        (&FLINK_2, "RenamedState", 1, "lost `count`"),
        (&FLINK_1, "LazyState 299", 0, "kept `offsets` of Source: numbers, `count`"),
        (&FLINK_2, "LazyState 1000", 2, "unknown `count`"),
    ] {
        let (job, argument) = job.split_once(' ').unwrap_or((job, ""));
        let Some(project) = Project::new(job, release) else { return };
        project.pack("old.jar", "right.CountInState");
        project.pack("new.jar", &format!("upgrades.{job}"));
        let output =
            project.stormglass(&format!("review old.jar new.jar --savepoint-only -- {argument}"));
        assert_says(&output, code, expected);
    }
}

#[test]
#[ignore = "slow: JVMs"]
fn an_upgrade_with_other_rows_names_the_field_that_it_resets() {
    let Some(project) = Project::new("reset", &FLINK_2) else { return };
    let old = include_str!("../../../../engine/hosts/flink/tests/java/upgrades/SumInClass.java");
    project.folder.shell("mkdir -p sources/upgrades");
    for (jar, field) in [("old.jar", "total"), ("new.jar", "balance")] {
        project.folder.write("sources/upgrades/SumInClass.java", &old.replace("total", field));
        project.pack_classes(jar, "upgrades.SumInClass", &project.compile("sources"));
    }
    let output = project.stormglass("review old.jar new.jar --savepoint-only");
    assert_says(&output, 1, "loses `total`, and `balance` starts empty");
}

#[test]
#[ignore = "slow: JVMs"]
fn a_new_project_passes_until_its_update_is_deleted() {
    let Some(project) = Project::new("new", &FLINK_2) else { return };
    assert_says(&project.stormglass("new shop --java"), 0, "mvn verify");
    let run = || {
        let classes = project.compile("shop/src/main/java");
        project.pack_classes("job.jar", "example.OrderCounts", &classes);
        let kafka = project.kafka_options();
        project.stormglass(&format!("run job.jar --seed 1 --input orders=shop/orders.jsonl{kafka}"))
    };
    assert_says(&run(), 0, "passed");
    let options = format!("--snapshot kept --accept{}", project.kafka_options());
    project.stormglass(&format!("run job.jar --input orders=shop/orders.jsonl {options}"));
    for name in ["rows.txt", "history.txt"] {
        let path = std::path::Path::new("templates/java/src/test/snapshots").join(name);
        crate::stored::check("snapshots", &path, &project.folder.read(&format!("kept/{name}")))
            .unwrap();
    }
    let source = "shop/src/main/java/example/OrderCounts.java";
    project.folder.write(source, &project.folder.read(source).replace("state.update(count);", ""));
    assert_names(&run(), 1, &["CountOrders", "`update`"]);
}

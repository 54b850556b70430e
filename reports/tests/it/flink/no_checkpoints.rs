//! Scripts that do not mention checkpoints, or turn them off.

use super::scripts::assert_shows;
use crate::executable::Folder;

const FILE_SINK: &str = include_str!("cases/file-sink.sql");
const FAILOVER: &str = include_str!("cases/failover.sql");
const AUTO_COMMIT: &str = include_str!("cases/auto-commit.sql");
const OFF: &str = "SET 'execution.checkpointing.interval' = '0';\n";
const COMMANDS: [&str; 3] = ["run", "check --seeds 5", "campaign --seeds 1"];

fn job(test: &str, script: &str) -> Folder {
    let folder = Folder::new(&format!("no-checkpoints-{test}"));
    folder.write("job.sql", script);
    folder
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_checkpoints_are_assumed_until_a_configuration_decides() {
    let folder = job("assumed", FILE_SINK);
    folder.write("off.yaml", "parallelism.default: 1");
    folder.write("on.yaml", "execution.checkpointing.interval: 5s");
    for command in COMMANDS {
        let run = |more: &str| folder.shell(&format!("stormglass {command} job.sql {more}"));
        let (out, assumed) = (run("").out, "assumed  checkpointing is on; if off");
        let line = out.lines().take(3).find(|line| line.starts_with(assumed));
        assert!(line.is_some_and(|line| line.contains("archive commits no")), "{out}");
        assert_shows(&run("--flink-config off.yaml"), 1, &["hazard", "checkpoints are off"]);
        let on = run("--flink-config on.yaml");
        assert!(on.code == Some(0) && !on.out.contains(assumed), "{on:?}");
    }
    let tried = folder.shell("stormglass check job.sql --seeds 5 --try no-checkpoints");
    assert_shows(&tried, 1, &["archive commits no row", "a failure ends the job"]);
}

#[test]
fn a_file_sink_shows_rows_only_if_its_input_ends() {
    let folder = job("files", &format!("{OFF}{FILE_SINK}"));
    let rows = || folder.run(&["run", "job.sql", "--set", "fault=[]", "--rows", "-"]);
    let endless = rows();
    assert_eq!((endless.code, endless.out.as_str()), (Some(1), ""));
    let bounded = FILE_SINK.replace("rows-per-second", "number-of-rows");
    folder.write("job.sql", &format!("{OFF}{bounded}"));
    let ended = rows();
    assert_eq!((ended.code, ended.out.lines().count()), (Some(0), 20));
}

#[test]
fn each_restart_reads_all_again() {
    let folder = job("failover", &format!("{OFF}{FAILOVER}"));
    assert_shows(&folder.run(&["run", "job.sql"]), 1, &["a restart rereads all input"]);
    let allowed = "stormglass run job.sql --allow no-checkpoints -v";
    assert_shows(&folder.shell(allowed), 0, &["passed: at-least-once", "empty state"]);
}

#[test]
fn a_job_that_fails_before_its_upgrade_is_checked() {
    let folder = job("upgrade", &format!("{OFF}{FILE_SINK}"));
    let upgrade = "operation=[{ at = '90%', upgrade = {} }]";
    let output = folder.run(&["run", "job.sql", "--set", upgrade]);
    assert_shows(&output, 1, &["hazard: checkpoints are off"]);
}

#[test]
fn a_failover_passes_over_a_savepoint() {
    let folder = job("savepoint", &format!("{OFF}{FAILOVER}"));
    let run = "stormglass run job.sql --allow no-checkpoints -v \
        --set 'operation=[{ at = \"30%\", savepoint = {} }]' \
        --set 'fault=[{ at = \"60%\", crash.who = \"worker\" }]'";
    for (more, start) in [("", "empty state"), ("--set checkpoint.interval=1min", "chk1")] {
        assert_shows(&folder.shell(&format!("{run} {more}")), 0, &[start]);
    }
}

#[test]
fn a_source_that_can_skip_records_is_named() {
    let latest = FAILOVER.replace("'timestamp'", "'latest-offset'");
    let folder = job("skips", &format!("{OFF}{latest}"));
    assert_shows(&folder.run(&["run", "job.sql"]), 1, &["can skip records"]);
    let allowed = folder.shell("stormglass run job.sql --allow no-checkpoints");
    assert_shows(&allowed, 2, &["is not simulated"]);
}

#[test]
fn upsert_kafka_never_restarts_at_committed_offsets() {
    let script = AUTO_COMMIT
        .replace("visits (id INT", "visits (id INT PRIMARY KEY NOT ENFORCED")
        .replace("visit_log (id INT", "visit_log (id INT PRIMARY KEY NOT ENFORCED")
        .replace("'kafka'", "'upsert-kafka'")
        .replace("'format' = 'json'", "'key.format' = 'json', 'value.format' = 'json'")
        .replace(", 'scan.startup.mode' = 'group-offsets'", "");
    let folder = job("upsert", &format!("{OFF}{script}"));
    assert_shows(&folder.shell("stormglass run job.sql --allow no-checkpoints"), 0, &["none lost"]);
}

#[test]
fn a_restart_at_auto_committed_offsets_loses_the_buffer_of_the_sink() {
    let script = format!("{OFF}{AUTO_COMMIT}");
    let folder = job("auto-commit", &script);
    let crash = |at: &str, more: &str| {
        let fault = format!("--set 'fault=[{{ at = \"{at}\", crash.who = \"worker\" }}]'");
        folder.shell(&format!("stormglass run job.sql --allow no-checkpoints {fault} {more}"))
    };
    // The first commit is at 5 s, and the sink writes its buffer soon after.
    assert_shows(&crash("5100ms", ""), 1, &["9 rows lost in visit_log"]);
    assert_eq!(crash("5100ms", "--rows -").out.lines().count(), 191);
    assert_shows(&crash("7s", ""), 0, &["none lost", "11 rows repeated"]);
    assert_eq!(crash("7s", "--rows -").out.lines().count(), 211);
    let kill = "--set 'operation=[{ at = \"80%\", kill = {} }]'";
    assert_shows(&crash("5100ms", kill), 2, &["is not simulated"]);

    let unbuffered = "'jdbc', 'sink.buffer-flush.max-rows' = '1'";
    folder.write("job.sql", &script.replace("'jdbc'", unbuffered));
    assert_shows(&crash("5100ms", ""), 0, &["none lost"]);

    folder.write("job.sql", &script.replace("'jdbc'", "'doris'"));
    assert_shows(&crash("5100ms", ""), 2, &["is not simulated"]);
}

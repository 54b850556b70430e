//! The first line of a report claims only what was checked, and agrees with the exit code.

use serde_json::{Value, json};

use crate::executable::Folder;

mod harm;
mod job_bugs;
#[cfg(feature = "kafka")]
mod kafka_applications;
mod null_columns;
mod panics;
mod progress;
mod record_accounting;
mod results;
mod rules;
#[cfg(feature = "kafka")]
mod storm_topologies;

/// Creates a folder with a scenario `q.toml` that runs `sql` over `records`.
fn query(test: &str, sql: &str, records: &str) -> Folder {
    let folder = Folder::new(test);
    let input = "input = { rate = \"2/s\", partitions = 1, csv.file = \"in.csv\" }";
    let topology = format!("topology.name = \"q\"\ntopology.sql = \"\"\"{sql}\"\"\"");
    folder.write("q.toml", &format!("name = \"q\"\n{input}\n{topology}\n"));
    folder.write("in.csv", &format!("record\n{records}"));
    folder
}

/// Collapses all whitespace, including line breaks, to single blanks.
fn flat(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_wait_for_a_commit_is_not_called_catch_up() {
    let folder = Folder::new("commit_wait");
    let job = include_str!("../../../tests/cases/recovery-waits-for-checkpoint.toml");
    folder.write("job.toml", job);
    let command = "stormglass run job.toml --seed 7 --set checkpoint.interval=120s";
    let text = flat(&folder.shell(command).out);
    assert!(text.contains("s of it commit wait"), "{text}");
    let run: Value = serde_json::from_str(&folder.shell(&format!("{command} --json")).out).unwrap();
    let seconds = |key: &str| run["recoveries"][0][key].as_f64().unwrap() / 1e9;
    let (total, wait) = (seconds("recovery_time_ns"), seconds("commit_wait_ns"));
    assert!(wait > 60.0 && (total - wait - 50.0).abs() < 5.0, "{wait} s of {total} s");
}

#[test]
fn open_cells_are_counted() {
    let sql = "CREATE TABLE t (k INT); SELECT k, RAND() FROM t";
    let folder = query("open_cells", sql, "1\n");
    let page = flat(&folder.run(&["run", "q.toml", "--html", "q.html"]).out);
    for text in [page, folder.read("q.html")] {
        assert!(text.contains("the query leaves 1 of 2 cells undetermined"), "{text}");
    }
    let all: Value = serde_json::from_str(&folder.run(&["run", "q.toml", "--json"]).out).unwrap();
    let checks = all["checks"].as_array().unwrap();
    assert!(checks.contains(&json!({ "check": "no-loss", "ran": true })), "{checks:?}");
    assert_eq!(all["results"][0]["open_cells"], 1);
}

#[test]
fn late_rows_of_a_query_are_in_reports_and_sweeps() {
    let folder = Folder::new("late_rows");
    let scenario = r#"
        name = "late"
        allow-hazards = ["late-rows"]
        input = { rate = "1/s", partitions = 1, csv = { file = "late.csv" } }
        topology.name = "counts"
        topology.sql = """
        CREATE TABLE t (id STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND);
        SELECT window_start, COUNT(*) AS n
        FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '10' SECONDS))
        GROUP BY window_start, window_end"""
    "#;
    folder.write("late.toml", scenario);
    let rows = ["01", "30", "02", "31"].map(|second| format!("a,2025-03-01 10:00:{second}\n"));
    folder.write("late.csv", &format!("id,ts\n{}", rows.concat()));
    let page = flat(&folder.run(&["run", "late.toml", "-v"]).out);
    assert!(page.contains("1 late record, dropped p0@2 was"), "{page}");
    let sweep = "stormglass sweep late.toml --vary input.partitions=1,2 --seeds 1 \
                 --measure late --measure completeness";
    let table = folder.shell(sweep).out;
    assert!(table.contains("25") && table.contains("75"), "{table}");
}

#[test]
fn the_first_line_of_a_rescaled_run_is_about_both_halves() {
    let sql = "CREATE TABLE t (k INT); SELECT 2 / k, COUNT(*) FROM t GROUP BY 2 / k";
    for (last, first_line, code) in [("2", "passed", 0), ("0", "inconclusive", 2)] {
        let folder = query("rescaled_halves", sql, &format!("{}{last}\n", "1\n".repeat(30)));
        let output = folder.run(&["run", "q.toml", "--rescale", "group=3"]);
        assert!(output.out.starts_with(first_line) && output.code == Some(code), "{output:?}");
    }
}

#[test]
fn without_checkpoints_only_active_replication_gets_more_threads_than_its_tasks() {
    let folder = Folder::new("rescale_beyond_tasks");
    let rescale = |recovery| {
        let job = ["run", "word-count", "--set", "input.words.count=600", "--set", "fault=[]"];
        folder.run(&[&job[..], &["--set", recovery, "--rescale", "count=7"]].concat())
    };
    let (replicated, streams) =
        (rescale("recovery=active-replication"), rescale("recovery=changelog"));
    assert!(replicated.out.starts_with("passed"), "{replicated:?}");
    assert!(replicated.out.contains("rebalance to 7 executors of count"), "{replicated:?}");
    assert!(streams.err.contains("a running job keeps its tasks"), "{streams:?}");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_pause_of_a_rescale_counts_in_the_latency() {
    let folder = Folder::new("slow_rescale");
    folder.write("job.toml", include_str!("../../../tests/cases/slow-rescale.toml"));
    let output = folder.run(&["run", "job.toml", "--rescale", "score=8"]);
    assert!(output.out.starts_with("missed: latency.max"), "{output:?}");
}

#[test]
fn a_job_with_fewer_tasks_after_a_rescale_is_exported() {
    let output = Folder::new("rescaled_export").shell(
        "stormglass run word-count --set input.words.count=200 --set input.rate=10/s \
         --rescale count=1 --export perfetto=trace.json",
    );
    assert_eq!(output.code, Some(0), "{output:?}");
}

#[test]
fn a_rescale_finds_its_place_and_the_timeline_has_all_deployments() {
    let folder = Folder::new("rescale_among_operations");
    let operations = "operation=[{ at = '6s', upgrade = {} }, { at = '9s', kill = {} }]";
    let job = ["input.words.count=200", "input.rate=10/s", "fault=[]", operations];
    let mut words = vec!["run", "word-count", "--rescale", "count=1", "--timeline"];
    words.extend(job.iter().flat_map(|setting| ["--set", *setting]));
    let output = folder.run(&words);
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!(output.out.lines().filter(|line| line.contains(" assigned to ")).count(), 3);
}

#[test]
fn a_recovery_time_says_whether_it_includes_an_upgrade() {
    let folder = Folder::new("upgrade_during_recovery");
    let job = r#"
        name = "calls"
        input = { rate = "10/s", partitions = 2, for = "3min" }
        cluster = { profile = "flink", workers = 2 }
        checkpoint.interval = "10s"
        operation = [{ at = "62s", upgrade = { stop = "cancel", downtime = "10s" } }]
        topology = { name = "calls", vertices.read.tasks = 2, vertices.f.inputs.read = "rebalance" }
    "#;
    folder.write("job.toml", job);
    for (at, note) in [("61s", "this downtime is not counted"), ("60s", "include this downtime")] {
        let fault = format!("fault=[{{ at = '{at}', crash.who = 'worker-of:f' }}]");
        let output = folder.run(&["run", "job.toml", "--set", &fault, "-v"]);
        let text = Vec::from_iter(output.out.split_whitespace()).join(" ");
        let recovery = text.split_once("Recovery time").unwrap().1;
        assert!(recovery.contains(note) && !recovery.contains("no restart"), "{output:?}");
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow: half a million records"]
fn the_checks_of_a_rust_topology_take_little_memory_per_record() {
    let folder = Folder::new("memory_per_record");
    let script = "import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True, stdout=subprocess.DEVNULL)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss * 1024)";
    folder.write("peak.py", script);
    let peak = |records: u64, audit: &str| {
        // With huge pages, the peak includes some megabytes that were never used.
        let output = folder.shell(&format!(
            "MIMALLOC_ALLOW_THP=0 python3 peak.py '{}' run page-views -q --set 'fault=[]' \
             --set input.rate=5k/s --set topology.settings.window=1s \
             --set input.words.count={records} --audit {audit}",
            crate::executable::EXECUTABLE
        ));
        output.out.trim().parse::<u64>().unwrap_or_else(|_| panic!("{}", output.err))
    };
    for (audit, limit) in [("auto", 100), ("all", 120)] {
        let bytes = peak(400_000, audit).saturating_sub(peak(100_000, audit)) / 300_000;
        assert!(bytes < limit, "{bytes} bytes per record with --audit {audit}");
    }
}

//! Tests that a script's watermarks are lost on restart and batched, as in Flink.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::assert_passes;
use stormglass_topologies::Registry;

const OVER: &str = "SELECT t, COUNT(*) OVER (ORDER BY t) FROM a";
const CRASH: &str = "fault=[{ at = '50%', crash = { who = 'worker-of:a' } }]";

/// Runs statements over rows with these times.
fn run(statements: &str, seconds: &[u32], settings: &[&str]) -> RunOutcome {
    let text = format!(
        r#"
        topics.a = {{ rate = "2/s", csv.file = "a.csv" }}
        checkpoint.interval = "1s"
        topology.script = "job"
        allow-hazards = ["late-rows"]
        scripts.job = """
        CREATE TABLE a (t TIMESTAMP(3), WATERMARK FOR t AS t - INTERVAL '1' SECOND)
          WITH ('connector' = 'kafka', 'format' = 'csv');
        {statements};
        """"#
    );
    let rows = String::from_iter(seconds.iter().map(|at| format!("2026-01-01 00:00:{at:02}\n")));
    let load = |_: &str| Ok(InputFile::from_text(format!("record\n{rows}")));
    let scenario = Arc::new(Scenario::parse_with(&text, "job.toml", settings).unwrap());
    let outcome = Setup::new(&scenario, &Registry::default(), &load, 0).unwrap().run();
    assert_passes(&outcome);
    outcome
}

#[test]
fn only_window_functions_keep_their_watermark_after_a_crash() {
    let seconds = Vec::from_iter([59].into_iter().chain(10..25));
    let late = |query: &str, settings: &[&str]| run(query, &seconds, settings).flow.late;
    let function = "SELECT COUNT(*) FROM TUMBLE(TABLE a, DESCRIPTOR(t), INTERVAL '5' SECOND)
        GROUP BY window_start, window_end";
    assert_eq!(late(function, &[CRASH]), 15);
    for query in [OVER, "SELECT COUNT(*) FROM a GROUP BY TUMBLE(t, INTERVAL '5' SECOND)"] {
        assert!(late(query, &[CRASH]) < 10, "{query}");
        assert_eq!(late(query, &[CRASH, "checkpoint.event-time=true"]), 15, "{query}");
    }
}

/// The tasks move to the returned worker when the job is complete.
#[test]
fn a_restart_after_the_last_row_leaves_a_result_to_compare() {
    let outcome = run(OVER, &Vec::from_iter(0..10), &[CRASH, "cluster.restart-delay=5s"]);
    assert!(outcome.uncompared().is_none());
}

#[test]
fn a_mini_batch_has_one_watermark() {
    let seconds = [2, 9, 15, 4, 8, 25, 12, 35, 27, 45, 33];
    let batched = format!(
        "SET 'table.exec.mini-batch.enabled' = 'true'; SET 'table.exec.mini-batch.size' = '100';
        SET 'table.exec.mini-batch.allow-latency' = '20 s'; {OVER}"
    );
    assert_eq!(run(OVER, &seconds, &[]).flow.late, 5);
    assert_eq!(run(&batched, &seconds, &[]).flow.late, 2);
}

#[test]
fn a_source_that_assigns_windows_refuses_a_row_without_a_time() {
    let text = include_str!("../../../cases/sql-late-rows.toml");
    let scenario = Arc::new(Scenario::parse_with(text, "job.toml", &["input.rate=5/s"]).unwrap());
    let load = |_: &str| Ok(InputFile::from_text("id,ts\na,2026-01-01 00:00:01\nb,\n".to_string()));
    let setup = Setup::new(&scenario, &Registry::default(), &load, 0).unwrap();
    assert!(setup.topology.find("rows").is_none());
    let verdict = format!("{:?}", setup.run().findings);
    assert!(verdict.contains("no event time: `ts` is null"), "{verdict}");
}

//! Tests of `plot`, against calculations by hand that were written before its first run.
//!
//! With an interval T, the mean failure comes T/2 after a checkpoint has completed. Then:
//!
//! * age = T/2 + duration of a checkpoint
//! * overhead = snapshot / T + (downtime + mean load * age) / MTBF
//! * the tasks have caught up after (downtime + load * age) / (1 - load) of the busiest task

use serde_json::Value;

use crate::executable::Folder;

const HALF_LOADED: &str = include_str!("half-loaded.toml");

fn folder_with(test: &str, job: &str) -> Folder {
    let folder = Folder::new(test);
    folder.write("job.toml", job);
    folder
}

fn json(folder: &Folder, arguments: &str) -> Value {
    let output = folder.shell(&format!("stormglass {arguments} --json -q"));
    assert_eq!(output.code, Some(0), "{arguments}\n{}{}", output.out, output.err);
    serde_json::from_str(&output.out).unwrap()
}

/// Asserts that overhead and recovery time are within 10 % of those by hand at three intervals or
/// more, and within 15 % at all.
fn assert_by_hand(plot: &Value, by_hand: impl Fn(f64) -> [f64; 2]) {
    let mut errors = Vec::new();
    for (cell, interval) in plot["grid"]["axes"][0]["points"].as_array().unwrap().iter().enumerate()
    {
        let [overhead, recovery] = by_hand(interval["number"].as_f64().unwrap());
        let error = |measure: &str, expected: f64| {
            let found = plot["points"][cell]["measures"][measure]["mean"].as_f64().unwrap();
            (found / expected - 1.0).abs()
        };
        errors.push(error("overhead", overhead).max(error("recovery-time", recovery)));
    }
    let near = errors.iter().filter(|error| **error < 0.1).count();
    assert!(near >= 3 && errors.iter().all(|error| *error < 0.15), "{errors:?}");
}

/// The worker is back after 1 s. The first checkpoint comes an interval later, and commits all.
#[test]
fn a_half_loaded_job_is_as_calculated() {
    let folder = folder_with("plot-half", HALF_LOADED);
    let plot = json(&folder, "plot job.toml --mtbf 200s --seeds 1 -o out");
    assert_by_hand(&plot, |t| [1.0 / t + (1.0 + 0.4 * (t / 2.0 + 1.0)) / 200.0, 1.0 + t + 1.0]);
    // Young: sqrt(2 * 1 s * 200 s / 0.4) between two snapshots of 1 s.
    for part in ["of 20 s to 40 s", "your setting 20 s", "load 32.6 s", "Daly"] {
        assert!(folder.read("out/figure.svg").contains(part), "{part}");
    }
    assert!(folder.read("out/index.html").contains("One killed worker every 200 s"));
    assert!(folder.read("out/points.csv").contains("overhead"));
}

#[test]
#[ignore = "slow: over ten seconds"]
fn a_rescale_in_the_job_does_not_change_its_plot() {
    let folder = folder_with("plot-rescaled", HALF_LOADED);
    let plain = json(&folder, "plot job.toml --seeds 1");
    let rescaled = json(&folder, "plot job.toml --seeds 1 --set rescaled-from.total=2");
    assert_eq!(plain["points"], rescaled["points"]);
}

/// Flink needs about 19 s to give up a killed worker. The sink is plain.
#[test]
#[ignore = "slow: a sweep"]
fn an_imported_job_is_as_calculated() {
    let folder = Folder::new("plot-import");
    let answers = include_str!("../../../../tests/golden/flink-rest/killed-1.20.json");
    folder.write("answers.json", answers);
    json(&folder, "import flink answers.json -o model");
    assert_by_hand(&json(&folder, "plot model/scenario.toml"), |t| {
        let age = t / 2.0 + 0.4;
        let cost = |snapshot: f64, load: f64| snapshot / t + (19.0 + load * age) / 3_600.0;
        [cost(0.005, 0.46).max(cost(0.037, 0.026)), (19.0 + 0.5 * age) / 0.5]
    });
}

/// After those 19 s, each task restores 3.75 GB at 170 MB/s in 22 s. A checkpoint takes 3 s, and
/// the next commit comes about half an interval after the tasks have caught up. That last term
/// proved too high: the usual wait for a commit is on time.
#[test]
#[ignore = "slow: a sweep"]
fn a_nearly_full_job_is_as_calculated() {
    let folder = folder_with("plot-full", include_str!("../../../../tests/cases/hot-task.toml"));
    assert_by_hand(&json(&folder, "plot job.toml"), |t| {
        let age = t / 2.0 + 3.0;
        [0.01 / t + (41.0 + 0.34 * age) / 3_600.0, (41.0 + 0.85 * age) / 0.15 + t / 2.0]
    });
}

#[test]
#[ignore = "slow: ten sweeps"]
fn each_figure_is_drawn_or_says_why_not() {
    let folder = folder_with("plot-figures", HALF_LOADED);
    for line in folder.run(&["sweep", "--figures"]).out.lines().skip(1) {
        let name = line.split(' ').next().unwrap();
        let arguments = format!("plot job.toml --figure {name} --seeds 1");
        if ["completeness-by-lateness", "remote-or-local-state"].contains(&name) {
            let refusal = folder.shell(&format!("stormglass {arguments}"));
            assert!(refusal.err.contains("does not apply to this job"), "{refusal:?}");
        } else {
            assert_eq!(json(&folder, &arguments)["scenario"], "daly");
        }
    }
}

#[test]
fn a_job_without_a_trade_off_is_refused_with_the_reason() {
    let folder = folder_with("plot-refused", HALF_LOADED);
    for (arguments, reason) in [
        ("--set input.rate=6/s", "no time to catch up"),
        ("--set topology.vertices.total.state=0B --figure recovery-by-state-size", "no state"),
        ("--set recovery=active-replication --set cluster.workers=2", "try --figure"),
        ("--mtbf 0s", "greater than 0"),
    ] {
        let output = folder.shell(&format!("stormglass plot job.toml {arguments}"));
        assert!(output.code == Some(64) && output.err.contains(reason), "{output:?}");
    }
}

/// With the default timer, a longer replay shortens the wait for the commit.
#[test]
fn the_worst_case_of_the_advice_is_reached_by_a_run() {
    let folder = folder_with("advice-worst", HALF_LOADED);
    let today = &json(&folder, "advise job.toml --mtbf 200s")["today"];
    let recoveries = [62, 71, 80].map(|at| {
        let run = json(&folder, &format!("run job.toml --set fault.1.at={at}.9s"));
        run["recovery_time_ns"].as_f64().unwrap() / 1e9
    });
    let worst = today["recovery"]["worst"]["recovery"].as_f64().unwrap();
    let ratio = worst / recoveries.into_iter().fold(0.0, f64::max);
    assert!((0.95..1.15).contains(&ratio), "{worst} for {recoveries:?}");
    // By hand, the overhead at 20 s is 7.7 %.
    let overhead = today["lost_per_day"].as_f64().unwrap() / 86_400.0;
    assert!((overhead / 0.077 - 1.0).abs() < 0.1, "{overhead}");
}

/// The files of remote checkpoints hold up to ten versions of each of the 20 rows.
#[test]
#[ignore = "slow: over ten seconds"]
fn the_model_of_remote_state_has_each_row_once() {
    let job = "name = 'remote'
        topology.name = 'word-count'
        input = { rate = '50/s', words = { count = 600, vocabulary = 20, skew = 0.0 } }
        checkpoint.interval = '1s'
        state = { backend = 'remote', cache = 5, bytes-per-key = '100kB' }";
    let folder = folder_with("model-remote", job);
    json(&folder, "advise job.toml --mtbf 1h -o out");
    let model = folder.read("out/today.toml");
    assert!(model.contains("2MB"), "{model}");
}

#[test]
#[ignore = "slow: a sweep"]
fn a_model_does_not_hide_the_loss_of_its_job() {
    let folder = Folder::new("plot-loss");
    let script = "CREATE TABLE t (id INT)
        WITH ('connector' = 'kafka', 'format' = 'json', 'json.ignore-parse-errors' = 'true');
        SELECT id FROM t";
    folder.write("job.sql", script);
    folder.write("t.jsonl", &("{\"id\":1}\n".repeat(20) + "{broken\n"));
    let output = folder.shell("stormglass plot job.sql --input t=t.jsonl --seeds 1 -j1");
    assert!(output.code == Some(1) && output.out.contains("parse-errors"), "{output:?}");
}

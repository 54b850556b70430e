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
#[ignore = "slow: a few seconds"]
fn medium_a_half_loaded_job_is_as_calculated() {
    let folder = folder_with("plot-half", HALF_LOADED);
    let plot = json(&folder, "plot job.toml --mtbf 200s --seeds 1 -o out");
    assert_by_hand(&plot, |t| [1.0 / t + (1.0 + 0.4 * (t / 2.0 + 1.0)) / 200.0, 1.0 + t + 1.0]);
    // Young: sqrt(2 * 1 s * 200 s / 0.4) between two snapshots of 1 s.
    for part in ["checkpoint every 20 s:", "20 s (your setting, best)", "load 32.6 s", "Daly"] {
        assert!(folder.read("out/figure.svg").contains(part), "{part}");
    }
    assert!(folder.read("out/index.html").contains("One killed worker every 200 s"));
    assert!(folder.read("out/points.csv").contains("overhead"));
}

/// A script with a transactional sink, whose own fault takes a machine down for 10 s.
const BALANCES: &str = r#"
    name = "pay"
    input = { rate = "5/s", partitions = 2, csv = { file = "pay.csv" } }
    cluster = { workers = 3, coordinators = 3 }
    checkpoint = { interval = "5s" }
    fault = [{ at = "50%..80%", crash-machine = { who = "worker", down = "10s" } }]
    topology.name = "pay"
    topology.sql = """
        CREATE TABLE pay (id INT, account STRING, cents BIGINT);
        SELECT account, SUM(cents) AS balance, COUNT(*) AS n FROM pay GROUP BY account """
"#;

/// Returns each interval of a plot with the mean of a measure.
fn means(plot: &Value, measure: &str) -> Vec<(f64, f64)> {
    let intervals = plot["grid"]["axes"][0]["points"].as_array().unwrap().iter();
    let mean = |cell: usize| plot["points"][cell]["measures"][measure]["mean"].as_f64().unwrap();
    let point =
        |(cell, interval): (usize, &Value)| (interval["number"].as_f64().unwrap(), mean(cell));
    intervals.enumerate().map(point).collect()
}

fn assert_says(plot: &Value, field: &str, part: &str) {
    assert!(plot[field].to_string().contains(part), "{part}: {}", plot[field]);
}

/// The loss is detected after 5 s, and the next commit comes an interval later. A machine that
/// returned at once used to cause an earlier commit: 5 s at an interval of 45 s.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_lost_machine_stays_lost_unless_a_time_is_stated() {
    let folder = folder_with("plot-lost", BALANCES);
    let rows = (0..200).map(|id| format!("{id},a{},{}\n", id % 20, id * 7));
    folder.write("pay.csv", &("id,account,cents\n".to_string() + &String::from_iter(rows)));
    let lost = json(&folder, "plot job.toml --failure machine --seeds 1 -o out");
    for (interval, recovery) in means(&lost, "recovery-time") {
        assert!((recovery - 5.0 - interval).abs() < 1.0, "{recovery} s at {interval} s");
    }
    assert_says(&lost, "subtitle", "stays away until the job has recovered");
    assert_says(&lost, "subtitle", "the scenario's fault of 10s is not used");
    // The job states no cost of a snapshot.
    assert_says(&lost, "title", "The overhead is a guess: measure");
    assert!(!folder.read("out/figure.svg").to_lowercase().contains("best"));

    let back = json(&folder, "plot job.toml --down 10s --seeds 1");
    assert_says(&back, "subtitle", "is back after 10s (--down). ");
    assert_says(&back, "command", "--down 10s");
    assert!(means(&back, "recovery-time").last().unwrap().1 < 15.0);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_job_without_another_machine_waits_for_a_replacement() {
    let folder = folder_with("plot-replaced", HALF_LOADED);
    let fault = "fault=[{at='9s',crash-machine={who='worker',down='40s'}}]";
    let plot = json(&folder, &format!("plot job.toml --seeds 1 --set \"{fault}\""));
    assert_says(
        &plot,
        "subtitle",
        "cannot recover without the lost machine, so it is back after 40s",
    );
    assert!(means(&plot, "down").iter().all(|(_, down)| (40.0..43.0).contains(down)), "{plot}");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_failure_can_be_a_partition_or_the_coordinator() {
    let folder = folder_with("plot-kinds", HALF_LOADED);
    let flink = "plot job.toml --seeds 1 --mtbf 200s --set cluster.profile=flink \
                 --set topology.vertices.total.cpu=20ms --set topology.sinks.total-sink=idempotent";
    // The partition is shorter than the heartbeat timeout, so nothing restarts.
    let cut = json(&folder, &format!("{flink} --failure partition --down 20s"));
    assert!(means(&cut, "down").iter().all(|(_, down)| *down == 0.0));
    assert!(means(&cut, "stalled").iter().all(|(_, stalled)| *stalled > 17.0), "{cut}");
    let leader = json(&folder, &format!("{flink} --failure coordinator"));
    assert_says(&leader, "notes", "High availability is assumed");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_scaled_run_reports_the_rate_of_the_real_job() {
    let job = "name = 'rate'
        input = { rate = '1k/s', partitions = 2, for = '4min' }
        thresholds = ['throughput > 900/s']
        topology.name = 'rate'
        topology.vertices.read = { tasks = 2, cpu = '10us' }
        topology.vertices.sum = { tasks = 2, inputs.read = 'hash', cpu = '1ms' }";
    let folder = folder_with("scaled-rate", job);
    let is_real = |rate: f64| (950.0..1_050.0).contains(&rate);
    for command in ["run job.toml", "run job.toml -v"] {
        let report = folder.shell(&format!("stormglass {command}")).out.replace(',', "");
        let words = Vec::from_iter(report.split_whitespace());
        let rates = words.windows(2).filter(|pair| pair[1].starts_with("records/s"));
        let rates = Vec::from_iter(rates.filter_map(|pair| pair[0].parse().ok()));
        assert!(!rates.is_empty() && rates.into_iter().all(is_real), "{report}");
    }
    let sweep = json(&folder, "sweep job.toml --vary checkpoint.interval=10s,20s --seeds 1");
    assert!(is_real(means(&sweep, "throughput")[0].1), "{sweep}");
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
        ("--failure process --down 5s", "--set cluster.restart-delay=5s"),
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

//! Tests of the `advise` command: its report, its figure, and invalid arguments.

use serde_json::Value;

use crate::executable::Folder;

/// Arguments of the example in the guide.
const QUESTION: [&str; 6] =
    ["advise", "--state=20GB", "--rate=50k/s", "--bandwidth=10Gbit/s", "--mtbf=2d", "--quiet"];

/// Returns the report of a command as JSON.
fn json(folder: &Folder, arguments: &str) -> (Option<i32>, Value) {
    let output = folder.run(&arguments.split(' ').chain(["--json", "--quiet"]).collect::<Vec<_>>());
    (output.code, serde_json::from_str(&output.out).unwrap_or_else(|_| panic!("{}", output.err)))
}

const SMALL: &str = "advise --state=8GB --workers=2 --rate=50k/s --bandwidth=1Gbit/s --mtbf=2d";

#[test]
#[ignore = "slow: a search over settings"]
fn advice_for_a_cluster() {
    let folder = Folder::new("advice");
    let output = folder.shell(&format!(
        "stormglass {SMALL} --max-recovery=3min --max-latency=1min --out=there -q"
    ));
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{}", output.out);
    // A command is not wrapped, so that it can be copied.
    let (report, _) = output.out.split_once("\nrerun").unwrap();
    assert!(report.lines().all(|line| line.chars().count() <= 100), "{}", output.out);
    insta::assert_snapshot!(output.out);
    assert!(folder.read("there/figure.svg").contains("<svg "));

    let advice: Value = serde_json::from_str(&folder.read("there/advice.json")).unwrap();
    for (file, settings) in [("scenario", "advised"), ("today", "today")] {
        let (_, run) = json(&folder, &format!("run there/{file}.toml --seed=5"));
        let ratio = run["recovery_time_ns"].as_f64().unwrap()
            / 1e9
            / advice[settings]["recovery"]["typical"]["recovery"].as_f64().unwrap();
        assert!((0.85..1.15).contains(&ratio), "{file}: {ratio}");
        assert!(run["input"]["scale"].as_u64() > Some(1));
    }
    // The lines for Flink mean the advised settings.
    let [advised, configured] = ["", " --flink-config=there/config.yaml"].map(|config| {
        json(&folder, &format!("run there/scenario.toml{config}")).1["digest"].clone()
    });
    assert_eq!(advised, configured);
}

#[test]
#[ignore = "slow: a search over settings"]
fn a_goal_that_is_out_of_reach_is_named() {
    let (code, advice) =
        json(&Folder::new("advice-missed"), &format!("{SMALL} --interval=20min --max-recovery=5s"));
    assert_eq!(
        (code, &advice["title"]),
        (Some(1), &"No settings were found that meet --max-recovery".into())
    );
    assert!(advice["warnings"].to_string().contains("transaction.max.timeout.ms"));
}

#[test]
#[ignore = "slow: a search over settings"]
fn an_overloaded_job_with_code_gets_more_tasks() {
    let (code, advice) = json(
        &Folder::new("advice-code"),
        "advise flink --mtbf=1d --set=input.rate=100/s --set=input.words.count=3000 \
         --set=topology.cpu.count=24ms",
    );
    assert_eq!((code, &advice["today"]["no_recovery"]), (Some(0), &"overloaded".into()));
    assert!(advice["config_yaml"].to_string().contains("parallelism.default: 4"), "{advice}");
}

/// Returns the advice for a scenario, which must meet its goals.
fn advice_for(test: &str, scenario: &str, arguments: &str) -> Value {
    let folder = Folder::new(test);
    folder.write("job.toml", scenario);
    let (code, advice) = json(&folder, &format!("advise job.toml --mtbf=1d {arguments}"));
    assert_eq!(code, Some(0), "{advice}");
    assert_eq!(advice["advised"]["estimated"], false);
    advice
}

#[test]
#[ignore = "slow: a search over settings"]
fn tasks_that_share_cores_fall_behind_as_in_a_run() {
    let job = include_str!(
        "../../../../tests/cases/combinations/inconclusive/backlog-in-the-channels.toml"
    );
    let advice = advice_for("advice-cores", job, "--max-latency=1min");
    assert_eq!(advice["today"]["manages_per_s"].as_f64().map(f64::round), Some(27.0));
    assert!(advice["causes"]["overload"].to_string().contains("`cluster.cores`"), "{advice}");
    assert_eq!(advice["advised"]["workers"], 20);
}

#[test]
#[ignore = "slow: a search over settings"]
fn the_hot_task_is_named_with_its_cost() {
    let job = include_str!("../../../../tests/cases/hot-task.toml");
    let advice = advice_for("advice-skew", job, "--max-recovery=5min --max-latency=2min");
    let skew = advice["causes"]["skew"].to_string();
    assert!(["sessions[0]", "85 %", "34 %"].iter().all(|part| skew.contains(part)), "{skew}");
    let today = advice["today"]["recovery"]["worst"]["recovery"].as_f64().unwrap();
    assert!(advice["hot_task"]["even_recovery"].as_f64().unwrap() < today / 2.0, "{skew}");
}

#[test]
#[ignore = "slow: a search over settings"]
fn a_latency_that_commits_cannot_meet_needs_another_sink() {
    let (code, advice) = json(
        &Folder::new("advice-sink"),
        "advise --state=50MB --rate=5k/s --bandwidth=1Gbit/s --mtbf=7d --max-recovery=30s \
         --max-latency=1s --interval=10s --set=operation=[{at='5s',savepoint={}}]",
    );
    assert!(advice["warnings"].to_string().contains("ignores the scenario's operations"));
    let changes = ["an idempotent sink", "a heartbeat timeout of 7 s", "1 spare worker"];
    assert_eq!((code, &advice["changes"]), (Some(0), &Value::from_iter(changes)));
    let number = |path| advice["advised"].pointer(path).and_then(Value::as_f64).unwrap();
    assert!(number("/steady/latency") <= 0.9 && number("/recovery/worst/recovery") <= 27.0);
    assert!(number("/steady/checkpoint") <= number("/interval") / 2.0);
}

#[test]
#[ignore = "slow: a search over settings"]
fn calls_count_as_load_and_a_backlog_does_not() {
    let job = r#"
        name = "calls"
        guarantee = "at-least-once"
        input = { rate = "3/s", partitions = 1, for = "10min", backlog = "2min" }
        cluster = { profile = "flink", workers = 2 }
        checkpoint = { interval = "10s", timeout = "10min" }
        [topology]
        name = "calls"
        vertices.read = {}
        vertices.fetch = { tasks = 2, inputs.read = "rebalance", wait = "1s", sink = "plain" }
    "#;
    let advice = advice_for("advice-calls", job, "--failure=process --max-latency=10s");
    assert_eq!(advice["today"]["manages_per_s"].as_f64().map(f64::round), Some(2.0));
    assert!(advice["causes"]["calls"].is_string(), "{advice}");
    assert_eq!(advice["advised"]["load"], 0.75);
}

#[test]
#[ignore = "slow: a search over settings"]
fn two_failures_give_the_times_of_all_eight() {
    let folder = Folder::new("advice-moments");
    let answers = include_str!("../../../../tests/golden/flink-rest/killed-1.20.json");
    folder.write("answers.json", answers);
    let (_, import) = json(&folder, "import flink answers.json -o model");
    let (_, advice) = json(&folder, "advise model/scenario.toml --mtbf=2d");
    for path in ["/resumed", "/mean", "/typical/recovery", "/worst/recovery"] {
        let time = |report: &Value| report["recovery"].pointer(path).unwrap().as_f64().unwrap();
        let ratio = time(&advice["today"]) / time(&import);
        assert!((0.95..1.05).contains(&ratio), "{path}: {ratio}");
    }
}

#[test]
#[ignore = "slow: a search over settings"]
fn the_latency_includes_the_way_to_a_transactional_sink() {
    let job = r#"
        name = "calls"
        input = { rate = "4/s", partitions = 1, for = "2min" }
        cluster = { profile = "flink", workers = 2 }
        checkpoint = { interval = "10s", timeout = "10min", alignment = "unaligned" }
        [topology]
        name = "calls"
        vertices.read = {}
        vertices.fetch = { tasks = 2, inputs.read = "rebalance", wait = "5s", calls = 50 }
    "#;
    let advice = advice_for("advice-transit", job, "--max-latency=15s");
    let number = |path| advice["advised"].pointer(path).and_then(Value::as_f64).unwrap();
    assert!(number("/steady/latency") > number("/interval") + 4.5, "{advice}");
}

#[test]
fn a_question_that_makes_no_sense_is_answered_with_its_argument() {
    let folder = Folder::new("advice-refused");
    let wrong = [
        "--state=0B",
        "--state=20",
        "--state=20TB",
        "--rate=50k",
        "--bandwidth=10Gbit",
        "--mtbf=0s",
        "--max-recovery=0s",
        "--mtbf=soon",
        "--sync-time=0s",
        "--sync-time=10h",
        "--workers=0",
        "--load=95",
        "--pause=0s",
        "--pause=1h",
    ];
    let answer = |argument: &&str| {
        let name = argument.split('=').next().unwrap();
        let others = QUESTION.iter().copied().filter(|other| !other.starts_with(name));
        let output = folder.run(&others.chain([*argument]).collect::<Vec<_>>());
        assert_eq!(
            (output.code, output.out.as_str()),
            (Some(64), ""),
            "{argument}: {}",
            output.err
        );
        assert!(output.err.contains(name), "{argument}: {}", output.err);
        format!("{argument}\n{}", output.err)
    };
    insta::assert_snapshot!(wrong.iter().map(answer).collect::<Vec<_>>().join("\n"));
}

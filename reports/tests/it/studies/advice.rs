//! Tests of the `advise` command: its report, its figure, and invalid arguments.

use serde_json::Value;

use crate::program::Folder;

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
        "--standstill=0s",
        "--standstill=10h",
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

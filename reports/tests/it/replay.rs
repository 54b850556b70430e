//! Tests that printed commands reproduce a run byte for byte.

use crate::executable::{BUG, FLIGHTS, Folder, flights_with_bug};

fn last_line(page: &str) -> &str {
    page.lines().last().unwrap().trim().trim_start_matches("replay").trim()
}

#[test]
fn the_printed_command_reproduces_a_failure_byte_for_byte() {
    let folder = Folder::new("round_trip");
    let first = folder.run(&flights_with_bug(&[]));
    assert_eq!((first.code, first.err.as_str()), (Some(1), ""), "{}", first.out);
    let command = last_line(&first.out);
    assert!(command.starts_with("cargo run -- replay stormglass-runs/"), "{command}");
    let again = folder.shell(command);
    assert_eq!((again.code, again.err.as_str()), (Some(1), ""));
    assert_eq!(
        again.out,
        first.out.clone()
            + "reproduced: same digest (hash of all events), same \
        verdict\n"
    );
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_campaign_prints_a_command_that_shows_its_first_failure() {
    let folder = Folder::new("campaign_round_trip");
    let mut arguments = vec!["campaign", "flight-delays", "--seeds", "3..6", "--jobs", "2"];
    arguments.extend([&FLIGHTS[4..], &BUG].concat());
    let campaign = folder.run(&arguments);
    assert_eq!(campaign.code, Some(1), "{}{}", campaign.out, campaign.err);
    let command = last_line(campaign.out.trim_end());
    let again = folder.shell(command);
    assert_eq!(again.code, Some(1));
    assert!(
        again.out.ends_with(
            "reproduced: same digest (hash of all events), same \
                                 verdict\n"
        ),
        "{}",
        again.out
    );
    let one_job: Vec<&str> = arguments.iter().map(|a| if *a == "2" { "1" } else { *a }).collect();
    assert_eq!(folder.run(&one_job).out, campaign.out, "the number of jobs shows nowhere");
}

#[test]
fn a_scenario_is_not_a_case() {
    let folder = Folder::new("not_a_case");
    folder.write("mine.toml", "name = \"mine\"\n");
    folder.write("notes.md", "# Notes\n");
    for command in ["replay", "pin"] {
        let output = folder.run(&[command, "mine.toml"]);
        assert_eq!(output.code, Some(64));
        assert!(output.err.contains("this is a scenario, not a case\nhelp: use `run mine.toml`"));
        assert!(folder.run(&[command, "notes.md"]).err.contains("this is not a case file"));
    }
}

#[test]
fn an_export_can_go_to_standard_output() {
    let folder = Folder::new("export_to_stdout");
    let output = folder.run(&flights_with_bug(&["--export", "jsonl=-", "--from", "1s"]));
    assert_eq!(output.code, Some(1));
    assert!(output.out.lines().all(|line| line.starts_with('{')) && output.out.len() > 1_000);
    assert!(output.err.contains("failed: "), "the summary is on standard error: {}", output.err);
}

#[test]
fn two_processes_print_the_same() {
    let folder = Folder::new("twice");
    for arguments in [flights_with_bug(&["--timeline"]), flights_with_bug(&["--json"])] {
        let (first, second) = (folder.run(&arguments), folder.run(&arguments));
        assert!(first.out.len() > 1_000);
        assert_eq!(first, second);
    }
}

#[test]
fn the_case_of_a_failed_run_has_the_digest_of_its_input() {
    let folder = Folder::new("digest_of_input");
    let report = folder.run(&flights_with_bug(&[])).out;
    let path = report.split_whitespace().find(|word| word.ends_with(".case.json")).unwrap();
    folder.run(&flights_with_bug(&["--case", "one.case.json"]));
    assert_eq!(folder.read(path), folder.read("one.case.json"));
    assert!(folder.read(path).contains("\"input\": \""));
}

#[test]
fn a_timeline_does_not_change_the_run() {
    let folder = Folder::new("listeners");
    let (silent, with_timeline) = (
        folder.run(&flights_with_bug(&["-v"])),
        folder.run(&flights_with_bug(&["-v", "--timeline"])),
    );
    let digest = |page: &str| page.lines().find(|l| l.starts_with("digest")).unwrap().to_string();
    assert_eq!(digest(&silent.out), digest(&with_timeline.out));
}

#[test]
fn a_case_with_a_changed_outcome_names_the_difference() {
    let folder = Folder::new("changed");
    folder.run(&flights_with_bug(&["--case", "one.case.json"]));
    let case = folder.read("one.case.json");
    let at = case.find("\"digest\": \"").unwrap() + 11;
    let mut other = case.clone();
    other.replace_range(at..at + 32, &"0".repeat(32));
    folder.write("digest.case.json", &other);
    let output = folder.run(&["replay", "digest.case.json"]);
    assert_eq!(output.code, Some(1));
    let page = output.out;
    assert!(page.contains("still fails: the build is the same"), "{page}");
    assert!(page.contains(&"0".repeat(32)) && page.contains(&case[at..at + 32]), "{page}");

    folder.write("verdict.case.json", &case.replace("\"legal-order\"", "\"progress\""));
    let output = folder.run(&["replay", "verdict.case.json"]);
    assert_eq!(output.code, Some(1));
    assert!(output.out.contains("now gets a different verdict"), "{}", output.out);
}

#[test]
fn a_case_of_another_build_still_fails() {
    let folder = Folder::new("another_build");
    let crash = r#"fault=[{ at = "3s", crash = { who = "worker" } }]"#;
    let run = ["run", "word-count", "--set", "input.words.count=4000", "--set", crash];
    let one_restart = ["--set", "cluster.spread-tasks=false"];
    folder.run(&[&run[..], &one_restart, &BUG, &["--case", "one.case.json"]].concat());
    let mut case: serde_json::Value = serde_json::from_str(&folder.read("one.case.json")).unwrap();
    let (_, build) = case["program"].as_str().unwrap().split_once(", build ").unwrap();
    assert!(u64::from_str_radix(&build[..16], 16).is_ok(), "{build}");
    case["program"] = "stormglass 0.1.0, build 0123456789abcdef".into();
    case["digest"] = "0".repeat(32).into();
    let assert_fails = |case: &serde_json::Value, sentence: &str| {
        folder.write("old.case.json", &case.to_string());
        let output = folder.run(&["replay", "old.case.json"]);
        assert_eq!(output.code, Some(1), "{output:?}");
        assert!(output.out.starts_with("failed") && output.out.contains(sentence), "{output:?}");
    };
    assert_fails(&case, "still fails: the case was saved by a different build");
    // The recorded time misses the bug, because there is no checkpoint yet.
    case["plan"]["faults"][0]["resolved"]["at"] = "1s".into();
    assert_fails(&case, "instead of fixed times: still fails");
}

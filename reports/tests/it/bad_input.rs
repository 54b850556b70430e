//! Tests that invalid input gives one clear error and exit code 64, and that an unreadable row is
//! counted and shown as a dead letter.

use crate::executable::Folder;

/// Asserts that the binary exits with code 64 and empty standard output. Returns the error text.
#[track_caller]
fn usage_error(folder: &Folder, arguments: &[&str]) -> String {
    let output = folder.run(arguments);
    assert_eq!((output.code, output.out.as_str()), (Some(64), ""), "{}", output.err);
    assert!(!output.err.contains("panicked"), "{}", output.err);
    output.err
}

#[track_caller]
fn assert_contains(error: &str, parts: &[&str]) {
    for part in parts {
        assert!(error.contains(part), "`{part}` is not in:\n{error}");
    }
}

#[test]
fn an_unknown_scenario_is_answered_with_the_nearest_name() {
    let folder = Folder::new("unknown_scenario");
    assert_contains(
        &usage_error(&folder, &["run", "flight-dealys"]),
        &["flight-dealys", "did you mean `flight-delays`"],
    );
    assert_contains(
        &usage_error(&folder, &["run", "zebra"]),
        &["consensus, coordinator-storm, data-storm"],
    );
    assert_contains(&usage_error(&folder, &["run", "mine.toml"]), &["mine.toml", "no such file"]);
    assert_contains(&usage_error(&folder, &["run", "./"]), &["has no SQL file"]);
    assert_contains(
        &usage_error(&folder, &["campaign", "word-count", "zebra", "--seeds", "0..2"]),
        &["zebra"],
    );
}

#[test]
fn a_wrong_setting_is_shown_where_it_stands() {
    let folder = Folder::new("wrong_setting");
    let set = |setting: &str| usage_error(&folder, &["run", "word-count", "--set", setting]);
    assert_contains(&set("topology.name=word-cuont"), &["word-cuont", "did you mean `word-count`"]);
    assert_contains(
        &set("checkpoint.intervall=2s"),
        &["intervall", "^", "did you mean `interval`"],
    );
    assert_contains(&set("checkpoint.interval=2"), &["^", "2s"]);
    assert_contains(&set("cluster.workers=0"), &["--set", "workers"]);
    assert_contains(&set("checkpoint.timeout=0s"), &["--set", "timeout"]);
    assert_contains(&set("topology.parallelism.zebra=2"), &["zebra"]);
    assert_contains(&set("fault.1.crash.who=worker-9"), &["worker-9"]);
    assert_contains(&set("fault.1.crash.who=worker-of:zebra"), &["zebra"]);
    assert_contains(&set("fault.1.crash.who=wroker"), &["wroker", "did you mean `worker`"]);
    assert_contains(&set("nonsense"), &["key=value"]);
}

#[test]
fn a_wrong_argument_is_reported_by_the_argument_parser() {
    let folder = Folder::new("wrong_argument");
    assert_contains(&usage_error(&folder, &[]), &["Usage"]);
    assert_contains(&usage_error(&folder, &["runn"]), &["runn", "'run'"]);
    assert_contains(&usage_error(&folder, &["run"]), &["no job is named"]);
    assert_contains(
        &usage_error(&folder, &["run", "word-count", "--seed", "x"]),
        &["`x` is not a seed"],
    );
    assert_contains(
        &usage_error(&folder, &["run", "word-count", "--sed", "7"]),
        &["--sed", "--se"],
    );
    assert_contains(
        &usage_error(&folder, &["run", "word-count", "--bug", "zombie-acepted"]),
        &["did you mean `zombie-accepted`"],
    );
    assert_contains(
        &usage_error(&folder, &["campaign", "word-count", "--seeds", "5..5"]),
        &["the end is excluded"],
    );
    assert_contains(
        &usage_error(&folder, &["run", "word-count", "--seed", "-1"]),
        &["`-1` is not a seed"],
    );
    assert_contains(
        &usage_error(&folder, &["campaign", "word-count", "--seeds", "0..2", "--jobs", "0"]),
        &["--jobs"],
    );
    assert_contains(&usage_error(&folder, &["replay"]), &["CASE"]);
}

#[test]
fn help_and_version_that_were_asked_for_are_not_errors() {
    let folder = Folder::new("help");
    for arguments in
        [&["--help"][..], &["--version"], &["run", "--help"], &["list"], &["generate", "schema"]]
    {
        let output = folder.run(arguments);
        assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{arguments:?}");
        assert!(!output.out.is_empty());
    }
    assert!(folder.run(&["generate", "complete-bash"]).out.contains("--class-path"));
}

#[test]
fn a_plan_or_a_case_of_another_version_is_refused() {
    let folder = Folder::new("versions");
    let small = ["run", "word-count", "--set", "input.words.count=500", "--set", "fault=[]"];
    let output = folder.run(&[&small[..], &["--case", "one.case.json"]].concat());
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""));
    let case = folder.read("one.case.json");
    folder.write("old.case.json", &case.replacen("\"version\": 3", "\"version\": 99", 1));
    assert_contains(
        &usage_error(&folder, &["replay", "old.case.json"]),
        &["old.case.json", "version 99", "a newer Stormglass"],
    );
    folder.write("torn.case.json", &case[..case.len() / 2]);
    assert_contains(
        &usage_error(&folder, &["replay", "torn.case.json"]),
        &["torn.case.json:", "corrupt"],
    );
    assert_contains(&usage_error(&folder, &["replay", "no.case.json"]), &["no such file"]);

    let plan = r#"{ "version": 99, "scenario": "word-count", "seed": "7", "faults": [] }"#;
    folder.write("plan.json", plan);
    let with = |plan| [&small[..], &["--fault-plan", plan]].concat();
    assert_contains(&usage_error(&folder, &with("plan.json")), &["plan.json", "version 99"]);
    folder.write("other.json", &plan.replace("99", "1").replace("word-count", "flight-delays"));
    assert_contains(&usage_error(&folder, &with("other.json")), &["flight-delays", "word-count"]);
    folder.write("right.json", &plan.replace("99", "1"));
    assert_eq!(folder.run(&with("right.json")).code, Some(0));
}

/// Scenario that reads flights from a user's own file.
const USER_SCENARIO: &str = r#"
name = "mine"
topology.name = "flight-delays"
input = { rate = "100/s", csv = { file = "mine.csv" } }
"#;

#[test]
fn a_row_that_cannot_be_read_is_counted_and_shown() {
    let folder = Folder::new("dead_letter");
    folder.write("mine.toml", USER_SCENARIO);
    let good = "2001-01-13T14:56,SAN,SJC,32,418\n".repeat(49);
    folder.write(
        "mine.csv",
        &format!("departure,origin,destination,delay_minutes,distance_miles\n{good}oops,,\n"),
    );
    let output = folder.run(&["run", "mine.toml", "--case", "mine.case.json"]);
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{}", output.out);
    assert_contains(&output.out, &["50 records checked", "1 row of sink `dead-letters`"]);
    let again = folder.run(&["replay", "mine.case.json"]);
    assert_contains(&again.out, &["1 row of sink `dead-letters`", "reproduced: same digest"]);
    folder.write(
        "mine.csv",
        &format!("departure,origin,destination,delay_minutes,distance_miles\n{good}"),
    );
    // The case holds its input.
    assert_eq!(folder.run(&["replay", "mine.case.json"]).out, again.out);
}

#[test]
fn a_run_that_was_never_disturbed_is_inconclusive() {
    let folder = Folder::new("vacuous");
    let fault =
        "fault=[{ on = { event = \"executed\", nth = 1_000_000 }, crash = { who = \"worker\" } }]";
    let small = ["word-count", "--set", "input.words.count=500", "--set", fault];
    let output = folder.run(&[&["run"][..], &small].concat());
    assert_eq!(output.code, Some(2), "{}{}", output.out, output.err);
    assert_contains(
        &output.out,
        &["inconclusive: no injected fault", "never triggered", "Faults: 0 of 1 took"],
    );
    let campaign = folder.run(&[&["campaign", "--seeds", "0..3"][..], &small].concat());
    assert_eq!(campaign.code, Some(2));
    assert_contains(&campaign.out, &["3 runs of word-count, first seed 0: no injected fault"]);
}

#[test]
fn a_missing_file_is_named_with_the_line_that_asks_for_it() {
    let folder = Folder::new("missing_csv");
    folder.write("mine.toml", USER_SCENARIO);
    assert_contains(
        &usage_error(&folder, &["run", "mine.toml"]),
        &["mine.toml:4", "mine.csv", "no such file", "^"],
    );
    folder.write("mine.csv", "departure,origin,destination,delay_minutes,distance_miles\n");
    assert_contains(&usage_error(&folder, &["run", "mine.toml"]), &["no records"]);
}

//! Tests of campaigns that are killed, interrupted, resumed, sharded and merged.

use std::time::Duration;

use crate::executable::{CliOutput, Folder};

mod baseline;
mod cases;
mod identity;
mod obligations;
mod run_folders;
mod signals;
mod trials;

/// Campaign of a small job with worker crashes.
const SMALL: [&str; 5] = [
    "campaign",
    "word-count",
    "--set=input.words.count=1000",
    "--set=checkpoint.interval=100ms",
    "--jobs=1",
];
/// A second, user-defined scenario.
const OTHER: &str = r#"
name = "other"
topology.name = "word-count"
input = { rate = "1k/s", words = { count = 2000 } }
[[fault]]
at = "30%..60%"
crash = { who = "worker" }
"#;
/// Planted bug that most seeds trigger.
const BUG: &str = "--bug=restore-one-too-far";

/// Returns a folder with `pay.toml`, its input `pay.csv`, and `balances.sql`, which has a bug.
pub(crate) fn payments(test: &str) -> Folder {
    let folder = Folder::new(test);
    folder.write("pay.toml", include_str!("../../../tests/cases/payments/pay.toml"));
    folder.write("balances.sql", include_str!("../../../tests/cases/payments/balances.sql"));
    let rows = (0..600_u64).map(|id| format!("{id},a{},{}\n", id * id % 41, id * 7_919 % 9_000));
    folder.write("pay.csv", &format!("id,account,cents\n{}", String::from_iter(rows)));
    folder
}

/// Waits until the totals in a run folder include some runs.
fn await_runs(folder: &Folder, name: &str, runs: u64) {
    let recorded = || {
        let text = std::fs::read_to_string(folder.path(&format!("{name}/totals.json"))).ok()?;
        serde_json::from_str::<serde_json::Value>(&text).unwrap()["jobs"][0]["runs"].as_u64()
    };
    while recorded() < Some(runs) {
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn small_campaign<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [&SMALL[..], more].concat()
}

#[track_caller]
fn assert_verdict(output: &CliOutput) {
    assert!(matches!(output.code, Some(0..=2)), "{output:?}");
}

#[track_caller]
fn assert_refused(output: &CliOutput, parts: &[&str]) {
    assert_eq!((output.code, output.out.as_str()), (Some(64), ""), "{}", output.err);
    for part in parts {
        assert!(output.err.contains(part), "`{part}` is not in:\n{}", output.err);
    }
}

/// Merges run folders and returns the report and the rows, in sorted order.
#[track_caller]
fn merged(folder: &Folder, parts: &[&str], out: &str) -> String {
    let output = folder.run(&[&["merge"], parts, &["--out", out]].concat());
    assert_verdict(&output);
    assert!(!output.err.contains("missing"), "{}", output.err);
    let rows = folder.read(&format!("{out}/rows.jsonl"));
    let rows = std::collections::BTreeSet::from_iter(rows.split_inclusive('\n'));
    folder.read(&format!("{out}/report.txt")).replace(out, "OUT") + &String::from_iter(rows)
}

#[test]
#[ignore = "slow: many or long runs"]
fn a_campaign_killed_in_the_middle_loses_nothing() {
    let folder = Folder::new("killed");
    let arguments = small_campaign(&["--seeds", "0..8", BUG]);
    let whole = folder.run(&[&arguments[..], &["--out", "whole"]].concat());
    assert_verdict(&whole);

    let resume = [&arguments[..], &["--resume", "killed"]].concat();
    let mut child = folder.spawn(&resume);
    while !folder.shell("cat killed/totals.json").out.contains("invariant\":") {
        std::thread::sleep(Duration::from_millis(5));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(folder.shell("stormglass replay killed/word-count-*.case.json").code, Some(1));
    let resumed = folder.run(&resume);
    assert_eq!(resumed.out.replace("killed/", "whole/"), whole.out, "the page shows no seam");
    assert_eq!(resumed.code, whole.code);
    assert_eq!(folder.read("killed/rows.jsonl"), folder.read("whole/rows.jsonl"));
    let rows = merged(&folder, &["killed"], "merged-killed");
    assert_eq!(rows, merged(&folder, &["whole"], "merged-whole"));
    assert!(rows.contains("of 8 runs"), "{rows}");
    assert!(rows.contains(r#""verdict":"failed""#), "there is something to be lost");
}

#[test]
fn three_shards_are_one_whole() {
    let folder = Folder::new("shards");
    folder.write("other.toml", OTHER);
    let arguments = small_campaign(&["other.toml", "--seeds", "2..9"]);
    assert_verdict(&folder.run(&[&arguments[..], &["--out", "whole"]].concat()));
    for shard in ["1/3", "2/3", "3/3"] {
        let out = format!("part-{}", &shard[..1]);
        assert_verdict(&folder.run(&[&arguments[..], &["--shard", shard, "--out", &out]].concat()));
    }
    let whole = merged(&folder, &["whole"], "merged-whole");
    assert_eq!(whole, merged(&folder, &["part-3", "part-1", "part-2"], "merged-parts"));
    let manifests = ["merged-whole", "merged-parts"];
    let [whole, parts] = manifests.map(|name| folder.read(&format!("{name}/campaign.json")));
    assert_eq!(whole, parts);

    let junit = ["--junit", "two.xml"];
    let two = [&["merge", "part-1", "part-3", "--out", "merged-two"][..], &junit].concat();
    let two = folder.run(&two);
    assert!(two.err.contains("missing: word-count: 4, 7"), "{}", two.err);
    assert_eq!(two.code, Some(2));
    assert!(
        two.out.starts_with("inconclusive: word-count has no results for seeds 4, 7"),
        "{two:?}"
    );
    assert!(
        folder.read("two.xml").contains(r#"<error message="word-count has no results for seeds 4"#)
    );
    // A shard that another folder contains counts once. One that overlaps in part is refused.
    let again = merged(&folder, &["part-1", "whole", "part-1"], "merged-again");
    assert_eq!(again, merged(&folder, &["merged-two", "part-2"], "merged-rest"));
    assert_verdict(&folder.run(&small_campaign(&["other.toml", "--seeds", "8..10", "-o", "late"])));
    let overlap = folder.run(&["merge", "whole", "late", "--out", "merged-overlap"]);
    assert_refused(&overlap, &["late: other folders have 2 of its 4 runs"]);
}

#[test]
fn rows_after_the_last_totals_are_cut_off_and_passing_seeds_leave_none() {
    let folder = Folder::new("torn_line");
    let arguments = small_campaign(&["--seeds", "0..3", "--resume", "it"]);
    let whole = folder.run(&arguments);
    assert_eq!((whole.code, folder.read("it/rows.jsonl").as_str()), (Some(0), ""));
    folder.write("it/rows.jsonl", "{\"scenario\":\"word-");
    let resumed = folder.run(&arguments);
    assert!(resumed.err.contains("3 runs already recorded"), "{}", resumed.err);
    assert_eq!((resumed.out, folder.read("it/rows.jsonl").as_str()), (whole.out, ""));
    // A process that is killed at its start has written neither file.
    folder.shell("rm it/end.json it/totals.json");
    let missing = folder.run(&["merge", "it", "--out", "early"]);
    assert!(missing.err.contains("missing: word-count: 0..3\n"), "{}", missing.err);
}

#[test]
fn shards_of_different_input_or_builds_are_refused() {
    let folder = payments("other_input");
    let shard = |command: &str, part: &str| {
        let line = format!("stormglass {command} pay.toml --seeds 2 --shard {part}/2 -q -o {part}");
        assert_verdict(&folder.shell(&format!("rm -rf {part}; {line}")));
    };
    for (edit, command) in [(500, "campaign"), (400, "sweep --vary checkpoint.interval=1s,2s")] {
        shard(command, "1");
        folder.shell(&format!("sed -i.old '{edit},$d' pay.csv"));
        shard(command, "2");
        assert_refused(&folder.run(&["merge", "1", "2", "-o", "all"]), &["file pay.csv differs"]);
    }
    shard("campaign", "1");
    shard("campaign", "2");
    folder.write("2/campaign.json", &folder.read("2/campaign.json").replace("build ", "build 0"));
    assert_refused(&folder.run(&["merge", "1", "2", "-o", "all"]), &["it was run by stormglass"]);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_folder_of_another_campaign_is_refused() {
    let folder = Folder::new("another_campaign");
    assert_verdict(&folder.run(&small_campaign(&["--seeds", "0..2", "--out", "it"])));
    let totals = folder.read("it/totals.json");
    assert_refused(
        &folder.run(&small_campaign(&["--seeds", "0..2", "--out", "it"])),
        &["it: this folder already has a campaign", "--resume"],
    );
    let resume =
        |more: &[&str]| folder.run(&[&small_campaign(more)[..], &["--resume", "it"]].concat());
    assert_refused(&resume(&["--seeds", "0..4"]), &["its seeds are 0..2 (shard 1/1), not 0..4"]);
    assert_refused(
        &resume(&["--seeds", "0..2", BUG]),
        &["its planted bugs are none, not restore-one"],
    );
    assert_refused(
        &resume(&["--seeds", "0..2", "--set", "input.rate=1k/s"]),
        &["its settings of word-count are"],
    );
    assert_refused(
        &folder.run(&["campaign", "flight-delays", "--seeds", "0..2", "--resume", "it"]),
        &["its scenarios are word-count, not flight-delays"],
    );
    assert_verdict(&folder.run(&small_campaign(&["--seeds", "2..4", BUG, "--out", "bug"])));
    assert_refused(
        &folder.run(&["merge", "it", "bug", "--out", "both"]),
        &["bug: not from the same campaign as it"],
    );
    assert_refused(&folder.run(&["merge", "no-such", "--out", "both"]), &["no such file"]);
    folder.write("log.txt", "");
    assert_refused(&folder.run(&["merge", "it", "log.txt", "--out", "both"]), &["this is a file"]);
    assert_eq!(folder.read("it/totals.json"), totals, "nothing was touched");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_campaign_stops_after_a_number_of_failures() {
    let folder = Folder::new("stopped");
    let arguments = small_campaign(&["--seeds", "0..1000000", BUG, "--max-fail", "2"]);
    let fast = folder.run(&[&arguments[..], &["--out", "fast"]].concat());
    assert_eq!(fast.code, Some(1));
    assert!(fast.out.contains("of 1,000,000 seeds, stopped after 2 failed runs"), "{}", fast.out);
    let count_failed = |name: &str| folder.read(name).matches(r#""verdict":"failed""#).count();
    assert_eq!(count_failed("fast/rows.jsonl"), 2);
    let jobs: Vec<&str> =
        arguments.iter().map(|a| if *a == "--jobs=1" { "--jobs=3" } else { *a }).collect();
    let more = folder.run(&[&jobs[..], &["--out", "jobs"]].concat());
    assert_eq!(more.out.replace("jobs/", "fast/"), fast.out, "the number of jobs shows nowhere");
    assert_eq!(folder.read("jobs/rows.jsonl"), folder.read("fast/rows.jsonl"));
}

/// Seeds skipped because of the time limit do not count as missing.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_shards_with_a_time_limit_merge_without_gaps() {
    let folder = Folder::new("time_limit");
    for shard in ["1/2", "2/2"] {
        let out = &shard[..1];
        let limit = ["--seeds", "1000000", "--time-limit", "1s", "--shard", shard, "--out", out];
        let output = folder.run(&small_campaign(&limit));
        assert_eq!(output.code, Some(0), "{output:?}");
        assert!(
            output.out.contains("of 500,000 seeds, stopped by the time limit"),
            "{}",
            output.out
        );
        assert!(output.err.contains("seeds/s"), "{}", output.err);
    }
    let merged = folder.run(&["merge", "1", "2", "--out", "both"]);
    assert_eq!((merged.code, merged.err.as_str()), (Some(0), ""));
    assert!(merged.out.contains("of 1,000,000 seeds, stopped by the time limit"), "{}", merged.out);
    let nothing = folder.run(&small_campaign(&["--seeds", "5", "--time-limit", "0s"]));
    assert_eq!(nothing.code, Some(2), "nothing ran");
}

#[cfg(unix)]
#[test]
fn an_interrupted_campaign_reports_and_can_be_continued() {
    let folder = Folder::new("interrupted");
    let arguments =
        small_campaign(&["--seeds", "0..1000000", "--junit", "it.xml", "--resume", "it"]);
    let child = folder.spawn_with_output(&arguments);
    await_runs(&folder, "it", 3);
    let kill = ["-INT", &child.id().to_string()].map(str::to_string);
    assert!(std::process::Command::new("kill").args(kill).status().unwrap().success());
    let output = CliOutput::from(child.wait_with_output().unwrap());
    assert_eq!(output.code, Some(130), "{output:?}");
    assert!(output.out.contains("of 1,000,000 seeds, interrupted"), "{}", output.out);
    assert!(output.err.contains("continue with: "), "{}", output.err);
    assert!(output.err.contains("--seeds 0..1000000") && output.err.contains("--resume it"));
    assert!(folder.read("it.xml").contains("</testsuites>"));
    assert!(!std::path::Path::new(&folder.path("it/end.json")).exists());
}

/// A write error is reported after the verdict.
#[cfg(target_os = "linux")]
#[test]
fn a_full_disk_does_not_hide_the_verdict() {
    let folder = Folder::new("full_disk");
    let output = folder.run(&small_campaign(&["--seeds", "3", "--junit", "/dev/full"]));
    assert_eq!(output.code, Some(74), "{output:?}");
    assert!(output.out.starts_with("passed: 3 runs of word-count"), "{}", output.out);
    assert!(output.err.contains("/dev/full: cannot be written: no space left on the disk"));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_junit_is_well_formed_and_counts() {
    let folder = Folder::new("junit");
    let output = folder.run(&small_campaign(&["--seeds", "0..4", BUG, "--junit", "it.xml"]));
    assert_verdict(&output);
    let xml = folder.read("it.xml");
    let elements = elements(&xml);
    let count = |name: &str| elements.iter().filter(|element| element.0 == name).count();
    assert_eq!((count("testsuites"), count("testsuite")), (1, 1));
    assert_eq!(elements[0].0, "testsuites");
    let suite = &elements[1].1;
    assert!(suite.contains(r#"name="word-count""#), "{suite}");
    assert!(suite.contains(&format!(r#"tests="{}""#, count("testcase"))), "{suite}");
    assert!(suite.contains(&format!(r#"failures="{}""#, count("failure"))), "{suite}");
    assert!(count("failure") > 0 && output.code == Some(1), "{xml}");
    assert!(xml.contains("replay stormglass-runs/word-count-"), "{xml}");
    assert!(xml.contains(r#"<testcase name="word-count" classname="word-count" time=""#), "{xml}");
}

/// Asserts that the XML is well formed, and returns the name and attributes of each element.
#[track_caller]
fn elements(xml: &str) -> Vec<(String, String)> {
    let body = xml.strip_prefix("<?xml version=\"1.0\" encoding=\"UTF-8\"?>").unwrap();
    let (mut open, mut found, mut rest) = (Vec::new(), Vec::new(), body);
    while let Some((text, tail)) = rest.split_once('<') {
        assert!(!text.contains('>'), "{text}");
        let (tag, tail) = tail.split_once('>').unwrap();
        rest = tail;
        assert!(!tag.contains('<') && tag.matches('"').count() % 2 == 0, "{tag}");
        if let Some(name) = tag.strip_prefix('/') {
            assert_eq!(open.pop().as_deref(), Some(name));
            continue;
        }
        let (name, attributes) = tag.split_once(' ').unwrap_or((tag, ""));
        found.push((name.to_string(), attributes.to_string()));
        if !tag.ends_with('/') {
            open.push(name.to_string());
        }
    }
    assert!(open.is_empty(), "{open:?}");
    found
}

//! The files in `tests/stored`, which an earlier release wrote, and files of a later one.

use serde_json::Value;

use crate::executable::{CliOutput, Folder};
use crate::subprocesses::assert_says;

mod defaults;
mod pinned;

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/stored");
const SAMPLE: &str = "--input scans=scans.jsonl --expect totals=totals.jsonl";

/// Returns a copy of one folder of the stored files.
fn copy_of(stored: &str, test: &str) -> Folder {
    let folder = Folder::new(&format!("old-files-{stored}-{test}"));
    assert_eq!(folder.shell(&format!("cp -R '{STORED}/files/{stored}/.' .")).err, "");
    folder
}

#[track_caller]
fn run(folder: &Folder, codes: &[i32], arguments: &str) -> CliOutput {
    let output = folder.shell(&format!("stormglass {arguments}"));
    let is_expected = codes.iter().any(|code| output.code == Some(*code));
    assert!(is_expected, "{arguments}: {:?}\n{}{}", output.code, output.out, output.err);
    output
}

#[track_caller]
fn result(folder: &Folder, codes: &[i32], arguments: &str) -> Value {
    let output = run(folder, codes, &format!("{arguments} --json"));
    serde_json::from_str::<Value>(&output.out).unwrap()["result"].take()
}

/// The exit code of a pass is 2 if its digest has changed.
#[track_caller]
fn assert_replays(folder: &Folder, verdict: &str, arguments: &str) {
    let codes: &[i32] = if verdict == "passed" { &[0, 2] } else { &[1] };
    assert_eq!(result(folder, codes, &format!("replay {arguments}"))["verdict"], verdict);
}

/// The exit code is 1 if the history has changed.
#[track_caller]
fn assert_has_stored_rows(folder: &Folder, job: &str) {
    let result = result(folder, &[0, 1], &format!("run {job} --snapshot snapshots"));
    let diff = result["snapshot_diff"].as_str().unwrap();
    assert_eq!(result["verdict"], "passed");
    assert!(!diff.contains("rows.txt") && !diff.contains("not exist"), "{diff}");
}

#[test]
fn a_project_with_its_rows_snapshots_and_baseline() {
    let folder = &copy_of("sql", "project");
    run(folder, &[0], "run");
    run(folder, &[0], "campaign -j1");
    assert_has_stored_rows(folder, &format!("right.sql {SAMPLE} --seed 1"));
    let campaign = format!("campaign wrong.sql {SAMPLE} --seeds 2 -j1 --no-shrink");
    run(folder, &[0], &format!("{campaign} --baseline known-failures.txt"));
    run(folder, &[1], &campaign);
    run(folder, &[1], "merge failing-1 failing-2 --out merged --no-shrink");
}

#[test]
fn cases_and_findings_of_scripts() {
    let folder = &copy_of("sql", "cases");
    for case in ["passed", "generated"] {
        assert_replays(folder, "passed", &format!("cases/{case}.case.json"));
    }
    for case in ["cases/failed", "cases/failed.min", "failing-1/wrong-2"] {
        assert_replays(folder, "failed", &format!("{case}.case.json"));
    }
    assert_replays(folder, "failed", "cases/failed.case.json --recorded");
    for command in [
        "replay findings/totals-ttl.json",
        "replay cases/upgrade.case.json",
        "explain cases/failed.min.case.json",
        "explain findings/totals-ttl.json",
        "shrink cases/failed.case.json -j1 --case again.case.json",
        "replay again.case.json",
        "replay open",
    ] {
        run(folder, &[1], command);
    }
    run(folder, &[0], "pin cases/failed.case.json --into more --name again");
    run(folder, &[1], "replay more");
    run(folder, &[0], "replay regressions");
}

/// The first dump has headers, and the CSV file other names than the columns of its table.
#[test]
fn cases_with_samples_that_are_read_otherwise_today() {
    let folder = &copy_of("samples", "cases");
    for case in ["dump.case.json", "renamed.case.json"] {
        for recorded in ["", "--recorded"] {
            let result = result(folder, &[0, 2], &format!("replay {case} {recorded}"));
            assert_eq!(result["verdict"], "passed", "{case} {recorded}");
        }
    }
}

/// The CSV file has `NULL` as a text, and ends with a row without values.
#[test]
fn cases_of_version_2() {
    let folder = &copy_of("version-2", "cases");
    run(folder, &[64], "run job.sql --input scans=scans.csv");
    assert_replays(folder, "passed", "nulls.case.json");
    assert_replays(folder, "passed", "nulls.case.json --recorded");
    // Version 2 has pinned a case of version 1.
    let folder = &copy_of("sql", "pinned-again");
    folder.shell(&format!("cp '{STORED}/files/version-2/pinned-again.case.json' cases"));
    assert_replays(folder, "failed", "cases/pinned-again.case.json");
}

/// The header lacks a column, and names the key.
#[test]
fn a_case_matches_columns_by_position_and_its_key_by_name() {
    let folder = &copy_of("samples", "keyed");
    assert_replays(folder, "passed", "keyed.case.json");
    assert_replays(folder, "passed", "keyed.case.json --recorded");
}

/// Version 1 has hashed the headers of the dump, although the script does not read them.
#[test]
fn a_case_recognises_a_dump_that_is_too_large_for_a_copy() {
    let folder = &copy_of("samples", "large");
    let dump = folder.read("scans.kcat").replace("trace", &"t".repeat(400_000));
    folder.write("large.kcat", &dump);
    assert_replays(folder, "passed", "large.case.json");
    assert_replays(folder, "passed", "large.case.json --recorded");
    folder.write("large.kcat", &dump.replace("cork", "york"));
    assert_says(&run(folder, &[64], "replay large.case.json"), 64, "has changed");
}

#[test]
fn a_case_opens_with_a_copy_whose_lines_end_with_crlf() {
    let folder = &copy_of("samples", "crlf");
    assert_replays(folder, "passed", "crlf.case.json --recorded");
}

#[test]
fn a_scenario_with_its_cases_plans_costs_and_advice() {
    let folder = &copy_of("scenario", "cases");
    assert_has_stored_rows(folder, "words.toml --seed 5");
    assert_replays(folder, "passed", "passed.case.json");
    assert_replays(folder, "failed", "planted.case.json");
    assert_replays(folder, "failed", "planted.min.case.json");
    for command in [
        "replay regressions",
        "run words.toml --fault-plan plan.json",
        "run flink --set costs.toml --dry-run",
        "run advice/scenario.toml --dry-run",
        "run advice/today.toml --dry-run",
        "run words.toml --flink-config advice/config.yaml --dry-run",
    ] {
        run(folder, &[0], command);
    }
    assert_replays(&copy_of("flux", "case"), "failed", "failed.case.json --recorded");
}

#[test]
fn run_folders() {
    let folder = &copy_of("scenario", "folders");
    run(folder, &[0], "merge finished --out m1");
    run(folder, &[0], "merge shard-1 shard-2 --out m2");
    run(folder, &[2], "merge interrupted --out m3");
    run(folder, &[0], "merge sweep-1 sweep-2 --out m4");
    assert_eq!(folder.read("m4/rows.jsonl").lines().count(), 4);
    // The seeds of two builds are not mixed.
    let totals = folder.read("interrupted/totals.json");
    run(folder, &[64], "campaign words.toml --seeds 0..120 -j1 --resume interrupted");
    assert_eq!(folder.read("interrupted/totals.json"), totals);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_answers_of_a_flink_cluster() {
    let folder = &copy_of("import", "answers");
    run(folder, &[0], "import flink answers.json --out again -j1");
    run(folder, &[0], "run scenario.toml --dry-run");
}

/// Returns the folder that a variable names, or `None` if the test is to be skipped.
pub(super) fn installed(variable: &str) -> Option<String> {
    let folder = std::env::var(variable).ok();
    assert!(
        folder.is_some() || std::env::var_os("STORMGLASS_SKIP_NOTHING").is_none(),
        "{variable}"
    );
    folder
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_cases_of_jars() {
    let Some(kafka) = installed("STORMGLASS_TEST_KAFKA") else { return };
    let Some(flinks) = installed("STORMGLASS_TEST_FLINKS") else { return };
    let case = "failed.case.json --allow-programs";
    let folder = &copy_of("kafka-jar", "case");
    folder.shell(&format!("ln -s '{kafka}/4.4.0' lib"));
    assert_replays(folder, "failed", case);
    let folder = &copy_of("storm-jar", "case");
    folder.shell(&format!("ln -s '{kafka}/storm' storm; ln -s '{kafka}/3.9.1' lib"));
    assert_replays(folder, "failed", case);
    let folder = &copy_of("flink-jar", "case");
    assert_replays(folder, "failed", &format!("{case} --flink '{flinks}/2.3'"));
}

#[test]
#[ignore = "slow: real time"]
fn the_case_of_a_command() {
    let Some(kafka) = installed("STORMGLASS_TEST_KAFKA") else { return };
    let replay = "stormglass replay passed.case.json --allow-programs";
    let output =
        copy_of("command", "case").shell(&format!("export PYTHONPATH='{kafka}/python'; {replay}"));
    assert_says(&output, 0, "passed");
}

/// Each row has a folder, a file, a `sed` script that makes it newer, and a command that reads it.
#[test]
fn a_newer_file_is_refused_as_newer() {
    const JSON: &str = r#"1s/{/{ "a-new-key": 1, "version": 99,/; 2{/"version"/d;}"#;
    const TOML: &str = r"1s/^/a-new-key = 1\nversion = 99\n/";
    const LINES: &str = r"1s/^/# version 99\n/";
    for (stored, file, edit, command) in [
        ("sql", "cases/failed.case.json", JSON, "replay cases/failed.case.json"),
        ("sql", "findings/totals-ttl.json", JSON, "explain findings/totals-ttl.json"),
        ("sql", "stormglass.toml", TOML, "run"),
        ("sql", "stormglass.toml", TOML, "check ."),
        ("sql", "known-failures.txt", LINES, "campaign right.sql --baseline known-failures.txt"),
        ("sql", "snapshots/rows.txt", LINES, "run right.sql --snapshot snapshots"),
        ("sql", "snapshots/rows.txt", LINES, "run right.sql --snapshot snapshots --accept"),
        ("scenario", "words.toml", TOML, "run words.toml"),
        ("scenario", "costs.toml", TOML, "run flink --set costs.toml"),
        ("scenario", "plan.json", JSON, "run words.toml --fault-plan plan.json"),
        ("scenario", "finished/campaign.json", JSON, "merge finished --out merged"),
        ("scenario", "sweep-1/sweep.json", JSON, "merge sweep-1 --out merged"),
        ("import", "answers.json", JSON, "import flink answers.json --out again"),
    ] {
        let folder = &copy_of(stored, "newer");
        folder.shell(&format!("sed '{edit}' {file} > newer; mv newer {file}"));
        let output = run(folder, &[64], command);
        assert_says(&output, 64, "written by a newer Stormglass: it has version 99");
        assert_says(&output, 64, file);
    }
}

#[test]
fn the_keys_of_a_project_file_of_version_1_are_migrated() {
    let folder = &copy_of("sql", "keys");
    let first = folder.read("stormglass.toml");
    folder.write("stormglass.toml", &format!("version = 2\n{first}"));
    assert_says(&run(folder, &[64], "run"), 64, "stormglass.toml:3: unknown key `config`");
    folder.write("stormglass.toml", &format!("{first}input.scans = 'other.jsonl'\n"));
    assert_says(&run(folder, &[64], "run"), 64, "`input` is set under two names");
}

#[test]
fn a_case_names_the_commit_of_its_build() {
    let folder = &copy_of("sql", "commit");
    let version = run(folder, &[0], "--version").out;
    let (_, commit) = version.trim().split_once(", commit ").unwrap();
    if std::path::Path::new(STORED).join("../../.git").exists() {
        assert!(commit.len() == 12 && commit.chars().all(|digit| digit.is_ascii_hexdigit()));
    }
    run(folder, &[0], "run right.sql --case new.case.json");
    assert!(folder.read("new.case.json").contains(&format!("commit {commit}, build ")));
}

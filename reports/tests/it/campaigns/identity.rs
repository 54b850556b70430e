//! Tests that jobs of one name keep their own cases, known failures and JUnit suites, and that
//! outputs stay away from the user's files. `src/cli/tests/outputs.rs` has the table of options.

use std::collections::BTreeSet;

use crate::executable::{EXECUTABLE, Folder};
use crate::subprocesses::assert_says;

const RIGHT: &str = "CREATE TABLE scans (id INT)
    WITH ('connector' = 'kafka', 'topic' = 'scans', 'format' = 'json');
    CREATE TABLE totals (id INT) WITH ('connector' = 'print');
    INSERT INTO totals SELECT id FROM scans;";
const FAILURE: &str = "expected-rows at totals";
const ROWS: &str = " | rows: changed 6edff8d4";

/// Returns a repository in which each of the `wrong` scripts fails, and a function that gives the
/// line of a campaign.
fn project(test: &str, wrong: &[&str]) -> (Folder, impl Fn(&str) -> String) {
    let folder = Folder::new(test);
    folder.shell("mkdir .git billing shipping");
    folder.write("scans.jsonl", "{\"id\":1}\n");
    folder.write("totals.jsonl", "{\"sink\":\"totals\",\"row\":{\"id\":1}}\n");
    for name in wrong {
        folder.write(name, &RIGHT.replace("SELECT id", "SELECT id + 1"));
    }
    let top = folder.path("");
    let campaign = move |more: &str| {
        format!(
            "'{EXECUTABLE}' campaign --input 'scans={top}/scans.jsonl' --seeds 1 --fault none -j1 \
             --expect 'totals={top}/totals.jsonl' --no-shrink {more}"
        )
    };
    (folder, campaign)
}

#[track_caller]
fn assert_ends(folder: &Folder, line: &str, code: i32, words: &str) {
    assert_says(&folder.shell(&format!("({line}); echo $? > .exit-code")), code, words);
}

fn names_in(folder: &Folder, path: &str, end: &str) -> BTreeSet<String> {
    let entries = std::fs::read_dir(folder.path(path)).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().to_string_lossy().to_lowercase());
    names.filter(|name| name.ends_with(end)).collect()
}

#[test]
fn different_jobs_never_share_a_file() {
    let jobs =
        ["billing/job.sql", "shipping/job.sql", "job.sql", "Job.sql", "订单.sql", "客户.sql"];
    let (folder, campaign) = project("identity-files", &jobs);
    let all = jobs.join(" ");
    assert_ends(&folder, &campaign(&format!("{all} --out out")), 1, "shipping/job.sql: check");
    let cases = names_in(&folder, "out", ".case.json");
    assert!(cases.len() == jobs.len() && cases.contains("job-0.case.json"), "{cases:?}");
    assert_eq!(names_in(&folder, "out", "-0.html").len(), jobs.len());
    // A job has the same name alone, by any path, and in a merge.
    assert_ends(&folder, &campaign("./billing/../billing/job.sql"), 1, "");
    assert_ends(&folder, &campaign(&folder.path("billing/job.sql")), 1, "");
    let alone = names_in(&folder, "stormglass-runs", ".case.json");
    assert!(alone.len() == 1 && alone.is_subset(&cases), "{alone:?}");
    assert_says(&folder.shell("stormglass merge out -o all --no-shrink"), 1, "billing/job.sql: ");
    assert_eq!(names_in(&folder, "all", ".case.json"), cases);
    assert_ends(&folder, &campaign("job.sql ./job.sql"), 64, "named twice");
}

#[test]
fn a_known_failure_excuses_only_its_job() {
    let (folder, campaign) = project("identity-baseline", &["billing/job.sql"]);
    folder.write("shipping/job.sql", RIGHT);
    let both = campaign("billing/job.sql shipping/job.sql --baseline known.txt");
    for _ in 0..2 {
        assert_ends(&folder, &format!("{both} --update-baseline"), 0, "");
        assert!(
            folder.read("known.txt").ends_with(&format!(".\nbilling/job.sql: {FAILURE}{ROWS}\n"))
        );
    }
    let below = campaign("job.sql --baseline ../known.txt --junit ../a.xml");
    assert_ends(&folder, &format!("cd billing; {below}"), 0, "ongoing");
    assert!(folder.read("a.xml").contains(r#"<testsuite name="billing/job.sql""#));
    folder.shell("cp billing/job.sql shipping");
    assert_ends(&folder, &both, 1, "shipping/job.sql: check");
    assert_ends(&folder, &format!("cd shipping; {below}"), 1, "");
}

#[test]
fn a_name_in_version_1_counts_unless_two_jobs_have_it() {
    let (folder, campaign) = project("identity-version", &["billing/job.sql"]);
    let old = format!("job: {FAILURE} # since May\nother: no-loss\n");
    folder.write("known.txt", &old);
    let billing = campaign("billing/job.sql --baseline known.txt");
    assert_ends(&folder, &billing, 0, "ongoing");
    assert_eq!(folder.read("known.txt"), old);
    assert_ends(&folder, &format!("{billing} --update-baseline"), 0, "");
    let new =
        format!("# version 3\nbilling/job.sql: {FAILURE}{ROWS} # since May\n**/other: no-loss\n");
    assert_eq!(folder.read("known.txt"), new);

    folder.shell("cp billing/job.sql shipping");
    assert_ends(&folder, &billing, 0, "ongoing");
    folder.write("known.txt", &old);
    assert_ends(&folder, &billing, 1, "`job` is also the name of shipping/job.sql");
    folder.write("known.txt", "# version 4\nanything else\n");
    assert_ends(&folder, &billing, 64, "written by a newer Stormglass");
}

#[test]
fn a_pinned_case_and_a_finding_belong_to_one_job() {
    let (folder, campaign) = project("identity-pinned", &["billing/job.sql", "shipping/job.sql"]);
    for job in ["billing", "shipping"] {
        let samples = "--input scans=scans.jsonl --expect totals=totals.jsonl";
        assert_says(
            &folder.shell(&format!("stormglass check {job}/job.sql -s 1 {samples}")),
            1,
            "",
        );
    }
    assert_eq!(names_in(&folder, "stormglass-runs", "-0.case.json").len(), 2);
    assert_ends(&folder, &campaign("billing/job.sql --out out"), 1, "");
    assert_says(&folder.shell("stormglass pin out/*.case.json"), 0, "billing/job.sql; move");
    folder.write("billing/job.sql", RIGHT);
    let both = campaign("shipping/job.sql billing/job.sql");
    assert_ends(&folder, &both, 1, "1 of 1 case of billing/job.sql passed");
}

#[test]
fn campaigns_that_run_at_once_keep_each_others_failures() {
    let jobs = ["a.sql", "b.sql", "c.sql", "d.sql"];
    let (folder, campaign) = project("identity-lock", &jobs);
    let lines =
        jobs.map(|job| campaign(&format!("{job} --baseline known.txt --update-baseline &")));
    folder.shell(&format!("{} wait", lines.join(" ")));
    let known = folder.read("known.txt");
    assert!(jobs.iter().all(|job| known.contains(&format!("{job}: {FAILURE}"))), "{known}");
    assert!(names_in(&folder, "", ".part").is_empty());
}

#[test]
fn a_command_replaces_its_own_outputs_but_no_indirect_input() {
    let (folder, _) = project("identity-outputs", &["job.sql"]);
    let keys = "job = 'job.sql'\ninput.scans = 'scans.jsonl'\nexpect.totals = 'totals.jsonl'\n";
    folder.write("stormglass.toml", keys);
    folder.write("right.sql", RIGHT);
    let files = "--html a.html --junit a.xml --rows a.jsonl --export jsonl=b --export perfetto=c";
    for _ in 0..2 {
        let run = format!("stormglass run --fault none --case a.json {files}");
        assert_says(&folder.shell(&run), 1, "failed");
        let devices = "--html /dev/null --junit /dev/null --rows - --snapshot kept --accept";
        assert_says(&folder.shell(&format!("stormglass run right.sql {devices}")), 0, "passed");
    }
    let expected = folder.read("totals.jsonl");
    for command in ["run", "replay a.json"] {
        let line = format!("stormglass {command} --rows totals.jsonl");
        assert_says(&folder.shell(&line), 64, "--rows would replace an input");
    }
    assert_eq!(folder.read("totals.jsonl"), expected);
    assert_says(&folder.shell("stormglass pin a.json --name a.min"), 0, "pinned");
    folder.shell("cp a.json regressions/a.case.json");
    for line in ["run --case regressions/a.min.case.json", "shrink regressions/a.case.json"] {
        assert_says(&folder.shell(&format!("stormglass {line}")), 64, "only an unpinned case");
    }
}

#[test]
fn invisible_characters_do_not_reach_the_terminal() {
    let (folder, _) = project("identity-terminal", &[]);
    let name = "a\u{202e}.sql";
    folder.write(name, &RIGHT.replace("id INT", "id STRING"));
    folder.write("scans.jsonl", "{\"id\":\"x\u{202e}\u{e0041}y\"}\n");
    let run = ["run", name, "--input=scans=scans.jsonl", "--expect=totals=none", "--fault=none"];
    for more in ["-v", "--json", "--no-such-\u{202e}\x1b[8m"] {
        let output = folder.run(&[&run[..], &[more]].concat());
        let text = format!("{}{}", output.out, output.err);
        assert!(
            text.contains("202e") && !text.contains(['\u{202e}', '\u{e0041}', '\x1b']),
            "{text}"
        );
        if more == "--json" {
            let json: serde_json::Value = serde_json::from_str(&output.out).unwrap();
            assert!(json.to_string().contains('\u{202e}'), "JSON keeps its values");
        }
    }
}

#[test]
fn a_failure_is_resolved_only_by_a_campaign_that_checks_for_it() {
    let (folder, campaign) = project("identity-unchecked", &["job.sql"]);
    let update = "job.sql --baseline known.txt --update-baseline";
    assert_ends(&folder, &campaign(update), 0, "");
    let unchecked = format!("stormglass campaign {update} --input scans=scans.jsonl --seeds 1");
    assert_ends(&folder, &format!("{unchecked} --fault none"), 0, "");
    assert!(folder.read("known.txt").contains(FAILURE));
    // Only a fault can show this one.
    folder.shell("echo 'job.sql: same-rows at totals' >> known.txt");
    folder.write("job.sql", RIGHT);
    assert_ends(&folder, &campaign(update), 0, "");
    let known = folder.read("known.txt");
    assert!(!known.contains(FAILURE) && known.contains("same-rows"), "{known}");
}

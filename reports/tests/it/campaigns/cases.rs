//! Tests that a case runs today's job, and has its own input.

use super::payments;
use crate::executable::Folder;
use crate::subprocesses::assert_says;

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_shrunk_case_has_its_records_and_runs_its_copy_without_the_job() {
    let folder = payments("cases-moved");
    let shell = |line: &str| folder.shell(line);
    let found = shell("stormglass shrink pay.toml --bug restore-one-too-far --case a.case.json");
    assert_says(&found, 1, "shrunk");
    assert!(folder.read("a.case.json").lines().count() < 200, "it has only the first records");
    assert_says(&shell("rm pay.csv; stormglass replay a.case.json"), 1, "reproduced: same digest");
    assert_says(&shell("stormglass pin a.case.json"), 0, "pinned");
    let copy = shell("rm pay.toml; stormglass replay a.case.json");
    assert_says(&copy, 1, "`pay.toml` is missing, so the recorded job runs");
    assert_says(&copy, 1, "reproduced: same digest");
    assert_says(&shell("stormglass replay regressions/a.case.json"), 64, "`pay.toml` is missing");
    assert_says(&shell("stormglass replay regressions"), 2, "`pay.toml` is missing");
    assert_says(&shell("stormglass replay regressions --recorded"), 0, "1 pinned case");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_case_passes_after_the_fix_and_its_copy_still_fails() {
    let folder = payments("cases-fixed");
    let shell = |line: &str| folder.shell(&format!("stormglass {line}"));
    let script = folder.read("balances.sql");
    assert_says(&shell("campaign balances.sql --seeds 1 -o out"), 1, "hazard");
    assert_says(&shell("check balances.sql --seeds 2"), 1, "hazard");
    let finding = "stormglass-runs/balances-balances-ttl.case.json";
    assert_says(&shell("pin out/balances-0.min.case.json"), 0, "fails until the bug is fixed");
    // Another edit changes the generated rows, and keeps the bug.
    folder.write("balances.sql", &script.replace("pay (id INT,", "pay (shop INT, id INT,"));
    assert_says(&shell("replay regressions"), 1, "0 of 1 pinned case passed");
    folder.write("balances.sql", &script.replace("'2 s'", "'0 s'"));
    for case in ["out/balances-0.case.json", "out/balances-0.min.case.json", finding] {
        assert_says(&shell(&format!("replay {case}")), 0, "fixed: today's job no longer violates");
        assert_says(&shell(&format!("replay {case} --recorded")), 1, "reproduced: same digest");
    }
}

#[test]
fn a_case_cannot_name_other_options_or_private_files() {
    let folder = payments("cases-untrusted");
    folder.shell("stormglass run balances.sql --fault none --case a.case.json");
    let case = folder.read("a.case.json");
    for (words, refusal) in [
        (r#""--allow-programs""#, "does not open a job"),
        (r#""--html","a.html""#, "does not open a job"),
        (r#""--expect","balances=/etc/hosts""#, "`/etc/hosts`, outside its project"),
        (r#""--set","topology.script=/etc/hosts""#, "`/etc/hosts`, outside its project"),
        (r#""--functions","pay.toml""#, "add --allow-programs"),
    ] {
        folder.write("b.case.json", &case.replace(r#""--fault","none""#, words));
        assert_says(&folder.shell("stormglass replay b.case.json"), 64, refusal);
    }
}

/// Returns a project whose sum is wrong, with a pinned case that compares its expected rows.
fn project_with_pinned_sum(test: &str) -> Folder {
    let folder = Folder::new(test);
    let table = "CREATE TABLE pay (k STRING, v INT) WITH ('connector' = 'kafka', 'topic' = 'pay', \
                 'properties.bootstrap.servers' = 'k:9092', 'format' = 'json');";
    folder.write("tables.sql", &format!("{table}{}", sink("total")));
    folder.write("total.sql", "INSERT INTO total SELECT k, MAX(v) FROM pay GROUP BY k");
    folder.write("pay.jsonl", "{\"k\":\"a\",\"v\":1}\n{\"k\":\"a\",\"v\":2}\n");
    folder.write("total.jsonl", r#"{"k":"a","v":3}"#);
    let keys = "samples.pay = 'pay.jsonl'\nexpected.total = 'total.jsonl'\n";
    folder.write("stormglass.toml", keys);
    let pin = "stormglass run --case a.case.json; stormglass pin a.case.json";
    assert_says(&folder.shell(pin), 0, "pinned");
    folder
}

fn sink(name: &str) -> String {
    format!(
        "CREATE TABLE {name} (k STRING, v INT, PRIMARY KEY (k) NOT ENFORCED) WITH \
         ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/a', 'table-name' = '{name}');"
    )
}

const REPLAY: &str = "stormglass replay regressions";

#[test]
fn an_edit_that_hides_a_bug_from_its_case_is_no_fix() {
    let folder = project_with_pinned_sum("cases-hidden");
    // Another job takes the number of the one with the bug.
    folder.write("a.sql", &format!("{} INSERT INTO a SELECT k, v FROM pay", sink("a")));
    assert_says(&folder.shell(REPLAY), 1, "expected-rows");
    folder.shell("rm a.sql; sed -i.old /expected/d stormglass.toml");
    for line in [REPLAY, "stormglass replay regressions/a.case.json"] {
        assert_says(&folder.shell(line), 2, "compares no expected rows");
    }
}

#[test]
fn expected_rows_that_accept_the_bug_are_no_fix() {
    let folder = project_with_pinned_sum("cases-regenerated");
    folder.write("total.jsonl", r#"{"k":"a","v":2}"#);
    for line in [REPLAY, "stormglass replay regressions/a.case.json"] {
        assert_says(&folder.shell(line), 2, "accept even the job that it recorded");
    }
    // The job and its expected rows can change together.
    folder.shell("sed -i.old 's/MAX(v)/SUM(v) * 10/' total.sql");
    folder.write("total.jsonl", r#"{"k":"a","v":30}"#);
    assert_says(&folder.shell(REPLAY), 0, "passed");
}

#[test]
fn the_whole_job_must_run_unless_its_sample_is_gone() {
    let folder = project_with_pinned_sum("cases-whole");
    folder.shell(
        "sed -i.old /samples/d stormglass.toml; rm -r regressions
         stormglass run --input pay=pay.jsonl --case a.case.json; stormglass pin a.case.json
         sed -i.old s/MAX/SUM/ total.sql; echo 'no JSON' >> pay.jsonl",
    );
    assert_says(&folder.shell(REPLAY), 2, "the whole job cannot run");
    folder.shell("sed '$d' pay.jsonl > other.jsonl; rm pay.jsonl");
    for line in [REPLAY, "stormglass campaign --input pay=other.jsonl --seeds 1"] {
        assert_says(&folder.shell(line), 0, "only the case has run");
    }
}

#[test]
fn a_fixed_case_survives_a_larger_sample() {
    let folder = project_with_pinned_sum("cases-larger");
    folder.shell(r#"sed -i.old s/MAX/SUM/ total.sql; echo '{"k":"a","v":4}' >> pay.jsonl"#);
    folder.write("total.jsonl", r#"{"k":"a","v":7}"#);
    assert_says(&folder.shell(REPLAY), 0, "passed");
}

#[test]
fn a_campaign_finds_its_pinned_cases_by_path() {
    let folder = project_with_pinned_sum("cases-path");
    let campaign = "stormglass campaign --seeds 1 --no-shrink --pinned";
    let elsewhere = format!("mkdir shop; mv * shop; {campaign} shop/regressions shop");
    assert_says(&folder.shell(&elsewhere), 1, "shop/regressions/a.case.json");
}

#[test]
fn a_case_names_no_hidden_file() {
    let folder = project_with_pinned_sum("cases-private");
    folder.shell("mkdir .private");
    folder.write(".private/my rows.jsonl", "{}");
    let option = r#""stormglass.toml","--expect","total=.private/my rows.jsonl""#;
    folder.write(
        "b.json",
        &folder.read("a.case.json").replace(r#""stormglass.toml"]"#, &format!("{option}]")),
    );
    assert_says(&folder.shell("stormglass replay b.json"), 64, "outside its project");
}

#[test]
fn a_job_without_rows_has_not_fixed_its_case() {
    let folder = payments("cases-no-rows");
    folder.shell("stormglass run balances.sql --case a.case.json; stormglass pin a.case.json");
    let script = folder.read("balances.sql");
    folder.write("balances.sql", &script.replace("GROUP BY", "WHERE id < id GROUP BY"));
    assert_says(&folder.shell(REPLAY), 2, "writes no row");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_failed_run_of_check_or_review_follows_its_fix() {
    for command in ["check job.sql", "review old.sql job.sql"] {
        let folder = project_with_pinned_sum("cases-check");
        folder.shell("cat tables.sql total.sql > job.sql; rm -r regressions *.toml");
        folder.shell("sed s/MAX/SUM/ job.sql > old.sql");
        let data = "--input pay=pay.jsonl --expect total=total.jsonl";
        let output = folder.shell(&format!("stormglass {command} {data} --seeds 2 --out out"));
        assert_says(&output, 1, "total.jsonl");
        assert_says(&folder.shell("stormglass pin out/*run*.json"), 0, "today's job.sql");
        assert_says(&folder.shell(REPLAY), 1, "expected-rows");
        folder.shell("sed -i.old s/MAX/SUM/ job.sql");
        assert_says(&folder.shell(REPLAY), 0, "passed");
    }
}

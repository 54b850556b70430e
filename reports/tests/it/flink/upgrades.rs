//! The command `review --savepoint-only`.

use crate::executable::Folder;

const JOB: &str = "\
CREATE TABLE t (k STRING, a BIGINT, b BIGINT) WITH ('connector' = 'kafka', 'topic' = 't',
    'properties.bootstrap.servers' = 'kafka:9092', 'properties.group.id' = 'g',
    'scan.startup.mode' = 'earliest-offset', 'format' = 'json');
CREATE TABLE o (k STRING, p BIGINT, q BIGINT, PRIMARY KEY (k) NOT ENFORCED) WITH (
    'connector' = 'upsert-kafka', 'topic' = 'o', 'properties.bootstrap.servers' = 'kafka:9092',
    'key.format' = 'json', 'value.format' = 'json');
INSERT INTO o SELECT k, SUM(a), SUM(b) FROM t GROUP BY k;
";
const IGNORE: &str = "--ignore-unclaimed-state";

/// Upgrades a script to one in which a text is replaced, and returns the standard output.
#[track_caller]
fn upgrade(
    folder: &Folder,
    [old, from, to]: [&str; 3],
    options: &[&str],
    code: i32,
    part: &str,
) -> String {
    folder.write("old.sql", old);
    folder.write("new.sql", &old.replace(from, to));
    let output =
        folder.run(&[&["review", "--savepoint-only", "old.sql", "new.sql"], options].concat());
    let text = format!("{}{}", output.out, output.err);
    assert!(output.code == Some(code) && text.contains(part), "{:?}\n{text}", output.code);
    output.out
}

#[test]
fn a_new_script_that_flink_refuses_does_not_restore() {
    let (folder, reserved) = (&Folder::new("upgrades-refusal"), [JOB, "SUM(b)", "SUM(b) AS day"]);
    upgrade(folder, reserved, &[], 2, "flink-refusal");
    upgrade(folder, reserved, &["--allow", "flink-refusal"], 0, "refuses");
    let review = folder.run(&["review", "old.sql", "new.sql", "--seeds", "2"]);
    assert!(review.code == Some(2) && !review.out.contains("restores"), "{}", review.out);
}

#[test]
fn the_exit_code_follows_the_effects() {
    let folder = &Folder::new("upgrades-effects");
    upgrade(folder, [JOB, "", ""], &[], 0, "the rows equal those");
    upgrade(folder, [JOB, "SUM(b)", "COUNT(DISTINCT b)"], &[], 1, "at task start");
    let having = [JOB, "BY k", "BY k HAVING SUM(a) > 4"];
    upgrade(folder, having, &[], 1, "at submission");
    upgrade(folder, having, &[IGNORE], 1, "outdated sink o");
    upgrade(folder, having, &[IGNORE, "--allow", "outdated", "-v"], 0, "dropped  Writer o");
    let filtered = JOB.replace("GROUP", "WHERE a > 0 GROUP");
    upgrade(folder, [&filtered, "a > 0", "a > 5"], &[], 0, "built with (t.a > 0), not (t.a > 5)");
    upgrade(folder, [&filtered, "WHERE a > 0", ""], &[IGNORE], 1, "state is replayed");
    let resuming = filtered.replace("earliest-offset", "group-offsets");
    upgrade(folder, [&resuming, "WHERE a > 0", ""], &[IGNORE], 1, "state is lost");
    let uids = "SET 'table.exec.uid.generation' = 'ALWAYS'; INSERT";
    upgrade(folder, [JOB, "INSERT", uids], &[], 2, "not modelled");
    upgrade(folder, [JOB, "SUM(b)", "SUM(c)"], &[], 64, "new.sql");
}

#[test]
fn an_unchanged_job_lists_no_rows() {
    let folder = &Folder::new("upgrades-unchanged");
    let random = JOB.replace("SUM(b)", "RAND_INTEGER(1000)");
    let page = upgrade(folder, [&random, "", ""], &[], 0, "equal the batch result");
    assert!(!page.contains("unexpected"), "{page}");
}

#[test]
fn a_finding_is_replayed_and_explained() {
    let folder = &Folder::new("upgrades-replay");
    upgrade(folder, [JOB, "SUM(a)", "SUM(a + 1)"], &["--case", "case.json"], 1, "case.json");
    assert_eq!(folder.run(&["pin", "case.json", "--name", "sum"]).code, Some(0));
    for command in ["replay", "explain"] {
        let output = folder.run(&[command, "regressions/sum.case.json"]);
        assert!(output.code == Some(1) && output.out.contains("same digest"), "{}", output.out);
    }
}

#[test]
fn a_pause_and_a_drain_harm_an_unchanged_job() {
    let folder = &Folder::new("upgrades-stop");
    let expiring = format!("SET 'table.exec.state.ttl' = '1 h'; {JOB}");
    upgrade(folder, [&expiring, "", ""], &["--pause", "60s"], 0, "the rows equal those");
    upgrade(folder, [&expiring, "", ""], &["--pause", "2h"], 1, "state is expired");
    upgrade(folder, [&expiring, "1 h", "10 ms"], &[], 0, "built with a time to live of 1 h");
    let drained = folder.run(&["review", "--savepoint-only", "sales.sql", "sales.sql", "--drain"]);
    assert!(drained.out.contains("state is split"), "{}", drained.out);
}

#[test]
fn reports_have_the_rows_of_given_records() {
    let folder = &Folder::new("upgrades-input");
    folder.write("t.csv", "k,a,b\nx,1,100\nx,2,200\n");
    let swapped = [JOB, "SUM(a), SUM(b)", "SUM(b), SUM(a)"];
    let options = ["--input", "t=t.csv", "--json", "--junit", "report.xml"];
    let report = upgrade(folder, swapped, &options, 1, "mixed");
    let report: serde_json::Value = serde_json::from_str(&report).unwrap();
    let sink = &report["starts"][0]["sinks"][0];
    assert_eq!(sink["unexpected"]["first"][0].to_string(), r#"["+U","x","201","102"]"#);
    assert_eq!(sink["missing"]["first"][0].to_string(), r#"["+U","x","300","3"]"#);
    assert!(folder.read("report.xml").contains("<failure"));
    upgrade(folder, swapped, &["--input", "u=t.csv"], 64, "no script reads `u`");
}

#[test]
fn each_kind_of_change_has_its_verdict() {
    let folder = &Folder::new("upgrades-kinds");
    let query = |text| JOB.replace("k, SUM(a), SUM(b) FROM t GROUP BY k", text);
    let sums = query("k, SUM(a * b), SUM(b) FROM t WHERE a > 0 GROUP BY k");
    let retracting = sums.replace("'format' = 'json'", "'format' = 'debezium-json'");
    let silent = query("k, SUM(a), SUM(b) FROM t GROUP BY k HAVING COUNT(*) > 1000");
    let having = query("k, SUM(a), SUM(b) FROM t GROUP BY k HAVING SUM(a) > 1");
    let user = format!("CREATE FUNCTION f AS 'x.A'; {}", JOB.replace("SUM(a)", "f(a)"));
    let printed = |text| format!("{}; SELECT {text}", JOB.split(';').next().unwrap());
    let plain = printed("k, a FROM t");
    folder.write("t.csv", "k,a,b\nx,2,0\nx,3,0\n");
    upgrade(folder, [&having, "> 1", "> 9"], &["--input", "t=t.csv"], 1, "o in the end");
    for (change, (code, part)) in [
        ([&*retracting, "a > 0", "a > 5"], (1, "mixed    aggregation")),
        ([&sums, "a * b", "b * a"], (0, "the rows equal those")),
        ([&sums, "SUM(b)", "SUM(CAST(CAST(b AS TINYINT) AS BIGINT))"], (1, "state is mixed")),
        ([JOB, "'topic' = 'o'", "'topic' = 'p'"], (1, "lost     sink o")),
        ([JOB, "'key.format' = 'json'", "'key.format' = 'csv'"], (1, "state is outdated")),
        ([&plain, "a FROM t", "SUM(a) FROM t GROUP BY k"], (1, "state is lost")),
        ([&silent.replace("GROUP", "WHERE b > 1 GROUP"), "b > 1", "b > 2"], (2, "no rows")),
        ([JOB, "9092', 'prop", "9093', 'prop"], (2, "a new address")),
        ([JOB, "'g'", "'h'"], (0, "Changed options of t")),
        ([&user, "x.A", "x.B"], (2, "the class of `f`")),
    ] {
        upgrade(folder, change, &[], code, part);
    }
}

#[test]
fn settings_and_pattern_variables_can_refuse_a_savepoint() {
    let folder = &Folder::new("upgrades-refusals");
    for (setting, why) in [
        ("'pipeline.max-parallelism' = '64'", "was 128 and is 64"),
        ("'parallelism.default' = '200'", "200 exceeds"),
        ("'state.backend.type' = 'rocksdb'", "a native savepoint"),
    ] {
        let set = format!("SET {setting}; INSERT");
        let page = upgrade(folder, [JOB, "INSERT", &set], &["--native"], 1, why);
        assert!(!page.contains("is capped"));
    }
    let table = JOB.split(';').next().unwrap().replace("b BIGINT", "pt AS PROCTIME()");
    let pattern = format!(
        "{table}; SELECT * FROM t MATCH_RECOGNIZE (PARTITION BY k ORDER BY pt
        MEASURES X1.a AS p PATTERN (X1 Y) DEFINE Y AS Y.a > 5)"
    );
    upgrade(folder, [&pattern, "X1", "X2"], &[], 1, "the variable X1");
}

#[test]
fn restored_keys_are_audited_or_the_upgrade_is_inconclusive() {
    let folder = &Folder::new("upgrades-audit");
    let filtered = JOB.replace("GROUP", "WHERE a > 0 GROUP");
    let page = upgrade(folder, [&filtered, "a > 0", "a > 50"], &[], 0, "only to new records");
    assert!(!page.contains("not audited"), "{page}");
    let expiring = format!("SET 'table.exec.state.ttl' = '1 h'; {JOB}");
    // These rows are those of the uninterrupted job, whose audit covers them.
    upgrade(folder, [&expiring, "1 h", "10 ms"], &[], 0, "only to new records; on");
    let shorter = [expiring.as_str(), "1 h", "1 s"];
    upgrade(folder, shorter, &["--allow", "unaudited:other"], 2, "inconclusive: rows of `o`");
    upgrade(folder, shorter, &["--allow", "unaudited:o"], 0, "o was not audited");
}

#[test]
fn changed_partitions_are_named() {
    let folder = &Folder::new("upgrades-partitions");
    let table = JOB.split(';').next().unwrap();
    let job = format!(
        "{table}; CREATE TABLE o (k STRING, a BIGINT, b BIGINT) PARTITIONED BY (k)
        WITH ('connector' = 'filesystem', 'path' = '/o', 'format' = 'json');
        INSERT INTO o SELECT * FROM t"
    );
    upgrade(folder, [&job, "BY (k)", "BY (a)"], &[], 0, "options of o (PARTITIONED BY)");
}

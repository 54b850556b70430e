//! The command `review`.

use serde_json::Value as Json;

use crate::executable::Folder;

const JOB: &str = "\
CREATE TABLE t (k STRING, a BIGINT, b BIGINT) WITH ('connector' = 'kafka', 'topic' = 't',
    'properties.bootstrap.servers' = 'kafka:9092', 'properties.group.id' = 'g',
    'scan.startup.mode' = 'earliest-offset', 'format' = 'json');
CREATE TABLE o (k STRING, p BIGINT) WITH ('connector' = 'print');
INSERT INTO o SELECT k, a + 1 FROM t WHERE b > 0;
";
const TTL: &str = "SET 'table.exec.state.ttl' = '1 h';\nINSERT";

fn sums() -> String {
    JOB.replace("a + 1 FROM t WHERE b > 0", "SUM(a) FROM t GROUP BY k")
}

#[track_caller]
fn review(folder: &Folder, arguments: &str, code: i32, part: &str) {
    let output = folder.shell(&format!("stormglass review --seeds 20 {arguments}"));
    let text = output.out + &output.err;
    let unwrapped = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(output.code == Some(code) && unwrapped.contains(part), "{:?}\n{text}", output.code);
}

/// Reviews the replacement of a text in a script.
#[track_caller]
fn edit(folder: &Folder, [old, from, to]: [&str; 3], options: &str, code: i32, part: &str) {
    assert!(old.contains(from));
    folder.write("old.sql", old);
    folder.write("new.sql", &old.replace(from, to));
    review(folder, &format!("old.sql new.sql {options}"), code, part);
}

/// Makes a repository of the folder, with one commit of its files.
fn commit(folder: &Folder) {
    let user = "-c user.name=a -c user.email=a@example.invalid -c commit.gpgsign=false";
    let line = format!("git init -q . && git add . && git {user} commit -qm old && echo done");
    assert_eq!(folder.shell(&line).out, "done\n");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_harmless_edits_pass() {
    let folder = &Folder::new("review-harmless");
    edit(folder, [JOB, " FROM", " -- all\n from"], "", 0, "no change:");
    edit(folder, [JOB, "t WHERE b", "t AS x WHERE x.b"], "", 0, "same results:");
    edit(folder, [JOB, "a BIGINT,", "unused INT, a BIGINT,"], "", 0, "same results:");
    edit(folder, [JOB, "a + 1", "a + 2"], "", 0, "changed (columns: p");
    edit(
        folder,
        [JOB, "b > 0", "b > 50"],
        "--allow schema:x",
        0,
        "--allow schema:x matches no finding",
    );
    let chain = JOB.replace("'print'", "'filesystem', 'path' = 's3://o', 'format' = 'json'");
    edit(
        folder,
        [&(chain + "SELECT p FROM o"), "a + 1", "a + 2"],
        "",
        0,
        "SELECT in line 6 had 150 rows",
    );
    let batch = format!("SET 'execution.runtime-mode' = 'batch'; {}", sums());
    let batch = batch.replace("'format'", "'scan.bounded.mode' = 'latest-offset', 'format'");
    edit(folder, [&batch, "SUM", "MAX"], "", 0, "a batch job has no savepoints");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn edits_that_rows_hide_do_not_pass() {
    let folder = &Folder::new("review-hidden");
    let hashed = JOB.replace("b > 0", "MD5(k) <> 'abc'");
    edit(folder, [&hashed, "abc", "abd"], "", 2, "--allow unshown:o");
    edit(folder, [&hashed, "abc", "abd"], "--allow unshown:o", 0, "changed:");
    let view = "CREATE VIEW v AS SELECT * FROM t WHERE MD5(k) <> 'abc'; INSERT";
    let viewed = JOB.replace("FROM t", "FROM v").replace("INSERT", view);
    edit(folder, [&viewed, "abc", "abd"], "", 2, "unshown:o");
    let computed = JOB.replace("b BIGINT", "b AS IF(MD5(k) <> 'abc', 1, 0)");
    edit(folder, [&computed, "abc", "abd"], "", 2, "unshown:o");
    edit(folder, [JOB, "a + 1", "CAST(k AS BIGINT)"], "", 1, "the new one fails");
    let guard = "CASE WHEN b = 7 THEN 0 ELSE CAST(k AS BIGINT) END";
    edit(folder, [&JOB.replace("a + 1", guard), guard, "CAST(k AS BIGINT)"], "", 2, "value of k");
    edit(folder, [&JOB.replace("json", "avro"), "b BIGINT", "b BIGINT, c INT"], "", 2, "fields:t");
    edit(folder, [JOB, "earliest", "latest"], "", 2, "options:t");
    edit(folder, [JOB, "p BIGINT", "q BIGINT"], "", 1, "o loses p; gains q");
    edit(folder, [&format!("ADD JAR 'a1.jar';{JOB}"), "a1", "a2"], "", 2, "statements");
    edit(folder, [&format!("{JOB}SELECT a FROM t"), "SELECT a FROM t", ""], "", 1, "no longer");
    edit(folder, [&JOB.replace("a + 1", "zz"), "zz", "a"], "", 2, "old version cannot be loaded");
    edit(folder, [JOB, "a + 1", "zz"], "", 64, "new.sql");
    let second = "INSERT INTO o SELECT k, b FROM t;";
    let set = JOB.replace("INSERT", "BEGIN STATEMENT SET; INSERT") + "END;" + second;
    edit(folder, [&set, &format!("END;{second}"), &format!("{second}END;")], "", 1, "regrouped");
    review(folder, "absent.sql old.sql", 64, "absent.sql");
}

#[test]
#[ignore = "slow: over ten seconds"]
fn savepoint_hazards_and_state_are_compared() {
    let (folder, sums) = (&Folder::new("review-state"), &sums());
    edit(folder, [sums, "SUM(a)", "SUM(b)"], "--out mixed", 1, "restore:mixed");
    assert_eq!(folder.shell("stormglass replay mixed/*").code, Some(1));
    edit(folder, [sums, "INSERT", TTL], "--out ttl", 1, "new: ttl in o (new.sql:6)");
    assert_eq!(folder.shell("stormglass replay ttl/*ttl*").code, Some(1));
    review(folder, "new.sql old.sql", 2, "gone: ttl in o");
    review(folder, "new.sql old.sql", 2, "unbounded in 1 operator");
    review(folder, "new.sql old.sql --flink-version 1.20", 2, "restore:unknown");
    edit(folder, [&sums.replace("INSERT", TTL), "1 h", "1 min"], "--allow ttl", 1, "sooner");
    edit(folder, [&sums.replace("INSERT", TTL), "(a)", "(t.a)"], "", 0, "as before: ttl in o");
}

#[test]
fn files_show_values_of_a_sample_only_if_asked() {
    let folder = &Folder::new("review-values");
    folder.write("t.csv", "k,a,b\nprivate```,1,1\nprivate```,5,1\n");
    let options = "--input t=t.csv --markdown r.md --sarif r.sarif --junit r.xml";
    for (to, code) in [("CAST(k AS BIGINT)", 1), ("a + 2", 0)] {
        for flag in ["", "--show-values"] {
            edit(folder, [JOB, "a + 1", to], &format!("{options} {flag}"), code, "private");
            for text in ["r.md", "r.sarif", "r.xml"].map(|name| folder.read(name)) {
                assert_eq!(text.contains("private"), !flag.is_empty(), "{text}");
                assert!(text.contains("on the sample"), "{text}");
            }
        }
    }
    assert!(folder.read("r.md").ends_with("\n````\n"));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_revision_has_its_own_files() {
    let folder = &Folder::new("review-git");
    let sums = sums();
    let (tables, insert) = sums.split_at(sums.find("INSERT").unwrap());
    let project = "config = 'c.yaml'\nvars.C = 'a'\nsamples.t = 't.csv'\nfacts = []\n";
    folder.write("stormglass.toml", project);
    folder.write("tables.sql", tables);
    folder.write("my job.sql", &format!("\n{}", insert.replace("(a)", "(${C})")));
    folder.write("c.yaml", "execution.checkpointing.interval: 5s\npipeline.max-parallelism: 64\n");
    folder.write("t.csv", "k,a,b\nx,1,10\nx,2,20\n");
    commit(folder);
    review(folder, ". --base HEAD", 0, "no change:");
    review(&Folder::new("review-outside"), "../review-git --base HEAD", 0, "no change:");
    review(folder, ". --base=--output=x", 64, "is not a commit");
    for (file, from, to, code, part) in [
        ("t.csv", "20", "21", 0, "edited: sample of t"),
        ("c.yaml", "5s", "6s", 0, "changed settings: execution.checkpointing.interval"),
        ("c.yaml", "64", "32", 1, "the maximum parallelism was 64 and is 32"),
        ("stormglass.toml", "[]", "['t: equal a are equal rows']", 0, "edited: facts"),
        ("stormglass.toml", "'a'", "'b'", 1, "o had 1 row on the sample"),
    ] {
        let before = folder.read(file);
        folder.write(file, &before.replace(from, to));
        review(folder, "\"$PWD\" --base HEAD --sarif r.sarif", code, part);
        folder.write(file, &before);
    }
    let sarif: Json = serde_json::from_str(&folder.read("r.sarif")).unwrap();
    let place = &sarif["runs"][0]["results"][0]["locations"][0]["physicalLocation"];
    assert_eq!(place["artifactLocation"]["uri"], "my%20job.sql");
    assert_eq!(place["region"]["startLine"], 2);
    assert_eq!(folder.shell("git status --short -uno -- '*.sql' '*.toml'").out, "");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_each_job_of_a_folder_has_its_own_savepoint() {
    let folder = &Folder::new("review-jobs");
    let plain = JOB.replace("a + 1 FROM t WHERE b > 0", "a FROM t").replace(" o ", " plain ");
    folder.write("b.sql", &sums());
    commit(folder);
    folder.write("a.sql", &plain);
    review(folder, ". --base HEAD", 0, "plain is a new sink");
    review(folder, ". --base HEAD --exclude a.sql", 2, "left-out:a.sql");
    folder.write("b.sql", &sums().replace("SUM(a)", "SUM(b)"));
    review(folder, ". --base HEAD --out cases", 1, "the job of o: Flink reports no error");
    assert!(folder.shell("stormglass replay cases/*").out.starts_with("wrong:"));
}

#[test]
fn views_names_and_the_order_of_conditions_change_nothing() {
    let folder = &Folder::new("review-normal");
    let join = "SELECT x.k, SUM(y.a) FROM t x JOIN t y ON x.k = y.k WHERE x.b > 0 AND x.a > 1 \
        GROUP BY x.k";
    let job = JOB.replace("SELECT k, a + 1 FROM t WHERE b > 0", join);
    edit(folder, [&job, "x.b > 0 AND x.a > 1", "x.a > 1 AND x.b > 0"], "", 0, "same results");
    let view = "CREATE VIEW v AS SELECT a AS n, k AS name FROM t;
        INSERT INTO o SELECT name, SUM(n) FROM v GROUP BY name";
    let insert = "INSERT INTO o SELECT k, SUM(a) FROM t GROUP BY k";
    edit(folder, [&sums(), insert, view], "", 0, "same results");
    edit(folder, [JOB, "'topic' = 't'", "'topic' = '${TOPIC}'"], "", 0, "version: ${TOPIC}");
    edit(folder, [&JOB.replace(":9092", ":${PORT}"), "${PORT}", "${P}"], "", 0, "no change");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_rows_are_asked_for_only_if_an_edit_is_not_reached() {
    let folder = &Folder::new("review-reach");
    edit(folder, [JOB, "a + 1", "1 + a"], "", 0, "the input reaches the edit");
    let rare = JOB.replace("a + 1", "CASE WHEN MD5(k) = 'abc' THEN 1 ELSE a END");
    edit(folder, [&rare, "THEN 1", "THEN 2"], "", 2, "--allow unshown:o");
    for bounded in ["LEAST(a, 1000000) + 1", "CAST(a AS SMALLINT) + 1"] {
        edit(folder, [JOB, "a + 1", bounded], "", 2, "--allow unshown:o");
    }
    let wider = JOB.replace("p BIGINT", "p BIGINT, q INT").replace("+ 1", "+ 1, IF(b = 1, 1, 0)");
    edit(folder, [JOB, JOB, &wider], "", 0, "o gains q");
}

#[test]
fn each_insert_has_its_own_savepoint_unless_it_is_in_a_set() {
    let folder = &Folder::new("review-inserts");
    let second = "CREATE TABLE u (k STRING) WITH ('connector' = 'print'); INSERT";
    let old = sums().replace("INSERT", second);
    let both = format!("{old} INSERT INTO u SELECT k FROM t;");
    edit(folder, [&old, &old, &both], "", 0, "u is a new sink");
    assert_eq!(folder.shell("stormglass review old.sql new.sql --savepoint-only").code, Some(0));
    let set = both.replacen("INSERT", "EXECUTE STATEMENT SET BEGIN INSERT", 1) + "END";
    edit(folder, [&both, &both, &set], "", 1, "jobs are regrouped");
}

#[test]
fn a_lost_guarantee_and_wrong_expected_rows_are_harmful() {
    let folder = &Folder::new("review-harm");
    let sink = "'kafka', 'topic' = 'o', 'format' = 'json', 'sink.transactional-id-prefix' = 'o', \
        'sink.delivery-guarantee' = 'exactly-once'";
    let job = JOB.replace("'print'", sink);
    edit(folder, [&job, "exactly", "at-least"], "", 1, "o is no longer exactly-once");
    folder.write("t.csv", "k,a,b\nx,1,1\n");
    folder.write("o.jsonl", r#"{"k":"x","p":2}"#);
    let rows = "--input t=t.csv --expect o=o.jsonl";
    edit(folder, [JOB, "a + 1", "a + 2"], rows, 1, "a run fails");
}

#[test]
fn the_programs_of_a_project_need_consent() {
    let folder = &Folder::new("review-programs");
    folder.write("job.sql", JOB);
    folder.write("f.py", &format!("open({:?}, 'w')\n", folder.path("started")));
    folder.write("stormglass.toml", "functions = ['f.py']\n");
    review(folder, "job.sql .", 64, "--allow-programs");
    review(folder, ". job.sql", 2, "would start programs");
    assert!(!std::path::Path::new(&folder.path("started")).exists());
}

#[test]
fn a_manifest_is_part_of_the_change() {
    let folder = &Folder::new("review-manifest");
    let manifest = "apiVersion: flink.apache.org/v1beta1\nkind: FlinkDeployment\nspec:\n  \
        flinkVersion: v2_0\n  job: { jarURI: a.jar, args: [job.sql], upgradeMode: savepoint }\n";
    folder.write("job.sql", &sums());
    folder.write("old.yaml", manifest);
    for (from, to, code, id) in [
        ("savepoint", "stateless", 1, "restore:stateless"),
        ("v2_0", "v2_1", 2, "release"),
        ("a.jar", "b.jar", 2, "runner"),
    ] {
        folder.write("new.yaml", &manifest.replace(from, to));
        review(folder, "old.yaml new.yaml", code, &format!("--allow {id}"));
    }
}

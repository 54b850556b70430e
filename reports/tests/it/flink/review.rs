//! The command `review`.

use serde_json::Value as Json;

use crate::program::Folder;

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
fn harmless_edits_pass() {
    let folder = &Folder::new("review-harmless");
    edit(folder, [JOB, " FROM", " -- all\n from"], "", 0, "no change:");
    edit(folder, [JOB, "t WHERE b", "t AS x WHERE x.b"], "", 0, "same results:");
    edit(folder, [JOB, "a BIGINT,", "unused INT, a BIGINT,"], "", 0, "same results:");
    edit(folder, [JOB, "a + 1", "a + 2"], "", 0, "changed in p");
    edit(folder, [JOB, "b > 0", "b > 50"], "--accept x", 0, "--accept x has no finding");
    let chain = JOB.replace("'print'", "'filesystem', 'path' = 's3://o', 'format' = 'json'");
    edit(folder, [&(chain + "SELECT p FROM o"), "a + 1", "a + 2"], "", 0, "over an edited table");
    let batch = format!("SET 'execution.runtime-mode' = 'batch'; {}", sums());
    let batch = batch.replace("'format'", "'scan.bounded.mode' = 'latest-offset', 'format'");
    edit(folder, [&batch, "SUM", "MAX"], "", 0, "a batch job has no savepoints");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn edits_that_rows_hide_do_not_pass() {
    let folder = &Folder::new("review-hidden");
    let hashed = JOB.replace("b > 0", "MD5(k) <> 'abc'");
    edit(folder, [&hashed, "abc", "abd"], "", 2, "--accept unshown:o");
    edit(folder, [&hashed, "abc", "abd"], "--accept unshown:o", 0, "changed:");
    let view = "CREATE VIEW v AS SELECT * FROM t WHERE MD5(k) <> 'abc'; INSERT";
    let viewed = JOB.replace("FROM t", "FROM v").replace("INSERT", view);
    edit(folder, [&viewed, "abc", "abd"], "", 2, "unshown:o");
    let computed = JOB.replace("b BIGINT", "b AS IF(MD5(k) <> 'abc', 1, 0)");
    edit(folder, [&computed, "abc", "abd"], "", 2, "unshown:o");
    edit(folder, [JOB, "a + 1", "CAST(k AS BIGINT)"], "", 1, "the new one fails");
    let guard = "CASE WHEN b = 7 THEN 0 ELSE CAST(k AS BIGINT) END";
    edit(folder, [&JOB.replace("a + 1", guard), guard, "CAST(k AS BIGINT)"], "", 2, "text of k");
    edit(folder, [&JOB.replace("json", "avro"), "b BIGINT", "b BIGINT, c INT"], "", 2, "fields:t");
    edit(folder, [JOB, "earliest", "latest"], "", 2, "options:t");
    edit(folder, [JOB, "p BIGINT", "q BIGINT"], "", 1, "o loses p; gains q");
    edit(folder, [&format!("ADD JAR 'a1.jar';{JOB}"), "a1", "a2"], "", 2, "statements");
    edit(folder, [&format!("{JOB}SELECT a FROM t"), "SELECT a FROM t", ""], "", 1, "no longer");
    edit(folder, [&JOB.replace("a + 1", "zz"), "zz", "a"], "", 2, "old version does not open");
    edit(folder, [JOB, "a + 1", "zz"], "", 64, "new.sql");
    let second = "INSERT INTO o SELECT k, b FROM t;";
    let set = JOB.replace("INSERT", "BEGIN STATEMENT SET; INSERT") + "END;" + second;
    edit(folder, [&set, &format!("END;{second}"), &format!("{second}END;")], "", 2, "statements");
    review(folder, "absent.sql old.sql", 64, "absent.sql");
}

#[test]
#[ignore = "slow: a few seconds"]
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
fn a_revision_has_its_own_files() {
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
    review(folder, ". --base=--output=x", 64, "is no commit");
    for (file, from, to, code, part) in [
        ("t.csv", "20", "21", 0, "edited: sample of t"),
        ("c.yaml", "5s", "6s", 0, "other values of execution.checkpointing.interval"),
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
fn each_job_of_a_folder_has_its_own_savepoint() {
    let folder = &Folder::new("review-jobs");
    let plain = JOB.replace("a + 1 FROM t WHERE b > 0", "a FROM t").replace(" o ", " plain ");
    folder.write("b.sql", &sums());
    commit(folder);
    folder.write("a.sql", &plain);
    review(folder, ". --base HEAD", 0, "plain is a new sink");
    review(folder, ". --base HEAD --exclude a.sql", 2, "left-out:a.sql");
    folder.write("b.sql", &sums().replace("SUM(a)", "SUM(b)"));
    review(folder, ". --base HEAD --out cases", 1, "b.sql: Flink reports no error");
    assert!(folder.shell("stormglass replay cases/*").out.starts_with("wrong:"));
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
        review(folder, "old.yaml new.yaml", code, &format!("--accept {id}"));
    }
}

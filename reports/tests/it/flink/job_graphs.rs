//! Tests of projects with several jobs that have their own settings and are connected by topics and
//! tables.

use super::projects::{CLICKS, COUNTS, ROWS, TWO_OF_A, project, shows};
use super::scripts::COUNT;

const MIDDLE: &str = "CREATE TABLE middle (page STRING)
    WITH ('connector' = 'kafka', 'topic' = 'middle', 'format' = 'json');\n";
const COPY: &str = "INSERT INTO middle SELECT * FROM clicks;\n";

fn writer(interval: &str) -> String {
    format!("SET 'execution.checkpointing.interval' = '{interval}';\n{CLICKS}{MIDDLE}{COPY}")
}

fn reader(table: &str) -> String {
    format!("{table}{COUNTS}{}", COUNT.replace("clicks", "middle"))
}

#[test]
fn a_job_reads_what_another_writes_through_their_formats() {
    let folder = project("chain", &[("job.sql", &(writer("2s") + &reader("")))]);
    shows(&folder, &format!("run job.sql {ROWS}"), 0, &[TWO_OF_A]);
    let raw = MIDDLE.replace("'json'", "'raw'");
    let folder = project("formats", &[("a.sql", &writer("2s")), ("b.sql", &reader(&raw))]);
    let rows = format!("run . {ROWS} --set topology.job=2");
    shows(&folder, &rows, 0, &[r#"{"page":"{\"page\":\"a\"}","n":2}"#]);
    folder.write("own.jsonl", "z\n");
    shows(&folder, &format!("{rows} --input middle=own.jsonl"), 0, &[r#"{"page":"z","n":1}"#]);
}

#[test]
fn generated_rows_suit_the_jobs_behind_their_reader() {
    let rare =
        reader(MIDDLE).replace("GROUP BY", "WHERE page LIKE 'rare%' OR page IS NULL GROUP BY");
    let folder = project("demands", &[("a.sql", &rare), ("b.sql", &writer("2s"))]);
    shows(&folder, "run . --set topology.job=1 --rows - --final", 0, &[r#"{"page":"rare"#]);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_check_and_review_follow_rows_from_job_to_job() {
    let once = "'json', 'sink.delivery-guarantee' = 'exactly-once', \
        'sink.transactional-id-prefix' = 'm');\nINSERT";
    let first = writer("5s").replace("'json');\nINSERT", once);
    let files = [("old/a.sql", &*first), ("old/b.sql", &reader(MIDDLE)), ("new/a.sql", &first)];
    let folder = project("following", &files);
    let review = "review old new --seeds 5 --input clicks=clicks.jsonl";
    folder.write(
        "new/b.sql",
        &reader(&MIDDLE.replace("STRING", "STRING, kind STRING"))
            .replace("GROUP", "WHERE kind = 'x' GROUP"),
    );
    shows(
        &folder,
        &format!("{review} --allow restore:refused,restore:unknown"),
        0,
        &["counts had 2 rows on the sample; now 2 disappeared"],
    );
    shows(&folder, "check new --seeds 5", 0, &["counts published nothing"]);
    folder.write("new/b.sql", &reader(MIDDLE));
    folder.write("new/a.sql", first.split_once('\n').unwrap().1);
    shows(&folder, review, 1, &["checkpoints are gone"]);
    shows(
        &folder,
        "check old --seeds 5 --try no-checkpoints",
        1,
        &["hazard: no-checkpoints in the job in line 5 of old/b.sql; on"],
    );
    shows(&folder, "run old --set topology.job=2 --case case.json", 0, &[]);
    shows(&folder, "replay case.json", 0, &["same digest"]);
}

#[test]
fn a_key_that_a_writer_repeats_is_a_hazard_of_its_reader() {
    let table = MIDDLE.replace("STRING", "STRING, n BIGINT");
    let write = "INSERT INTO middle SELECT page, 1 FROM clicks";
    let read = "INSERT INTO counts SELECT * FROM middle";
    let sink = COUNTS.replace("'print'", "'jdbc', 'url' = 'jdbc:mysql://db', 'table-name' = 'c'");
    let folder = project("repeated-key", &[]);
    for (more, code) in [("", 0), ("UNION ALL SELECT page, 2 FROM clicks", 1)] {
        folder.write("job.sql", &format!("{CLICKS}{table}{sink}{write} {more}; {read}"));
        shows(&folder, "check job.sql --seeds 10", code, &[]);
    }
}

#[test]
fn a_database_has_the_final_rows_of_its_writer() {
    let table = COUNTS.replace("'print'", "'jdbc', 'url' = 'jdbc:mysql://db', 'table-name' = 'c'");
    let job = format!("{CLICKS}{table}{COUNT}; SELECT SUM(n) AS total FROM counts");
    let folder = project("database", &[("job.sql", &job)]);
    shows(&folder, &format!("run job.sql {ROWS}"), 0, &[r#"{"total":3}"#]);
}

#[test]
fn each_job_runs_with_its_own_settings() {
    let folder = project("settings", &[("a.sql", &writer("0")), ("b.sql", &reader(MIDDLE))]);
    shows(&folder, "run .", 1, &["write middle hazard", "write counts passed"]);
    shows(&folder, "run . --json", 64, &["--set topology.job=N, from 1, 2"]);
    shows(&folder, "run . --set topology.job=3", 64, &["no job 3"]);
    shows(&folder, "check . --seeds 20", 1, &["no-checkpoints in the job in line 6 of a.sql"]);
    let second = writer("3s").replace(CLICKS, "").replace("middle", "other");
    let both = project("one-scenario", &[("job.sql", &(writer("2s") + &second))]);
    both.write("run.toml", "topology.script = 'job.sql'");
    shows(&both, "run run.toml", 0, &["all jobs with the cluster settings of the last"]);
    folder.write("a.sql", &writer("5s"));
    shows(&folder, "campaign . --seeds 2", 0, &["4 runs"]);
    folder.write("counts.jsonl", "{\"page\":\"a\",\"n\":2}\n{\"page\":\"b\",\"n\":1}\n");
    let check = "check . --seeds 20 --input clicks=clicks.jsonl --expect counts=counts.jsonl";
    shows(&folder, check, 0, &[]);
    folder.write("counts.jsonl", "{\"page\":\"a\",\"n\":3}\n");
    shows(
        &folder,
        check,
        1,
        &["in a run, the table of counts differs", "`expected-rows`", "project-job-2"],
    );
    shows(&folder, "replay stormglass-runs/*job-2*", 1, &["same digest"]);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_case_has_no_comment_and_no_option_that_nothing_reads() {
    let sink = "CREATE TABLE o (page STRING COMMENT 'private') -- private 1
        WITH ('connector' = 'http', 'url' = 'https://h/${HOOK}',
            /* private 2 */ 'sk' = 'private 3');
        ADD JAR 'https://h/private.jar'; SET pipeline.global-job-parameters = private;
        SET 'pipeline.name' = 'private 4'; SET 'table.exec.state.ttl' = '1 h';
        INSERT INTO o SELECT /*+ STATE_TTL('clicks' = '2 h') */ MAX(page)
        FROM clicks GROUP BY page";
    let folder = project("excerpt", &[("job.sql", &format!("{CLICKS}{sink}"))]);
    shows(&folder, "run . --var HOOK=private --case run.json", 0, &[]);
    shows(&folder, "replay run.json", 0, &["same digest"]);
    let sums = "CREATE TABLE c (n BIGINT) WITH ('connector' = 'print');
        INSERT INTO c SELECT COUNT(*) FROM clicks GROUP BY page";
    folder.write("job.sql", &format!("{CLICKS}{sink}; {sums}"));
    shows(&folder, "check . --var HOOK=private --seeds 40 --out o", 1, &[]);
    for (case, code) in [("run.json", 0), ("o/c-ttl.json", 1)] {
        assert!(!folder.read(case).contains("private"), "{}", folder.read(case));
        shows(&folder, &format!("replay {case} --recorded"), code, &["same digest"]);
    }
    shows(&folder, "replay o/c-ttl.json", 1, &["ttl"]);
}

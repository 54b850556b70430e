//! `check` with samples, facts, ties and accepted hazards.

use super::check::assert_prints;
use crate::executable::Folder;

const EVENTS: &str = "CREATE TABLE t (id INT NOT NULL, k INT, v INT, ts TIMESTAMP(3),
    pt AS PROCTIME(), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND)
    WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json');";
const RATES: &str = "CREATE TABLE r (k INT PRIMARY KEY NOT ENFORCED, rate INT, ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts)
    WITH ('connector' = 'kafka', 'topic' = 'r', 'format' = 'debezium-json');";
const HOURLY: &str = "SELECT COUNT(*) FROM t GROUP BY TUMBLE(ts, INTERVAL '1' HOUR)";
const TTL: &str = "SET 'table.exec.state.ttl' = '1 d';";
const EQUAL_IDS: &str = "--fact 't: equal id are equal rows'";
const TIES: &str = "--try arrival-order";
const SAMPLE: &str = "--input t=t.jsonl";

#[track_caller]
fn assert_check(folder: &Folder, query: &str, options: &str, code: i32, part: &str) {
    folder.write("job.sql", &format!("{EVENTS}\n{RATES}\n{query}"));
    assert_prints(folder, &format!("check job.sql --seeds 60 {options}"), code, part);
}

fn top(count: u32, window: &str, input: &str) -> String {
    format!(
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER ({window}) AS n FROM {input})
        WHERE n <= {count}"
    )
}

fn event(id: u32, v: u32, day_and_time: &str) -> String {
    format!("{{\"id\":{id},\"k\":4711,\"v\":{v},\"ts\":\"2024-03-{day_and_time}\"}}\n")
}

#[test]
#[ignore = "slow: searches for hazards"]
fn a_tie_for_a_place_is_a_warning_and_hides_no_tie_of_versions() {
    let folder = Folder::new("facts-ties");
    let sums = "(SELECT id, k, SUM(v) AS v FROM t GROUP BY id, k)";
    for query in [
        &top(2, "PARTITION BY id ORDER BY v", "t"),
        &top(1, "ORDER BY v", "t"),
        &top(1, "PARTITION BY id ORDER BY v", sums),
        "SELECT k FROM t ORDER BY v LIMIT 1",
    ] {
        assert_check(&folder, query, "", 0, "(rank-tie)");
    }
    let latest = top(1, "PARTITION BY id ORDER BY ts DESC", "t");
    let best = top(2, "ORDER BY v", "(SELECT k, SUM(v) AS v FROM latest GROUP BY k)");
    let both = format!("CREATE VIEW latest AS {latest}; {best}");
    assert_check(&folder, &both, TIES, 1, "hazard: arrival-order");
    assert_check(&folder, &both, &format!("{TIES} {EQUAL_IDS}"), 0, "(rank-tie)");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn equal_rows_exclude_only_their_own_ties() {
    let folder = Folder::new("facts-equal");
    let latest = top(1, "PARTITION BY id ORDER BY ts DESC", "t");
    let equal = |columns: &str| format!("{TIES} --fact 't: equal {columns} are equal rows'");
    assert_check(&folder, &latest, "", 0, "assumed");
    assert_check(&folder, &latest, &equal("id"), 0, "clear");
    assert_check(&folder, &latest, &equal("id, ts"), 0, "clear");
    assert_check(&folder, &latest, &equal("id, v"), 1, "arrival-order");
    assert_check(&folder, &latest.replace("BY id", "BY k"), &equal("id"), 1, "arrival-order");
    let first = top(1, "PARTITION BY id ORDER BY pt", "t");
    assert_check(&folder, &format!("{TTL} {first}"), EQUAL_IDS, 1, "hazard: ttl");
    let sink = "CREATE TABLE o (k INT, v INT) WITH ('connector' = 'kafka', 'format' = 'json');";
    let replay = format!("{EQUAL_IDS} --try recovery");
    assert_check(&folder, &format!("{sink} INSERT INTO o {first}"), &replay, 1, "hazard: recovery");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn versions_that_are_never_deleted_keep_their_other_hazards() {
    let folder = Folder::new("facts-deletes");
    let join = "SELECT id, rate FROM t JOIN r FOR SYSTEM_TIME AS OF t.ts ON t.k = r.k";
    assert_check(&folder, join, "--fact 't: never deleted'", 1, "version-time");
    let fact = "--fact 'r: never deleted'";
    assert_check(&folder, join, fact, 1, "hazard: stuck-watermark");
    assert_check(&folder, join, &format!("{fact} --allow stuck-watermark"), 0, "no other hazard");
    folder.write("r.jsonl", r#"{"op":"d","before":{"k":1,"ts":"2024-03-01 00:00:00"}}"#);
    assert_check(&folder, join, &format!("{fact} --input r=r.jsonl"), 64, "line 1 deletes a row");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn lateness_beyond_the_delay_is_a_hazard() {
    let folder = Folder::new("facts-late");
    assert_check(&folder, HOURLY, "--fact 't: at most 6 s late'", 1, "hazard: late-rows");
    assert_check(&folder, HOURLY, "--fact 't: at most 5s late'", 0, "clear");
    assert_check(&folder, HOURLY, "--fact 't: at most 4s late' --try late-rows", 0, "clear");
    folder.write("t.jsonl", &(event(1, 1, "01 10:00:30") + "\n" + &event(1, 2, "01 10:00:10")));
    assert_check(&folder, HOURLY, SAMPLE, 1, "t.jsonl: line 3 is 20 s behind line 1");
    for (fact, code, part) in [
        ("t: at most 20s late", 1, "hazard: late-rows"),
        ("t: at most 19s late", 64, "line 3 is 20 s behind line 1, which contradicts"),
        ("t: equal id are equal rows", 64, "line 3 differs from line 1 in `v`"),
        ("t: equal pt are equal rows", 64, "no physical column `pt`"),
        ("r: never deleted", 64, "reads no table `r`"),
        ("t: sorted", 64, "is not a valid fact"),
    ] {
        assert_check(&folder, HOURLY, &format!("{SAMPLE} --fact '{fact}'"), code, part);
    }
}

#[test]
#[ignore = "slow: searches for hazards"]
fn a_sample_adds_hazards_and_hides_none() {
    let folder = Folder::new("facts-samples");
    folder.write("t.jsonl", &(event(1, 1, "01 10:00:00") + &event(2, 2, "05 10:00:00")));
    let rare = format!("{TTL} SELECT COUNT(*) FROM t WHERE k * k - k = 22188810");
    assert_check(&folder, &rare, &format!("{SAMPLE} --out o"), 1, "4 d later");
    assert_prints(&folder, "replay o/publish-ttl.json", 1, "reproduced: same digest");
    let last = "SELECT LAST_VALUE(v) FROM t WHERE k * k - k = 22188810
        GROUP BY TUMBLE(ts, INTERVAL '30' DAY)";
    assert_check(&folder, last, SAMPLE, 1, "one partition is read after the others");
    let join = "SELECT id, rate FROM t JOIN r ON t.k = r.k";
    assert_check(&folder, join, SAMPLE, 0, "clear");
    let latest = top(1, "PARTITION BY id ORDER BY ts DESC", "t");
    assert_check(&folder, &latest, &format!("{SAMPLE} {TIES}"), 1, "hazard: arrival-order");
    assert_check(&folder, HOURLY, SAMPLE, 0, "clear");
    assert_check(&folder, "SELECT v FROM t WHERE k = 1", SAMPLE, 0, "no excerpt of the samples");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn a_hazard_is_accepted_in_one_sink() {
    let folder = Folder::new("facts-accepted");
    let job = format!(
        "{TTL} CREATE TABLE a (n BIGINT); CREATE TABLE b (n INT);
        INSERT INTO a SELECT COUNT(*) FROM t; INSERT INTO b SELECT SUM(v) FROM t"
    );
    assert_check(&folder, &job, "--allow ttl:a", 1, "with --allow ttl:b,");
    assert_check(
        &folder,
        &job,
        "--allow ttl:a,ttl:b,ttl:c",
        0,
        "`ttl:c` is allowed, but these seeds",
    );
    folder.write("t.jsonl", &(event(1, 1, "01 10:00:00") + &event(2, 2, "03 10:00:00")));
    assert_prints(&folder, &format!("run job.sql {SAMPLE} --allow ttl:a"), 1, "wrong in b");
    assert_prints(&folder, &format!("run job.sql {SAMPLE} --allow ttl:a,ttl:b"), 0, "passed");
    assert_prints(&folder, &format!("run job.sql {SAMPLE} --allow ttl,ttl:c"), 0, "named `c`");
}

#[test]
fn a_project_states_facts_that_hold_in_each_partition() {
    let folder = Folder::new("facts-project");
    let dumped = |partition: u32, offset: u64, second: u64| {
        let payload = event(1, 1, &format!("01 10:00:{second}"));
        let line = serde_json::json!({
            "topic": "t", "partition": partition, "offset": offset, "tstype": "create",
            "ts": 1_709_287_200_000 + second * 1_000, "key": null, "payload": payload.trim(),
        });
        format!("{line}\n")
    };
    folder.write("job.sql", &format!("{EVENTS} {HOURLY}"));
    folder.write("stormglass.toml", "samples.t = 't.json'\nfacts = ['t: at most 2s late']");
    let punctual = dumped(1, 0, 50) + &dumped(0, 0, 20);
    folder.write("t.json", &punctual);
    assert_prints(&folder, "check . --seeds 20", 0, "assumed  t: at most 2s late");
    folder.write("t.json", &(punctual + &dumped(0, 1, 10)));
    assert_prints(&folder, "check . --seeds 20", 64, "line 3 is 10 s behind line 2");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn the_faults_of_sampled_change_events_are_tried() {
    let folder = Folder::new("facts-changes");
    let row =
        |k: u32, rate: &str| format!(r#"{{"k":{k},"rate":{rate},"ts":"2024-03-01 00:00:00"}}"#);
    let insert = format!(r#"{{"op":"c","after":{}}}"#, row(1, "5"));
    let update = |old, new| format!(r#"{{"op":"u","before":{old},"after":{new}}}"#);
    for (second, code, part) in [
        (update(row(1, "5"), row(1, "6")), 0, "clear"),
        (insert.clone(), 1, "hazard: duplicates"),
        (update(row(1, "5"), row(2, "5")), 0, "line 2 changes a PRIMARY KEY"),
        (update(row(2, "5"), row(2, "6")), 1, "line 2 retracts a row"),
        (update(row(1, "null"), row(1, "6")), 1, "hazard: partial-old-row"),
    ] {
        folder.write("r.jsonl", &format!("{insert}\n{second}"));
        let table = RATES.replace("WATERMARK FOR ts AS ts", "note STRING");
        folder.write("job.sql", &format!("{table} SELECT SUM(rate) FROM r"));
        assert_prints(&folder, "check job.sql --seeds 30 --input r=r.jsonl", code, part);
    }
}

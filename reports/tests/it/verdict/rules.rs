//! The user's own rules for a script, and what baselines, pins and snapshots remember of it.

use crate::executable::Folder;
use crate::subprocesses::assert_says;

const TABLES: &str = "SET 'execution.checkpointing.interval' = '10 s';
    CREATE TABLE payments (id BIGINT, account STRING, cents BIGINT)
    WITH ('connector' = 'kafka', 'topic' = 'payments', 'format' = 'json');
    CREATE TABLE balances (account STRING, cents BIGINT, PRIMARY KEY (account) NOT ENFORCED)
    WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/bank', 'table-name' = 'balances');";
const SUMS: &str = "SELECT account, SUM(cents) FROM payments GROUP BY account";
const JOB: &str = "job.sql --input payments=payments.jsonl";

fn bank(name: &str) -> Folder {
    let folder = Folder::new(&format!("rules-{name}"));
    let payment = |id| format!("{{\"id\":{id},\"account\":\"a{}\",\"cents\":{id}}}\n", id % 3);
    folder.write("payments.jsonl", &String::from_iter((1..=30).map(payment)));
    set_query(&folder, SUMS);
    folder
}

fn set_query(folder: &Folder, query: &str) {
    folder.write("job.sql", &format!("{TABLES}\nINSERT INTO balances {query};"));
}

#[test]
fn a_rule_is_checked_after_each_commit_and_shrunk_and_pinned() {
    let folder = bank("always");
    let run = |rule: &str| folder.shell(&format!("stormglass run {JOB} --always '{rule}'"));
    assert_says(&run("SELECT cents > 0 FROM balances"), 0, "passed");
    assert_says(&run("SELECT cent > 0 FROM balances"), 64, "cents");
    assert_says(&run("SELECT cents FROM balances"), 64, "and no condition");
    assert_says(&run("SELECT MAX(cents) > 0 FROM balances WHERE cents < 0"), 2, "always:");

    // The final rows keep this rule.
    let rule = "--always 'large: SELECT cents > 50, account FROM balances'";
    let failed = folder.shell(&format!("stormglass run {JOB} {rule} --case a.case.json"));
    assert_says(&failed, 1, "`large` is false after a commit to balances");
    assert_says(&folder.shell("stormglass shrink a.case.json"), 1, "30 records to 1;");
    assert_eq!(folder.shell("stormglass pin a.min.case.json --name small").code, Some(0));
    assert_says(&folder.shell("stormglass replay regressions"), 1, "large");
    set_query(&folder, &format!("{SUMS} HAVING SUM(cents) > 50"));
    assert_says(&folder.shell("stormglass replay regressions"), 0, "passed");
}

#[test]
fn expected_rows_follow_from_the_input_while_it_shrinks() {
    let folder = bank("expect");
    let run = format!("stormglass run {JOB} --expect 'balances={SUMS}' --case a.case.json");
    assert_says(&folder.shell(&run), 0, "passed");
    assert_says(&folder.shell(&format!("{run} --expect balances=none")), 64, "expected twice");
    let swapped = run.replace("account, SUM(cents)", "SUM(cents), account");
    assert_says(&folder.shell(&swapped), 64, "give each a name of the sink");
    set_query(&folder, &SUMS.replace("GROUP", "WHERE id <> 7 GROUP"));
    assert_says(&folder.shell(&run), 1, "a1");
    assert_says(&folder.shell("stormglass shrink a.case.json"), 1, "30 records to 1;");
}

#[test]
fn a_baseline_covers_only_the_rows_that_it_has_recorded() {
    let folder = bank("baseline");
    let campaign = |more: &str| {
        let options = format!("--expect 'balances={SUMS}' --baseline known.txt {more}");
        folder.shell(&format!("stormglass campaign {JOB} --seeds 6 --no-shrink {options}"))
    };
    set_query(&folder, &SUMS.replace("GROUP", "WHERE id <> 7 GROUP"));
    assert_says(&campaign("--update-baseline"), 0, "known failure");
    assert!(folder.read("known.txt").contains("at balances | rows: changed "));
    assert_says(&campaign(""), 0, "ongoing");
    set_query(&folder, &SUMS.replace("SUM", "-SUM"));
    assert_says(&campaign(""), 1, "new in");

    folder.write("known.txt", "job: expected-rows at balances\n");
    assert_says(&campaign(""), 0, "ongoing");
    assert_says(&campaign("--update-baseline"), 0, "ongoing");
    set_query(&folder, &SUMS.replace("SUM", "2 * SUM"));
    assert_says(&campaign(""), 1, "new in");
    folder.write("known.txt", "# version 3\njob.sql: expected-rows at balances | rows: some\n");
    assert_says(&campaign(""), 64, "known.txt:2: `some` describes no rows");
}

#[test]
fn a_pinned_hazard_fails_as_long_as_a_search_finds_it() {
    let folder = bank("pin");
    let set_ttl = |ttl: &str| {
        let script = format!("SET 'table.exec.state.ttl' = '{ttl}';{TABLES}");
        folder.write("job.sql", &format!("{script}\nINSERT INTO balances {SUMS};"));
    };
    set_ttl("1 h");
    assert_says(&folder.shell("stormglass check job.sql"), 1, "ttl");
    assert_eq!(folder.shell("stormglass pin stormglass-runs/*ttl*.json --name a").code, Some(0));
    set_ttl("2 h");
    assert_says(&folder.shell("stormglass replay regressions"), 1, "ttl");
    set_ttl("0");
    assert_says(&folder.shell("stormglass replay regressions"), 0, "passed");
}

#[test]
fn an_edit_without_effect_changes_no_snapshot() {
    let sources = [
        "'kafka', 'topic' = 'payments', 'format' = 'json'",
        "'kafka', 'topic' = 'payments', 'format' = 'debezium-json'",
        "'filesystem', 'path' = '/payments', 'format' = 'csv'",
    ];
    for (number, source) in sources.into_iter().enumerate() {
        let folder = bank(&format!("snapshot-{number}"));
        let script = folder.read("job.sql").replace(sources[0], source);
        let run = |old: &str, new: &str, option: &str| {
            folder.write("job.sql", &script.replacen(old, new, 1));
            folder.shell(&format!("stormglass run job.sql --snapshot kept {option}"))
        };
        assert_says(&run("", "", "--accept"), 0, "passed");
        assert_says(&run("id BIGINT,", "note STRING, id BIGINT,", ""), 0, "kept/generated.txt");
        assert_says(&run("id BIGINT,", "", ""), 0, "passed");
        assert_says(&run("GROUP", "WHERE id IS NULL OR id <> -77 GROUP", ""), 0, "passed");
        assert_says(&run("SUM", "MAX", ""), 1, "kept/rows.txt differs");
        let renamed = script.replace("cents", "amount");
        folder.write("job.sql", &renamed);
        let accepted = folder.shell("stormglass run job.sql --snapshot kept --accept");
        assert_says(&accepted, 0, "passed");
        assert!(folder.read("kept/generated.txt").contains("\"amount\":"));
        folder.write("kept/generated.txt", "# version 2\n{}\n");
        assert_says(&run("", "", ""), 64, "line 2: missing field `table`");
    }
}

#[test]
fn at_least_once_checkpoints_must_not_change_a_sum() {
    let folder = bank("at-least-once");
    let payment = |id| format!("{{\"id\":{id},\"account\":\"a{}\",\"cents\":1}}\n", id % 3);
    folder.write("payments.jsonl", &String::from_iter((0..2_000).map(payment)));
    let campaign = |mode: &str| {
        let settings = format!("SET 'execution.checkpointing.mode' = '{mode}';");
        let script = format!("{settings}SET 'parallelism.default' = '3';{TABLES}");
        folder.write("job.sql", &format!("{script}\nINSERT INTO balances {SUMS};"));
        folder.shell(&format!("stormglass campaign {JOB} --seeds 12 --no-shrink --max-fail 1"))
    };
    assert_says(&campaign("AT_LEAST_ONCE"), 1, "state counts records twice");
    assert_says(&campaign("EXACTLY_ONCE"), 0, "passed");
}

#[test]
fn repeated_rows_must_not_change_the_sums_of_the_next_job() {
    let folder = bank("two-stages");
    let run = |query: &str| {
        let script = format!(
            "{TABLES} CREATE TABLE copies (id BIGINT, account STRING, cents BIGINT)
             WITH ('connector' = 'kafka', 'topic' = 'copies', 'format' = 'json');
             INSERT INTO copies SELECT * FROM payments; INSERT INTO balances {query};"
        );
        folder.write("job.sql", &script);
        folder.shell(&format!("stormglass campaign {JOB} --seeds 4 --no-shrink"))
    };
    let sums = SUMS.replace("payments", "copies");
    assert_says(&run(&sums), 1, "it repeats rows in copies");
    assert_says(&run(&sums.replace("SUM", "MAX")), 0, "passed");
    assert_says(&run(&sums.replace("copies", "(SELECT DISTINCT * FROM copies)")), 0, "passed");
}

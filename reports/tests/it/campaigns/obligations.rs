//! Tests that nothing passes which was declared and never tested.

use super::payments;
use crate::subprocesses::assert_says;

/// A crash, and a crash at a checkpoint that no run reaches.
const NEVER: &str = r#"--set 'fault=[{at="40%",crash={who="worker"}},
    {on={event="checkpoint-acked",checkpoint=70},crash={who="leader",down="2s"}}]'"#;

#[test]
fn a_fault_that_never_fires_is_inconclusive_unless_it_is_accepted() {
    let folder = payments("obligations-fault");
    let never = NEVER.replace("\n   ", "");
    let shell = |line: &str| folder.shell(&format!("stormglass {line} -q pay.toml {never}"));
    let gap = "`fault:2` (crash leader on checkpoint-acked) was";
    assert_says(&shell("run --junit a.xml --html a.html"), 2, &format!("{gap} not tested"));
    assert!(folder.read("a.xml").contains("<error") && folder.read("a.html").contains("fault:2"));
    assert_says(&shell("campaign --seeds 2"), 2, "in none of 2 runs: its trigger never fired");
    assert_says(&shell("campaign --seeds 2 --allow-untested fault:2"), 0, "untested fault:2");
    assert_says(&shell("run --allow-untested fault:1"), 2, gap);
    // Another shard could exercise it, so only `merge` decides.
    for shard in ["1", "2"] {
        assert_says(
            &shell(&format!("campaign --seeds 2 --shard {shard}/2 -o {shard}")),
            0,
            "passed",
        );
    }
    assert_says(&folder.shell("stormglass merge 1 2 -o all"), 2, gap);
}

#[test]
fn a_fault_with_a_chance_owes_nothing_in_a_single_run() {
    let folder = payments("obligations-chance");
    let shell =
        |line: &str| folder.shell(&format!("stormglass {line} pay.toml --set fault.1.chance=0.1%"));
    assert_says(&shell("run"), 0, "passed");
    assert_says(&shell("campaign --seeds 2"), 2, "`fault:1` (pause worker) was tested in none");
}

#[test]
fn a_single_run_is_excused_only_by_its_own_draw() {
    let folder = payments("obligations-draw");
    let run = |fault: &str| {
        let crash = r#"crash={who="worker"}"#;
        let faults = format!(r#"fault=[{{at="40%",{crash}}},{{{fault},{crash}}}]"#);
        folder.shell(&format!("stormglass run pay.toml --set '{faults}'"))
    };
    let on = |nth: &str| format!(r#"on={{event="checkpoint-completed",nth="{nth}"}}"#);
    assert_says(&run(&on("1..90000")), 0, "untested fault:2");
    assert_says(&run(&on("500..900")), 2, "its trigger never fired; it counted");
    assert_says(&run(&format!(r#"{},chance="100%""#, on("500..900"))), 0, "passed");
}

#[test]
fn expected_rows_and_thresholds_that_no_run_compares_are_inconclusive() {
    let folder = payments("obligations-expected");
    folder.write("wrong.jsonl", r#"{"account":"nobody","balance":1,"n":1}"#);
    let output = folder.shell(
        "stormglass campaign pay.toml --set recovery=stateful-bolts --set guarantee=at-least-once \
         --expect publish=wrong.jsonl --seeds 2",
    );
    assert_says(&output, 2, "`expect:publish` (the expected rows) was tested in none of 2 runs");
    let threshold = r#"--fault none --set 'thresholds=["recovery-time.max < 1ms"]'"#;
    let output = folder.shell(&format!("stormglass run pay.toml {threshold}"));
    assert_says(&output, 2, "`threshold:recovery-time.max`");
}

#[test]
fn a_job_without_a_row_is_inconclusive_and_an_empty_sink_is_named() {
    let folder = payments("obligations-rows");
    let table = |name: &str| format!("CREATE TABLE {name} (id INT) WITH ('connector'='print');");
    let source = "CREATE TABLE pay (id INT, account STRING, cents BIGINT) WITH \
                  ('connector'='kafka', 'topic'='pay', 'properties.bootstrap.servers'='k:9092', \
                  'scan.startup.mode'='earliest-offset', 'format'='json');";
    let none = "INSERT INTO a SELECT id FROM pay WHERE cents < 0;";
    folder.write("none.sql", &[source, &table("a"), none].concat());
    let both = format!("EXECUTE STATEMENT SET BEGIN {none} INSERT INTO b SELECT id FROM pay; END;");
    folder.write("both.sql", &[source, &table("a"), &table("b"), &both].concat());
    let shell = |line: &str| folder.shell(&format!("stormglass {line} --input pay=pay.csv"));
    assert_says(&shell("run none.sql"), 2, "`rows` (any output) was not tested: no sink received");
    assert_says(&shell("campaign none.sql --seeds 2"), 2, "`rows`");
    assert_says(&shell("run none.sql --expect a=none"), 0, "passed");
    assert_says(&shell("run both.sql"), 0, "untested sink:a");
    assert_says(&shell("run both.sql --require sink"), 2, "`sink:a`");
    assert_says(&shell("run both.sql --require sink:b"), 0, "passed");
    assert_says(&shell("run both.sql --require sink:c"), 2, "applies to no run");
}

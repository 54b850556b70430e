//! Damage that a run knows of, or that one more run can show, never passes.

use serde_json::{Value, json};

use crate::executable::Folder;
use crate::subprocesses::assert_says;

fn script(test: &str, text: &str) -> Folder {
    let folder = Folder::new(&format!("harm-{test}"));
    folder.write("job.sql", text);
    folder
}

#[test]
fn an_outage_beyond_the_transaction_timeout_is_tried_at_each_sink_and_before_an_upgrade() {
    let outage = include_str!("../flink/cases/outage.sql");
    let archive = "CREATE TABLE archive (id BIGINT)
        WITH ('connector' = 'filesystem', 'path' = '/archive', 'format' = 'json');
        INSERT INTO archive SELECT id FROM payments;
        INSERT INTO booked";
    let two_sinks = outage.replace("INSERT INTO booked", archive);
    let upgrade = "--set 'operation=[{ at = \"90%\", upgrade = {} }]'";
    let when_idle = "--set 'phases.faults=0%..100%' --fault 'crash worker at 0.5%'";
    for (text, options) in [(outage, ""), (&two_sinks, ""), (outage, upgrade), (outage, when_idle)]
    {
        let output = script("outage", text).shell(&format!("stormglass run job.sql {options}"));
        assert_says(&output, 1, "`--allow outage-exceeds-transactions` accepts that");
    }
}

#[test]
fn a_partition_that_flink_cannot_read_is_a_hazard_unless_generated_text_names_it() {
    let formatted = include_str!("../flink/cases/partition-time.sql");
    let copied = formatted
        .replace("clicks (id BIGINT,", "clicks (id BIGINT, dt STRING,")
        .replace("DATE_FORMAT(at_time, 'yyyyMMdd')", "dt");
    for (text, code) in [(formatted, 1), (&copied, 0)] {
        let output = script("partition", text).shell("stormglass run job.sql");
        assert_says(&output, code, "Flink fails at a checkpoint of archive");
    }
}

#[test]
fn all_rows_are_searched_for_a_defect_whose_shape_the_script_has() {
    let folder = script("late-null", include_str!("../flink/cases/lag.sql"));
    let run = |null_at: u32, options: &str| {
        let row = |second: u32| {
            let at_time = format!("2026-01-01 00:{:02}:{:02}", second / 60, second % 60);
            let kwh = (second != null_at).then_some(second);
            format!("{}\n", json!({ "meter": "m1", "kwh": kwh, "at_time": at_time }))
        };
        folder.write("rows.jsonl", &String::from_iter((0..2_500).map(row)));
        folder.shell(&format!("stormglass run job.sql --input readings=rows.jsonl {options}"))
    };
    let avoiding = run(u32::MAX, "");
    assert_says(&avoiding, 0, "passed");
    assert!(!avoiding.out.contains("defect"), "{}", avoiding.out);
    assert_says(&run(2_400, ""), 1, "your rows meet a defect");
    assert_says(&run(2_400, "--allow lag-default"), 0, "your rows meet a defect");
}

#[test]
fn any_row_meets_a_defect_that_depends_on_no_value() {
    let folder = script(
        "built-map",
        "CREATE TABLE t (v INT) WITH ('connector' = 'kafka', 'format' = 'json');
         SELECT MAP_UNION(MAP['a', v], MAP['b', v])['a'] FROM t",
    );
    folder.write("t.jsonl", &"{\"v\": 1}\n".repeat(20));
    let output = folder.shell("stormglass run job.sql --input t=t.jsonl");
    assert_says(&output, 1, "`--allow item-of-built-map` accepts that");
    let output = folder.shell("stormglass run job.sql --input t=t.jsonl --json");
    let report: Value = serde_json::from_str(&output.out).unwrap();
    assert_eq!(report["result"]["hazards"][0]["name"], "item-of-built-map");
}

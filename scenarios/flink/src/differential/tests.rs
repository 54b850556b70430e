use serde_json::{Value as Json, json};

use super::case::run_script;
use super::comparison::{Agreement, CaseComparison};
use super::grammar::{GRAMMAR, Grammar};

#[test]
fn most_generated_scripts_write_rows() {
    let grammar = Grammar::new(GRAMMAR, "2.3.0");
    let cases = Vec::from_iter((0..300).map(|seed| grammar.draw(seed).unwrap()));
    assert_eq!(cases[7], grammar.draw(7).unwrap());
    let has_rows = |case: &&Json| run_script(case).0.values().any(|rows| !rows.is_empty());
    assert!(cases[..40].iter().filter(has_rows).count() >= 28);
}

#[test]
fn a_faulty_rule_is_named() {
    for (rule, words) in [("{gone}", "`[gone]` has no"), ("{sink}", "`[sink]` does not end")] {
        let grammar = Grammar::new(&format!("{GRAMMAR}[sink]\n{rule}"), "2.3.0");
        assert!(grammar.draw(0).unwrap_err().contains(words));
    }
}

#[test]
fn differences_are_told_apart() {
    let agreement = |printed: &str, error: Json| {
        let printed = printed.split_whitespace().map(|line| json!({ "step": 1, "value": line }));
        let case = json!({
            "script": "CREATE TABLE t (v INT) WITH ('connector' = 'kafka', 'topic' = 't',
                'properties.bootstrap.servers' = 'k:1', 'scan.startup.mode' = 'earliest-offset',
                'format' = 'csv');
                CREATE TABLE p WITH ('connector' = 'print') AS SELECT SUM(v) AS v FROM t;",
            "inputs": { "kafka:t": [{ "step": 1, "value": "1" }, { "step": 1, "value": "2" }] },
            "outputs": { "print:p": Vec::from_iter(printed) },
            "error": error,
        });
        CaseComparison::new(&case).agreement
    };
    assert_eq!(agreement("+I[1] -U[1] +U[3]", Json::Null), Agreement::EqualRecords);
    assert_eq!(agreement("+I[1] -D[1] +I[3]", Json::Null), Agreement::EqualTable);
    assert_eq!(agreement("+I[1] +U[3]", Json::Null), Agreement::OtherTable);
    assert_eq!(agreement("", json!({ "phase": "plan" })), Agreement::OnlyFlinkRefuses);
    assert_eq!(agreement("", json!({ "phase": "run", "step": 1 })), Agreement::FlinkFailsFirst);
}

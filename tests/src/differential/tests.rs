//! Tests of the tools for differential testing.

use serde_json::{Value as Json, json};
use stormglass_flink_rules::{DefectEffect, DefectKind};
use stormglass_generators::grammar::Grammar;

use super::case::run_script;
use super::comparison::{Agreement, CaseComparison, predicts};
use super::scripts::draw_case;

#[test]
fn most_generated_scripts_write_rows() {
    let grammar = Grammar::with_dialect("");
    let cases = Vec::from_iter((0..300).map(|seed| draw_case(&grammar, seed).unwrap()));
    assert_eq!(cases[7], draw_case(&grammar, 7).unwrap());
    let has_rows = |case: &&Json| run_script(case).0.values().any(|rows| !rows.is_empty());
    assert!(cases[..40].iter().filter(has_rows).count() >= 28);
}

#[test]
fn a_faulty_rule_is_named() {
    for (rule, words) in [("{gone}", "`[gone]` has no"), ("{sink}", "`[sink]` does not end")] {
        let dialect = format!("\n[sink]\n{rule}");
        let grammar = Grammar::with_dialect(&dialect);
        assert!(draw_case(&grammar, 0).unwrap_err().contains(words));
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

#[test]
fn a_table_that_only_flink_writes_differs_but_a_plan_does_not() {
    let agreement = |place: &str| {
        let line = |text| json!({ "step": 0, "value": text });
        let mut case = json!({
            "script": "CREATE TABLE p WITH ('connector' = 'print') AS SELECT 1 AS v;",
            "outputs": { "print:p": [line("+U[1]")] },
        });
        case["outputs"][place] = json!([line("+I[2]")]);
        CaseComparison::new(&case).agreement
    };
    assert_eq!(agreement("print:other"), Agreement::OtherTable);
    assert_eq!(agreement("explain"), Agreement::EqualTable);
}

#[test]
fn a_warning_of_wrong_rows_excuses_no_failure() {
    let defect = DefectKind::all().find(|kind| kind.effect == DefectEffect::Rows).unwrap();
    assert!(predicts(defect, Agreement::OtherTable, &Json::Null));
    assert!(!predicts(defect, Agreement::FlinkFailsFirst, &Json::Null));
}

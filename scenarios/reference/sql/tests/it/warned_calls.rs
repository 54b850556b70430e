//! Tests that a call whose value differs in Flink raises a warning, and that a harmless value does
//! not.

use stormglass_api::component::Record;
use stormglass_api::ids::Root;
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_reference_sql::flink_defects::defects_on;
use stormglass_reference_sql::schedule::{InputStep, StepRecord};
use stormglass_sim::time::Instant;
use stormglass_sql_plan::{FlinkVersion, Script};

fn warnings(columns: &str, selected: &str, value: &str) -> Vec<&'static str> {
    let text = format!(
        "CREATE TABLE t ({columns}) WITH ('connector' = 'filesystem', 'path' = '/t',
         'format' = 'json'); SELECT {selected} FROM t"
    );
    let options = FlinkOptions::new(FlinkVersion::Any).for_script();
    let script = Script::parse(&text, &options).expect(&text);
    let record = Record::new(Instant::ZERO, format!(r#"{{"x":{value}}}"#).as_str());
    let records = vec![StepRecord { table: "t".into(), position: Root(0), record }];
    let found = defects_on(&script, &[InputStep { records, ..InputStep::default() }]);
    found.iter().map(|defect| defect.kind.name).collect()
}

#[test]
fn calls_are_warned_of_in_queries_and_computed_columns() {
    for case in include_str!("warned_calls.txt").replace("\n    ", " ").lines().skip(1) {
        let parts = Vec::from_iter(case.split(" | "));
        let [name, ty, call, trigger, harmless @ ..] = &parts[..] else { panic!("{case}") };
        for (columns, selected) in
            [(format!("x {ty}"), *call), (format!("x {ty}, y AS {call}"), "y")]
        {
            assert_eq!(warnings(&columns, selected, trigger), [*name], "{case}");
            assert!(
                harmless.iter().all(|value| warnings(&columns, selected, value).is_empty()),
                "{case}"
            );
        }
    }
}

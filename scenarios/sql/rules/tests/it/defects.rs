//! Tests that each defect's query pattern raises its warning, and that the closest harmless query
//! does not.

use stormglass_flink_rules::flink_defects;
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_sql_plan::{FlinkVersion, Script};

#[test]
fn shapes_are_told_apart() {
    let text = include_str!("defects.txt").replace("\n    ", " ");
    let (tables, cases) = text.split_once("\n\n").unwrap();
    for case in cases.lines().filter(|line| !line.is_empty()) {
        let (expected, query) = case.split_once(": ").unwrap();
        let (expected, version) = match expected.strip_suffix(" in 1.20") {
            Some(name) => (name, FlinkVersion::V1_20),
            None => (expected, FlinkVersion::Any),
        };
        let options = FlinkOptions::new(version).for_script();
        let script = Script::parse(&format!("{tables}\n{query}"), &options).expect(case);
        let mut names = Vec::from_iter(flink_defects(&script).iter().map(|found| found.kind.name));
        names.dedup();
        assert_eq!(names, Vec::from_iter((expected != "none").then_some(expected)), "{case}");
    }
}

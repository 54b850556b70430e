use super::{ScenarioResults, xml};
use crate::files::Files;

#[test]
fn names_of_test_cases_do_not_depend_on_seeds() {
    let scenario = stormglass_scenarios::catalog::load("word-count", &[] as &[&str]).unwrap();
    let results = |seeds: &str, runs| {
        let mut results = ScenarioResults::new(scenario.clone(), Files::Shipped, seeds.to_string());
        (results.tally.runs, results.tally.holds) = (runs, runs);
        results
    };
    let today = xml(&[results("0..4", 4)]);
    assert_eq!(today, xml(&[results("900..1000", 100)]));
    insta::assert_snapshot!(today, @r#"
    <?xml version="1.0" encoding="UTF-8"?>
    <testsuites tests="1" skipped="0" failures="0" errors="0">
        <testsuite name="word-count" tests="1" skipped="0" errors="0" failures="0" time="0.000">
            <testcase name="word-count" classname="word-count" time="0.000"/>
        </testsuite>
    </testsuites>
    "#);
    let mut killed = results("0..4", 2);
    killed.tally.scenario = "a<b> & \"c\"\u{1}é".to_string();
    killed.tally.missing = "2..4".to_string();
    let killed = xml(&[killed]);
    assert!(killed.contains(r#"name="a&lt;b&gt; &amp; &quot;c&quot;é""#), "{killed}");
    assert!(killed.contains(r#"tests="2" skipped="0" errors="1" failures="0""#), "{killed}");
    assert!(killed.contains(r#"<error message="no result of seeds 2..4"/>"#), "{killed}");
}

use std::time::Duration;

use crate::campaign::tally::Tally;
use crate::protocol::coverage::CheckCoverage;

fn xml(tallies: &[Tally]) -> String {
    super::xml(tallies.iter().map(|tally| super::suite(tally, Duration::ZERO, &[])))
}

#[test]
fn names_of_test_cases_do_not_depend_on_seeds() {
    let results = |seeds: &str, runs| Tally {
        runs,
        holds: runs,
        ..Tally::new("word-count", seeds.to_string(), Box::new(CheckCoverage::default()))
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
    killed.scenario = "a<b> & \"c\"\u{1}é".to_string();
    killed.missing = "2..4".to_string();
    let killed = xml(&[killed]);
    assert!(killed.contains(r#"name="a&lt;b&gt; &amp; &quot;c&quot;é""#), "{killed}");
    assert!(killed.contains(r#"tests="2" skipped="0" errors="1" failures="0""#), "{killed}");
    assert!(killed.contains(r#"<error message="no result of seeds 2..4"/>"#), "{killed}");
}

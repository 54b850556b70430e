use super::super::tally::Tally;
use super::xml;

#[test]
fn names_of_test_cases_do_not_depend_on_seeds() {
    let scenario = stormglass_scenarios::catalog::load("word-count", &[] as &[&str]).unwrap();
    let tally = |seeds: &str, runs| {
        let mut tally = Tally::new(&scenario, seeds.to_string());
        (tally.runs, tally.holds) = (runs, runs);
        tally
    };
    let today = xml(&[&tally("0..4", 4)]);
    assert_eq!(today, xml(&[&tally("900..1000", 100)]));
    insta::assert_snapshot!(today, @r#"
    <?xml version="1.0" encoding="UTF-8"?>
    <testsuites>
      <testsuite name="word-count" tests="1" failures="0" errors="0" skipped="0" time="0.000">
        <testcase classname="word-count" name="word-count" time="0.000"></testcase>
      </testsuite>
    </testsuites>
    "#);
    let mut killed = tally("0..4", 2);
    killed.scenario = "a<b> & \"c\"\u{1}é".to_string();
    killed.missing = "2..4".to_string();
    let killed = xml(&[&killed]);
    assert!(killed.contains(r#"name="a&lt;b&gt; &amp; &quot;c&quot;é""#), "{killed}");
    assert!(killed.contains(r#"tests="2" skipped="0" errors="1" failures="0""#), "{killed}");
    assert!(killed.contains(r#"<error message="no result of seeds 2..4"/>"#), "{killed}");
}

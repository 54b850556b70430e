//! Tests of the order and the layout of a report's parts.

use super::*;

fn page() -> Page {
    let mut page = Page::new(Verdict::Failed, "failed", "a row is lost");
    page.add(PagePart::of_lines("Checks", vec![("checked", "all".into())]));
    page.add(PagePart::titled("Empty"));
    page.line(Urgency::Warning, "limit", "a \x1b sample");
    for (urgency, text) in [(Urgency::Accepted, "one"), (Urgency::Failure, "two")] {
        let mut part = PagePart::new(urgency);
        part.line("rows", text);
        part.finding = Some(CiFinding {
            name: "rows".into(),
            rule: Some("no-loss".into()),
            message: text.into(),
            place: Some(("a/my job.sql".into(), 3)),
        });
        page.add(part);
    }
    page.rerun = Some(("rerun", "run job".into()));
    page
}

#[test]
fn failures_come_before_warnings_and_tables() {
    let body = "rows     two\nrows     one\nlimit    a \\u{1b} sample\n\n\
                Checks\n  checked       all\n\nrerun    run job\n";
    assert_eq!(page().text(Terminal::NONE), format!("failed: a row is lost\n{body}"));
    assert!(page().markdown().contains(body));
    assert_eq!(page().warnings(), ["limit: a \\u{1b} sample"]);
}

#[cfg(feature = "cli")]
#[test]
fn findings_of_one_name_are_one_test_case_and_several_annotations() {
    let xml = ci::junit([page().junit_suite("a<b> & \"c\"\u{1}é", "run", None)]);
    assert!(xml.contains(r#"name="a&lt;b&gt; &amp; &quot;c&quot;é""#), "{xml}");
    assert!(xml.contains(r#"tests="2" skipped="0" errors="0" failures="2""#), "{xml}");
    let sarif = page().sarif(&|file| file.to_string());
    assert_eq!(sarif.matches("a/my%20job.sql").count(), 2, "{sarif}");
}

#[test]
fn only_a_worse_finding_takes_the_first_line() {
    let mut page = Page::answer("Shorter intervals recover faster");
    page.escalate(Verdict::Passed, "passed", "all runs".into());
    page.escalate(Verdict::Failed, "failed", "1 run".into());
    page.escalate(Verdict::Inconclusive, "inconclusive", "2 runs".into());
    assert_eq!(page.verdict, Verdict::Failed);
    assert_eq!(
        page.text(Terminal::NONE),
        "failed: 1 run\nresult   Shorter intervals recover faster\n"
    );
}

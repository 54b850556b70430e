//! Renders a report for CI systems, as JUnit XML or SARIF.

use std::collections::BTreeSet;
use std::time::Duration;

use minijinja::filters::urlencode;
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};
use serde_json::json;
use stormglass_runner::verdict::Verdict;

use super::{CiFinding, Page, PagePart, Urgency};
use crate::output::to_json;
use crate::text::page::Terminal;

/// Renders test suites as a JUnit XML document.
pub fn junit(suites: impl IntoIterator<Item = TestSuite>) -> String {
    Report::unnamed().add_test_suites(suites).to_string().expect("writing to memory cannot fail")
}

/// Converts a finding to a JUnit test case. `text` becomes the output of a case that passes, and
/// the description of any other.
fn test_case(urgency: Urgency, finding: &CiFinding, text: String) -> TestCase {
    let mut status = match urgency {
        Urgency::Failure => TestCaseStatus::non_success(NonSuccessKind::Failure),
        Urgency::Error => TestCaseStatus::non_success(NonSuccessKind::Error),
        Urgency::Inconclusive => TestCaseStatus::skipped(),
        _ => TestCaseStatus::success(),
    };
    status.set_message(&finding.message);
    if let Some(rule) = &finding.rule {
        status.set_type(rule);
    }
    let mut case = TestCase::new(&finding.name, status);
    if urgency < Urgency::Inconclusive {
        case.set_system_out(text);
    } else if !text.is_empty() {
        case.status.set_description(text);
    }
    case
}

impl Page {
    fn findings(&self) -> impl Iterator<Item = (&PagePart, &CiFinding)> {
        self.parts.iter().filter_map(|part| Some((part, part.finding.as_ref()?)))
    }

    /// Returns the JUnit test suite of a `job`: one test case called `name` for the verdict, and
    /// one per distinct finding name.
    pub fn junit_suite(&self, job: &str, name: &str, time: Option<Duration>) -> TestSuite {
        let urgency = match self.verdict {
            Verdict::Passed => Urgency::Note,
            // As a skipped test it would look green.
            Verdict::Inconclusive => Urgency::Error,
            Verdict::Hazard | Verdict::Failed => Urgency::Failure,
        };
        let (rule, message) = (Some(self.label.into()), self.sentence.clone());
        let verdict = CiFinding { name: name.into(), rule, message, place: None };
        let mut cases = vec![test_case(urgency, &verdict, self.text(Terminal::NONE))];
        // Findings with the same name share a test case, which has the urgency of the first and the
        // text of all.
        let mut names = BTreeSet::new();
        for (first, finding) in self.findings().filter(|(_, finding)| names.insert(&finding.name)) {
            let same_name = self.findings().filter(|(_, other)| other.name == finding.name);
            let text = same_name.map(|(part, _)| part.text(Terminal::NONE)).collect();
            cases.push(test_case(first.urgency, finding, text));
        }
        let mut suite = TestSuite::new(job);
        (suite.time, cases[0].time) = (time, time);
        for mut case in cases {
            case.set_classname(job);
            suite.add_test_case(case);
        }
        suite
    }

    /// Renders a JUnit XML document that contains only [`Page::junit_suite`].
    pub fn junit(&self, job: &str, name: &str) -> String {
        junit([self.junit_suite(job, name, None)])
    }

    /// Renders SARIF 2.1.0. `path_of` returns the path of a file within its repository.
    pub fn sarif(&self, path_of: &dyn Fn(&str) -> String) -> String {
        let (mut rules, mut results) = (BTreeSet::new(), Vec::new());
        for (part, CiFinding { rule, message, place, .. }) in self.findings() {
            let level = match part.urgency {
                Urgency::Failure | Urgency::Error => "error",
                Urgency::Inconclusive => "warning",
                Urgency::Accepted => "note",
                Urgency::Warning | Urgency::Note => continue,
            };
            let locations = place.iter().map(|(file, line)| {
                let uri = urlencode(&path_of(file).into()).expect("any text can be encoded");
                json!({ "physicalLocation": {
                    "artifactLocation": { "uri": uri },
                    "region": { "startLine": line },
                }})
            });
            rules.extend(rule.clone());
            results.push(json!({
                "ruleId": rule,
                "level": level,
                // Brackets begin a link in a message.
                "message": { "text": message.replace('[', "\\[").replace(']', "\\]") },
                "locations": Vec::from_iter(locations),
            }));
        }
        to_json(&json!({
            "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
            "version": "2.1.0",
            "runs": [{
                "tool": { "driver": {
                    "name": "Stormglass",
                    "version": env!("CARGO_PKG_VERSION"),
                    "rules": Vec::from_iter(rules.iter().map(|id| json!({ "id": id }))),
                }},
                "results": results,
            }],
        }))
    }
}

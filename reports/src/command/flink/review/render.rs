//! A review as a page, Markdown, SARIF, JUnit XML and JSON.

use std::collections::BTreeSet;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;

use super::report::{ReviewFinding, ReviewReport, Severity, Topic};
use crate::command::result::{ExitStatus, junit_case, junit_xml};
use crate::command::to_json;
use crate::page::{Style, Terminal, printable, wrap};
use crate::text::json::versioned::ResultJson;

/// Maximum number of findings of one topic in a short report.
const SHOWN_FINDINGS: usize = 4;
const ESCAPED_IN_URI: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

/// Returns the labelled lines below the verdict.
fn lines(report: &ReviewReport, is_verbose: bool) -> Vec<(&'static str, String)> {
    let limit = if is_verbose { usize::MAX } else { SHOWN_FINDINGS };
    let (mut lines, mut ids) = (Vec::new(), BTreeSet::new());
    for findings in report.findings.chunk_by(|one, next| one.topic == next.topic) {
        let label = findings[0].topic.label();
        for finding in findings.iter().take(limit) {
            lines.push((label, printable(&finding.sentence())));
            ids.extend(finding.id.as_deref().filter(|_| finding.severity > Severity::Change));
        }
        if findings.len() > limit {
            lines.push((label, format!("and {} more, with --verbose", findings.len() - limit)));
        }
    }
    if !ids.is_empty() {
        let text = format!("with --accept {}", Vec::from_iter(ids).join(","));
        lines.push(("accept", printable(&text)));
    }
    lines
}

pub(super) fn page(report: &ReviewReport, terminal: Terminal) -> String {
    let style = match report.severity() {
        Severity::Note => Style::Green,
        Severity::Harm => Style::Red,
        _ => Style::Yellow,
    };
    let summary = wrap(&report.summary(), terminal.width().saturating_sub(14)).join("\n  ");
    let mut out = format!("{}: {summary}\n", terminal.styled(style, report.verdict()));
    let mut previous = "";
    for (label, text) in lines(report, terminal.is_verbose()) {
        out += &terminal.line(if label == previous { "" } else { label }, &text);
        previous = label;
    }
    out
}

/// Puts the findings into a code block, where names and values cannot become links or mentions.
pub(super) fn markdown(report: &ReviewReport, is_verbose: bool) -> String {
    let heading = format!("**Stormglass: {}**: {}\n", report.verdict(), report.summary());
    let lines = lines(report, is_verbose).into_iter();
    let body = String::from_iter(lines.map(|(label, text)| Terminal::NONE.line(label, &text)));
    let longest = body.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    if body.is_empty() { heading } else { format!("{heading}\n{fence}text\n{body}{fence}\n") }
}

/// Renders SARIF 2.1.0. `path_of` returns the path of a file within its repository.
pub(super) fn sarif(report: &ReviewReport, path_of: &dyn Fn(&str) -> String) -> String {
    let findings = report.findings.iter().filter(|finding| finding.severity > Severity::Note);
    let rules = BTreeSet::from_iter(findings.clone().map(|finding| finding.topic.label()));
    let result = |finding: &ReviewFinding| {
        let (file, line) = finding.place.clone().unwrap_or((report.main_file.clone(), 1));
        let uri = utf8_percent_encode(&path_of(&file), ESCAPED_IN_URI).to_string();
        let level = match finding.severity {
            Severity::Harm => "error",
            Severity::Unjudged => "warning",
            _ => "note",
        };
        // Brackets begin a link in a message.
        let text = finding.sentence().replace('[', "\\[").replace(']', "\\]");
        json!({
            "ruleId": finding.topic.label(),
            "level": level,
            "message": { "text": text },
            "locations": [{ "physicalLocation": {
                "artifactLocation": { "uri": uri },
                "region": { "startLine": line },
            }}],
        })
    };
    to_json(&json!({
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [{
            "tool": { "driver": {
                "name": "Stormglass",
                "version": env!("CARGO_PKG_VERSION"),
                "rules": Vec::from_iter(rules.iter().map(|id| json!({ "id": id }))),
            }},
            "results": Vec::from_iter(findings.map(result)),
        }],
    }))
}

/// Renders one test case for the verdict, and one for each topic.
pub(super) fn junit(report: &ReviewReport) -> String {
    let text = page(report, Terminal::NONE);
    let mut cases = vec![junit_case("review", report.severity().exit(), &report.summary(), text)];
    for findings in report.findings.chunk_by(|one, next| one.topic == next.topic) {
        let text = Vec::from_iter(findings.iter().map(ReviewFinding::sentence)).join("\n");
        let first = &findings[0];
        cases.push(junit_case(first.topic.label(), first.severity.exit(), first.headline, text));
    }
    junit_xml(&report.new, cases)
}

pub(super) fn json(report: &ReviewReport, seed: u64) -> String {
    let limits = report.findings.iter().filter(|finding| finding.topic == Topic::Limit);
    let result = ResultJson {
        verdict: report.verdict(),
        passed: report.severity().exit() == ExitStatus::Holds,
        summary: report.summary(),
        report: page(report, Terminal::NONE.short()),
        seed: Some(seed.to_string()),
        warnings: limits.map(|finding| format!("limit: {}", finding.sentence())).collect(),
        ..ResultJson::default()
    };
    result.document(report)
}

//! A check as text, and as JUnit XML.

use stormglass_flink::hazard_search::STATE_SAMPLE;
use stormglass_flink_rules::HazardKind;
use stormglass_studies::sweep::grid::Unit;

use super::report::{CheckReport, ReportedHazard};
use crate::command::result::{ExitStatus, junit_case, junit_xml};
use crate::page::{Style, Table, Terminal, columns, labelled, printable, wrap};
use crate::plot::quantity;
use crate::summary::script_notes::lines_text;
use crate::summary::script_notes::warnings_among;
use crate::text::json::versioned::{HazardJson, ResultJson};

/// Maximum number of expected and of actual rows in a short report.
const SHOWN_ROWS: usize = 3;

pub(super) fn page(report: &CheckReport, terminal: Terminal) -> String {
    let style = match report.exit {
        ExitStatus::Broken => Style::Red,
        ExitStatus::Holds if report.is_clear => Style::Green,
        _ => Style::Yellow,
    };
    let summary = wrap(&report.summary, terminal.width() - report.verdict.len() - 2).join("\n  ");
    let mut out = format!("{}: {summary}\n", terminal.styled(style, report.verdict));
    out.extend(report.assumed.iter().map(|text| terminal.line("assumed", text)));
    let open = Vec::from_iter(report.findings.iter().filter(|finding| !finding.allowed));
    for finding in &open {
        out.push('\n');
        if open.len() > 1 || report.exit != ExitStatus::Broken {
            let class = if finding.is_defect { "Defect" } else { "Hazard" };
            out +=
                &terminal.heading(&format!("{class} {} in {}", finding.hazard, finding.sink_title));
        }
        out += &hazard(&report.script, finding, terminal);
    }
    if !open.is_empty() {
        out.push('\n');
    }
    let ids = open.iter().map(|finding| finding.id.as_str());
    let names = Vec::from_iter(ids.filter(|id| HazardKind::of_id(id).is_some()));
    if !names.is_empty() {
        let text = format!("with --allow {}, if this cannot happen to your job", names.join(","));
        out += &terminal.line("accept", &text);
    }
    out.extend(report.warnings.iter().map(|warning| terminal.line("warning", warning)));
    if terminal.is_verbose() {
        return out + &details(report, terminal);
    }
    out.extend(state_sentence(report).map(|text| terminal.line("state", &text)));
    out.extend(
        report.brief.iter().map(|(kind, text)| terminal.line(kind.label(), &printable(text))),
    );
    out
}

/// Says where state has no bound, and estimates its total size if all parts are known.
fn state_sentence(report: &CheckReport) -> Option<String> {
    let unbounded = report.state.iter().filter(|state| !state.bounded);
    let growth = match &*lines_text(unbounded.map(|state| &state.place), &|lines| lines.join(", "))
    {
        "" if report.state.is_empty() => return None,
        "" => "is bounded".to_string(),
        lines => format!("has no bound in {lines}"),
    };
    let bytes: Option<f64> = report.state.iter().map(|state| Some(state.month_bytes? as f64)).sum();
    let size = bytes
        .map(|bytes| format!("; {} in 30 days of {}", quantity(bytes, Unit::Bytes), report.load));
    Some(growth + &size.unwrap_or_default())
}

fn details(report: &CheckReport, terminal: Terminal) -> String {
    let heading = |text: &str| format!("\n{}", terminal.heading(text));
    let mut out = String::new();
    if !report.state.is_empty() {
        out +=
            &(heading(&format!("State, estimated for {}", report.load)) + &state(report, terminal));
    }
    out += &heading("Tried");
    let mut previous = "";
    for (label, text) in &report.notes {
        let is_repeated = previous == *label;
        previous = label;
        out += &labelled(if is_repeated { "" } else { label }, &printable(text), 2, 14, terminal);
    }
    out
}

pub(super) fn hazard(script: &str, finding: &ReportedHazard, terminal: Terminal) -> String {
    let script = finding.file.as_deref().unwrap_or(script);
    let line = finding.line.map_or(String::new(), |line| format!(":{line}"));
    let view = finding.view.as_ref().map_or(String::new(), |view| format!(", in the view {view}"));
    let operator = finding.operator.filter(|_| terminal.is_verbose());
    let operator = operator.map_or(String::new(), |name| format!(" (operator: {name})"));
    let confirmation = match finding.confirmed {
        Some(true) => " Confirmed on Flink.",
        Some(false) => {
            " Shown only on the built-in engine: there is no reference for Flink's rows."
        }
        None => "",
    };
    let cause = format!("{script}{line}{view}: {}{operator}.{confirmation}", finding.cause);
    let mut out = terminal.paragraph(&cause) + "\n";
    if finding.case.is_null() {
        return out + &terminal.paragraph(&finding.remedy_sentence);
    }
    let width = finding.input.iter().map(|(table, _)| columns(table)).max().unwrap_or(0);
    // Records are not wrapped, so that they can be copied.
    for (table, text) in &finding.input {
        out += &match table.is_empty() {
            true => format!("  {}\n", terminal.styled(Style::Dim, &format!("... {text}"))),
            false => format!("  {table:width$}  {}\n", printable(text)),
        };
    }
    let names = [""].into_iter().chain(finding.columns.iter().map(String::as_str));
    let mut table = Table::default().texts(&Vec::from_iter(names));
    let mut add = |label: &str, style, mut cells: Vec<String>| {
        cells.resize(finding.columns.len(), String::new());
        let cells = cells.iter().map(|cell| (printable(cell), Style::Plain));
        table.styled_row([(label.to_string(), style)].into_iter().chain(cells));
    };
    let limit = if terminal.is_verbose() { usize::MAX } else { SHOWN_ROWS };
    let nothing = if finding.correct.is_empty() { "(no row)" } else { "(no more)" };
    for (label, style, rows, is_always_shown) in [
        ("correct", Style::Dim, &finding.correct, false),
        ("expected", Style::Green, &finding.expected, true),
        ("actual", Style::Red, &finding.actual, !finding.fails),
        ("retracted", Style::Red, &finding.unmatched, false),
    ] {
        rows.iter().take(limit).for_each(|row| add(label, style, row.clone()));
        match rows.len() {
            0 if is_always_shown => add(label, style, vec![nothing.into()]),
            total if total <= limit => {}
            total => add(label, style, vec![format!("({} more)", total - limit)]),
        }
    }
    let remedy = terminal.paragraph(&finding.remedy_sentence);
    format!("{out}\n{}\n{remedy}", table.render(2, terminal))
}

fn state(report: &CheckReport, terminal: Terminal) -> String {
    let mut table = Table::default()
        .numbers(&["line"])
        .texts(&["operator"])
        .numbers(&[&format!("{STATE_SAMPLE} records"), "1 day", "30 days"])
        .texts(&["growth"]);
    for state in &report.state {
        let [sample, day, month] = [state.sample_bytes, state.day_bytes, state.month_bytes]
            .map(|size| size.map_or("unknown".into(), |bytes| quantity(bytes as f64, Unit::Bytes)));
        let line = format!("{}{}", state.line, state.place.of_file());
        table.row([line, state.operator.into(), sample, day, month, state.growth.clone()]);
    }
    table.render(2, terminal)
}

/// Returns one test case for the script, and one for each hazard. An allowed one is skipped.
pub(super) fn junit(report: &CheckReport) -> String {
    let mut cases =
        vec![junit_case("check", report.exit, &report.summary, report.warnings.join("\n"))];
    for finding in &report.findings {
        let name = format!("{} in {}", finding.hazard, finding.sink);
        let exit = if finding.allowed { ExitStatus::CouldNotJudge } else { ExitStatus::Broken };
        let text = hazard(&report.script, finding, Terminal::NONE);
        cases.push(junit_case(&name, exit, &finding.cause, text));
    }
    junit_xml(&report.script, cases)
}

pub(super) fn json(report: &CheckReport) -> String {
    let hazards = report.findings.iter().map(|finding| HazardJson {
        name: finding.hazard,
        sink: &finding.sink,
        file: finding.file.clone(),
        line: finding.line,
        cause: &finding.cause,
        remedy: &finding.remedy,
        allowed: finding.allowed,
    });
    let result = ResultJson {
        verdict: report.verdict,
        passed: report.exit == ExitStatus::Holds,
        summary: report.summary.clone(),
        report: page(report, Terminal::NONE.short()),
        warnings: [report.warnings.clone(), warnings_among(&report.brief)].concat(),
        hazards: hazards.collect(),
        ..ResultJson::default()
    };
    result.document(report)
}

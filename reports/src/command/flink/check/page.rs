//! Renders the results of `check` as text and as JSON.

use stormglass_flink::hazard_search::STATE_SAMPLE;
use stormglass_flink_rules::HazardKind;
use stormglass_format::allowance::Allowance;
use stormglass_runner::verdict::Verdict;
use stormglass_studies::sweep::grid::Unit;

use super::report::{CheckReport, ReportedHazard};
use crate::page::{Style, Table, Terminal, columns, printable};
use crate::plot::quantity;
use crate::report::json::{HazardJson, ResultJson};
use crate::report::{CiFinding, Page, PagePart, Urgency};
use crate::summary::script_notes::{self, lines_text};

/// Maximum number of wrong rows in a short report.
const SHOWN_ROWS: usize = 3;

pub(super) fn page(report: &CheckReport, terminal: Terminal) -> Page {
    let mut page = Page::new(report.decision, report.verdict, &report.summary);
    if page.verdict == Verdict::Passed && !report.warnings.is_empty() {
        page.style = Style::Yellow;
    }
    page.lead.each("assumed", &report.assumed);
    // The ids of the open findings that `--allow` can accept.
    let mut ids = Vec::new();
    for finding in &report.findings {
        let mut part = PagePart::new(Urgency::Accepted);
        if !finding.allowed {
            part = hazard(&report.script, finding, terminal);
            let id = finding.id.as_str();
            if HazardKind::of_id(id).is_some() || Allowance::parse(id).is_some() {
                ids.push(id);
            }
        }
        let (name, message) =
            (format!("{} in {}", finding.hazard, finding.sink), finding.cause.clone());
        part.finding = Some(CiFinding { name, message, ..CiFinding::default() });
        page.add(part);
    }
    for run in &report.failed_runs {
        let message =
            Vec::from_iter(run.findings.iter().map(|finding| finding.text.as_str())).join("; ");
        let finding =
            CiFinding { name: format!("run of {}", run.job), message, ..CiFinding::default() };
        let mut part = run.part.clone();
        part.finding = Some(finding);
        page.add(part);
    }
    if !ids.is_empty() {
        let text = format!("with --allow {}, if this cannot happen to your job", ids.join(","));
        page.line(Urgency::Failure, "accept", text);
    }
    report.warnings.iter().for_each(|text| page.line(Urgency::Warning, "warning", text));
    page.line(Urgency::Note, "state", state_sentence(report).unwrap_or_default());
    script_notes::add(&mut page, &report.brief);
    if terminal.is_verbose() {
        page.extend([state(report), PagePart::of_lines("Tried", report.notes.clone())]);
    }
    page
}

/// Says where state has no bound, and estimates its total size if all parts are known.
fn state_sentence(report: &CheckReport) -> Option<String> {
    let unbounded = report.state.iter().filter(|state| !state.bounded);
    let growth = match &*lines_text(unbounded.map(|state| &state.place), &|lines| lines.join(", "))
    {
        "" if report.state.is_empty() => return None,
        "" => "is bounded".to_string(),
        lines => format!("is unbounded in {lines}"),
    };
    let bytes: Option<f64> = report.state.iter().map(|state| Some(state.month_bytes? as f64)).sum();
    let size = bytes.map(|bytes| {
        format!("; {} after 30 days of {}", quantity(bytes, Unit::Bytes), report.load)
    });
    Some(growth + &size.unwrap_or_default())
}

/// Renders one finding: its cause, the smallest input, the wrong rows and the remedy.
pub(super) fn hazard(script: &str, finding: &ReportedHazard, terminal: Terminal) -> PagePart {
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
    let mut part = PagePart::new(Urgency::Failure);
    part.title =
        format!("{} {}", if finding.is_defect { "Defect" } else { "Hazard" }, finding.title());
    part.paragraph(&format!("{script}{line}{view}: {}{operator}.{confirmation}", finding.cause));
    part.gap();
    if !finding.case.is_null() {
        let width = finding.input.iter().map(|(table, _)| columns(table)).max().unwrap_or(0);
        for (table, text) in &finding.input {
            part.verbatim(match table.is_empty() {
                true => format!("  {}\n", terminal.styled(Style::Dim, &format!("... {text}"))),
                false => format!("  {table:width$}  {}\n", printable(text)),
            });
        }
        part.gap();
        part.lines(finding.rows.lines(if terminal.is_verbose() { usize::MAX } else { SHOWN_ROWS }));
        part.gap();
    }
    part.paragraph(&finding.remedy_sentence);
    part
}

/// Renders the table of estimated state sizes, one row per operator.
fn state(report: &CheckReport) -> PagePart {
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
    PagePart::of_table(format!("State, estimated for {}", report.load), table)
}

pub(super) fn json(report: &CheckReport) -> String {
    let hazards = report.findings.iter().map(|finding| HazardJson {
        name: finding.hazard,
        sink: &finding.sink,
        file: finding.file.clone(),
        line: finding.line,
        cause: finding.cause.clone(),
        remedy: finding.remedy.clone(),
        allowed: finding.allowed,
    });
    let result = ResultJson::new(&page(report, Terminal::NONE.short()), None);
    ResultJson { hazards: hazards.collect(), ..result }.document(report)
}

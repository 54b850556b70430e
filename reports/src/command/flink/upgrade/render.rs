//! The report on an upgrade as a page, and as JUnit XML.

use quick_junit::{Report, TestCase, TestSuite};
use stormglass_flink::upgrade::{SinkDifference, StateEffect};

use super::report::{StartReport, StateReport, UpgradeReport};
use crate::command::result::{ExitStatus, junit_status};
use crate::page::{Align, Style, Table, Terminal, columns, labelled, printable, wrap};
use crate::text::words::plural;

fn states(reports: &[StateReport], terminal: Terminal) -> String {
    let name = |state: &StateReport| format!("{}, line {}", printable(&state.operator), state.line);
    let width = reports.iter().map(|state| columns(&name(state))).max().unwrap_or(0);
    let (left, mut out) = (width + 14, String::new());
    for state in reports {
        for effect in &state.effects {
            let style = match effect.kind {
                _ if effect.harmful => Style::Red,
                StateEffect::Kept => Style::Green,
                _ => Style::Yellow,
            };
            let label = terminal.styled(style, &format!("{:8}", effect.effect));
            let why = wrap(&printable(&effect.why), terminal.width().saturating_sub(left).max(24));
            let why = why.join(&format!("\n{:left$}", ""));
            out += format!("  {label}  {:width$}  {why}", name(state)).trim_end();
            out.push('\n');
        }
    }
    out
}

fn rows(difference: &SinkDifference, terminal: Terminal) -> String {
    let SinkDifference { sink, is_final_table, columns, unexpected, missing } = difference;
    let sink = if *is_final_table { format!("{sink} in the end") } else { sink.clone() };
    let names = [sink.as_str(), ""].into_iter().chain(columns.iter().map(String::as_str));
    let mut table = Table::new(&names.map(|name| (name, Align::Left)).collect::<Vec<_>>());
    for (label, sample) in [("unexpected", unexpected), ("missing", missing)] {
        let mut label = format!("{} {label}", sample.count); // Only in the first row.
        for row in &sample.first {
            let cells = row.iter().map(|cell| printable(cell));
            table.row([std::mem::take(&mut label)].into_iter().chain(cells));
        }
    }
    table.render(2, terminal)
}

fn start(start: &StartReport, terminal: Terminal) -> String {
    let style = match start.exit {
        ExitStatus::Holds => Style::Green,
        ExitStatus::Broken => Style::Red,
        _ => Style::Yellow,
    };
    let sentence =
        wrap(&printable(&start.sentence), terminal.width().saturating_sub(12)).join("\n  ");
    let mut out = format!("{}: {sentence}\n", terminal.styled(style, start.verdict));
    out += &states(&start.states, terminal);
    out.extend(start.sinks.iter().map(|sink| format!("\n{}", rows(sink, terminal))));
    out
}

pub(super) fn page(report: &UpgradeReport, terminal: Terminal) -> String {
    let heading = |text: &str| format!("\n{}\n", terminal.styled(Style::Bold, text));
    let mut out = start(&report.starts[0], terminal);
    if let Some(other) = report.starts.get(1) {
        let with = if other.ignore_unclaimed_state { "With" } else { "Without" };
        out += &heading(&format!("{with} ignore-unclaimed-state"));
        out += &start(other, terminal);
        out += &heading("Operators (an id follows from position and [chain])");
        for (label, chains) in ["old", "new"].iter().zip(&report.chains) {
            let chains: Vec<_> =
                chains.iter().map(|chain| format!("[{}]", chain.join(" > "))).collect();
            out += &labelled(label, &chains.join(" "), 2, 5, terminal);
        }
    }
    if !report.chains[0].is_empty() {
        out += &heading("Notes");
        out += &terminal.paragraph(&format!(
            "By the rules of Flink 2.3, with {} before the stop and {} after it.",
            plural(report.records_before as u64, "record"),
            report.records_after
        ));
    }
    out.extend(report.notes.iter().map(|note| terminal.paragraph(&printable(note))));
    out
}

/// Renders one test case, whose description is the page.
pub(super) fn junit(report: &UpgradeReport) -> String {
    let start = &report.starts[0];
    let mut status = junit_status(start.exit);
    status.set_type(start.verdict).set_message(&start.sentence);
    status.set_description(page(report, Terminal::NONE));
    let mut case = TestCase::new(format!("upgrade from {}", report.old), status);
    case.set_classname(&report.new);
    let mut suite = TestSuite::new(&report.new);
    suite.add_test_case(case);
    Report::unnamed().add_test_suite(suite).to_string().expect("writing to memory cannot fail")
}

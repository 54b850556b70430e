//! Output of a finished campaign: its page or JSON, the JUnit file and the exit status.

use std::path::Path;

use super::args::ReportArgs;
use super::junit;
use super::subject::{ReportedFailure, SubjectResults};
use super::summary::{CampaignSummary, scenario_table};
use super::tally::FailureGroup;
use crate::exit::CommandResult;
use crate::html::document::{Document, Section, TableCell, TableRow, class};
use crate::output;
use crate::text::page::{Align, Style, Terminal};

/// Formats the results as text or JSON, and writes the JUnit file and the pages of the `folder`.
pub(super) fn report(
    all: &[SubjectResults],
    args: &ReportArgs,
    stop_reason: Option<String>,
    folder: Option<&Path>,
) -> CommandResult {
    let tallies = all.iter().map(|results| &results.tally).collect();
    let summary = CampaignSummary { tallies, stop_reason, max_unjudged: args.max_unjudged };
    let page = |has_coverage: bool, terminal| {
        let coverage = if has_coverage { summary.coverage(terminal) } else { String::new() };
        summary.text(terminal) + &coverage + &failures(all, terminal)
    };
    let terminal = Terminal::of_stdout();
    let text = match args.json {
        true => output::to_json(&Vec::from_iter(all.iter().map(SubjectResults::json))),
        false => page(args.coverage || terminal.is_verbose(), terminal),
    };
    let mut result = CommandResult::new(text, summary.verdict().0);
    if let Some(path) = &args.junit {
        let suite = |results: &SubjectResults| {
            junit::suite(&results.tally, results.time, &results.failures)
        };
        result.write_file(path, &junit::xml(all.iter().map(suite)));
    }
    if let Some(folder) = folder {
        let report = page(true, Terminal::NONE);
        result.write_file(&folder.join("report.txt"), &report);
        result.write_file(&folder.join("index.html"), &html(all, &summary, &report));
    }
    result
}

/// Renders the smallest run of each kind of failure, once for all scenarios.
fn failures(all: &[SubjectResults], terminal: Terminal) -> String {
    let (mut out, mut reported) = (String::new(), Vec::<(String, &str)>::new());
    for SubjectResults { tally, failures, .. } in all {
        for failure in failures {
            let (name, runs) = (failure.name(), failure.format_runs(tally));
            let heading = format!("{}: {name}, in {runs}", tally.scenario);
            let body = match reported.iter().find(|(other, _)| *other == name) {
                Some((_, first)) => format!("{heading}, as in {first}\n"),
                None => failure_section(&heading, failure, terminal),
            };
            let label = terminal.styled(Style::Dim, "replay");
            out += &format!("\n{body}  {label}      {}\n", failure.replay);
            reported.push((name, &tally.scenario));
        }
    }
    out
}

fn failure_section(heading: &str, failure: &ReportedFailure, terminal: Terminal) -> String {
    let FailureGroup { signature, seed, sentence, .. } = &failure.group;
    let body = match &failure.run {
        Some(run) => run.text(&failure.replay, terminal),
        None => {
            let broken = terminal.styled(Style::Red, &format!("Broken: {}", signature.invariant));
            format!("{broken}\n{}", terminal.paragraph(sentence))
        }
    };
    format!("{}\n{body}", terminal.styled(Style::Bold, &format!("{heading}, e.g. seed {seed}")))
}

/// Renders the campaign for a browser, with links to the pages of its failures, and its `report`.
fn html(all: &[SubjectResults], summary: &CampaignSummary<'_>, report: &str) -> String {
    let (name, style, headline) = summary.headline();
    let failures = all.iter().flat_map(|results| {
        results.failures.iter().map(|failure| {
            let FailureGroup { seed, sentence, .. } = &failure.group;
            let link = failure.page.clone().unwrap_or_default();
            let cells = vec![
                TableCell { link, ..TableCell::new(failure.name(), "") },
                TableCell::new(&results.tally.scenario, ""),
                TableCell::new(failure.format_runs(&results.tally), ""),
                TableCell::new(format!("seed {seed}: {sentence}"), "prose"),
            ];
            TableRow { cells, data: Vec::new() }
        })
    });
    let columns = ["failure", "scenario", "runs", "example"].map(|name| (name, Align::Left));
    let document = Document {
        title: "Campaign".to_string(),
        verdict: Some((name.to_string(), class(style))),
        headline: headline.replace('\n', "; "),
        sections: vec![
            Section::new("failures", "Failures", "each links to its smallest run")
                .with_rows(&columns, failures),
            Section::new("scenarios", "Scenarios", "")
                .with_table(&scenario_table(&summary.tallies)),
            Section::new("report", "Report", "").with_text(report),
        ],
        ..Document::default()
    };
    document.html()
}

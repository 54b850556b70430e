//! Output of a finished campaign: the text or JSON report, the JUnit and HTML files, and the exit
//! status.

use std::path::Path;

use super::args::ReportArgs;
use super::results::JobResults;
use super::summary::{CampaignSummary, scenario_table};
use super::tally::FailureGroup;
use crate::exit::CommandResult;
use crate::html::document::{Document, Section, TableCell, TableRow};
use crate::output;
use crate::report::{CiFinding, Page, PagePart, Urgency, ci};
use crate::text::page::{Align, Terminal};

/// Formats the results as text or JSON. Also writes the requested JUnit and HTML files, and the
/// reports in the run `folder`.
pub(super) fn report(
    all_results: &[JobResults],
    args: &ReportArgs,
    stop_reason: Option<String>,
    folder: Option<&Path>,
) -> CommandResult {
    let tallies = all_results.iter().map(|results| &results.tally).collect();
    let summary = CampaignSummary { tallies, stop_reason, max_inconclusive: args.max_inconclusive };
    let page = |has_coverage: bool, terminal| {
        let mut page = summary.page();
        add_failures(&mut page, all_results, terminal);
        if has_coverage {
            summary.add_coverage(&mut page, terminal);
        }
        page.text(terminal)
    };
    let terminal = Terminal::of_stdout();
    let text = match args.json {
        true => output::to_json(&Vec::from_iter(all_results.iter().map(JobResults::json))),
        false => page(args.coverage || terminal.is_verbose(), terminal),
    };
    let mut result = CommandResult::new(text, summary.verdict().0);
    if let Some(path) = &args.junit {
        let suites = all_results.iter().map(|results| {
            let name = &results.tally.scenario;
            scenario_page(results, args).junit_suite(name, name, Some(results.time))
        });
        result.write_file(path, &ci::junit(suites));
    }
    if let Some(folder) = folder {
        let report = page(true, Terminal::NONE);
        result.write_file(&folder.join("report.txt"), &report);
        result.write_file(&folder.join("index.html"), &html(all_results, &summary, &report, true));
    }
    if let Some(path) = &args.html {
        result.write_file(path, &html(all_results, &summary, &page(true, Terminal::NONE), false));
    }
    result
}

/// Returns the CI report of one scenario. Missing seeds or a coverage gap become a test case that
/// does not pass.
fn scenario_page(results: &JobResults, args: &ReportArgs) -> Page {
    let (tally, max_inconclusive) = (&results.tally, args.max_inconclusive);
    let mut page =
        CampaignSummary { tallies: vec![tally], stop_reason: None, max_inconclusive }.page();
    add_failures(&mut page, std::slice::from_ref(results), Terminal::NONE);
    let (urgency, name, message) = match tally.gap() {
        _ if !tally.missing.is_empty() => {
            (Urgency::Error, "all shards", format!("no results for seeds {}", tally.missing))
        }
        Some((_, gap)) if tally.failed == 0 => (Urgency::Failure, "coverage", gap),
        _ => return page,
    };
    let finding = Some(CiFinding { name: name.into(), message, ..CiFinding::default() });
    page.add(PagePart { finding, ..PagePart::new(urgency) });
    page
}

/// Adds the smallest run of each kind of failure, once for all scenarios.
fn add_failures(page: &mut Page, all_results: &[JobResults], terminal: Terminal) {
    // The name of each failure shown so far, with the scenario in which it occurred.
    let mut reported = Vec::<(String, &str)>::new();
    for JobResults { tally, failures, .. } in all_results {
        for failure in failures {
            let FailureGroup { signature, seed, sentence, .. } = &failure.group;
            let (name, mut part) = (failure.name(), PagePart::new(Urgency::Failure));
            part.title = format!("{}: {name}, in {}", tally.scenario, failure.format_runs(tally));
            if let Some((_, first)) = reported.iter().find(|(other, _)| *other == name) {
                part.title += &format!(", same failure as in {first}");
            } else {
                part.title += &format!(", e.g. seed {seed}");
                match &failure.run {
                    Some(run) => part.verbatim(run.failure_text(&failure.replay, terminal)),
                    None => part.paragraph(sentence),
                }
            }
            part.command("replay", &failure.replay);
            reported.push((name.clone(), &tally.scenario));
            let (rule, message) = (Some(signature.invariant.clone()), sentence.clone());
            part.finding = Some(CiFinding { name, rule, message, place: None });
            page.add(part);
        }
    }
}

/// Renders the campaign as HTML, including the text `report`. With `has_links`, which only works
/// inside the run folder, each failure links to its own HTML report.
fn html(
    all_results: &[JobResults],
    summary: &CampaignSummary<'_>,
    report: &str,
    has_links: bool,
) -> String {
    let failures = all_results.iter().flat_map(|results| {
        results.failures.iter().map(move |failure| {
            let FailureGroup { seed, sentence, .. } = &failure.group;
            let link = failure.page.clone().filter(|_| has_links).unwrap_or_default();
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
    let sections = vec![
        Section::new(
            "failures",
            "Failures",
            if has_links { "each links to its smallest run" } else { "" },
        )
        .with_rows(&columns, failures),
        Section::new("scenarios", "Scenarios", "").with_table(&scenario_table(&summary.tallies)),
        Section::new("report", "Report", "").with_text(report),
    ];
    let lead = summary.stop_reason.clone().unwrap_or_default();
    Document::new("Campaign".into(), summary.page(), lead, sections).html()
}

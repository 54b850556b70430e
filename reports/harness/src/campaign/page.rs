//! Output of a finished campaign: the text or JSON report, the JUnit and HTML files, and the exit
//! status.

use std::path::Path;
use std::time::Duration;

use super::args::ReportArgs;
use super::html;
use super::limits::INTERRUPTED;
use super::results::JobResults;
use super::summary::CampaignSummary;
use super::tally::FailureGroup;
use crate::exit::CommandResult;
use crate::output;
use crate::report::{CiFinding, Page, PagePart, Urgency, ci};
use crate::text::page::Terminal;
use stormglass_runner::verdict::Verdict;

/// Formats the results as text or JSON. Also writes the requested JUnit and HTML files, and the
/// reports in the run `folder`.
pub(super) fn report(
    all_results: &[JobResults],
    args: &ReportArgs,
    stop_reason: Option<String>,
    folder: Option<&Path>,
) -> CommandResult {
    let whole = CampaignSummary { stop_reason, is_detailed: true, ..summary(all_results, args) };
    let page = |is_detailed: bool, terminal| {
        let mut page = CampaignSummary { is_detailed, ..whole.clone() }.page();
        add_failures(&mut page, all_results, terminal);
        if is_detailed {
            whole.add_coverage(&mut page, terminal);
        }
        page.text(terminal)
    };
    let terminal = Terminal::of_stdout();
    let text = match args.json {
        true => output::to_json(&Vec::from_iter(all_results.chunks(1).map(|results| {
            let (mut json, summary) = (results[0].json(), summary(results, args));
            json["verdict"] = summary.page().verdict.name().into();
            json["untested"] = summary.untested().gaps.into();
            json
        }))),
        false => page(args.coverage || terminal.is_verbose(), terminal),
    };
    let mut result = CommandResult::new(text, whole.page().verdict);
    if let Some(path) = &args.junit {
        let suites = all_results.chunks(1).map(|results| {
            let (mut page, tally) = (summary(results, args).page(), &results[0].tally);
            add_failures(&mut page, results, Terminal::NONE);
            if let Some(why) = whole.stop_reason.clone().filter(|why| why == INTERRUPTED) {
                page.escalate(Verdict::Inconclusive, "inconclusive", why);
            }
            let time = Duration::from_millis(tally.wall_ms);
            let job = results[0].cases.reference.id.in_project();
            page.junit_suite(&job, &job, Some(time))
        });
        result.write_file(path, &ci::junit(suites));
    }
    if let Some(folder) = folder {
        result.write_file(&folder.join("report.txt"), &page(true, Terminal::NONE));
    }
    for path in folder.map(|folder| folder.join("index.html")).iter().chain(&args.html) {
        result.write_file(path, &html::page(all_results, &whole, path));
    }
    result
}

fn summary<'a>(all_results: &'a [JobResults], args: &ReportArgs) -> CampaignSummary<'a> {
    CampaignSummary {
        tallies: all_results.iter().map(|results| &results.tally).collect(),
        max_inconclusive: args.max_inconclusive,
        policy: args.policy.clone(),
        ..CampaignSummary::default()
    }
}

/// Adds the smallest run of each new failure, once for all scenarios, and a line for each ongoing
/// one.
fn add_failures(page: &mut Page, all_results: &[JobResults], terminal: Terminal) {
    // The name of each failure shown so far, with the scenario in which it occurred.
    let mut reported = Vec::<(String, &str)>::new();
    for JobResults { tally, failures, .. } in all_results {
        for failure in failures {
            let FailureGroup { signature, seed, sentence, .. } = &failure.group;
            let (job, runs) = (&tally.scenario, failure.format_runs(tally));
            let name = format!("{signature}{}", failure.faults());
            let mut part = PagePart::new(Urgency::Failure);
            if !tally.is_new(&failure.group) {
                part.urgency = Urgency::Accepted;
                part.line(failure.status(), format!("{job}: {}, in {runs}", signature.id()));
            } else if let Some((_, first)) = reported.iter().find(|(other, _)| *other == name) {
                part.title = format!("{job}: {name}, in {runs}, same failure as in {first}");
            } else {
                let status = if tally.known.is_empty() { "" } else { "new in " };
                part.title = format!("{status}{job}: {name}, in {runs}, e.g. seed {seed}");
                match &failure.run {
                    Some(run) => part.verbatim(run.failure_text(&failure.replay, terminal)),
                    None => part.paragraph(sentence),
                }
                reported.push((name, job));
            }
            part.command("replay", &failure.replay);
            let (rule, message) = (Some(signature.invariant.clone()), sentence.clone());
            part.finding = Some(CiFinding { name: signature.id(), rule, message, place: None });
            page.add(part);
        }
    }
}

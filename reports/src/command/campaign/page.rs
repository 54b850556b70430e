//! Text output of a campaign: a short summary, each kind of failure, and optionally the coverage.

use std::collections::BTreeMap;

use stormglass_scenarios::outcome::Skipped;
use stormglass_sim::time::Span;
use stormglass_studies::campaign::distribution::RunDistribution;
use stormglass_studies::campaign::tally::{
    FailureGroup, PlantedBugCounts, Tally, UnjudgedGroup, WarningCount,
};

use super::fault_matrix;
use super::results::{ReportedFailure, ScenarioResults};
use crate::command::result::ExitStatus;
use crate::html::document::{Document, Section, TableCell, TableRow, class};
use crate::page::{Align, Style, Table, Terminal, labelled};
use crate::summary::{Report, failure};
use crate::text::words::{self, count, percent, plural};

#[cfg(test)]
mod tests;

/// Width of the label column below a scenario's name.
const LABEL_WIDTH: usize = 14;
/// Width of a bar that represents all runs.
const BAR_WIDTH: u64 = 16;
/// With more scenarios than this, the summary lists only those that do not hold.
const MAX_LISTED_SCENARIOS: usize = 4;
/// Maximum number of reasons for missing verdicts in the summary.
const MAX_REASONS: usize = 3;

pub(super) fn page(
    scenarios: &[ScenarioResults],
    stop_reason: Option<&str>,
    exit: ExitStatus,
    coverage: bool,
    terminal: Terminal,
) -> String {
    let tallies: Vec<&Tally> = scenarios.iter().map(|done| &done.tally).collect();
    let mut out = summary(&tallies, stop_reason, exit, terminal);
    if coverage {
        for tally in tallies {
            out.push('\n');
            out.push_str(&coverage_section(tally, terminal));
        }
    }
    let mut reported: Vec<(String, &str)> = Vec::new();
    for results in scenarios {
        for failure in &results.failures {
            out.push('\n');
            let name = failure.name();
            match reported.iter().find(|(other, _)| *other == name) {
                Some((_, first)) => out.push_str(&format!(
                    "{}, as in {first}\n  {}      {}\n",
                    heading(results, failure),
                    terminal.styled(Style::Dim, "replay"),
                    failure.replay
                )),
                None => out.push_str(&failure_section(results, failure, terminal)),
            }
            reported.push((name, &results.tally.scenario));
        }
    }
    out
}

/// Renders the campaign for a browser, with links to the pages of its failures, and its `report`.
pub(super) fn html(
    scenarios: &[ScenarioResults],
    stop_reason: Option<&str>,
    exit: ExitStatus,
    report: &str,
) -> String {
    let tallies: Vec<&Tally> = scenarios.iter().map(|done| &done.tally).collect();
    let (style, name, headline) = verdict(&tallies, stop_reason, exit);
    let failures = scenarios.iter().flat_map(|results| {
        results.failures.iter().map(|failure| {
            let cells = vec![
                TableCell {
                    link: failure.page.clone().unwrap_or_default(),
                    ..TableCell::new(failure.name(), "")
                },
                TableCell::new(&results.tally.scenario, ""),
                TableCell::new(failure.format_runs(&results.tally), ""),
                TableCell::new(
                    format!("seed {}: {}", failure.group.seed, failure.group.sentence),
                    "prose",
                ),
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
            Section::new("scenarios", "Scenarios", "").with_table(&scenario_table(&tallies)),
            Section::new("report", "Report", "").with_text(report),
        ],
        ..Document::default()
    };
    document.html()
}

/// Renders the verdict, the table of scenarios, planted bugs, warnings, and the reasons why runs
/// were not judged.
fn summary(
    tallies: &[&Tally],
    stop_reason: Option<&str>,
    exit: ExitStatus,
    terminal: Terminal,
) -> String {
    let (style, name, text) = verdict(tallies, stop_reason, exit);
    let mut out = format!("{}: {text}\n", terminal.styled(style, name));
    let all_hold = |tally: &&&Tally| tally.holds == tally.runs && tally.runs > 0;
    let shown: Vec<&Tally> = match tallies.len() > MAX_LISTED_SCENARIOS {
        true => tallies.iter().filter(|tally| !all_hold(tally)).copied().collect(),
        false => tallies.to_vec(),
    };
    if !shown.is_empty() {
        out.push('\n');
        out.push_str(&scenario_table(&shown).render(0, terminal));
    }
    let mut planted: BTreeMap<&str, PlantedBugCounts> = BTreeMap::new();
    for (name, counts) in tallies.iter().flat_map(|tally| &tally.planted) {
        let all = planted.entry(name).or_default();
        all.reached += counts.reached;
        all.caught += counts.caught;
    }
    let runs = tallies.iter().map(|tally| tally.runs).sum();
    for (name, PlantedBugCounts { reached, caught }) in planted {
        let seen = match (reached, caught) {
            (0, _) => {
                format!("never reached in {}; `list --bugs` names a scenario", plural(runs, "run"))
            }
            (_, 0) => format!("reached in {reached} of {}, caught in none", plural(runs, "run")),
            _ => format!("reached in {reached} of {}, caught in {caught}", plural(runs, "run")),
        };
        out.push_str(&format!("planted {name}: {seen}\n"));
    }
    for tally in tallies.iter().filter(|_| tallies.len() <= MAX_LISTED_SCENARIOS) {
        for WarningCount { seeds, first_seed, sentence } in tally.warnings.values() {
            let runs = plural(*seeds, "run");
            let text = format!("{runs} of {}, first seed {first_seed}: {sentence}", tally.scenario);
            out.push_str(&labelled("warning", &text, 0, LABEL_WIDTH, terminal));
        }
    }
    let reasons = || tallies.iter().flat_map(|t| t.unjudged.iter().map(move |doubt| (t, doubt)));
    for (tally, reason) in reasons().take(MAX_REASONS) {
        let UnjudgedGroup { seeds, first_seed, why, .. } = reason;
        let runs = plural(*seeds, "run");
        let text = format!("{runs} of {}, first seed {first_seed}: {why}", tally.scenario);
        out.push_str(&labelled("not judged", &text, 0, LABEL_WIDTH, terminal));
    }
    match reasons().count() {
        all if all > MAX_REASONS => {
            out.push_str(&format!("{} more reasons: --coverage\n", all - MAX_REASONS));
        }
        _ => {}
    }
    out
}

/// Returns the overall verdict with one line of text, and a second if the campaign stopped early.
fn verdict(
    tallies: &[&Tally],
    stop_reason: Option<&str>,
    exit: ExitStatus,
) -> (Style, &'static str, String) {
    let sum = |count: &dyn Fn(&Tally) -> u64| tallies.iter().map(|tally| count(tally)).sum::<u64>();
    let (runs, broken) = (sum(&|tally| tally.runs), sum(&|tally| tally.broken));
    let unjudged = sum(&|tally| tally.could_not_judge);
    let scope = match tallies {
        [only] => format!("{} of {}", plural(runs, "run"), only.scenario),
        many => format!("{} of {} scenarios", plural(runs, "run"), many.len()),
    };
    let faults = percent(sum(&|tally| tally.disturbed), runs);
    let missing = tallies.iter().find(|tally| !tally.missing.is_empty());
    let mut failures = tallies.iter().flat_map(|tally| &tally.failures).peekable();
    let is_hazard = failures.peek().is_some()
        && failures.all(|failure| failure.signature.invariant == "hazard");
    let failure = if is_hazard { "hazard" } else { "broken" };
    let warned = |is_counted: &dyn Fn(&str) -> bool| -> u64 {
        let warnings = tallies.iter().flat_map(|tally| &tally.warnings);
        warnings.filter(|(name, _)| is_counted(name)).map(|(_, warning)| warning.seeds).sum()
    };
    let allowed = warned(&|name| name == "hazard-allowed");
    let uncompared = warned(&|name| Skipped::NAMES.contains(&name)) - allowed;
    let (style, name, text) = match (exit, missing) {
        (ExitStatus::Broken, _) => (Style::Red, failure, format!("{} of {scope}", count(broken))),
        (ExitStatus::Holds, _) => {
            let caveats = [
                (uncompared, "with a result that was not compared"),
                (allowed, "with an allowed hazard"),
                (unjudged, "not judged, within --max-unjudged"),
            ];
            let caveats = caveats.iter().filter(|(runs, _)| *runs > 0);
            let others: String =
                caveats.map(|(runs, text)| format!("; {} {text}", count(*runs))).collect();
            (Style::Green, "holds", format!("{scope}, {faults} of them with faults{others}"))
        }
        (_, Some(Tally { scenario, missing, .. })) => {
            (Style::Yellow, "not judged", format!("{scenario} has no result of seeds {missing}"))
        }
        _ if runs == 0 => (Style::Yellow, "not judged", "nothing ran".to_string()),
        _ => (Style::Yellow, "not judged", format!("{} of {scope}", count(unjudged))),
    };
    let requested = sum(&|tally| tally.wanted);
    let stopped = stop_reason.map_or(String::new(), |why| {
        format!("\n{} of {}, {why}", count(runs), plural(requested, "seed"))
    });
    (style, name, text + &stopped)
}

/// Renders a table with one row per scenario.
fn scenario_table(tallies: &[&Tally]) -> Table {
    let mut table = Table::new(&[
        ("scenario", Align::Left),
        ("runs", Align::Right),
        ("holds", Align::Right),
        ("broken", Align::Right),
        ("not judged", Align::Right),
        ("with faults", Align::Right),
        ("faults per run (median)", Align::Right),
    ]);
    for tally in tallies {
        let style = |n: u64, style| if n > 0 { style } else { Style::Plain };
        let median = tally.effective_faults.median();
        table.styled_row([
            (tally.scenario.clone(), Style::Plain),
            (count(tally.runs), Style::Plain),
            (count(tally.holds), style(tally.holds, Style::Green)),
            (count(tally.broken), style(tally.broken, Style::Red)),
            (count(tally.could_not_judge), style(tally.could_not_judge, Style::Yellow)),
            (percent(tally.disturbed, tally.runs), Style::Plain),
            (median.map_or("-".to_string(), count), Style::Plain),
        ]);
    }
    table
}

/// Renders the coverage of a scenario: the injected faults and the observed effects.
fn coverage_section(tally: &Tally, terminal: Terminal) -> String {
    let mut out =
        format!("{}, seeds {}\n", terminal.styled(Style::Bold, &tally.scenario), tally.seeds);
    let mut line = |label: &str, text: Option<String>| {
        if let Some(text) = text {
            out.push_str(&labelled(label, &text, 2, LABEL_WIDTH, terminal));
        }
    };
    line("coordinators", coordinator_counts(&tally.coordinators));
    if !tally.faults.is_empty() {
        line("faults", per_run(&tally.effective_faults, " effective", count));
    }
    let time = |nanos| words::span(Span::nanos(nanos));
    if tally.leader_changes.max() > Some(0) {
        line("leaders", per_run(&tally.leader_changes, " changes", count));
        line("leaderless", per_run(&tally.leaderless_ns, "", time));
    }
    if tally.asked > 0 {
        let (answered, asked) = (count(tally.answered), plural(tally.asked, "client operation"));
        line("metadata", Some(format!("{answered} of {asked} completed")));
    }
    if tally.suspicions > 0 {
        let wrong = percent(tally.wrong_suspicions, tally.suspicions);
        let all = plural(tally.suspicions, "worker");
        let text = format!("{all}, {} false positives ({wrong})", count(tally.wrong_suspicions));
        line("suspected", Some(text));
        line(
            "detected",
            per_run(&tally.detection_ns, "", |nanos| format!("after {}", time(nanos))),
        );
    }
    if tally.restored_checkpoints.max() > Some(0) {
        line("aborted", per_run(&tally.aborted_checkpoints, " checkpoints", count));
        line("restored", per_run(&tally.restored_checkpoints, " checkpoints", count));
    }
    for (label, runs) in [("duplicates", tally.with_duplicates), ("losses", tally.with_losses)] {
        let share = percent(runs, tally.runs);
        line(label, (runs > 0).then(|| format!("in {} ({share})", plural(runs, "run"))));
    }
    line("rare events", Some(format_seen_events(tally)));
    line("never seen", Some(format_unseen_events(tally)));
    for UnjudgedGroup { seeds, first_seed, cause, why, proofs, .. } in &tally.unjudged {
        let share = percent(*seeds, tally.runs);
        let runs = format!("{} ({share}), first seed {first_seed}: {why}", plural(*seeds, "run"));
        line(&cause.name().replace('-', " "), Some(runs));
        proofs.iter().for_each(|proof| line("", Some(proof.clone())));
    }
    if !tally.drew.is_empty() {
        out.push('\n');
        out.push_str(&alternatives_table(tally, terminal));
    }
    if !tally.faults.is_empty() {
        out.push('\n');
        out.push_str(&fault_table(tally, terminal));
    }
    if !tally.coverage.is_empty() {
        out.push('\n');
        out.push_str(&fault_matrix::render(&tally.coverage, terminal));
    }
    out
}

/// Formats a distribution, such as `4 checkpoints per run (median; min 2, max 5)`; `None` if there
/// are no runs.
fn per_run(
    values: &RunDistribution,
    suffix: &str,
    format_value: impl Fn(u64) -> String,
) -> Option<String> {
    let [median, min, max] = [values.median()?, values.min()?, values.max()?].map(format_value);
    Some(match min == max {
        true => format!("{median}{suffix} in every run"),
        false => format!("{median}{suffix} per run (median; min {min}, max {max})"),
    })
}

/// Formats the rare events that occurred, each with its number of runs.
fn format_seen_events(tally: &Tally) -> String {
    let seen = tally.rare_events.iter().filter(|(_, runs)| **runs > 0);
    join_or_none(seen.map(|(name, runs)| format!("{name} {}", count(*runs))))
}

/// Formats the reachable rare events that never occurred, and the number of unreachable ones.
fn format_unseen_events(tally: &Tally) -> String {
    let unseen_names = |reachable: bool| {
        let unseen = tally.rare_events.iter().filter(|(_, runs)| **runs == 0);
        let names = unseen.map(|(name, _)| name.as_str());
        names.filter(move |n| tally.within_reach.contains(n) == reachable)
    };
    let names = join_or_none(unseen_names(true).map(str::to_string));
    match unseen_names(false).count() {
        0 => names,
        others => format!("{names}; {others} not applicable to this scenario"),
    }
}

fn join_or_none(texts: impl Iterator<Item = String>) -> String {
    let all = texts.collect::<Vec<_>>().join(", ");
    if all.is_empty() { "none".to_string() } else { all }
}

/// Renders the results for each alternative that the seeds drew.
fn alternatives_table(tally: &Tally, terminal: Terminal) -> String {
    let mut table = Table::new(&[
        ("drawn", Align::Left),
        ("", Align::Left),
        ("runs", Align::Right),
        ("holds", Align::Right),
        ("with faults", Align::Right),
    ]);
    for (name, labels) in &tally.drew {
        for (at, (label, counts)) in labels.iter().enumerate() {
            let style = if counts.holds < counts.runs { Style::Red } else { Style::Plain };
            table.styled_row([
                (if at == 0 { name.clone() } else { String::new() }, Style::Plain),
                (label.clone(), Style::Plain),
                (count(counts.runs), Style::Plain),
                (count(counts.holds), style),
                (percent(counts.disturbed, counts.runs), Style::Plain),
            ]);
        }
    }
    table.render(2, terminal)
}

/// Formats the number of runs for each number of coordinators; `None` if all runs had one
/// coordinator.
fn coordinator_counts(seeds: &BTreeMap<u16, u64>) -> Option<String> {
    let always_one = seeds.keys().all(|coordinators| *coordinators == 1);
    if always_one {
        return None;
    }
    let all: Vec<String> = seeds
        .iter()
        .enumerate()
        .map(|(at, (coordinators, seeds))| match at {
            0 => format!("{coordinators} in {}", plural(*seeds, "run")),
            _ => format!("{coordinators} in {}", count(*seeds)),
        })
        .collect();
    Some(all.join(", "))
}

/// With more kinds of faults than this, their table is omitted.
const MAX_FAULT_KINDS: usize = 60;

/// Renders each kind of fault with the number of runs in which it took effect.
fn fault_table(tally: &Tally, terminal: Terminal) -> String {
    if tally.faults.len() > MAX_FAULT_KINDS {
        let effective = tally.faults.values().filter(|strikes| strikes.effective > 0).count();
        let (all, effective) = (count(tally.faults.len() as u64), count(effective as u64));
        return format!("  {effective} of {all} kinds of faults took effect: see --json\n");
    }
    let mut table = Table::new(&[
        ("kind of fault", Align::Left),
        ("runs", Align::Right),
        ("took effect", Align::Right),
        ("of all", Align::Right),
        ("", Align::Left),
    ]);
    for (kind, counts) in &tally.faults {
        let style = if counts.effective == 0 { Style::Yellow } else { Style::Plain };
        table.styled_row([
            (kind.clone(), Style::Plain),
            (count(counts.planned), Style::Plain),
            (count(counts.effective), style),
            (percent(counts.effective, tally.runs), style),
            (bar(counts.effective, tally.runs), Style::Dim),
        ]);
    }
    table.render(2, terminal)
}

/// Renders a share as a bar, with a resolution of an eighth of a column.
fn bar(part: u64, whole: u64) -> String {
    const EIGHTHS: [&str; 8] = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];
    let eighths = (part * BAR_WIDTH * 8 + whole / 2) / whole.max(1);
    // Anything above zero is visible.
    let eighths = if part > 0 { eighths.max(1) } else { 0 };
    let full = "█".repeat((eighths / 8) as usize);
    full + EIGHTHS[(eighths % 8) as usize]
}

/// Formats the kind of a failure and how often it occurred.
fn heading(results: &ScenarioResults, failure: &ReportedFailure) -> String {
    let runs = failure.format_runs(&results.tally);
    format!("{}: {}, in {runs}", results.tally.scenario, failure.name())
}

/// Renders the report of the smallest run of a kind of failure.
fn failure_section(
    results: &ScenarioResults,
    failure: &ReportedFailure,
    terminal: Terminal,
) -> String {
    let (FailureGroup { signature, seed, sentence, .. }, replay) =
        (&failure.group, &failure.replay);
    let title = format!("{}, e.g. seed {seed}", heading(results, failure));
    let (heading, label) =
        (terminal.styled(Style::Bold, &title), terminal.styled(Style::Dim, "replay"));
    let body = match &failure.run {
        Some(((scenario, topology), outcome)) => {
            let (repeat, shrunk, timeline) = (replay, failure.shrunk, false);
            let report = Report {
                scenario,
                topology,
                outcome,
                rerun_command: repeat,
                show_timeline: timeline,
                terminal,
                shrunk,
            };
            failure::page(&report)
        }
        _ => {
            let broken = terminal.styled(Style::Red, &format!("Broken: {}", signature.invariant));
            format!("{broken}\n{}", terminal.paragraph(sentence))
        }
    };
    format!("{heading}\n{body}  {label}      {replay}\n")
}

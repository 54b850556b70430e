//! The HTML report of a campaign: its failures, the obligations and invariants with their results,
//! and a heat map of the faults by protocol phase.

use std::collections::BTreeSet;
use std::path::Path;

use stormglass_runner::verdict::Verdict;

use super::results::JobResults;
use super::summary::{CampaignSummary, scenario_table};
use super::tally::Tally;
use crate::command::job_reference::relative;
use crate::html::document::{Document, Section, TableCell, TableRow};
use crate::report::obligation::{Level, Obligation, name_of_check};
use crate::text::page::Align::{self, Left, Right};
use crate::text::words::{count, percent, plural, unless_empty};

/// Renders a campaign as the file `path`, from which the pages of its failures are linked.
pub(super) fn page(results: &[JobResults], summary: &CampaignSummary<'_>, path: &Path) -> String {
    let (page, folder) = (summary.page(), path.parent().unwrap_or(path));
    let columns = ["status", "job", "signature", "runs", "smallest run"].map(|name| (name, Left));
    let rows = results.iter().flat_map(|results| failure_rows(results, folder));
    let notes = page.lines();
    let mut sections = vec![
        Section::new("failures", "Failures", "").with_rows(&columns, rows),
        Section::new("scenarios", "Runs", "").with_table(&scenario_table(&summary.tallies)),
        Section::new("notes", "Warnings and limits", "").with_labelled(&notes),
    ];
    for (index, tally) in summary.tallies.iter().enumerate() {
        let job = if results.len() > 1 { tally.scenario.as_str() } else { "" };
        let section = |id: &str, title: &str, note: &str| {
            Section::new(&format!("{id}-{index}"), &(unless_empty("", job, ": ") + title), note)
        };
        let note = "what you declared, what the guarantee rests on, and the other invariants";
        let columns = [
            ("name", Left),
            ("result", Left),
            ("runs that tested it", Right),
            ("", Left),
            ("meaning", Left),
        ];
        let obligations = section("obligations", "Obligations and invariants", note);
        sections.push(obligations.with_rows(&columns, obligation_rows(tally)));
        let note = "the number of faults that took effect in each phase";
        sections.push(heat_map(section("heat", "Faults by protocol phase", note), tally));
    }
    let mut seeds =
        Vec::from_iter(summary.tallies.first().map(|job| format!("seeds {}", job.seeds)));
    seeds.extend(summary.stop_reason.clone());
    Document::new("Campaign".into(), page, seeds.join(", "), sections).html()
}

/// Returns a row for each failure, each pinned case that does not pass, and each resolved failure.
fn failure_rows(JobResults { tally, failures, .. }: &JobResults, folder: &Path) -> Vec<TableRow> {
    let row = |status: &str, signature: TableCell, runs: &str, example: &str| {
        let colour = match status {
            "resolved" => "green",
            "ongoing" | "inconclusive" => "yellow",
            _ => "red",
        };
        let [status, job] = [TableCell::new(status, colour), TableCell::new(&tally.scenario, "")];
        let [runs, example] = [TableCell::new(runs, ""), TableCell::new(example, "prose")];
        TableRow::from_iter([status, job, signature, runs, example])
    };
    let mut rows = Vec::new();
    for failure in failures {
        let link = failure.page.as_ref().map(|page| relative(page, folder)).unwrap_or_default();
        let signature = TableCell { link, ..TableCell::new(failure.group.signature.id(), "") };
        let (seed, sentence) = (failure.group.seed, &failure.group.sentence);
        let example = format!("seed {seed}{}: {sentence}", failure.faults());
        rows.push(row(failure.status(), signature, &failure.format_runs(tally), &example));
    }
    for (path, run) in tally.pinned.iter().filter(|(_, run)| run.verdict != Verdict::Passed) {
        let status = if tally.is_ongoing(run) { "ongoing" } else { run.verdict.name() };
        let example = format!("{path}: {}", run.reason);
        rows.push(row(
            status,
            TableCell::new(run.signatures.join(", "), ""),
            "pinned case",
            &example,
        ));
    }
    for id in &tally.resolved {
        let runs = format!("0 of {}", plural(tally.runs, "run"));
        rows.push(row("resolved", TableCell::new(id, ""), &runs, ""));
    }
    rows
}

/// Returns a row for each obligation: first the failed ones, then by level.
fn obligation_rows(tally: &Tally) -> Vec<TableRow> {
    let mut rows = Vec::new();
    for (name, Obligation { level, subject, exercised, violated, why, .. }) in &tally.obligations.0
    {
        // Only the simulated cluster counts violations, and older folders lack them.
        let has_failed = *violated > 0
            || tally.failures.iter().any(|group| {
                let (invariant, place) = (&group.signature.invariant, &group.signature.component);
                name.strip_prefix("sink:") == Some(place)
                    || name == invariant
                    || *name == name_of_check(invariant, place)
            });
        let (result, colour) = match (has_failed, exercised, level) {
            (true, ..) => ("failed", "red"),
            (_, 0, Level::Supporting) => ("untested", "soft"),
            (_, 0, _) => ("untested", "yellow"),
            _ => ("passed", "green"),
        };
        let share = percent(*exercised, tally.runs);
        let bar = vec![(share.clone(), format!("width:{}%", exercised * 100 / tally.runs.max(1)))];
        let why = if *exercised == 0 { why.as_str() } else { "" };
        let cells = [
            TableCell::new(name, if *level == Level::Supporting { "" } else { "main" }),
            TableCell::new(result, colour),
            TableCell::new(count(*exercised), ""),
            TableCell { blocks: bar, ..TableCell::new("", "share") },
            TableCell::new(format!("{subject}{}", unless_empty(" (", why, ")")), "prose"),
        ];
        rows.push(((!has_failed, *level), TableRow::from_iter(cells)));
    }
    rows.sort_by_key(|(order, _)| *order);
    rows.into_iter().map(|(_, row)| row).collect()
}

fn heat_map(section: Section, tally: &Tally) -> Section {
    let mut phases = tally.coverage.phases();
    if phases.is_empty() {
        let hit = tally.fault_phases.values().flat_map(|phases| phases.keys());
        phases.extend(BTreeSet::from_iter(hit.map(String::as_str)));
    }
    let rows = tally.fault_phases.iter().map(|(fault, counts)| {
        let cells = phases.iter().map(|phase| match counts.get(*phase) {
            // The shade is the number of digits.
            Some(faults) => {
                TableCell::new(count(*faults), &format!("heat{}", faults.max(&1).ilog10().min(3)))
            }
            None => TableCell::new("", ""),
        });
        TableRow::from_iter([TableCell::new(fault, "")].into_iter().chain(cells))
    });
    let mut columns: Vec<(&str, Align)> = vec![("fault", Left)];
    columns.extend(phases.iter().map(|phase| (*phase, Right)));
    section.with_rows(&columns, rows)
}

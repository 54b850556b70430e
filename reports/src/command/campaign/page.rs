//! A campaign as text: a summary of a few lines, each kind of failure, and the coverage on request.

use std::collections::BTreeMap;

use stormglass_sim::time::Span;
use tally::{Planted, Tally};

use super::{Done, tally};
use crate::cli::ExitStatus;
use crate::failure;
use crate::page::{Align, Style, Table, Terminal, labelled};
use crate::summary::Report;
use crate::words::{self, count, percent, plural};

#[cfg(test)]
mod tests;

/// Columns of the labels below a scenario's name.
const LABEL: usize = 14;
/// Columns of a bar that stands for all runs.
const BAR: u64 = 16;
/// More scenarios than this are listed only if they do not hold.
const FEW: usize = 4;
/// Reasons for missing verdicts that the summary shows.
const REASONS: usize = 3;

pub(super) fn page(
    done: &[Done],
    (stopped, exit): (Option<&str>, ExitStatus),
    coverage: bool,
    terminal: Terminal,
) -> String {
    let tallies: Vec<&Tally> = done.iter().map(|done| &done.tally).collect();
    let mut out = summary(&tallies, stopped, exit, terminal);
    if coverage {
        for tally in tallies {
            out.push('\n');
            out.push_str(&scenario(tally, terminal));
        }
    }
    let mut known: Vec<(String, &str)> = Vec::new();
    for done in done {
        for failure in &done.tally.failures {
            out.push('\n');
            let name = failure.name();
            match known.iter().find(|(other, _)| *other == name) {
                Some((_, first)) => out.push_str(&format!(
                    "{}, as in {first}\n  {}      {}\n",
                    heading(done, failure),
                    terminal.text(Style::Dim, "replay"),
                    failure.replay
                )),
                None => out.push_str(&explained(done, failure, terminal)),
            }
            known.push((name, &done.tally.scenario));
        }
    }
    out
}

/// The verdict, the scenarios, planted bugs, and why runs were not judged.
fn summary(
    tallies: &[&Tally],
    stopped: Option<&str>,
    exit: ExitStatus,
    terminal: Terminal,
) -> String {
    let mut out = verdict(tallies, stopped, exit, terminal);
    let well = |tally: &&&Tally| tally.holds == tally.runs && tally.runs > 0;
    let shown: Vec<&Tally> = match tallies.len() > FEW {
        true => tallies.iter().filter(|tally| !well(tally)).copied().collect(),
        false => tallies.to_vec(),
    };
    if !shown.is_empty() {
        out.push('\n');
        out.push_str(&verdicts(&shown, terminal));
    }
    let mut planted: BTreeMap<&str, Planted> = BTreeMap::new();
    for (name, one) in tallies.iter().flat_map(|tally| &tally.planted) {
        let all = planted.entry(name).or_default();
        all.reached += one.reached;
        all.caught += one.caught;
    }
    let runs = tallies.iter().map(|tally| tally.runs).sum();
    for (name, Planted { reached, caught }) in planted {
        let seen = match (reached, caught) {
            (0, _) => {
                format!("never reached in {}; `list --bugs` names a scenario", plural(runs, "run"))
            }
            (_, 0) => format!("reached in {reached} of {}, caught in none", plural(runs, "run")),
            _ => format!("reached in {reached} of {}, caught in {caught}", plural(runs, "run")),
        };
        out.push_str(&format!("planted {name}: {seen}\n"));
    }
    for tally in tallies.iter().filter(|_| tallies.len() <= FEW) {
        for tally::Warned { seeds, first_seed, sentence } in tally.warnings.values() {
            let runs = plural(*seeds, "run");
            let text = format!("{runs} of {}, first seed {first_seed}: {sentence}", tally.scenario);
            out.push_str(&labelled("warning", &text, 0, LABEL, terminal));
        }
    }
    let doubts = || tallies.iter().flat_map(|t| t.unjudged.iter().map(move |doubt| (t, doubt)));
    for (tally, doubt) in doubts().take(REASONS) {
        let tally::Doubt { seeds, first_seed, why, .. } = doubt;
        let runs = plural(*seeds, "run");
        let text = format!("{runs} of {}, first seed {first_seed}: {why}", tally.scenario);
        out.push_str(&labelled("not judged", &text, 0, LABEL, terminal));
    }
    match doubts().count() {
        all if all > REASONS => {
            out.push_str(&format!("{} more reasons: --coverage\n", all - REASONS));
        }
        _ => {}
    }
    out
}

/// The result of all runs in a line.
fn verdict(
    tallies: &[&Tally],
    stopped: Option<&str>,
    exit: ExitStatus,
    terminal: Terminal,
) -> String {
    let sum = |of: &dyn Fn(&Tally) -> u64| tallies.iter().map(|tally| of(tally)).sum::<u64>();
    let (runs, broken) = (sum(&|tally| tally.runs), sum(&|tally| tally.broken));
    let unjudged = sum(&|tally| tally.could_not_judge);
    let of = match tallies {
        [one] => format!("{} of {}", plural(runs, "run"), one.scenario),
        many => format!("{} of {} scenarios", plural(runs, "run"), many.len()),
    };
    let faults = percent(sum(&|tally| tally.disturbed), runs);
    let missing = tallies.iter().find(|tally| !tally.missing.is_empty());
    let (style, name, text) = match (exit, missing) {
        (ExitStatus::Broken, _) => (Style::Red, "broken", format!("{} of {of}", count(broken))),
        (ExitStatus::Holds, _) => {
            let others = match unjudged {
                0 => String::new(),
                _ => format!("; {} not judged, within --max-unjudged", count(unjudged)),
            };
            (Style::Green, "holds", format!("{of}, {faults} of them with faults{others}"))
        }
        (_, Some(Tally { scenario, missing, .. })) => {
            (Style::Yellow, "not judged", format!("{scenario} has no result of seeds {missing}"))
        }
        _ if runs == 0 => (Style::Yellow, "not judged", "nothing ran".to_string()),
        _ => (Style::Yellow, "not judged", format!("{} of {of}", count(unjudged))),
    };
    let wanted = sum(&|tally| tally.wanted);
    let stopped = stopped.map_or(String::new(), |why| {
        format!("\n{} of {}, {why}", count(runs), plural(wanted, "seed"))
    });
    format!("{}: {text}{stopped}\n", terminal.text(style, name))
}

/// A line per scenario.
fn verdicts(tallies: &[&Tally], terminal: Terminal) -> String {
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
    table.render(0, terminal)
}

/// The coverage of a scenario: what was done to it, and what occurred.
fn scenario(tally: &Tally, terminal: Terminal) -> String {
    let mut out =
        format!("{}, seeds {}\n", terminal.text(Style::Bold, &tally.scenario), tally.seeds);
    let mut line = |label: &str, text: Option<String>| {
        if let Some(text) = text {
            out.push_str(&labelled(label, &text, 2, LABEL, terminal));
        }
    };
    line("coordinators", coordinators(&tally.coordinators));
    if !tally.faults.is_empty() {
        line("faults", tally.effective_faults.words(" effective", count));
    }
    let time = |nanos| words::span(Span::nanos(nanos));
    if tally.leader_changes.max() > Some(0) {
        line("leaders", tally.leader_changes.words(" changes", count));
        line("leaderless", tally.leaderless_ns.words("", time));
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
        line("detected", tally.detection_ns.words("", |nanos| format!("after {}", time(nanos))));
    }
    if tally.restored_checkpoints.max() > Some(0) {
        line("aborted", tally.aborted_checkpoints.words(" checkpoints", count));
        line("restored", tally.restored_checkpoints.words(" checkpoints", count));
    }
    for (label, runs) in [("duplicates", tally.with_duplicates), ("losses", tally.with_losses)] {
        let share = percent(runs, tally.runs);
        line(label, (runs > 0).then(|| format!("in {} ({share})", plural(runs, "run"))));
    }
    line("rare events", Some(tally.seen()));
    line("never seen", Some(tally.never_seen()));
    for tally::Doubt { seeds, first_seed, cause, why, proofs, .. } in &tally.unjudged {
        let share = percent(*seeds, tally.runs);
        let runs = format!("{} ({share}), first seed {first_seed}: {why}", plural(*seeds, "run"));
        line(&cause.name().replace('-', " "), Some(runs));
        proofs.iter().for_each(|proof| line("", Some(proof.clone())));
    }
    if !tally.drew.is_empty() {
        out.push('\n');
        out.push_str(&drew(tally, terminal));
    }
    if !tally.faults.is_empty() {
        out.push('\n');
        out.push_str(&faults(tally, terminal));
    }
    if !tally.coverage.is_empty() {
        out.push('\n');
        out.push_str(&tally.coverage.page(terminal));
    }
    out
}

/// Results by what the seeds drew of the scenario's alternatives.
fn drew(tally: &Tally, terminal: Terminal) -> String {
    let mut table = Table::new(&[
        ("drawn", Align::Left),
        ("", Align::Left),
        ("runs", Align::Right),
        ("holds", Align::Right),
        ("with faults", Align::Right),
    ]);
    for (name, labels) in &tally.drew {
        for (at, (label, fared)) in labels.iter().enumerate() {
            let style = if fared.holds < fared.runs { Style::Red } else { Style::Plain };
            table.styled_row([
                (if at == 0 { name.clone() } else { String::new() }, Style::Plain),
                (label.clone(), Style::Plain),
                (count(fared.runs), Style::Plain),
                (count(fared.holds), style),
                (percent(fared.disturbed, fared.runs), Style::Plain),
            ]);
        }
    }
    table.render(2, terminal)
}

/// Number of runs by number of coordinators; none if there is always one.
fn coordinators(seeds: &BTreeMap<u16, u64>) -> Option<String> {
    let alone = seeds.keys().all(|coordinators| *coordinators == 1);
    if alone {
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

/// Above this number of kinds, the matrix of phases replaces the table.
const MOST_KINDS: usize = 60;

/// Each kind of fault with the number of runs in which it took effect.
fn faults(tally: &Tally, terminal: Terminal) -> String {
    if tally.faults.len() > MOST_KINDS {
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
    for (kind, strikes) in &tally.faults {
        let style = if strikes.effective == 0 { Style::Yellow } else { Style::Plain };
        table.styled_row([
            (kind.clone(), Style::Plain),
            (count(strikes.planned), Style::Plain),
            (count(strikes.effective), style),
            (percent(strikes.effective, tally.runs), style),
            (bar(strikes.effective, tally.runs), Style::Dim),
        ]);
    }
    table.render(2, terminal)
}

/// A share as a bar, to the eighth of a column.
fn bar(part: u64, whole: u64) -> String {
    const EIGHTHS: [&str; 8] = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];
    let eighths = (part * BAR * 8 + whole / 2) / whole.max(1);
    // Anything above zero is visible.
    let eighths = if part > 0 { eighths.max(1) } else { 0 };
    let full = "█".repeat((eighths / 8) as usize);
    full + EIGHTHS[(eighths % 8) as usize]
}

/// A failure's kind, and how often it occurred.
fn heading(done: &Done, failure: &tally::Failure) -> String {
    let runs = failure.runs(&done.tally);
    format!("{}: {}, in {runs}", done.tally.scenario, failure.name())
}

/// The smallest run of a kind of failure.
fn explained(done: &Done, failure: &tally::Failure, terminal: Terminal) -> String {
    let tally::Failure { signature, seed, sentence, replay, .. } = failure;
    let which = format!("{}, e.g. seed {seed}", heading(done, failure));
    let (heading, label) =
        (terminal.text(Style::Bold, &which), terminal.text(Style::Dim, "replay"));
    let told = match (&failure.outcome, &failure.of) {
        (Some(outcome), Some((scenario, topology))) => {
            let (repeat, shrunk, timeline) = (replay, failure.shrunk, false);
            let report = Report { scenario, topology, outcome, repeat, timeline, terminal, shrunk };
            failure::page(&report)
        }
        _ => {
            let broken = terminal.text(Style::Red, &format!("Broken: {}", signature.law));
            format!("{broken}\n{}", terminal.paragraph(sentence))
        }
    };
    format!("{heading}\n{told}  {label}      {replay}\n")
}

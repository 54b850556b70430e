//! Report section on a broken run: the invariant, the finding, the relevant events, the faults and
//! the options.

use stormglass_studies::failure::shrink::Shrinkage;
use stormglass_verdict::finding::{Finding, Violation};

use crate::page::{Style, labelled};
use crate::summary::report::Report;
use crate::text::rows;
use crate::text::words::{self, count, plural};

/// Maximum number of events shown; earlier ones are omitted.
const MAX_EVENTS: usize = 12;
const MAX_EVENTS_IN_SHORT: usize = 4;

/// Renders the section; empty if the run has no violation.
pub fn page(report: &Report<'_>) -> String {
    let [first, rest @ ..] = report.outcome.violations() else { return String::new() };
    let terminal = report.terminal;
    let (invariant, names) = (first.invariant(), report.names());
    let verdict = if report.misses_thresholds() { "Missed" } else { "Broken" };
    let heading = match &first.finding {
        Finding::HazardOccurred { hazard, .. } => format!("Hazard: {}", hazard.0),
        Finding::NoCheckpoints { .. } => "Hazard: no-checkpoints".to_string(),
        Finding::UpgradeHarmed { .. } => "Hazard: upgrade".to_string(),
        _ => format!("{verdict}: {}", report.invariant_name(invariant)),
    };
    let mut out = terminal.styled(Style::Red, &heading) + "\n";
    out.push_str(&terminal.paragraph(&names.terms(invariant.statement())));
    out.push('\n');
    let sentence = format!("At {}: {}", words::instant(first.at), names.finding(&first.finding));
    out.push_str(&terminal.paragraph(&sentence));
    out.push_str(&witness_events(report, first));
    out.push_str(&wrong_rows(&first.finding));
    out.push('\n');
    for (number, other) in rest.iter().enumerate() {
        let label = if number == 0 { "also" } else { "" };
        let text = format!(
            "{}: {}",
            report.invariant_name(other.invariant()),
            names.finding(&other.finding)
        );
        out.push_str(&labelled(label, &text, 2, 12, terminal));
        out.push_str(wrong_rows(&other.finding).trim_start_matches('\n'));
    }
    out.push_str(&options(report));
    out
}

/// Lists the rows in which a table differs from the expected table.
pub(super) fn wrong_rows(finding: &Finding) -> String {
    match finding {
        Finding::RowsDiffer { difference, .. } => {
            format!("\n{}", rows::list_difference(difference))
        }
        Finding::Submitted { finding, .. } => wrong_rows(finding),
        _ => String::new(),
    }
}

/// Renders the events that prove a violation, in aligned columns.
fn witness_events(report: &Report<'_>, violation: &Violation) -> String {
    let names = report.names();
    let limit = if report.terminal.is_verbose() { MAX_EVENTS } else { MAX_EVENTS_IN_SHORT };
    let skipped = violation.events.len().saturating_sub(limit);
    let shown = &violation.events[skipped..];
    let mut out = String::new();
    if !shown.is_empty() {
        out.push('\n');
    }
    if skipped > 0 {
        out.push_str(&format!("    ({} omitted)\n", plural(skipped as u64, "earlier event")));
    }
    let at_width = shown.iter().map(|event| words::instant(event.at).len()).max().unwrap_or(0);
    let name_width = shown.iter().map(|event| names.node(event.node).len()).max().unwrap_or(0);
    for event in shown {
        let description = names.observation_in_words(event.node, &event.observation);
        let label = format!("{:>at_width$}  {}", words::instant(event.at), names.node(event.node));
        out += &labelled(&label, &description, 4, at_width + name_width + 4, report.terminal);
    }
    out
}

/// Renders the options of the run: faults, scenario, settings, planted bugs and rare events.
fn options(report: &Report<'_>) -> String {
    let outcome = report.outcome;
    let line = |label: &str, text: &str| labelled(label, text, 2, 12, report.terminal);
    let (effective, total) = (outcome.effective_faults(), outcome.faults.len());
    let mut out = String::new();
    if total > 0 {
        out.push_str(&line("faults", &format!("{effective} of {total} took effect")));
    }
    if let Some(shrinkage) = &report.shrunk {
        out.push_str(&line("shrunk", &describe_shrinkage(shrinkage)));
    }
    out.push_str(&line("scenario", &outcome.scenario));
    let (_, settings) = report.scenario.origin.text_and_settings().unwrap_or_default();
    if !settings.is_empty() {
        out.push_str(&line("settings", &settings.join(", ")));
    }
    for (name, times) in &outcome.reached {
        out.push_str(&line("planted", &format!("{name}, reached {}", plural(*times, "time"))));
    }
    if !outcome.rare_events.is_empty() {
        let events = outcome.rare_events.iter();
        let events: Vec<String> =
            events.map(|(name, times)| format!("{name} {}", count(*times))).collect();
        out.push_str(&line("provoked", &events.join(", ")));
    }
    out
}

/// Describes how far a case was shrunk: `21 faults to 2, 60,000 records to 4,000, in 143 runs`.
pub fn describe_shrinkage(shrinkage: &Shrinkage) -> String {
    let Shrinkage { runs, before, after, ended_early } = shrinkage;
    let sizes = [
        ("fault", before.faults, after.faults),
        ("record", before.records, after.records),
        ("machine", before.machines, after.machines),
        ("task", before.tasks, after.tasks),
        ("operation", before.operations, after.operations),
        ("rare event", before.rare_events, after.rare_events),
        ("planted bug", before.bugs, after.bugs),
    ];
    let mut parts = Vec::new();
    for (name, before, after) in sizes.into_iter().filter(|(_, before, after)| before != after) {
        parts.push(format!("{} to {}", plural(before, name), count(after)));
    }
    if parts.is_empty() {
        parts.push("nothing could be removed".to_string());
    }
    let limit_note = if *ended_early { " (limit reached)" } else { "" };
    format!("{}, in {}{limit_note}", parts.join(", "), plural(*runs, "run"))
}

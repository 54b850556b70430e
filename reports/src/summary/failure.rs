//! Report section on a failed run: the invariant, the finding, the relevant events, the faults and
//! the options.

use stormglass_studies::failure::shrink::Shrinkage;
use stormglass_verdict::finding::{Finding, Invariant, Violation};

use crate::page::labelled;
use crate::report::{PagePart, Urgency};
use crate::summary::report::Report;
use crate::text::words::{self, Names, count, plural};

/// Maximum number of events shown; earlier ones are omitted.
const MAX_EVENTS: usize = 12;
const MAX_EVENTS_IN_SHORT: usize = 4;

/// Keeps the first violation of each invariant, with a phrase that names the places of the others.
/// Each hazard and threshold stays, because each has its own remedy.
pub(super) fn fold<'a>(
    violations: impl IntoIterator<Item = &'a Violation>,
    names: &Names<'_>,
) -> Vec<(&'a Violation, String)> {
    let mut folded: Vec<(&Violation, String)> = Vec::new();
    for violation in violations {
        let invariant = violation.invariant();
        match folded.iter_mut().find(|(first, _)| first.invariant() == invariant) {
            Some((_, others)) if !matches!(invariant, Invariant::Hazard | Invariant::Threshold) => {
                *others += if others.is_empty() { "; likewise in " } else { ", " };
                *others += &names.title(&violation.signature().component);
            }
            _ => folded.push((violation, String::new())),
        }
    }
    folded
}

/// Renders the section; empty if the run has no violation.
pub fn section(report: &Report<'_>) -> PagePart {
    let violations = fold(report.outcome.violations(), &report.names());
    let [(first, others), rest @ ..] = &violations[..] else { return PagePart::default() };
    let (invariant, names) = (first.invariant(), report.names());
    let verdict = if report.misses_thresholds() { "Missed" } else { "Failed" };
    let heading = match &first.finding {
        Finding::HazardOccurred { hazard, .. } => format!("Hazard: {}", hazard.0),
        Finding::FaultsChangeRows { rule, .. } => format!("Hazard: {rule}"),
        Finding::NoCheckpoints { .. } => "Hazard: no-checkpoints".to_string(),
        Finding::Harm { warning } => {
            format!("Hazard: {}", warning.allowance().unwrap_or(warning.name()))
        }
        Finding::UpgradeHarmed { .. } | Finding::UpgradeRefused { .. } => {
            "Hazard: upgrade".to_string()
        }
        _ => format!("{verdict}: {}", invariant.name()),
    };
    let mut part = PagePart::titled(heading);
    part.urgency = Urgency::Failure;
    part.paragraph(&format!("Expected: {}", names.terms(invariant.statement())));
    part.gap();
    part.paragraph(&format!(
        "Detected at {}: {}{others}",
        words::instant(first.at),
        names.finding(&first.finding)
    ));
    part.verbatim(witness_events(report, first));
    part.lines(names.wrong_rows(&first.finding));
    part.lines(allowance(&first.finding));
    part.gap();
    for (other, others) in rest {
        let name = other.invariant().name();
        part.line("also", format!("{name}: {}{others}", names.finding(&other.finding)));
        part.lines(names.wrong_rows(&other.finding));
    }
    add_options(report, &mut part);
    part
}

/// Returns the line with the option that accepts rows that faults change.
pub(super) fn allowance(finding: &Finding) -> Option<(&'static str, String)> {
    let Finding::FaultsChangeRows { rule, sink, .. } = finding else { return None };
    Some(("remedy", format!("if that is intended, `--allow {rule}:{sink}` accepts it")))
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
        let names = names.at(report.outcome, event.at);
        let description = names.observation_in_words(event.node, &event.observation);
        let label = format!("{:>at_width$}  {}", words::instant(event.at), names.node(event.node));
        out += &labelled(&label, &description, 4, at_width + name_width + 4, report.terminal);
    }
    out
}

/// Adds the options of the run: faults, scenario, settings, planted bugs and buggify points.
fn add_options(report: &Report<'_>, part: &mut PagePart) {
    let outcome = report.outcome;
    let (effective, total) = (outcome.effective_faults(), outcome.faults.len());
    if total > 0 {
        part.line("faults", format!("{effective} of {total} took effect"));
    }
    part.each("shrunk", report.shrunk.as_ref().map(describe_shrinkage));
    part.line("scenario", &outcome.scenario);
    let (_, settings) = report.scenario.origin.text_and_settings().unwrap_or_default();
    part.line("settings", settings.join(", "));
    for (name, times) in &outcome.reached {
        part.line("planted", format!("bug {name}; its code ran {}", words::how_often(*times)));
    }
    let events =
        outcome.buggify_points.iter().map(|(name, times)| format!("{name} {}", count(*times)));
    part.line("buggify", Vec::from_iter(events).join(", "));
}

/// Describes how far a case was shrunk: `21 faults to 2; 60,000 records to 4,000; in 143 runs`.
pub fn describe_shrinkage(shrinkage: &Shrinkage) -> String {
    let Shrinkage { runs, before, after, ended_early } = shrinkage;
    let sizes = [
        ("fault", before.faults, after.faults),
        ("record", before.records, after.records),
        ("machine", before.machines, after.machines),
        ("task", before.tasks, after.tasks),
        ("operation", before.operations, after.operations),
        ("buggify point", before.buggify_points, after.buggify_points),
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
    format!("{}; in {}{limit_note}", parts.join("; "), plural(*runs, "run"))
}

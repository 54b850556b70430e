//! Review findings about hazards and state size, from comparing the `check` reports of both
//! versions.

use std::collections::BTreeSet;

use stormglass_flink::hazard_search::SinkCheck;
use stormglass_flink::upgrade::edits::SinkPair;
use stormglass_flink_rules::HazardKind;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::ScenarioScript;
use stormglass_runner::verdict::Verdict;
use stormglass_studies::sweep::grid::Unit;
use stormglass_verdict::finding::Invariant;

use super::report::ReviewFinding;
use super::report::Severity::{Change, Harm, Inconclusive, Note};
use super::report::Topic::{Hazards, Limit, State};
use super::sinks::list;
use crate::command::flink::check::report::{CheckReport, ReportedHazard};
use crate::command::flink::check::runs::RunFinding;
use crate::command::flink::check::{Examined, saved};
use crate::plot::quantity;
use crate::text::words::plural;

/// Relative difference up to which two state size estimates count as equal. Each is measured on its
/// own generated rows, so they are noisy.
const SIZE_NOISE: f64 = 0.05;
const UNCHECKED: &str = "hazards are not checked";

/// Returns the finding for a new version that `check` refuses, for example because it can no longer
/// read a sample.
pub(super) fn refusal(problem: &Diagnostic) -> ReviewFinding {
    ReviewFinding::note(Hazards, format!("`check` refuses {}", problem.source))
        .rated(Inconclusive, UNCHECKED)
        .with_evidence(&problem.message)
        .with_id("hazards:unknown")
}

fn parsed(checked: &Examined) -> &ScenarioScript {
    checked.scenario.origin.script().expect("only scripts are checked")
}

/// Returns the finding for a hazard of the new version. `age` relates it to the old version, such
/// as "new" or "worse".
fn new_hazard(hazard: &ReportedHazard, script: &str, age: &str) -> ReviewFinding {
    let allowed = if hazard.allowed { " and allowed" } else { "" };
    let mut finding = ReviewFinding::note(Hazards, format!("{age}{allowed}: {}", hazard.title()));
    finding.place = hazard.line.map(|line| (hazard.file.as_deref().unwrap_or(script).into(), line));
    finding.text.extend(finding.place.iter().map(|(file, line)| format!(" ({file}:{line})")));
    // The cause of a known hazard comes from the plan. Others quote errors.
    match HazardKind::ALL.iter().any(|kind| kind.name() == hazard.hazard) {
        true => finding.text += &format!(": {}", hazard.cause),
        false => finding.evidence = Some(hazard.cause.clone()),
    }
    finding.rated(if hazard.allowed { Change } else { Harm }, "a hazard is new").with_id(&hazard.id)
}

/// Returns the warnings that the old version lacks. Locations and numbers are ignored in the
/// comparison.
fn new_warnings(old: Option<&Examined>, new: &Examined) -> Vec<ReviewFinding> {
    let words = |warning: &str| {
        warning.split_once(": ").map_or(warning, |(_, rest)| rest).replace(char::is_numeric, "")
    };
    let known = Vec::from_iter(
        old.iter().flat_map(|old| &old.report.warnings).map(|warning| words(warning)),
    );
    let added = new.report.warnings.iter().filter(|warning| !known.contains(&words(warning)));
    let finding = ReviewFinding::note(Hazards, "new warning of `check`");
    added
        .map(|warning| finding.clone().rated(Change, "a warning is new").with_evidence(warning))
        .collect()
}

/// Compares the estimated state sizes. The finding is only a note unless more operators have
/// unbounded state.
fn state(old: Option<&CheckReport>, new: &CheckReport) -> ReviewFinding {
    let unbounded =
        |report: &CheckReport| report.state.iter().filter(|state| !state.bounded).count();
    let bytes = |report: &CheckReport| -> Option<f64> {
        report.state.iter().map(|state| Some(state.month_bytes? as f64)).sum()
    };
    let words = |report: &CheckReport| {
        let size = bytes(report).map_or("unknown size".into(), |size| quantity(size, Unit::Bytes));
        match unbounded(report) {
            _ if report.state.is_empty() => "none".to_string(),
            0 => format!("{size}, bounded"),
            count => format!("{size}, unbounded in {}", plural(count as u64, "operator")),
        }
    };
    let (before, after) = (old.map(words), words(new));
    let load = format!(" (after 30 days of {})", new.load);
    let load = if new.state.is_empty() || bytes(new).is_none() { "" } else { &load };
    let is_alike = old.is_some_and(|old| {
        let sizes = bytes(old).zip(bytes(new));
        unbounded(old) == unbounded(new)
            && sizes.is_some_and(|(old_bytes, new_bytes)| {
                (new_bytes - old_bytes).abs() <= old_bytes * SIZE_NOISE
            })
    });
    let text = match before {
        Some(before) if before == after => format!("as before: {after}{load}"),
        Some(_) if is_alike => format!("about as before: {after}{load}"),
        Some(before) => format!("was {before}; is {after}{load}"),
        None => format!("{after}{load}"),
    };
    match old.is_some_and(|old| unbounded(new) > unbounded(old)) {
        true => ReviewFinding::note(State, text).rated(Change, "more state is unbounded"),
        false => ReviewFinding::note(State, text),
    }
}

/// Compares the checks of both versions. Adds the case of each new hazard or failed run to `cases`,
/// as a name and its JSON.
pub(super) fn findings(
    old: Option<Examined>,
    new: &Examined,
    sinks: &[SinkPair],
    cases: &mut Vec<(String, String)>,
) -> Vec<ReviewFinding> {
    let is_same = |earlier: &ReportedHazard, later: &ReportedHazard| {
        let is_pair =
            |pair: &SinkPair| pair.names[0] == earlier.sink && pair.names[1] == later.sink;
        (earlier.hazard, earlier.operator) == (later.hazard, later.operator)
            && (earlier.id == later.id || sinks.iter().any(is_pair))
    };
    // Whether the new version has a shorter state TTL than the old one.
    let expires_sooner = old.as_ref().is_some_and(|old| {
        let [before, after] = [old, new].map(|checked| {
            let expiring = checked.sizes.iter().filter(|size| size.growth.expires);
            BTreeSet::from_iter(expiring.filter_map(|size| size.growth.horizon))
        });
        before.iter().zip(&after).any(|(earlier, later)| later < earlier)
            || !after.is_empty() && after.last() < before.last()
    });
    // Each hazard of the new version removes its match from `gone`, which leaves the fixed ones.
    let mut gone = Vec::from_iter(old.iter().flat_map(|old| &old.report.findings));
    // The report lists the findings of the search first and in this order, so the two can be walked
    // together.
    let mut searched = new.sinks.iter().flat_map(SinkCheck::serious_findings);
    let (mut findings, mut remaining) = (Vec::new(), Vec::new());
    for hazard in &new.report.findings {
        let before = gone
            .iter()
            .position(|earlier| is_same(earlier, hazard))
            .map(|index| gone.remove(index));
        let case = searched.next();
        let is_worse = expires_sooner && hazard.hazard == HazardKind::Ttl.name();
        let age = match before {
            Some(_) if is_worse => "worse",
            Some(earlier) if hazard.allowed || !earlier.allowed => {
                remaining.push(hazard.title());
                continue;
            }
            Some(_) => "no longer allowed",
            None if old.is_none() => "perhaps new",
            None => "new",
        };
        let finding = new_hazard(hazard, &new.report.script, age);
        // A shorter TTL is harmful even if the hazard is allowed, because it was allowed for the
        // old TTL.
        findings.push(if is_worse { finding.rated(Harm, "state expires sooner") } else { finding });
        let name = format!("{}-{}", hazard.sink, hazard.hazard);
        cases.extend(case.map(|case| (name, saved::case_json(&new.scenario, case, hazard))));
    }
    let known_ids =
        old.iter().flat_map(|old| &old.report.failed_runs).flat_map(|run| &run.findings);
    let known_ids = Vec::from_iter(known_ids.map(|finding| &finding.id));
    for run in &new.report.failed_runs {
        for RunFinding { id, verdict, text } in &run.findings {
            // Each version must produce the expected rows, even if the old one did not.
            if known_ids.contains(&id) && !id.starts_with(Invariant::ExpectedRows.name()) {
                remaining.push(id.replacen(':', " in ", 1));
                continue;
            }
            let finding = ReviewFinding::note(Hazards, "a run fails").with_evidence(text);
            let id = (*verdict == Verdict::Hazard).then(|| id.clone());
            findings.push(ReviewFinding { id, ..finding.rated(Harm, "a run fails") });
            cases.push((format!("{}-run", run.job), run.case.clone()));
        }
    }
    let mut parts = Vec::new();
    if let Some(gap) = &new.report.gap {
        let finding = ReviewFinding::note(Hazards, "`check` has no verdict").with_evidence(gap);
        findings.push(finding.rated(Inconclusive, UNCHECKED).with_id("hazards:unknown"));
    } else {
        if findings.is_empty() {
            parts.push("none new".to_string());
        }
        let titles = list(gone.iter().map(|hazard| hazard.title()));
        if !gone.is_empty() {
            parts.push(format!("gone: {titles}"));
        }
    }
    if !remaining.is_empty() {
        parts.push(format!("as before: {}", list(&remaining)));
    }
    if !parts.is_empty() {
        let headline = if findings.is_empty() { "no new hazard" } else { "" };
        findings.push(ReviewFinding::note(Hazards, parts.join("; ")).rated(Note, headline));
    }
    findings.extend(new_warnings(old.as_ref(), new));
    let planned = old.as_ref().filter(|old| parsed(old).unplanned.is_none());
    findings.push(match parsed(new).unplanned {
        Some(_) => ReviewFinding::note(State, "unknown: only Flink plans this script"),
        None => state(planned.map(|old| &old.report), &new.report),
    });
    findings.extend(new.report.caveats.iter().map(|text| ReviewFinding::note(Limit, text)));
    findings
}

//! Review findings about restoring the savepoint: one sentence per job, summarizing
//! `review --savepoint-only`.

use std::collections::BTreeSet;

use stormglass_flink::upgrade::edits::{SinkPair, job_pairs};
use stormglass_format::problem::Diagnostic;
use stormglass_runner::verdict::Verdict;
use stormglass_sql_plan::FlinkVersion;

use super::report::ReviewFinding;
use super::report::Severity::{Change, Harm, Inconclusive, Note};
use super::report::Topic::{Limit, Restore};
use crate::command::flink::upgrade::report::{UpgradeReport, stateless_warning};
use crate::command::flink::upgrade::saved::UpgradeCase;
use crate::command::flink::upgrade::versions::ProjectVersion;
use crate::files::hosts::Hosts;
use crate::text::words::plural;

/// Finds where a line of the old version is in the new one. Returns `None` unless exactly one new
/// line has the same text.
fn moved_line(versions: [&ProjectVersion; 2], file: &str, line: usize) -> Option<(String, usize)> {
    let [mut old, new] = versions.map(|version| {
        let parsed = version.parsed();
        parsed.text().split_inclusive('\n').scan(0, move |end, text| {
            *end += text.len();
            Some((parsed.place(&(*end - text.len()..*end)), text.trim()))
        })
    });
    let (_, text) = old.find(|(place, _)| place.file == file && place.line == line)?;
    match &Vec::from_iter(new.filter(|(_, other)| *other == text))[..] {
        [(place, _)] => Some((place.file.clone(), place.line)),
        _ => None,
    }
}

/// Notes that the restore rules are those of Flink 2.3, if the project uses Flink 1.
fn other_release(versions @ [_, new]: [&ProjectVersion; 2]) -> Option<ReviewFinding> {
    let is_older = new.parsed().script().job.version == FlinkVersion::V1_20;
    let [before, after] = versions.map(|version| {
        version.parsed().script().job.inserts.iter().filter(|insert| insert.has_ttl()).count()
    });
    (is_older && new.registry.flink().is_none()).then(|| match before == after {
        true => ReviewFinding::note(Limit, "the restore follows Flink 2.3; --flink tries yours"),
        false => {
            let text = "Flink 1, unlike 2.3, can refuse state that gains or loses a time to live";
            ReviewFinding::note(Restore, text)
                .rated(Inconclusive, "the restore is not checked")
                .with_id("restore:unknown")
        }
    })
}

/// Summarizes the upgrade of one job in a finding, with the most severe harmful effect and its
/// location. `job` names the job if there are several.
fn finding(
    report: &UpgradeReport,
    versions: [&ProjectVersion; 2],
    job: Option<String>,
) -> ReviewFinding {
    let start = &report.starts[0];
    let prefix = job.map_or(String::new(), |job| format!("{job}: "));
    let mut finding = ReviewFinding::note(Restore, prefix);
    match start.quotes_error {
        true => {
            finding.text += start.verdict;
            finding.evidence = Some(start.outcome.clone());
        }
        false => finding.text += &start.outcome,
    }
    let effects =
        start.states.iter().flat_map(|state| state.effects.iter().map(move |one| (state, one)));
    let harms = effects.filter(|(_, effect)| effect.harmful);
    if let Some((state, effect)) = harms.clone().rev().max_by_key(|(_, effect)| effect.kind) {
        let age = if state.is_new { "" } else { "old " };
        let place = (state.line > 0).then(|| format!(" ({age}{}:{})", state.file, state.line));
        finding.text += &format!("; {}{}: {}", state.part, place.unwrap_or_default(), effect.why);
        finding.place = match state.is_new {
            true => (state.line > 0).then(|| (state.file.clone(), state.line)),
            false => moved_line(versions, &state.file, state.line),
        };
    }
    let names = Vec::from_iter(BTreeSet::from_iter(harms.map(|(_, effect)| effect.effect)));
    match start.decision {
        Verdict::Passed => finding.rated(Note, "the savepoint restores"),
        Verdict::Inconclusive => {
            finding.rated(Inconclusive, "the restore is not checked").with_id("restore:unknown")
        }
        _ if start.phase.is_some() => {
            finding.rated(Harm, "the savepoint is refused").with_id("restore:refused")
        }
        _ if names.is_empty() => finding.rated(Harm, "rows are wrong").with_id("restore:failed"),
        _ => {
            let id = format!("restore:{}", names.join("+"));
            finding.rated(Harm, "the restored state is wrong").with_id(id)
        }
    }
}

/// Tries the upgrade of each job, and adds those that fail to the `cases`.
pub(super) fn findings(
    mut case: UpgradeCase,
    versions @ [old, new]: [&ProjectVersion; 2],
    sinks: &[SinkPair],
    cases: &mut Vec<(String, String)>,
) -> Result<Vec<ReviewFinding>, Diagnostic> {
    let mut inserts = versions.iter().flat_map(|version| &version.parsed().script().job.inserts);
    if inserts.all(|insert| insert.settings.is_batch) {
        return Ok(vec![ReviewFinding::note(Restore, "a batch job has no savepoints")]);
    }
    if let Some(text) = stateless_warning(&new.scenario) {
        let severity = if old.parsed().stateless_manifest().is_some() { Change } else { Harm };
        let finding = ReviewFinding::note(Restore, text).with_id("restore:stateless");
        return Ok(vec![finding.rated(severity, "all state is dropped")]);
    }
    let (mut findings, mut restored) = (Vec::new(), Vec::new());
    let scripts = versions.map(|version| version.parsed().script());
    for (number, numbers) in (1..).zip(case.job_pairs()) {
        case.numbers = numbers;
        let report = case.run(&new.registry)?;
        let mut finding = finding(&report, versions, case.job_title());
        let is_written_by_job = |pair: &&SinkPair| {
            let mut inserts =
                scripts[1].job.inserts.iter().filter(|insert| insert.sink == pair.names[1]);
            numbers.is_none_or(|[_, job]| inserts.any(|insert| insert.job == job))
        };
        // A finding without a location points to a sink of this job, preferably an edited one.
        let edited =
            sinks.iter().filter(is_written_by_job).min_by_key(|pair| pair.has_same_definition);
        if let (None, Some(pair)) = (&finding.place, edited) {
            finding = finding.at(new.parsed(), &pair.location);
        }
        if finding.severity == Harm {
            cases.push((format!("upgrade-{number}"), case.to_json(&report)));
        }
        match finding.severity == Note && edited.is_none_or(|pair| pair.has_same_definition) {
            true => restored.push(finding),
            false => findings.push(finding),
        }
    }
    // Unedited jobs that restore share a single finding.
    if let [first, others @ ..] = &mut restored[..]
        && !others.is_empty()
    {
        first.text =
            format!("{} with the same queries restore", plural(others.len() as u64 + 1, "job"));
    }
    findings.extend(restored.into_iter().take(1));
    findings.extend(other_release(versions));
    let pairs = job_pairs(scripts);
    // A job that occurs in several pairs was split (old side) or is the result of a merge (new
    // side).
    let is_regrouped =
        |side: usize| BTreeSet::from_iter(pairs.iter().map(|pair| pair[side])).len() < pairs.len();
    let text = "jobs are merged or split, and each new job can start from only one savepoint";
    if is_regrouped(0) || is_regrouped(1) {
        let finding = ReviewFinding::note(Restore, text).with_id("restore:regrouped");
        findings.push(finding.rated(Harm, "jobs are regrouped"));
    } else if case.numbers.is_none()
        && pairs.len() > 1
        && findings.iter().any(|finding| finding.severity == Harm)
    {
        findings.push(ReviewFinding::note(Limit, "on Flink, all INSERTs count as one job"));
    }
    Ok(findings)
}

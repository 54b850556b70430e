//! Renders the report of `review --savepoint-only` as text and as JSON.
//!
//! A *start* is one attempt to start the new job from the savepoint. The first decides the verdict;
//! a second, if any, has the opposite `ignore-unclaimed-state` option. An *effect* is what happens
//! to an operator's state, such as being kept or lost.

use std::collections::BTreeSet;

use stormglass_flink::upgrade::StateEffect;
use stormglass_runner::verdict::Verdict;

use super::report::{EffectReport, SAMPLE_ROWS, StartReport, UpgradeReport};
use crate::page::Terminal;
use crate::report::json::{EffectJson, ResultJson};
use crate::report::{Page, PagePart, Urgency};
use crate::summary::script_notes;
use crate::text::words::{plural, unless_empty};

/// Maximum number of effects in the short report of an upgrade that restores.
const SHOWN_EFFECTS: usize = 3;

/// Lists each effect once with its places, the most severe first. A short report lists only those
/// that affect results, and names operators in SQL terms.
fn effects(start: &StartReport, is_verbose: bool) -> Vec<(&'static str, String)> {
    let mut shared: Vec<(&EffectReport, Vec<String>)> = Vec::new();
    for state in &start.states {
        let name = if is_verbose { &state.operator } else { &state.part };
        for effect in
            state.effects.iter().filter(|effect| is_verbose || effect.kind > StateEffect::Dropped)
        {
            let place = match state.line {
                0 => name.clone(),
                line => format!("{name} ({}:{line})", state.file),
            };
            match shared.iter_mut().find(|(known, _)| *known == effect && !is_verbose) {
                Some((_, places)) if places.contains(&place) => {}
                Some((_, places)) => places.push(place),
                None => shared.push((effect, vec![place])),
            }
        }
    }
    shared.sort_by_key(|(effect, _)| std::cmp::Reverse(effect.kind));
    let lines = shared.iter().map(|(effect, places)| {
        (effect.effect, places.join(", ") + &unless_empty(": ", &effect.why, ""))
    });
    lines.collect()
}

/// Summarizes which state a successful upgrade changed and kept.
fn restored(start: &StartReport) -> Vec<(&'static str, String)> {
    let mut lines = effects(start, false);
    if lines.len() > SHOWN_EFFECTS {
        let more = lines.split_off(SHOWN_EFFECTS).len();
        lines.push(("", format!("and {more} more")));
    }
    let kept =
        start.states.iter().filter(|state| state.effects[0].kind == StateEffect::Kept).count();
    let total = plural(start.states.len() as u64, "operator");
    let sinks = script_notes::distinct(start.rows.iter().map(|(title, _)| title.as_str()));
    let sinks = unless_empty("; rows differ from a fresh start in ", &sinks.join(", "), "");
    lines.push(("kept", format!("the state of {kept} of {total}{sinks}")));
    lines
}

/// Adds at most `limit` differences of each sink. A short report prefers final rows to changes.
fn add_rows(part: &mut PagePart, start: &StartReport, is_verbose: bool, limit: usize) {
    let has_final_table =
        |sink: &str| start.sinks.iter().any(|other| other.is_final_table && other.sink == sink);
    for (sink, (title, rows)) in start.sinks.iter().zip(&start.rows) {
        if is_verbose || sink.is_final_table || !has_final_table(&sink.sink) {
            let time = if sink.is_final_table { " in the end" } else { "" };
            let (unexpected, missing) = (sink.unexpected.count, sink.missing.count);
            part.line("rows", format!("{title}{time}: {unexpected} unexpected, {missing} missing"));
            part.lines(rows.lines(limit));
        }
    }
}

/// Adds the remedies of the harmful effects, and the `--allow` option that accepts the silent ones.
fn add_advice(part: &mut PagePart, start: &StartReport) {
    let effects = || start.states.iter().flat_map(|state| &state.effects);
    part.each("advice", BTreeSet::from_iter(effects().filter_map(|effect| effect.advice)));
    let silent = effects().filter(|effect| StateEffect::SILENT.contains(&effect.kind));
    let names = Vec::from_iter(BTreeSet::from_iter(silent.map(|effect| effect.effect)));
    if start.phase.is_none() && !names.is_empty() {
        part.line("accept", format!("with --allow {}", names.join(",")));
    }
}

/// Builds the report. At most `max_rows` differing rows are shown for each sink.
pub(super) fn page(report: &UpgradeReport, terminal: Terminal, max_rows: usize) -> Page {
    let (start, other, is_verbose) =
        (&report.starts[0], report.starts.get(1), terminal.is_verbose());
    let mut page = Page::new(start.decision, start.verdict, &start.sentence);
    let mut part = PagePart::new(Urgency::Failure);
    if start.decision == Verdict::Passed && !is_verbose {
        page.lead.lines(restored(start));
    } else {
        part.lines(effects(start, is_verbose));
        add_rows(&mut part, start, is_verbose, max_rows);
    }
    if let Some(StartReport { ignore_unclaimed_state, verdict, sentence, .. }) = other {
        let with = if *ignore_unclaimed_state { "with" } else { "without" };
        let text = format!("{with} --ignore-unclaimed-state: {sentence} (verdict `{verdict}`)");
        part.line("option", text);
    }
    if start.decision.is_failure() && other.is_none_or(|other| other.decision != Verdict::Passed) {
        add_advice(&mut part, start);
    }
    page.add(part);
    script_notes::add(&mut page, &report.brief);
    if !is_verbose {
        return page;
    }
    if let Some(other) = other {
        let with = if other.ignore_unclaimed_state { "With" } else { "Without" };
        let mut part =
            PagePart::of_lines(format!("{with} ignore-unclaimed-state"), effects(other, true));
        add_rows(&mut part, other, true, max_rows);
        let mut operators = PagePart::titled("Operators (an id follows from position and [chain])");
        for (label, chains) in ["old", "new"].into_iter().zip(&report.chains) {
            let chains = chains.iter().map(|chain| format!("[{}] ", chain.join(" > ")));
            operators.line(label, String::from_iter(chains));
        }
        page.extend([part, operators]);
    }
    let mut notes = PagePart::titled("Notes");
    report.notes.iter().for_each(|note| notes.paragraph(note));
    page.add(notes);
    page
}

pub(super) fn json(report: &UpgradeReport, seed: u64) -> String {
    let start = &report.starts[0];
    let effects = start.states.iter().flat_map(|state| {
        state.effects.iter().map(move |effect| EffectJson {
            name: effect.effect,
            operator: &state.part,
            file: &state.file,
            line: state.line,
            cause: &effect.why,
            harmful: effect.harmful,
        })
    });
    let result = ResultJson::new(&page(report, Terminal::NONE.short(), SAMPLE_ROWS), Some(seed));
    ResultJson { effects: effects.collect(), ..result }.document(&report.clone().with_samples())
}

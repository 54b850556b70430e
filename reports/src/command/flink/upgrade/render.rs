//! The report on an upgrade as a page, and as JUnit XML.

use std::collections::BTreeSet;

use quick_junit::TestCase;
use stormglass_flink::upgrade::{SinkDifference, StateEffect};

use super::report::{EffectReport, StartReport, StateReport, UpgradeReport};
use crate::command::result::{ExitStatus, junit_status, junit_xml};
use crate::page::{Style, Table, Terminal, columns, labelled, printable, wrap};
use crate::summary::script_notes::warnings_among;
use crate::text::json::versioned::{EffectJson, ResultJson};
use crate::text::words::{plural, unless_empty};

/// Maximum number of effects in the short report of an upgrade that restores.
const SHOWN_EFFECTS: usize = 3;

fn states(reports: &[StateReport], terminal: Terminal) -> String {
    let name = |state: &StateReport| match state.line {
        0 => printable(&state.operator),
        line => format!("{}, line {line}", printable(&state.operator)),
    };
    let width = reports.iter().map(|state| columns(&name(state))).max().unwrap_or(0);
    let (left, mut out) = (width + 14, String::new());
    for state in reports {
        for effect in &state.effects {
            let style = match effect.kind {
                _ if effect.harmful => Style::Red,
                StateEffect::Kept => Style::Green,
                _ => Style::Yellow,
            };
            let label = terminal.styled(style, &format!("{:8}", effect.effect));
            let why = wrap(&printable(&effect.why), terminal.width().saturating_sub(left).max(24));
            let why = why.join(&format!("\n{:left$}", ""));
            out += format!("  {label}  {:width$}  {why}", name(state)).trim_end();
            out.push('\n');
        }
    }
    out
}

fn rows(start: &StartReport, difference: &SinkDifference, terminal: Terminal) -> String {
    let SinkDifference { sink, is_final_table, columns, unexpected, missing } = difference;
    let sink = &start.titles[sink];
    let sink = if *is_final_table { format!("{sink} in the end") } else { sink.clone() };
    let names = [sink.as_str(), ""].into_iter().chain(columns.iter().map(String::as_str));
    let mut table = Table::default().texts(&Vec::from_iter(names));
    for (label, sample) in [("unexpected", unexpected), ("missing", missing)] {
        let mut label = format!("{} {label}", sample.count); // Only in the first row.
        for row in &sample.first {
            let cells = row.iter().map(|cell| printable(cell));
            table.row([std::mem::take(&mut label)].into_iter().chain(cells));
        }
    }
    table.render(2, terminal)
}

fn verdict(start: &StartReport, terminal: Terminal) -> String {
    let sentence =
        wrap(&printable(&start.sentence), terminal.width().saturating_sub(12)).join("\n  ");
    format!("{}: {sentence}\n", terminal.styled(start.exit.style(), start.verdict))
}

fn start(start: &StartReport, terminal: Terminal) -> String {
    let mut out = verdict(start, terminal) + &states(&start.states, terminal);
    out.extend(start.sinks.iter().map(|sink| format!("\n{}", rows(start, sink, terminal))));
    out
}

/// An effect with one reason, and the parts of the scripts that it has reached.
struct SharedEffect<'a> {
    effect: &'a EffectReport,
    places: Vec<String>,
}

/// Returns the effects that bear on results, the most severe first.
fn shared_effects(start: &StartReport) -> Vec<SharedEffect<'_>> {
    let mut shared: Vec<SharedEffect<'_>> = Vec::new();
    for state in &start.states {
        for effect in state.effects.iter().filter(|effect| effect.kind > StateEffect::Dropped) {
            let place = match state.line {
                0 => state.part.clone(),
                line => format!("{} ({}:{line})", state.part, state.file),
            };
            match shared.iter_mut().find(|known| known.effect == effect) {
                Some(known) if known.places.contains(&place) => {}
                Some(known) => known.places.push(place),
                None => shared.push(SharedEffect { effect, places: vec![place] }),
            }
        }
    }
    shared.sort_by_key(|shared| std::cmp::Reverse(shared.effect.kind));
    shared
}

fn effects(start: &StartReport, terminal: Terminal) -> String {
    let shared = shared_effects(start);
    let limit = if start.exit == ExitStatus::Holds { SHOWN_EFFECTS } else { usize::MAX };
    let lines = shared.iter().take(limit).map(|SharedEffect { effect, places }| {
        terminal.line(effect.effect, &printable(&format!("{}: {}", places.join(", "), effect.why)))
    });
    let more = (shared.len() > limit).then(|| format!("and {} more", shared.len() - limit));
    lines.chain(more.map(|text| terminal.line("", &text))).collect()
}

/// Counts the operators whose state is kept, and names the sinks whose rows differ.
fn restored(start: &StartReport, terminal: Terminal) -> String {
    let is_kept = |state: &&StateReport| state.effects[0].kind == StateEffect::Kept;
    let kept = start.states.iter().filter(is_kept).count();
    let mut text =
        format!("the state of {kept} of {}", plural(start.states.len() as u64, "operator"));
    let sinks = Vec::from_iter(start.titles.values().map(String::as_str));
    if !sinks.is_empty() {
        text += &format!("; a new job has other rows in {}", sinks.join(", "));
    }
    terminal.line("kept", &printable(&text))
}

fn advice(start: &StartReport, terminal: Terminal) -> String {
    let effects = || start.states.iter().flat_map(|state| &state.effects);
    let advice = BTreeSet::from_iter(effects().filter_map(|effect| effect.advice));
    let mut out = String::from_iter(advice.iter().map(|text| terminal.line("advice", text)));
    let silent = effects().filter(|effect| StateEffect::SILENT.contains(&effect.kind));
    let names = Vec::from_iter(BTreeSet::from_iter(silent.map(|effect| effect.effect)));
    if start.phase.is_none() && !names.is_empty() {
        out += &terminal.line("accept", &format!("with --allow {}", names.join(",")));
    }
    out
}

/// Renders one table for each sink that differs: its final rows if they do, or else its changes.
fn wrong_rows(start: &StartReport, terminal: Terminal) -> String {
    let has_final_table =
        |sink: &str| start.sinks.iter().any(|other| other.is_final_table && other.sink == sink);
    let shown = start.sinks.iter().filter(|one| one.is_final_table || !has_final_table(&one.sink));
    shown.map(|difference| rows(start, difference, terminal) + "\n").collect()
}

fn short_page(report: &UpgradeReport, terminal: Terminal) -> String {
    let start = &report.starts[0];
    let mut out = verdict(start, terminal) + &effects(start, terminal);
    if start.exit == ExitStatus::Holds {
        out += &restored(start, terminal);
    } else {
        out += &unless_empty("\n", &wrong_rows(start, terminal), "");
    }
    let other = report.starts.get(1);
    if let Some(StartReport { ignore_unclaimed_state, verdict, sentence, .. }) = other {
        let label = if *ignore_unclaimed_state { "with" } else { "without" };
        let text = format!("--ignore-unclaimed-state: {verdict}: {sentence}");
        out += &terminal.line(label, &printable(&text));
    }
    if start.exit == ExitStatus::Broken && other.is_none_or(|other| other.exit != ExitStatus::Holds)
    {
        out += &advice(start, terminal);
    }
    out.extend(
        report.brief.iter().map(|(kind, text)| terminal.line(kind.label(), &printable(text))),
    );
    out
}

pub(super) fn page(report: &UpgradeReport, terminal: Terminal) -> String {
    if !terminal.is_verbose() {
        return short_page(report, terminal);
    }
    let heading = |text: &str| format!("\n{}\n", terminal.styled(Style::Bold, text));
    let mut out = start(&report.starts[0], terminal);
    if report.starts[0].exit == ExitStatus::Broken {
        out += &unless_empty("\n", &advice(&report.starts[0], terminal), "");
    }
    if let Some(other) = report.starts.get(1) {
        let with = if other.ignore_unclaimed_state { "With" } else { "Without" };
        out += &heading(&format!("{with} ignore-unclaimed-state"));
        out += &start(other, terminal);
        out += &heading("Operators (an id follows from position and [chain])");
        for (label, chains) in ["old", "new"].iter().zip(&report.chains) {
            let chains: Vec<_> =
                chains.iter().map(|chain| format!("[{}]", chain.join(" > "))).collect();
            out += &labelled(label, &chains.join(" "), 2, 5, terminal);
        }
    }
    if !report.chains[0].is_empty() {
        out += &heading("Notes");
        out += &terminal.paragraph(&format!(
            "{}, with {} before the stop and {} after it.",
            report.flink.as_ref().map_or("By the rules of Flink 2.3", |_| "With a real savepoint"),
            plural(report.records_before as u64, "record"),
            report.records_after
        ));
    }
    out.extend(report.notes.iter().map(|note| terminal.paragraph(&printable(note))));
    out
}

/// Renders one test case, whose description is the page.
pub(super) fn junit(report: &UpgradeReport) -> String {
    let start = &report.starts[0];
    let (verdict, exit, page) = (start.verdict, start.exit, page(report, Terminal::NONE));
    JunitResult { verdict, exit, sentence: &start.sentence, page }.to_xml(&report.old, &report.new)
}

pub(super) struct JunitResult<'a> {
    pub(super) verdict: &'a str,
    pub(super) exit: ExitStatus,
    pub(super) sentence: &'a str,
    pub(super) page: String,
}

impl JunitResult<'_> {
    pub(super) fn to_xml(&self, old: &str, new: &str) -> String {
        let mut status = junit_status(self.exit);
        status.set_type(self.verdict).set_message(self.sentence).set_description(&self.page);
        junit_xml(new, vec![TestCase::new(format!("upgrade from {old}"), status)])
    }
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
    let result = ResultJson {
        verdict: start.verdict,
        passed: start.exit == ExitStatus::Holds,
        summary: start.sentence.clone(),
        report: page(report, Terminal::NONE.short()),
        seed: Some(seed.to_string()),
        warnings: warnings_among(&report.brief),
        effects: effects.collect(),
        ..ResultJson::default()
    };
    result.document(report)
}

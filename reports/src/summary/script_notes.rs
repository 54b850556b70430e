//! Notes on a SQL script: its tables, and its differences from the job that ran.
//!
//! The planner attaches notes to a script: a `Stub` for a part that is replaced by a simpler one, a
//! `Cut` for a value that is reduced to the limits of the simulation, and `PassedOver` for an
//! option that is ignored.

use std::ops::Range;

use stormglass_flink_rules::script_hazards;
use stormglass_flink_rules::starts_at_end;
use stormglass_flink_rules::stubs::ignored_recovery_options;
use stormglass_format::problem::source_map::ScriptPlace;
use stormglass_format::scenario::{
    InputSource, MAX_SCRIPT_INTERVAL, Scenario, ScenarioScript, TableOrigin,
};
use stormglass_sql_plan::{NoteTopic, ScriptNote, ScriptNoteKind, generator_rows};

use crate::page::{LABEL_WIDTH, WIDTH, columns};
use crate::report::{Page, Urgency};
use crate::text::words::{join_with_and, plural};

/// Width of the text after a label, in columns.
const ROOM: usize = WIDTH - LABEL_WIDTH;
pub(crate) const STUBS_AND_CUTS: &[ScriptNoteKind] = &[ScriptNoteKind::Stub, ScriptNoteKind::Cut];

/// The kind of a line in a short report.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NoteKind {
    Warning,
    Skipped,
    LeftOut,
    Error,
    Limit,
    Assumed,
    Stub,
    Ignored,
}

impl NoteKind {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Warning => "warning",
            Self::Skipped => "skipped",
            Self::LeftOut => "left out",
            Self::Error => "error",
            Self::Limit => "limit",
            Self::Assumed => "assumed",
            Self::Stub => "stub",
            Self::Ignored => "ignored",
        }
    }
}

/// Returns labelled lines on the script of a scenario; none if it has no script.
pub(crate) fn lines(scenario: &Scenario) -> Vec<(&'static str, String)> {
    let Some(parsed) = scenario.origin.script() else { return Vec::new() };
    let (script, mut lines) = (parsed.script(), Vec::new());
    let (settings, mut outputs) = (script.settings(), script.outputs());
    for (table, topic) in scenario.script_topics().iter().filter(|(table, _)| !table.is_internal) {
        let origin = match scenario.origin_of(table, topic) {
            TableOrigin::Sample(file) => file,
            TableOrigin::Inserts => "the inserts that write it, without faults",
            TableOrigin::Generator => "generated rows",
        };
        lines.push(("reads", format!("{} from {origin}", table.name)));
    }
    outputs.dedup_by_key(|output| output.sink);
    for output in &outputs {
        let Some(delivery) = scenario.topology.sinks.get(output.sink) else { continue };
        let delivery = match delivery {
            _ if delivery.is_transactional() => "in transactions",
            _ if delivery.is_keyed() => "as upserts, at least once",
            _ => "at least once",
        };
        lines.push(("writes", format!("{} {delivery}", output.sink)));
    }
    let applied = settings.applied.iter();
    lines.extend(applied.map(|option| ("settings", format!("{} = {}", option.key, option.value))));
    let spans = [parsed.options.checkpoint_interval(), parsed.options.min_pause()];
    if spans.iter().flatten().any(|span| *span > MAX_SCRIPT_INTERVAL) {
        let text = format!(
            "the checkpoint interval and pause are capped at {MAX_SCRIPT_INTERVAL}, \
             unless keys such as `checkpoint.interval` set them"
        );
        lines.push(("stub", text));
    }
    for (first, topic) in scenario.script_topics() {
        let InputSource::Rows { count, .. } = topic.source else { continue };
        if scenario.origin_of(first, topic) == TableOrigin::Inserts {
            continue;
        }
        let remedy = format!("`topics.{}.rows.count` sets their number", first.name);
        let is_json = first.format.as_ref().is_some_and(|format| format.name == "json");
        for table in script.sources().into_iter().filter(|source| source.storage == first.storage) {
            let mut note = |text| lines.push(("stub", format!("table `{}`: {text}", table.name)));
            if let Ok(Some(rows)) = generator_rows(table)
                && rows as u64 > count
            {
                note(format!("{count} of its {rows} rows are generated; {remedy}"));
            }
            if let Some(offset) = table.first_offset().filter(|offset| *offset > 0) {
                note(format!("it starts at offset {offset} of {count} generated rows; {remedy}"));
            }
            if table.columns != first.columns && !(is_json && table.format == first.format) {
                note(format!("it reads the rows that are generated for `{}`", first.name));
            }
        }
    }
    // Remove from each note's list the options that the run does simulate.
    let followed = followed(scenario);
    for (label, text) in located(parsed) {
        let (place, list) = text.rsplit_once(": ").expect("it is located");
        let rest = Vec::from_iter(list.split(", ").filter(|key| !followed.contains(key)));
        if !rest.is_empty() {
            lines.push((label, format!("{place}: {}", rest.join(", "))));
        }
    }
    lines.extend(ignored_start(parsed).map(|text| ("warning", text)));
    let inputs = scenario.unsimulated();
    lines.extend(inputs.iter().map(|input| ("left out", scenario.describe_input(input))));
    for hazard in script_hazards(script) {
        let text = format!("{} ({})", hazard.message, hazard.kind.name());
        lines.push(("can differ", format!("{}: {text}", parsed.place(&hazard.location))));
    }
    lines.dedup();
    lines
}

/// Returns the labelled notes of a short report. Notes of one kind are merged, except for warnings.
/// `replaced` lists the kinds of notes that count as stubs, and `followed` the options that a run
/// simulates, which are not reported as ignored.
pub(crate) fn brief(
    parsed: &ScenarioScript,
    replaced: &[ScriptNoteKind],
    followed: &[&str],
) -> Vec<(NoteKind, String)> {
    let mut lines =
        Vec::from_iter(warnings(parsed).into_iter().map(|text| (NoteKind::Warning, text)));
    lines.extend(stubs(parsed, replaced).map(|text| (NoteKind::Stub, text)));
    lines.extend(passed_over(parsed, followed).map(|text| (NoteKind::Ignored, text)));
    lines
}

/// Adds labelled lines such as those of [`brief`].
pub(crate) fn add(page: &mut Page, lines: &[(NoteKind, String)]) {
    for (kind, text) in lines {
        let is_note = matches!(kind, NoteKind::Assumed | NoteKind::Stub | NoteKind::Ignored);
        page.line(if is_note { Urgency::Note } else { Urgency::Warning }, kind.label(), text);
    }
}

/// Returns all notes of the planner, each with its label and its place.
pub(crate) fn located(parsed: &ScenarioScript) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    for (kind, label) in [
        (ScriptNoteKind::Cut, "stub"),
        (ScriptNoteKind::Stub, "stub"),
        (ScriptNoteKind::PassedOver, "ignored"),
        (ScriptNoteKind::Version, "release"),
    ] {
        for note in parsed.notes().filter(|note| note.kind == kind) {
            lines.push((label, format!("{}: {}", parsed.place(&note.location), note.text)));
        }
    }
    lines
}

pub(super) fn warnings(parsed: &ScenarioScript) -> Vec<String> {
    let warning = |note: &ScriptNote| match (&note.topic, note.kind) {
        (NoteTopic::OnConflict, _) => {
            Some("Flink 2.3 needs ON CONFLICT here, such as DO DEDUPLICATE".to_string())
        }
        (NoteTopic::LikelyError, _) => Some(format!("ignoring {}", note.text)),
        (_, ScriptNoteKind::Version) => Some(note.text.clone()),
        _ => None,
    };
    let notes = parsed.notes();
    let located_texts = notes.filter_map(|note| Some((warning(note)?, note.location.clone())));
    with_lines(parsed, located_texts)
        .into_iter()
        .map(|(text, lines)| format!("{lines}: {text}"))
        .collect()
}

/// Warns of sources that skip existing records in Flink, but not in a run.
pub(super) fn ignored_start(parsed: &ScenarioScript) -> Option<String> {
    let sources = parsed.script().sources().into_iter().filter(|table| starts_at_end(table));
    let tables = distinct(sources.map(|table| table.name.clone()));
    (!tables.is_empty()).then(|| {
        format!(
            "all rows of {} are read; Flink starts at the latest offset",
            join_with_and(&tables)
        )
    })
}

fn stubs(parsed: &ScenarioScript, kinds: &[ScriptNoteKind]) -> Option<String> {
    let replaced = parsed.notes().filter(|note| kinds.contains(&note.kind));
    let texts = replaced.map(|note| match &note.topic {
        NoteTopic::TablePart(text) => text.clone(),
        _ => note.text.clone(),
    });
    first_that_fit(distinct(texts), ROOM * 7 / 4)
}

/// Returns the options that the planner ignores but a run simulates.
pub(crate) fn followed(scenario: &Scenario) -> &'static [&'static str] {
    let mut tables = scenario.script_topics().into_iter();
    match tables.any(|(table, _)| scenario.auto_commit(&table.name).is_some()) {
        true => &[
            "properties.enable.auto.commit",
            "properties.auto.commit.interval.ms",
            "scan.startup.mode",
            "sink.buffer-flush.max-rows",
            "sink.buffer-flush.interval",
        ],
        false => &[],
    }
}

/// Summarizes the ignored options in one line, except for the `followed` ones.
fn passed_over(parsed: &ScenarioScript, followed: &[&str]) -> Option<String> {
    let notes = parsed.notes();
    let notes = notes.filter(|note| note.kind == ScriptNoteKind::PassedOver);
    let tables = notes.clone().filter(|note| note.topic == NoteTopic::TableOptions).count() as u64;
    let options =
        (tables > 0).then(|| format!("some connector options of {}", plural(tables, "table")));
    let others = notes.filter(|note| note.topic == NoteTopic::Other).map(|note| note.text.clone());
    let mut keys = ignored_recovery_options(&parsed.script().job);
    keys.retain(|key| !followed.contains(key));
    let keys = Vec::from_iter(keys).join(", ");
    let recovery = (tables > 0 && !keys.is_empty()).then(|| format!("recovery options: {keys}"));
    first_that_fit(distinct(recovery.into_iter().chain(options).chain(others)), ROOM)
}

/// Lists the hazards that the plan shows, whether or not they occur in a run.
pub(super) fn risks(parsed: &ScenarioScript) -> Option<String> {
    let hazards = script_hazards(parsed.script()).into_iter();
    let located_kinds = hazards.map(|hazard| (hazard.kind.name().to_string(), hazard.location));
    let kinds = with_lines(parsed, located_kinds)
        .into_iter()
        .map(|(kind, lines)| format!("{kind} in {lines}"));
    let kinds = kinds.reduce(|list, kind| format!("{list}; {kind}"))?;
    Some(format!("{kinds} may cause wrong rows; run `check` to find out"))
}

/// Returns each distinct text with the script lines at which it occurs: `lines 3 and 8`.
pub(crate) fn with_lines(
    parsed: &ScenarioScript,
    located_texts: impl Iterator<Item = (String, Range<usize>)>,
) -> Vec<(String, String)> {
    let mut located_texts = Vec::from_iter(located_texts);
    located_texts.sort_by_key(|(_, location)| parsed.place(location));
    let locate = |text: &String| {
        let equal = located_texts.iter().filter(|(other, _)| other == text);
        let locations = Vec::from_iter(equal.map(|(_, location)| location));
        let places = Vec::from_iter(locations.iter().map(|location| parsed.place(location)));
        let lines = lines_text(places.iter(), &|lines| join_with_and(lines));
        (text.clone(), lines + &parsed.sinks_at(&locations))
    };
    distinct(located_texts.iter().map(|(text, _)| text)).into_iter().map(locate).collect()
}

/// Formats script locations, grouped by file. `join` lists the lines of one file.
pub(crate) fn lines_text<'a>(
    places: impl Iterator<Item = &'a ScriptPlace>,
    join: &dyn Fn(&[String]) -> String,
) -> String {
    let mut places = distinct(places);
    places.sort();
    let files = places.chunk_by(|a, b| a.file == b.file).map(|places| {
        let lines = Vec::from_iter(places.iter().map(|place| place.line.to_string()));
        let noun = if lines.len() == 1 { "line" } else { "lines" };
        format!("{noun} {}{}", join(&lines), places[0].of_file())
    });
    Vec::from_iter(files).join(", ")
}

/// Removes duplicates, and keeps the order of first appearance.
pub(crate) fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut unique = Vec::new();
    for item in items {
        if !unique.contains(&item) {
            unique.push(item);
        }
    }
    unique
}

/// Joins the texts that fit into `width` columns, at least one, and counts the others.
fn first_that_fit(texts: Vec<String>, width: usize) -> Option<String> {
    let list = |shown: usize| match texts.len() - shown {
        0 => texts.join("; "),
        more => format!("{}; {more} more (-v)", texts[..shown].join("; ")),
    };
    (1..=texts.len()).rev().find(|shown| *shown == 1 || columns(&list(*shown)) <= width).map(list)
}

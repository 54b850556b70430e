//! Notes on a SQL script: its tables, and its differences from the job that ran.

use std::ops::Range;

use stormglass_flink_rules::script_hazards;
use stormglass_format::scenario::{InputSource, MAX_SCRIPT_INTERVAL, Scenario};
use stormglass_sql::ScriptNoteKind;
use stormglass_sql::generator_rows;

/// Returns labelled lines on the script of a scenario; none if it has no script.
pub(crate) fn lines(scenario: &Scenario) -> Vec<(&'static str, String)> {
    let Some(parsed) = scenario.origin.script() else { return Vec::new() };
    let (script, mut lines) = (parsed.script(), Vec::new());
    let (settings, mut outputs) = (script.settings(), script.outputs());
    for (table, topic) in scenario.script_topics() {
        let origin = topic.source.file().unwrap_or("generated rows");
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
            "the interval and pause of checkpoints are cut to {MAX_SCRIPT_INTERVAL}, \
             unless keys such as `checkpoint.interval` set them"
        );
        lines.push(("stand-in", text));
    }
    for (first, topic) in scenario.script_topics() {
        let InputSource::Rows { count, .. } = topic.source else { continue };
        let remedy = format!("`topics.{}.rows.count` sets their number", first.name);
        let is_json = first.format.as_ref().is_some_and(|format| format.name == "json");
        for table in script.sources().into_iter().filter(|source| source.storage == first.storage) {
            let mut note =
                |text| lines.push(("stand-in", format!("table `{}`: {text}", table.name)));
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
    let located =
        |location: &Range<usize>, text: &str| format!("line {}: {text}", parsed.line(location));
    for (kind, label) in [
        (ScriptNoteKind::Cut, "stand-in"),
        (ScriptNoteKind::StandIn, "stand-in"),
        (ScriptNoteKind::PassedOver, "passed over"),
        (ScriptNoteKind::Version, "release"),
    ] {
        let notes = script.notes().iter().filter(|note| note.kind == kind);
        lines.extend(notes.map(|note| (label, located(&note.location, &note.text))));
    }
    let inputs = scenario.unsimulated();
    lines.extend(inputs.iter().map(|input| ("left out", scenario.describe_input(input))));
    for hazard in script_hazards(script) {
        let text = format!("{} ({})", hazard.message, hazard.kind.name());
        lines.push(("can differ", located(&hazard.location, &text)));
    }
    lines.dedup();
    lines
}

//! Notes on a SQL script: its tables, and its differences from the job that ran.

use std::ops::Range;

use stormglass_format::scenario::{MAX_SCRIPT_INTERVAL, Scenario};
use stormglass_sql::ScriptNoteKind;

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
    lines.extend(applied.map(|(key, value)| ("settings", format!("{key} = {value}"))));
    let spans =
        [settings.checkpoint_interval, settings.checkpoint_min_pause, settings.checkpoint_timeout];
    if spans.iter().flatten().any(|span| *span > MAX_SCRIPT_INTERVAL) {
        let text = format!(
            "the interval, pause and timeout of checkpoints are cut to {MAX_SCRIPT_INTERVAL}, \
             unless keys such as `checkpoint.interval` set them"
        );
        lines.push(("stand-in", text));
    }
    for source in parsed.topics() {
        if outputs.iter().filter_map(|of| of.target).any(|target| target.place == source.place) {
            let text = format!("{} is read from its own input, not from the INSERT", source.name);
            lines.push(("stand-in", text));
        }
    }
    let at =
        |location: &Range<usize>, text: &str| format!("line {}: {text}", parsed.line(location));
    for (kind, label) in [
        (ScriptNoteKind::StandIn, "stand-in"),
        (ScriptNoteKind::PassedOver, "passed over"),
        (ScriptNoteKind::Version, "release"),
    ] {
        let notes = script.notes().iter().filter(|note| note.kind == kind);
        lines.extend(notes.map(|note| (label, at(&note.location, &note.text))));
    }
    for hazard in script.hazards() {
        let text = format!("{} ({})", hazard.message, hazard.kind.name());
        lines.push(("can differ", at(&hazard.location, &text)));
    }
    lines.dedup();
    lines
}

//! Draws the topics of generated topologies and queries.

use super::draft::Draft;

/// Names of the topics.
const TOPICS: [&str; 3] = ["input", "second", "third"];

fn settings_key(topic: &str) -> String {
    if topic == "input" { topic.to_string() } else { format!("topics.{topic}") }
}

/// Draws the format of a topic for SQL. Returns the first columns and the last options that its
/// table needs for it.
pub(super) fn draw_format(draft: &mut Draft<'_>, topic: &str) -> (&'static str, String) {
    if draft.has(("topics", "one with two sources")) {
        return Default::default();
    }
    // The other topics would lie where `input` does.
    let may_be_database = topic != "input" || draft.has(("topics", "one"));
    let all = [("none", 4), ("csv", 1), ("json", 4), ("debezium-json", 2), ("database", 4)];
    let all = all.map(|(name, weight)| (name, weight, name));
    let offered =
        if draft.has(("times", "one sequence")) { 2 } else { 4 + usize::from(may_be_database) };
    let format = draft.weighted("format", &all[..offered]);
    let key = settings_key(topic);
    if !matches!(format, "none" | "csv") {
        let name =
            if format == "json" { draft.choose("json", &["json", "json-nulls"]) } else { format };
        draft.set(&format!("{key}.generator.name"), format!("'{name}'"));
    }
    match format {
        "none" => Default::default(),
        "database" => {
            let share = *draft.pick(&["0%", "30%"]);
            let service = format!("{{ kind = 'debezium', snapshot-at = '{share}' }}");
            draft.set(&format!("services.{topic}-db"), service);
            draft.set(&format!("{key}.service"), format!("'{topic}-db'"));
            ("id INT, ", String::new())
        }
        _ => ("", format!(", 'format' = '{format}'")),
    }
}

/// Draws the topics, and returns the one that each source reads.
pub(super) fn draw(draft: &mut Draft<'_>) -> Vec<&'static str> {
    let all: [(&str, u64, &[&str]); 4] = [
        ("one", 3, &TOPICS[..1]),
        ("two", 3, &TOPICS[..2]),
        ("three", 2, &TOPICS),
        ("one with two sources", 2, &["input", "input"]),
    ];
    let sources = draft.weighted("topics", &all);
    // Only without ties and disorder do versions of rows and frames of rows have one result.
    let is_sequence = draft.weighted("times", &[("any", 2, false), ("one sequence", 1, true)]);
    for topic in TOPICS.into_iter().filter(|topic| sources.contains(topic)) {
        let table = settings_key(topic);
        let order = match draft.has(("topics", "one with two sources")) {
            true => "two-tables",
            false if is_sequence => "ordered",
            false => {
                draft.choose("order", &["ordered", "disordered", "late", "edges", "many-keys"])
            }
        };
        let (partitions, records) =
            (draft.between(1, if is_sequence { 1 } else { 3 }), draft.between(40, 120));
        draft.set(&format!("{table}.generator.name"), format!("'{order}'"));
        draft.set(&format!("{table}.generator.limit"), records);
        draft.set(&format!("{table}.rate"), format!("'{}/s'", records / 6));
        draft.set(&format!("{table}.partitions"), partitions);
        let spreads =
            [("even", 6, None), ("skewed", 1, Some("[4, 1, 2]")), ("empty", 1, Some("[1, 0]"))];
        if !is_sequence && let Some(shares) = draft.weighted("partitions", &spreads) {
            draft.set(&format!("{table}.shares"), shares);
        }
    }
    sources.to_vec()
}

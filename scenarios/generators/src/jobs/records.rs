//! Draws the topics of generated topologies, queries and scripts.
//!
//! To draw is to choose at random, and a `Draft` is the job being generated. The `grid` generators
//! produce its records. Each job belongs to a `Series`, and those of the tiny series get inputs of
//! special sizes.

use super::draft::{Draft, Weighted};
use super::series::Series;

/// Suffix of the key that sets a topic's number of records.
pub(super) const RECORD_COUNT: &str = ".generator.limit";
/// Duration of the input of a tiny job that does not wait.
const TINY_SECONDS: u64 = 15;
const TOPICS: [&str; 3] = ["input", "second", "third"];
/// The generators of events in CSV.
const ORDERS: [Weighted<&str>; 4] = [
    ("ties", 1, "grid"),
    ("nulls", 2, "grid-nulls"),
    ("late", 3, "grid-late"),
    ("many keys", 1, "grid-many-keys"),
];

pub(super) fn settings_key(topic: &str) -> String {
    if topic == "input" { topic.to_string() } else { format!("topics.{topic}") }
}

/// Draws the properties of all times, for a job that depends on them.
pub(super) fn draw_times(draft: &mut Draft<'_>) {
    // Row versions and row frames have a unique result only without ties and disorder.
    draft.weighted("times", &[("any", 3, ()), ("one sequence", 1, ())]);
}

/// Draws the topics, and returns the one that each source reads.
pub(super) fn draw(draft: &mut Draft<'_>) -> Vec<&'static str> {
    let alternatives: [(&str, u64, &[&str]); 4] = [
        ("one", 3, &TOPICS[..1]),
        ("two", 3, &TOPICS[..2]),
        ("three", 2, &TOPICS),
        ("one with two sources", 1, &["input", "input"]),
    ];
    let sources = draft.weighted("topics", &alternatives);
    for topic in TOPICS.into_iter().filter(|topic| sources.contains(topic)) {
        let generator = draft.has(("topics", "one with two sources")).then_some("grid-two-tables");
        draw_topic(draft, &settings_key(topic), generator);
    }
    sources.to_vec()
}

/// Gives the topic under `key` this number of records, and the rate at which they arrive within
/// `seconds`.
pub(super) fn set_size(draft: &mut Draft<'_>, key: &str, records: u64, seconds: u64) {
    // The numbers of the records to keep were chosen for the earlier size.
    draft.job.settings.remove(&format!("{key}.keep"));
    draft.set(&format!("{key}{RECORD_COUNT}"), records);
    draft.set(&format!("{key}.rate"), format!("'{}/h'", records * 3_600 / seconds));
}

/// Draws the size and the partitions of the topic under `key`. Without a `generator`, the topic has
/// CSV events, whose nulls need `'csv.null-literal' = ''` in a table with that format.
pub(super) fn draw_topic(draft: &mut Draft<'_>, key: &str, generator: Option<&str>) {
    let is_sequence = draft.has(("times", "one sequence"));
    let generator = generator
        .or(is_sequence.then_some("grid-sequence"))
        .unwrap_or_else(|| draft.weighted("order", &ORDERS));
    // A single sequence needs a single partition. Series that test parallel state get at least two.
    let partitions = draft.between(1, if is_sequence { 1 } else { 3 })
        + u64::from(draft.position.series.has_all_state() && !is_sequence);
    let records = draft.between(40, 120);
    let (records, seconds) =
        if draft.has(("run", "long and fault-free")) { (records * 2, 30) } else { (records, 6) };
    draft.set(&format!("{key}.generator.name"), format!("'{generator}'"));
    draft.set(&format!("{key}.generator.limit"), records);
    draft.set(&format!("{key}.rate"), format!("'{}/s'", records / seconds));
    draft.set(&format!("{key}.partitions"), partitions);
    if draft.position.series == Series::Operations {
        let records = *draft.pick(&[3, 15, 40, 90]);
        set_size(draft, key, records, TINY_SECONDS);
    } else if draft.position.series == Series::Deployments {
        set_size(draft, key, records + 80, TINY_SECONDS);
    } else if draft.position.series == Series::Pauses {
        set_size(draft, key, 45, 180);
        let burst = "{ times = 40, every = '1s..3s', for = '500ms..2s' }";
        draft.set(&format!("{key}.burst"), burst);
    } else if draft.is_tiny() {
        set_size(draft, key, 45, 3);
    }
    let spreads =
        [("even", 6, None), ("skewed", 1, Some("[4, 1, 2]")), ("empty", 1, Some("[1, 0]"))];
    if !is_sequence && let Some(shares) = draft.weighted("partitions", &spreads) {
        draft.set(&format!("{key}.shares"), shares);
    }
}

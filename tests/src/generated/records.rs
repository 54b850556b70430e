//! The input of generated topologies and queries: events with a key, a value and a time.

use stormglass_engine::model::ids::Root;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_topologies::Registry;

use super::Draft;

/// Milliseconds of event time from one record of a partition to the next.
const STEP: u64 = 100;
/// The disorder that watermarks allow, in milliseconds.
pub(super) const DISORDER: u64 = 500;
/// Names of the topics.
const TOPICS: [&str; 3] = ["input", "second", "third"];

pub(super) fn register(registry: Registry) -> Registry {
    registry
        .with_generator("ordered", |seed, at| Some(event(seed, at, 0)))
        .with_generator("disordered", |seed, at| Some(event(seed, at, DISORDER)))
        .with_generator("late", |seed, at| Some(event(seed, at, 5 * DISORDER)))
        .with_generator("json", |seed, at| Some(json_event(seed, at)))
        .with_generator("debezium-json", |seed, at| Some(change_event(seed, at)))
        .with_generator("database", |seed, at| Some(statement(seed, at)))
        .with_generator("two-tables", |seed, at| {
            let table = ["a", "b", "a"][(at.offset() % 3) as usize];
            Some(format!("{table},{}", event(seed, at, DISORDER)))
        })
}

/// Returns a record `key,value,time`. A quarter of the records are delayed by less than `delay`
/// milliseconds.
fn event(seed: u64, at: Root, delay: u64) -> String {
    let mut random = RandomStream::new(seed, &[fingerprint(b"event"), at.0, delay]);
    let delayed = if random.below(4) == 0 { random.below(delay.max(1)) } else { 0 };
    let ms = 10_000 + at.offset() * STEP - delayed;
    let (key, value) = (random.below(4) * random.below(4), random.below(10));
    let (minute, second) = (ms / 60_000, ms / 1_000 % 60);
    format!("{key},{value},1970-01-01 00:{minute:02}:{second:02}.{:03}", ms % 1_000)
}

/// Returns an event as an object. Some have a number in a string, or a field that no table has.
fn json_event(seed: u64, at: Root) -> String {
    let event = event(seed, at, DISORDER);
    let [k, v, ts] = event.split(',').collect::<Vec<_>>()[..] else { unreachable!() };
    match at.offset() % 3 {
        0 => format!(r#"{{"ts": "{ts}", "more": [{{"k": 1}}], "k": "{k}", "v": {v}}}"#),
        _ => format!(r#"{{"k":{k},"v":{v},"ts":"{ts}"}}"#),
    }
}

/// Returns a change event of Debezium. A row is created and updated, and every second is deleted.
fn change_event(seed: u64, at: Root) -> String {
    let row = |back| json_event(seed, Root::new(at.partition(), at.offset() - back));
    match at.offset() % 6 {
        0 | 2 => format!(r#"{{"before":null,"after":{},"op":"c"}}"#, row(0)),
        1 | 3 => format!(r#"{{"before":{},"after":{},"op":"u"}}"#, row(1), row(0)),
        4 => format!(r#"{{"before":{},"after":null,"op":"d"}}"#, row(1)),
        _ => "null".into(),
    }
}

/// Returns a statement for a table with a key and an event. A row is inserted, updated and given
/// another key, and every second is deleted.
fn statement(seed: u64, at: Root) -> String {
    let (offset, row) = (at.offset(), event(seed, at, DISORDER));
    let (transaction, id) = (offset / 3, offset / 4 * 2);
    match offset % 8 {
        0 | 4 => format!("{transaction},insert,,{id},{row}"),
        1 | 5 => format!("{transaction},update,,{id},{row}"),
        2 | 6 => format!("{transaction},update,{id},{},{row}", id + 1),
        3 => format!("{transaction},update,,{},{row}", id + 1),
        _ => format!("{transaction},delete,{}", id + 1),
    }
}

/// Parses the key, value and time in milliseconds of a record.
pub(super) fn parse(text: &str) -> Option<[i64; 3]> {
    let mut numbers = text.rsplit([',', ' ', ':', '.']).map(|part| part.parse::<i64>().ok());
    let (milli, second, minute) = (numbers.next()??, numbers.next()??, numbers.next()??);
    let (value, key) = (numbers.nth(2)??, numbers.next()??);
    Some([key, value, (minute * 60 + second) * 1_000 + milli])
}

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
    let all = [("none", 4), ("csv", 1), ("json", 2), ("debezium-json", 2), ("database", 4)];
    let all = all.map(|(name, weight)| (name, weight, name));
    let format = draft.weighted("format", &all[..4 + usize::from(may_be_database)]);
    let key = settings_key(topic);
    if !matches!(format, "none" | "csv") {
        draft.set(&format!("{key}.generator.name"), format!("'{format}'"));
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
    for topic in TOPICS.into_iter().filter(|topic| sources.contains(topic)) {
        let table = settings_key(topic);
        let order = match draft.has(("topics", "one with two sources")) {
            true => "two-tables",
            false => draft.choose("order", &["ordered", "disordered", "late"]),
        };
        let (partitions, records) = (draft.between(1, 3), draft.between(40, 120));
        draft.set(&format!("{table}.generator.name"), format!("'{order}'"));
        draft.set(&format!("{table}.generator.limit"), records);
        draft.set(&format!("{table}.rate"), format!("'{}/s'", records / 6));
        draft.set(&format!("{table}.partitions"), partitions);
        let spreads =
            [("even", 6, None), ("skewed", 1, Some("[4, 1, 2]")), ("empty", 1, Some("[1, 0]"))];
        if let Some(shares) = draft.weighted("partitions", &spreads) {
            draft.set(&format!("{table}.shares"), shares);
        }
    }
    sources.to_vec()
}

//! The input of generated topologies and queries: events with a key, a value and a time.
//!
//! Each generator is a pure function of the seed and a `Root`, the partition and offset of a
//! record.

use stormglass_api::ids::Root;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;

use self::grid::Grid;

mod grid;

/// Generates the record for a seed, partition and offset; `None` past the end of the partition.
pub(crate) type Generator = fn(u64, Root) -> Option<String>;

/// Milliseconds of event time from one record of a partition to the next.
const STEP: u64 = 100;
const HOUR: i64 = 3_600_000;
/// The out-of-orderness that watermarks allow, in milliseconds.
pub const DISORDER: u64 = 500;

/// The fields of an event, all of them integers. The key and the value can be null.
pub(super) const FIELDS: [&str; 3] = ["key", "value", "time"];
/// The second stream of the bolt `split`.
pub const ODD: &str = "odd";

/// Returns the key, value and time of an event, with 0 for a null.
pub(super) fn event(tuple: &Tuple<'_>) -> [i64; 3] {
    FIELDS.map(|field| tuple.get(field).and_then(Value::as_int).unwrap_or(0))
}

/// The record generators by name. Stored cases refer to them, so a generator's output must never
/// change.
pub(crate) const GENERATORS: &[(&str, Generator)] = &[
    ("grid", |seed, at| Some(Grid::Ties.csv(seed, at))),
    ("grid-sequence", |seed, at| Some(Grid::Sequence.csv(seed, at))),
    ("grid-nulls", |seed, at| Some(Grid::Nulls.csv(seed, at))),
    ("grid-late", |seed, at| Some(Grid::Late.csv(seed, at))),
    ("grid-many-keys", |seed, at| Some(Grid::ManyKeys.csv(seed, at))),
    ("grid-json", |seed, at| Some(grid::json(seed, at))),
    ("grid-debezium", |seed, at| Some(grid::debezium(seed, at))),
    ("grid-database", |seed, at| Some(statement(at, &Grid::Nulls.csv(seed, at)))),
    ("grid-two-tables", |seed, at| Some(with_table(at, &Grid::Nulls.csv(seed, at)))),
    ("ordered", |seed, at| Some(delayed_event(seed, at, 0))),
    ("disordered", |seed, at| Some(delayed_event(seed, at, DISORDER))),
    ("late", |seed, at| Some(delayed_event(seed, at, 5 * DISORDER))),
    ("edges", |seed, at| Some(edge_event(seed, at))),
    ("many-keys", |seed, at| Some(spread_event(seed, at))),
    ("json", |seed, at| Some(json_event(seed, at))),
    ("debezium-json", |seed, at| Some(change_event(seed, at))),
    ("database", |seed, at| Some(statement(at, &delayed_event(seed, at, DISORDER)))),
    // Values of all types in many notations. The first field is what Flink 2.3.0 reads from them.
    ("typed-json", |_, at| line(include_str!("typed.jsonl"), at)),
    ("typed-csv", |_, at| line(include_str!("typed.csv"), at)),
    ("labels", |_, at| Some(format!(r#"{{"k":{},"name":"{}"}}"#, at.offset() % 5, at.offset()))),
    ("two-tables", |seed, at| Some(with_table(at, &delayed_event(seed, at, DISORDER)))),
];

/// Puts the name of one of two tables before a row.
fn with_table(position: Root, row: &str) -> String {
    format!("{},{row}", ["a", "b", "a"][(position.offset() % 3) as usize])
}

/// Returns the line of `text` whose index is the record's offset.
fn line(text: &str, position: Root) -> Option<String> {
    text.lines().nth(position.offset() as usize).map(String::from)
}

/// Returns a record `key,value,time`. A quarter of the records are delayed by less than `delay`
/// milliseconds.
fn delayed_event(seed: u64, position: Root, delay: u64) -> String {
    let mut random = RandomStream::new(seed, &[fingerprint(b"event"), position.0, delay]);
    let delayed = if random.below(4) == 0 { random.below(delay.max(1)) } else { 0 };
    let ms = 10_000 + position.offset() * STEP - delayed;
    let (key, value) = (random.below(4) * random.below(4), random.below(10));
    format_event(key as i64, value as i64, ms)
}

fn format_event(key: i64, value: i64, ms: u64) -> String {
    format!("{key},{value},{}", timestamp(ms as i64))
}

/// Formats a time within an hour of 1970.
fn timestamp(ms: i64) -> String {
    let (hour, ms) = if ms < 0 { ("1969-12-31 23", ms + HOUR) } else { ("1970-01-01 00", ms) };
    format!("{hour}:{:02}:{:02}.{:03}", ms / 60_000, ms / 1_000 % 60, ms % 1_000)
}

/// Returns an event with the extreme values of `INT`, at or next to a window or watermark boundary.
/// The keys `n` and `-n - 1` have the same hash code as a Java `Long`.
fn edge_event(seed: u64, position: Root) -> String {
    let mut random = RandomStream::new(seed, &[fingerprint(b"edges"), position.0]);
    let mut pick =
        |choices: &[i32]| i64::from(choices[random.below(choices.len() as u64) as usize]);
    let key = pick(&[0, 0, 0, -1, -1, 1, i32::MAX, i32::MIN]);
    let value = pick(&[0, 0, 1, -1, 3, 7, 7, 9, i32::MAX, i32::MIN]);
    let delay = pick(&[0, 0, 0, 100, 400, DISORDER as i32 - 2]) + pick(&[-1, 0, 0, 1]);
    format_event(key, value, (10_000 - delay) as u64 + position.offset() / 2 * 2 * STEP)
}

/// Returns an event whose key, value and time rarely repeat, except that half of all events share
/// one key.
fn spread_event(seed: u64, position: Root) -> String {
    let mut random = RandomStream::new(seed, &[fingerprint(b"many keys"), position.0]);
    let (key, value) = (random.below(2) * random.below(90), random.below(200));
    // The XOR reverses the times within each four records.
    let ms = 10_000 + (position.offset() ^ 3) * STEP + u64::from(position.partition().0);
    format_event(key as i64, value as i64, ms)
}

/// Returns an event as an object. Some have a number in a string, or a field that no table has.
fn json_event(seed: u64, position: Root) -> String {
    let event = delayed_event(seed, position, DISORDER);
    let [k, v, ts] = event.split(',').collect::<Vec<_>>()[..] else { unreachable!() };
    match position.offset() % 3 {
        0 => format!(r#"{{"ts": "{ts}", "more": [{{"k": 1}}], "k": "{k}", "v": {v}}}"#),
        _ => format!(r#"{{"k":{k},"v":{v},"ts":"{ts}"}}"#),
    }
}

/// Returns a Debezium change event. Each row is created and updated, and every second row is
/// deleted.
fn change_event(seed: u64, position: Root) -> String {
    let row = |back| json_event(seed, Root::new(position.partition(), position.offset() - back));
    match position.offset() % 6 {
        0 | 2 => format!(r#"{{"before":null,"after":{},"op":"c"}}"#, row(0)),
        1 | 3 => format!(r#"{{"before":{},"after":{},"op":"u"}}"#, row(1), row(0)),
        4 => format!(r#"{{"before":{},"after":null,"op":"d"}}"#, row(1)),
        _ => "null".into(),
    }
}

/// Returns a database change for a table whose rows are a key and an event. Each row is inserted,
/// updated and given another key, and every second row is deleted.
fn statement(position: Root, row: &str) -> String {
    let offset = position.offset();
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
pub(super) fn parse(text: &str) -> Option<[Value; 3]> {
    // Read `key,value,date hour:minute:second.milli` from the end. Hour 23 is the last one of 1969.
    let mut parts = text.rsplit([',', ' ', ':', '.']);
    let mut number = || parts.next()?.parse::<i64>().ok();
    let (milli, second, minute) = (number()?, number()?, number()?);
    let hour = if number() == Some(23) { -HOUR } else { 0 };
    let field = |text: &str| match text {
        "" => Some(Value::Null),
        _ => text.parse::<i64>().ok().map(Value::Int),
    };
    // Skip the date.
    let (value, key) = (field(parts.nth(1)?)?, field(parts.next()?)?);
    Some([key, value, Value::Int(hour + (minute * 60 + second) * 1_000 + milli)])
}

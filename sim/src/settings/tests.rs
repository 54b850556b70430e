//! Tests of reading and writing settings, and of their error messages.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec;

use serde::Deserialize;

use super::*;
use crate::time::Span;
use crate::units::{Rate, Size};

#[derive(Default, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Job {
    time_out: Option<Span>,
    buffer: Option<Size>,
    rates: BTreeMap<u16, Rate>,
    offset: i8,
    pair: (u8, bool),
    modes: Vec<Mode>,
    source: Option<Source>,
    extra: Option<Flattened>,
    next: Option<Box<Job>>,
}

#[derive(PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Mode {
    Eager,
    Delayed { by: Span },
}

#[derive(PartialEq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Source {
    Remote { path: String, port: u16 },
    Local { path: String },
}

#[derive(PartialEq, Debug, Serialize, Deserialize)]
struct Flattened {
    #[serde(flatten)]
    job: Box<Job>,
}

/// Converts JSON to a tree. The position of each key and value is a range whose length is that of
/// its text.
fn tree(value: &serde_json::Value) -> TreeNode {
    use serde_json::Value::*;
    let entry = |(key, value): (&alloc::string::String, _)| TreeEntry {
        key_span: 0..key.len(),
        ..TreeEntry::new(key, tree(value))
    };
    let tree = match value {
        Bool(flag) => SettingsTree::Flag(*flag),
        Number(number) => SettingsTree::Whole(number.as_i128().unwrap()),
        String(text) => SettingsTree::Text(text.clone()),
        Array(list) => SettingsTree::List(list.iter().map(tree).collect()),
        Object(table) => SettingsTree::Table(table.iter().map(entry).collect()),
        Null => unreachable!("settings have no null"),
    };
    TreeNode { tree, span: 0..value.to_string().len() }
}

fn job(json: &str) -> Result<Job, SettingsError> {
    read_strictly(&tree(&serde_json::from_str(json).unwrap()))
}

#[test]
fn reads_quantities_enums_and_nested_types() {
    let json = r#"{
        "time-out": "1.5s", "buffer": "2KiB", "rates": {"3": "5k/s"}, "offset": -3,
        "pair": [1, true], "modes": ["eager", {"delayed": {"by": "2s"}}],
        "source": {"path": "a", "port": 80}, "extra": {"time-out": "1s", "offset": 0}
    }"#;
    let inner = Job { time_out: Some(Span::secs(1)), ..Job::default() };
    let expected = Job {
        time_out: Some(Span::millis(1_500)),
        buffer: Some(Size(2_048)),
        rates: [(3, Rate::per_second(5_000))].into(),
        offset: -3,
        pair: (1, true),
        modes: vec![Mode::Eager, Mode::Delayed { by: Span::secs(2) }],
        source: Some(Source::Remote { path: "a".into(), port: 80 }),
        extra: Some(Flattened { job: Box::new(inner) }),
        next: None,
    };
    assert_eq!(job(json), Ok(expected));
}

#[test]
fn errors_have_a_position_and_a_remedy() {
    let remove = "correct it or remove it";
    for (json, place, message, help) in [
        (r#"{"next": {"bufer": 1}}"#, "bufer", "unknown key `bufer`", "did you mean `buffer`?"),
        (r#"{"modes": ["eagr"]}"#, "'eagr'", "unknown value `eagr`", "did you mean `eager`?"),
        (r#"{"modes": ["delayed"]}"#, "'delayed'", "the key `by` is missing", ""),
        (r#"{"modes": [{"eager": {"x": 1}}]}"#, "x", "unknown key `x`", "there are no keys here"),
        (r#"{"buffer": "1KB"}"#, "'1KB'", "`KB` is not a unit of size", "did you mean `kB`?"),
        (r#"{"time-out": 5}"#, "5", "`5` is not a duration", "write a duration such as \"2s\""),
        (
            r#"{"offset": 200}"#,
            "200",
            "expected a whole number from -128 to 127, found the number 200",
            "",
        ),
        (r#"{"pair": [1, true, 30]}"#, "30", "the list has too many elements", "write 2"),
        (r#"{"extra": {"ofset": 1}}"#, "ofset", "unknown key `ofset`", remove),
        (r#"{"source": {"path": "a", "prot": 1}}"#, "prot", "unknown key `prot`", remove),
    ] {
        assert_eq!(job(json), Err(SettingsError::new(0..place.len(), message, help)), "{json}");
    }
}

/// The example of the module's documentation.
#[test]
fn flatten_loses_the_position_and_the_suggestion() {
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    enum Generator {
        Burst { mean: Span },
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Chance {
        chance: crate::units::Share,
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Chaos {
        chance: crate::units::Share,
        #[serde(flatten)]
        generator: Generator,
    }
    let chaos = tree(&serde_json::json!({ "chance": "5%", "brust": { "mean": "1s" } }));
    let flattened = chaos.error("no variant of enum Generator found in flattened data", "");
    assert_eq!(Chaos::read(&chaos).unwrap_err(), flattened);
    let beside = SettingsError::new(0..5, "unknown key `brust`", "did you mean `burst`?");
    assert_eq!(read_beside::<Chance>(&chaos, &["burst"]).unwrap_err(), beside);
}

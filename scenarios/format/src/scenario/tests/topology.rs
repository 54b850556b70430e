//! Tests of topologies that define their own settings.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_topologies::words::{Count, Words};

use super::*;

/// Parallelism of the test topology.
#[derive(Serialize, Deserialize, JsonSchema)]
struct Width {
    /// Number of tasks that count.
    counters: u16,
    /// Number of tasks that read.
    #[serde(default = "default_readers")]
    readers: u16,
}

fn default_readers() -> u16 {
    2
}

fn wide(width: &Width) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("wide");
    builder.spout("words", Words, width.readers);
    builder.bolt("count", Count, width.counters).fields("words", &["word"]);
    builder.sink("publish", 1).shuffle("count");
    builder
}

/// Returns the number of tasks of a topology, or the error message for its scenario.
fn tasks(name: &str, settings: &str) -> Result<u16, String> {
    let text = format!(
        "name = 'own'\n[topology]\nname = '{name}'\n{settings}\n\
         [input]\nrate = '1/s'\ncsv.file = 'a'"
    );
    let scenario = Scenario::parse(&text, "own.toml").unwrap();
    let again = Scenario::read(&scenario.write()).unwrap();
    assert_eq!(again, scenario, "what is written can be read");
    let topology = scenario.topology(&Registry::default().with_settings("wide", wide));
    topology.map(|topology| topology.tasks()).map_err(|problem| problem.to_string())
}

#[test]
fn a_topology_takes_its_settings() {
    assert_eq!(tasks("wide", "settings.counters = 5"), Ok(8));
    assert_eq!(tasks("wide", "settings = { counters = 5, readers = 1 }"), Ok(7));
    assert_eq!(tasks("wide", "settings.counters = 5\nparallelism.count = 1"), Ok(4));
    let errors = [
        ("wide", "settings = { counters = 5, raeders = 1 }"),
        ("wide", "settings.counters = 'five'"),
        ("wide", "settings.readers = 1"),
        ("wide", ""),
        ("word-count", "settings.counters = 5"),
    ];
    let errors = errors.map(|(name, settings)| tasks(name, settings).unwrap_err());
    insta::assert_snapshot!(errors.join("\n"));
}

#[test]
fn the_schema_knows_the_settings_of_registered_topologies() {
    let schema = |registry| scenario_schema(&registry)["properties"]["topology"]["allOf"].clone();
    let shipped = schema(Registry::default());
    let with_custom = schema(Registry::default().with_settings("wide", wide));
    let custom = with_custom.as_array().unwrap().iter();
    let mine: Vec<_> =
        custom.filter(|entry| !shipped.as_array().unwrap().contains(entry)).collect();
    insta::assert_snapshot!(serde_json::to_string_pretty(&mine).unwrap());
}

#[test]
fn an_error_in_a_query_is_shown_at_its_place() {
    let wrong = |query: &str| {
        let text = format!(
            "name = 'mine'\ninput = {{ rate = '1k/s', words.count = 1000 }}\n[topology]\n\
             name = 'counts'\nsql = \"\"\"\nCREATE TABLE words (word STRING);\n{query}\n\"\"\"\n"
        );
        let scenario = Scenario::parse(&text, "mine.toml").unwrap();
        scenario.topology(&Registry::default()).unwrap_err().to_string()
    };
    let errors = [
        "SELECT wrod FROM words",
        "SELECT word, COUNT(*) FROM words",
        "SELECT word FROM words ORDER BY word",
        "SELECT word FROM words,",
        "SELECT word FROM words WHERE RAND(7) < 0.5",
    ];
    insta::assert_snapshot!(errors.map(wrong).join("\n"));
}

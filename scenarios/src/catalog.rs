//! The catalog of built-in scenarios and input files, which are compiled into the binary.

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario};
use stormglass_generators::jobs;
use stormglass_inputs::file::{InputFile, no_such_file};
use stormglass_sim::settings::suggest;

#[cfg(test)]
mod tests;

/// A built-in scenario.
#[derive(Clone, Copy, Debug)]
pub struct CatalogEntry {
    /// Name under which users select the scenario.
    pub name: &'static str,
    /// TOML source of the scenario.
    pub text: &'static str,
}

macro_rules! entries {
    ($folder:literal: $($name:literal)*) => {
        &[$(CatalogEntry {
            name: $name,
            text: include_str!(concat!("../catalog/", $folder, $name, ".toml")),
        },)*]
    };
}

const ENTRIES: &[CatalogEntry] = entries!["":
    "accounts" "ad-clicks" "aimed" "auctions" "brokers" "card-fraud" "checkpoint-storm" "consensus"
    "coordinator-storm" "data-storm" "database" "elastic" "failover" "flight-delays" "general"
    "growing-files" "hot-spot" "interval" "line-count" "machine-load" "objects" "outage"
    "page-views" "pipeline" "queries" "queue" "reference" "replicated" "rolling-restart"
    "shared-cluster" "stateful-bolts" "storm" "swarm" "swarm-acking" "swarm-batches" "swarm-control"
    "swarm-input" "swarm-lookups" "swarm-operations" "swarm-queue" "swarm-recovery" "swarm-remote"
    "swarm-table" "swarm-wire" "table" "word-count"
];
const BUGS: &[CatalogEntry] = entries!["bugs/":
    "acks" "back-pressure" "batches" "deposed" "even" "failures" "figure-eight" "flow" "handover"
    "increments" "input" "lease" "look-ups" "membership" "operators" "out-of-sync" "overtaken"
    "owners" "paused-writer" "points" "power" "reads" "regions" "restoring" "retries" "savepoints"
    "sellers" "sql-operators" "states" "stopping" "thin-links" "topics" "transfer" "trees"
    "unknown" "unreadable" "votes"
];
const FIGURES: &[CatalogEntry] = entries!["figures/":
    "calm" "documents" "flink" "heartbeats" "large-state" "mechanisms" "recovery"
];
const FILES: &[(&str, &str)] = &[
    ("example-lookup.sql", include_str!("../catalog/example-lookup.sql")),
    ("example-mini-batch.sql", include_str!("../catalog/example-mini-batch.sql")),
    ("example-ttl.sql", include_str!("../catalog/example-ttl.sql")),
    ("example-orders.jsonl", include_str!("../catalog/example-orders.jsonl")),
    ("example.sql", include_str!("../catalog/example.sql")),
    ("flights.csv", include_str!("../catalog/flights.csv")),
    ("sales-filtered.sql", include_str!("../catalog/sales-filtered.sql")),
    ("sales-reordered.sql", include_str!("../catalog/sales-reordered.sql")),
    ("sales.sql", include_str!("../catalog/sales.sql")),
];

/// Returns the scenarios of the general catalog, sorted by name.
pub const fn list() -> &'static [CatalogEntry] {
    ENTRIES
}

/// Returns the scenarios that expose planted bugs. Each triggers a few bugs and is small enough to
/// run with hundreds of seeds. They are not in [`list`].
pub const fn bug_scenarios() -> &'static [CatalogEntry] {
    BUGS
}

/// Returns the scenarios from which figures are generated. They are not in [`list`].
pub const fn figure_scenarios() -> &'static [CatalogEntry] {
    FIGURES
}

/// Returns the TOML of a shipped scenario, including the bug and figure scenarios.
pub fn find(name: &str) -> Option<&'static str> {
    let unlisted = BUGS.iter().chain(FIGURES);
    ENTRIES.iter().chain(unlisted).find(|entry| entry.name == name).map(|entry| entry.text)
}

/// Loads a shipped scenario and applies `settings` (see [`Scenario::parse_with`]).
///
/// # Errors
/// If no scenario has that name, or a setting is invalid.
pub fn load(name: &str, settings: &[impl Into<Override> + Clone]) -> Result<Scenario, Diagnostic> {
    let Some(text) = find(name) else {
        let problem = Diagnostic::new("", format!("unknown scenario `{name}`"));
        return Err(problem.help(suggest(name, ENTRIES.iter().map(|e| e.name), "scenarios")));
    };
    let file = format!("{name}.toml");
    match settings {
        [] => Scenario::parse_tested(text, &file),
        _ => jobs::validate(Scenario::parse_with(text, &file, settings)?),
    }
}

/// Loads a shipped input file. Usable as a [`Loader`](stormglass_inputs::file::Loader).
///
/// # Errors
/// If no file has that name.
pub fn file(name: &str) -> Result<InputFile, String> {
    let found = FILES.iter().find(|(file, _)| *file == name);
    found
        .map(|(_, text)| InputFile::from_text(*text))
        .or_else(|| jobs::RecordedScript::file(name).map(InputFile::from_text))
        .ok_or_else(|| no_such_file(name, FILES.iter().map(|(file, _)| *file)))
}

impl CatalogEntry {
    /// Parses the scenario.
    ///
    /// # Errors
    /// If the TOML is invalid. A test rules this out for shipped scenarios.
    pub fn scenario(&self) -> Result<Scenario, Diagnostic> {
        load(self.name, &[] as &[&str])
    }
}

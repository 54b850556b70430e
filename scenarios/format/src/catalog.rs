//! The shipped scenarios, compiled in.

use std::borrow::Cow;

use crate::input::no_such_file;
use crate::problem::{Problem, nearest, suggest};
use crate::scenario::Scenario;

#[cfg(test)]
mod tests;

/// A shipped scenario.
#[derive(Clone, Copy, Debug)]
pub struct CatalogEntry {
    /// Its name, as people type it.
    pub name: &'static str,
    /// Its TOML.
    pub text: &'static str,
}

macro_rules! entries {
    ($folder:literal: $($name:literal)*) => {
        &[$(CatalogEntry {
            name: $name,
            text: include_str!(concat!("../../catalog/", $folder, $name, ".toml")),
        },)*]
    };
}

const ENTRIES: &[CatalogEntry] = entries!["":
    "accounts" "ad-clicks" "aimed" "auctions" "brokers" "card-fraud" "checkpoint-storm" "consensus"
    "coordinator-storm" "data-storm" "database" "elastic" "flight-delays" "growing-files" "hot-spot"
    "interval" "line-count" "machine-load" "objects" "outage" "page-views" "pipeline" "queries"
    "queue" "reference" "replicated" "rolling-restart" "shared-cluster" "stateful-bolts" "storm"
    "swarm" "swarm-acking" "swarm-batches" "swarm-brokers" "swarm-control" "swarm-database"
    "swarm-files" "swarm-flow" "swarm-input" "swarm-joins" "swarm-lookups" "swarm-objects"
    "swarm-operations" "swarm-queue" "swarm-recovery" "swarm-remote" "swarm-shared" "swarm-sql"
    "swarm-state" "swarm-table" "swarm-time" "swarm-wire" "table" "word-count"
];
const BUGS: &[CatalogEntry] = entries!["bugs/":
    "acks" "batches" "deposed" "even" "failures" "figure-eight" "flow" "handover" "increments"
    "input" "lease" "membership" "out-of-sync" "overtaken" "owners" "paused-writer" "points" "power"
    "reads" "restoring" "retries" "savepoints" "states" "stopping" "thin-links" "topics" "transfer"
    "trees" "unknown" "unreadable" "votes"
];
const FIGURES: &[CatalogEntry] = entries!["figures/":
    "calm" "documents" "flink" "heartbeats" "large-state" "mechanisms" "recovery"
];
const FILES: &[(&str, &str)] = &[("flights.csv", include_str!("../../catalog/flights.csv"))];

/// The general catalog, by name.
pub const fn list() -> &'static [CatalogEntry] {
    ENTRIES
}

/// Scenarios that reach planted bugs: each is a schedule that provokes a few of them, small enough
/// for hundreds of seeds. They run like all others, but are not in [`list`].
pub const fn of_bugs() -> &'static [CatalogEntry] {
    BUGS
}

/// Scenarios that figures are made of. They run like all others, but are not in [`list`].
pub const fn of_figures() -> &'static [CatalogEntry] {
    FIGURES
}

/// The TOML of a shipped scenario, also of one that looks for planted bugs or that a figure is made
/// of.
pub fn find(name: &str) -> Option<&'static str> {
    let unlisted = BUGS.iter().chain(FIGURES);
    ENTRIES.iter().chain(unlisted).find(|entry| entry.name == name).map(|entry| entry.text)
}

/// The shipped scenario that a mistyped name most likely meant.
pub fn nearest_to(name: &str) -> Option<&'static str> {
    nearest(name, ENTRIES.iter().map(|entry| entry.name))
}

/// A shipped scenario with settings laid over it (see [`Scenario::parse_with`]).
///
/// # Errors
/// If there is none of that name, or a setting is a mistake.
pub fn load(name: &str, settings: &[impl AsRef<str>]) -> Result<Scenario, Problem> {
    let Some(text) = find(name) else {
        let problem = Problem::new("", format!("unknown scenario `{name}`"));
        return Err(problem.help(suggest(name, ENTRIES.iter().map(|e| e.name), "scenarios")));
    };
    Scenario::parse_with(text, &format!("{name}.toml"), settings)
}

/// The shipped input files: a [`Loader`](crate::input::Loader).
///
/// # Errors
/// If there is none of that name.
pub fn file(name: &str) -> Result<Cow<'static, str>, String> {
    let found = FILES.iter().find(|(file, _)| *file == name);
    found
        .map(|(_, text)| Cow::Borrowed(*text))
        .ok_or_else(|| no_such_file(name, FILES.iter().map(|(file, _)| *file)))
}

impl CatalogEntry {
    /// The scenario itself.
    ///
    /// # Errors
    /// None for what is shipped: a test reads all of them.
    pub fn scenario(&self) -> Result<Scenario, Problem> {
        load(self.name, &[] as &[&str])
    }
}

//! A generated job, and the draws that add to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_topologies::Registry;

use crate::problem::Diagnostic;
use crate::scenario::Scenario;

/// A dimension and one of its alternatives, such as `("recovery", "changelog")`.
pub type Feature = (&'static str, &'static str);

/// Randomly generated scenario that Stormglass accepts.
#[derive(Clone, Debug)]
pub struct GeneratedJob {
    /// Seed of the job and of its run.
    pub seed: u64,
    /// Chosen alternatives.
    pub features: BTreeSet<Feature>,
    /// All alternatives of the dimensions that were drawn for it.
    pub offered: BTreeSet<Feature>,
    /// Number of draws that were refused while generating the job.
    pub refused: u32,
    pub(super) settings: Settings,
}

/// Keys of a scenario, each with its value in TOML.
type Settings = BTreeMap<String, String>;

impl GeneratedJob {
    /// Returns the scenario as TOML.
    pub fn text(&self) -> String {
        self.settings.iter().map(|(key, value)| format!("{key} = {value}\n")).collect()
    }

    /// Parses the scenario, with overrides such as `checkpoint.interval=1h`.
    ///
    /// # Errors
    /// If an override is invalid.
    pub fn scenario(&self, settings: &[impl AsRef<str>]) -> Result<Scenario, Diagnostic> {
        Scenario::parse_with(&self.text(), "general.toml", settings)
    }
}

/// Whether a feature can give a correct job other results than its reference over the whole input.
/// Half of all jobs avoid these, because together they would leave few results to compare.
fn blurs_result(feature: Feature) -> bool {
    matches!(
        feature,
        ("recovery", "at-least-once checkpoints" | "stateful bolts" | "acking")
            | ("recovery", "at-most-once" | "replay")
            | ("medium" | "medium of the second topic", "queue" | "named queue")
            | ("medium", "queue with dead letters")
            | ("arrivals", "endless")
            | ("restart", "without event time")
            | ("operation", "stop" | "upgrade")
            | ("operators", "any")
            | ("watermarks", "idle")
    )
}

/// Job under construction.
pub(super) struct Draft<'a> {
    pub(super) job: GeneratedJob,
    pub(super) random: RandomStream,
    pub(super) allowed: &'a dyn Fn(Feature) -> bool,
    pub(super) overrides: &'a [String],
    pub(super) registry: &'a Registry,
    /// The topology, once a scenario was accepted.
    pub(super) topology: Option<Arc<Topology>>,
    /// Whether a replay writes the same keys to each sink, whatever the order of its records. Only
    /// then is an idempotent sink exactly-once.
    pub(super) repeats_keys: bool,
}

/// Alternative of a cluster dimension: its name, its weight, and a function that applies its
/// settings.
pub(super) type Alternative = (&'static str, u64, fn(&mut Draft<'_>));

impl Draft<'_> {
    pub(super) fn set(&mut self, key: &str, value: impl ToString) {
        self.job.settings.insert(key.to_string(), value.to_string());
    }

    /// Sets several keys, each written as `key = value`.
    pub(super) fn set_all(&mut self, settings: &[&str]) {
        for setting in settings {
            let (key, value) = setting.split_once(" = ").expect("a key and a value");
            self.set(key, value);
        }
    }

    /// Appends an item to a list.
    pub(super) fn add(&mut self, key: &str, item: &str) {
        let list = self.job.settings.entry(key.to_string()).or_insert("[]".into());
        let items = list[1..list.len() - 1].trim().trim_end_matches(',');
        let earlier = if items.is_empty() { String::new() } else { format!("    {items},\n") };
        *list = format!("[\n{earlier}    {item},\n]");
    }

    pub(super) fn has(&self, feature: Feature) -> bool {
        self.job.features.contains(&feature)
    }

    /// Draws a number in `min..=max`.
    pub(super) fn between(&mut self, min: u64, max: u64) -> u64 {
        self.random.between(min, max)
    }

    /// Draws one of `values`, without recording it as a feature.
    pub(super) fn pick<'v, T>(&mut self, values: &'v [T]) -> &'v T {
        &values[self.random.below(values.len() as u64) as usize]
    }

    /// Draws one of the named alternatives of a dimension, with equal weights.
    pub(super) fn choose(
        &mut self,
        dimension: &'static str,
        names: &[&'static str],
    ) -> &'static str {
        let all: Vec<_> = names.iter().map(|name| (*name, 1, *name)).collect();
        self.weighted(dimension, &all)
    }

    /// Draws an alternative of a dimension by weight, and records it as a feature.
    pub(super) fn weighted<T: Copy>(
        &mut self,
        dimension: &'static str,
        all: &[(&'static str, u64, T)],
    ) -> T {
        let mut remaining = self.offer(dimension, all);
        let (name, _, value) = self.take(&mut remaining).expect("an alternative is allowed");
        self.job.features.insert((dimension, name));
        value
    }

    /// Draws and applies alternatives of a dimension until the scenario is accepted with one.
    pub(super) fn apply_accepted(
        &mut self,
        dimension: &'static str,
        all: &[Alternative],
    ) -> Result<(), Diagnostic> {
        let mut remaining = self.offer(dimension, all);
        let mut last = Diagnostic::new("", format!("no alternative of `{dimension}` is allowed"));
        while let Some((name, _, apply)) = self.take(&mut remaining) {
            let (settings, features) = (self.job.settings.clone(), self.job.features.clone());
            self.job.features.insert((dimension, name));
            apply(self);
            if self.topology.is_some() && self.job.settings == settings {
                return Ok(());
            }
            match self
                .job
                .scenario(self.overrides)
                .and_then(|scenario| scenario.topology(self.registry))
            {
                Ok(topology) => {
                    self.topology = Some(topology);
                    return Ok(());
                }
                Err(problem) => last = problem,
            }
            (self.job.settings, self.job.features) = (settings, features);
            self.job.refused += 1;
        }
        Err(last)
    }

    /// Returns the allowed alternatives, and records them as offered.
    fn offer<T: Copy>(
        &mut self,
        dimension: &'static str,
        all: &[(&'static str, u64, T)],
    ) -> Vec<(&'static str, u64, T)> {
        let mut all = all.to_vec();
        let is_comparable = self.has(("result comparable", "if possible"));
        all.retain(|(name, ..)| {
            (self.allowed)((dimension, name)) && !(is_comparable && blurs_result((dimension, name)))
        });
        self.job.offered.extend(all.iter().map(|(name, ..)| (dimension, *name)));
        all
    }

    /// Draws an alternative by weight and removes it from `remaining`.
    fn take<T>(
        &mut self,
        remaining: &mut Vec<(&'static str, u64, T)>,
    ) -> Option<(&'static str, u64, T)> {
        let total: u64 = remaining.iter().map(|(_, weight, _)| weight).sum();
        let mut rest = self.random.below(total.max(1));
        let at = remaining.iter().position(|(_, weight, _)| {
            let is_chosen = rest < *weight;
            rest = rest.saturating_sub(*weight);
            is_chosen
        })?;
        Some(remaining.remove(at))
    }
}

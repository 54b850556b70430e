//! Generates jobs from seeds: a topology or a query, crossed with the features of the cluster.
//!
//! A generated job is correct, and claims no more than its features guarantee. A broken run is
//! therefore a defect of the engine or a false alarm of a checker.
//!
//! [`GeneratedJob::draw`] chooses one alternative of each *dimension* in turn. If the scenario is
//! refused with an alternative, it tries another. The generator has no list of incompatible pairs,
//! so it combines two features as soon as Stormglass accepts them together.
//!
//! To add a feature, add an alternative or a dimension to `cluster`, an operator to `topology`, or
//! a clause to `query`. [`campaign`] notices the new alternative, and fails if it never ran.
//!
//! In reading order: this file; `records` (the input); `topology` with `bolts`, `query`, `script`
//! and `shipped` (the kinds of jobs); `cluster` (the other dimensions); [`campaign`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_topologies::Registry;

mod bolts;
pub mod campaign;
mod cluster;
mod query;
mod records;
mod script;
mod shipped;
mod topology;

/// A dimension and one of its alternatives, such as `("recovery", "changelog")`.
pub type Feature = (&'static str, &'static str);

/// Returns a registry with the shipped topologies, the topology `generated`, and its input
/// generators.
pub fn registry() -> Registry {
    records::register(Registry::default()).with_settings("generated", topology::build)
}

/// Randomly generated scenario that Stormglass accepts. Its input has at most about 200 records per
/// topic and lasts 6 s.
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
    settings: Settings,
}

/// Keys of a scenario, each with its value in TOML.
type Settings = BTreeMap<String, String>;

impl GeneratedJob {
    /// Generates the job for a seed.
    pub fn draw(seed: u64) -> GeneratedJob {
        GeneratedJob::draw_among(seed, &|_| true)
    }

    /// Generates the job for a seed, using only alternatives for which `allowed` holds.
    ///
    /// # Panics
    /// If Stormglass refuses every allowed combination that is drawn.
    pub fn draw_among(seed: u64, allowed: &dyn Fn(Feature) -> bool) -> GeneratedJob {
        let (registry, mut refused, mut last) = (registry(), 0, None);
        for attempt in 0..100 {
            let (features, offered, settings) = Default::default();
            let mut draft = Draft {
                job: GeneratedJob { seed, features, offered, refused, settings },
                random: RandomStream::new(seed, &[fingerprint(b"generated job"), attempt]),
                allowed,
                registry: &registry,
                topology: None,
                repeats_keys: false,
            };
            draft.set("name", "'generated'");
            type Kind = fn(&mut Draft<'_>);
            let kinds: [(&str, u64, Kind); 4] = [
                ("topology", 5, topology::draw),
                ("query", 3, query::draw),
                ("shipped", 2, shipped::draw),
                ("script", 2, script::draw),
            ];
            draft.weighted("job", &kinds)(&mut draft);
            match cluster::draw(&mut draft) {
                Ok(()) => return draft.job,
                Err(problem) => (refused, last) = (draft.job.refused, Some(problem)),
            }
        }
        panic!("seed {seed}: every draw is refused, the last one with {}", last.unwrap())
    }

    /// Returns the scenario as TOML.
    pub fn text(&self) -> String {
        self.settings.iter().map(|(key, value)| format!("{key} = {value}\n")).collect()
    }

    /// Parses the scenario, with overrides such as `checkpoint.interval=1h`.
    ///
    /// # Errors
    /// If an override is invalid.
    pub fn scenario(&self, settings: &[&str]) -> Result<Arc<Scenario>, Diagnostic> {
        Scenario::parse_with(&self.text(), "generated.toml", settings).map(Arc::new)
    }

    /// Prepares a run of the scenario, with overrides.
    ///
    /// # Errors
    /// If an override is invalid.
    pub fn setup(&self, settings: &[&str]) -> Result<Setup, Diagnostic> {
        Setup::new(&self.scenario(settings)?, &registry(), &catalog::file, self.seed)
    }
}

/// Job under construction.
struct Draft<'a> {
    job: GeneratedJob,
    random: RandomStream,
    allowed: &'a dyn Fn(Feature) -> bool,
    registry: &'a Registry,
    /// The topology, once a scenario was accepted.
    topology: Option<Arc<Topology>>,
    /// Whether a replay writes the same keys to each sink, whatever the order of its records. Only
    /// then is an idempotent sink exactly-once.
    repeats_keys: bool,
}

/// Alternative of a cluster dimension: its name, its weight, and a function that applies its
/// settings.
type Alternative = (&'static str, u64, fn(&mut Draft<'_>));

impl Draft<'_> {
    fn set(&mut self, key: &str, value: impl ToString) {
        self.job.settings.insert(key.to_string(), value.to_string());
    }

    /// Sets several keys, each written as `key = value`.
    fn set_all(&mut self, settings: &[&str]) {
        for setting in settings {
            let (key, value) = setting.split_once(" = ").expect("a key and a value");
            self.set(key, value);
        }
    }

    fn has(&self, feature: Feature) -> bool {
        self.job.features.contains(&feature)
    }

    /// Draws a number in `min..=max`.
    fn between(&mut self, min: u64, max: u64) -> u64 {
        self.random.between(min, max)
    }

    /// Draws one of `values`, without recording it as a feature.
    fn pick<'v, T>(&mut self, values: &'v [T]) -> &'v T {
        &values[self.random.below(values.len() as u64) as usize]
    }

    /// Draws one of the named alternatives of a dimension, with equal weights.
    fn choose(&mut self, dimension: &'static str, names: &[&'static str]) -> &'static str {
        let all: Vec<_> = names.iter().map(|name| (*name, 1, *name)).collect();
        self.weighted(dimension, &all)
    }

    /// Draws an alternative of a dimension by weight, and records it as a feature.
    fn weighted<T: Copy>(&mut self, dimension: &'static str, all: &[(&'static str, u64, T)]) -> T {
        let mut remaining = self.offer(dimension, all);
        let (name, _, value) = self.take(&mut remaining).expect("an alternative is allowed");
        self.job.features.insert((dimension, name));
        value
    }

    /// Draws and applies alternatives of a dimension until the scenario is accepted with one.
    fn apply_accepted(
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
            match self.job.scenario(&[]).and_then(|scenario| scenario.topology(self.registry)) {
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
        all.retain(|(name, ..)| (self.allowed)((dimension, name)));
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

//! Generates jobs from seeds: a topology or a query, crossed with the features of the cluster.
//!
//! A generated job is correct, and claims no more than its features guarantee. A broken run is
//! therefore a defect of the engine or a false alarm of a checker.
//!
//! [`GeneratedJob::draw`] chooses one alternative of each *dimension* in turn. If the scenario is
//! refused with an alternative, it takes another one. The generator has no list of the pairs that
//! are refused, so it crosses two features as soon as Stormglass accepts them together.
//!
//! To add a feature, add an alternative or a dimension to `cluster`, an operator to `topology`, or
//! a clause to `query`. [`campaign`] notices the new alternative, and fails if it never ran.
//!
//! In reading order: this file; `records` (the input); `topology` with `bolts`, `query` and
//! `shipped` (the three kinds of jobs); `cluster` (the other dimensions); [`campaign`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_format::catalog;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::run::Setup;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_topologies::Registry;

mod bolts;
pub mod campaign;
mod cluster;
mod query;
mod records;
mod shipped;
mod topology;

/// A dimension and one of its alternatives, such as `("recovery", "changelog")`.
pub type Feature = (&'static str, &'static str);

/// The shipped topologies, the topology `generated`, and the inputs of generated jobs.
pub fn registry() -> Registry {
    records::register(Registry::default()).with_settings("generated", topology::build)
}

/// A scenario that Stormglass accepts. Its input has about 200 records a topic, and lasts 6 s.
#[derive(Clone, Debug)]
pub struct GeneratedJob {
    /// The seed of the job and of its run.
    pub seed: u64,
    /// The alternatives that it has.
    pub features: BTreeSet<Feature>,
    /// All alternatives of the dimensions that were drawn for it.
    pub offered: BTreeSet<Feature>,
    /// Number of draws that were refused on the way.
    pub refused: u32,
    settings: Settings,
}

/// The keys of a scenario, each with its value in TOML.
type Settings = BTreeMap<String, String>;

impl GeneratedJob {
    /// The job of a seed.
    pub fn draw(seed: u64) -> GeneratedJob {
        GeneratedJob::draw_among(seed, &|_| true)
    }

    /// The job of a seed that has only alternatives for which `allowed` holds.
    ///
    /// # Panics
    /// If Stormglass refuses all that is allowed.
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
            let kinds: [(&str, u64, Kind); 3] = [
                ("topology", 5, topology::draw),
                ("query", 3, query::draw),
                ("shipped", 2, shipped::draw),
            ];
            draft.weighted("job", &kinds)(&mut draft);
            match cluster::draw(&mut draft) {
                Ok(()) => return draft.job,
                Err(problem) => (refused, last) = (draft.job.refused, Some(problem)),
            }
        }
        panic!("seed {seed}: every draw is refused, the last one with {}", last.unwrap())
    }

    /// The scenario file.
    pub fn text(&self) -> String {
        self.settings.iter().map(|(key, value)| format!("{key} = {value}\n")).collect()
    }

    /// The scenario, with settings such as `checkpoint.interval=1h` laid over it.
    ///
    /// # Errors
    /// If the settings do not fit it.
    pub fn scenario(&self, settings: &[&str]) -> Result<Arc<Scenario>, Problem> {
        Scenario::parse_with(&self.text(), "generated.toml", settings).map(Arc::new)
    }

    /// Its run, likewise.
    ///
    /// # Errors
    /// If the settings do not fit it.
    pub fn setup(&self, settings: &[&str]) -> Result<Setup, Problem> {
        Setup::new(&self.scenario(settings)?, &registry(), &catalog::file, self.seed)
    }
}

/// A job that is being drawn.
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

/// An alternative of the cluster: its name, its weight, and the settings that it makes.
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

    /// A number from `min` to `max`, both included.
    fn between(&mut self, min: u64, max: u64) -> u64 {
        self.random.between(min, max)
    }

    /// One of some values that are no dimension.
    fn any<'v, T>(&mut self, values: &'v [T]) -> &'v T {
        &values[self.random.below(values.len() as u64) as usize]
    }

    /// Chooses an alternative of a dimension by its name.
    fn choose(&mut self, dimension: &'static str, names: &[&'static str]) -> &'static str {
        let all: Vec<_> = names.iter().map(|name| (*name, 1, *name)).collect();
        self.weighted(dimension, &all)
    }

    /// Chooses an alternative of a dimension by its weight.
    fn weighted<T: Copy>(&mut self, dimension: &'static str, all: &[(&'static str, u64, T)]) -> T {
        let mut left = self.offer(dimension, all);
        let (name, _, value) = self.take(&mut left).expect("an alternative is allowed");
        self.job.features.insert((dimension, name));
        value
    }

    /// Applies an alternative with which the scenario is accepted.
    fn cross(&mut self, dimension: &'static str, all: &[Alternative]) -> Result<(), Problem> {
        let mut left = self.offer(dimension, all);
        let mut last = Problem::new("", format!("no alternative of `{dimension}` is allowed"));
        while let Some((name, _, apply)) = self.take(&mut left) {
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

    /// The alternatives that are allowed.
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

    /// Removes an alternative, drawn by its weight.
    fn take<T>(
        &mut self,
        left: &mut Vec<(&'static str, u64, T)>,
    ) -> Option<(&'static str, u64, T)> {
        let total: u64 = left.iter().map(|(_, weight, _)| weight).sum();
        let mut rest = self.random.below(total.max(1));
        let at = left.iter().position(|(_, weight, _)| {
            let is_it = rest < *weight;
            rest = rest.saturating_sub(*weight);
            is_it
        })?;
        Some(left.remove(at))
    }
}

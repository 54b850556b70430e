//! A generated job, and the draws that add to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::topology::{Component, Topology};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario, SourceText};
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_topologies::Registry;

pub(super) const NO_ERRORS: &str = "'errors < 1'";

/// A dimension and one of its alternatives, such as `("recovery", "changelog")`.
pub type Feature = (&'static str, &'static str);

/// The name of an alternative, its weight, and its value.
pub(super) type Weighted<T> = (&'static str, u64, T);

/// Randomly generated scenario that Stormglass accepts.
#[derive(Clone, Debug, Default)]
pub struct GeneratedJob {
    pub seed: u64,
    pub features: BTreeSet<Feature>,
    /// All alternatives of the dimensions that were drawn for it.
    pub offered: BTreeSet<Feature>,
    /// The probes of the chosen alternatives that have one.
    pub probes: BTreeSet<(Feature, &'static str)>,
    /// Number of draws that were refused while generating the job.
    pub refused: u32,
    pub(super) settings: Settings,
    /// The last text that was accepted, with its parsed script.
    pub(super) accepted: SourceText,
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
    pub fn scenario(
        &self,
        settings: &[impl Into<Override> + Clone],
    ) -> Result<Scenario, Diagnostic> {
        Scenario::parse_after(&self.accepted, &self.text(), "general.toml", settings)
    }
}

/// Job under construction.
#[derive(Clone)]
pub(super) struct Draft<'a> {
    pub(super) job: GeneratedJob,
    pub(super) random: RandomStream,
    /// Number of the job among those of its kind.
    pub(super) turn: u64,
    pub(super) is_first_attempt: bool,
    /// The dimensions that were drawn at least once.
    pub(super) drawn: BTreeSet<&'static str>,
    pub(super) allowed: &'a dyn Fn(Feature) -> bool,
    pub(super) overrides: &'a [Override],
    pub(super) registry: &'a Registry,
    /// The topology, once a scenario was accepted.
    pub(super) topology: Option<Arc<Topology>>,
    /// Whether a replay writes the same keys to each sink, whatever the order of its records. Only
    /// then is an idempotent sink exactly-once.
    pub(super) repeats_keys: bool,
    /// Whether an operator must fail if it gets a record twice.
    pub(super) fails_on_replays: bool,
}

#[derive(Clone, Copy)]
pub(super) struct ClusterOption {
    pub(super) name: &'static str,
    pub(super) weight: u64,
    /// The hard case that it stands for, unless it is empty: the name of a rare situation, of a
    /// planted bug whose code is reached, or of a fault or its trigger that takes effect.
    pub(super) probe: &'static str,
    /// See [`Draft::set_all`].
    pub(super) settings: &'static [&'static str],
    pub(super) apply: fn(&mut Draft<'_>),
}

impl Draft<'_> {
    pub(super) fn set(&mut self, key: &str, value: impl ToString) {
        self.job.settings.insert(key.to_string(), value.to_string());
    }

    /// Applies settings of the forms `key = value` and `key += item`, after [`Draft::expand`].
    pub(super) fn set_all(&mut self, settings: &[&str]) {
        for setting in settings {
            let setting = self.expand(setting);
            let (key, value) = setting.split_once("= ").expect("a key and a value");
            match key.strip_suffix(" +") {
                Some(list) => self.add(list, value),
                None => self.set(key.trim(), value),
            }
        }
    }

    /// Replaces each `<<a|b>>` in a text by one of its parts.
    pub(super) fn expand(&mut self, text: &str) -> String {
        let Some((before, rest)) = text.split_once("<<") else { return text.to_string() };
        let (parts, after) = rest.split_once(">>").expect("a choice is closed");
        let part = *self.pick(&Vec::from_iter(parts.split('|')));
        format!("{before}{part}{}", self.expand(after))
    }

    /// Whether the job sets the key at a dotted path, or one nested in it.
    pub(super) fn sets(&self, path: &str) -> bool {
        let depth = path.split('.').count();
        self.job.settings.keys().any(|key| key.split('.').take(depth).eq(path.split('.')))
    }

    /// Checks that Stormglass accepts the job with these overrides.
    pub(super) fn validate(&mut self, overrides: &[Override]) -> Result<(), Diagnostic> {
        let scenario = self.job.scenario(overrides)?;
        self.topology = Some(scenario.topology(self.registry)?);
        self.job.accepted = scenario.origin;
        Ok(())
    }

    pub(super) fn add(&mut self, key: &str, item: &str) {
        let list = self.job.settings.entry(key.to_string()).or_insert("[]".into());
        let items = list[1..list.len() - 1].trim().trim_end_matches(',');
        let earlier = if items.is_empty() { String::new() } else { format!("    {items},\n") };
        *list = format!("[\n{earlier}    {item},\n]");
    }

    pub(super) fn has(&self, feature: Feature) -> bool {
        self.job.features.contains(&feature)
    }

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
    pub(super) fn weighted<T: Copy>(&mut self, dimension: &'static str, all: &[Weighted<T>]) -> T {
        let mut remaining = self.offer(dimension, all);
        let (name, _, value) =
            self.take(dimension, &mut remaining).expect("an alternative is allowed");
        self.job.features.insert((dimension, name));
        value
    }

    /// Draws and applies an alternative of a dimension, without validating the job.
    pub(super) fn apply_any(&mut self, dimension: &'static str, all: &[ClusterOption]) {
        let mut remaining = self.offer_fitting(dimension, all);
        if let Some((.., option)) = self.take(dimension, &mut remaining) {
            self.apply(dimension, option);
        }
    }

    /// Draws alternatives of a dimension until the job is accepted with one.
    pub(super) fn apply_accepted(
        &mut self,
        dimension: &'static str,
        all: &[ClusterOption],
    ) -> Result<(), Diagnostic> {
        let mut remaining = self.offer_fitting(dimension, all);
        let mut result = Ok(());
        while let Some((.., option)) = self.take(dimension, &mut remaining) {
            let before = self.job.clone();
            self.apply(dimension, option);
            if dimension != "recovery" && before.settings == self.job.settings {
                return Ok(());
            }
            result = self.validate(self.overrides);
            if result.is_ok() {
                break;
            }
            self.job = GeneratedJob { refused: before.refused + 1, ..before };
        }
        result
    }

    fn apply(&mut self, dimension: &'static str, option: ClusterOption) {
        self.job.features.insert((dimension, option.name));
        if !option.probe.is_empty() {
            self.job.probes.insert(((dimension, option.name), option.probe));
        }
        self.set_all(option.settings);
        (option.apply)(self);
    }

    fn offer_fitting(
        &mut self,
        dimension: &'static str,
        all: &[ClusterOption],
    ) -> Vec<Weighted<ClusterOption>> {
        let fitting = all.iter().filter(|option| self.fits_overrides(option, all));
        let fitting = Vec::from_iter(fitting.map(|option| (option.name, option.weight, *option)));
        self.offer(dimension, &fitting)
    }

    /// Whether an alternative agrees with the overrides. If one of `all` sets a key to the value of
    /// its override, the alternatives that lack the key do not agree.
    fn fits_overrides(&self, option: &ClusterOption, all: &[ClusterOption]) -> bool {
        self.overrides.iter().all(|given| {
            let (key, value) = (given.key(), given.written_value());
            let agrees = |option: &ClusterOption| {
                let mut settings = option.settings.iter();
                let own =
                    settings.find_map(|setting| setting.strip_prefix(key)?.strip_prefix(" = "));
                own.map(|own| own.trim_matches('\'') == value.trim_matches('"'))
            };
            agrees(option).unwrap_or_else(|| !all.iter().any(|option| agrees(option) == Some(true)))
        })
    }

    /// Whether the last field of each result is an integer, which an aggregating sink can add.
    fn has_integer_results(&self) -> bool {
        let has_only_a_key = self.topology.iter().any(|topology| {
            topology.sinks().flat_map(|sink| &sink.inputs).any(|input| {
                let stream = &topology.component(input.from).streams[usize::from(input.stream.0)];
                stream.fields.0.len() == 1
            })
        });
        if self.has(("job", "topology")) {
            self.has(("operators", "untimed")) && !has_only_a_key
        } else {
            !["card-fraud", "machine-load"].iter().any(|name| self.has(("shipped topology", name)))
        }
    }

    /// Drops the claim that no task fails, if a legal replay makes the job fail.
    pub(super) fn allow_errors_of_replays(&mut self) -> Result<(), Diagnostic> {
        if self.fails_on_replays
            && self.job.scenario(self.overrides)?.may_repeat_updates()
            && let Some(thresholds) = self.job.settings.get_mut("thresholds")
        {
            *thresholds = thresholds.replace(&format!("    {NO_ERRORS},\n"), "");
        }
        Ok(())
    }

    /// Returns the allowed alternatives, and records them as offered.
    fn offer<T: Copy>(&mut self, dimension: &'static str, all: &[Weighted<T>]) -> Vec<Weighted<T>> {
        let mut all = all.to_vec();
        all.retain(|(name, ..)| {
            (self.allowed)((dimension, name))
                && ((dimension, *name) != ("sink", "aggregating") || self.has_integer_results())
        });
        self.job.offered.extend(all.iter().map(|(name, ..)| (dimension, *name)));
        all
    }

    /// Draws an alternative by weight and removes it from `remaining`. For the first draw of a
    /// dimension, consecutive seeds go through all alternatives in a random order.
    fn take<T>(
        &mut self,
        dimension: &'static str,
        remaining: &mut Vec<Weighted<T>>,
    ) -> Option<Weighted<T>> {
        let total: u64 = remaining.iter().map(|(_, weight, _)| weight).sum();
        let (turn, total) = (self.turn, total.max(1));
        // An alternative has as many consecutive tickets as its weight.
        let mut ticket = self.random.below(total);
        if self.is_first_attempt && self.drawn.insert(dimension) {
            let mut round = RandomStream::new(turn / total, &[fingerprint(dimension.as_bytes())]);
            let mut tickets = Vec::from_iter(0..total);
            for _ in 0..=turn % total {
                ticket = tickets.swap_remove(round.below(tickets.len() as u64) as usize);
            }
        }
        let at = remaining.iter().position(|(_, weight, _)| {
            let is_chosen = ticket < *weight;
            ticket -= if is_chosen { 0 } else { *weight };
            is_chosen
        })?;
        if matches!(dimension, "job" | "shipped topology") {
            // Later dimensions take turns among the seeds that have this alternative.
            let (_, weight, _) = &remaining[at];
            self.turn = turn / total * *weight + ticket;
        }
        Some(remaining.remove(at))
    }
}

/// Builds [`ClusterOption`]s from `name, weight, probe: [settings] => function`.
macro_rules! options {
    ($($name:literal, $weight:literal $(, $probe:literal)?: $settings:tt $(=> $apply:expr)?,)*) => {
        &[$(ClusterOption {
            name: $name,
            weight: $weight,
            probe: concat!($($probe)?),
            settings: &$settings,
            apply: options!(@ $($apply)?),
        }),*]
    };
    (@) => { |_| () };
    (@ $apply:expr) => { $apply };
}
pub(super) use options;

pub(super) const AT_LEAST_ONCE: &str = "guarantee = 'at-least-once'";

pub(super) fn components(draft: &Draft<'_>, test: fn(&Component) -> bool) -> Vec<String> {
    let all = draft.topology.iter().flat_map(|topology| topology.components());
    all.filter(|component| test(component)).map(|component| component.name.to_string()).collect()
}

/// Whether overrides do more than name a job.
pub(super) fn changes_job(overrides: &[Override]) -> bool {
    overrides.iter().any(|setting| !matches!(setting.key(), "name" | "summary"))
}

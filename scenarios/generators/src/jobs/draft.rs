//! A generated job, and the [`Draft`] that builds it up choice by choice.
//!
//! A *dimension* is one aspect of a job, such as its state backend, and has named *alternatives*. A
//! *feature* is a dimension with one of its alternatives. An *offer* presents the candidates of one
//! choice to the chooser, which picks one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::topology::{Component, Topology};
use stormglass_format::PlanCache;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario, SourceText};
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_topologies::Registry;

pub use super::choice::Feature;
use super::choice::{Offer, OfferKind, hash};
use super::series::{Series, SeriesPosition};

pub(super) const NO_ERRORS: &str = "'errors < 1'";

/// The name of an alternative, its weight, and its value.
pub(super) type Weighted<T> = (&'static str, u64, T);

/// Randomly generated scenario that Stormglass accepts.
#[derive(Clone, Debug, Default)]
pub struct GeneratedJob {
    /// The seed from which the job was generated.
    pub seed: u64,
    /// The chosen alternative of each dimension.
    pub features: BTreeSet<Feature>,
    /// All alternatives that were offered in the job's dimensions.
    pub offered: BTreeSet<Feature>,
    /// The chosen alternatives that have a probe, each with that probe: the name of the edge case
    /// that a run should reach.
    pub probes: BTreeSet<(Feature, &'static str)>,
    /// Number of draws that validation rejected while the job was generated.
    pub refused: u32,
    pub(super) settings: Settings,
    /// The last text that was accepted, with its parsed script.
    pub(super) accepted: SourceText,
    /// Number of choices so far.
    pub choices: usize,
    /// Number of choices so far, by the fingerprint of their dimension.
    pub(super) occurrences: BTreeMap<u64, u64>,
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
    pub(super) position: SeriesPosition,
    /// Random stream for unnamed draws. Each named choice starts a new stream.
    pub(super) random: RandomStream,
    /// Hash of the seed and the number of the attempt.
    pub(super) attempt_hash: u64,
    /// Returns the index of the candidate to take.
    pub(super) chooser: &'a dyn Fn(&Offer<'_>) -> usize,
    pub(super) allowed: &'a dyn Fn(Feature) -> bool,
    pub(super) overrides: &'a [Override],
    pub(super) registry: &'a Registry,
    pub(super) plans: &'a PlanCache,
    /// The last scenario that was accepted.
    pub(super) scenario: Option<Arc<Scenario>>,
    /// The topology, once a scenario was accepted.
    pub(super) topology: Option<Arc<Topology>>,
    /// Whether a replay writes the same keys to each sink, whatever the order of its records. Only
    /// then is an idempotent sink exactly-once.
    pub(super) repeats_keys: bool,
}

/// One alternative of a cluster dimension.
#[derive(Clone, Copy)]
pub(super) struct ClusterOption {
    pub(super) name: &'static str,
    pub(super) weight: u64,
    /// The edge case that the alternative should reach, or empty. It names a probe, a planted bug
    /// whose code is reached, a fault or trigger that takes effect, or `time-skipped`.
    pub(super) probe: &'static str,
    /// Whether the alternative suits the job. This covers what validation cannot check.
    pub(super) fits: fn(&Draft<'_>) -> bool,
    /// See [`Draft::set_all`].
    pub(super) settings: &'static [&'static str],
    /// Makes further changes after the settings are applied.
    pub(super) apply: fn(&mut Draft<'_>),
}

impl ClusterOption {
    fn has_faults(&self) -> bool {
        self.settings.iter().any(|setting| setting.starts_with("fault += "))
    }
}

impl Draft<'_> {
    pub(super) fn is_tiny(&self) -> bool {
        self.position.series != Series::Large
    }

    /// Applies a change to the settings, and undoes it if the job becomes invalid. Returns whether
    /// the change was kept.
    pub(super) fn try_change(&mut self, change: impl FnOnce(&mut Self)) -> bool {
        let before = self.job.settings.clone();
        change(self);
        let is_accepted = self.validate(self.overrides).is_ok();
        if !is_accepted {
            self.job.settings = before;
        }
        is_accepted
    }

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
        let dimension = dimension_of_parts(before, parts);
        let mut offer = self.next_offer(&dimension, OfferKind::Parts);
        (0..).zip(parts.split('|')).for_each(|(number, part)| offer.add(part, number, 1));
        let part = offer.candidates[(self.chooser)(&offer)].name;
        format!("{before}{part}{}", self.expand(after))
    }

    /// Whether the job sets the key at a dotted path, or one nested in it.
    pub(super) fn sets(&self, path: &str) -> bool {
        let depth = path.split('.').count();
        self.job.settings.keys().any(|key| key.split('.').take(depth).eq(path.split('.')))
    }

    /// Checks that Stormglass accepts the job with these overrides.
    pub(super) fn validate(&mut self, overrides: &[Override]) -> Result<(), Diagnostic> {
        if !self.is_accepted(overrides) {
            let scenario = self.job.scenario(overrides)?;
            self.topology = Some(scenario.topology_to_inspect(self.registry, self.plans)?);
            self.job.accepted = scenario.origin.clone();
            self.scenario = Some(Arc::new(scenario));
        }
        Ok(())
    }

    /// Returns the last scenario that was accepted.
    pub(super) fn accepted(&self) -> &Scenario {
        self.scenario.as_deref().expect("the job is validated")
    }

    /// Whether the job with these overrides is the last scenario that was accepted.
    fn is_accepted(&self, overrides: &[Override]) -> bool {
        let accepted = self.scenario.as_ref().and_then(|last| last.origin.text_and_settings());
        accepted.is_some_and(|(text, settings)| {
            settings.iter().cloned().eq(overrides.iter().map(Override::to_string))
                && text == self.job.text()
        })
    }

    /// Appends an item to the TOML array under `key`, which is created if necessary.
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

    /// Draws one of `values` without recording a feature. The covering array does not steer this
    /// choice.
    pub(super) fn pick<'v, T>(&mut self, values: &'v [T]) -> &'v T {
        &values[self.random.below(values.len() as u64) as usize]
    }

    /// Draws one of the named alternatives of a dimension, with equal weights.
    pub(super) fn choose(
        &mut self,
        dimension: &'static str,
        names: &[&'static str],
    ) -> &'static str {
        let alternatives: Vec<_> = names.iter().map(|name| (*name, 1, *name)).collect();
        self.weighted(dimension, &alternatives)
    }

    /// Draws an alternative by weight, and records it as a feature. Names must differ.
    pub(super) fn weighted<T: Copy>(
        &mut self,
        dimension: &'static str,
        alternatives: &[Weighted<T>],
    ) -> T {
        let mut remaining = self.offer(dimension, alternatives);
        let (name, _, value) = self.take(dimension, OfferKind::Named, &mut remaining);
        self.job.features.insert((dimension, name));
        value
    }

    /// Draws and applies an alternative of a dimension, without validating the job.
    pub(super) fn apply_any(&mut self, dimension: &'static str, alternatives: &[ClusterOption]) {
        let mut remaining = self.offer_fitting(dimension, alternatives);
        if !remaining.is_empty() {
            let (.., option) = self.take(dimension, OfferKind::Named, &mut remaining);
            self.apply(dimension, option);
        }
    }

    /// Draws alternatives of a dimension until the job is accepted with one.
    pub(super) fn apply_accepted(
        &mut self,
        dimension: &'static str,
        alternatives: &[ClusterOption],
    ) -> Result<(), Diagnostic> {
        let mut remaining = self.offer_fitting(dimension, alternatives);
        let mut result = Ok(());
        while !remaining.is_empty() {
            let before = self.job.clone();
            let kind = if result.is_ok() { OfferKind::Named } else { OfferKind::Remaining };
            let (.., option) = self.take(dimension, kind, &mut remaining);
            self.apply(dimension, option);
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

    /// Like `offer`, but only for the alternatives that suit the job and its overrides.
    fn offer_fitting(
        &mut self,
        dimension: &'static str,
        alternatives: &[ClusterOption],
    ) -> Vec<Weighted<ClusterOption>> {
        let fitting = alternatives
            .iter()
            .filter(|option| (option.fits)(self) && self.fits_overrides(option, alternatives));
        let fitting = Vec::from_iter(fitting.map(|option| (option.name, option.weight, *option)));
        self.offer(dimension, &fitting)
    }

    /// Whether an alternative is compatible with the overrides. If one of `alternatives` sets
    /// an overridden key to the same value, those that do not set the key are excluded. An override
    /// never forces an alternative with faults, though.
    fn fits_overrides(&self, option: &ClusterOption, alternatives: &[ClusterOption]) -> bool {
        self.overrides.iter().all(|given| {
            let (key, value) = (given.key(), given.written_value());
            // `None` if the alternative does not set the key.
            let agrees = |option: &ClusterOption| {
                let mut settings = option.settings.iter();
                let option_value =
                    settings.find_map(|setting| setting.strip_prefix(key)?.strip_prefix(" = "));
                option_value
                    .map(|option_value| option_value.trim_matches('\'') == value.trim_matches('"'))
            };
            let is_forced =
                |option: &ClusterOption| agrees(option) == Some(true) && !option.has_faults();
            agrees(option).unwrap_or_else(|| !alternatives.iter().any(is_forced))
        })
    }

    /// Returns the allowed alternatives, and records them as offered.
    fn offer<T: Copy>(
        &mut self,
        dimension: &'static str,
        alternatives: &[Weighted<T>],
    ) -> Vec<Weighted<T>> {
        let mut alternatives = alternatives.to_vec();
        for (name, weight, _) in &mut alternatives {
            *weight = self.position.weight((dimension, *name), *weight);
        }
        alternatives.retain(|(name, weight, _)| *weight > 0 && (self.allowed)((dimension, name)));
        self.job.offered.extend(alternatives.iter().map(|(name, ..)| (dimension, *name)));
        alternatives
    }

    /// Chooses an alternative, and removes it from `remaining`.
    fn take<T>(
        &mut self,
        dimension: &str,
        kind: OfferKind,
        remaining: &mut Vec<Weighted<T>>,
    ) -> Weighted<T> {
        let mut offer = self.next_offer(dimension, kind);
        for &(name, weight, _) in remaining.iter() {
            offer.add(name, fingerprint(name.as_bytes()), weight);
        }
        self.random = RandomStream::new(offer.place, &[]);
        remaining.remove((self.chooser)(&offer))
    }

    /// Counts a choice, and returns its offer without candidates.
    fn next_offer<'o>(&mut self, dimension: &'o str, kind: OfferKind) -> Offer<'o> {
        let id = fingerprint(dimension.as_bytes());
        let position = self.job.choices;
        let occurrence = self.job.occurrences.entry(id).or_default();
        let place = hash(self.attempt_hash, hash(id, *occurrence));
        *occurrence += 1;
        self.job.choices += 1;
        Offer { dimension, kind, place, position, candidates: Vec::new() }
    }
}

/// Derives a dimension name for a `<<a|b>>` from the preceding word and its parts. Digits are
/// dropped, because they also number the views and components of a job.
fn dimension_of_parts(before: &str, parts: &str) -> String {
    let mut words = before.rsplit(|letter: char| !letter.is_ascii_alphabetic());
    let word = words.find(|word| word.len() > 1).unwrap_or_default();
    format!("{word} <<{}>>", parts.replace(|letter: char| letter.is_ascii_digit(), ""))
}

/// Builds [`ClusterOption`]s from `name, weight, probe if fits: [settings] => function`.
macro_rules! options {
    ($(
        $name:literal, $weight:literal $(, $probe:literal)? $(if $fits:path)?:
        $settings:tt $(=> $apply:expr)?,
    )*) => {
        &[$(ClusterOption {
            name: $name,
            weight: $weight,
            probe: concat!($($probe)?),
            fits: options!(@first $($fits,)? |_| true),
            settings: &$settings,
            apply: options!(@first $($apply,)? |_| ()),
        }),*]
    };
    (@first $value:expr $(, $default:expr)?) => { $value };
}
pub(super) use options;

pub(super) const AT_LEAST_ONCE: &str = "guarantee = 'at-least-once'";

/// Returns the names of the matching components of the last accepted topology.
pub(super) fn components(draft: &Draft<'_>, is_wanted: fn(&Component) -> bool) -> Vec<String> {
    let components = draft.topology.iter().flat_map(|topology| topology.components());
    components
        .filter(|component| is_wanted(component))
        .map(|component| component.name.to_string())
        .collect()
}

/// Makes up to three random bolts or sinks slow, to cause backpressure.
pub(super) fn slow_down(draft: &mut Draft<'_>) {
    let bolts = components(draft, |component| !component.inputs.is_empty());
    for _ in 0..3 {
        let slow = draft.pick(&bolts);
        draft.set(&format!("topology.cpu.{slow}"), "'3ms'");
    }
}

/// Whether overrides do more than name a job, or turn its reference runs on or off.
pub(super) fn changes_job(overrides: &[Override]) -> bool {
    overrides.iter().any(|setting| !matches!(setting.key(), "name" | "summary" | "reference-runs"))
}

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
//! a clause to `query`. A test notices the new alternative, and fails if it never ran.
//!
//! In reading order: this file; `draft`; `records` (the input); `topology`, `query`, `script`
//! and `shipped` (the kinds of jobs); `cluster` (the other dimensions).

use stormglass_sim::draw::RandomStream;
use stormglass_sim::hash::fingerprint;
use stormglass_topologies::Registry;

use self::draft::Draft;
pub use self::draft::{Feature, GeneratedJob};
use crate::problem::Diagnostic;
use crate::scenario::{JobKind, Scenario};

mod cluster;
mod draft;
mod query;
mod records;
mod script;
mod shipped;
mod topology;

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
        GeneratedJob::try_draw(seed, allowed, &[]).unwrap_or_else(|last| {
            panic!("seed {seed}: every draw is refused, the last one with {last}")
        })
    }

    /// Generates a job that is accepted with these overrides. Otherwise returns the last refusal.
    fn try_draw(
        seed: u64,
        allowed: &dyn Fn(Feature) -> bool,
        overrides: &[String],
    ) -> Result<GeneratedJob, Diagnostic> {
        let (registry, mut refused, mut last) = (Registry::default(), 0, None);
        for attempt in 0..100 {
            let (features, offered, settings) = Default::default();
            let mut draft = Draft {
                job: GeneratedJob { seed, features, offered, refused, settings },
                random: RandomStream::new(seed, &[fingerprint(b"generated job"), attempt]),
                allowed,
                overrides,
                registry: &registry,
                topology: None,
                repeats_keys: false,
            };
            draft.set("name", "'general'");
            draft.choose("result comparable", &["if possible", "by chance"]);
            type Kind = fn(&mut Draft<'_>);
            let kinds: [(&str, u64, Kind); 4] = [
                ("topology", 5, topology::draw),
                ("query", 5, query::draw),
                ("shipped", 2, shipped::draw),
                ("script", 2, script::draw),
            ];
            draft.weighted("job", &kinds)(&mut draft);
            match cluster::draw(&mut draft) {
                Ok(()) => return Ok(draft.job),
                Err(problem) => (refused, last) = (draft.job.refused, Some(problem)),
            }
        }
        Err(last.expect("there was an attempt"))
    }
}

impl Scenario {
    /// Returns the job that a seed generates for a scenario with `generate`. All other keys of the
    /// scenario override those of the job.
    pub(crate) fn generated_job(&self, seed: u64) -> Result<Scenario, Diagnostic> {
        let overrides = self.origin.settings_except("generate");
        let kind = self.generate.filter(|of| *of != JobKind::Any).map(JobKind::name);
        let allowed = |(of, name): Feature| of != "job" || kind.is_none_or(|kind| kind == name);
        let job = GeneratedJob::try_draw(seed, &allowed, &overrides)?;
        let mut scenario =
            Scenario::parse_with(&job.text(), self.origin.source(), &overrides)?.drawn(seed);
        for (dimension, name) in job.features {
            let names = scenario.drew.entry(dimension.to_string()).or_default();
            names.extend([if names.is_empty() { "" } else { SEPARATOR }, name]);
        }
        Ok(scenario)
    }
}

/// Separates the alternatives of one dimension in [`Scenario::drew`].
pub const SEPARATOR: &str = " + ";

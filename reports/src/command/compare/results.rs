//! The results of a comparison: how each variant kept its guarantee, and all runs.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use serde::Serialize;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::Guarantee;
use stormglass_format::units::Share;
use stormglass_scenarios::failure::case::Case;
use stormglass_scenarios::outcome::Verdict;
use stormglass_scenarios::run::placement::Places;
use stormglass_scenarios::studies::compare::{ASPECTS, Aspect, ComparedRun};
use stormglass_scenarios::studies::sweep::facts::SweepFacts;
use stormglass_scenarios::studies::sweep::grid::{Grid, GridAxis, GridPoint, Unit};
use stormglass_scenarios::studies::sweep::statistics::{Difference, Summary};
use stormglass_scenarios::studies::sweep::{Row, Swept};

use super::variants::Variants;
use crate::cli::ExitStatus;
use crate::figure::calibration;
use crate::figure::table::line;
use crate::words::Names;
use crate::{files, shell};

/// Everything that a comparison reports.
pub(super) struct Results {
    /// The name of the first scenario.
    pub(super) name: String,
    /// Settings of all variants.
    pub(super) settings: Vec<String>,
    /// Whether the costs of the cluster are calibrated.
    pub(super) calibration: String,
    pub(super) seeds: Range<u64>,
    /// Why not all seeds ran, if so.
    pub(super) stopped: Option<&'static str>,
    /// What could not be compared, and why.
    pub(super) left_out: Vec<String>,
    pub(super) verdicts: Vec<Verdicts>,
    /// The runs of each variant, in the order of seeds.
    pub(super) runs: Swept,
    /// The command that repeats it.
    pub(super) command: String,
}

/// How a variant kept its guarantee.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Verdicts {
    pub(super) guarantee: Guarantee,
    pub(super) runs: u64,
    pub(super) holds: u64,
    pub(super) broken: u64,
    pub(super) not_judged: u64,
    /// Faults of all runs.
    pub(super) faults: u64,
    /// Those that took effect.
    pub(super) effective_faults: u64,
    /// Runs whose recovery time is unknown, by reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) recovery_time_unknown: BTreeMap<&'static str, u64>,
    /// The first sentence of each kind of warning in runs that hold, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) warnings: BTreeMap<String, String>,
    /// Whether it gets the faults of the first variant.
    pub(super) same_faults: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) first_broken: Option<Example>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) first_not_judged: Option<Example>,
}

/// A run that did not hold.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Example {
    /// Written as text: JSON has no 64-bit integers.
    pub(super) seed: String,
    pub(super) why: String,
    /// The command that repeats a broken run.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) replay: String,
}

impl Results {
    pub(super) fn new(variants: &Variants, seeds: Range<u64>, command: String) -> Results {
        let all = &variants.comparison.variants;
        let points = all.iter().map(|variant| {
            let (label, settings) = (variant.label.clone(), Vec::new());
            GridPoint { label, number: None, settings }
        });
        let (name, unit) = (variants.by.clone(), Unit::Number);
        let grid = Grid { axes: vec![GridAxis { name, unit, points: points.collect() }] };
        let verdicts = all.iter().map(|variant| Verdicts {
            guarantee: variant.scenario.guarantee,
            runs: 0,
            holds: 0,
            broken: 0,
            not_judged: 0,
            faults: 0,
            effective_faults: 0,
            recovery_time_unknown: BTreeMap::new(),
            warnings: BTreeMap::new(),
            same_faults: variant.shares_faults,
            first_broken: None,
            first_not_judged: None,
        });
        let first = &all[0].scenario;
        Results {
            name: first.name.clone(),
            settings: first.origin.written().map_or(Vec::new(), |(_, settings)| settings.to_vec()),
            calibration: calibration(first),
            seeds,
            stopped: None,
            left_out: variants.left_out.clone(),
            verdicts: verdicts.collect(),
            runs: Swept::new(&grid, []),
            command,
        }
    }

    /// The name of a variant.
    pub(super) fn label(&self, variant: usize) -> &str {
        &self.runs.grid.axes[0].points[variant].label
    }

    /// Adds the next run of a variant. Returns the guarantee that it breaks, if it does. The first
    /// one that does is saved as a case.
    pub(super) fn add(
        &mut self,
        variant: usize,
        run: &ComparedRun,
        folder: Option<&Path>,
    ) -> Option<Guarantee> {
        let ComparedRun { scenario, topology, outcome } = run;
        let label = self.label(variant).to_string();
        let of = &mut self.verdicts[variant];
        of.runs += 1;
        of.faults += outcome.faults.len() as u64;
        of.effective_faults += outcome.effective_faults() as u64;
        if let Some(why) = outcome.recovery_time.unknown() {
            *of.recovery_time_unknown.entry(why.name()).or_default() += 1;
        }
        let names = Names { places: Places::new(scenario), topology };
        for (name, sentence) in names.warnings(outcome) {
            of.warnings
                .entry(name)
                .or_insert(format!("first with seed {}: {sentence}", outcome.seed));
        }
        let example = |why, replay| Some(Example { seed: outcome.seed.to_string(), why, replay });
        match &outcome.verdict {
            Verdict::Holds => of.holds += 1,
            Verdict::Broken { violations } => {
                of.broken += 1;
                if of.first_broken.is_none() {
                    let replay = match keep(run, &label, folder) {
                        Ok(replay) => replay,
                        Err(problem) => problem.to_string(),
                    };
                    of.first_broken = example(names.finding(&violations[0].finding), replay);
                }
            }
            Verdict::CouldNotJudge(unjudged) => {
                of.not_judged += 1;
                if of.first_not_judged.is_none() {
                    of.first_not_judged = example(names.why(&unjudged.why), String::new());
                }
            }
        }
        let broken = !outcome.violations().is_empty();
        let (at, seed, facts) = (vec![label], outcome.seed, SweepFacts::of(outcome, scenario));
        self.runs.points[variant].runs.push(Row { cell: variant, at, seed, facts });
        broken.then_some(of.guarantee)
    }

    /// Whether each variant keeps its guarantee. A variant whose runs mostly could not be judged is
    /// not compared.
    pub(super) fn exit(&self, unjudged: Share) -> ExitStatus {
        let many = |of: &Verdicts| {
            of.runs == 0 || of.not_judged * 1_000_000 > of.runs * u64::from(unjudged.0)
        };
        if self.verdicts.iter().any(|of| of.broken > 0) {
            ExitStatus::Broken
        } else if self.verdicts.iter().any(many) {
            ExitStatus::CouldNotJudge
        } else {
            ExitStatus::Holds
        }
    }

    /// What is measured of a variant.
    pub(super) fn summary(&self, aspect: &Aspect, variant: usize) -> Summary {
        aspect.summary(&self.runs.points[variant])
    }

    /// How much more a variant has than another one.
    pub(super) fn difference(&self, aspect: &Aspect, more: usize, than: usize) -> Difference {
        aspect.difference(&self.runs.points[more], &self.runs.points[than])
    }

    /// The table for programs: a line for each variant and aspect, with the difference to the first
    /// variant. Cells without a value are empty.
    pub(super) fn csv(&self) -> String {
        let columns = "measure,unit,runs,p5,p50,p95,difference,difference_low,difference_high";
        let by = &self.runs.grid.axes[0].name;
        let mut out = line([by.clone()].into_iter().chain(columns.split(',').map(String::from)));
        for variant in 0..self.verdicts.len() {
            for aspect in &ASPECTS {
                let Summary { samples, p5, p50, p95, .. } = self.summary(aspect, variant);
                let Difference { pairs, median, interval } = self.difference(aspect, variant, 0);
                let told = [self.label(variant), aspect.name, aspect.measure.unit().name()];
                let numbers = [p5, p50, p95].map(|value| Some(value).filter(|_| samples > 0));
                let pairs = pairs > 0 && variant > 0;
                let (low, high) = interval.filter(|_| pairs).unzip();
                let differences = [Some(median).filter(|_| pairs), low, high];
                let numbers = numbers.into_iter().chain(differences);
                let numbers = numbers.map(|n| n.map_or(String::new(), |value| value.to_string()));
                let told = told.into_iter().map(String::from).chain([samples.to_string()]);
                out += &line(told.chain(numbers));
            }
        }
        out
    }

    /// The same as JSON, with the verdicts.
    pub(super) fn json(&self) -> String {
        let variants = (0..self.verdicts.len()).map(|variant| ToldVariant {
            name: self.label(variant),
            verdicts: &self.verdicts[variant],
            measures: (ASPECTS.iter())
                .map(|aspect| {
                    let difference = self.difference(aspect, variant, 0);
                    let told = ToldAspect {
                        unit: aspect.measure.unit(),
                        summary: self.summary(aspect, variant),
                        difference: Some(difference).filter(|_| variant > 0),
                    };
                    (aspect.name, told)
                })
                .collect(),
        });
        crate::command::json(&ToldResults {
            title: super::figure::title(self),
            scenario: &self.name,
            settings: &self.settings,
            seeds: format!("{}..{}", self.seeds.start, self.seeds.end),
            stopped: self.stopped,
            by: &self.runs.grid.axes[0].name,
            variants: variants.collect(),
            left_out: &self.left_out,
            command: &self.command,
        })
    }
}

/// Writes a broken run as a case. Returns the command that repeats it.
fn keep(run: &ComparedRun, label: &str, folder: Option<&Path>) -> Result<String, Problem> {
    let path = files::case_path(&run.outcome);
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let safe = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '-' };
    let label: String = label.chars().map(safe).collect();
    let name = name.replace(".case.json", &format!("-{label}.case.json"));
    let path = folder.map_or_else(|| path.with_file_name(&name), |folder| folder.join(&name));
    files::write_case(&Case::new(&run.scenario, &run.outcome)?, &path)?;
    Ok(shell::replay(&path))
}

#[derive(Serialize)]
struct ToldResults<'a> {
    title: String,
    scenario: &'a str,
    settings: &'a [String],
    seeds: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    stopped: Option<&'a str>,
    by: &'a str,
    variants: Vec<ToldVariant<'a>>,
    left_out: &'a [String],
    command: &'a str,
}

#[derive(Serialize)]
struct ToldVariant<'a> {
    name: &'a str,
    #[serde(flatten)]
    verdicts: &'a Verdicts,
    measures: BTreeMap<&'static str, ToldAspect>,
}

#[derive(Serialize)]
struct ToldAspect {
    unit: Unit,
    #[serde(flatten)]
    summary: Summary,
    /// To the first variant.
    #[serde(skip_serializing_if = "Option::is_none")]
    difference: Option<Difference>,
}

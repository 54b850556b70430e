//! Results of a comparison: the verdicts and the runs of each variant.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use serde::Serialize;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Guarantee;
use stormglass_scenarios::outcome::Verdict;
use stormglass_sim::units::Share;
use stormglass_studies::compare::ComparedRun;
use stormglass_studies::failure::case::Case;
use stormglass_studies::sweep::facts::{Measure, SweepFacts, SweepVerdict};
use stormglass_studies::sweep::grid::{Grid, GridAxis, GridPoint, Unit};
use stormglass_studies::sweep::statistics::{PairedDifference, Summary};
use stormglass_studies::sweep::{SweepResults, SweepRow};

use super::variants::Variants;
use crate::command::result::ExitStatus;
use crate::figure::calibration_note;
use crate::figure::table::csv_line;
use crate::text::words::Names;
use crate::{files, shell};

/// In table order. Lower is better for each.
pub(super) const COMPARED_MEASURES: [Measure; 9] = [
    Measure::RecoveryTime,
    Measure::LatencyMedian,
    Measure::Latency99,
    Measure::Duplicates,
    Measure::ReadAgain,
    Measure::Network,
    Measure::Disk,
    Measure::Cpu,
    Measure::Memory,
];

pub(super) struct Results {
    /// Name of the first scenario.
    pub(super) name: String,
    /// Settings that all variants share.
    pub(super) settings: Vec<String>,
    /// Sentence that states whether the cluster's costs are calibrated.
    pub(super) calibration: String,
    pub(super) seeds: Range<u64>,
    pub(super) stop_reason: Option<&'static str>,
    /// Variants that could not be compared, each with the reason.
    pub(super) skipped: Vec<String>,
    pub(super) verdicts: Vec<VariantVerdicts>,
    /// Runs of each variant, ordered by seed.
    pub(super) runs: SweepResults,
    /// Command that repeats the comparison.
    pub(super) command: String,
}

/// Verdict counts of one variant over all its runs.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct VariantVerdicts {
    pub(super) guarantee: Guarantee,
    pub(super) runs: u64,
    pub(super) holds: u64,
    pub(super) broken: u64,
    pub(super) not_judged: u64,
    pub(super) faults: u64,
    pub(super) effective_faults: u64,
    /// Number of runs with an unknown recovery time, by reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) recovery_time_unknown: BTreeMap<&'static str, u64>,
    /// First message of each kind of warning, by warning name. Covers only runs that hold.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) warnings: BTreeMap<String, String>,
    /// Whether this variant gets the same faults as the first variant.
    pub(super) same_faults: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) first_broken: Option<ExampleRun>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) first_not_judged: Option<ExampleRun>,
}

/// A run that was broken or not judged.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct ExampleRun {
    /// Written as text: JSON has no 64-bit integers.
    pub(super) seed: String,
    pub(super) why: String,
    /// Command that replays the run; empty unless the run is broken.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) replay: String,
}

impl Results {
    pub(super) fn new(variants: &Variants, seeds: Range<u64>, command: String) -> Results {
        let compared = &variants.comparison.variants;
        let points = compared.iter().map(|variant| {
            let (label, settings) = (variant.label.clone(), Vec::new());
            GridPoint { label, number: None, settings }
        });
        let (name, unit) = (variants.dimension.clone(), Unit::Number);
        let grid = Grid { axes: vec![GridAxis { name, unit, points: points.collect() }] };
        let verdicts = compared.iter().map(|variant| VariantVerdicts {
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
        let first = &compared[0].scenario;
        let (_, settings) = first.origin.text_and_settings().unwrap_or_default();
        Results {
            name: first.name.clone(),
            settings: settings.to_vec(),
            calibration: calibration_note(first),
            seeds,
            stop_reason: None,
            skipped: variants.skipped.clone(),
            verdicts: verdicts.collect(),
            runs: SweepResults::new(&grid, []),
            command,
        }
    }

    pub(super) fn label(&self, variant: usize) -> &str {
        &self.runs.grid.axes[0].points[variant].label
    }

    /// Records the next run of a variant, and returns the guarantee that it breaks, if any. The
    /// first broken run of each variant is saved as a case.
    pub(super) fn add(
        &mut self,
        variant: usize,
        run: &ComparedRun,
        folder: Option<&Path>,
    ) -> Option<Guarantee> {
        let ComparedRun { scenario, topology, outcome } = run;
        let label = self.label(variant).to_string();
        let verdicts = &mut self.verdicts[variant];
        verdicts.runs += 1;
        verdicts.faults += outcome.faults.len() as u64;
        verdicts.effective_faults += outcome.effective_faults() as u64;
        if let Some(why) = outcome.recovery_time.unknown() {
            *verdicts.recovery_time_unknown.entry(why.name()).or_default() += 1;
        }
        let names = Names::new(scenario, topology);
        for (name, sentence) in names.warnings(outcome) {
            verdicts
                .warnings
                .entry(name)
                .or_insert(format!("first with seed {}: {sentence}", outcome.seed));
        }
        let example =
            |why, replay| Some(ExampleRun { seed: outcome.seed.to_string(), why, replay });
        match &outcome.verdict {
            Verdict::Holds => verdicts.holds += 1,
            Verdict::Broken { violations } => {
                verdicts.broken += 1;
                if verdicts.first_broken.is_none() {
                    let replay =
                        save_case(run, &label, folder).unwrap_or_else(|why| why.to_string());
                    verdicts.first_broken = example(names.finding(&violations[0].finding), replay);
                }
            }
            Verdict::CouldNotJudge(unjudged) => {
                verdicts.not_judged += 1;
                if verdicts.first_not_judged.is_none() {
                    verdicts.first_not_judged =
                        example(names.unjudged_reason(&unjudged.why), String::new());
                }
            }
        }
        let broken = !outcome.violations().is_empty();
        let (at, seed, facts) = (vec![label], outcome.seed, SweepFacts::of(outcome, scenario));
        self.runs.points[variant].runs.push(SweepRow { cell: variant, at, seed, facts });
        broken.then_some(verdicts.guarantee)
    }

    /// Returns the exit status over all variants. A variant counts as not judged if it has no runs,
    /// or if its share of unjudged runs exceeds `max_unjudged`.
    pub(super) fn exit_status(&self, max_unjudged: Share) -> ExitStatus {
        let max_per_million = u64::from(max_unjudged.0);
        let is_unjudged = |verdicts: &VariantVerdicts| {
            verdicts.runs == 0 || verdicts.not_judged * 1_000_000 > verdicts.runs * max_per_million
        };
        if self.verdicts.iter().any(|verdict| verdict.broken > 0) {
            ExitStatus::Broken
        } else if self.verdicts.iter().any(is_unjudged) {
            ExitStatus::CouldNotJudge
        } else {
            ExitStatus::Holds
        }
    }

    /// Returns the value of each seed; `None` if it was not judged or had nothing to measure.
    fn values(&self, measure: Measure, variant: usize) -> impl Iterator<Item = Option<f64>> {
        self.runs.points[variant].runs.iter().map(move |SweepRow { facts, .. }| {
            measure.samples(facts).pop().filter(|_| facts.verdict != SweepVerdict::CouldNotJudge)
        })
    }

    pub(super) fn summary(&self, measure: Measure, variant: usize) -> Summary {
        Summary::of(&Vec::from_iter(self.values(measure, variant).flatten()))
    }

    /// Returns the difference `variant - base`, seed by seed.
    pub(super) fn difference(
        &self,
        measure: Measure,
        variant: usize,
        base: usize,
    ) -> PairedDifference {
        let pairs = self.values(measure, variant).zip(self.values(measure, base));
        PairedDifference::of(&Vec::from_iter(
            pairs.filter_map(|(value, base)| Some(value? - base?)),
        ))
    }

    /// Returns one CSV line per variant and measure, with the difference from the first variant.
    /// Cells without a value are empty.
    pub(super) fn csv(&self) -> String {
        let columns = "measure,unit,runs,p5,p50,p95,difference,difference_low,difference_high";
        let varied_key = &self.runs.grid.axes[0].name;
        let mut out =
            csv_line([varied_key.clone()].into_iter().chain(columns.split(',').map(String::from)));
        for variant in 0..self.verdicts.len() {
            for measure in COMPARED_MEASURES {
                let Summary { samples, p5, p50, p95, .. } = self.summary(measure, variant);
                let PairedDifference { pairs, median, interval } =
                    self.difference(measure, variant, 0);
                let labels = [self.label(variant), measure.name(), measure.unit().name()];
                let numbers = [p5, p50, p95].map(|value| Some(value).filter(|_| samples > 0));
                let has_pairs = pairs > 0 && variant > 0;
                let (low, high) = interval.filter(|_| has_pairs).unzip();
                let differences = [Some(median).filter(|_| has_pairs), low, high];
                let numbers = numbers.into_iter().chain(differences);
                let numbers = numbers.map(|n| n.map_or(String::new(), |value| value.to_string()));
                let leading = labels.into_iter().map(String::from).chain([samples.to_string()]);
                out += &csv_line(leading.chain(numbers));
            }
        }
        out
    }

    pub(super) fn json(&self) -> String {
        let json = |measure: Measure, variant| MeasureJson {
            unit: measure.unit(),
            summary: self.summary(measure, variant),
            difference: (variant > 0).then(|| self.difference(measure, variant, 0)),
        };
        let variants = (0..self.verdicts.len()).map(|at| VariantJson {
            name: self.label(at),
            verdicts: &self.verdicts[at],
            measures: COMPARED_MEASURES.map(|measure| (measure.name(), json(measure, at))).into(),
        });
        crate::command::to_json(&ResultsJson {
            title: super::figure::title(self),
            scenario: &self.name,
            settings: &self.settings,
            seeds: format!("{}..{}", self.seeds.start, self.seeds.end),
            stopped: self.stop_reason,
            by: &self.runs.grid.axes[0].name,
            variants: variants.collect(),
            left_out: &self.skipped,
            command: &self.command,
        })
    }
}

/// Saves a broken run as a case, and returns the command that replays it.
fn save_case(run: &ComparedRun, label: &str, folder: Option<&Path>) -> Result<String, Diagnostic> {
    let path = files::case_path(&run.outcome);
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let sanitize = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '-' };
    let label: String = label.chars().map(sanitize).collect();
    let name = name.replace(".case.json", &format!("-{label}.case.json"));
    let path = folder.map_or_else(|| path.with_file_name(&name), |folder| folder.join(&name));
    files::write_case(&Case::new(&run.scenario, &run.outcome)?, &path)?;
    Ok(shell::replay(&path))
}

#[derive(Serialize)]
struct ResultsJson<'a> {
    title: String,
    scenario: &'a str,
    settings: &'a [String],
    seeds: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    stopped: Option<&'a str>,
    by: &'a str,
    variants: Vec<VariantJson<'a>>,
    left_out: &'a [String],
    command: &'a str,
}

#[derive(Serialize)]
struct VariantJson<'a> {
    name: &'a str,
    #[serde(flatten)]
    verdicts: &'a VariantVerdicts,
    measures: BTreeMap<&'static str, MeasureJson>,
}

#[derive(Serialize)]
struct MeasureJson {
    unit: Unit,
    #[serde(flatten)]
    summary: Summary,
    /// Difference from the first variant.
    #[serde(skip_serializing_if = "Option::is_none")]
    difference: Option<PairedDifference>,
}

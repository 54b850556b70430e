//! Figures. Each answers an operational question, and its title states the answer, derived from the
//! data.
//!
//! A figure is defined in `reports/figures/*.toml` by a scenario, a grid of settings and a kind of
//! plot. The [`Plot`] is computed only from the rows of a sweep.
//!
//! In reading order: the types here; `lines` (medians against a number, one line per series);
//! `shape` (classifies the shape of a line); `phases` (recovery time in its phases); `work`
//! (useful work, compared with the formulas); `titles` (titles of line figures); `bars` (variants
//! side by side); `trade_off` (cost and recovery time); `table` (the numbers, also as CSV).

use serde::{Deserialize, Serialize};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{CalibrationFacts, Scenario};
use stormglass_sim::settings::suggest;
use stormglass_sim::units::Text;
use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::{Grid, GridAxis, GridPoint, Unit};

use crate::plot::Plot;
use crate::text::words::plural;

pub mod bars;
mod input;
pub mod lines;
pub mod phases;
pub mod series;
pub mod shape;
pub mod table;
#[cfg(test)]
mod tests;
pub mod titles;
pub mod trade_off;
pub mod work;

pub use input::FigureInput;

/// Returns a footnote on whether the cluster's costs are calibrated against a real cluster.
pub fn calibration_note(scenario: &Scenario) -> String {
    match &scenario.calibration {
        Some(CalibrationFacts { measured, failures, error }) => format!(
            "Worker costs fitted to {measured}: recovery times of {} differ by {} on average.",
            plural((*failures).into(), "failure"),
            error.print()
        ),
        None => "Worker costs are not calibrated.".to_string(),
    }
}

/// A shipped figure.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Preset {
    /// Name on the command line.
    pub name: String,
    /// Question that the figure answers.
    pub asks: String,
    /// Name of the shipped scenario that the figure runs.
    pub scenario: String,
    /// Settings that all cells share.
    #[serde(default)]
    pub set: Vec<String>,
    /// Default number of seeds per cell.
    pub seeds: u64,
    /// The axes of the grid: first the x axis, then the lines, then the panels.
    pub vary: Vec<PresetAxis>,
    /// The kind of plot.
    pub draw: Drawing,
    /// How `plot` adapts the figure to another job.
    #[serde(default)]
    pub job: JobQuestion,
}

/// How `plot` adapts a shipped figure to the user's job.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct JobQuestion {
    /// Key that the job must set. The job then runs as it is written, and not as a model.
    pub needs: Option<String>,
    /// Settings to apply to the job, as `KEY=VALUE`.
    pub set: Vec<String>,
    /// Least duration of the input, if the figure shows no recovery.
    pub seconds: Option<f64>,
    /// Setting for the faults during that input.
    pub faults: Option<String>,
    /// Assumptions, for the report.
    pub note: Option<String>,
}

/// How `plot` adapts an axis of a shipped figure to the user's job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JobAxis {
    /// The axis is used unchanged.
    #[default]
    Same,
    /// The axis is left out.
    Omitted,
    /// Checkpoint intervals that are chosen for the job.
    Interval,
    /// Input rates at which the job's busiest task has each load.
    Load,
    /// Input rates at which the job's busiest task has each share of spare capacity.
    SpareCapacity,
    /// Sizes in the same ratios, with the job's own in the middle.
    State,
    /// Each point's label becomes the delivery mode of all sinks.
    Sink,
    /// Recovery mechanisms, each with the settings that it needs for the job.
    Mechanism,
}

/// An axis of a shipped figure.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct PresetAxis {
    /// Name shown in the figure.
    pub name: String,
    /// `KEYS` and `VALUES`, as in `--vary`; both may be empty.
    #[serde(default)]
    pub keys: String,
    /// The values of `keys`; empty if `points` lists all points.
    #[serde(default)]
    pub values: String,
    /// Unit of the numbers that `points` specify.
    pub unit: Option<Unit>,
    /// Additional points, placed after `values`.
    #[serde(default)]
    pub points: Vec<GridPoint>,
    /// How `plot` adapts the axis to another job.
    #[serde(default)]
    pub job: JobAxis,
}

/// Kind of plot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, tag = "as")]
pub enum Drawing {
    /// Useful work against the checkpoint interval, compared with the formulas.
    Work,
    /// Recovery time, split into its phases.
    Phases,
    /// Overhead and recovery time. Only `plot` and `advise` use it; figure files cannot.
    #[serde(skip)]
    TradeOff(trade_off::Annotations),
    /// A bar for each point of the only axis, in a panel for each usual measure.
    Bars,
    /// Medians against the first axis, with one line per point of the second axis, and one panel
    /// per measure and point of the third axis.
    Lines {
        /// Measures to plot, each in its own panel.
        measures: Vec<Measure>,
        /// Selects how the title is phrased; `None` for a generic title.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        says: Option<titles::TitleSubject>,
    },
}

const PRESET_FILES: &[&str] = &[
    include_str!("../figures/work-by-interval.toml"),
    include_str!("../figures/recovery-by-interval.toml"),
    include_str!("../figures/recovery-by-state-size.toml"),
    include_str!("../figures/detection-by-timeout.toml"),
    include_str!("../figures/latency-by-interval.toml"),
    include_str!("../figures/checkpoints-under-load.toml"),
    include_str!("../figures/catch-up-by-headroom.toml"),
    include_str!("../figures/completeness-by-lateness.toml"),
    include_str!("../figures/recovery-by-mechanism.toml"),
    include_str!("../figures/remote-or-local-state.toml"),
];

/// Returns all shipped figures, parsed from `reports/figures`.
pub fn presets() -> Vec<Preset> {
    let read = |text: &&str| toml::from_str(text).expect("a test reads all that are shipped");
    PRESET_FILES.iter().map(read).collect()
}

/// Returns the shipped figure with this name.
///
/// # Errors
/// If no figure has this name.
pub fn find(name: &str) -> Result<Preset, Diagnostic> {
    let shipped = presets();
    shipped.iter().find(|preset| preset.name == name).cloned().ok_or_else(|| {
        let names = shipped.iter().map(|preset| preset.name.as_str());
        Diagnostic::new("", format!("unknown figure `{name}`"))
            .help(suggest(name, names, "figures"))
    })
}

impl Preset {
    /// Builds the figure's grid. Each override is `KEYS=VALUES`, as on the command line. It
    /// replaces the values of the axis that varies one of these keys, or else the first axis.
    ///
    /// # Errors
    /// If the values of an axis are not valid.
    pub fn grid(&self, overrides: &[String]) -> Result<Grid, Diagnostic> {
        let axes = self.vary.iter().map(|axis| axis.axis(&axis.values));
        let mut axes = axes.collect::<Result<Vec<_>, _>>()?;
        for text in overrides {
            let parsed = GridAxis::parse(text)?;
            let (keys, values) = text.split_once('=').unwrap_or_default();
            let varies = |axis: &PresetAxis| {
                axis.keys.split('+').any(|key| keys.split('+').any(|other| other.trim() == key))
            };
            match self.vary.iter().position(varies) {
                Some(index) => axes[index] = self.vary[index].axis(values)?,
                None => axes[0] = parsed,
            }
        }
        Ok(Grid { axes })
    }
}

impl PresetAxis {
    /// Returns the axis with these values for its keys, followed by its additional points.
    fn axis(&self, values: &str) -> Result<GridAxis, Diagnostic> {
        let mut axis = match values {
            "" => GridAxis { name: String::new(), unit: Unit::Number, points: Vec::new() },
            values => GridAxis::new(&self.keys, values)?,
        };
        axis.name.clone_from(&self.name);
        axis.unit = self.unit.unwrap_or(axis.unit);
        axis.points.extend_from_slice(&self.points);
        Ok(axis)
    }
}

impl Drawing {
    /// Checks that a grid can be plotted.
    ///
    /// # Errors
    /// If the first axis is missing or not numeric.
    pub fn check(&self, grid: &Grid) -> Result<(), Diagnostic> {
        match grid.axes.first() {
            Some(axis) if axis.is_numeric() => Ok(()),
            Some(axis) => {
                let message = format!("`{}` has no numbers, so it cannot be the axis", axis.name);
                let help = "vary a number first, e.g. checkpoint.interval=500ms..60s:log12; the \
                            second --vary makes lines";
                Err(Diagnostic::new("--vary", message).help(help))
            }
            None => {
                let help = "add e.g. --vary checkpoint.interval=500ms..60s:log12, or compare \
                            variants with --against or --recovery";
                Err(Diagnostic::new("", "a sweep needs a --vary").help(help))
            }
        }
    }

    /// Returns the measures that the figure's table shows.
    pub fn measures(&self) -> Vec<Measure> {
        match self {
            Drawing::Work => vec![Measure::UsefulWork, Measure::CheckpointDuration],
            Drawing::Phases => {
                let phases = phases::PHASES.map(|(measure, ..)| measure);
                [&[Measure::RecoveryTime][..], &phases].concat()
            }
            Drawing::TradeOff(_) => trade_off::MEASURES.to_vec(),
            Drawing::Bars => bars::MEASURES.to_vec(),
            Drawing::Lines { measures, .. } => measures.clone(),
        }
    }

    /// Whether the plot shows the recovery time or one of its phases, so that runs must measure it.
    pub fn needs_recovery_time(&self) -> bool {
        self.measures().iter().any(|measure| measure.phases().is_some())
    }

    /// Builds the plot from the results of a sweep.
    pub fn plot(&self, input: &FigureInput<'_>) -> Plot {
        match self {
            Drawing::Work => work::plot(input),
            Drawing::Phases => phases::plot(input),
            Drawing::TradeOff(annotations) => trade_off::plot(input, annotations),
            Drawing::Bars => bars::plot(input),
            Drawing::Lines { measures, says } => lines::plot(input, measures, *says),
        }
    }
}

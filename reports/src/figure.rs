//! Figures: each answers a question of operators. Its title is the answer, found from the data.
//!
//! A figure is data: `reports/figures/*.toml` has its scenario, its grid of settings and its kind
//! of plot. A [`Plot`] is made from the rows of a sweep alone.
//!
//! In reading order: the types here; `lines` (medians against a number, one line per series);
//! `shape` (how a line runs); `phases` (recovery time in its five phases); `work` (useful work,
//! compared with the formulas); `titles` (titles of the figures with lines); `table` (rows and
//! points as CSV); `page` (HTML).

use serde::{Deserialize, Serialize};
use stormglass_format::problem::{Problem, suggest};
use stormglass_format::scenario::{CalibrationFacts, Scenario};
use stormglass_format::units::Text;
use stormglass_scenarios::studies::sweep::Swept;
use stormglass_scenarios::studies::sweep::facts::Measure;
use stormglass_scenarios::studies::sweep::grid::{Grid, GridAxis, GridPoint, Unit};

use crate::plot::Plot;
use crate::words::plural;

pub mod lines;
pub mod page;
pub mod phases;
pub mod shape;
pub mod table;
#[cfg(test)]
mod tests;
pub mod titles;
pub mod work;

/// Whether the costs of a cluster are those of a real one: for the small print.
pub fn calibration(scenario: &Scenario) -> String {
    match &scenario.calibration {
        Some(CalibrationFacts { measured, failures, error }) => format!(
            "Costs of workers fitted to {measured}: recovery times of {} differ by {} on average.",
            plural((*failures).into(), "failure"),
            error.print()
        ),
        None => "Costs of workers are not calibrated.".to_string(),
    }
}

/// A shipped figure.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Preset {
    /// Its name on the command line.
    pub name: String,
    /// The question that it answers.
    pub asks: String,
    /// The scenario that runs.
    pub scenario: String,
    /// Settings of all cells.
    #[serde(default)]
    pub set: Vec<String>,
    /// Default number of seeds per cell.
    pub seeds: u64,
    /// Axes of its grid.
    pub vary: Vec<Vary>,
    /// Its kind of plot.
    pub draw: Drawing,
}

/// An axis of a shipped figure.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Vary {
    /// Its name in the figure.
    pub name: String,
    /// `KEYS=VALUES`, as on the command line; may be empty.
    #[serde(default)]
    pub values: String,
    /// The unit of its numbers, where points state them.
    pub unit: Option<Unit>,
    /// More points, after these values.
    #[serde(default)]
    pub points: Vec<MultiPoint>,
}

/// A point with several settings.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MultiPoint {
    /// Its name in the figure.
    pub label: String,
    /// Its place on the axis.
    pub number: Option<f64>,
    /// Its settings.
    #[serde(default)]
    pub set: Vec<String>,
}

/// Kind of plot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, tag = "as")]
pub enum Drawing {
    /// Useful work against the checkpoint interval, compared with the formulas.
    Work,
    /// Recovery time in its phases.
    Phases,
    /// Medians against the numbers of the first axis, a line for each point of the second, a panel
    /// for each measure and each point of the third.
    Lines {
        /// Measures, a panel each.
        measures: Vec<Measure>,
        /// Subject of its title.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        says: Option<titles::TitleSubject>,
    },
}

/// Data of a figure.
#[derive(Clone, Copy, Debug)]
pub struct Seen<'a> {
    /// The rows.
    pub swept: &'a Swept,
    /// The scenario of the first cell.
    pub scenario: &'a Scenario,
    /// Lines below the plot.
    pub notes: &'a [String],
}

const SHIPPED: &[&str] = &[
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

/// The shipped figures.
pub fn presets() -> Vec<Preset> {
    let read = |text: &&str| toml::from_str(text).expect("a test reads all that are shipped");
    SHIPPED.iter().map(read).collect()
}

/// A shipped figure by its name.
///
/// # Errors
/// If there is none.
pub fn find(name: &str) -> Result<Preset, Problem> {
    let all = presets();
    all.iter().find(|preset| preset.name == name).cloned().ok_or_else(|| {
        let names = all.iter().map(|preset| preset.name.as_str());
        Problem::new("", format!("unknown figure `{name}`")).help(suggest(name, names, "figures"))
    })
}

impl Preset {
    /// Its grid of settings, with other values: `KEYS=VALUES`, as on the command line. They replace
    /// those of the axis that varies one of these keys, or else the first axis.
    ///
    /// # Errors
    /// If the values of an axis are not valid.
    pub fn grid(&self, others: &[String]) -> Result<Grid, Problem> {
        let mut axes = self.vary.iter().map(Vary::axis).collect::<Result<Vec<_>, _>>()?;
        for text in others {
            let other = GridAxis::parse(text)?;
            let (keys, values) = text.split_once('=').unwrap_or_default();
            let varies = |vary: &&Vary| {
                let all = vary.values.split_once('=').unwrap_or_default().0;
                all.split('+').any(|key| keys.split('+').any(|other| other.trim() == key))
            };
            let Some(at) = self.vary.iter().position(|vary| varies(&vary)) else {
                axes[0] = other;
                continue;
            };
            // Keys that move together still do, and points of other kinds stay.
            let (keys, _) = self.vary[at].values.split_once('=').unwrap_or_default();
            let vary = Vary { values: format!("{keys}={values}"), ..self.vary[at].clone() };
            axes[at] = vary.axis()?;
        }
        Ok(Grid { axes })
    }
}

/// An axis with words for its name: `checkpoint interval` for the key `checkpoint.interval`, and
/// those of the first key if several get the same value.
fn in_words(axis: &GridAxis) -> GridAxis {
    let key = axis.name.split('+').next().unwrap_or_default();
    let name = match key.contains('.') {
        true => key.trim_start_matches("cluster.").replace(['.', '-'], " "),
        false => key.to_string(),
    };
    GridAxis { name, ..axis.clone() }
}

impl Vary {
    fn axis(&self) -> Result<GridAxis, Problem> {
        let mut axis = match self.values.as_str() {
            "" => GridAxis { name: String::new(), unit: Unit::Number, points: Vec::new() },
            values => GridAxis::parse(values)?,
        };
        axis.name.clone_from(&self.name);
        axis.unit = self.unit.unwrap_or(axis.unit);
        axis.points.extend(self.points.iter().map(|stated| GridPoint {
            label: stated.label.clone(),
            number: stated.number,
            settings: stated.set.clone(),
        }));
        Ok(axis)
    }
}

impl Drawing {
    /// Checks that a grid can be drawn like this.
    ///
    /// # Errors
    /// If the first axis has no numbers.
    pub fn check(&self, grid: &Grid) -> Result<(), Problem> {
        match grid.axes.first() {
            Some(axis) if axis.is_numeric() => Ok(()),
            Some(axis) => {
                let message = format!("`{}` has no numbers, so it cannot be the axis", axis.name);
                let help = "vary a number first, e.g. checkpoint.interval=500ms..60s:log12; the \
                            second --vary makes lines";
                Err(Problem::new("--vary", message).help(help))
            }
            None => {
                let help = "add one, e.g. --vary checkpoint.interval=500ms..60s:log12";
                Err(Problem::new("", "a sweep needs a --vary").help(help))
            }
        }
    }

    /// The plot.
    pub fn plot(&self, seen: &Seen<'_>) -> Plot {
        match self {
            Drawing::Work => work::plot(seen),
            Drawing::Phases => phases::plot(seen),
            Drawing::Lines { measures, says } => lines::plot(seen, measures, *says),
        }
    }
}

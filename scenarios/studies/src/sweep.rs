//! Sweeps: many runs over a grid of settings, with their metrics and a comparison with analytical
//! formulas.
//!
//! ```
//! use stormglass_studies::campaign::Next;
//! use stormglass_studies::sweep::facts::Measure;
//! use stormglass_studies::sweep::grid::{Grid, GridAxis};
//! use stormglass_studies::sweep::{Sweep, SweepResults};
//! use stormglass_scenarios::catalog;
//! use stormglass_topologies::Registry;
//!
//! let base = catalog::load("interval", &["input.words.count=500"]).unwrap();
//! let axis = GridAxis::parse("checkpoint.interval=5s,20s").unwrap();
//! let sweep = Sweep::new(&base, Grid { axes: vec![axis] }, 0..2).unwrap();
//! let mut rows = Vec::new();
//! sweep.run(&Registry::default(), &catalog::file, 1, &|_| true, |row| {
//!     rows.push(row);
//!     Next::Continue
//! }).unwrap();
//! let swept = SweepResults::new(&sweep.grid, rows);
//! assert_eq!(swept.points.len(), 2);
//! assert_eq!(swept.points[1].samples(Measure::UsefulWork).len(), 2);
//! ```
//!
//! In reading order: [`grid`] defines the varied settings; [`facts`] has the metrics stored per run
//! and the measures that can be plotted; [`statistics`] summarizes samples and fits curves;
//! [`useful_work`] compares measured useful work with the formulas.

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Scenario, UnknownRecovery};
use stormglass_inputs::file::Loader;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;

use crate::campaign::{self, Next, SharedLoader};

pub mod facts;
pub mod grid;
pub mod statistics;
#[cfg(test)]
mod tests;
pub mod useful_work;

use facts::{Measure, SweepFacts, SweepVerdict};
use grid::Grid;
use statistics::Summary;

/// A scenario run at every cell of a grid with a range of seeds. Runs are numbered from 0, by cell
/// and then by seed.
#[derive(Clone, Debug)]
pub struct Sweep {
    pub grid: Grid,
    /// Scenario of each cell.
    pub cells: Vec<Arc<Scenario>>,
    /// Seeds to run. All cells use the same seeds, so that they see the same random draws.
    pub seeds: Range<u64>,
    /// Whether the recovery time is measured, which doubles the work; true by default.
    pub recovery_time: bool,
}

/// Result of one run of a sweep.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SweepRow {
    /// Index of the cell.
    pub cell: usize,
    /// Labels of the cell, one per axis.
    pub at: Vec<String>,
    #[serde(with = "stormglass_sim::units::serde::quoted")]
    pub seed: u64,
    #[serde(flatten)]
    pub facts: SweepFacts,
}

impl Sweep {
    /// Creates a sweep by applying the settings of each cell to `base`.
    ///
    /// # Errors
    /// If the settings of a cell are invalid, the sweep has more than 2^64 runs, or the scenario
    /// was built in Rust.
    pub fn new(base: &Scenario, grid: Grid, seeds: Range<u64>) -> Result<Sweep, Diagnostic> {
        if base.origin.document().is_none() {
            let message = "a scenario built in Rust has no keys to vary";
            return Err(Diagnostic::new("", message));
        }
        if (seeds.end - seeds.start).checked_mul(grid.cells() as u64).is_none() {
            let message = "the sweep has more than 2^64 runs";
            return Err(Diagnostic::new("--seeds", message).help("write fewer seeds, e.g. 20"));
        }
        let cell = |number: usize| base.set_all(&grid.settings(number)).map(Arc::new);
        let cells = (0..grid.cells()).map(cell).collect::<Result<Vec<_>, _>>()?;
        Ok(Sweep { grid, cells, seeds, recovery_time: true })
    }

    pub fn runs(&self) -> u64 {
        self.cells.len() as u64 * self.runs_per_cell()
    }

    fn runs_per_cell(&self) -> u64 {
        self.seeds.end - self.seeds.start
    }

    pub fn run_number(&self, cell: usize, seed: u64) -> u64 {
        cell as u64 * self.runs_per_cell() + (seed - self.seeds.start)
    }

    /// Executes the runs whose numbers `is_selected` accepts. Passes the rows to `on_row` in the
    /// order of their numbers.
    ///
    /// # Errors
    /// The first error in setting up a run.
    pub fn run(
        &self,
        registry: &Registry,
        loader: &SharedLoader<'_>,
        jobs: usize,
        is_selected: &(dyn Fn(u64) -> bool + Sync),
        on_row: impl FnMut(SweepRow) -> Next,
    ) -> Result<(), Diagnostic> {
        let run_one = |number: u64| self.run_one(registry, loader, number);
        campaign::run(&run_one, jobs, 0..self.runs(), is_selected, on_row)
    }

    /// # Errors
    /// If the run cannot be set up.
    pub fn run_one(
        &self,
        registry: &Registry,
        load: &Loader<'_>,
        number: u64,
    ) -> Result<SweepRow, Diagnostic> {
        let cell = (number / self.runs_per_cell()) as usize;
        let seed = self.seeds.start + number % self.runs_per_cell();
        let scenario = &self.cells[cell];
        let mut setup = Setup::new(scenario, registry, load, seed)?;
        // The CPU time and traffic of a cell include those of its idle cluster.
        if !setup.scenario.pace.is_long() {
            Arc::make_mut(&mut setup.scenario).phases.skip_quiet = false;
        }
        let outcome = setup.recording(|record| record.recovery_time = self.recovery_time).run();
        let facts = SweepFacts::of(&outcome, scenario);
        Ok(SweepRow { cell, at: self.grid.labels(cell), seed, facts })
    }
}

/// Results of a sweep, grouped by cell.
#[derive(Clone, Debug)]
pub struct SweepResults {
    pub grid: Grid,
    /// Results per cell, in cell order. A cell that was not run has no runs.
    pub points: Vec<CellResults>,
}

/// The runs of one cell.
#[derive(Clone, Debug, Default)]
pub struct CellResults {
    /// Sorted by seed.
    pub runs: Vec<SweepRow>,
}

impl SweepResults {
    /// Groups rows, given in any order, by cell.
    pub fn new(grid: &Grid, rows: impl IntoIterator<Item = SweepRow>) -> SweepResults {
        let mut points = vec![CellResults::default(); grid.cells()];
        for row in rows {
            points[row.cell].runs.push(row);
        }
        points.iter_mut().for_each(|point| point.runs.sort_by_key(|row| row.seed));
        SweepResults { grid: grid.clone(), points }
    }

    pub fn runs(&self) -> u64 {
        self.points.iter().map(|point| point.runs.len() as u64).sum()
    }

    /// Returns the cells along `axis`, each with its numeric value on that axis. `others` gives the
    /// point index for each of the other axes. Non-numeric points are skipped.
    pub fn along_axis(&self, axis: usize, others: &[usize]) -> Vec<(f64, &CellResults)> {
        let axes = &self.grid.axes;
        let numbers = axes[axis].points.iter().enumerate();
        let numbers = numbers.filter_map(|(at, point)| point.number.map(|number| (at, number)));
        let cell = |at: usize| {
            let mut others = others.iter();
            axes.iter().enumerate().fold(0, |cell, (index, grid_axis)| {
                let point = if index == axis { at } else { *others.next().unwrap_or(&0) };
                cell * grid_axis.points.len() + point
            })
        };
        numbers.map(|(at, number)| (number, &self.points[cell(at)])).collect()
    }
}

impl CellResults {
    /// Returns the samples of `measure` from all runs, in seed order.
    pub fn samples(&self, measure: Measure) -> Vec<f64> {
        self.runs.iter().flat_map(|run| measure.samples(&run.facts)).collect()
    }

    pub fn summary(&self, measure: Measure) -> Summary {
        Summary::of(&self.samples(measure))
    }

    /// Returns the number of runs whose recovery time is unknown, and the reason for the first of
    /// them.
    pub fn unknown_recoveries(&self) -> Option<(u64, UnknownRecovery)> {
        let mut reasons = self.runs.iter().filter_map(|run| run.facts.recovery_unknown);
        reasons.next().map(|first| (reasons.count() as u64 + 1, first))
    }

    /// Returns the number of runs whose verdict is not `holds`.
    pub fn failed(&self) -> usize {
        self.runs.iter().filter(|run| run.facts.verdict != SweepVerdict::Holds).count()
    }
}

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
//! sweep.run(&Registry::default(), &|_, file| catalog::file(file), 1, &|_| true, |run| {
//!     rows.push(run.row);
//!     Next::Continue
//! }).unwrap();
//! let swept = SweepResults::new(&sweep.grid, rows);
//! assert_eq!(swept.points.len(), 2);
//! assert_eq!(swept.points[1].samples(Measure::UsefulWork).len(), 2);
//! ```
//!
//! In reading order: [`grid`] defines the varied settings, and [`variant`] the scenario of a cell;
//! [`facts`] has the metrics stored per run and the measures that can be plotted; [`statistics`]
//! summarizes samples;
//! [`useful_work`] compares measured useful work with the formulas.

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stormglass_api::planted::PlantedBug;
use stormglass_api::topology::Topology;
use stormglass_format::limits::{MAX_CELLS, MAX_GRID_RUNS};
use stormglass_format::plan::Plan;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Scenario, UnknownRecovery};
use stormglass_inputs::file::InputFile;
use stormglass_runner::verdict::Verdict;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;

use crate::campaign::{self, Next};

pub mod facts;
pub mod grid;
pub mod statistics;
#[cfg(test)]
mod tests;
pub mod useful_work;
pub mod variant;

use facts::{Measure, SweepFacts};
use grid::{Grid, GridAxis, GridPoint, Unit};
use statistics::{PairedDifference, Summary};
use variant::Variant;

/// Thread-safe file loader. The first argument is the index of the cell.
pub type CellLoader<'a> = dyn Fn(usize, &str) -> Result<InputFile, String> + Sync + 'a;

/// A scenario run at every cell of a grid with a range of seeds.
///
/// A cell is one combination of the varied settings. Work is handed to threads and shards in
/// batches, numbered from 0. With a `reference` scenario, a batch runs all cells with one seed.
/// Otherwise it is a single run, ordered by cell and then by seed.
#[derive(Clone, Debug)]
pub struct Sweep {
    /// The settings that are varied.
    pub grid: Grid,
    /// The scenario of each cell of the grid, in cell order.
    pub cells: Vec<Variant>,
    /// Scenario that runs first, and resolves the times and processes of the faults for all cells.
    /// Without it, a fault that waits for an event or aims at a task changes with the settings.
    reference: Option<Arc<Scenario>>,
    /// The planted bugs that are enabled in every run.
    pub bugs: Vec<PlantedBug>,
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
    /// The seed of the run.
    #[serde(with = "stormglass_sim::units::serde::quoted")]
    pub seed: u64,
    /// Its verdict and metrics.
    #[serde(flatten)]
    pub facts: SweepFacts,
}

/// A run with the details that its row does not store.
pub struct SweepRun {
    /// The part of the run that the results store.
    pub row: SweepRow,
    /// Scenario with the settings that the seed drew.
    pub scenario: Arc<Scenario>,
    /// The topology that ran.
    pub topology: Arc<Topology>,
    /// The complete outcome.
    pub outcome: RunOutcome,
}

/// Rejects an axis whose keys have no effect in any cell.
fn check_effect(axis: &GridAxis, cells: &[Variant]) -> Result<(), Diagnostic> {
    let mut condition = None;
    for cell in cells {
        let unused = cell.scenario.unused_keys();
        for setting in axis.points.iter().flat_map(|point| &point.settings) {
            match unused.iter().find(|keys| keys.contains(setting.key())) {
                Some(keys) => condition = Some(keys.condition),
                None => return Ok(()),
            }
        }
    }
    let Some(condition) = condition else { return Ok(()) };
    let message = format!("`{}` has no effect without {condition}", axis.name);
    Err(Diagnostic::new("", message).help("vary another key"))
}

impl Sweep {
    /// Creates a sweep by applying the settings of each cell to `base`.
    ///
    /// # Errors
    /// If the settings of a cell are invalid, an axis has no effect, the sweep has too many cells
    /// or runs, or the scenario was built in Rust.
    pub fn new(base: &Scenario, grid: Grid, seeds: Range<u64>) -> Result<Sweep, Diagnostic> {
        if base.origin.document().is_none() {
            let message = "a scenario built in Rust has no keys to vary";
            return Err(Diagnostic::new("", message));
        }
        if grid.cells() > MAX_CELLS {
            let message = format!("the grid has more than {MAX_CELLS} cells");
            return Err(Diagnostic::new("--vary", message).help("vary fewer keys or values"));
        }
        if (seeds.end - seeds.start).saturating_mul(grid.cells() as u64) > MAX_GRID_RUNS {
            let message = format!("the sweep has more than {MAX_GRID_RUNS} runs");
            return Err(Diagnostic::new("--seeds", message).help("write fewer seeds, e.g. 20"));
        }
        let mut cells = Vec::new();
        for cell in 0..grid.cells() {
            let scenario = base.set_all(&grid.settings(cell))?;
            cells.push(Variant::new(&grid.labels(cell).join(", "), scenario, base));
        }
        grid.axes.iter().try_for_each(|axis| check_effect(axis, &cells))?;
        Ok(Sweep { grid, cells, reference: None, bugs: Vec::new(), seeds, recovery_time: true })
    }

    /// Creates a sweep of one axis under the faults of `reference`, which may be one of the cells.
    pub fn with_shared_faults(
        reference: Scenario,
        axis: &str,
        cells: Vec<Variant>,
        seeds: Range<u64>,
    ) -> Sweep {
        let point = |cell: &Variant| GridPoint {
            label: cell.label.clone(),
            number: None,
            settings: Vec::new(),
        };
        let points = cells.iter().map(point).collect();
        let grid = Grid { axes: vec![GridAxis { name: axis.into(), unit: Unit::Number, points }] };
        let reference = Some(Arc::new(reference));
        Sweep { grid, cells, reference, bugs: Vec::new(), seeds, recovery_time: true }
    }

    /// Returns the number of runs: cells times seeds.
    pub fn runs(&self) -> u64 {
        self.runs_per_cell().saturating_mul(self.cells.len() as u64)
    }

    pub(crate) fn runs_per_cell(&self) -> u64 {
        self.seeds.end - self.seeds.start
    }

    /// Returns the position of a run, from 0, in the order by cell and then by seed. `seed` must be
    /// in `seeds`.
    pub fn run_number(&self, cell: usize, seed: u64) -> u64 {
        cell as u64 * self.runs_per_cell() + (seed - self.seeds.start)
    }

    /// Executes the batches whose numbers `is_selected` accepts, and passes their runs to `on_run`
    /// in order. A batch is never cut short.
    ///
    /// # Errors
    /// The first error in setting up a run.
    pub fn run(
        &self,
        registry: &Registry,
        load: &CellLoader<'_>,
        jobs: usize,
        is_selected: &(dyn Fn(u64) -> bool + Sync),
        mut on_run: impl FnMut(SweepRun) -> Next,
    ) -> Result<(), Diagnostic> {
        let batches = if self.reference.is_some() { self.runs_per_cell() } else { self.runs() };
        let run_batch = |number: u64| self.run_batch(registry, load, number);
        campaign::run(&run_batch, jobs, 0..batches, is_selected, |runs| {
            let mut next = Next::Continue;
            for run in runs {
                next = on_run(run);
            }
            next
        })
    }

    /// Executes the runs of one batch.
    ///
    /// # Errors
    /// If a run cannot be set up.
    pub fn run_batch(
        &self,
        registry: &Registry,
        load: &CellLoader<'_>,
        number: u64,
    ) -> Result<Vec<SweepRun>, Diagnostic> {
        let seed = self.seeds.start + number % self.runs_per_cell();
        let set_up =
            |scenario, cell| Setup::new(scenario, registry, &|file| load(cell, file), seed);
        let Some(reference) = &self.reference else {
            let cell = (number / self.runs_per_cell()) as usize;
            let mut setup = set_up(&self.cells[cell].scenario, cell)?;
            // The CPU time and traffic of a cell include those of its idle cluster.
            if !setup.scenario.pace.is_long() {
                Arc::make_mut(&mut setup.scenario).phases.skip_quiet = false;
            }
            return Ok(vec![self.run_cell(setup, cell, self.recovery_time)]);
        };
        // The reference run also serves the cell that has the same scenario.
        let reference_cell = self.cells.iter().position(|cell| cell.scenario == *reference);
        let reference_run = self.run_cell(
            set_up(reference, 0)?,
            reference_cell.unwrap_or(0),
            reference_cell.is_some(),
        );
        let mut runs = Vec::new();
        for (cell, Variant { scenario, shares_faults, .. }) in self.cells.iter().enumerate() {
            let setup = if reference_cell == Some(cell) {
                continue;
            } else if *shares_faults {
                let plan =
                    Plan { scenario: scenario.name.clone(), ..reference_run.outcome.plan.pinned() };
                Setup::with_plan(scenario, registry, &|file| load(cell, file), plan)?
            } else {
                set_up(scenario, cell)?
            };
            runs.push(self.run_cell(setup, cell, self.recovery_time));
        }
        if let Some(cell) = reference_cell {
            runs.insert(cell, reference_run);
        }
        Ok(runs)
    }

    pub(crate) fn run_cell(&self, mut setup: Setup, cell: usize, recovery_time: bool) -> SweepRun {
        setup.record.recovery_time = recovery_time;
        setup.bugs.extend(&self.bugs);
        let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        let outcome = setup.run();
        let facts = SweepFacts::of(&outcome, &scenario);
        let row = SweepRow { cell, at: self.grid.labels(cell), seed: outcome.seed, facts };
        SweepRun { row, scenario, topology, outcome }
    }
}

/// Results of a sweep, grouped by cell.
#[derive(Clone, Debug)]
pub struct SweepResults {
    /// The settings that were varied.
    pub grid: Grid,
    /// Results per cell, in cell order. A cell that was not run has no runs.
    pub points: Vec<CellResults>,
}

/// The runs of one cell.
#[derive(Clone, Debug, Default)]
pub struct CellResults {
    /// Sorted by seed.
    pub runs: Vec<SweepRow>,
    /// Whether runs that were inconclusive give no samples.
    pub skips_inconclusive: bool,
    /// Whether the runs are spread evenly over all cases, so that their mean is the expected value.
    pub shows_means: bool,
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

    /// Makes all cells summarize their runs by the mean instead of the median.
    pub fn show_means(&mut self) {
        self.points.iter_mut().for_each(|cell| cell.shows_means = true);
    }

    /// Returns the number of runs in all cells.
    pub fn runs(&self) -> u64 {
        self.points.iter().map(|point| point.runs.len() as u64).sum()
    }

    /// Returns the cells at the numeric points of the first axis, with all other axes at their
    /// first point.
    pub fn along_first_axis(&self) -> Vec<(f64, &CellResults)> {
        let points = &self.grid.axes[0].points;
        let cells = self.points.iter().step_by(self.points.len() / points.len());
        points.iter().zip(cells).filter_map(|(point, cell)| Some((point.number?, cell))).collect()
    }
}

impl CellResults {
    /// Returns the samples of `measure` from all runs, in seed order.
    pub fn samples(&self, measure: Measure) -> Vec<f64> {
        self.by_seed(measure).flatten().collect()
    }

    fn by_seed(&self, measure: Measure) -> impl Iterator<Item = Option<f64>> {
        self.runs.iter().map(move |run| match run.facts.verdict {
            Verdict::Inconclusive if self.skips_inconclusive => None,
            _ => measure.sample(&run.facts),
        })
    }

    /// Subtracts the samples of a cell with the same seeds, seed by seed.
    pub fn difference(&self, base: &CellResults, measure: Measure) -> PairedDifference {
        let pairs = self.by_seed(measure).zip(base.by_seed(measure));
        PairedDifference::of(&Vec::from_iter(
            pairs.filter_map(|(sample, base)| Some(sample? - base?)),
        ))
    }

    /// Returns the number of runs with this verdict.
    pub fn count(&self, verdict: Verdict) -> u64 {
        self.runs.iter().filter(|run| run.facts.verdict == verdict).count() as u64
    }

    /// Returns the delivery guarantee of the cell's first run; empty if there are no runs.
    pub fn guarantee(&self) -> &str {
        self.runs.first().map_or("", |run| &run.facts.guarantee)
    }

    /// Returns summary statistics of a measure over the runs.
    pub fn summary(&self, measure: Measure) -> Summary {
        Summary::of(&self.samples(measure))
    }

    /// Returns the value that represents all runs in tables and stacked bars: the median, or the
    /// mean after [`SweepResults::show_means`].
    pub fn centre(&self, measure: Measure) -> f64 {
        let summary = self.summary(measure);
        if self.shows_means { summary.mean } else { summary.p50 }
    }

    /// Returns the number of runs whose recovery time is unknown, and the reason for the first of
    /// them.
    pub fn unknown_recoveries(&self) -> Option<(u64, UnknownRecovery)> {
        let mut reasons = self.runs.iter().filter_map(|run| run.facts.recovery_unknown);
        reasons.next().map(|first| (reasons.count() as u64 + 1, first))
    }

    /// Returns the number of runs whose verdict is not `passed`.
    pub fn failed(&self) -> u64 {
        self.runs.len() as u64 - self.count(Verdict::Passed)
    }
}

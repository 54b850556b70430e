//! Manifest of a sweep's run folder.

use std::ops::Range;
use std::path::Path;

use serde::{Deserialize, Serialize};
use stormglass_format::problem::Diagnostic;
use stormglass_harness::campaign::folder::{self, VERSION};
use stormglass_harness::campaign::manifest::SavedScenario;
use stormglass_runner::case_header::PROGRAM;
use stormglass_studies::campaign::Shard;
use stormglass_studies::sweep::SweepRow;
use stormglass_studies::sweep::grid::Grid;

use super::{StoredRow, SweepRequest};
use crate::cli::values;
use crate::figure::Drawing;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Manifest {
    pub(super) version: u32,
    /// Name and version of the program that ran the sweep.
    pub(super) program: String,
    /// Name of the shipped figure, if one was requested.
    pub(super) figure: Option<String>,
    pub(super) scenario: SavedScenario,
    pub(super) grid: Grid,
    /// The seeds of each cell, e.g. `0..20`.
    pub(super) seeds: String,
    pub(super) drawing: Drawing,
    /// Command that repeats the sweep.
    pub(super) command: String,
    /// The shard, e.g. `1/3`.
    pub(super) shard: String,
}

impl Manifest {
    pub(super) fn new(request: &SweepRequest, shard: Shard) -> Result<Manifest, Diagnostic> {
        Ok(Manifest {
            version: VERSION,
            program: PROGRAM.to_string(),
            figure: request.figure.clone(),
            scenario: crate::files::saved_scenario(&request.scenario)?,
            grid: request.grid.clone(),
            seeds: format!("{}..{}", request.seeds.start, request.seeds.end),
            drawing: request.drawing.clone(),
            command: request.command(),
            shard: shard.to_string(),
        })
    }

    pub(super) fn needs_recovery_time(&self) -> bool {
        super::show::measures(&self.drawing).iter().any(|measure| measure.phases().is_some())
    }

    pub(super) fn seeds(&self) -> Range<u64> {
        values::seeds(&self.seeds).unwrap_or(0..0)
    }

    /// Returns the number of runs in all shards together.
    pub(super) fn total_runs(&self) -> u64 {
        let seeds = self.seeds();
        self.grid.cells() as u64 * (seeds.end - seeds.start)
    }

    /// Checks that all rows belong to this grid and seed range.
    ///
    /// # Errors
    /// Names the first row that does not.
    pub(super) fn check_rows(&self, rows: &[SweepRow], path: &Path) -> Result<(), Diagnostic> {
        let seeds = self.seeds();
        let belongs = |row: &&SweepRow| {
            row.cell < self.grid.cells()
                && row.at == self.grid.labels(row.cell)
                && seeds.contains(&row.seed)
        };
        match rows.iter().find(|row| !belongs(row)) {
            Some(row) => {
                let message = format!("a row belongs to another sweep: {}", row.at.join(", "));
                Err(Diagnostic::new(&path.display().to_string(), message))
            }
            None => Ok(()),
        }
    }

    /// Describes the first difference from `other`, if any. The caller handles differing shards.
    pub(super) fn differs_from(&self, other: &Manifest) -> Option<String> {
        let mismatch = |what: &str, ours: &str, theirs: &str| {
            (ours != theirs).then(|| format!("{what} {ours}, not {theirs}"))
        };
        let axes = |manifest: &Manifest| {
            Vec::from_iter(manifest.grid.axes.iter().map(|axis| axis.to_spec())).join(" and ")
        };
        let figure = |manifest: &Manifest| manifest.figure.clone().unwrap_or("none".to_string());
        mismatch("its figure is", &figure(self), &figure(other))
            .or_else(|| mismatch("its scenario is", &self.scenario.name, &other.scenario.name))
            .or_else(|| mismatch("it varies", &axes(self), &axes(other)))
            .or_else(|| mismatch("its seeds are", &self.seeds, &other.seeds))
            .or_else(|| {
                let settings = |manifest: &Manifest| match &manifest.scenario.settings[..] {
                    [] => "nothing".to_string(),
                    settings => settings.join(", "),
                };
                mismatch("it sets", &settings(self), &settings(other))
            })
            .or_else(|| mismatch("it is of", &self.program, &other.program))
            .or_else(|| (self != other).then(|| "it is written differently".to_string()))
    }
}

impl folder::Manifest for Manifest {
    const KIND: &'static str = "sweep";
    type Row = StoredRow;

    fn version(&self) -> u32 {
        self.version
    }

    fn resume_conflict(&self, other: &Manifest) -> Option<String> {
        if self.shard != other.shard {
            return Some(format!("its shard is {}, not {}", self.shard, other.shard));
        }
        if other.needs_recovery_time() && !self.needs_recovery_time() {
            return Some("its runs have not measured the recovery time".to_string());
        }
        // Other differences in the plot are harmless, because they do not affect the rows.
        let normalized = Manifest {
            drawing: self.drawing.clone(),
            command: self.command.clone(),
            ..other.clone()
        };
        self.differs_from(&normalized)
    }
}

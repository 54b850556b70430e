//! Manifest of a sweep's run folder.

use std::ops::Range;
use std::path::Path;

use serde::{Deserialize, Serialize};
use stormglass_format::problem::Diagnostic;
use stormglass_harness::campaign::folder;
use stormglass_harness::campaign::manifest::SavedJob;
use stormglass_studies::sweep::SweepRow;
use stormglass_studies::sweep::grid::Grid;

use crate::cli::values;
use crate::figure::Drawing;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Manifest {
    #[serde(default)]
    pub(super) version: u32,
    /// Name and version of Stormglass that ran the sweep.
    pub(super) program: String,
    /// Name of the shipped figure, if one was requested.
    pub(super) figure: Option<String>,
    pub(super) scenario: SavedJob,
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
    pub(super) fn seeds(&self) -> Range<u64> {
        values::seeds(&self.seeds).unwrap_or(0..0)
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

    /// Describes the difference if `other` would produce different rows. Shards and plots may
    /// differ.
    pub(super) fn differs_from(&self, other: &Manifest) -> Option<String> {
        let Manifest { program, scenario, grid, seeds, command, .. } = self;
        if *program != other.program {
            Some(format!("it was run by {program}, not {}", other.program))
        } else if (scenario, grid, seeds) == (&other.scenario, &other.grid, &other.seeds) {
            None
        } else if *command == other.command {
            let file = scenario.changed_file(&other.scenario);
            Some(file.unwrap_or("its scenario is written differently".to_string()))
        } else {
            Some(format!("it belongs to `{command}`"))
        }
    }
}

impl folder::Manifest for Manifest {
    const KIND: &'static str = "sweep";

    fn resume_conflict(&self, other: &Manifest) -> Option<String> {
        if self.shard != other.shard {
            return Some(format!("its shard is {}, not {}", self.shard, other.shard));
        }
        if other.drawing.needs_recovery_time() && !self.drawing.needs_recovery_time() {
            return Some("its runs have not measured the recovery time".to_string());
        }
        self.differs_from(other)
    }
}

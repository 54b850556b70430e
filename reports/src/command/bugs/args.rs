//! Arguments of `bugs`.

use std::ops::Range;
use std::path::PathBuf;

use clap::Args;
use stormglass_format::problem::Diagnostic;
use stormglass_studies::planted_bugs::{self, ALL, Bug};

use crate::cli::values;

#[derive(Clone, Debug, Args)]
pub struct BugsArgs {
    /// Planted bugs (see `list --bugs`) [default: all]
    #[arg(value_name = "NAME")]
    pub bugs: Vec<String>,
    /// Run the scenario that targets each bug, instead of the general catalog
    #[arg(long, conflicts_with_all = ["random", "aimed", "blocks", "resume"])]
    pub directed: bool,
    /// Seeds of --directed: N, A..B, A..=B or commit:HASH+N
    #[arg(short, long, value_name = "SEEDS", default_value = "0..300")]
    #[arg(value_parser = values::seeds, requires = "directed")]
    pub seeds: Range<u64>,
    /// Maximum number of random seeds from each starting point
    #[arg(long, value_name = "N", default_value = "1000")]
    pub random: u64,
    /// Number of starting points
    #[arg(long, value_name = "N", default_value = "5")]
    pub blocks: u64,
    /// Maximum number of enumerated plans
    #[arg(long, value_name = "N", default_value = "10000")]
    pub aimed: u64,
    /// Save the results in this folder, and resume from those already saved
    #[arg(long, value_name = "DIR", alias = "out")]
    pub resume: Option<PathBuf>,
    /// Shrink the run that catches each bug, and replay the result
    #[arg(long, conflicts_with = "directed")]
    pub prove: bool,
    /// Parallel runs [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    pub jobs: Option<usize>,
    /// Print the results as JSON
    #[arg(long)]
    pub json: bool,
}

/// Returns the bugs with these names, or all bugs if `names` is empty.
pub(super) fn select_bugs(names: &[String]) -> Result<Vec<&'static Bug>, Diagnostic> {
    if names.is_empty() {
        return Ok(ALL.iter().collect());
    }
    let find = |name: &String| planted_bugs::find(name);
    names.iter().map(find).collect()
}

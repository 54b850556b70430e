//! Arguments of `self-test`.

use std::ops::Range;
use std::path::PathBuf;

use clap::Args;
use stormglass_format::problem::Diagnostic;
use stormglass_harness::help::heading;
use stormglass_studies::planted_bugs::{self, ALL, Bug};

use crate::cli::values;

#[derive(Clone, Debug, Args)]
pub struct BugsArgs {
    /// Planted bugs (see `list --bugs`) [default: all]
    #[arg(value_name = "NAME")]
    pub bugs: Vec<String>,
    /// Run the scenario that targets each bug, instead of the general catalog
    #[arg(long, conflicts_with_all = ["random", "aimed", "blocks", "resume", "scenario"])]
    #[arg(help_heading = "Search")]
    pub directed: bool,
    /// Seeds of --directed: N, A..B, A..=B or commit:HASH+N
    #[arg(short, long, value_name = "SEEDS", default_value = "0..300")]
    #[arg(value_parser = values::seeds, requires = "directed", help_heading = "Search")]
    pub seeds: Range<u64>,
    /// Maximum number of random seeds from each starting point
    #[arg(long, value_name = "N", default_value = "1000", help_heading = "Search")]
    pub random: u64,
    /// Take all random seeds from this shipped scenario, such as `general`
    #[arg(long, value_name = "NAME", help_heading = "Search")]
    pub scenario: Option<String>,
    /// Number of starting points
    #[arg(long, value_name = "N", default_value = "5", help_heading = "Search")]
    pub blocks: u64,
    /// Maximum number of enumerated plans
    #[arg(long, value_name = "N", default_value = "10000", help_heading = "Search")]
    pub aimed: u64,
    /// Save the results in this folder, and resume from those already saved
    #[arg(long, value_name = "DIR", alias = "out", help_heading = heading::EXECUTION)]
    pub resume: Option<PathBuf>,
    /// Shrink the run that catches each bug, and replay the result
    #[arg(long, conflicts_with = "directed", help_heading = "Search")]
    pub prove: bool,
    /// Parallel runs [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION)]
    pub jobs: Option<usize>,
    /// Print the results as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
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

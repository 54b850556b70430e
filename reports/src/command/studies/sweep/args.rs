//! Arguments of `sweep`, for a grid of settings or for a comparison of variants.

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use stormglass_format::scenario::Override;
use stormglass_harness::help::heading;
use stormglass_sim::units::Share;
use stormglass_studies::campaign::Shard;
use stormglass_studies::sweep::facts::Measure;

use crate::cli::script::ScriptArgs;
use crate::cli::values;

const GRID: &str = "Grid";
const COMPARISON: &str = "Comparison under the same faults";

/// Arguments of `sweep`.
#[derive(Clone, Debug, Args)]
#[command(mut_arg("always", |always| always.hide_short_help(true)))]
pub struct SweepArgs {
    /// A .sql script, a Flink .jar, a .toml scenario, a Flux .yaml file, or a name from `list`
    ///
    /// Several jobs are compared with each other under the same faults.
    #[arg(value_name = "JOB", conflicts_with = "figure")]
    pub scenarios: Vec<String>,
    /// Draw a shipped figure (see --figures) with its own scenario and grid
    ///
    /// `plot --figure` draws it for your job.
    #[arg(long, value_name = "NAME", conflicts_with = "measure", help_heading = GRID)]
    pub figure: Option<String>,
    /// List the shipped figures
    #[arg(long, exclusive = true, help_heading = GRID, hide_short_help = true)]
    pub figures: bool,
    /// Setting to vary, e.g. state.backend=file,log; may be repeated
    ///
    /// checkpoint.interval=500ms..60s:log12 gives 12 log-spaced values. The first setting is the x
    /// axis, the second gives the lines, others give panels. Keys joined by + get the same value.
    /// With --figure, these values replace those of its axis.
    #[arg(long, value_name = "KEYS=VALUES", help_heading = GRID)]
    pub vary: Vec<String>,
    /// Measure to plot, e.g. useful-work or latency-p95; repeatable [default: recovery-time]
    #[arg(long, value_name = "NAME", value_parser = values::unit::<Measure>)]
    #[arg(help_heading = GRID, hide_short_help = true)]
    pub measure: Vec<Measure>,
    /// Compare recovery mechanisms, e.g. checkpoints,stateful-bolts, or all
    #[arg(long, value_name = "NAMES", value_delimiter = ',', conflicts_with = "against")]
    #[arg(requires = "scenarios", help_heading = COMPARISON)]
    pub recovery: Vec<String>,
    /// Compare with a changed job, e.g. checkpoint.interval=10s
    ///
    /// Several changes are made together.
    #[arg(long, value_name = "KEY=VALUE", requires = "scenarios", help_heading = COMPARISON)]
    pub against: Vec<Override>,
    /// Start no new seeds after this long, e.g. 10m
    #[arg(long, value_name = "TIME", value_parser = values::wall)]
    #[arg(help_heading = COMPARISON, hide_short_help = true)]
    pub time_limit: Option<Duration>,
    /// Maximum share of a variant's inconclusive runs that still gives exit code 0
    #[arg(long, value_name = "SHARE", default_value = "5%", value_parser = values::unit::<Share>)]
    #[arg(help_heading = COMPARISON, hide_short_help = true)]
    pub max_inconclusive: Share,
    /// Plant a bug in every run (see `list --bugs`); may be repeated
    #[arg(long = "bug", value_name = "NAME", help_heading = COMPARISON, hide_short_help = true)]
    pub bugs: Vec<String>,
    /// Seeds of each cell: N, A..B, A..=B or commit:HASH+N [default: 20, or the figure's; 50 in a
    /// comparison]
    #[arg(short, long, value_name = "SEEDS", value_parser = values::seeds)]
    #[arg(help_heading = heading::FAULTS)]
    pub seeds: Option<Range<u64>>,
    /// Parallel runs [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION, hide_short_help = true)]
    pub jobs: Option<usize>,
    /// Write the results into a new run folder
    #[arg(short, long, value_name = "DIR", conflicts_with = "resume")]
    #[arg(help_heading = heading::OUTPUT)]
    pub out: Option<PathBuf>,
    /// Resume the sweep in this run folder, or start it there [default: a folder in
    /// stormglass-runs with the name of the figure or scenario]
    #[arg(long, value_name = "DIR", help_heading = GRID, hide_short_help = true)]
    pub resume: Option<PathBuf>,
    /// Run shard K of N, to spread a sweep over machines (see `merge`)
    #[arg(long, value_name = "K/N", default_value = "1/1", hide_default_value = true)]
    #[arg(value_parser = values::shard, help_heading = GRID, hide_short_help = true)]
    pub shard: Shard,
    /// Change a key in all cells, e.g. input.rate=5k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::JOB)]
    pub settings: Vec<Override>,
    /// Arguments for a script or a jar.
    #[command(flatten)]
    pub script: ScriptArgs,
    /// Print the results as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
}

impl SweepArgs {
    /// Whether the arguments ask for a comparison of variants, and not for a grid.
    pub(crate) fn is_comparison(&self) -> bool {
        self.scenarios.len() > 1 || !self.recovery.is_empty() || !self.against.is_empty()
    }
}

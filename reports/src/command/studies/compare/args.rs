//! Arguments of `compare`.

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use stormglass_format::scenario::Override;
use stormglass_harness::help::heading;
use stormglass_sim::units::Share;

use crate::cli::script::ScriptArgs;
use crate::cli::values;

#[derive(Clone, Debug, Args)]
pub struct CompareArgs {
    /// Anything that `run` takes; several are compared with each other
    #[arg(required = true, value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// Compare recovery mechanisms, e.g. checkpoints,stateful-bolts, or all
    #[arg(long, value_name = "NAMES", value_delimiter = ',', conflicts_with = "against")]
    #[arg(help_heading = "Variants")]
    pub recovery: Vec<String>,
    /// Compare with the same scenario after this change, e.g. checkpoint.interval=10s; several
    /// changes are made together
    #[arg(long, value_name = "KEY=VALUE", help_heading = "Variants")]
    pub against: Vec<Override>,
    /// Seeds of each variant: N, A..B, A..=B or commit:HASH+N [default: 50]
    #[arg(short, long, value_name = "SEEDS", value_parser = values::seeds)]
    #[arg(help_heading = heading::FAULTS)]
    pub seeds: Option<Range<u64>>,
    /// Seeds that run in parallel [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION, hide_short_help = true)]
    pub jobs: Option<usize>,
    /// Write a figure, the table and each run into a new folder
    #[arg(short, long, value_name = "DIR", help_heading = heading::OUTPUT)]
    pub out: Option<PathBuf>,
    /// Start no new seeds after this long, e.g. 10m
    #[arg(long, value_name = "TIME", value_parser = values::wall)]
    #[arg(help_heading = heading::EXECUTION, hide_short_help = true)]
    pub time_limit: Option<Duration>,
    /// Maximum share of a variant's unjudged runs that still gives exit code 0
    #[arg(long, value_name = "SHARE", default_value = "5%", value_parser = values::unit::<Share>)]
    #[arg(help_heading = heading::VERDICT, hide_short_help = true)]
    pub max_unjudged: Share,
    /// Change a key of each variant, e.g. input.rate=5k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::JOB)]
    pub settings: Vec<Override>,
    #[command(flatten)]
    pub script: ScriptArgs,
    /// Plant a bug in every run (see `list --bugs`); may be repeated
    #[arg(long = "bug", value_name = "NAME")]
    #[arg(help_heading = heading::FAULTS, hide_short_help = true)]
    pub bugs: Vec<String>,
    /// Print the results as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
}

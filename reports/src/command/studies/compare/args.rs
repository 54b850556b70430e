//! Arguments of `compare`.

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use stormglass_format::scenario::Override;
use stormglass_sim::units::Share;

use crate::cli::script::ScriptArgs;
use crate::cli::values;

#[derive(Clone, Debug, Args)]
pub struct CompareArgs {
    /// A shipped scenario (see `list`), or the path of a .toml file; several are compared with each
    /// other
    #[arg(required = true, value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// Compare recovery mechanisms, e.g. checkpoints,stateful-bolts, or all
    #[arg(long, value_name = "NAMES", value_delimiter = ',', conflicts_with = "against")]
    pub recovery: Vec<String>,
    /// Compare with the same scenario after this change, e.g. checkpoint.interval=10s; several
    /// changes are made together
    #[arg(long, value_name = "KEY=VALUE")]
    pub against: Vec<String>,
    /// Seeds of each variant: N, A..B, A..=B or commit:HASH+N [default: 50]
    #[arg(short, long, value_name = "SEEDS", value_parser = values::seeds)]
    pub seeds: Option<Range<u64>>,
    /// Seeds that run in parallel [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    pub jobs: Option<usize>,
    /// Write a figure, the table and each run into a new folder
    #[arg(short, long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Start no new seeds after this long, e.g. 10m
    #[arg(long, value_name = "TIME", value_parser = values::wall)]
    pub time_limit: Option<Duration>,
    /// Maximum share of a variant's unjudged runs that still gives exit code 0
    #[arg(long, value_name = "SHARE", default_value = "5%", value_parser = values::share)]
    pub max_unjudged: Share,
    /// Change a key of each variant, e.g. input.rate=5k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<Override>,
    #[command(flatten)]
    pub script: ScriptArgs,
    /// Plant a bug in every run (see `list --bugs`); may be repeated
    #[arg(long = "bug", value_name = "NAME")]
    pub bugs: Vec<String>,
    /// Print the results as JSON
    #[arg(long)]
    pub json: bool,
}

//! Command-line arguments of `campaign` and `merge`.

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use stormglass_runner::parallel::Shard;
use stormglass_sim::units::Share;

use crate::command::options::FaultOption;
use crate::help::heading;
use crate::report::obligation::Policy;
use crate::values;

/// Arguments of the `campaign` command.
#[derive(Clone, Debug, Args)]
pub struct CampaignArgs {
    /// Jobs, as for `run` [default: the job in stormglass.toml, or else the shipped scenarios]
    #[arg(value_name = "JOB")]
    pub scenarios: Vec<String>,
    /// Seeds to run per job: N or A..B [default: 100; application: 20; catalog: 10]
    ///
    /// A..=B includes B. commit:HASH+N and day:2026-12-31+N are N seeds derived from a commit or a
    /// date.
    #[arg(short, long, value_name = "SEEDS", value_parser = values::seeds)]
    #[arg(help_heading = heading::FAULTS)]
    pub seeds: Option<Range<u64>>,
    #[command(flatten)]
    faults: FaultOption,
    /// Parallel runs [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION)]
    pub jobs: Option<usize>,
    /// Save the results in a new run folder
    #[arg(short, long, value_name = "DIR", conflicts_with = "resume")]
    #[arg(help_heading = heading::OUTPUT)]
    pub out: Option<PathBuf>,
    /// Resume the campaign in this run folder, or start it there
    #[arg(long, value_name = "DIR", help_heading = heading::EXECUTION, hide_short_help = true)]
    pub resume: Option<PathBuf>,
    /// Run shard K of N, to spread a campaign over machines (see `merge`)
    #[arg(long, value_name = "K/N", default_value = "1/1", hide_default_value = true)]
    #[arg(value_parser = values::shard, help_heading = heading::EXECUTION, hide_short_help = true)]
    pub shard: Shard,
    /// Start no new runs after this long, e.g. 10m
    #[arg(long, value_name = "TIME", value_parser = values::wall)]
    #[arg(help_heading = heading::EXECUTION)]
    pub time_limit: Option<Duration>,
    /// Abandon a seed after this long, and report it
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = values::wall)]
    #[arg(help_heading = heading::EXECUTION, hide_short_help = true)]
    pub seed_timeout: Duration,
    /// Run the job's pinned cases in this folder first [default: as for `pin`]
    #[arg(long, value_name = "DIR", help_heading = heading::EXECUTION, hide_short_help = true)]
    pub pinned: Option<PathBuf>,
    /// Stop after this many runs with a new failure
    #[arg(long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..), help_heading = heading::EXECUTION)]
    pub max_fail: Option<u64>,
    /// Options for the verdict and the report.
    #[command(flatten)]
    pub report: ReportArgs,
}

/// Arguments of the `merge` command.
#[derive(Clone, Debug, Args)]
pub struct MergeArgs {
    /// Run folders of one campaign or sweep
    #[arg(required = true, value_name = "DIR")]
    pub folders: Vec<PathBuf>,
    /// Write the merged results into a new run folder
    #[arg(short, long, value_name = "DIR", help_heading = heading::OUTPUT)]
    pub out: PathBuf,
    /// Options for the verdict and the report.
    #[command(flatten)]
    pub report: ReportArgs,
}

/// Options that `campaign` and `merge` share: how to decide and report the result.
#[derive(Clone, Debug, Args)]
pub struct ReportArgs {
    /// Maximum share of inconclusive runs that still gives exit code 0
    #[arg(long, value_name = "SHARE", default_value = "5%", value_parser = values::unit::<Share>)]
    #[arg(help_heading = heading::VERDICT, hide_short_help = true)]
    pub max_inconclusive: Share,
    /// Fail only for failures that this file does not list
    ///
    /// The report calls each failure new, ongoing or resolved. Commit the file with the job.
    #[arg(long, value_name = "FILE", help_heading = heading::VERDICT)]
    pub baseline: Option<PathBuf>,
    /// Add the new failures to the baseline, and remove the resolved ones
    #[arg(long, help_heading = heading::VERDICT, hide_short_help = true)]
    pub update_baseline: bool,
    /// Exceptions for obligations.
    #[command(flatten)]
    pub policy: Policy,
    /// Do not shrink failures
    #[arg(long, help_heading = heading::EXECUTION, hide_short_help = true)]
    pub no_shrink: bool,
    /// Also write the results as JUnit XML
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub junit: Option<PathBuf>,
    /// Also write the results as an HTML report
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT, hide_short_help = true)]
    pub html: Option<PathBuf>,
    /// Show how often each fault hit each protocol phase, and which marked code paths (probes) ran
    #[arg(long, conflicts_with = "json", help_heading = heading::OUTPUT, hide_short_help = true)]
    pub coverage: bool,
    /// Print the results as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
}

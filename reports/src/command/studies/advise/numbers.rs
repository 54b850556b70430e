//! Builds the scenario for `advise` from a few numbers (state size, rate, bandwidth), if no job is
//! given.

use clap::Args;
use stormglass_format::problem::Diagnostic;
use stormglass_sim::settings::TreeNode;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Rate, Share, Size, Text};
use stormglass_studies::failover::span;

use crate::cli::values;

/// Bytes per second that a worker copies in memory for an asynchronous checkpoint.
const COPY_BANDWIDTH: f64 = 5e9;
/// Maximum time to transfer all state, in minutes.
const MAX_TRANSFER_MINS: f64 = 60.0;

/// A source and one keyed operator with a transactional sink, on a cluster with Flink's defaults.
#[derive(Clone, Debug, Args)]
#[group(conflicts_with = "scenario")]
#[command(next_help_heading = "Without a scenario")]
pub struct JobNumbers {
    /// Size of the state of the whole job, e.g. 20GB
    #[arg(long, value_name = "SIZE", value_parser = values::unit::<Size>)]
    pub state: Option<Size>,
    /// Input rate in records, e.g. 50k/s
    #[arg(long, value_name = "RATE", value_parser = values::unit::<Rate>)]
    pub rate: Option<Rate>,
    /// Bandwidth of each link of workers and of the checkpoint store, e.g. 10Gbit/s
    #[arg(long, value_name = "BANDWIDTH", value_parser = values::unit::<Bandwidth>)]
    pub bandwidth: Option<Bandwidth>,
    /// Number of links to the checkpoint store; for S3, as many as workers
    #[arg(long, value_name = "N", default_value = "1")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    #[arg(hide_short_help = true)]
    pub store_links: u16,
    /// Rate at which the state changes, e.g. 20MB/s [default: 100B per record]
    #[arg(long, value_name = "BANDWIDTH", value_parser = values::unit::<Bandwidth>)]
    #[arg(hide_short_help = true)]
    pub changes: Option<Bandwidth>,
    /// Today's checkpoint interval
    #[arg(long, value_name = "TIME", default_value = "5min", value_parser = values::span)]
    #[arg(hide_short_help = true)]
    pub interval: Span,
    /// Synchronous snapshot time, in which processing stops [default: a copy of a worker's state at
    /// 5GB/s]
    #[arg(long, value_name = "TIME", value_parser = values::span)]
    #[arg(hide_short_help = true)]
    pub sync_time: Option<Span>,
    /// Number of worker machines
    #[arg(long, value_name = "N", default_value = "4")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=256))]
    #[arg(hide_short_help = true)]
    pub workers: u16,
    /// Utilisation of the workers
    #[arg(long, value_name = "SHARE", default_value = "50%", value_parser = values::unit::<Share>)]
    #[arg(hide_short_help = true)]
    pub load: Share,
    /// Time until a new machine replaces a lost one
    #[arg(long, value_name = "TIME", default_value = "1min", value_parser = values::span)]
    #[arg(hide_short_help = true)]
    pub replacement: Span,
}

/// Checks that each `(argument, value, example)` is above 0.
pub(crate) fn require_positive(values: &[(&str, u64, &str)]) -> Result<(), Diagnostic> {
    match values.iter().find(|(_, value, _)| *value == 0) {
        Some((argument, _, example)) => Err(Diagnostic::new(argument, "must be greater than 0")
            .help(format!("write e.g. {example}"))),
        None => Ok(()),
    }
}

impl JobNumbers {
    /// Returns the settings of a scenario with a source and one keyed vertex.
    pub(super) fn scenario(&self) -> Result<TreeNode, Diagnostic> {
        let &JobNumbers { state, rate, bandwidth, interval, workers, replacement, .. } = self;
        let (Some(state), Some(rate), Some(bandwidth)) = (state, rate, bandwidth) else {
            return Err(Diagnostic::new("", "there is no job to advise on")
                .help("name a scenario, or give all of --state, --rate and --bandwidth"));
        };
        let sync_time =
            self.sync_time.unwrap_or(span(state.0 as f64 / f64::from(workers) / COPY_BANDWIDTH));
        require_positive(&[
            ("--state", state.0, "20GB"),
            ("--bandwidth", bandwidth.0, "10Gbit/s"),
            ("--sync-time", sync_time.0, "1s"),
            ("--interval", interval.0, "1min"),
        ])?;
        let store = Bandwidth(bandwidth.0.saturating_mul(self.store_links.min(workers).into()));
        let minutes = state.0 as f64 / store.0 as f64 / 60.0;
        if minutes > MAX_TRANSFER_MINS {
            let problem = Diagnostic::new(
                "--state",
                format!("a restore of this size would take {minutes:.0} minutes"),
            );
            return Err(problem.help(format!(
                "at most {MAX_TRANSFER_MINS} are simulated: write more --store-links and --workers"
            )));
        }
        if sync_time >= interval {
            let message = format!(
                "a checkpoint that stops processing for {sync_time} leaves no time for records"
            );
            return Err(Diagnostic::new("--sync-time", message)
                .help(format!("write less than --interval, which is {interval}")));
        }
        let busy_nanos_per_second = f64::from(self.load.0) * 1e3 * f64::from(workers); // From ppm.
        let cpu = Span((busy_nanos_per_second / rate.as_per_second()) as u64);
        let (workers, mut keys) = (u64::from(workers), TreeNode::default());
        keys.set("name", "job");
        keys.set("input.rate", rate.print());
        keys.set("input.partitions", workers);
        keys.set("input.for", Span::mins(30));
        keys.set("checkpoint.interval", interval);
        keys.set("checkpoint.timeout", Span::mins(10));
        keys.set("network.bandwidth", store.print());
        keys.set("network.worker-bandwidth", bandwidth.print());
        keys.set("disk.bandwidth", "1000GB/s");
        keys.set("cluster.profile", "flink");
        keys.set("cluster.workers", workers);
        keys.set("cluster.restart-delay", replacement);
        keys.set("cluster.worker-start-timeout", (replacement * 2).max(Span::mins(5)));
        keys.set("cluster.restore-bandwidth", bandwidth.print());
        keys.set("topology.name", "job");
        keys.set("topology.max-parallelism", 256);
        keys.set("topology.vertices.source.tasks", workers);
        let keyed = keys.at("topology.vertices.keyed");
        keyed.set("tasks", workers);
        keyed.set("inputs.source", "hash");
        keyed.set("cpu", cpu);
        keyed.set("state", state.print());
        keyed.set("snapshot-cpu", sync_time);
        if let Some(changes) = self.changes {
            keyed.set("changes", changes.print());
        }
        Ok(keys)
    }
}

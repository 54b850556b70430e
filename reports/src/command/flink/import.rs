//! `import flink`: writes a scenario for a running Flink job, and compares the simulation with the
//! job's metrics.
//!
//! `client` speaks HTTP, `scenario_file` writes the scenario, and `page` is the report.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use stormglass_flink::import::{
    FlinkJob, JobComparison, JobModel, Recording, failure_history, failure_table, record,
};
use stormglass_format::scenario::Scenario;
use stormglass_harness::help::heading;
use stormglass_sim::time::Span;
use stormglass_studies::failover::{FailoverStudy, FailureKind};
use stormglass_topologies::Registry;

use crate::cli::values;
use crate::command::progress::StatusLine;
use crate::command::result::{CommandResult, Error};
use crate::command::{create_output_folder, job_count, to_json};
use crate::files;
use crate::page::Terminal;
use crate::text::csv::to_csv;

mod client;
mod page;
mod scenario_file;

/// Arguments of `import flink`.
#[derive(Clone, Debug, Args)]
pub struct ImportArgs {
    /// Address of the job manager, e.g. `http://localhost:8081`, or the answers.json of an earlier
    /// import
    pub from: String,
    /// New folder for scenario.toml, answers.json and failures.csv
    #[arg(short, long, value_name = "DIR", help_heading = heading::OUTPUT)]
    pub out: PathBuf,
    /// Name or id of the job, if several are running
    #[arg(long, value_name = "JOB", help_heading = "Cluster")]
    pub job: Option<String>,
    /// Header of each request, e.g. 'Authorization: Bearer TOKEN', or @FILE with such lines; may be
    /// repeated
    #[arg(short = 'H', long = "header", value_name = "HEADER", help_heading = "Cluster")]
    pub headers: Vec<String>,
    /// Trust the certificates in this PEM file, in place of the public authorities
    #[arg(long, value_name = "FILE", help_heading = "Cluster", hide_short_help = true)]
    pub ca_cert: Option<PathBuf>,
    /// Maximum time for one request
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = values::wall)]
    #[arg(help_heading = "Cluster", hide_short_help = true)]
    pub timeout: Duration,
    /// Time between two readings of the metrics, which show whether a backlog grows
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = values::wall)]
    #[arg(help_heading = "Cluster", hide_short_help = true)]
    pub window: Duration,
    /// Simulations that run in parallel [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION, hide_short_help = true)]
    pub jobs: Option<usize>,
    /// Print the comparison as JSON; times are in seconds
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
}

/// Runs the `import flink` command.
///
/// # Errors
/// If the cluster or the file gives no running job, or the output folder cannot be written.
pub fn import(args: &ImportArgs, registry: &Registry) -> Result<CommandResult, Error> {
    create_output_folder(&args.out)?;
    let status = StatusLine::start();
    let (path, wanted) = (Path::new(&args.from), args.job.as_deref());
    // `from` is a URL if it contains a colon and is not an existing file.
    let (recording, source) = if args.from.contains(':') && !path.exists() {
        let client = client::RestClient::new(args, &status)?;
        (record(&client, wanted, Span::nanos(args.window.as_nanos() as u64)), client.shown_address)
    } else {
        (Recording::parse(&files::read(path)?, wanted), args.from.clone())
    };
    let locate = |problem| files::with_source(problem, &source);
    let recording = recording.map_err(locate)?.without_secrets();
    let job = FlinkJob::new(&recording).map_err(locate)?;
    let write = |name: &str, text: &str| files::write(&args.out.join(name), text.as_bytes());
    write("answers.json", &to_json(&recording))?;
    let failures = failure_history(&job);
    if !failures.is_empty() {
        files::write(&args.out.join("failures.csv"), &to_csv(failure_table(&failures)))?;
    }
    // The file is simulated as `run` would read it. If a value cannot be simulated, the error names
    // the line to correct.
    let save = |model: &JobModel| -> Result<Scenario, Error> {
        let text = scenario_file::text(model);
        write("scenario.toml", &text)?;
        Ok(Scenario::parse(&text, &args.out.join("scenario.toml").display().to_string())?)
    };
    let mut model = JobModel::new(&job, None)?;
    let draft = save(&model)?;
    model.fit_hot_tasks(&job, &draft);
    let scenario = save(&model)?;
    let on_run = &|_: &Scenario| status.show_or_log("import: simulating the job");
    let study = FailoverStudy::new(registry, FailureKind::Process, job_count(args.jobs), on_run);
    let candidate = study.complete(study.probe(scenario)?)?;
    // Rebuild the model with the typical outage that the simulation has measured.
    if let Some(outages) = candidate.outages {
        model = JobModel::new(&job, Some(outages.typical))?;
        model.fit_hot_tasks(&job, &draft);
        save(&model)?;
    }
    let page = page::ImportPage {
        job: &job,
        model: &model,
        comparison: JobComparison::new(&job, &candidate),
        candidate: &candidate,
        failures: &failures,
        folder: &args.out,
    };
    let text = if args.json { to_json(&page.json()) } else { page.render(Terminal::of_stdout()) };
    Ok(CommandResult::plain(text))
}

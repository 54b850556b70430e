//! `advise`: recommends the cheapest settings that meet goals for recovery time and latency.
//!
//! This file runs the search. `numbers` builds a scenario from command-line options, `page` formats
//! the advice as text, and `causes` says what limits the job.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use clap::Args;
use serde_json::json;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, RecoveryMechanism, Scenario};
use stormglass_harness::help::heading;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;
use stormglass_studies::advise::{Advice, Adviser, Goals};
use stormglass_studies::campaign::Next;
use stormglass_studies::failover::{FailoverStudy, FailureKind, TriedSettings};
use stormglass_studies::sweep::SweepResults;
use stormglass_topologies::Registry;

use super::failure::FailureArgs;
use super::plot::{default_seeds, measure, plan_trade_off};
use crate::cli::script::ScriptArgs;
use crate::cli::values;
use crate::command::progress::StatusLine;
use crate::command::result::{CommandResult, Error};
use crate::figure::{Drawing, FigureInput, calibration_note};
use crate::files;
use crate::page::Terminal;
use crate::plot::{Plot, png, svg};
use crate::report::Page;

pub mod causes;
pub(super) mod numbers;
pub mod page;

pub use numbers::JobNumbers;
use page::AdvicePage;

/// Longest pause that a heartbeat timeout can allow.
const MAX_PAUSE: Span = Span::mins(10);

/// Arguments of `advise`.
#[derive(Clone, Debug, Args)]
pub struct AdviseArgs {
    /// A scenario, such as the one that `import flink` writes, a .sql script or a Flink .jar
    pub scenario: Option<String>,
    /// Mean time between failures of the whole cluster, e.g. 2d
    #[arg(long, value_name = "TIME", value_parser = values::span, help_heading = heading::FAULTS)]
    pub mtbf: Span,
    /// Longest time from a failure until outputs are on time again
    #[arg(long, value_name = "TIME", value_parser = values::span, help_heading = "Goals")]
    pub max_recovery: Option<Span>,
    /// Longest time from a record to its visible output, without failures (p99 if no transactions)
    #[arg(long, value_name = "TIME", value_parser = values::span, help_heading = "Goals")]
    pub max_latency: Option<Span>,
    /// The failure to simulate.
    #[command(flatten)]
    pub failure: FailureArgs,
    /// Longest pause of a live worker, e.g. by garbage collection
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = values::span)]
    #[arg(help_heading = heading::FAULTS, hide_short_help = true)]
    pub pause: Span,
    /// Timeout of the transactions of sinks [default: the scenario's, or Kafka's maximum of 15min]
    #[arg(long, value_name = "TIME", value_parser = values::span)]
    #[arg(help_heading = heading::JOB, hide_short_help = true)]
    pub transaction_timeout: Option<Span>,
    /// Change a key of the scenario, e.g. input.rate=80k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    #[arg(help_heading = heading::JOB, hide_short_help = true)]
    pub settings: Vec<Override>,
    /// Arguments for a script or a jar.
    #[command(flatten)]
    pub script: ScriptArgs,
    /// Simulations that run in parallel [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION, hide_short_help = true)]
    pub jobs: Option<usize>,
    /// Write the advised and the current scenario, a figure and the numbers into a new folder
    #[arg(short, long, value_name = "DIR", help_heading = heading::OUTPUT)]
    pub out: Option<PathBuf>,
    /// Print the results as JSON; times are in seconds
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
    /// The size of the job, if no scenario is given.
    #[command(flatten)]
    pub numbers: JobNumbers,
}

impl AdviseArgs {
    fn goals(&self, scenario: &Scenario) -> Result<Goals, Diagnostic> {
        let &AdviseArgs { mtbf, max_recovery, max_latency, pause, .. } = self;
        let configured = scenario
            .origin
            .has_key("sink.transaction-timeout")
            .then_some(scenario.sink.transaction_timeout);
        let transaction_timeout =
            self.transaction_timeout.or(configured).unwrap_or(page::KAFKA_TRANSACTION_LIMIT);
        numbers::require_positive(&[
            ("--mtbf", mtbf.0, "2d"),
            ("--pause", pause.0, "5s"),
            ("--max-recovery", max_recovery.map_or(1, Span::as_nanos), "5min"),
            ("--max-latency", max_latency.map_or(1, Span::as_nanos), "2min"),
            ("--transaction-timeout", transaction_timeout.0, "15min"),
        ])?;
        if pause > MAX_PAUSE {
            let problem = Diagnostic::new("--pause", format!("{pause} is too long for a pause"));
            return Err(
                problem.help(format!("write at most {MAX_PAUSE}; a longer one is a failure"))
            );
        }
        Ok(Goals { mtbf, max_recovery, max_latency, pause, transaction_timeout })
    }
}

/// Runs the `advise` command.
///
/// # Errors
/// If the arguments are invalid, or the output folder cannot be written.
pub fn advise(args: &AdviseArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let (given, inputs) = match &args.scenario {
        Some(name) => files::load_job(name, &args.settings, registry)?,
        None => {
            let keys = args.numbers.scenario()?;
            let job = Scenario::from_tree(keys, "the job of the arguments", &args.settings)?;
            (job, files::Files::Shipped)
        }
    };
    let (goals, injected) = (args.goals(&given)?, args.failure.failure(&given)?);
    if !matches!(injected.kind, FailureKind::Process | FailureKind::Machine) {
        let message =
            format!("`advise` plans for the loss of a worker, not a {}", injected.kind.noun());
        let problem = Diagnostic::new("--failure", message);
        return Err(problem.help("write `process` or `machine`, or use `plot`").into());
    }
    let setup = Setup::new(&Arc::new(given.clone()), registry, &|file| inputs.load(file), 0)?;
    if setup.scenario.recovery != RecoveryMechanism::Checkpoints
        || setup.scenario.checkpoint.adaptive.is_some()
    {
        let problem = given
            .origin
            .error_at_value("recovery", "`advise` needs checkpoints at a fixed interval");
        return Err(problem.help("use `sweep` or `sweep --recovery all`").into());
    }
    if let Some(folder) = &args.out {
        crate::command::create_output_folder(folder)?;
    }
    // The search needs a model of the job: vertices with rates, costs and state sizes. A job that
    // has code instead is run once to measure them.
    let (status, is_measured) = (StatusLine::start(), given.topology.vertices.is_empty());
    status.show("advise: measuring the job");
    let has_operations = !given.operations.is_empty();
    let (mut scenario, failure) =
        if is_measured { measure(&setup, registry, &inputs)? } else { (given, None) };
    if let Some(timeout) = args.transaction_timeout
        && scenario.origin.has_key("sink.transaction-timeout")
    {
        scenario = scenario.set_all(&[Override::new("sink.transaction-timeout", timeout)])?;
    }
    let next_run = AtomicU64::new(1);
    let on_run = &|scenario: &Scenario| {
        status.show_and_log(&format!(
            "advise: run {}: simulating {} workers with a checkpoint every {}, {}",
            next_run.fetch_add(1, Ordering::Relaxed),
            scenario.cluster.workers,
            scenario.checkpoint.interval,
            if scenario.faults.is_empty() { "without faults" } else { "and a failure" }
        ))
    };
    let study =
        FailoverStudy::new(registry, injected, crate::command::job_count(args.jobs), on_run);
    let adviser = Adviser::new(study, goals);
    let advice = adviser.advise(&scenario)?;
    let page = AdvicePage {
        advice: &advice,
        goals,
        failure: injected,
        is_measured,
        has_operations,
        out: args.out.as_deref(),
    };
    let terminal = Terminal::of_stdout();
    let mut report = page.page(terminal);
    if let Some((verdict, text)) = failure {
        report.escalate(verdict, verdict.name(), text);
    }
    let text = if args.json { to_json(&page, &report) } else { report.text(terminal) };
    let mut result = CommandResult::new(text, report.verdict);
    let Some(folder) = &args.out else { return Ok(result) };
    let mut outputs = vec![
        ("scenario.toml", scenario_file(&adviser.study, &advice.advised, "The advised")?),
        ("today.toml", scenario_file(&adviser.study, &advice.today, "Today's")?),
        ("config.yaml", page.config_lines().into_bytes()),
        ("advice.json", to_json(&page, &report).into_bytes()),
    ];
    if advice.advised.worst.is_ok() {
        status.show("advise: simulating other intervals for the figure");
        let plot = figure(&adviser.study, &page)?;
        outputs.extend([("figure.svg", svg(&plot).into_bytes()), ("figure.png", png(&plot))]);
    }
    result.record_write_error(
        outputs.iter().try_for_each(|(name, bytes)| files::write(&folder.join(name), bytes)),
    );
    Ok(result)
}

/// Returns the figure of `plot` for the advised settings.
fn figure(study: &FailoverStudy<'_>, page: &AdvicePage<'_>) -> Result<Plot, Diagnostic> {
    let Advice { today, advised, .. } = page.advice;
    let (scenario, mtbf) = (&advised.scenario, page.goals.mtbf);
    let (sweep, mut annotations) = plan_trade_off(study, scenario, mtbf, default_seeds(scenario))?;
    annotations.subtitle = format!("For your goals: {}. {}", page.title(), annotations.subtitle);
    annotations.settings =
        vec![("baseline", today.interval()), (page.advised_label(), advised.interval())];
    let mut rows = Vec::new();
    study.sweep(&sweep, mtbf, |run| {
        rows.push(run.row);
        Next::Continue
    })?;
    let (mut swept, notes) = (SweepResults::new(&sweep.grid, rows), &[calibration_note(scenario)]);
    swept.show_means();
    Ok(Drawing::TradeOff(annotations).plot(&FigureInput { swept: &swept, scenario, notes }))
}

/// Returns the settings as a scenario file, with the failure that has the median recovery time, if
/// one is known.
fn scenario_file(
    study: &FailoverStudy<'_>,
    tried: &TriedSettings,
    title: &str,
) -> Result<Vec<u8>, Diagnostic> {
    let (scenario, remark) = match tried.outages.map(|outages| outages.typical) {
        Some(typical) => (
            study.scenario_of(&tried.scenario, typical.at, typical.input)?,
            " The failure is the one with the median recovery time.",
        ),
        None => (tried.scenario.clone(), ""),
    };
    Ok(format!("# {title} settings.{remark}\n\n{}", scenario.origin.merged_text()).into_bytes())
}

fn to_json(page: &AdvicePage<'_>, report: &Page) -> String {
    let candidate = |settings: &TriedSettings, lost_per_day: Option<f64>| {
        json!({
            "interval": settings.interval(),
            "heartbeat_timeout": settings.scenario.cluster.heartbeat_timeout.as_secs_f64(),
            "workers": settings.scenario.cluster.workers,
            "spares": settings.scenario.cluster.spares,
            "load": settings.load(),
            "manages_per_s": settings.shortfall.map(|rates| rates.most as f64 / 1e3),
            "steady": settings.steady.as_ref().ok(),
            "recovery": settings.outages
                .map_or(json!({ "worst": settings.worst.ok() }), |outages| json!(outages)),
            "no_recovery": settings.worst.err(),
            "lost_per_day": lost_per_day,
            "estimated": settings.is_estimate,
            "meets_goals": page.goals.are_met(settings),
        })
    };
    let tried = page.advice.tried.iter().map(|trial| {
        let result = candidate(&trial.result, None);
        json!({ "change": trial.lever, "kept": trial.is_kept, "result": result })
    });
    crate::command::to_json(&json!({
        "title": report.sentence,
        "failure": page.failure(),
        "changes": page.changes(),
        "hot_task": page.advice.hot_task,
        "with_transactions": page.advice.with_transactions.as_ref()
            .map(|settings| candidate(settings, None)),
        "today": candidate(&page.advice.today, page.advice.lost_per_day[0]),
        "advised": candidate(&page.advice.advised, page.advice.lost_per_day[1]),
        "tried": tried.collect::<Vec<_>>(),
        "causes": BTreeMap::from_iter(page.causes()),
        "warnings": page.warnings(),
        "config_yaml": page.config_lines(),
    }))
}

//! `import failures`: simulates the measured failures of a real cluster, and fits the workers'
//! deploy and load times to them.

use std::path::PathBuf;

use clap::Args;
use stormglass_format::scenario::Override;
use stormglass_harness::help::heading;
use stormglass_sim::time::Span;
use stormglass_studies::calibrate::{
    CalibratedCosts, Calibration, MeasuredFailures, ReplayedFailure,
};
use stormglass_studies::sweep::grid::Unit;
use stormglass_topologies::Registry;

use crate::cli::script::ScriptArgs;
use crate::cli::values;
use crate::command::progress::Progress;
use crate::command::result::{CommandResult, Error};
use crate::files;
use crate::page::{Style, Table, Terminal};
use crate::plot::quantity;
use crate::report::{Page, PagePart, Urgency};
use crate::text::words::{plural, unless_empty};

/// Arguments of `import failures`.
#[derive(Clone, Debug, Args)]
pub struct CalibrateArgs {
    /// A shipped scenario such as `flink`, or the path of a .toml file: it describes the cluster,
    /// and the fault that happened to it
    pub scenario: String,
    /// Measured failures: a CSV file with the columns ckpt_age_ms and caught_up_ms, or the
    /// failures.csv of `import flink`
    #[arg(long, value_name = "FILE", help_heading = "Measurements")]
    pub measured: PathBuf,
    /// Number of failures to fit the costs to; the remaining failures validate the fit
    #[arg(long, value_name = "N", default_value = "5", help_heading = "Measurements")]
    pub fit: usize,
    /// Change a key of the scenario, e.g. cluster.workers=5; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::JOB)]
    pub settings: Vec<Override>,
    /// Arguments for a script.
    #[command(flatten)]
    pub script: ScriptArgs,
    /// Write the costs into a new file, which other commands read with `--set FILE`
    #[arg(short, long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub out: Option<PathBuf>,
    /// Simulations that run in parallel [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION, hide_short_help = true)]
    pub jobs: Option<usize>,
}

/// Runs `import failures`. The costs are fitted only if the simulated times of the first `--fit`
/// failures differ significantly from the measured ones.
///
/// # Errors
/// If the arguments or an input file are invalid, or the output file cannot be written.
pub fn calibrate(args: &CalibrateArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let (scenario, scenario_files) = files::load_job(&args.scenario, &args.settings, registry)?;
    let source = args.measured.display().to_string();
    let measured = MeasuredFailures::parse(&files::read(&args.measured)?, &source, &scenario)?;
    let (failures, fitted) = (measured.failures.len(), args.fit.min(measured.failures.len()));
    let calibration = Calibration {
        scenario: &scenario,
        registry,
        loader: &|file| scenario_files.load(file),
        jobs: crate::command::job_count(args.jobs),
    };
    let mut progress = Progress::new("repeat failures", failures as u64);
    let mut costs =
        calibration.replay(&measured, fitted, &mut || progress.record_run(0, false, None))?;
    progress.finish();
    let needs_fit = fitted > 0 && costs.differs_significantly();
    if needs_fit {
        let runs = Calibration::runs(failures as u64, fitted as u64);
        let mut progress = Progress::new("fit costs", runs);
        calibration.fit(&mut costs, &mut || progress.record_run(0, false, None))?;
        progress.finish();
    }
    let profile = settings_file(&costs, &source);
    let terminal = Terminal::of_stdout();
    let mut page = page(&costs, &measured, needs_fit, terminal);
    match &args.out {
        Some(path) => {
            files::write(path, profile.as_bytes())?;
            page.line(Urgency::Note, "costs", format!("use them with --set {}", path.display()));
        }
        None => page.add(PagePart::of_text("Costs", profile)),
    }
    Ok(CommandResult::plain(page.text(terminal)))
}

/// Formats the fitted costs as a settings file for `--set`.
fn settings_file(costs: &CalibratedCosts, source: &str) -> String {
    let millis = |span: Span| format!("\"{}ms\"", (span.as_nanos() + 500_000) / 1_000_000);
    format!(
        "# Costs of workers, compared with {source}.\n\
         cluster.deploy-time = {}\n\
         cluster.load-time = {}\n\
         cluster.init-time = {}\n\
         calibration = {{ measured = {source:?}, failures = {}, error = \"{:.1}%\" }}\n",
        millis(costs.deploy_time),
        millis(costs.load_time),
        millis(costs.init_time),
        costs.validation_set().count(),
        costs.mean_error() * 100.0
    )
}

fn page(
    costs: &CalibratedCosts,
    measured: &MeasuredFailures,
    is_fitted: bool,
    terminal: Terminal,
) -> Page {
    let title = format!(
        "Simulated and real {} times differ by {} on average",
        if measured.failures[0].is_deployment { "deployment" } else { "recovery" },
        quantity(costs.mean_error(), Unit::Share)
    );
    let mut page = Page::answer(title);
    let (training, validation) = (costs.training_set().count(), costs.validation_set().count());
    let mark = if terminal.is_verbose() { " (*)" } else { "" };
    let fit_note = match (training, is_fitted) {
        (0, _) => "Nothing was fitted.".to_string(),
        (_, false) => format!(
            "The differences of {training} of them{mark} are not significant, so the scenario's \
             costs are kept."
        ),
        _ => format!("Costs were fitted to {training} of them{mark}."),
    };
    let others = match validation == costs.failures.len() {
        true => String::new(),
        false => format!(" The error is measured on the other {validation}."),
    };
    let total = plural(costs.failures.len() as u64, "failure");
    page.lead.line("measured", format!("{total}. {fit_note}{others}"));
    if terminal.is_verbose() {
        add_failures(&mut page, costs, is_fitted);
    } else {
        page.lead.table_apart(means(costs, is_fitted));
    }
    let numbers = Vec::from_iter(measured.skipped_lines.iter().map(usize::to_string)).join(", ");
    let names = measured.unused_columns.join(", ");
    for (kind, list) in [("Lines without a time: ", numbers), ("Unused columns: ", names)] {
        page.line(Urgency::Warning, "ignored", unless_empty(kind, &list, "."));
    }
    page
}

fn empty_table(first_column: &str, is_fitted: bool) -> Table {
    let columns = [first_column, "checkpoint age", "real", "simulated", "ratio"];
    let table = Table::default().numbers(&columns);
    if is_fitted { table.numbers(&["fitted", "ratio"]) } else { table }
}

/// Returns the means of the failures that validate the costs.
fn means(costs: &CalibratedCosts, is_fitted: bool) -> Table {
    let failures = Vec::from_iter(costs.validation_set());
    let mut table = empty_table("mean of", is_fitted);
    table.row(mean_row(plural(failures.len() as u64, "failure"), &failures, is_fitted));
    table
}

/// Adds one row per failure, grouped by settings, with the means below each group.
fn add_failures(page: &mut Page, costs: &CalibratedCosts, is_fitted: bool) {
    // Groups keep the order of their first appearance in the CSV file.
    let mut groups: Vec<(&[Override], Vec<&ReplayedFailure>)> = Vec::new();
    for failure in &costs.failures {
        match groups.iter_mut().find(|(settings, _)| *settings == failure.measured.settings) {
            Some((_, group)) => group.push(failure),
            None => groups.push((&failure.measured.settings, vec![failure])),
        }
    }
    for (settings, failures) in groups {
        let mut table = empty_table("line", is_fitted);
        for failure in &failures {
            let mark = if failure.is_training { "*" } else { "" };
            table.row(mean_row(format!("{}{mark}", failure.measured.line), &[failure], is_fitted));
        }
        let means = mean_row("mean".to_string(), &failures, is_fitted);
        table.styled_row(means.into_iter().map(|cell| (cell, Style::Bold)));
        let settings = Vec::from_iter(settings.iter().map(ToString::to_string)).join(" ");
        page.add(PagePart::of_table(
            format!("Failures{}", unless_empty(" with ", &settings, "")),
            table,
        ));
    }
}

/// Returns a table row with the mean real and simulated times of `failures`, before and, if
/// `is_fitted`, after the fit.
fn mean_row(label: String, failures: &[&ReplayedFailure], is_fitted: bool) -> Vec<String> {
    let time = |seconds: f64| quantity(seconds, Unit::Seconds);
    let mean = |field: fn(&ReplayedFailure) -> Span| {
        let times = failures.iter().map(|failure| field(failure).as_secs_f64());
        times.sum::<f64>() / failures.len() as f64
    };
    let real = mean(|failure| failure.measured.recovery);
    let simulated = |mean: f64| [time(mean), format!("{:.2}", mean / real.max(1e-3))];
    let mut row = vec![label, time(mean(|failure| failure.measured.checkpoint_age)), time(real)];
    row.extend(simulated(mean(|failure| failure.before)));
    if is_fitted {
        row.extend(simulated(mean(|failure| failure.after)));
    }
    row
}

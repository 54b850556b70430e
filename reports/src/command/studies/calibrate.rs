//! `calibrate`: simulates the measured failures of a real cluster, and fits the workers' deploy and
//! load times to them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use stormglass_format::scenario::Override;
use stormglass_sim::time::Span;
use stormglass_studies::calibrate::{
    CalibratedCosts, Calibration, MeasuredFailures, ReplayedFailure, ratio,
};
use stormglass_studies::sweep::grid::Unit;
use stormglass_topologies::Registry;

use crate::cli::script::ScriptArgs;
use crate::cli::values;
use crate::command::progress::Progress;
use crate::command::result::{CommandResult, Error, ExitStatus};
use crate::files;
use crate::page::{Align, Style, Table, Terminal, wrap};
use crate::plot::quantity;
use crate::text::words::plural;

/// Arguments of `calibrate`.
#[derive(Clone, Debug, Args)]
pub struct CalibrateArgs {
    /// A shipped scenario such as `flink`, or the path of a .toml file: it describes the cluster,
    /// and the fault that happened to it
    pub scenario: String,
    /// Measured failures: a CSV file with the columns ckpt_age_ms and caught_up_ms, or the
    /// failures.csv of `import flink`
    #[arg(long, value_name = "FILE")]
    pub measured: PathBuf,
    /// Number of failures to fit the costs to; the remaining failures validate the fit
    #[arg(long, value_name = "N", default_value = "5")]
    pub fit: usize,
    /// Change a key of the scenario, e.g. cluster.workers=5; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<Override>,
    /// Arguments for a script.
    #[command(flatten)]
    pub script: ScriptArgs,
    /// Write the costs into a new file, which other commands read with `--set FILE`
    #[arg(short, long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// Simulations that run in parallel [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    pub jobs: Option<usize>,
}

/// Calibrates a scenario.
///
/// # Errors
/// If the arguments or an input file are invalid, or the output file cannot be written.
pub fn calibrate(args: &CalibrateArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let (scenario, scenario_files) = files::load_scenario(&args.scenario, &args.settings)?;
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
    let mut text = page(&costs, &measured, needs_fit, Terminal::of_stdout());
    match &args.out {
        Some(path) => {
            files::write(path, profile.as_bytes()).map_err(Error::unwritable)?;
            let path = path.display();
            text += &format!("\nThe costs are in {path}. Use them with --set {path}\n");
        }
        None => text += &format!("\n{profile}"),
    }
    Ok(CommandResult::new(text, ExitStatus::Holds))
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
) -> String {
    let lines = |text: &str| wrap(text, terminal.width());
    let title = format!(
        "Simulated and real {} times differ by {} on average",
        if measured.failures[0].is_deployment { "deployment" } else { "recovery" },
        quantity(costs.mean_error(), Unit::Share)
    );
    let bold = |line: &String| terminal.styled(Style::Bold, line) + "\n";
    let mut out: String = lines(&title).iter().map(bold).collect();
    let (fitted, judged) = (costs.training_set().count(), costs.validation_set().count());
    let fit_note = match (fitted, is_fitted) {
        (0, _) => "Nothing was fitted.".to_string(),
        (_, false) => format!(
            "The differences of {fitted} of them (*) can be chance, so the costs of the scenario \
             are kept."
        ),
        _ => format!("Costs were fitted to {fitted} of them (*)."),
    };
    let others = match judged == costs.failures.len() {
        true => String::new(),
        false => format!(" The first line is about the other {judged}."),
    };
    let all = plural(costs.failures.len() as u64, "failure");
    out += &(lines(&format!("{all}. {fit_note}{others}")).join("\n") + "\n\n");
    out += &table(costs, is_fitted, terminal);
    if !measured.skipped_lines.is_empty() {
        let numbers: Vec<String> = measured.skipped_lines.iter().map(usize::to_string).collect();
        out += &format!(
            "{}\n",
            lines(&format!("Lines without a time: {}.", numbers.join(", "))).join("\n")
        );
    }
    if !measured.unused_columns.is_empty() {
        let unused =
            format!("Columns without a meaning here: {}.", measured.unused_columns.join(", "));
        out += &format!("{}\n", lines(&unused).join("\n"));
    }
    out
}

/// Renders one row per failure, grouped by settings, with the means below each group.
fn table(costs: &CalibratedCosts, fitted: bool, terminal: Terminal) -> String {
    let mut columns = vec![
        ("line", Align::Right),
        ("checkpoint age", Align::Right),
        ("real", Align::Right),
        ("simulated", Align::Right),
        ("ratio", Align::Right),
    ];
    if fitted {
        columns.extend([("fitted", Align::Right), ("ratio", Align::Right)]);
    }
    // Groups keep the order of their first appearance in the CSV file.
    let mut groups: Vec<(Vec<&str>, Vec<&ReplayedFailure>)> = Vec::new();
    let mut group_indices = BTreeMap::new();
    for failure in &costs.failures {
        let settings = Vec::from_iter(failure.measured.settings.iter().map(|setting| &**setting));
        let index = *group_indices.entry(settings.clone()).or_insert(groups.len());
        if index == groups.len() {
            groups.push((settings, Vec::new()));
        }
        groups[index].1.push(failure);
    }
    let time = |seconds: f64| quantity(seconds, Unit::Seconds);
    let mut out = String::new();
    for (settings, failures) in groups {
        let mut table = Table::new(&columns);
        for failure in &failures {
            let mark = if failure.is_training { "*" } else { "" };
            let simulated = |span: Span| {
                [time(span.as_secs_f64()), format!("{:.2}", ratio(span, &failure.measured))]
            };
            let mut row = vec![
                format!("{}{mark}", failure.measured.line),
                time(failure.measured.checkpoint_age.as_secs_f64()),
                time(failure.measured.recovery.as_secs_f64()),
            ];
            row.extend(simulated(failure.before));
            if fitted {
                row.extend(simulated(failure.after));
            }
            table.row(row);
        }
        let mean = |field: fn(&ReplayedFailure) -> Span| {
            let all = failures.iter().map(|failure| field(failure).as_secs_f64());
            all.sum::<f64>() / failures.len() as f64
        };
        let real = mean(|sample| sample.measured.recovery);
        let simulated = |mean: f64| [time(mean), format!("{:.2}", mean / real.max(1e-3))];
        let mut row = vec![
            "mean".to_string(),
            time(mean(|sample| sample.measured.checkpoint_age)),
            time(real),
        ];
        row.extend(simulated(mean(|sample| sample.before)));
        if fitted {
            row.extend(simulated(mean(|sample| sample.after)));
        }
        table.styled_row(row.into_iter().map(|cell| (cell, Style::Bold)));
        if !settings.is_empty() {
            out += &format!("{}\n", wrap(&settings.join(" "), terminal.width()).join("\n"));
        }
        out += &format!("{}\n", table.render(2, terminal));
    }
    out
}

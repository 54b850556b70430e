//! `plot` and `sweep` for an application: the cost of a crash at each value of one setting.
//!
//! The setting is one of the Kafka clients of a jar, or an environment variable of a command. Each
//! value has its own reference runs, and each seed kills an instance at another time.

use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::json;
use stormglass_applications::checker::CheckedRun;
use stormglass_applications::job::{ApplicationJob, Executable};
use stormglass_applications::testbed::Testbed;
use stormglass_format::secrets::{Secrets, hide_value};
use stormglass_harness::case_file::RUNS_FOLDER;
use stormglass_harness::command::job_id::JobId;
use stormglass_harness::command::options::{GlobalOptions, Options, definitions};
use stormglass_harness::html::document::{Document, Section};
use stormglass_harness::job::Result;
use stormglass_harness::output;
use stormglass_kafka_wire::events::BrokerEvent;
use stormglass_runner::fault::{FaultKind, ProtocolFault};
use stormglass_runner::parallel::{self, Next};
use stormglass_runner::verdict::Verdict;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::time::{Instant, Span};
use stormglass_studies::sweep::grid::Unit;

use super::case::Application;
use super::report::ApplicationReport;
use super::{options, sentences};
use crate::cli::script::ScriptArgs;
use crate::command::progress::StatusLine;
use crate::command::result::CommandResult;
use crate::kinds::classify::Kind;
use crate::page::{Table, Terminal};
use crate::plot::{Axis, Layer, Panel, Plot, SeriesStyle, png, quantity, svg};
use crate::report::Page;
use crate::text::words::plural;

const DEFAULT_SEEDS: Range<u64> = 0..5;
/// The commit intervals of `plot`, in milliseconds.
const COMMIT_INTERVALS: [&str; 4] = ["100", "1000", "10000", "30000"];
/// Ids of the options of `plot` and `sweep` that act on an application, besides those of its job.
const OWN_OPTIONS: [&str; 7] = ["scenario", "scenarios", "vary", "seeds", "jobs", "out", "json"];
/// The name and the unit of each number that [`measure`] returns.
const MEASURES: [(&str, Unit); 4] = [
    ("recovery time", Unit::Seconds),
    ("records delivered again", Unit::Number),
    ("p99 latency to the commit", Unit::Seconds),
    ("commits of offsets", Unit::Number),
];

/// The runs with one value of the setting. At least one has finished its input.
struct Cell {
    value: String,
    runs: Vec<CheckedRun>,
}

fn measure(CheckedRun { outcome, measurements, .. }: &CheckedRun) -> [f64; 4] {
    let commits = outcome.requests().filter(|event| matches!(event, BrokerEvent::Committed { .. }));
    [
        measurements.recoveries.values().max().map_or(0.0, |time| time.as_secs_f64()),
        measurements.redelivered as f64,
        measurements.commit_latency.map_or(0.0, |latency| latency.p99.as_secs_f64()),
        commits.count() as f64,
    ]
}

impl Cell {
    /// Returns the mean, the lowest and the highest value of one of the [`MEASURES`], over the runs
    /// that have finished.
    fn statistics(&self, index: usize) -> (f64, f64, f64) {
        let complete = self.runs.iter().filter(|run| run.outcome.is_complete());
        let values = Vec::from_iter(complete.map(|run| measure(run)[index]));
        let [low, high] =
            [f64::min, f64::max].map(|pick| values.iter().copied().fold(values[0], pick));
        (values.iter().sum::<f64>() / values.len() as f64, low, high)
    }
}

/// Runs `plot` or `sweep`. `job_options` are the options that describe such a job.
pub(crate) fn study(
    kind: Kind,
    (path, job_options): (&str, &[clap::Arg]),
    given: &Options,
) -> Result<CommandResult> {
    let known = [job_options, &definitions::<GlobalOptions>()].concat();
    let has_effect =
        |id: &str| OWN_OPTIONS.contains(&id) || known.iter().any(|option| option.get_id() == id);
    if let Some(option) = given.given.iter().find(|option| !has_effect(option.id())) {
        return Err(option.no_effect_on(kind.noun()));
    }
    let job = options::job(kind, path, &ScriptArgs::of(given), &given.parsed()?, &[])?;
    if !job.has_input() {
        return Err("the measures need an input\nhelp: add --input TOPIC=FILE".into());
    }
    let open = |job| {
        Application::new(
            kind,
            job,
            given.file.as_ref().map(|file| file.display().to_string()),
            given,
        )
    };
    let (setting, values) = match &given.values::<String>("vary")[..] {
        [] if kind == Kind::KafkaJar => {
            let is_streams = testbed(&open(job.clone()))?.reference.is_streams();
            let name = if is_streams { "commit.interval.ms" } else { "auto.commit.interval.ms" };
            (name.to_string(), COMMIT_INTERVALS.map(String::from).to_vec())
        }
        axes => parse_axis(axes)?,
    };
    let stem = JobId::new(&given.job_name(), &job.name, &given.given).file_stem();
    let default = Path::new(RUNS_FOLDER).join(format!("{}-{stem}", given.command));
    let folder = given.value::<PathBuf>("out").unwrap_or(default);
    crate::command::create_output_folder(&folder)?;
    let (seeds, mut cells) = (given.value("seeds").unwrap_or(DEFAULT_SEEDS), Vec::new());
    for value in values {
        let mut varied = job.clone();
        match &mut varied.executable {
            Executable::Jar { settings, .. } => settings.insert(setting.clone(), value.clone()),
            Executable::Command { .. } => varied.variables.insert(setting.clone(), value.clone()),
        };
        let (application, label) = (open(varied), format!("{setting}={value}"));
        let jobs = application.parallel_runs(given.value("jobs"));
        let runs = crash(testbed(&application)?, &seeds, jobs, &label)?;
        if !runs.iter().any(|run| run.outcome.is_complete()) {
            let fault = &runs[0].outcome.plan.faults[0];
            let help = format!("help: `run --fault '{fault}'` with that setting says why");
            return Err(
                format!("with {label}, no run finishes its input after a crash\n{help}").into()
            );
        }
        cells.push(Cell { value, runs });
    }
    report(&job, &setting, &cells, &folder, given.is_given("json"))
}

fn parse_axis(axes: &[String]) -> Result<(String, Vec<String>)> {
    let help = "help: write `sweep --vary session.timeout.ms=6000,45000`; for a command, name an \
                environment variable that it reads";
    let [axis] = axes else { return Err(format!("vary exactly one setting\n{help}").into()) };
    let (name, values) = axis.split_once('=').unwrap_or_default();
    let values = Vec::from_iter(values.split(',').map(String::from));
    if values.iter().any(|value| hide_value(name, value, &mut Secrets::default()) != *value) {
        return Err(
            format!("`{name}` looks like a secret, which the figure would show\n{help}").into()
        );
    }
    if name.is_empty() || values.iter().any(|value| value.is_empty() || value.contains("..")) {
        return Err(format!("--vary {axis}: write a name, and list each value\n{help}").into());
    }
    Ok((name.into(), values))
}

fn testbed(application: &Application) -> Result<&Testbed> {
    application.testbed()?.map_err(|run| {
        let report = ApplicationReport { job: &application.job, reference: None, run: &run };
        let output =
            run.outcome.last_lines.last().map_or(String::new(), |line| format!("\n  {line}"));
        format!("{}{output}\nhelp: `run` with the same settings says more", report.headline())
            .into()
    })
}

/// Runs each seed with one crash, in the middle half of the input.
fn crash(
    testbed: &Testbed,
    seeds: &Range<u64>,
    jobs: usize,
    label: &str,
) -> Result<Vec<CheckedRun>> {
    let input = testbed.reference.run.plan.input_time(&testbed.job).as_millis() as u64;
    let run_seed = |seed| {
        let instance = seed % (testbed.job.instances * testbed.job.stages()) as u64;
        let mut fault = ProtocolFault::new(FaultKind::Crash, &format!("instance-{}", instance + 1));
        let millis = RandomStream::new(seed, &[3]).between(input / 4, input * 3 / 4);
        (fault.at, fault.duration) = (Instant::ZERO + Span::millis(millis), Span::secs(2));
        testbed.run(&testbed.plan(seed, Some(&[fault])), &|_, _, _| {})
    };
    let (status, mut runs) = (StatusLine::start(), Vec::new());
    parallel::run(&run_seed, jobs, seeds.clone(), &|_| true, |run| {
        runs.push(run);
        status.show_or_log(&format!("{label}: {} done", plural(runs.len() as u64, "run")));
        Next::Continue
    })?;
    Ok(runs)
}

fn figure(job: &ApplicationJob, setting: &str, cells: &[Cell]) -> Plot {
    let numbers: Option<Vec<f64>> = cells.iter().map(|cell| cell.value.parse().ok()).collect();
    let panel = |(index, (name, unit)): (usize, (&str, Unit))| {
        let (look, statistics) =
            (SeriesStyle::nth(index), cells.iter().map(|cell| cell.statistics(index)));
        let y = Axis::linear("", unit, statistics.clone().map(|(.., high)| high));
        let Some(numbers) = &numbers else {
            let bar = |(cell, value): (&Cell, _)| Layer::NamedBar {
                name: cell.value.clone(),
                value: Some(value),
                look,
            };
            let layers = cells.iter().zip(statistics).map(bar).collect();
            return Panel { title: name.into(), x: y.clone(), y, layers };
        };
        let mut points = Vec::from_iter(numbers.iter().copied().zip(statistics));
        points.sort_by(|(one, _), (other, _)| one.total_cmp(other));
        let band = points.iter().map(|(x, (_, low, high))| (*x, *low, *high)).collect();
        let line = points.iter().map(|(x, (mean, ..))| (*x, *mean)).collect();
        let is_log = Axis::suits_log_scale(numbers.iter().copied());
        Panel {
            title: name.into(),
            x: Axis::covering(setting, Unit::Number, is_log, numbers.iter().copied()),
            y,
            layers: vec![
                Layer::Band { points: band, look },
                Layer::Line { points: line, look, label: String::new() },
            ],
        }
    };
    let (first, last) = (&cells[0], &cells[cells.len() - 1]);
    let change = |index: usize| {
        let [from, to] =
            [first, last].map(|cell| quantity(cell.statistics(index).0, MEASURES[index].1));
        if from == to { format!("stays at {to}") } else { format!("goes from {from} to {to}") }
    };
    Plot {
        title: format!(
            "From {setting}={} to {}, the recovery time {}, and the number of redeliveries {}",
            first.value,
            last.value,
            change(0),
            change(1)
        ),
        subtitle: format!(
            "{}: the mean and the range of {}, each with a crash of one of {}",
            job.name,
            plural(first.runs.len() as u64, "seed"),
            plural(job.instances as u64, "instance")
        ),
        legend: Vec::new(),
        panels: MEASURES.into_iter().enumerate().map(panel).collect(),
        columns: 2,
        notes: vec![format!(
            "Recovery lasts until each delayed record is fetched{}.",
            sentences::shortened(job)
        )],
    }
}

/// Writes the figure, its numbers and a page into `folder`, and returns the summary.
fn report(
    job: &ApplicationJob,
    setting: &str,
    cells: &[Cell],
    folder: &Path,
    is_json: bool,
) -> Result<CommandResult> {
    let plot = figure(job, setting, cells);
    let runs = || cells.iter().flat_map(|cell| cell.runs.iter().map(move |run| (cell, run)));
    let verdict = Verdict::of(runs().map(|(_, run)| run.verdict()));
    let mut page = Page::new(verdict, verdict.name(), &plot.title);
    page.lead.paragraph(&plot.subtitle);
    let mut table = Table::default().texts(&[setting]).numbers(&MEASURES.map(|(name, _)| name));
    for cell in cells {
        let mean = |(index, (_, unit))| quantity(cell.statistics(index).0, unit);
        table.row(
            [cell.value.clone()].into_iter().chain(MEASURES.into_iter().enumerate().map(mean)),
        );
    }
    page.lead.table_apart(table.clone());
    page.lead.each("note", &plot.notes);
    let numbers = |cell: &Cell| Vec::from_iter(cell.runs.iter().map(measure));
    if cells.len() > 1 && cells.iter().all(|cell| numbers(cell) == numbers(&cells[0])) {
        let text =
            format!("`{setting}` has no effect on these runs; choose another with `sweep --vary`");
        page.lead.line("warning", text);
    }
    if let Some((cell, run)) =
        runs().find(|(_, run)| run.verdict() == verdict && verdict != Verdict::Passed)
    {
        let sentence = ApplicationReport { job, reference: None, run }.headline();
        let faults = super::case::lines(&run.outcome.plan.faults).join(", ");
        let seed = run.outcome.plan.seed;
        page.lead.line(
            verdict.name(),
            format!("{setting}={}, seed {seed}, {faults}: {sentence}", cell.value),
        );
    }
    let rows = runs().map(|(cell, run)| {
        let [recovery, redelivered, latency, commits] = measure(run);
        json!({
            "value": cell.value,
            "seed": run.outcome.plan.seed,
            "verdict": run.verdict().name(),
            "recovery-seconds": recovery,
            "redelivered": redelivered as u64,
            "commit-latency-p99-seconds": latency,
            "commits": commits as u64,
        })
    });
    let json = output::to_json(&json!({ "setting": setting, "runs": Vec::from_iter(rows) }));
    let sections =
        vec![Section::figure(svg(&plot)), Section::new("means", "Means", "").with_table(&table)];
    let html = Document::new(job.name.clone(), page.clone(), String::new(), sections).html();
    output::write(&folder.join("figure.svg"), svg(&plot).as_bytes())?;
    output::write(&folder.join("figure.png"), &png(&plot))?;
    output::write(&folder.join("figure.json"), json.as_bytes())?;
    output::write(&folder.join("index.html"), html.as_bytes())?;
    page.lead.line("figure", folder.join("index.html").display().to_string());
    Ok(CommandResult::new(if is_json { json } else { page.text(Terminal::of_stdout()) }, verdict))
}

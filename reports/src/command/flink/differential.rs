//! `diff-flink`: runs scripts on our SQL engine and on Flink, and counts how they agree.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::Value as Json;
use stormglass_flink::differential::case::{list, step_of};
use stormglass_flink::differential::comparison::{Agreement, CaseComparison};
use stormglass_flink::differential::grammar::{GRAMMAR, Grammar};
use stormglass_flink::differential::recorder::CaseRecorder;
use stormglass_flink::differential::shrink::{records, shrink};
use stormglass_flink_host::installation::FlinkInstallation;
use stormglass_format::problem::Diagnostic;
use stormglass_harness::campaign::job_count;
use stormglass_harness::help::heading;
use stormglass_harness::output::to_json;
use stormglass_runner::parallel::{self, Next};
use stormglass_topologies::Registry;

use crate::cli::values;
use crate::command::create_output_folder;
use crate::command::progress::StatusLine;
use crate::command::result::{CommandResult, Error, ExitStatus};
use crate::files;
use crate::page::{Table, Terminal};

/// Highest step of a saved case. All steps before it are run, also the empty ones.
const MAX_STEP: u64 = 10_000;

/// Arguments of `diff-flink`.
#[derive(Clone, Debug, Args)]
pub struct DiffFlinkArgs {
    /// Saved cases, in place of generated ones. Without --flink, their recorded outputs count
    #[arg(value_name = "CASE", conflicts_with_all = ["seeds", "grammar"])]
    pub cases: Vec<PathBuf>,
    /// Seeds of the scripts: N, A..B or A..=B
    #[arg(short, long, value_name = "SEEDS", default_value = "100", value_parser = values::seeds)]
    #[arg(help_heading = "Search")]
    pub seeds: Range<u64>,
    /// Add rules to the grammar of the scripts, or replace some
    #[arg(long, value_name = "FILE", help_heading = "Search")]
    pub grammar: Option<PathBuf>,
    /// Maximum number of runs to shrink one difference
    #[arg(long, value_name = "N", default_value = "80", help_heading = "Search")]
    pub shrink_runs: u64,
    /// Parallel runs, each with a JVM [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION)]
    pub jobs: Option<usize>,
    /// Save all cases in a new folder, and the shrunk ones in its folder `shrunk`
    #[arg(short, long, value_name = "DIR", help_heading = heading::OUTPUT)]
    pub out: Option<PathBuf>,
}

struct CaseResult {
    /// Absent if the host has failed.
    comparison: Option<CaseComparison>,
    has_rows: bool,
    has_crash: bool,
    text: String,
}

/// Runs the `diff-flink` command.
///
/// # Errors
/// If Flink is not found, a file is invalid, or a case cannot be saved.
pub fn diff_flink(args: &DiffFlinkArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let mut recorder = None;
    if args.cases.is_empty() || registry.flink().is_some() {
        let flink = FlinkInstallation::find(registry.flink())
            .map_err(|why| Diagnostic::new("--flink", why))?;
        let folder = std::env::current_dir().unwrap_or_default().display().to_string();
        recorder = Some(CaseRecorder { flink, folder });
    }
    let release = recorder.as_ref().map_or("as recorded", |recorder| &recorder.flink.version);
    let rules = args.grammar.as_deref().map(files::read).transpose()?.unwrap_or_default();
    let grammar = Grammar::new(&format!("{GRAMMAR}{rules}"), release);
    if let Some(folder) = &args.out {
        create_output_folder(folder)?;
        create_output_folder(&folder.join("shrunk"))?;
    }
    let run = |number: u64| -> Result<CaseResult, Error> {
        let (name, case) = match args.cases.get(number as usize) {
            Some(path) => {
                let name = path.file_stem().unwrap_or_default().display().to_string();
                (name, read_case(path, recorder.is_none())?)
            }
            None => {
                let case = grammar.draw(number).map_err(|why| Diagnostic::new("--grammar", why))?;
                (format!("seed-{number}"), case)
            }
        };
        run_case(&name, case, recorder.as_ref(), args)
    };
    let numbers = if args.cases.is_empty() { args.seeds.clone() } else { 0..args.cases.len() as _ };
    let (total, status, mut results) = (numbers.end - numbers.start, StatusLine::start(), vec![]);
    parallel::run(&run, job_count(args.jobs), numbers, &|_| true, |result: CaseResult| {
        results.push(result);
        status.show(&format!("{} of {total} scripts", results.len()));
        Next::Continue
    })?;
    let compared = Vec::from_iter(results.iter().filter_map(|result| result.comparison.as_ref()));
    let exit = match compared.iter().all(|case| case.agreement.agrees() || case.is_predicted) {
        false => ExitStatus::Broken,
        true if compared.len() < results.len() => ExitStatus::CouldNotJudge,
        true => ExitStatus::Holds,
    };
    let cases = String::from_iter(results.iter().map(|result| result.text.as_str()));
    let (outcomes, figures) = (outcomes(&compared), figures(&results, &compared));
    let text = format!("{cases}Stormglass against Flink {release}\n\n{outcomes}\n{figures}");
    Ok(CommandResult::new(text, exit))
}

fn read_case(path: &Path, needs_outputs: bool) -> Result<Json, Diagnostic> {
    let problem = |why: &str| Diagnostic::new(&path.display().to_string(), why);
    let case: Json = serde_json::from_str(&files::read(path)?)
        .map_err(|error| problem(&format!("a case must be JSON: {error}")))?;
    if !case["script"].is_string() {
        return Err(problem("a case needs a `script`").help("name a file that --out has saved"));
    }
    let steps = records(&case).into_iter().map(|(_, record)| step_of(&record));
    if let Some(step) = steps.chain(case["crash_after_step"].as_u64()).find(|at| *at > MAX_STEP) {
        let why = format!("step {step} is above the limit of {MAX_STEP}");
        return Err(problem(&why).help("number the steps without gaps"));
    }
    if needs_outputs && case["outputs"].is_null() && case["error"].is_null() {
        return Err(problem("this case has no `outputs`").help("record them with --flink DIR"));
    }
    Ok(case)
}

fn run_case(
    name: &str,
    case: Json,
    recorder: Option<&CaseRecorder>,
    args: &DiffFlinkArgs,
) -> Result<CaseResult, Error> {
    let save = |folder: &str, case: &Json| {
        let mut paths = args.out.iter().map(|out| out.join(folder).join(format!("{name}.json")));
        paths.try_for_each(|path| files::write(&path, to_json(case).as_bytes()))
    };
    let has_crash = !case["crash_after_step"].is_null();
    let recorded = recorder.map_or(Ok(case.clone()), |recorder| recorder.record(&case));
    save("", recorded.as_ref().unwrap_or(&case)).map_err(Error::unwritable)?;
    let case = match recorded {
        Ok(case) => case,
        Err(failure) => {
            let text = format!("{name}: not judged, because the host has failed: {failure}\n\n");
            return Ok(CaseResult { comparison: None, has_rows: false, has_crash, text });
        }
    };
    let comparison = CaseComparison::new(&case);
    let is_shown = comparison.is_unexplained() || Terminal::of_stdout().is_verbose();
    let mut text = if is_shown { describe(name, &case, &comparison) } else { String::new() };
    if comparison.is_unexplained()
        && let Some(recorder) = recorder.filter(|_| args.shrink_runs > 0)
        && let Ok(small) =
            recorder.record(&shrink(recorder, &case, comparison.agreement, args.shrink_runs))
    {
        save("shrunk", &small).map_err(Error::unwritable)?;
        text = describe(name, &small, &CaseComparison::new(&small));
    }
    let mut outputs = case["outputs"].as_object().into_iter().flatten();
    let has_rows = outputs.any(|(_, records)| !list(records).is_empty());
    Ok(CaseResult { comparison: Some(comparison), has_rows, has_crash, text })
}

fn describe(name: &str, case: &Json, comparison: &CaseComparison) -> String {
    let mut text = format!("{name}: {}\n", words(comparison.agreement));
    text.extend(comparison.warnings.iter().map(|name| format!("  warning: {name}\n")));
    let script = case["script"].as_str().unwrap_or_default();
    text.extend(script.lines().map(|line| format!("  {line}\n")));
    for (place, record) in records(case) {
        let [key, value] = ["key", "value"].map(|part| record[part].as_str().unwrap_or("-"));
        text += &format!("  step {}, {place}: {key} {value}\n", step_of(&record));
    }
    text.extend(case["crash_after_step"].as_u64().map(|at| format!("  crash after step {at}\n")));
    text + &comparison.difference + "\n\n"
}

fn words(agreement: Agreement) -> &'static str {
    match agreement {
        Agreement::EqualRecords => "equal record by record",
        Agreement::BothRefuse => "both refuse",
        Agreement::BothFail => "both fail",
        Agreement::EqualTable => "same final table, other records",
        Agreement::OtherTable => "another final table",
        Agreement::OnlyFlinkRefuses => "only Flink refuses",
        Agreement::OnlyWeRefuse => "only Stormglass refuses",
        Agreement::FlinkFailsFirst => "Flink fails first",
        Agreement::WeFailFirst => "Stormglass fails first",
    }
}

fn outcomes(compared: &[&CaseComparison]) -> String {
    let mut table = Table::new(&[]).texts(&["outcome"]).numbers(&["scripts", "with a warning"]);
    for agreement in BTreeSet::from_iter(compared.iter().map(|case| case.agreement)) {
        let cases = compared.iter().filter(|case| case.agreement == agreement);
        let warned = cases.clone().filter(|case| !case.warnings.is_empty()).count();
        table.row([words(agreement).to_string(), cases.count().to_string(), warned.to_string()]);
    }
    table.render(2, Terminal::of_stdout())
}

fn figures(results: &[CaseResult], compared: &[&CaseComparison]) -> String {
    let mut table = Table::new(&[]).texts(&["figure"]).numbers(&["scripts", "of", "share"]);
    let mut row = |name: &str, part: usize, whole: usize| {
        let share = format!("{:.1} %", 100.0 * part as f64 / whole.max(1) as f64);
        table.row([name.to_string(), part.to_string(), whole.to_string(), share]);
    };
    let count = |is: fn(&CaseComparison) -> bool| compared.iter().filter(|case| is(case)).count();
    let all = results.len();
    row("with rows on Flink", results.iter().filter(|result| result.has_rows).count(), all);
    row("with a crash", results.iter().filter(|result| result.has_crash).count(), all);
    row("not judged", all - compared.len(), all);
    let explained = count(|case| case.agreement.agrees() || case.is_predicted);
    row("agree, or a warning names Flink's defect", explained, all);
    let equal = count(|case| case.agreement == Agreement::EqualRecords);
    row("equal record by record, of those that run", equal, count(|case| case.agreement.has_run()));
    let silent = count(|case| case.agreement == Agreement::OtherTable && !case.is_predicted);
    row("another final table, and no warning", silent, all);
    let warned = count(|case| case.agreement.agrees() && !case.warnings.is_empty());
    row("with a warning, of those that agree", warned, count(|case| case.agreement.agrees()));
    table.render(2, Terminal::of_stdout())
}

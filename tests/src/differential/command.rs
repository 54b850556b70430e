//! `diff-flink`: runs scripts on our SQL engine and on Flink, and counts how they agree.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};
use stormglass_flink_host::installation::FlinkInstallation;
use stormglass_generators::grammar::Grammar;
use stormglass_harness::campaign::job_count;
use stormglass_harness::output::to_json;
use stormglass_harness::values;
use stormglass_runner::parallel::{self, Next};

use super::case::step_of;
use super::comparison::{Agreement, CaseComparison};
use super::recorder::CaseRecorder;
use super::scripts::{dialect, draw_case};
use super::shrink::{records, shrink};
use crate::Fallible;

/// Maximum number of runs to shrink one difference.
const SHRINK_RUNS: u64 = 80;

/// Compares the SQL engine with Flink on generated scripts.
///
/// Each difference that no warning predicts is shrunk and printed. The command fails if such a
/// difference concerns acceptance or the final table.
#[derive(clap::Args)]
pub struct DiffFlinkArgs {
    /// Saved cases to use instead of generated ones. Without --flink, their recorded outputs are
    /// used.
    #[arg(conflicts_with_all = ["seeds", "grammar"])]
    cases: Vec<PathBuf>,
    /// Folder of Flink, or `auto`.
    #[arg(long, required_unless_present = "cases")]
    flink: Option<PathBuf>,
    /// Seeds of the scripts: N or A..B.
    #[arg(long, default_value = "100", value_parser = values::seeds)]
    seeds: Range<u64>,
    /// File with rules that extend or replace those of the grammar.
    #[arg(long)]
    grammar: Option<PathBuf>,
    /// Compare only which scripts are accepted: feed no records, and shrink nothing.
    #[arg(long, conflicts_with = "cases")]
    plans: bool,
    /// Number of JVMs, by default one per core.
    #[arg(long)]
    jobs: Option<usize>,
    /// Folder for all cases. The shrunk ones are named NAME.min.json.
    #[arg(long)]
    out: Option<PathBuf>,
}

/// Runs the command `diff-flink`.
///
/// # Errors
/// If Flink cannot be started, or some script differs unexpectedly or is inconclusive.
pub fn diff_flink(args: &DiffFlinkArgs) -> Fallible<()> {
    let mut recorder = None;
    if args.flink.is_some() {
        let flink = FlinkInstallation::find(args.flink.as_deref())?;
        let folder = std::env::current_dir()?.display().to_string();
        recorder = Some(CaseRecorder { flink, folder });
    }
    let release = recorder.as_ref().map_or("as recorded", |recorder| &recorder.flink.version);
    let rules = args.grammar.as_ref().map(fs::read_to_string).transpose()?.unwrap_or_default();
    let dialect = dialect(release, &rules);
    let grammar = Grammar::with_dialect(&dialect);
    let run = |number: u64| -> Fallible<Option<CaseComparison>> {
        let (name, mut case) = match args.cases.get(number as usize) {
            Some(path) => {
                let case = read_case(path, recorder.is_none())
                    .map_err(|problem| format!("{}: {problem}", path.display()))?;
                (path.file_stem().unwrap_or_default().display().to_string(), case)
            }
            None => (format!("seed-{number}"), draw_case(&grammar, number)?),
        };
        if args.plans {
            case = json!({ "script": case["script"], "inputs": {} });
        }
        run_case(&name, case, recorder.as_ref(), args)
    };
    let numbers = if args.cases.is_empty() { args.seeds.clone() } else { 0..args.cases.len() as _ };
    let total = numbers.clone().count();
    let mut compared: Vec<CaseComparison> = Vec::new();
    parallel::run(&run, job_count(args.jobs), numbers, &|_| true, |comparison| {
        compared.extend(comparison);
        Next::Continue
    })?;
    println!("Stormglass against Flink {release}");
    for agreement in BTreeSet::from_iter(compared.iter().map(|case| case.agreement)) {
        let cases = compared.iter().filter(|case| case.agreement == agreement);
        let warned = cases.clone().filter(|case| !case.warnings.is_empty()).count();
        println!("{:6} {} ({warned} with a warning)", cases.count(), words(agreement));
    }
    let explained = compared.iter().filter(|case| case.agreement.agrees() || case.is_predicted);
    match total - explained.count() {
        0 => Ok(()),
        rest => {
            Err(format!("{rest} of {total} scripts differ unexpectedly or are inconclusive").into())
        }
    }
}

fn read_case(path: &Path, needs_outputs: bool) -> Fallible<Json> {
    let case: Json = serde_json::from_str(&fs::read_to_string(path)?)?;
    if !case["script"].is_string() {
        return Err("a case needs a `script`: name a file that --out has saved".into());
    }
    if needs_outputs && case["outputs"].is_null() && case["error"].is_null() {
        return Err("this case has no `outputs`: record them with --flink".into());
    }
    Ok(case)
}

/// Prints an unexplained difference. Returns `None` if the host has failed.
fn run_case(
    name: &str,
    mut case: Json,
    recorder: Option<&CaseRecorder>,
    args: &DiffFlinkArgs,
) -> Fallible<Option<CaseComparison>> {
    let save = |ending: &str, case: &Json| {
        let Some(folder) = &args.out else { return Ok(()) };
        fs::create_dir_all(folder)?;
        fs::write(folder.join(format!("{name}.{ending}")), to_json(case))
    };
    if let Some(recorder) = recorder {
        match recorder.record(&case) {
            Ok(recorded) => case = recorded,
            Err(failure) => {
                println!("{name}: inconclusive, because the host has failed: {failure}\n");
                save("json", &case)?;
                return Ok(None);
            }
        }
    }
    save("json", &case)?;
    let comparison = CaseComparison::new(&case);
    if !comparison.is_unexplained() {
        return Ok(Some(comparison));
    }
    if let Some(recorder) = recorder
        && !args.plans
    {
        match recorder.record(&shrink(recorder, &case, comparison.agreement, SHRINK_RUNS)) {
            Ok(small) => case = small,
            Err(failure) => println!("{name}: not shrunk, because the host has failed: {failure}"),
        }
        save("min.json", &case)?;
    }
    print!("{}", describe(name, &case, &CaseComparison::new(&case)));
    Ok(Some(comparison))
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
        Agreement::EqualRecords => "same records in each step",
        Agreement::BothRefuse => "both refuse",
        Agreement::BothFail => "both fail",
        Agreement::EqualTable => "same final table, different records",
        Agreement::OtherTable => "different final table",
        Agreement::OnlyFlinkRefuses => "only Flink refuses",
        Agreement::OnlyWeRefuse => "only Stormglass refuses",
        Agreement::FlinkFailsFirst => "Flink fails first",
        Agreement::WeFailFirst => "Stormglass fails first",
    }
}

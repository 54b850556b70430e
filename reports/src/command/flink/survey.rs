//! `import jar`: lists what a jar needs, and writes a scenario with sample records.

use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use stormglass_flink_host::graph::JobSinkKind;
use stormglass_flink_host::protocol::HostFailureKind;
use stormglass_flink_host::survey::{KEYS, Survey};
use stormglass_flink_jobs::{SurveyedJar, survey_jar};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Override;
use stormglass_harness::help::heading;
use stormglass_harness::output::Unwritable;
use stormglass_runner::verdict::Verdict;
use stormglass_topologies::Registry;

use crate::cli::script::ScriptArgs;
use crate::command::result::{CommandResult, Error};
use crate::files::hosts::Hosts;
use crate::files::{self, JobPath, PathFormat};
use crate::page::Terminal;
use crate::report::Page;
use crate::shell;
use crate::stderr::note;
use crate::text::words::plural;

/// Arguments of `import jar`.
#[derive(Clone, Debug, clap::Args)]
pub struct SurveyArgs {
    /// The jar of a Flink job, or a script whose connectors --class-path gives
    #[arg(value_name = "JAR")]
    pub scenario: String,
    /// Set a key of the scenario, e.g. topology.jar.execution=2; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::JOB)]
    pub settings: Vec<Override>,
    /// Arguments for a script or a jar.
    #[command(flatten)]
    pub script: ScriptArgs,
}

/// Runs `import jar`. For `job.jar`, writes the scenario `job.toml` and the folder `job-samples`.
///
/// # Errors
/// If the jar cannot be loaded, or an output exists or cannot be written.
pub fn survey(args: &SurveyArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let jar = &args.scenario;
    if JobPath::of(jar, &args.settings).format != PathFormat::Jar || !Path::new(jar).exists() {
        let problem = Diagnostic::new(jar, "there is no such jar");
        return Err(problem.help("a script needs this command only with real connectors").into());
    }
    let stem = Path::new(jar).file_stem().unwrap_or_default().to_string_lossy();
    let (path, folder) = (format!("{stem}.toml"), format!("{stem}-samples"));
    if let Some(taken) = [&path, &folder].into_iter().find(|name| Path::new(name).exists()) {
        return Err(Diagnostic::new(taken, "it exists already").help("move or delete it").into());
    }
    let on_step = |step: &str| note!("note: {step}");
    let surveyed = survey_jar(jar, &args.settings, &folder, registry.flink_host(), &on_step)?;
    for (file, source) in &surveyed.files {
        let values = surveyed.survey.samples.get(source).into_iter().flatten().flatten();
        std::fs::create_dir_all(&folder)
            .map_err(|error| Unwritable::new(folder.as_ref(), &error))?;
        let lines: String = values.enumerate().map(record).collect();
        files::write(file.as_ref(), lines.as_bytes())?;
    }
    files::write(path.as_ref(), surveyed.scenario.trim_start().as_bytes())?;

    let mut page = page(&surveyed, &path);
    let mut words = vec!["campaign".to_string(), path, "--allow-programs".into()];
    words.extend(shell::options("flink", registry.flink().map(Path::display)));
    page.rerun = Some(("next", shell::command(&words)));
    Ok(CommandResult::new(page.text(Terminal::of_stdout()), page.verdict))
}

/// Returns a sample record as a JSON line with key and value. Records with the same values share a
/// partition.
fn record((index, base64): (usize, &String)) -> String {
    let text = BASE64_STANDARD.decode(base64).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let value = match text.filter(|text| !text.contains(char::is_control)) {
        Some(object) if serde_json::from_str::<Value>(&object).is_ok() => object,
        Some(text) => json!(text).to_string(),
        None => format!("\"base64:{base64}\""),
    };
    format!("{{\"key\":\"{}\",\"value\":{value}}}\n", index % KEYS + 1)
}

/// Reports whether the scenario at `path` runs, and how it treats each source and sink.
fn page(surveyed: &SurveyedJar, path: &str) -> Page {
    let Survey { job, replaced, samples, rows } = &surveyed.survey;
    let mut page = match rows {
        Ok(rows) if rows.iter().any(|count| *count > 0) => {
            Page::answer(format!("{path} runs the job"))
        }
        Ok(_) => Page::answer(format!("{path} runs the job, but no sample reaches a sink")),
        Err(_) => Page::new(
            Verdict::Inconclusive,
            "inconclusive",
            format!("{path} cannot run the job yet"),
        ),
    };
    page.lead.each("found", rows.as_ref().err().map(ToString::to_string));
    for source in job.graph.chains.iter().filter_map(|chain| chain.source.as_ref()) {
        let source_files = surveyed.files.iter().filter(|(_, name)| **name == source.name);
        let files = Vec::from_iter(source_files.map(|(file, _)| file.as_str())).join(", ");
        let input = match samples.get(&source.name) {
            _ if source.topics.is_empty() => "generates its own records".into(),
            _ if files.is_empty() => format!("reads {}", source.topics.join(", ")),
            Some(Err(why)) => format!("needs your records in {files}; a guess fails with {why}"),
            Some(Ok(values)) => format!("reads {} generated records in {files}", values.len()),
            None => format!("needs your records in {files}"),
        };
        page.lead.line("source", format!("{} {input}", source.name));
    }
    for (index, sink) in job.graph.sinks.iter().enumerate() {
        let role = match sink.kind {
            JobSinkKind::Writing | JobSinkKind::Committing => "runs for real",
            JobSinkKind::Captured | JobSinkKind::Printing => "has a stub",
            _ => "writes to the simulated Kafka",
        };
        let gets =
            rows.iter().map(|counts| format!(", and gets {}", plural(counts[index] as u64, "row")));
        page.lead.line("sink", format!("{} {role}{}", sink.name, String::from_iter(gets)));
    }
    page.lead
        .each("replaced", replaced.iter().map(|(name, why)| format!("{name}: {}", why.message)));
    if replaced.values().any(|why| why.kind == HostFailureKind::Exception) {
        let advice = "if generated records cause an exception, edit them, and remove the sink from";
        page.lead.line("help", format!("{advice} `replace` in {path}"));
    }
    page
}

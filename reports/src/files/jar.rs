//! Loads a jar in place of a scenario, and says how its run differs from one on Flink.

use std::path::PathBuf;

use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_jobs::jar_jobs;
use stormglass_format::host::Hosting;
use stormglass_format::problem::Diagnostic;
pub(crate) use stormglass_format::scenario::is_jar;
use stormglass_format::scenario::{FileReader, Override, Scenario, is_script};
use stormglass_multilang::Programs;
use stormglass_sim::settings::TreeNode;
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use super::jars::has_entry;
use super::text::unreadable;
use crate::files::hosts::Hosts;
use crate::page::printable;
use crate::shell;
use crate::stderr::note;

/// Setting with which the seeds of a campaign vary faults, backend and parallelism.
pub(crate) const VARIATIONS: &str = "topology.jar.varies=true";

pub(super) const FILE_KEY: &str = "topology.jar.file";

/// Returns the setting that runs a script as a jar, if it names a connector whose jar is given.
pub(crate) fn with_real_connectors(script: &str, class_path: &[PathBuf]) -> Option<Override> {
    let text = super::read(script.as_ref()).ok().filter(|_| is_script(script))?;
    let tokens = stormglass_sql_syntax::spelling(&text);
    // A connector or format counts if the script has an option `'key' = 'name'` and the class path
    // has a matching entry.
    let is_given = |name: &&str| {
        let entries = [format!("/{name}/"), format!("{name}-")];
        let value = format!("'{name}'");
        tokens.array_windows().any(|&[key, operator, option_value]| {
            key.starts_with('\'') && [operator, option_value] == ["=", &value]
        }) && has_entry("", class_path, &[&entries[0], &entries[1]])
    };
    let names = ["jdbc", "iceberg", "paimon", "parquet", "orc"];
    names.iter().any(is_given).then(|| Override::new(FILE_KEY, script))
}

/// Returns the scenario of a jar that the user has named, and so allows to run.
pub(super) fn implied_scenario(
    file: &str,
    settings: &[Override],
    read: &FileReader<'_>,
    registry: &Registry,
) -> Result<Scenario, Diagnostic> {
    std::fs::metadata(file).map_err(|error| unreadable(file.as_ref(), &error))?;
    let registry = registry.clone().with_programs(Programs::allowed());
    let text = format!("topology.jar.file = {}\n", TreeNode::from(file));
    let scenario = Scenario::parse_job(&text, file, settings, read, &registry)?;
    print_notes(&scenario, &registry)?;
    Ok(scenario)
}

/// Adds the options that a scenario's jar needs to printed commands. A case does not record the
/// JVM's responses or the location of Flink.
pub(crate) fn complete_commands(scenario: &Scenario, registry: &Registry) {
    if scenario.topology.jar.is_some() {
        let flink = shell::options("flink", registry.flink().map(|folder| folder.display()));
        let replay = [flink.clone(), vec!["--allow-programs".to_string()]].concat();
        let source = scenario.origin.source();
        let is_only_sql =
            scenario.hosting() == Hosting::Script && scenario.topology.functions.is_empty();
        let is_named = is_script(source) || is_only_sql && !source.ends_with(".toml");
        // `run` needs no `--allow-programs` if its command line names the jar, or a script together
        // with `--flink`. `replay` always needs it.
        let is_allowed = is_jar(source) || is_named && !flink.is_empty();
        let run = if is_allowed { flink } else { replay.clone() };
        shell::set_needed_options(shell::NeededOptions { run, replay });
    }
}

pub(super) fn print_notes(scenario: &Scenario, registry: &Registry) -> Result<(), Diagnostic> {
    let mut printed = Vec::new();
    for text in
        jar_jobs(scenario, registry.flink_host())?.iter().flat_map(|job| notes(job, scenario))
    {
        if !printed.contains(&text) {
            note!("note: {}", printable(&text));
            printed.push(text);
        }
    }
    Ok(())
}

/// Returns the ways in which the simulated job differs from what the jar asks for.
fn notes(job: &LoadedJob, scenario: &Scenario) -> Vec<String> {
    let mut notes = Vec::from_iter(job.flink.warning());
    notes.extend(job.graph.notes.iter().cloned());
    if scenario.hosting() == Hosting::Script {
        return notes;
    }
    let used = scenario.checkpoint.interval;
    notes.extend(match job.graph.checkpoint_interval_ms.map(Span::millis) {
        _ if used.is_zero() => None,
        None if scenario.decides_checkpoints() => None,
        None => Some(
            "the job enables no checkpoints; without them nothing is committed, and a failure \
             loses all progress (--set checkpoint.interval=0s)"
                .into(),
        ),
        Some(declared) if declared != used => Some(format!(
            "checkpoints are taken every {used}, \
            not {declared}"
        )),
        Some(_) => None,
    });
    if !job.graph.restart_options.is_empty() && scenario.restart_strategy.is_none() {
        notes.push("the job always restarts; its own strategy applies with --flink-config".into());
    }
    let sources = job.graph.chains.iter().filter_map(|chain| chain.source.as_ref());
    notes.extend(sources.filter(|source| source.is_truncated).map(|source| {
        let (name, records) = (&source.name, source.recorded.len());
        format!(
            "`{name}` is truncated after {records} records; see --set topology.jar.max-records=N"
        )
    }));
    notes
}

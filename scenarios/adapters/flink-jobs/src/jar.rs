//! Loads the jar of a Flink job, and builds its topology. `implied` derives scenario keys from its
//! graph. A SQL script that runs on Flink is handled as such a job too.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_flink_host::chain::{HostedOptions, add_job};
use stormglass_flink_host::graph::{JobGraph, JobSource, JobSpec, ScriptSpec};
use stormglass_flink_host::installation::FlinkInstallation;
use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_host::protocol::{HostFailure, HostFailureKind};
use stormglass_flink_host::stubs::HostedStub;
use stormglass_format::host::{ALL_CHAINS, Hosting};
use stormglass_format::problem::{Diagnostic, InvalidValue, invalid};
use stormglass_format::scenario::{
    InputSource, OperationSpec, Scenario, SourceText, flink_version, folder_of,
};
use stormglass_format::secrets::with_inherited;
use stormglass_sql_plan::Script;

use crate::FlinkHost;
use crate::script::topology::on_flink;
use crate::settings::{JarBackend, JarSettings};

pub(crate) mod implied;
mod stub;
pub(crate) mod survey;
#[cfg(test)]
mod tests;

/// Parallelism of a script that sets none, as on the built-in engine.
const SCRIPT_PARALLELISM: &str = "2";

/// A Kafka topic that a job reads, or another source whose elements were recorded when the job was
/// loaded.
struct JobTopic<'a> {
    name: &'a str,
    source: &'a JobSource,
}

impl JobTopic<'_> {
    fn key(&self) -> String {
        JarSettings::topic_key(self.name)
    }

    fn is_recorded(&self) -> bool {
        self.source.topics.is_empty()
    }

    /// Returns its name in a scenario.
    fn name_in(&self, scenario: &Scenario) -> String {
        if scenario.topics.contains_key(&self.key()) { self.key() } else { "input".to_string() }
    }

    /// Returns the path of its settings in a scenario.
    fn path_in(&self, scenario: &Scenario) -> String {
        match scenario.topics.contains_key(&self.key()) {
            true => format!("topics.{}", self.key()),
            false => "input".to_string(),
        }
    }
}

fn topics_of(graph: &JobGraph) -> Vec<JobTopic<'_>> {
    let mut topics = Vec::new();
    for source in graph.chains.iter().filter_map(|chain| chain.source.as_ref()) {
        let own_name = source.topics.is_empty().then_some(&source.name);
        topics.extend(source.topics.iter().chain(own_name).map(|name| JobTopic { name, source }));
    }
    topics
}

/// Runs the `main` of a jar with these settings, once per process.
fn load(
    jar: &JarSettings,
    file: &str,
    origin: &SourceText,
    host: &FlinkHost,
) -> Result<Arc<LoadedJob>, Diagnostic> {
    if !host.is_allowed {
        return Err(refusal(jar, file, origin));
    }
    let written = jar.flink.as_ref().map(|flink| folder_of(origin.source()).join(flink));
    let flink = FlinkInstallation::find(host.folder.as_deref().or(written.as_deref()))
        .map_err(|why| Diagnostic::new(file, why))?;
    check_release(origin, &flink)?;
    LoadedJob::load(flink, spec(jar, file, origin)?, jar.timeout)
        .map_err(|failure| load_failure(file, origin, failure))
}

/// Loads the job, and the one to which it is upgraded.
fn load_all(
    jar: &JarSettings,
    operations: &[OperationSpec],
    origin: &SourceText,
    host: &FlinkHost,
) -> Result<Vec<Arc<LoadedJob>>, Diagnostic> {
    let upgrades = operations.iter().filter_map(|spec| spec.operation.new_jar());
    let files = [jar.file.as_str()].into_iter().chain(upgrades);
    files.map(|file| load(jar, file, origin, host)).collect()
}

/// Returns the error for a job that needs `--allow-programs`, listing what it would run and access.
fn refusal(jar: &JarSettings, file: &str, origin: &SourceText) -> Diagnostic {
    let kind = origin.hosted_script().map_or("jar", |_| "script, which runs on Flink");
    let mut help = format!("add --allow-programs if you trust this {kind}:\n{file}");
    for (label, words) in [
        ("class", jar.class.as_slice()),
        ("arguments", jar.arguments.as_slice()),
        ("class path", jar.class_path.as_slice()),
        ("database", jar.database.as_slice()),
        ("HTTP stubs", jar.http.as_slice()),
        ("Flink", jar.flink.as_slice()),
        ("access to", jar.allow_access.as_slice()),
    ] {
        if !words.is_empty() {
            help += &format!("\n{label}: {}", words.join(" "));
        }
    }
    Diagnostic::new(origin.source(), "this job would start programs").help(help)
}

/// Returns the description from which the host JVM loads the job. Paths are made absolute.
fn spec(jar: &JarSettings, file: &str, origin: &SourceText) -> Result<JobSpec, Diagnostic> {
    let absolute = |name: &str| {
        let path = folder_of(origin.source()).join(name);
        std::path::absolute(&path).unwrap_or(path).display().to_string()
    };
    let place = |place: &String| match JarSettings::is_address(place) {
        true => place.clone(),
        false => absolute(place),
    };
    let script = origin.hosted_script().map(|text| ScriptSpec { text: text.into(), sink: None });
    let mut options = BTreeMap::new();
    if script.is_some() {
        options.insert("parallelism.default".to_string(), SCRIPT_PARALLELISM.to_string());
        options.extend(origin.flink_options());
    }
    options.extend(jar.options.clone());
    let jars = script
        .is_none()
        .then_some(file)
        .into_iter()
        .chain(jar.class_path.iter().map(String::as_str));
    let mut stubs = Vec::new();
    for (address, answers) in jar.stubs() {
        let stub = HostedStub::read(address, answers.map(absolute).as_deref().map(Path::new));
        stubs.push(stub.map_err(|problem| Diagnostic::new("", problem))?);
    }
    Ok(JobSpec {
        script,
        class_path: jars.map(absolute).collect(),
        class: jar.class.clone(),
        arguments: jar.arguments.clone(),
        execution: jar.execution,
        folder: absolute("."),
        options,
        secrets: with_inherited(origin.secrets()),
        max_records: jar.max_records,
        replaced: jar.replace.clone(),
        database: jar.database.as_deref().map(absolute),
        allowed: jar.allow_access.iter().map(place).collect(),
        stubs,
        idempotency_key: jar.idempotency_key.clone(),
        is_watched: false,
    })
}

/// Returns the known release whose rules are nearest to those of an installation.
pub fn release_of(flink: &FlinkInstallation) -> &'static str {
    if flink.version.starts_with("1.") { "1.20" } else { "2.3" }
}

/// Checks that the installation matches `topology.flink-version`, if that is set.
fn check_release(origin: &SourceText, flink: &FlinkInstallation) -> Result<(), Diagnostic> {
    let key = "topology.flink-version";
    match origin.document().and_then(|tree| tree.find(key)?.as_text()) {
        Some(asked) if flink_version(asked) != flink_version(release_of(flink)) => {
            let (home, version) = (flink.home.display(), &flink.version);
            let message = format!("the job is for Flink {asked}, but {home} has Flink {version}");
            let help = format!("name Flink {asked} with --flink DIR, or leave the release out");
            Err(origin.error_at_value(key, message).help(help))
        }
        _ => Ok(()),
    }
}

/// Converts a failure to load the job into a diagnostic, which points at the script's line if Flink
/// refused a statement.
fn load_failure(file: &str, origin: &SourceText, failure: HostFailure) -> Diagnostic {
    if let (HostFailureKind::Refused(refusal), Some(text)) = (failure.kind, origin.hosted_script())
    {
        let mut lines = text.split_inclusive('\n');
        let start: usize = lines.by_ref().take(refusal.line.saturating_sub(1)).map(str::len).sum();
        let line = start..start + lines.next().map_or(0, |line| line.trim_end().len());
        let (verb, help) = match refusal.is_internal {
            true => {
                ("fails on", "this is a defect of Flink's planner: write the query another way")
            }
            false => ("refuses", ""),
        };
        let message = format!("Flink {verb} this statement: {}", failure.message);
        return Diagnostic::new(file, message).help(help).in_script(text, line);
    }
    let operator = failure.operator.map(|operator| format!("{operator}: ")).unwrap_or_default();
    let is_inconclusive =
        matches!(failure.kind, HostFailureKind::Forbidden | HostFailureKind::Lost);
    Diagnostic { is_inconclusive, ..Diagnostic::new(file, operator + &failure.message) }
}

/// Returns the script as Flink has planned it, if it runs there.
///
/// # Errors
/// As [`jar_jobs`].
pub fn load_script(
    scenario: &Scenario,
    host: &FlinkHost,
) -> Result<Option<Arc<LoadedJob>>, Diagnostic> {
    if scenario.hosting() != Hosting::Script {
        return Ok(None);
    }
    Ok(jar_jobs(scenario, host)?.pop())
}

/// Returns the job of `topology.jar`, if any, and the one to which it is upgraded.
///
/// # Errors
/// If programs are refused, or a jar cannot be loaded.
pub fn jar_jobs(scenario: &Scenario, host: &FlinkHost) -> Result<Vec<Arc<LoadedJob>>, Diagnostic> {
    match &scenario.topology.jar {
        Some(_) => {
            load_all(&JarSettings::of(scenario)?, &scenario.operations, &scenario.origin, host)
        }
        None => Ok(Vec::new()),
    }
}

/// Returns the recorded elements of the source whose settings are at `path`. Every offset must
/// exist in both jobs of an upgrade, so the shorter list is used.
///
/// # Errors
/// As [`jar_jobs`].
pub(crate) fn recorded_elements(
    scenario: &Scenario,
    path: &str,
    host: &FlinkHost,
) -> Result<Vec<String>, Diagnostic> {
    let jobs = jar_jobs(scenario, host)?;
    let topics = jobs.iter().flat_map(|job| topics_of(&job.graph));
    let at_path = topics.filter(|topic| topic.path_in(scenario) == path);
    let shortest = at_path.min_by_key(|topic| topic.source.recorded.len());
    Ok(shortest.map(|topic| topic.source.recorded.clone()).unwrap_or_default())
}

pub(crate) fn jar_topology(
    scenario: &Scenario,
    host: &FlinkHost,
    loaded: Option<&Script>,
) -> Result<TopologyBuilder, Diagnostic> {
    let jar = &JarSettings::of(scenario)?;
    let job = load(jar, &jar.file, &scenario.origin, host)?;
    let locate = |wrong| scenario.origin.locate_invalid(wrong);
    check_parallelism(scenario, &job.graph).map_err(locate)?;
    let options = HostedOptions {
        uses_rocksdb: jar.backend == JarBackend::Rocksdb,
        fences_zombies: !jar.zombies,
        buffer_timeout: jar.buffer_timeout,
        restore_delay: jar.restore_delay,
        failed_call: jar.failed_call,
        clock_epoch: scenario.origin.script().map(|_| scenario.clock_epoch().as_millis()),
        ..HostedOptions::default()
    };
    let mut builder = if let Some(parsed) = scenario.origin.script() {
        scenario.script_topology(parsed, loaded, &|planned| on_flink(&planned, &job, &options))?
    } else {
        let topics = bind_topics(scenario, &job.graph).map_err(locate)?;
        let mut builder = TopologyBuilder::new(&scenario.topology.name);
        add_job(&mut builder, &job, &HostedOptions { topics, ..options });
        builder
    };
    if let Some(&tasks) = scenario.topology.parallelism.get(ALL_CHAINS) {
        for chain in job.graph.chains.iter().filter(|chain| chain.is_rescalable) {
            builder.set_parallelism(&chain.name, tasks.min(chain.max_parallelism));
        }
    }
    Ok(builder)
}

fn check_parallelism(scenario: &Scenario, graph: &JobGraph) -> Result<(), InvalidValue> {
    for chain in &graph.chains {
        let (name, maximum) = (&chain.name, chain.max_parallelism);
        if let Some(tasks) =
            scenario.topology.parallelism.get(name).filter(|tasks| **tasks > maximum)
        {
            let message = format!("{tasks} tasks exceed the maximum parallelism of `{name}`");
            let help = format!("write at most {maximum}");
            return invalid(format!("topology.parallelism.{name}"), message, help);
        }
    }
    Ok(())
}

/// Returns the scenario's topic for each topic of the job.
fn bind_topics(
    scenario: &Scenario,
    graph: &JobGraph,
) -> Result<BTreeMap<String, String>, InvalidValue> {
    let mut bound = BTreeMap::<String, String>::new();
    for topic in topics_of(graph) {
        let (name, scenario_topic) = (topic.name, topic.name_in(scenario));
        if let Some((other, _)) =
            bound.iter().find(|(other, to)| **to == scenario_topic && *other != name)
        {
            let message = format!("the scenario has one topic for both `{other}` and `{name}`");
            return invalid("topics", message, "if the sources have changed, save a new case");
        }
        let settings = scenario.topics.get(&scenario_topic).unwrap_or(&scenario.input);
        let has_rows = matches!(settings.source, InputSource::Rows { .. });
        if topic.is_recorded() && !has_rows {
            let message = format!("the source `{name}` makes its own records");
            let help = format!("add `--replace {name}` to give it others");
            return invalid(topic.path_in(scenario), message, help);
        }
        if has_rows && !topic.is_recorded() {
            let message = format!("no rows are generated for the topic `{name}`");
            return invalid(topic.path_in(scenario), message, format!("add --input {name}=FILE"));
        }
        bound.insert(name.to_string(), scenario_topic);
    }
    Ok(bound)
}

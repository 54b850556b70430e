//! Arguments for SQL scripts, Flux files and Flink's configuration. Each is a short form of a
//! setting.
//!
//! A *setting* is a key of the scenario. The functions here turn the arguments into `Override`s, as
//! `--set` does, and decide whether the job may start external programs.

use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_flink_host::installation::FlinkInstallation;
use stormglass_flink_jobs::release_of;
use stormglass_flink_rules::HazardKind;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Operation, Override, flink_version};
use stormglass_harness::command::options::Options;
use stormglass_harness::exit::CommandError;
use stormglass_harness::help::heading;
use stormglass_inputs::rows::NO_ROWS;
use stormglass_multilang::Programs;
use stormglass_runner::rule::is_query;
use stormglass_sim::settings::{SettingsTree, SettingsValue, suggest};
use stormglass_sql_plan::FlinkVersion;
use stormglass_topologies::Registry;

use super::jar::JarArgs;
use super::project::ProjectArgs;
use crate::files::hosts::Hosts;
use crate::files::settings::{fact_setting, function_settings, input_setting, topic_setting};
use crate::files::{self, JobPath, PathFormat};

/// Arguments of all commands that take a script.
#[derive(Clone, Debug, Default, Args)]
pub struct ScriptArgs {
    /// Read a table from a sample; may be repeated
    ///
    /// FILE has JSON, CSV or TSV with a header, Avro, Parquet, Protobuf, or the output of kcat -J
    /// or of Kafka's console consumer. Tables without a file get generated rows. In a Flux file,
    /// TABLE is a Kafka spout. For a jar or a command it is a topic, and each line of any other
    /// file is a value.
    #[arg(long = "input", value_name = "TABLE=FILE", value_parser = input)]
    #[arg(help_heading = heading::JOB)]
    pub inputs: Vec<(String, PathBuf)>,
    /// Expect a sink's final rows: a file, `none` or a SELECT; may be repeated
    ///
    /// The file has JSON lines. The query computes the rows from the input.
    #[arg(long = "expect", value_name = "SINK=FILE", value_parser = input)]
    #[arg(help_heading = heading::VERDICT)]
    pub expected: Vec<(String, PathBuf)>,
    /// State a rule that must hold after each commit; may be repeated
    ///
    /// SQL is a query over the visible rows of the sinks, and over the input. Its first column must
    /// never be false: 'SELECT SUM(delta) = 0 FROM entries'. 'NAME: ' before it names the rule.
    #[arg(long, value_name = "SQL", help_heading = heading::VERDICT)]
    pub always: Vec<String>,
    /// State what holds for all records of a table; may be repeated
    ///
    /// Write 'TABLE: never deleted', 'TABLE: at most 20s late' or 'TABLE: equal id are equal rows'
    /// (rows with the same id are identical; list any columns). A fact that a sample contradicts is
    /// an error.
    #[arg(long = "fact", value_name = "FACT")]
    #[arg(help_heading = heading::JOB, hide_short_help = true)]
    pub facts: Vec<String>,
    /// Flink release to simulate; any 1.x behaves like 1.20, and any 2.x like 2.3
    #[arg(long, value_name = "RELEASE", value_parser = release)]
    #[arg(help_heading = heading::JOB, hide_short_help = true)]
    pub flink_version: Option<String>,
    /// Take checkpoints, restarts, heartbeats and state from Flink's config.yaml or
    /// flink-conf.yaml, or from the folder that has it
    #[arg(long, value_name = "FILE")]
    #[arg(help_heading = heading::JOB, hide_short_help = true)]
    pub flink_config: Option<PathBuf>,
    /// Accept a hazard, e.g. ttl, or ttl:SINK in one sink; may be repeated
    ///
    /// To tolerate some lost, altered or repeated rows, write the cause, optionally where, and a
    /// limit, e.g. late-rows=3 or parse-errors:orders=1%. NAME can also be an input that is not
    /// simulated, a warning that is no advice, or unaudited:SINK for a sink whose rows cannot be
    /// verified. The name of a known Flink defect accepts it; flink-defects accepts all of them.
    #[arg(long = "allow", value_name = "NAME", value_delimiter = ',')]
    #[arg(help_heading = heading::VERDICT)]
    pub allowed: Vec<String>,
    /// With `auto`, audit only a sample of the keys above 100,000 records, which is faster
    #[arg(long, value_name = "KEYS", value_parser = ["auto", "all"])]
    #[arg(help_heading = heading::VERDICT, hide_short_help = true)]
    pub audit: Option<String>,
    /// Take user-defined functions from a Python file; may be repeated
    #[arg(long, value_name = "FILE", help_heading = heading::JOB, hide_short_help = true)]
    pub functions: Vec<PathBuf>,
    /// Arguments for a SQL project.
    #[command(flatten)]
    pub project: ProjectArgs,
    /// Fill the placeholders of a Flux file from this properties file
    #[arg(long, value_name = "FILE", help_heading = heading::FLUX, hide_short_help = true)]
    pub filter: Option<PathBuf>,
    /// Fill the placeholders ${ENV-NAME} of a Flux file from the environment
    #[arg(long, help_heading = heading::FLUX, hide_short_help = true)]
    pub env_filter: bool,
    /// Arguments for a jar.
    #[command(flatten)]
    pub jar: JarArgs,
}

/// Parses `TABLE=FILE`.
pub(crate) fn input(text: &str) -> Result<(String, PathBuf), String> {
    let pair = text.split_once('=').filter(|(table, file)| !table.is_empty() && !file.is_empty());
    let (table, file) = pair.ok_or("write the table and its file: orders=orders.jsonl")?;
    Ok((table.to_string(), file.into()))
}

fn release(text: &str) -> Result<String, String> {
    flink_version(text).map(|_| text.to_string())
}

/// Validates the name of a hazard, and suggests a similar name if it is unknown.
pub(crate) fn hazard(text: &str) -> Result<String, String> {
    let names = HazardKind::ALL.iter().map(|kind| kind.name()).chain([Operation::UPGRADE_HAZARD]);
    match names.clone().any(|name| name == text) {
        true => Ok(text.to_string()),
        false => Err(suggest(text, names, "hazards")),
    }
}

/// Returns the registry configured by `--allow-programs` and `--flink`.
pub(crate) fn configured(registry: &Registry, options: &Options) -> Registry {
    let mut registry = registry.clone().with_hosts();
    if options.is_given("allow_programs") {
        registry = registry.with_programs(Programs::allowed());
    }
    match options.value("flink") {
        Some(folder) => registry.with_flink(folder),
        None => registry,
    }
}

impl ScriptArgs {
    /// Reads the arguments of a command that has them.
    pub(crate) fn of(options: &Options) -> ScriptArgs {
        let mut args: ScriptArgs = options.parsed().expect("the command takes a job");
        args.project.scripts = options.values("more");
        args
    }

    /// Returns the settings that affect how the path `name` is classified and read.
    pub(crate) fn implied_settings(&self, name: &str, is_on_flink: bool) -> Vec<Override> {
        let mut settings = self.project.settings();
        if is_on_flink {
            settings.extend(files::jar::with_real_connectors(name, &self.jar.class_path));
        }
        settings
    }

    /// Whether the command line itself names the programs of a job, which is consent to start them.
    ///
    /// # Errors
    /// If a project file has added to such a command line, and the user does not trust it.
    pub(crate) fn allows_programs(
        &self,
        path: &JobPath,
        settings: &[Override],
        options: &Options,
    ) -> Result<bool, CommandError> {
        let adds_programs = !self.functions.is_empty()
            || settings.iter().any(|setting| setting.starts_with("topology.functions"))
            || options.is_given("flink");
        let is_program =
            matches!(path.format, PathFormat::Flux { is_named: true } | PathFormat::Jar);
        if let Some(file) = options.file.as_ref()
            && (adds_programs || is_program)
        {
            let programs = format!("the code of `{}`", path.name);
            options.ask_consent(&file.display().to_string(), &programs)?;
        }
        // A script names no program itself, so only the command line and its files can.
        Ok(is_program || adds_programs && path.is_only_sql)
    }

    /// Appends all settings that the arguments stand for, which the `paths` share, and allows the
    /// programs that the command line names.
    pub(crate) fn resolve(
        &self,
        paths: &[JobPath],
        settings: &mut Vec<Override>,
        registry: &mut Registry,
        options: &Options,
    ) -> Result<(), CommandError> {
        let mut is_allowed = true;
        for path in paths {
            is_allowed &= self.allows_programs(path, settings, options)?;
        }
        if is_allowed {
            *registry = registry.clone().with_programs(Programs::allowed());
        }
        let is_alone_on_flink = paths.len() == 1 && options.is_given("flink");
        settings.extend(self.implied_settings(&paths[0].name, is_alone_on_flink));
        Ok(self.add_settings(paths.first(), settings, registry)?)
    }

    /// As [`Self::add_settings`], for a name that is not classified yet.
    pub(crate) fn add_named(
        &self,
        name: &str,
        settings: &mut Vec<Override>,
        registry: &Registry,
    ) -> Result<JobPath, Diagnostic> {
        settings.extend(self.project.settings());
        let path = JobPath::of(name, settings);
        self.add_settings(Some(&path), settings, registry).map(|()| path)
    }

    /// Appends the settings that the arguments stand for, besides those of the project. Files are
    /// given relative to the working directory, and become relative to the folder of the `job`.
    pub(crate) fn add_settings(
        &self,
        job: Option<&JobPath>,
        settings: &mut Vec<Override>,
        registry: &Registry,
    ) -> Result<(), Diagnostic> {
        let (scenario, kind) = (job.map(|path| &path.name), job.map(|path| path.format));
        let has_script = job.is_some_and(|path| path.has_script);
        let runs_on_flink = registry.flink().is_some() && has_script;
        let mut version = self.version();
        if runs_on_flink {
            version = FlinkInstallation::find(registry.flink())
                .and_then(|flink| flink_version(release_of(&flink)))
                .map_err(|why| Diagnostic::new("--flink", why))?;
        }
        // With a configuration but no script, the release only says how to read the configuration.
        let mut sets_version = true;
        let is_folder = kind == Some(PathFormat::Project)
            && scenario.is_some_and(|name| Path::new(name).is_dir());
        if let Some(path) = self.flink_config.as_ref().filter(|path| is_folder && path.is_file()) {
            // The named file replaces the configuration files in the project's folder.
            let path = path.display().to_string();
            settings.push(Override::new("project.config", path).with_origin("--flink-config"));
        } else if let Some(path) = &self.flink_config {
            let script = scenario.filter(|_| has_script);
            sets_version = script.is_some();
            // Returns what the script itself sets, when it is read with the `configured` settings.
            let sets = |configured: &[Override]| {
                let combined = [configured, &settings[..]].concat();
                script.and_then(|name| files::script_sets(name, &combined)).unwrap_or_default()
            };
            let configured =
                files::flink_config::settings(path, version, script.map(|_| &sets as _))?;
            // `--set` takes precedence.
            settings.splice(0..0, configured);
        }
        let has_jar = job.is_some_and(|job| job.has_jar);
        if !has_jar {
            self.jar.refuse(runs_on_flink)?;
        }
        let mut add =
            |argument: &str, setting: Override| settings.push(setting.with_origin(argument));
        let source = scenario.map(|name| files::project::source_name(Path::new(""), name));
        let folder = source.as_deref().map_or(Path::new(""), files::folder_of);
        let relative = |file: &PathBuf| {
            let path = match file.strip_prefix(folder) {
                Ok(inside) => inside.to_path_buf(),
                Err(_) => std::path::absolute(file).unwrap_or_else(|_| file.clone()),
            };
            path.display().to_string()
        };
        if runs_on_flink {
            add("--flink", files::script::ON_FLINK.into());
        }
        for file in &self.functions {
            for setting in function_settings(file, &relative(file))? {
                add("--functions", setting);
            }
        }
        if (self.filter.is_some() || self.env_filter)
            && !matches!(kind, Some(PathFormat::Flux { .. }))
        {
            return Err(Diagnostic::new("", "--filter and --env-filter need a Flux file")
                .help("name a .yaml file"));
        }
        if let Some(file) = &self.filter {
            add("--filter", Override::new(files::flux::FILTER, file.display().to_string()));
        }
        if self.env_filter {
            add("--env-filter", Override::new(files::flux::ENV_FILTER, true));
        }
        for (table, file) in &self.inputs {
            if self.inputs.iter().any(|(name, other)| name == table && other != file) {
                let problem = Diagnostic::new("--input", format!("`{table}` has two files"));
                return Err(problem.help("put its records into one file"));
            }
            let setting = match has_jar {
                true => topic_setting(table, &relative(file)),
                false => input_setting(table, file, &relative(file)),
            };
            add(&format!("--input {table}={}", file.display()), setting);
        }
        for (sink, file) in &self.expected {
            if self.expected.iter().any(|(name, other)| name == sink && other != file) {
                let problem = Diagnostic::new("--expect", format!("`{sink}` is expected twice"));
                return Err(problem.help("keep one file or query for each sink"));
            }
            let text = file.display().to_string();
            let argument = format!("--expect {sink}={text}");
            let rows = if text == NO_ROWS || is_query(&text) { text } else { relative(file) };
            add(&argument, Override::at(&["expected-rows", sink], rows));
        }
        if !self.always.is_empty() {
            add("--always", Override::new("always", self.always.write()));
        }
        if let Some(release) = self.flink_version.as_deref()
            && sets_version
        {
            add("--flink-version", Override::new("topology.flink-version", release));
        }
        if let Some(scope) = self.audit.as_deref() {
            add("--audit", Override::new("audit", scope));
        }
        if !self.allowed.is_empty() {
            let names = self.allowed.iter().map(|name| name.as_str().into()).collect();
            add("--allow", Override::new("allow-hazards", SettingsTree::List(names)));
        }
        settings.extend(self.facts.iter().map(|fact| fact_setting(fact, "--fact")));
        settings.extend(self.jar.settings(&relative));
        Ok(())
    }

    pub(crate) fn version(&self) -> FlinkVersion {
        self.flink_version.as_deref().and_then(|name| flink_version(name).ok()).unwrap_or_default()
    }
}

//! Loads the old and the new project, and the records that both read.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use stormglass_flink::upgrade::{GivenRecords, UpgradeInput};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario, ScenarioScript};
use stormglass_multilang::Programs;
use stormglass_scenarios::run::Setup;
use stormglass_sim::settings::suggest;
use stormglass_topologies::Registry;

use crate::cli::script::ScriptArgs;
use crate::command::flink::check::user_data::records_of;
use crate::files::Files;
use crate::files::hosts::Hosts;
use crate::files::project::Project;

pub(crate) const DEFAULT_RECORDS: u32 = 200;

/// The old or the new version of a SQL project, loaded and ready to run.
pub(crate) struct ProjectVersion {
    pub(crate) project: Project,
    pub(crate) scenario: Scenario,
    pub(crate) files: Files,
    /// A registry that allows programs. That is safe, because loading has already refused those
    /// that need the user's consent.
    pub(crate) registry: Registry,
}

impl ProjectVersion {
    /// Loads a project below `root`, with the files of `--input` for the tables that it reads.
    /// `command_settings` are the settings that the command itself adds.
    pub(crate) fn load(
        root: &Path,
        name: &str,
        args: &ScriptArgs,
        mut command_settings: Vec<Override>,
        registry: &Registry,
    ) -> Result<ProjectVersion, Diagnostic> {
        // Each version has its own configuration and functions.
        let mut args = args.clone();
        let config = args.flink_config.take().map(|path| ("project.config", path));
        let functions = args.functions.drain(..).map(|path| ("project.functions", path));
        command_settings.extend(
            functions
                .chain(config)
                .map(|(key, path)| Override::new(key, path.display().to_string())),
        );
        let settings_for = |inputs| {
            let mut combined = command_settings.clone();
            ScriptArgs { inputs, ..args.clone() }.add_named(name, &mut combined, registry)?;
            Ok::<_, Diagnostic>(combined)
        };
        // Load once without `--input` to learn which tables this version reads, and again below
        // with the files of those tables.
        let settings = settings_for(Vec::new())?;
        let project = Project::open_with(root, name, &settings, |_| true)?;
        if project.script.text.is_empty() || project.has_jar() {
            let help = "name a SQL project; two jars need --savepoint-only";
            return Err(Diagnostic::new(name, "this is not a script").help(help));
        }
        let (mut scenario, mut files) = project.load(&settings, registry)?;
        let parsed = scenario.origin.script().expect("a project of SQL has a script");
        let mut inputs = args.inputs.clone();
        inputs.retain(|(table, _)| parsed.topic_of(table).is_some());
        if root != Path::new("") {
            for (_, path) in inputs.iter_mut() {
                *path = std::path::absolute(&*path).unwrap_or_else(|_| path.clone());
            }
        }
        let mut complete = settings_for(inputs)?;
        if registry.flink().is_some() {
            // The ids of operators depend on their chains, so the job keeps its cluster's default.
            let key = "parallelism.default";
            let value = scenario.topology.flink_options.get(key).map_or("1", String::as_str);
            complete.push(Override::at(&["topology", "jar", "options", key], value));
        }
        if complete != settings {
            (scenario, files) = project.load(&complete, registry)?;
        }
        let registry = registry.clone().with_programs(Programs::allowed());
        let scenario = scenario.prepared(&registry, 0)?;
        Ok(ProjectVersion { project, scenario, files, registry })
    }

    pub(crate) fn parsed(&self) -> &ScenarioScript {
        self.scenario.origin.script().expect("`load` has checked it")
    }

    /// Returns the script as the user wrote it, even if a stub was planned in its place.
    pub(crate) fn text(&self) -> &str {
        self.scenario.origin.hosted_script().unwrap_or(self.parsed().text())
    }

    pub(crate) fn has_samples(&self) -> bool {
        self.scenario.script_topics().iter().any(|(_, topic)| topic.source.file().is_some())
    }

    /// Reads the samples as `run` does, and returns their records by the storage of their table,
    /// such as `kafka:orders`.
    pub(crate) fn samples(&self, seed: u64) -> Result<BTreeMap<String, GivenRecords>, Diagnostic> {
        if !self.has_samples() {
            return Ok(BTreeMap::new());
        }
        let scenario = Arc::new(self.scenario.clone());
        let setup = Setup::new(&scenario, &self.registry, &|name| self.files.load(name), seed)?;
        let topics = scenario.script_topics().into_iter();
        let given = topics.filter(|(_, topic)| topic.source.file().is_some()).map(|(table, _)| {
            let records =
                records_of(&setup, &table.name).into_iter().map(|record| record.1).collect();
            (table.place.clone(), GivenRecords { records, epoch: setup.scenario.pace.epoch })
        });
        Ok(given.collect())
    }
}

/// Returns the input of both versions. Each table uses the new version's sample, or else the old
/// one's, or else generated rows.
pub(crate) fn shared_input(
    versions @ [old, new]: [&ProjectVersion; 2],
    seed: u64,
    records: u32,
) -> Result<UpgradeInput, Diagnostic> {
    let mut given = old.samples(seed)?;
    given.extend(new.samples(seed)?);
    let scripts = versions.map(|version| version.parsed().script());
    UpgradeInput::generate(scripts, &given, &new.scenario.topology.facts, seed, records as usize)
        .map_err(|error| Diagnostic::new(&new.parsed().file, error.message).help(error.help))
}

/// Refuses a table of `--input` that neither version reads.
pub(crate) fn check_inputs(
    versions: [&ProjectVersion; 2],
    args: &ScriptArgs,
) -> Result<(), Diagnostic> {
    let scripts = versions.map(ProjectVersion::parsed);
    let is_read = |table: &str| scripts.iter().any(|parsed| parsed.topic_of(table).is_some());
    let Some((name, _)) = args.inputs.iter().find(|(name, _)| !is_read(name)) else {
        return Ok(());
    };
    let tables = scripts.iter().flat_map(|parsed| parsed.script().sources());
    let names = BTreeSet::from_iter(tables.map(|table| table.name.as_str()));
    let help = suggest(name, names.iter().copied(), "tables");
    Err(Diagnostic::new("--input", format!("no script reads `{name}`")).help(help))
}

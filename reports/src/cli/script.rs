//! Arguments for SQL scripts and for Flink's configuration. Each is a short form of a setting.

use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Operation, flink_version};
use stormglass_sim::settings::{TreeKey, TreeNode, suggest};
use stormglass_sql::{FlinkVersion, HazardKind};

use crate::files;

/// Arguments of all commands that take a script.
#[derive(Clone, Debug, Default, Args)]
pub struct ScriptArgs {
    /// Read a table of the script from a file of JSON lines, or a .csv file with a header, in
    /// place of generated rows; may be repeated
    #[arg(long = "input", value_name = "TABLE=FILE", value_parser = input)]
    pub inputs: Vec<(String, PathBuf)>,
    /// Refuse the scripts that this release of Flink refuses: 1.20 or 2.3
    #[arg(long, value_name = "RELEASE", value_parser = release)]
    pub flink_version: Option<String>,
    /// Take checkpoints, restarts, heartbeats and state from Flink's config.yaml or
    /// flink-conf.yaml, or from the folder that has it
    #[arg(long, value_name = "FILE")]
    pub flink_config: Option<PathBuf>,
    /// Accept a hazard of the script, such as ttl; may be repeated
    #[arg(long = "allow", value_name = "HAZARD", value_parser = hazard, value_delimiter = ',')]
    pub allowed: Vec<String>,
}

pub(crate) fn input(text: &str) -> Result<(String, PathBuf), String> {
    let pair = text.split_once('=').filter(|(table, file)| !table.is_empty() && !file.is_empty());
    let (table, file) = pair.ok_or("write the table and its file: orders=orders.jsonl")?;
    Ok((table.to_string(), file.into()))
}

fn release(text: &str) -> Result<String, String> {
    flink_version(text).map(|_| text.to_string())
}

pub(crate) fn hazard(text: &str) -> Result<String, String> {
    let names = HazardKind::ALL.iter().map(|kind| kind.name()).chain([Operation::UPGRADE_HAZARD]);
    match names.clone().any(|name| name == text) {
        true => Ok(text.to_string()),
        false => Err(suggest(text, names, "hazards")),
    }
}

/// The keys that arguments have set, each with its argument.
#[derive(Default)]
pub(crate) struct ImpliedSettings(Vec<(String, String)>);

impl ImpliedSettings {
    /// Moves an error in one of these settings to the argument that was typed.
    pub(super) fn relocate(self, problem: Diagnostic) -> Diagnostic {
        let line = problem.location.as_ref().filter(|_| problem.source == "--set");
        match self.0.into_iter().find(|(key, _)| line.is_some_and(|of| of.text.starts_with(key))) {
            Some((_, source)) => Diagnostic { source, location: None, ..problem },
            None => problem,
        }
    }
}

impl ScriptArgs {
    /// Appends the settings that the arguments stand for. Files are given relative to the working
    /// directory, and become relative to the folder of the `scenario`.
    pub(crate) fn add_settings(
        &self,
        scenario: Option<&String>,
        settings: &mut Vec<String>,
    ) -> Result<ImpliedSettings, Diagnostic> {
        let mut implied = ImpliedSettings::default();
        let mut needs_script = true;
        if let Some(path) = &self.flink_config {
            needs_script = scenario.is_some_and(|name| files::names_script(name, settings));
            let configured = files::flink_config::settings(path, self.version(), needs_script)?;
            implied.0.extend(configured.iter().cloned());
            // `--set` has the last word.
            settings.splice(0..0, configured.into_iter().map(|(setting, _)| setting));
        }
        let mut add = |argument: &str, key: &str, value: String| {
            settings.push(format!("{key}={value}"));
            implied.0.push((key.to_string(), argument.to_string()));
        };
        let folder = scenario.map_or(Path::new(""), |name| files::folder_of(name));
        for (table, file) in &self.inputs {
            if self.inputs.iter().any(|other| other.0 == *table && other.1 != *file) {
                let problem = Diagnostic::new("--input", format!("`{table}` has two files"));
                return Err(problem.help("put its records into one file"));
            }
            let path = match file.strip_prefix(folder) {
                Ok(inside) => inside.to_path_buf(),
                Err(_) => std::path::absolute(file).unwrap_or_else(|_| file.clone()),
            };
            let kind = if file.extension().is_some_and(|of| of == "csv") { "csv" } else { "jsonl" };
            let key = format!("topics.{}.{kind}.file", TreeKey(table));
            add(&format!("--input {table}={}", file.display()), &key, path.display().to_string());
        }
        if let Some(release) = self.flink_version.as_ref().filter(|_| needs_script) {
            add(
                "--flink-version",
                "topology.flink-version",
                TreeNode::from(release.as_str()).to_string(),
            );
        }
        if !self.allowed.is_empty() {
            add("--allow", "allow-hazards", format!("[\"{}\"]", self.allowed.join("\",\"")));
        }
        Ok(implied)
    }

    pub(crate) fn version(&self) -> FlinkVersion {
        self.flink_version.as_deref().and_then(|name| flink_version(name).ok()).unwrap_or_default()
    }
}

//! Parses the TOML file that lists the scripts, samples and variables of a SQL project, and applies
//! the `project.*` settings that add to it.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IgnoredAny;
use stormglass_format::problem::{Diagnostic, SourceLocation};
use stormglass_format::scenario::Override;
use stormglass_harness::command::project_file::parse;
use stormglass_runner::rule::is_query;
use toml::{Spanned, Value};

use super::checkout::{join, parent};

/// The keys of [`ProjectFile`]. The command line takes all other keys of the file as options.
pub(crate) const KEYS: [&str; 12] = [
    "scripts",
    "init",
    "catalog",
    "exclude",
    "var",
    "flink-config",
    "flink-version",
    "functions",
    "input",
    "expect",
    "fact",
    "allow",
];

/// The keys of a SQL project. After loading, paths are relative to the working directory.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct ProjectFile {
    pub(super) scripts: Vec<String>,
    pub(super) init: Vec<String>,
    pub(super) catalog: Vec<String>,
    pub(super) exclude: Vec<String>,
    #[serde(rename = "var")]
    vars: BTreeMap<String, Value>,
    #[serde(rename = "flink-config")]
    pub(super) config: Option<String>,
    pub(super) flink_version: Option<String>,
    pub(super) functions: Vec<String>,
    #[serde(rename = "input")]
    pub(super) samples: BTreeMap<String, String>,
    #[serde(rename = "expect")]
    pub(super) expected: BTreeMap<String, String>,
    #[serde(rename = "fact")]
    facts: Vec<Spanned<String>>,
    pub(super) allow: Vec<String>,
    /// The further keys of the file.
    #[serde(skip)]
    pub(super) option_keys: Vec<String>,
    #[serde(skip)]
    pub(super) path: String,
    /// The values of the variables as text, from `var` and from settings.
    #[serde(skip)]
    pub(super) values: BTreeMap<String, String>,
    /// Each fact as `(file:line, text)`.
    #[serde(skip)]
    pub(super) located_facts: Vec<(String, String)>,
}

impl ProjectFile {
    /// Parses a project file. Errors do not quote their line, which may contain a secret.
    pub(super) fn parse(text: &str, path: &str) -> Result<ProjectFile, Diagnostic> {
        let line = |span| SourceLocation::from_range(text, span).line;
        let invalid = |problem| Diagnostic::new("", problem);
        let all_keys: BTreeMap<String, IgnoredAny> = parse(text, path).map_err(invalid)?;
        let mut file: ProjectFile = parse(text, path).map_err(|problem| {
            invalid(problem).help("write for example: scripts = [\"job.sql\"]")
        })?;
        file.option_keys =
            all_keys.into_keys().filter(|key| !KEYS.contains(&key.as_str())).collect();
        if file.option_keys.iter().any(|key| key == "job" || key == "program") {
            let problem =
                Diagnostic::new(path, "this file has the options of a job, not a project");
            return Err(problem.help("name the job itself, or list its SQL under `scripts`"));
        }
        if file.scripts.is_empty() {
            file.scripts.push(".".into());
        }
        let ProjectFile {
            scripts,
            init,
            catalog,
            exclude,
            functions,
            config,
            samples,
            expected,
            ..
        } = &mut file;
        // Resolve all paths against the project file's folder.
        let lists = [scripts, init, catalog, exclude, functions].into_iter().flatten();
        let row_files =
            samples.values_mut().chain(expected.values_mut().filter(|rows| !is_query(rows)));
        for name in lists.chain(config).chain(row_files) {
            *name = join(parent(path), &name);
        }
        for (name, value) in &file.vars {
            let value = match value {
                Value::String(text) => text.clone(),
                Value::Integer(number) => number.to_string(),
                Value::Boolean(flag) => flag.to_string(),
                _ => {
                    return Err(Diagnostic::new(path, format!("`var.{name}` is not a string"))
                        .help("quote the value, and the name if it has dots"));
                }
            };
            file.values.insert(name.clone(), value);
        }
        let locate = |fact: &Spanned<String>| {
            (format!("{path}:{}", line(fact.span())), fact.get_ref().clone())
        };
        file.located_facts = file.facts.iter().map(locate).collect();
        Ok(ProjectFile { path: path.into(), ..file })
    }

    /// Returns the paths that are read.
    pub(super) fn paths(&self) -> impl Iterator<Item = &String> {
        let lists =
            [&self.scripts, &self.init, &self.catalog, &self.functions].into_iter().flatten();
        let expected = self.expected.values().filter(|rows| !is_query(rows));
        lists.chain(&self.config).chain(self.samples.values()).chain(expected)
    }

    /// Applies the settings under `project`. Each one for a list adds an entry.
    pub(super) fn apply(&mut self, settings: &[Override]) -> Result<(), Diagnostic> {
        for setting in settings {
            let Some(key) = setting.key().strip_prefix("project.") else { continue };
            let value = setting.text_value();
            match key {
                "scripts" => self.scripts.push(value),
                "config" => self.config = Some(value),
                "functions" => self.functions.push(value),
                "init" => self.init.push(value),
                "catalog" => self.catalog.push(value),
                "exclude" => self.exclude.push(join("", value)),
                _ if let Some(name) = key.strip_prefix("vars.") => {
                    self.values.insert(name.trim_matches(['"', '\'']).into(), value);
                }
                _ => {
                    return Err(Diagnostic::new("--set", format!("unknown key `project.{key}`"))
                        .help("use --init, --catalog, --exclude or --var"));
                }
            }
        }
        Ok(())
    }
}

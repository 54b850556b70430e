//! The format of the file or folder that a name on the command line stands for.

use std::path::Path;

use stormglass_flink::project::content::FileContent;
use stormglass_flink::project::source_files::is_parsed;
use stormglass_format::scenario::{Override, SourceText, is_jar, is_script};
use stormglass_scenarios::catalog;

use super::project::{self, Checkout};
use super::read;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathFormat {
    /// A name without a path, which is looked up in the catalog.
    Shipped,
    Scenario,
    /// A script, a folder, a source file, a Kubernetes manifest, dbt models, or a project file.
    Project,
    Jar,
    /// A Flux file. `is_named` is set if it has the extension of one (`.yaml`, `.yml` or `.flux`).
    /// Naming such a file on the command line allows its subprocesses to start.
    Flux {
        is_named: bool,
    },
    /// A file that is not a job.
    Other(FileContent),
}

impl PathFormat {
    pub(crate) fn of(name: &str) -> PathFormat {
        use FileContent::*;
        let (path, is_shipped) = (Path::new(name), catalog::find(name).is_some());
        if path.is_dir() {
            // A folder that contains a job takes precedence over a shipped scenario of the same
            // name. Otherwise the user would get the verdict of the wrong job.
            let is_job = |path: &String| {
                matches!(PathFormat::of(path), PathFormat::Project | PathFormat::Flux { .. })
            };
            let has_job =
                || Checkout::default().walk(path, &[]).unwrap_or_default().iter().any(is_job);
            return if !is_shipped || has_job() {
                PathFormat::Project
            } else {
                PathFormat::Shipped
            };
        } else if is_shipped {
            return PathFormat::Shipped;
        } else if is_jar(name) {
            return PathFormat::Jar;
        }
        let is_named = path.extension().is_some_and(|extension| {
            extension == "yaml" || extension == "yml" || extension == "flux"
        });
        match Checkout::default().content(name) {
            ProjectFile => PathFormat::Project,
            _ if name.ends_with(".toml") => PathFormat::Scenario,
            _ if is_parsed(name) => PathFormat::Project,
            Sql | Manifest | DbtManifest | DbtProject => PathFormat::Project,
            Flux => PathFormat::Flux { is_named },
            Unknown | Json if is_named => PathFormat::Flux { is_named },
            Unknown if name.contains(std::path::is_separator) => PathFormat::Scenario,
            Unknown => PathFormat::Shipped,
            other => PathFormat::Other(other),
        }
    }
}

/// A classified name, with the code that its job runs. Errors are reported later, when the job is
/// loaded.
#[derive(Clone, Debug)]
pub(crate) struct JobPath {
    pub(crate) name: String,
    pub(crate) format: PathFormat,
    pub(crate) has_script: bool,
    pub(crate) has_jar: bool,
    /// Whether it is a project that names no program to start.
    pub(crate) is_only_sql: bool,
}

impl JobPath {
    pub(crate) fn of(name: &str, settings: &[Override]) -> JobPath {
        // A script with real connectors runs as a jar.
        let has_connectors = settings.iter().any(|setting| setting.key() == super::jar::FILE_KEY);
        let format = match is_script(name) && has_connectors {
            true => PathFormat::Jar,
            false => PathFormat::of(name),
        };
        let (mut has_script, mut has_jar, mut is_only_sql) =
            (false, format == PathFormat::Jar, false);
        match format {
            PathFormat::Project => {
                // A single script without project settings names no program, so it need not be
                // opened.
                let is_plain = is_script(name)
                    && !Path::new(name).is_dir()
                    && !project::has_settings(settings);
                let programs = if is_plain {
                    Some(Default::default())
                } else {
                    project::programs(name, settings)
                };
                has_jar = programs.is_some_and(|programs| programs.has_jar);
                has_script = !has_jar;
                is_only_sql =
                    programs.is_some_and(|programs| !programs.has_jar && !programs.has_functions);
            }
            PathFormat::Shipped | PathFormat::Scenario => {
                let text =
                    catalog::find(name).map(String::from).or_else(|| read(Path::new(name)).ok());
                let text = text.unwrap_or_default();
                has_jar = SourceText::names_jar(&text);
                has_script = SourceText::names_script(&text)
                    || settings.iter().any(|setting| setting.key() == "topology.script");
            }
            _ => {}
        }
        JobPath { name: name.into(), format, has_script, has_jar, is_only_sql }
    }
}

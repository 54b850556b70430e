//! Writes the scenario and the sample input for `import jar`, from a survey of the jar.
//!
//! A survey loads the jar on Flink to find its job graph, and the sources and sinks that stubs must
//! replace.

use std::collections::BTreeMap;

use stormglass_flink_host::installation::FlinkInstallation;
use stormglass_flink_host::survey::{Survey, survey};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, SourceText, to_toml};
use stormglass_sim::settings::{SettingsValue, TreeNode};

use super::{load_failure, spec, topics_of};
use crate::FlinkHost;
use crate::settings::JarSettings;

#[derive(Debug)]
pub struct SurveyedJar {
    pub survey: Survey,
    /// TOML, with paths that are relative to the working directory.
    pub scenario: String,
    /// The samples that the scenario names, each with the name of its source.
    pub files: BTreeMap<String, String>,
}

/// Surveys a jar. A topic for which the settings name no input gets a file in `folder`.
///
/// # Errors
/// If a setting is invalid, or the jar cannot be loaded.
pub fn survey_jar(
    file: &str,
    settings: &[Override],
    folder: &str,
    host: &FlinkHost,
    on_step: &dyn Fn(&str),
) -> Result<SurveyedJar, Diagnostic> {
    let text = format!("topology.jar = {{ file = {}, varies = true }}", TreeNode::from(file));
    let origin = SourceText::read(&text, file, settings, &SourceText::default())?;
    let mut keys = origin.document().cloned().unwrap_or_default();
    let jar = JarSettings::read(keys.child("topology").child("jar"))
        .map_err(|error| origin.locate_error(error))?;
    let flink = FlinkInstallation::find(host.folder.as_deref())
        .map_err(|why| Diagnostic::new(file, why))?;
    let survey = survey(&flink, spec(&jar, file, &origin)?, jar.timeout, on_step)
        .map_err(|failure| load_failure(file, &origin, failure))?;
    keys.set("topology.jar.replace", survey.job.spec.replaced.write());
    let mut files = BTreeMap::new();
    for topic in topics_of(&survey.job.graph).iter().filter(|topic| !topic.is_recorded()) {
        let key = format!("topics.{}.jsonl.file", topic.key());
        let has_csv = keys.find(&format!("topics.{}.csv", topic.key())).is_some();
        if keys.find(&key).is_none() && !has_csv {
            let path = format!("{folder}/{}.records.jsonl", topic.key());
            keys.set(&key, path.as_str());
            files.insert(path, topic.source.name.clone());
        }
    }
    Ok(SurveyedJar { survey, scenario: to_toml(&keys, ""), files })
}

//! Reads the job from a manifest of the Flink Kubernetes Operator.

use stormglass_format::problem::Diagnostic;
use stormglass_format::yaml::{YamlNode, YamlValue};

use super::{SqlFile, SqlRole, is_sql};
use crate::config::flink_resources;

/// SQL that a manifest gives to its jar.
#[derive(Clone, Debug)]
pub enum ManifestScript {
    Inline(SqlFile),
    /// A path in the container.
    Path(String),
}

#[derive(Clone, Debug, Default)]
pub struct ManifestJob {
    pub line: usize,
    pub scripts: Vec<ManifestScript>,
    pub jar: Option<String>,
    pub class: Option<String>,
    /// The `flinkVersion` of its cluster, such as `v1_20`.
    pub release: Option<String>,
    pub image: Option<String>,
    /// The arguments that give no SQL.
    pub arguments: Vec<String>,
    /// Whether an upgrade discards the state, which is the operator's default.
    pub is_stateless: bool,
    /// The name of the cluster of a session job, if the text lacks its manifest.
    pub missing_cluster: Option<String>,
}

impl ManifestJob {
    /// # Errors
    /// If the text is not YAML, has no resource of Flink, or has several jobs.
    pub fn parse(text: &str, path: &str) -> Result<ManifestJob, Diagnostic> {
        let documents =
            YamlNode::parse_all(text, path).map_err(|problem| match text.contains("{{") {
                true => {
                    problem.help("this seems to be a template: name the output of `helm template`")
                }
                false => problem,
            })?;
        let resources = flink_resources(&documents, path)?;
        let Some(resource) = resources.last() else { return Ok(ManifestJob::default()) };
        let field = |key: &str| resource.find(key).and_then(YamlNode::text);
        let of_cluster = |key: &str| resources[0].find(key)?.text().map(String::from);
        let mut job = ManifestJob {
            release: of_cluster("spec.flinkVersion"),
            image: of_cluster("spec.image"),
            line: resource.find("spec.job").unwrap_or(resource).line,
            jar: field("spec.job.jarURI").map(String::from),
            class: field("spec.job.entryClass").map(String::from),
            is_stateless: field("spec.job.upgradeMode").is_none_or(|mode| mode == "stateless"),
            missing_cluster: (resources.len() == 1 && field("kind") == Some("FlinkSessionJob"))
                .then(|| field("spec.deploymentName").unwrap_or_default().into()),
            ..ManifestJob::default()
        };
        // Look for SQL in the arguments, or else in the environment, or else in `ConfigMap`s.
        for argument in items(resource, "spec.job.args") {
            match scripts_in(argument, path, argument.line) {
                none if none.is_empty() => job.arguments.extend(argument.text().map(String::from)),
                scripts => job.scripts.extend(scripts),
            }
        }
        if job.scripts.is_empty() {
            let containers = items(resource, "spec.podTemplate.spec.containers").iter();
            let values = containers
                .flat_map(|container| items(container, "env"))
                .filter_map(|variable| variable.find("value"));
            job.scripts.extend(values.flat_map(|value| scripts_in(value, path, first_line(value))));
        }
        if job.scripts.is_empty() {
            let mounted = config_map_scripts(text, path).into_iter();
            let found = mounted.map(|(_, file)| SqlFile { role: SqlRole::Found, ..file });
            job.scripts.extend(found.map(ManifestScript::Inline));
        }
        Ok(job)
    }
}

/// Returns the name of the cluster in a manifest that has no job.
pub fn session_cluster(text: &str) -> Option<String> {
    let documents = YamlNode::parse_all(text, "").ok()?;
    let last = flink_resources(&documents, "").ok()?.pop();
    last.filter(|document| document.find("spec.job").is_none())?
        .find("metadata.name")?
        .text()
        .map(String::from)
}

fn items<'a>(node: &'a YamlNode, key: &str) -> &'a [YamlNode] {
    match node.find(key).map(|list| &list.value) {
        Some(YamlValue::List(items)) => items,
        _ => &[],
    }
}

/// Returns the line of a map's value. A block begins below its key.
fn first_line(value: &YamlNode) -> usize {
    value.line + usize::from(value.text().is_some_and(|text| text.contains('\n')))
}

/// Returns the text of a node if it is SQL, or else the `.sql` paths that it names.
fn scripts_in(node: &YamlNode, path: &str, line: usize) -> Vec<ManifestScript> {
    let text = node.text().unwrap_or_default();
    if is_sql(text) {
        let file = SqlFile { path: path.into(), line, text: text.into(), role: SqlRole::Named };
        return vec![ManifestScript::Inline(file)];
    }
    let paths = text.split(['=', ',', ' ']).filter(|word| word.ends_with(".sql"));
    paths.map(|path| ManifestScript::Path(path.into())).collect()
}

/// Returns the SQL in the `ConfigMap`s of a file, each with its key.
pub fn config_map_scripts(text: &str, path: &str) -> Vec<(String, SqlFile)> {
    let mut scripts = Vec::new();
    for document in YamlNode::parse_all(text, path).unwrap_or_default() {
        if document.kubernetes_kind().and_then(YamlNode::text) == Some("ConfigMap")
            && let Some(YamlValue::Map(entries)) = document.find("data").map(|data| &data.value)
        {
            for (key, value) in entries {
                let sql = value.text().filter(|text| key.ends_with(".sql") || is_sql(text));
                let (line, role) = (first_line(value), SqlRole::Named);
                let file =
                    sql.map(|sql| SqlFile { path: path.into(), line, text: sql.into(), role });
                scripts.extend(file.map(|file| (key.clone(), file)));
            }
        }
    }
    scripts
}

//! The statements that dbt-flink-adapter submits for the sources and models of a `manifest.json`.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;
use stormglass_format::problem::Diagnostic;

use super::{SqlFile, SqlRole, regex};

/// Parts of the names of adapters whose SQL is Flink's.
const ADAPTERS: [&str; 4] = ["flink", "confluent", "decodable", "ververica"];

#[derive(Deserialize)]
struct DbtManifest<'a> {
    metadata: Json,
    #[serde(borrow)]
    nodes: BTreeMap<String, DbtNode<'a>>,
    #[serde(borrow)]
    sources: BTreeMap<String, DbtNode<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct DbtNode<'a> {
    resource_type: String,
    package_name: String,
    original_file_path: String,
    #[serde(alias = "identifier")]
    alias: String,
    relation_name: Option<String>,
    config: Json,
    #[serde(borrow)]
    columns: BTreeMap<String, &'a RawValue>,
    #[serde(alias = "raw_sql")]
    raw_code: String,
    #[serde(alias = "compiled_sql")]
    compiled_code: Option<String>,
}

/// Whether a text is a model before its compilation.
pub(super) fn is_template(text: &str) -> bool {
    (text.contains("{{") || text.contains("{%"))
        && regex(r"(?m)^[^-'\n]*(?:\{\{-?\s*(?:ref|source|config)\s*\(|\{%-?\s*macro)")
            .is_match(text)
}

/// Returns a JSON value as one line of unquoted text; null is empty.
fn plain(value: &Json) -> String {
    match value {
        Json::String(text) => text.replace('\n', " "),
        Json::Null => String::new(),
        other => other.to_string(),
    }
}

impl DbtNode<'_> {
    /// Returns the options of a table in the configuration, over their defaults.
    fn options(&self, key: &str) -> Vec<String> {
        let tables = [&self.config[format!("default_{key}")], &self.config[key]];
        let merged = BTreeMap::from_iter(tables.into_iter().filter_map(Json::as_object).flatten());
        merged.iter().map(|(key, value)| format!("'{key}' = '{}'", plain(value))).collect()
    }

    fn with_clause(&self) -> String {
        let options = [self.options("connector_properties"), self.options("with")].concat();
        if options.is_empty() { String::new() } else { format!(" WITH ({})", options.join(", ")) }
    }

    /// Returns the declaration of a source, if it has columns and a connector.
    fn declaration(&self) -> Option<String> {
        let mut columns = Vec::from_iter(self.columns.values().map(|column| column.get()));
        // All are slices of the manifest, so this restores their written order.
        columns.sort_by_key(|column| column.as_ptr());
        let mut parts = Vec::new();
        for column in columns {
            let column: Json = serde_json::from_str(column).ok()?;
            let [name, ty, kind, expression] =
                ["name", "data_type", "column_type", "expression"].map(|key| plain(&column[key]));
            parts.push(match kind.as_str() {
                "computed" => format!("`{name}` AS {expression}"),
                _ if ty.is_empty() => return None,
                "metadata" if expression.is_empty() => format!("`{name}` {ty} METADATA"),
                "metadata" => format!("`{name}` {ty} METADATA FROM '{expression}'"),
                _ => format!("`{name}` {ty}"),
            });
        }
        let [column, strategy] =
            ["column", "strategy"].map(|key| plain(&self.config["watermark"][key]));
        if !column.is_empty() {
            parts.push(format!("WATERMARK FOR {column} AS {strategy}"));
        }
        let options = self.with_clause();
        (!parts.is_empty() && !options.is_empty())
            .then(|| format!("CREATE TABLE `{}` ({}){options};", self.alias, parts.join(", ")))
    }

    /// Returns the text before the query of a model, in one line.
    fn header(&self) -> String {
        let (sql_header, name) = (plain(&self.config["sql_header"]), &self.alias);
        if self.config["materialized"] == "view" {
            return format!("{sql_header} CREATE VIEW `{name}` AS");
        }
        let mut sets = self.options("execution_config");
        let is_batch = self.config["type"] == "batch";
        if is_batch {
            sets.push("'execution.runtime-mode' = 'batch'".into());
        }
        let sets = String::from_iter(sets.iter().map(|option| format!("SET {option}; ")));
        format!("{sql_header} {sets}CREATE TABLE `{name}`{} AS", self.with_clause())
    }

    fn has_hooks(&self) -> bool {
        ["pre-hook", "post-hook"].iter().any(|key| !self.config[*key][0].is_null())
    }
}

/// The sources and models of a project.
#[derive(Debug, Default)]
pub struct DbtModels {
    pub files: Vec<SqlFile>,
    /// The files of all nodes, also of tests and seeds.
    pub known: Vec<String>,
    /// The sources and seeds without types or without a connector.
    pub undeclared: Vec<String>,
    pub left_out: Vec<(String, &'static str)>,
}

impl DbtModels {
    /// Reads the manifest at `path` of the project in `folder`. `read` returns a file's text.
    ///
    /// # Errors
    /// If the manifest is corrupt, for another database, not compiled, or older than a model.
    pub fn parse(
        text: &str,
        path: &str,
        folder: &Path,
        read: &dyn Fn(&str) -> Option<String>,
    ) -> Result<DbtModels, Diagnostic> {
        let stale = |message: String| Diagnostic::new(path, message).help("run `dbt compile`");
        let manifest: DbtManifest<'_> = serde_json::from_str(text).map_err(|error| {
            stale(format!("line {}, column {} is corrupt", error.line(), error.column()))
        })?;
        let adapter = plain(&manifest.metadata["adapter_type"]);
        if !ADAPTERS.iter().any(|known| adapter.contains(known)) {
            return Err(Diagnostic::new(path, format!("the models are compiled for `{adapter}`"))
                .help("compile them with an adapter for Flink"));
        }
        let nodes = manifest.sources.values().chain(manifest.nodes.values());
        // Qualified names are replaced by their aliases below, so the aliases must be unique.
        let mut relations = BTreeMap::new();
        for node in nodes.clone() {
            if let Some(name) = node.relation_name.as_ref().filter(|name| name.contains('.'))
                && let Some(other) =
                    relations.insert(&node.alias, name).filter(|other| *other != name)
            {
                let problem =
                    Diagnostic::new(path, format!("{other} and {name} have the same name"));
                return Err(problem.help("give one of them an alias"));
            }
        }
        let in_folder = |name: &str| folder.join(name).display().to_string();
        let has_originals = read(&in_folder("dbt_project.yml")).is_some();
        let mut models = DbtModels::default();
        for node in nodes {
            let DbtNode { alias, original_file_path: file_path, package_name, .. } = node;
            let packaged = in_folder(&format!("dbt_packages/{package_name}/{file_path}"));
            let path = if read(&packaged).is_some() { packaged } else { in_folder(file_path) };
            let original = read(&path).unwrap_or_default();
            let raw = node.raw_code.replace("\r\n", "\n");
            models.known.push(path.clone());
            match node.resource_type.as_str() {
                "source" | "seed" => {
                    let declares_node =
                        |line: &str| line.trim_end().ends_with(&format!(": {alias}"));
                    let line = original.lines().position(declares_node).unwrap_or(0) + 1;
                    let file = |text| SqlFile { path, line, text, role: SqlRole::Catalog };
                    match node.declaration() {
                        Some(text) => models.files.push(file(text)),
                        None => models.undeclared.push(alias.clone()),
                    }
                }
                "model" if has_originals && original.trim() != raw.trim() => {
                    return Err(stale(format!("{path} has changed since it was compiled")));
                }
                "model" if node.config["materialized"] != "ephemeral" => {
                    let query = node.compiled_code.clone();
                    let mut query =
                        query.ok_or_else(|| stale(format!("{path} is not compiled")))?;
                    for (alias, name) in &relations {
                        let whole = regex(&format!(r"{}(\W|\z)", regex_lite::escape(name)));
                        query = whole.replace_all(&query, format!("`{alias}`$1")).into_owned();
                    }
                    // Compilation removes the `config` block, so line numbers are matched from the
                    // end of the model.
                    let lines =
                        [original.trim_end(), query.trim()].map(|text| text.lines().count());
                    let line = lines[0].saturating_sub(lines[1]);
                    let text = format!("{}\n{}", node.header().trim_start(), query.trim());
                    if node.has_hooks() {
                        models.left_out.push((path.clone(), "only hooks"));
                    }
                    models.files.push(SqlFile { path, line, text, role: SqlRole::Found });
                }
                _ => {}
            }
        }
        Ok(models)
    }
}

//! Parses the two formats of Flink's configuration files, as in `GlobalConfiguration` of Flink
//! 1.20.

use std::collections::BTreeMap;

use stormglass_flink_rules::options::table;
use stormglass_format::problem::Diagnostic;
use stormglass_format::yaml::{YamlNode, YamlValue, error_at};

/// Value and line by key.
pub(super) type Entries = BTreeMap<String, (String, usize)>;

/// Reads `flink-conf.yaml`, which is not YAML. Also returns the lines that Flink skips.
pub(super) fn read_lines(text: &str) -> (Entries, Vec<usize>) {
    let (mut entries, mut skipped) = (Entries::new(), Vec::new());
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.split('#').next().unwrap_or_default().trim();
        match line.split_once(": ").filter(|(key, _)| !key.is_empty()) {
            Some((key, value)) => {
                _ = entries.insert(key.trim().into(), (value.trim().into(), number))
            }
            None if line.is_empty() => {}
            None => skipped.push(number),
        }
    }
    (entries, skipped)
}

/// Reads `config.yaml`, or a manifest of the Kubernetes operator.
pub(super) fn read_yaml(text: &str, source: &str) -> Result<Entries, Diagnostic> {
    let (documents, mut entries) = (YamlNode::parse_all(text, source)?, Entries::new());
    if documents.iter().any(|document| document.kubernetes_kind().is_some()) {
        for resource in flink_resources(&documents, source)? {
            entries.extend(read_manifest(resource, source)?);
        }
        return Ok(entries);
    }
    let document = YamlNode::parse(text, source)?;
    let YamlValue::Map(keys) = &document.value else {
        return Err(error_at(source, document.line, "the file has no keys")
            .help("write lines of `key: value`"));
    };
    flatten(keys, "", source, &mut entries)?;
    Ok(entries)
}

pub(super) fn deploys_flink_1(text: &str) -> bool {
    let documents = YamlNode::parse_all(text, "").unwrap_or_default();
    let mut releases =
        documents.iter().filter_map(|document| document.find("spec.flinkVersion")?.text());
    releases.any(|release| release.starts_with("v1_"))
}

/// Returns the one job of a manifest, after its session cluster if that is there, too.
pub(crate) fn flink_resources<'a>(
    documents: &'a [YamlNode],
    source: &str,
) -> Result<Vec<&'a YamlNode>, Diagnostic> {
    let field = |node: &'a YamlNode, key: &str| node.find(key).and_then(YamlNode::text);
    let resources = documents.iter().filter(|document| {
        matches!(
            field(document, "kind"),
            Some("FlinkDeployment" | "FlinkSessionJob" | "FlinkApplication")
        )
    });
    let (jobs, mut clusters): (Vec<&YamlNode>, Vec<&YamlNode>) =
        resources.partition(|resource| resource.find("spec.job").is_some());
    if let Some(job) = jobs.first() {
        clusters
            .retain(|cluster| field(cluster, "metadata.name") == field(job, "spec.deploymentName"));
    }
    if let Some(second) = jobs.get(1).or(clusters.get(1)) {
        return Err(error_at(source, second.line, "this is a second deployment of Flink")
            .help("name a manifest with one job, or the job's script or jar"));
    }
    if jobs.is_empty() && clusters.is_empty() {
        let kind = documents.iter().find_map(YamlNode::kubernetes_kind);
        let (line, name) =
            kind.map_or((1, "resource".into()), |kind| (kind.line, as_text(kind, false)));
        return Err(error_at(source, line, format!("this is the manifest of a {name}"))
            .help("name a config.yaml, a FlinkDeployment or a FlinkSessionJob"));
    }
    Ok([clusters, jobs].concat())
}

/// Returns the options of a Kubernetes resource: its `flinkConfiguration`, and the job fields that
/// stand for options.
fn read_manifest(manifest: &YamlNode, source: &str) -> Result<Entries, Diagnostic> {
    let mut entries = Entries::new();
    if let Some(options) =
        manifest.find("spec.flinkConfiguration").filter(|options| !options.is_null())
    {
        let YamlValue::Map(keys) = &options.value else {
            return Err(error_at(source, options.line, "`flinkConfiguration` has no keys")
                .help("write lines of `key: value` under it, or remove it"));
        };
        flatten(keys, "", source, &mut entries)?;
    }
    for (field, option) in [
        ("spec.job.parallelism", table::PARALLELISM),
        ("spec.job.initialSavepointPath", table::SAVEPOINT_PATH),
        ("spec.job.allowNonRestoredState", table::IGNORE_UNCLAIMED),
    ] {
        if let Some(node) = manifest.find(field).filter(|node| !node.is_null()) {
            entries.insert(option.into(), (as_text(node, false), node.line));
        }
    }
    Ok(entries)
}

/// Adds nested YAML maps to `entries` under dotted keys. Refuses duplicate keys and null values.
fn flatten(
    keys: &[(String, YamlNode)],
    prefix: &str,
    source: &str,
    entries: &mut Entries,
) -> Result<(), Diagnostic> {
    let mut lines = BTreeMap::new();
    for (key, node) in keys {
        let key = format!("{prefix}{key}");
        if let Some(first) = lines.insert(key.clone(), node.line) {
            return Err(error_at(source, node.line, format!("`{key}` is also in line {first}"))
                .help("merge the two: Flink refuses this file"));
        }
        match &node.value {
            YamlValue::Map(nested) => flatten(nested, &format!("{key}."), source, entries)?,
            _ if node.is_null() => {
                return Err(error_at(source, node.line, format!("`{key}` has no value"))
                    .help("remove it: Flink refuses this file"));
            }
            _ => _ = entries.insert(key, (as_text(node, false), node.line)),
        }
    }
    Ok(())
}

/// Returns a value as Flink prints it. A list is written as YAML again.
fn as_text(node: &YamlNode, is_nested: bool) -> String {
    let join = |items: Vec<String>| items.join(", ");
    match &node.value {
        YamlValue::Plain(text) if let Some(typed) = number_or_flag(text) => typed,
        YamlValue::Plain(text) | YamlValue::Quoted(text) => {
            let is_special = text.is_empty()
                || text.contains([':', ',', '[', ']', '{', '}', '?'])
                || number_or_flag(text).is_some();
            if is_nested && is_special {
                format!("'{}'", text.replace('\'', "''"))
            } else {
                text.clone()
            }
        }
        YamlValue::List(items) => {
            format!("[{}]", join(items.iter().map(|item| as_text(item, true)).collect()))
        }
        YamlValue::Map(keys) => {
            let entries =
                keys.iter().map(|(key, value)| format!("{key}: {}", as_text(value, true)));
            format!("{{{}}}", join(entries.collect()))
        }
    }
}

/// Returns Java's text of a number or a boolean of the core schema of YAML 1.2.
fn number_or_flag(text: &str) -> Option<String> {
    let integer = [("0x", 16), ("0o", 8), ("", 10)]
        .iter()
        .find_map(|(prefix, radix)| i128::from_str_radix(text.strip_prefix(prefix)?, *radix).ok());
    let real = text.parse::<f64>().ok().filter(|number| number.is_finite());
    match text {
        "true" | "True" | "TRUE" | "false" | "False" | "FALSE" => Some(text.to_lowercase()),
        _ if let Some(number) = integer => Some(number.to_string()),
        _ => {
            real.map(|real| if real % 1.0 == 0.0 { format!("{real:.1}") } else { real.to_string() })
        }
    }
}

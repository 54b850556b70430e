//! Detects the kind of a file from its text.

use super::{is_sql, regex};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileContent {
    Sql,
    /// Kubernetes resources.
    Manifest,
    DbtManifest,
    DbtProject,
    ProjectFile,
    Flux,
    FlinkConfig,
    Compose,
    Json,
    SourceCode,
    Binary,
    Unknown,
}

/// A Flink option key, flat or nested. `table` and `state` alone are common in other YAML.
const FLINK_OPTION: &str = concat!(
    r"(?m)^(?:jobmanager|taskmanager|execution|parallelism)[\w.-]*:|",
    r"^(?:table|state)(?:\.[\w.-]+|:\s+(?:exec|optimizer|backend|checkpoints)[\w.-]*):",
);

/// The first matching pattern decides.
const PATTERNS: [(FileContent, &str); 10] = [
    (FileContent::Binary, r"\x00"),
    (FileContent::DbtManifest, r#"\A\s*\{[^}]*"dbt_schema_version":\s*"[^"]*/manifest/"#),
    (FileContent::Manifest, r#"(?m)^apiVersion:|\A\s*\{\s*"apiVersion""#),
    (FileContent::Flux, r"(?m)^(?:spouts|bolts|topologySource):"),
    (FileContent::Json, r#"\A\s*\[?\s*\{\s*""#),
    (FileContent::DbtProject, r"(?m)^(?:profile|model-paths):"),
    (FileContent::ProjectFile, r#"(?m)^scripts\s*=\s*[\["']"#),
    (FileContent::Compose, r"(?m)^services:"),
    (FileContent::FlinkConfig, FLINK_OPTION),
    (FileContent::SourceCode, r"(?m)\A#!|^(?:import|package) \w|^from [\w.]+ import "),
];

impl FileContent {
    pub fn of(text: &str) -> FileContent {
        if is_sql(text) {
            return FileContent::Sql;
        }
        let found = PATTERNS.iter().find(|(_, pattern)| regex(pattern).is_match(text));
        found.map_or(FileContent::Unknown, |(content, _)| *content)
    }
}

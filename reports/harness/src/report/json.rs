//! The part of `--json` that programs can rely on. `guide/json.md` defines it, and a test compares
//! the two.

use serde::Serialize;
use serde_json::Value;
use stormglass_runner::verdict::Verdict;

use super::Page;
use crate::output::to_json;
use crate::text::page::Terminal;

/// Rises when a field of [`ResultJson`] is removed, or changes its type or meaning.
const VERSION: u32 = 1;

/// The result of `run`, `replay`, `check`, `upgrade` or `review`.
#[derive(Default, Serialize)]
pub struct ResultJson<'a> {
    pub verdict: &'a str,
    pub passed: bool,
    pub summary: String,
    pub report: String,
    pub snapshot_diff: &'a str,
    /// A string, because many readers of JSON round large numbers.
    pub seed: Option<String>,
    pub warnings: Vec<String>,
    pub hazards: Vec<HazardJson<'a>>,
    pub effects: Vec<EffectJson<'a>>,
    pub sinks: Vec<SinkJson>,
}

impl ResultJson<'_> {
    /// Returns the fields that follow from a short report.
    pub fn new(page: &Page, seed: Option<u64>) -> Self {
        ResultJson {
            verdict: page.label,
            passed: page.verdict == Verdict::Holds,
            summary: page.sentence.clone(),
            report: page.text(Terminal::NONE),
            seed: seed.map(|seed| seed.to_string()),
            warnings: page.warnings(),
            ..ResultJson::default()
        }
    }

    /// Returns the whole output. The fields of `details` follow the result, and have no version.
    pub fn document(self, details: &impl Serialize) -> String {
        to_json(&VersionedJson { version: VERSION, result: self, details })
    }
}

#[derive(Serialize)]
struct VersionedJson<'a, T> {
    version: u32,
    result: ResultJson<'a>,
    #[serde(flatten)]
    details: T,
}

#[derive(Serialize)]
pub struct HazardJson<'a> {
    pub name: &'a str,
    pub sink: &'a str,
    /// The file of the line, if the script joins several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    pub line: Option<usize>,
    pub cause: &'a str,
    pub remedy: &'a str,
    pub allowed: bool,
}

#[derive(Serialize)]
pub struct EffectJson<'a> {
    pub name: &'a str,
    pub operator: &'a str,
    pub file: &'a str,
    pub line: usize,
    pub cause: &'a str,
    pub harmful: bool,
}

#[derive(Serialize)]
pub struct SinkJson {
    pub name: String,
    pub columns: Vec<ColumnJson>,
    pub expected_rows_skipped: Option<String>,
}

impl SinkJson {
    /// Describes a sink whose rows are objects with the same keys.
    pub(crate) fn untyped(name: &str, rows: &[Value]) -> SinkJson {
        let keys = rows.first().and_then(Value::as_object).into_iter().flat_map(|row| row.keys());
        let column = |name: &String| ColumnJson { name: name.clone(), ..ColumnJson::default() };
        SinkJson {
            name: name.into(),
            columns: keys.map(column).collect(),
            expected_rows_skipped: None,
        }
    }
}

#[derive(Default, Serialize)]
pub struct ColumnJson {
    pub name: String,
    #[serde(rename = "type")]
    pub sql_type: Option<String>,
    pub parts: Vec<ColumnJson>,
}

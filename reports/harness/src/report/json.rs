//! The stable, versioned part of the `--json` output. `guide/json.md` specifies it, and a test
//! compares the two.

use serde::Serialize;
use serde_json::Value;
use stormglass_runner::verdict::Verdict;

use super::Page;
use crate::output::to_json;
use crate::text::page::Terminal;

/// Incremented when a field of [`ResultJson`] is removed, or changes its type or meaning.
const VERSION: u32 = 1;

/// The result of `run`, `replay`, `check` or `review`.
#[derive(Default, Serialize)]
pub struct ResultJson<'a> {
    /// The verdict label, such as `passed` or `hazard`.
    pub verdict: &'a str,
    /// Whether the verdict has exit code 0, and no snapshot differs.
    pub passed: bool,
    /// The sentence that follows the verdict.
    pub summary: String,
    /// The text report, without the rerun command.
    pub report: String,
    /// The differences that `--snapshot` found, as text; otherwise empty.
    pub snapshot_diff: &'a str,
    /// The seed, if there is one. A string, because many JSON parsers round large numbers.
    pub seed: Option<String>,
    /// The warning lines of the report.
    pub warnings: Vec<String>,
    /// The hazards that caused wrong rows in `run` or `check`.
    pub hazards: Vec<HazardJson<'a>>,
    /// The effects of an upgrade on state, for `review --savepoint-only`.
    pub effects: Vec<EffectJson<'a>>,
    /// The sinks of `run`.
    pub sinks: Vec<SinkJson>,
}

impl ResultJson<'_> {
    /// Fills in the fields that can be derived from a short report.
    pub fn new(page: &Page, seed: Option<u64>) -> Self {
        ResultJson {
            verdict: page.label,
            passed: page.verdict == Verdict::Passed,
            summary: page.sentence.clone(),
            report: page.text(Terminal::NONE),
            seed: seed.map(|seed| seed.to_string()),
            warnings: page.warnings(),
            ..ResultJson::default()
        }
    }

    /// Returns the whole JSON document. The fields of `details` follow the result, and are not
    /// versioned.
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

/// A hazard that caused wrong rows.
#[derive(Serialize)]
pub struct HazardJson<'a> {
    /// Name of the hazard, such as `ttl`; `unexplained` if no cause was found.
    pub name: &'a str,
    /// The table with the wrong rows.
    pub sink: &'a str,
    /// The file that contains `line`, if the script consists of several files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// Line of the cause in the script, if known.
    pub line: Option<usize>,
    /// The cause, as a sentence.
    pub cause: String,
    /// The suggested fix, as a sentence.
    pub remedy: String,
    /// Whether `--allow` accepts the hazard.
    pub allowed: bool,
}

/// The effect of an upgrade on the state of one operator.
#[derive(Serialize)]
pub struct EffectJson<'a> {
    /// Name of the effect, such as `kept` or `lost`.
    pub name: &'a str,
    /// The operator that owns the state.
    pub operator: &'a str,
    /// The old or the new script.
    pub file: &'a str,
    /// Line in that script.
    pub line: usize,
    /// The cause, as a sentence; empty for `kept`.
    pub cause: &'a str,
    /// Whether the effect fails the upgrade unless it is allowed.
    pub harmful: bool,
}

/// The schema of a sink.
#[derive(Serialize)]
pub struct SinkJson {
    /// Name of the sink; in a script, that of its table.
    pub name: String,
    /// The columns, in table order.
    pub columns: Vec<ColumnJson>,
    /// The reason why the sink's expected rows were not compared, if they were not.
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

/// A column of a sink, or a part of a nested type.
#[derive(Default, Serialize)]
pub struct ColumnJson {
    /// The key of the column's values in a row.
    pub name: String,
    /// `ARRAY`, `MAP`, `ROW`, or a type such as `DECIMAL(10, 2)`; `None` outside SQL.
    #[serde(rename = "type")]
    pub sql_type: Option<String>,
    /// The element of an array, the key and value of a map, or the fields of a row.
    pub parts: Vec<ColumnJson>,
}

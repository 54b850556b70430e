//! Compares the built-in engine's result with the Flink outputs that a case has recorded.

use std::collections::BTreeMap;
use std::panic::catch_unwind;

use serde_json::Value as Json;
use stormglass_flink_rules::{DefectEffect, DefectKind};
use stormglass_reference_sql::flink_defects::defects_on;

use super::case::{JobResult, difference, is_compared, list, parse, parsed, run_script, steps};

/// How closely the two engines agree on a case.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Agreement {
    /// Each step has the same records, as strictly ordered as the case demands.
    EqualRecords,
    /// Both engines reject the script.
    BothRefuse,
    /// The jobs fail in the same step, after equal records.
    BothFail,
    /// The final tables are equal, but the records that lead to them differ.
    EqualTable,
    /// The final tables differ.
    OtherTable,
    /// Flink rejects a script that our engine accepts.
    OnlyFlinkRefuses,
    /// Our engine rejects a script that Flink accepts.
    OnlyWeRefuse,
    /// Flink's job fails while ours is still running.
    FlinkFailsFirst,
    /// Our job fails first, or our engine panics.
    WeFailFirst,
}

impl Agreement {
    /// Whether the engines behave identically.
    pub fn is_equal(self) -> bool {
        matches!(self, Self::EqualRecords | Self::BothRefuse | Self::BothFail)
    }

    /// Whether acceptance and the final table are the same.
    pub fn agrees(self) -> bool {
        self.is_equal() || self == Self::EqualTable
    }
}

/// The result of comparing one case.
#[derive(Clone, Debug)]
pub struct CaseComparison {
    /// How closely the engines agree.
    pub agreement: Agreement,
    /// The first difference, or the errors.
    pub difference: String,
    /// Names of the Flink defects that `run` warns about.
    pub warnings: Vec<&'static str>,
    /// Whether a warning predicts this kind of disagreement.
    pub is_predicted: bool,
}

impl CaseComparison {
    /// Runs a case on our engine and compares it with its recording. A panic counts as a failure.
    pub fn new(case: &Json) -> CaseComparison {
        catch_unwind(|| compare(case)).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default();
            let difference = format!("  internal error: {text}");
            let agreement = Agreement::WeFailFirst;
            CaseComparison { agreement, difference, warnings: Vec::new(), is_predicted: false }
        })
    }

    /// Whether the engines differ in a way that no warning predicts.
    pub fn is_unexplained(&self) -> bool {
        !self.agreement.is_equal() && !self.is_predicted
    }
}

fn compare(case: &Json) -> CaseComparison {
    let (agreement, difference) = classify(case, &run_script(case));
    let defects = parse(case).map(|script| defects_on(&script, &steps(case, &script)));
    let kinds = Vec::from_iter(defects.iter().flatten().map(|defect| defect.kind));
    let is_predicted = kinds.iter().any(|kind| predicts(kind, agreement, case));
    let warnings = kinds.iter().filter(|kind| !kind.is_limit()).map(|kind| kind.name).collect();
    CaseComparison { agreement, difference, warnings, is_predicted }
}

/// Whether a defect has the effect that a case has recorded.
pub fn predicts(defect: &DefectKind, agreement: Agreement, case: &Json) -> bool {
    let error = case["error"]["message"].as_str().unwrap_or_default();
    match defect.effect {
        DefectEffect::Refusal => {
            agreement == Agreement::OnlyFlinkRefuses && error.contains(defect.error)
        }
        DefectEffect::OwnLimit | DefectEffect::LateRows | DefectEffect::OfReplaced(_) => false,
        DefectEffect::Failure => agreement == Agreement::FlinkFailsFirst,
        DefectEffect::Rows => agreement == Agreement::OtherTable,
    }
}

fn classify(case: &Json, (outputs, error): &JobResult) -> (Agreement, String) {
    // The step before which a job ends, unless it is refused.
    let end = |error: &Json| if error.is_null() { Some(u64::MAX) } else { error["step"].as_u64() };
    let recorded = case["outputs"].as_object().into_iter().flat_map(|places| places.keys());
    let places = Vec::from_iter(outputs.keys().chain(recorded).filter(|place| is_compared(place)));
    let has_same_table = |place: &String| {
        let ours = outputs.get(place).map(Vec::as_slice).unwrap_or_default();
        final_table(case, place, ours) == final_table(case, place, list(&case["outputs"][place]))
    };
    let agreement = match (end(error), end(&case["error"])) {
        (None, None) => Agreement::BothRefuse,
        (None, _) => Agreement::OnlyWeRefuse,
        (_, None) => Agreement::OnlyFlinkRefuses,
        (ours, flink) if ours < flink => Agreement::WeFailFirst,
        (ours, flink) if ours > flink => Agreement::FlinkFailsFirst,
        (Some(end), _) => match difference(case, outputs, end) {
            None if error.is_null() => return (Agreement::EqualRecords, String::new()),
            None => Agreement::BothFail,
            Some(first) if places.iter().copied().all(has_same_table) => {
                return (Agreement::EqualTable, first);
            }
            Some(first) => return (Agreement::OtherTable, first),
        },
    };
    (agreement, format!("  error\n    got      {error}\n    recorded {}", case["error"]))
}

/// Returns the rows that a reader of these records has in the end, each with its count.
fn final_table(case: &Json, place: &str, records: &[Json]) -> BTreeMap<String, i64> {
    let takes_upserts = parse(case).is_ok_and(|script| {
        let mut sinks = script.outputs().into_iter().filter_map(|output| output.target);
        sinks.any(|table| table.place == place && !table.key.is_empty())
    });
    let (mut counts, mut latest) = (BTreeMap::new(), BTreeMap::new());
    let mut add = |row: &str, times: i64| *counts.entry(row.to_string()).or_insert(0) += times;
    for record in records {
        let (text, event) = (record["value"].as_str(), parsed(&record["value"]));
        let line = text.filter(|_| place.starts_with("print:"));
        if let Some((kind, row)) = line.and_then(|line| line.split_once('[')) {
            add(row, if kind.starts_with('-') { -1 } else { 1 });
        } else if event["op"].is_string() && event.get("after").is_some() {
            add(&event["before"].to_string(), -i64::from(event["before"].is_object()));
            add(&event["after"].to_string(), i64::from(event["after"].is_object()));
        } else if takes_upserts && let Some(key) = record["key"].as_str() {
            latest.insert(key, text.map(|text| format!("{key} {text}")));
        } else {
            add(&format!("{} {}", record["key"], record["value"]), 1);
        }
    }
    latest.values().flatten().for_each(|row| add(row, 1));
    counts.retain(|_, times| *times != 0);
    counts
}

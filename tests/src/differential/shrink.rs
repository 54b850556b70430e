//! Shrinks a case to fewer statements and records on which the engines still differ in the same
//! way.

use std::collections::BTreeMap;
use std::panic::catch_unwind;

use serde_json::{Value as Json, json};
use stormglass_runner::parallel::Next;
use stormglass_runner::shrink::{Search, ShrinkBudget};
use stormglass_runner::trial::Failure;

use super::case::{list, parse, parsed};
use super::comparison::{Agreement, CaseComparison};
use super::recorder::CaseRecorder;

/// Number of leading words that must match for two Flink errors to count as the same.
const ERROR_WORDS: usize = 3;

struct EngineDifference<'a> {
    recorder: &'a CaseRecorder,
    original: &'a Json,
    agreement: Agreement,
}

impl Failure for EngineDifference<'_> {
    type Input = Json;

    fn key(&self, case: &Json) -> String {
        case.to_string()
    }

    fn is_valid(&self, case: &Json) -> bool {
        let is_refused = catch_unwind(|| parse(case).is_err()).unwrap_or(false);
        is_refused == (self.agreement == Agreement::OnlyWeRefuse)
    }

    fn is_reproduced(&self, case: &Json) -> bool {
        self.recorder.record(case).is_ok_and(|case| {
            let comparison = CaseComparison::new(&case);
            comparison.agreement == self.agreement
                && comparison.is_unexplained()
                && error_words(&case).eq(error_words(self.original))
        })
    }
}

fn error_words(case: &Json) -> impl Iterator<Item = &str> {
    case["error"]["message"].as_str().unwrap_or_default().split(' ').take(ERROR_WORDS)
}

/// Returns the smallest case that this number of runs finds. It is not recorded yet.
pub fn shrink(recorder: &CaseRecorder, case: &Json, agreement: Agreement, runs: u64) -> Json {
    let failure = EngineDifference { recorder, original: case, agreement };
    let mut progress = |_: u64, _: &'static str, _: &Json| Next::Continue;
    let budget = ShrinkBudget { runs, jobs: 1 };
    let mut search = Search::new(failure, case.clone(), budget, &mut progress);
    search.accept_first(vec![with(case, "crash_after_step", Json::Null)]);
    while search.accept_first(with_fewer_statements(&search.best)).is_some() {}
    if matches!(agreement, Agreement::OnlyFlinkRefuses | Agreement::OnlyWeRefuse) {
        return with_records(&search.best, &[]);
    }
    search.shrink_list(records, with_records);
    search.best
}

fn with(case: &Json, field: &str, value: Json) -> Json {
    let mut case = case.clone();
    case[field] = value;
    case
}

/// Returns the input records of a case with their places, in the order of their steps.
pub fn records(case: &Json) -> Vec<(String, Json)> {
    let mut records = Vec::new();
    for (place, all) in case["inputs"].as_object().into_iter().flatten() {
        records.extend(list(all).iter().map(|record| (place.clone(), record.clone())));
    }
    records.sort_by_key(|(_, record)| record["step"].as_u64());
    records
}

/// Returns the case with these inputs. A change event is left out with the row that it retracts.
fn with_records(case: &Json, records: &[(String, Json)]) -> Json {
    let (mut inputs, mut live) = (BTreeMap::<&String, Vec<&Json>>::new(), Vec::new());
    for (place, record) in records {
        let event = parsed(&record["value"]);
        if event["before"].is_object() {
            let old = (place, event["before"].clone());
            let Some(at) = live.iter().position(|row| *row == old) else { continue };
            live.remove(at);
        }
        live.push((place, event["after"].clone()));
        inputs.entry(place).or_default().push(record);
    }
    with(case, "inputs", json!(inputs))
}

fn is_separator(letter: char) -> bool {
    !letter.is_alphanumeric() && letter != '_'
}

fn mentions(text: &str, name: &str) -> bool {
    text.split(is_separator).any(|word| word == name)
}

/// Returns the name of the view or table that a statement declares without writing to it.
fn declared(statement: &str) -> Option<&str> {
    let table = statement.strip_prefix("CREATE TABLE ").filter(|rest| !mentions(rest, "SELECT"));
    table.or(statement.strip_prefix("CREATE VIEW "))?.split(is_separator).next()
}

/// Returns smaller variants of a case: ones that output a view directly, bypass a view, or omit a
/// setting.
fn with_fewer_statements(case: &Json) -> Vec<Json> {
    let text = case["script"].as_str().unwrap_or_default();
    let statements = Vec::from_iter(text.split_inclusive(";\n"));
    let (mut printing, mut others) = (Vec::new(), Vec::new());
    for (at, statement) in statements.iter().enumerate() {
        let (before, after) = (statements[..at].concat(), statements[at + 1..].concat());
        if statement.starts_with("SET ") {
            others.push(format!("{before}{after}"));
        }
        let Some(view) = declared(statement).filter(|_| mentions(statement, "VIEW")) else {
            continue;
        };
        let sink = "CREATE TABLE printed WITH ('connector' = 'print')";
        printing.push(format!("{before}{statement}{sink} AS SELECT * FROM {view};\n"));
        let earlier = statements[..at].iter().copied().filter_map(declared);
        for input in earlier.filter(|input| mentions(statement, input)) {
            let rename = |word: &str| match mentions(word, view) {
                true => word.replace(view, input),
                false => word.to_string(),
            };
            let after = String::from_iter(after.split_inclusive(is_separator).map(rename));
            others.push(format!("{before}{after}"));
        }
    }
    let scripts = printing.iter().chain(&others).map(|script| without_unused(script));
    let shorter = scripts.filter(|script| script.len() < text.len());
    shorter.map(|script| with(case, "script", script.into())).collect()
}

fn without_unused(script: &str) -> String {
    let mut kept = String::new();
    for statement in Vec::from_iter(script.split_inclusive(";\n")).into_iter().rev() {
        if declared(statement).is_none_or(|name| mentions(&kept, name)) {
            kept.insert_str(0, statement);
        }
    }
    kept
}

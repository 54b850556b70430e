//! Compares SQL results with Apache Flink's: columns, change logs and final tables.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use stormglass_api::component::Record;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::time::END;
use stormglass_api::topology::ReadPartition;
use stormglass_api::value::Value;
use stormglass_audit::auditor::SharedAuditor;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::SqlPlan;

use crate::{Outcome, entries, ordered, root};
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_reference_sql::schedule::visible_table;
use stormglass_reference_sql::table_input::ReadOrder;
use stormglass_reference_sql::with_reference;

/// Intended deviations from Flink, as (text that identifies the query, rule). A rule applies only
/// if our result equals that of the case's second reference system.
const DEVIATIONS: [(&str, &str); 2] = [
    ("RANK()", "rows of one time have the rank of the first of them, as the standard says"),
    ("LAG(", "the row before is another row, also among rows of one time, as the standard says"),
];

/// An input table of a case, and the position up to which it was read.
struct Table {
    name: String,
    /// Lines as a spout reads them, each with its event time if the table has watermarks.
    records: Vec<(String, Option<i64>)>,
    next_record: usize,
    watermark: i64,
}

fn csv_field(value: &Json) -> String {
    match value {
        Json::Null => String::new(),
        Json::String(text) => format!("\"{}\"", text.replace('"', "\"\"")),
        other => other.to_string(),
    }
}

fn pairs(value: &Json) -> impl Iterator<Item = (&str, &Json)> {
    let pairs = value.as_array().into_iter().flatten();
    pairs.filter_map(|pair| Some((pair[0].as_str()?, &pair[1])))
}

/// Builds the `CREATE TABLE` statement of an input table.
fn declaration(name: &str, table: &Json, rows: &[&Json]) -> String {
    let mut parts: Vec<String> = pairs(&table["schema"])
        .map(|(column, ty)| format!("`{column}` {}", ty.as_str().unwrap_or_default()))
        .collect();
    if let Some(watermark) = table["watermark"].as_str() {
        parts.push(format!("WATERMARK FOR {watermark}"));
    }
    let key: Vec<&str> =
        table["primary_key"].as_array().into_iter().flatten().filter_map(Json::as_str).collect();
    if !key.is_empty() {
        parts.push(format!("PRIMARY KEY ({}) NOT ENFORCED", key.join(", ")));
    }
    let kinds = || rows.iter().map(|row| &row[0]);
    let mode = if kinds().all(|kind| kind == "+I") && table["updating"] != true {
        "insert"
    } else if kinds().all(|kind| kind != "-U") && !key.is_empty() {
        "upsert"
    } else {
        "all"
    };
    let options = format!("'changelog-mode' = '{mode}', 'topic' = '{name}'");
    format!("CREATE TABLE {name} ({}) WITH ({options});\n", parts.join(", "))
}

/// Parses a time such as `2026-01-01 01:00:00.100` into milliseconds since 1970.
fn parse_time(text: &str) -> Option<i64> {
    let mut numbers: Vec<i64> =
        text.split(['-', ' ', ':', '.']).map(|part| part.parse().ok()).collect::<Option<_>>()?;
    numbers.resize(7, 0);
    let [year, month, day, hour, minute, second, rest] = numbers[..] else { return None };
    let (years, months) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let days = years * 365 + years / 4 - years / 100 + years / 400 + (153 * months + 2) / 5 + day;
    let seconds = (((days - 719_469) * 24 + hour) * 60 + minute) * 60 + second;
    Some(seconds * 1_000 + rest)
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(is) => json!(is),
        Value::Int(number) => json!(number),
        Value::Float(number) => json!(number),
        Value::Str(text) => json!(text.as_str()),
        other => json!(other.to_string()),
    }
}

/// Converts a value to the format of the recordings, where all timestamps have three fractional
/// digits.
fn recorded_form(value: &Value, ty: &str) -> Json {
    let Some(text) = value.as_str().filter(|_| ty.starts_with("TIMESTAMP")) else {
        return to_json(value);
    };
    let (time, zone) = text.split_at(text.trim_end_matches('Z').len());
    let (seconds, rest) = time.split_once('.').unwrap_or((time, ""));
    json!(format!("{seconds}.{:0<3}{zone}", rest.trim_end_matches('0')))
}

/// Folds a change log into the final table, with rows sorted by their text.
fn materialize(changes: &[Change]) -> Vec<Json> {
    let mut rows: BTreeMap<String, (i64, Json)> = BTreeMap::new();
    for (_, change) in changes {
        let row = json!(change[1..]);
        let adds = change[0] == "+I" || change[0] == "+U";
        rows.entry(row.to_string()).or_insert((0, row)).0 += if adds { 1 } else { -1 };
    }
    let repeat = |(times, row): (i64, Json)| (0..times).map(move |_| row.clone());
    rows.into_values().flat_map(repeat).collect()
}

/// Number of input rows fed before a change was emitted, and the change.
type Change = (usize, Vec<Json>);

/// Runs the query of a case and returns its columns and its change log.
fn run_query(case: &Json) -> Result<(Vec<String>, Vec<Change>), String> {
    let folders = || entries(&root()).into_iter().filter(|path| path.is_dir());
    let input = case["input"].as_str().map(|name| {
        let file = folders().map(|folder| folder.join(name)).find(|file| file.is_file());
        ordered::read(&file.unwrap_or_else(|| panic!("there is no {name}")))
    });
    let input = input.as_ref().unwrap_or(case);
    let statements: Vec<&str> =
        case["before"].as_array().into_iter().flatten().filter_map(Json::as_str).collect();
    let query = format!("{};\n{}", statements.join(";\n"), case["query"].as_str().unwrap_or(""));
    let events: Vec<&Json> = input["events"].as_array().into_iter().flatten().collect();
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let (mut script, mut tables) = (String::new(), Vec::new());
    for (name, table) in pairs(&input["tables"]) {
        // Skip tables that the query does not mention.
        if !query.split(|letter| !is_word(letter)).any(|word| word == name) {
            continue;
        }
        let rows: Vec<&Json> = table["rows"].as_array().into_iter().flatten().collect();
        script += &declaration(name, table, &rows);
        let stored: Vec<&str> = pairs(&table["schema"])
            .filter(|(_, ty)| !ty.as_str().is_some_and(|ty| ty.starts_with("AS ")))
            .map(|(column, _)| column)
            .collect();
        let time_column = table["watermark"].as_str().and_then(|text| text.split(' ').next());
        let time_index = stored.iter().position(|column| Some(*column) == time_column);
        let is_insert_only = rows.iter().all(|row| row[0] == "+I") && table["updating"] != true;
        let table_events = events.iter().copied().filter(|event| event[0] == name);
        let records = rows.iter().copied().chain(table_events).map(|row| {
            let values = row.as_array().map_or(&[][..], |row| &row[usize::from(is_insert_only)..]);
            let line: Vec<String> = values.iter().map(csv_field).collect();
            (line.join(","), time_index.and_then(|at| parse_time(row[at + 1].as_str()?)))
        });
        tables.push(Table {
            name: name.to_string(),
            records: records.collect(),
            next_record: 0,
            watermark: i64::MIN,
        });
    }
    script += &query;
    let plan = SqlPlan::read(&script).map_err(|error| {
        format!("{} ({}) at `{}`", error.message, error.help, &script[error.span])
    })?;
    let delay = |name: &str| plan.watermark(name).unwrap_or(0);
    let topology = plan.plan("case").map(with_reference).map_err(|error| error.message)?;
    let topology = topology.build().map_err(|error| error.to_string())?;
    let mut harness = TopologyHarness::new(&topology);
    let auditor = SharedAuditor::attach(&mut harness, stormglass_audit_sql::specification);
    let reads = |name: &str| topology.find(name).is_some();
    let mut order: Vec<usize> = Vec::new();
    let named = input["order"].as_array().into_iter().flatten().filter_map(Json::as_str);
    let named = named.chain(events.iter().filter_map(|event| event[0].as_str()));
    let table_index = |name: &str| tables.iter().position(|table| table.name == name);
    order.extend(named.filter_map(table_index));
    for (at, table) in tables.iter().enumerate() {
        let known = order.iter().filter(|other| **other == at).count();
        order.extend((known..table.records.len()).map(|_| at));
    }
    let columns = plan.columns();
    let change = |kind: &Value, row: &[Value]| -> Vec<Json> {
        let values = row.iter().zip(&columns).map(|(value, (_, ty))| recorded_form(value, ty));
        [to_json(kind)].into_iter().chain(values).collect()
    };
    let (mut changelog, mut outputs, mut read) = (Vec::new(), Vec::new(), Vec::new());
    let steps = order.len();
    let ends = (0..tables.len()).map(|at| (steps + 1, at, true));
    for (after, at, ends) in (1..).zip(order).map(|(n, at)| (n, at, false)).chain(ends) {
        let table = &mut tables[at];
        let name = table.name.clone();
        let result = if !reads(&name) {
            Ok(())
        } else if ends {
            harness.watermark(&name, END)
        } else {
            let (line, time) = &table.records[table.next_record];
            let record = Record::new(Instant::ZERO, line.as_str());
            read.push((name.clone(), record));
            table.next_record += 1;
            harness.record(&name, line).and_then(|()| match time {
                Some(time) if time - delay(&name) > table.watermark => {
                    table.watermark = time - delay(&name);
                    harness.watermark(&name, table.watermark)
                }
                _ => Ok(()),
            })
        };
        result.map_err(|error| error.0)?;
        let published = harness.take_published();
        changelog.extend(published.iter().map(|row| (after, change(&row[0], &row[1..]))));
        outputs.extend(published);
    }
    if let Some(violation) = auditor.get().violation() {
        return Err(format!("an operator {violation}"));
    }
    let input = topology.spouts().map(|spout| {
        let records =
            read.iter().filter(|entry| entry.0 == spout.name).map(|entry| entry.1.clone());
        ReadPartition::only(&spout.name, records)
    });
    // Late rows and retractions of unknown rows are rules of the engine, not of the query.
    let rules = topology.components().iter().flat_map(|bolt| auditor.get().rules(bolt.id).to_vec());
    if rules.count() == 0 && harness.late().is_empty() {
        let query = &JobOracle::of(&topology).expect("it has a reference").sinks[0].query;
        let batch_result =
            query.batch_result_of_run(&Vec::from_iter(input), ReadOrder::ByPartition);
        let wrong =
            batch_result.map_err(|why| why.to_string())?.difference(&visible_table(&outputs, None));
        if !wrong.is_empty() {
            return Err(format!("the table differs from the batch result by {wrong:?}"));
        }
    }
    let columns = columns.iter().map(|(name, ty)| format!("{name} {ty}"));
    Ok((columns.collect(), changelog))
}

/// Sorts the changes of each step by their text, because Flink emits them in hash table order.
fn sorted(mut changes: Vec<Change>) -> Vec<Change> {
    changes.sort_by_cached_key(|(after, change)| (*after, json!(change).to_string()));
    changes
}

/// Runs a case. A difference counts as "not run" only if the case uses an unsupported setting that
/// affects results.
pub(super) fn run(case: &Json) -> Outcome {
    let outcome = compare(case);
    let mut settings = case["config"].as_object().into_iter().flatten();
    let missing = settings.find_map(|(name, value)| match (name.as_str(), value.as_str()?) {
        ("table.local-time-zone", zone) if zone != "UTC" => Some("time zones other than UTC"),
        ("table.exec.mini-batch.enabled", "true") => Some("mini-batches"),
        ("table.exec.state.ttl", _) => Some("a time to live of state"),
        _ => None,
    });
    match (outcome, missing) {
        (Outcome::Differs(_), Some(missing)) => Outcome::NotRun(missing),
        (outcome, _) => outcome,
    }
}

fn compare(case: &Json) -> Outcome {
    let query = case["query"].as_str().unwrap_or_default();
    let rule = DEVIATIONS.iter().find(|(word, _)| query.contains(word)).map(|(_, rule)| *rule);
    let (columns, changes) = match run_query(case) {
        Ok(found) => found,
        Err(why) => {
            return Outcome::Differs(format!("  {why}"));
        }
    };
    let result = json!(materialize(&changes));
    let list = |name: &str| case[name].as_array().cloned().unwrap_or_default();
    let strip_modifiers = |column: &Json| {
        let column = column.as_str().unwrap_or_default();
        column.replace(" NOT NULL", "").replace(" *ROWTIME*", "")
    };
    let recorded: Vec<String> = list("columns").iter().map(strip_modifiers).collect();
    if columns != recorded {
        return Outcome::Differs(format!(
            "  columns\n    recorded {recorded:?}\n    got      {columns:?}"
        ));
    }
    // Where Flink deviates from the standard, a second system supplies the expected result.
    if let Some(rule) = rule
        && result == case["elsewhere"]["result"]
    {
        return Outcome::DiffersByDesign(rule);
    }
    let (got, recorded) = match case["result_only"] == true {
        true => (result.as_array().cloned().unwrap_or_default(), list("result")),
        false => {
            let after = list("after").into_iter().filter_map(|after| after.as_u64());
            let rows = list("changelog").into_iter().filter_map(|row| row.as_array().cloned());
            let recorded = after.map(|after| after as usize).zip(rows).collect();
            let lines = |changes: Vec<Change>| -> Vec<Json> {
                sorted(changes).into_iter().map(|(after, row)| json!([after, row])).collect()
            };
            (lines(changes), lines(recorded))
        }
    };
    match (0..got.len().max(recorded.len())).find(|at| got.get(*at) != recorded.get(*at)) {
        None => Outcome::Equal,
        Some(at) => {
            let row = |rows: &[Json]| rows.get(at).map_or("nothing more".into(), Json::to_string);
            let (recorded, got) = (row(&recorded), row(&got));
            Outcome::Differs(format!("  {query}\n    recorded {recorded}\n    got      {got}"))
        }
    }
}

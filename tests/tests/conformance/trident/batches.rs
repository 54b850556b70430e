//! Transactional and opaque spouts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::{Value as Json, json};
use stormglass_engine::micro_batches::batch_table::{BatchTable, TableKind};
use stormglass_engine::micro_batches::batches::{BatchAttempt, BatchCoordinator, BatchStep};
use stormglass_engine::micro_batches::spouts::PartitionBatches;
use stormglass_engine::model::ids::{Partition, Txid};

use super::columns::{self, Row};
use super::{kind, output_fields, stored};

/// Key of an ungrouped aggregate.
const GLOBAL_KEY: &str = "$all";

/// Reason why a batch attempt stops.
enum Stop {
    /// The case injects a failure here.
    Failed,
    /// The test does not support the case.
    Unknown(String),
}

/// Replays a case on a spout and a table.
struct Replayer<'a> {
    case: &'a Json,
    /// Entries of each partition. An entry holds the rows of one step, or a single row.
    log: Vec<Vec<Vec<Row>>>,
    /// Whether each entry is a single row, as for an opaque spout with one partition.
    has_single_rows: bool,
    spout: PartitionBatches,
    kind: TableKind,
    table: BatchTable<String, i64>,
    undoes_attempts: bool,
    failure_points: BTreeSet<&'a str>,
    output_fields: BTreeSet<&'a str>,
    /// Rows of the current batch, per partition.
    batch_rows: Vec<Vec<Row>>,
    current: BatchAttempt,
    rows: Vec<Json>,
}

fn new(case: &Json, undoes_attempts: bool) -> Replayer<'_> {
    let parameters = &case["parameters"];
    let opaque = parameters["spout"] == "opaque";
    let is_partitioned =
        parameters.get("partitions").is_some() || parameters.get("spouts").is_some();
    let mut log: Vec<Vec<Vec<Row>>> = Vec::new();
    for step in case["input"].as_array().into_iter().flatten() {
        let rows = |of: &Json| of.as_array().into_iter().flatten().map(columns::row).collect();
        let parts: Vec<Vec<Row>> = match step["rows"].as_array() {
            Some(parts) if is_partitioned => parts.iter().map(rows).collect(),
            _ => vec![rows(&step["rows"])],
        };
        log.resize(parts.len(), Vec::new());
        for (entries, part) in log.iter_mut().zip(parts) {
            match opaque && !is_partitioned {
                true => entries.extend(part.into_iter().map(|row| vec![row])),
                false => entries.push(part),
            }
        }
    }
    let fails = parameters["fails"].as_array().into_iter().flatten().filter_map(Json::as_str);
    let spout = if opaque { PartitionBatches::opaque() } else { PartitionBatches::transactional() };
    Replayer {
        case,
        log,
        has_single_rows: opaque && !is_partitioned,
        spout,
        kind: kind(case),
        table: BatchTable::new(kind(case)),
        undoes_attempts,
        failure_points: fails.collect(),
        output_fields: output_fields(case),
        batch_rows: Vec::new(),
        current: BatchAttempt { txid: Txid(0), attempt: 0 },
        rows: Vec::new(),
    }
}

/// Replays a case with one batch in flight at a time.
pub(crate) fn replay(case: &Json, undoes_attempts: bool) -> Result<Vec<Json>, String> {
    let mut play = new(case, undoes_attempts);
    let mut batches = BatchCoordinator::new(1);
    let last = case["parameters"]["batches"].as_u64().unwrap_or(play.steps());
    loop {
        let steps = batches.next_steps(|txid| u64::from(txid.0) <= last);
        if steps.is_empty() {
            return Ok(play.rows);
        }
        for step in steps {
            let (attempt, result) = match step {
                BatchStep::Emit(of) => (of, play.process(of)),
                BatchStep::Commit(of) => (of, play.commit()),
            };
            match result {
                Err(Stop::Unknown(what)) => return Err(what),
                Err(Stop::Failed) => _ = batches.on_step_failed(attempt),
                Ok(()) if batches.on_step_done(attempt) => play.spout.on_committed(attempt.txid),
                Ok(()) => {}
            }
        }
    }
}

/// Replays a case with several batches in flight. One task processes them in order, and the state
/// receives the commits.
pub(crate) fn replay_pipelined(case: &Json) -> Result<Vec<Json>, String> {
    let mut play = new(case, true);
    let max_pending =
        case["parameters"]["maxSpoutPending"].as_u64().ok_or("no number of batches")?;
    let (mut batches, last) = (BatchCoordinator::new(max_pending as u32), play.steps());
    let (mut emitted, mut processed, mut committed) = (Vec::new(), Vec::new(), Vec::new());
    let (mut queue, mut counts) = (VecDeque::new(), BTreeMap::new());
    loop {
        let steps = batches.next_steps(|txid| u64::from(txid.0) <= last);
        let is_idle = steps.is_empty();
        for step in steps {
            let (BatchStep::Emit(batch_attempt) | BatchStep::Commit(batch_attempt)) = step;
            let BatchAttempt { txid: Txid(txid), attempt } = batch_attempt;
            let batch = json!({"batch": txid, "attempt": attempt});
            if matches!(step, BatchStep::Emit(_)) {
                play.read(batch_attempt);
                emitted.extend(play.batch_rows.iter().map(|_| batch.clone()));
                let rows = play.batch_rows.concat().len();
                counts.insert(batch_attempt.txid, rows);
                queue.push_back((batch_attempt, batch, rows));
                continue;
            }
            let rows = counts[&batch_attempt.txid];
            // The state is not notified of an empty batch.
            if rows > 0 {
                let update = vec![json!([txid, attempt]); rows];
                committed.extend([json!({"begin": txid}), json!({"update": update})]);
                committed.push(json!({"commit": txid}));
            }
            if batches.on_step_done(batch_attempt) {
                play.spout.on_committed(batch_attempt.txid);
            }
        }
        if !is_idle {
            continue;
        }
        let Some((attempt, batch, rows)) = queue.pop_front() else {
            return Ok([emitted, processed, committed].concat());
        };
        processed.extend(vec![batch; rows]);
        let failure_point = format!("{}/{}@fail", attempt.txid.0, attempt.attempt);
        match rows > 0 && play.failure_points.remove(failure_point.as_str()) {
            true => _ = batches.on_step_failed(attempt),
            false => _ = batches.on_step_done(attempt),
        }
    }
}

impl<'a> Replayer<'a> {
    fn steps(&self) -> u64 {
        self.case["input"].as_array().map_or(0, Vec::len) as u64
    }

    fn output(&mut self, fields: Json) {
        let BatchAttempt { txid, attempt } = self.current;
        let after = u64::from(txid.0 - 1).min(self.steps() - 1);
        let mut row = json!({"after": after, "batch": txid.0, "attempt": attempt});
        if let (Json::Object(row), Json::Object(more)) = (&mut row, fields) {
            row.extend(more);
        }
        self.rows.push(row);
    }

    /// Fails the attempt if the case injects a failure at this point. Each failure fires once.
    fn maybe_fail(&mut self, place: &str) -> Result<(), Stop> {
        let BatchAttempt { txid, attempt } = self.current;
        if self.failure_points.remove(format!("{}/{attempt}@{place}", txid.0).as_str()) {
            self.output(json!({"fails": place}));
            return Err(Stop::Failed);
        }
        Ok(())
    }

    /// Reads a batch from the partitions that are available.
    fn read(&mut self, attempt: BatchAttempt) {
        self.current = attempt;
        let outage_key = |at: usize| format!("{}/{}#{at}", attempt.txid.0, attempt.attempt);
        let available = (0..self.log.len())
            .filter(|at| !self.failure_points.contains(outage_key(*at).as_str()));
        let there: Vec<Partition> = available.map(|at| Partition(at as u16)).collect();
        let count = if self.has_single_rows { 2 + u64::from(attempt.attempt) } else { 1 };
        let log = &self.log;
        let ranges = self.spout.read(attempt.txid, &there, |partition, from| {
            (from + count).min(log[usize::from(partition.0)].len() as u64)
        });
        let rows = |(at, log): (usize, &Vec<Vec<Row>>)| {
            let range = ranges.get(&Partition(at as u16)).cloned().unwrap_or_default();
            log[range.start as usize..range.end as usize].concat()
        };
        self.batch_rows = self.log.iter().enumerate().map(rows).collect();
    }

    /// Runs the processing phase of a batch attempt, which precedes the commit.
    fn process(&mut self, attempt: BatchAttempt) -> Result<(), Stop> {
        if attempt.attempt > 0 && self.undoes_attempts {
            self.table.roll_back(attempt.txid);
        }
        self.read(attempt);
        if self.output_fields.contains("emits") {
            for (at, rows) in self.batch_rows.clone().into_iter().enumerate() {
                match self.case["parameters"].get("partitions") {
                    Some(_) => self.output(json!({"partition": at, "emits": rows})),
                    None => self.output(json!({"emits": rows})),
                }
            }
        }
        let rows = self.batch_rows.concat();
        if !rows.is_empty() {
            self.maybe_fail("each")?;
        }
        for name in self.output_fields.clone() {
            let results = match name {
                "after" | "batch" | "attempt" | "partition" | "emits" | "fails" => continue,
                "stores" | "new" | "newValues" | "update" => continue,
                "query" => {
                    let query = |(key, number): &Row| {
                        json!([key, number, self.table.row(key).map(|row| row.value)])
                    };
                    rows.iter().map(query).collect()
                }
                _ => columns::aggregate(name, self.width(name), &self.batch_rows)
                    .ok_or_else(|| Stop::Unknown(format!("unknown rows `{name}`")))?,
            };
            self.emit(name, results)?;
        }
        Ok(())
    }

    /// Number of values that rows with this name have.
    fn width(&self, name: &str) -> usize {
        let rows = self.case["output"].as_array().into_iter().flatten();
        rows.filter_map(|row| row[name].as_array()).map(Vec::len).next().unwrap_or_default()
    }

    /// Emits rows one by one. The batch can fail after each row.
    fn emit(&mut self, name: &str, rows: Vec<Json>) -> Result<(), Stop> {
        for row in rows {
            self.output(json!({name: row}));
            self.maybe_fail("after")?;
        }
        Ok(())
    }

    /// Runs the commit phase: stores the batch and emits the new values.
    fn commit(&mut self) -> Result<(), Stop> {
        if self.output_fields.contains("update") {
            // Each non-empty partition passes its rows to the state in one call.
            for rows in self.batch_rows.clone().into_iter().filter(|rows| !rows.is_empty()) {
                self.output(json!({"update": rows}));
                self.emit("newValues", vec![json!([rows.len()])])?;
            }
            return Ok(());
        }
        if !self.output_fields.contains("stores") {
            return Ok(());
        }
        let recorded = self.case["output"].as_array().into_iter().flatten();
        let global_key =
            recorded.filter_map(|row| row["stores"].get(GLOBAL_KEY)).next().map(|_| GLOBAL_KEY);
        let sums = columns::sums(&self.batch_rows.concat(), global_key);
        self.table.begin(self.current.txid);
        let (mut changed, mut new) = (serde_json::Map::new(), Vec::new());
        for (key, sum) in sums {
            let written = self.table.update(key.clone(), |old| old.unwrap_or(&0) + sum);
            let row = self.table.row(&key).expect("it was just updated");
            if written.map_err(|refused| Stop::Unknown(refused.to_string()))? {
                changed.insert(key.clone(), stored(self.kind, row));
            }
            new.push(if global_key.is_some() {
                json!([row.value])
            } else {
                json!([key, row.value])
            });
        }
        if !changed.is_empty() {
            self.output(json!({"stores": changed}));
            self.maybe_fail("afterStore")?;
        }
        let name = ["new", "newValues"].into_iter().find(|name| self.output_fields.contains(name));
        name.map_or(Ok(()), |name| self.emit(name, new))
    }
}

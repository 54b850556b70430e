//! Transactional and opaque spouts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::{Value as Json, json};
use stormglass_engine::micro_batches::batch_table::{BatchTable, TableKind};
use stormglass_engine::micro_batches::batches::{BatchAttempt, BatchStep, Batches};
use stormglass_engine::micro_batches::spouts::PartitionBatches;
use stormglass_engine::model::ids::{Partition, Txid};

use super::columns::{self, Row};
use super::{kind, names, stored};

/// The key of a value that is not grouped.
const ALL: &str = "$all";

/// Why a batch does not go on.
enum Stop {
    /// The case wants it to fail here.
    Failed,
    /// The test cannot play it.
    Unknown(String),
}

/// A topology: a spout, a table, and what the case shows.
struct Play<'a> {
    case: &'a Json,
    /// For each partition, what it has: the rows of a step, or single rows.
    log: Vec<Vec<Vec<Row>>>,
    /// An opaque spout reads single rows, if it has one partition.
    single: bool,
    spout: PartitionBatches,
    kind: TableKind,
    table: BatchTable<String, i64>,
    takes_back: bool,
    fails: BTreeSet<&'a str>,
    names: BTreeSet<&'a str>,
    /// The rows that the batch under way has of each partition.
    parts: Vec<Vec<Row>>,
    now: BatchAttempt,
    rows: Vec<Json>,
}

fn new(case: &Json, takes_back: bool) -> Play<'_> {
    let parameters = &case["parameters"];
    let opaque = parameters["spout"] == "opaque";
    let several = parameters.get("partitions").is_some() || parameters.get("spouts").is_some();
    let mut log: Vec<Vec<Vec<Row>>> = Vec::new();
    for step in case["input"].as_array().into_iter().flatten() {
        let rows = |of: &Json| of.as_array().into_iter().flatten().map(columns::row).collect();
        let parts: Vec<Vec<Row>> = match step["rows"].as_array() {
            Some(parts) if several => parts.iter().map(rows).collect(),
            _ => vec![rows(&step["rows"])],
        };
        log.resize(parts.len(), Vec::new());
        for (of, part) in log.iter_mut().zip(parts) {
            match opaque && !several {
                true => of.extend(part.into_iter().map(|row| vec![row])),
                false => of.push(part),
            }
        }
    }
    let fails = parameters["fails"].as_array().into_iter().flatten().filter_map(Json::as_str);
    let spout = if opaque { PartitionBatches::opaque() } else { PartitionBatches::transactional() };
    Play {
        case,
        log,
        single: opaque && !several,
        spout,
        kind: kind(case),
        table: BatchTable::new(kind(case)),
        takes_back,
        fails: fails.collect(),
        names: names(case),
        parts: Vec::new(),
        now: BatchAttempt { txid: Txid(0), attempt: 0 },
        rows: Vec::new(),
    }
}

/// One batch at a time.
pub(crate) fn play(case: &Json, takes_back: bool) -> Result<Vec<Json>, String> {
    let mut play = new(case, takes_back);
    let mut batches = Batches::new(1);
    let last = case["parameters"]["batches"].as_u64().unwrap_or(play.steps());
    loop {
        let steps = batches.steps(|txid| u64::from(txid.0) <= last);
        if steps.is_empty() {
            return Ok(play.rows);
        }
        for step in steps {
            let (of, done) = match step {
                BatchStep::Emit(of) => (of, play.process(of)),
                BatchStep::Commit(of) => (of, play.commit()),
            };
            match done {
                Err(Stop::Unknown(what)) => return Err(what),
                Err(Stop::Failed) => _ = batches.failed(of),
                Ok(()) if batches.done(of) => play.spout.committed(of.txid),
                Ok(()) => {}
            }
        }
    }
}

/// Several batches under way: a task processes one after the other, and a state hears of commits.
pub(crate) fn several(case: &Json) -> Result<Vec<Json>, String> {
    let mut play = new(case, true);
    let most = case["parameters"]["maxSpoutPending"].as_u64().ok_or("no number of batches")?;
    let (mut batches, last) = (Batches::new(most as u32), play.steps());
    let (mut emitted, mut processed, mut committed) = (Vec::new(), Vec::new(), Vec::new());
    let (mut queue, mut counts) = (VecDeque::new(), BTreeMap::new());
    loop {
        let steps = batches.steps(|txid| u64::from(txid.0) <= last);
        let nothing = steps.is_empty();
        for step in steps {
            let (BatchStep::Emit(of) | BatchStep::Commit(of)) = step;
            let BatchAttempt { txid: Txid(txid), attempt } = of;
            let batch = json!({"batch": txid, "attempt": attempt});
            if matches!(step, BatchStep::Emit(_)) {
                play.read(of);
                emitted.extend(play.parts.iter().map(|_| batch.clone()));
                let rows = play.parts.concat().len();
                counts.insert(of.txid, rows);
                queue.push_back((of, batch, rows));
                continue;
            }
            let rows = counts[&of.txid];
            // A state does not hear of a batch without rows.
            if rows > 0 {
                let update = vec![json!([txid, attempt]); rows];
                committed.extend([json!({"begin": txid}), json!({"update": update})]);
                committed.push(json!({"commit": txid}));
            }
            if batches.done(of) {
                play.spout.committed(of.txid);
            }
        }
        if !nothing {
            continue;
        }
        let Some((of, batch, rows)) = queue.pop_front() else {
            return Ok([emitted, processed, committed].concat());
        };
        processed.extend(vec![batch; rows]);
        let place = format!("{}/{}@fail", of.txid.0, of.attempt);
        match rows > 0 && play.fails.remove(place.as_str()) {
            true => _ = batches.failed(of),
            false => _ = batches.done(of),
        }
    }
}

impl<'a> Play<'a> {
    fn steps(&self) -> u64 {
        self.case["input"].as_array().map_or(0, Vec::len) as u64
    }

    fn show(&mut self, more: Json) {
        let BatchAttempt { txid, attempt } = self.now;
        let after = u64::from(txid.0 - 1).min(self.steps() - 1);
        let mut row = json!({"after": after, "batch": txid.0, "attempt": attempt});
        if let (Json::Object(row), Json::Object(more)) = (&mut row, more) {
            row.extend(more);
        }
        self.rows.push(row);
    }

    /// Whether the attempt fails at a place; it does so once.
    fn fails(&mut self, place: &str) -> Result<(), Stop> {
        let BatchAttempt { txid, attempt } = self.now;
        if self.fails.remove(format!("{}/{attempt}@{place}", txid.0).as_str()) {
            self.show(json!({"fails": place}));
            return Err(Stop::Failed);
        }
        Ok(())
    }

    /// Reads a batch. A partition can be away.
    fn read(&mut self, of: BatchAttempt) {
        self.now = of;
        let away = |at: usize| format!("{}/{}#{at}", of.txid.0, of.attempt);
        let there = (0..self.log.len()).filter(|at| !self.fails.contains(away(*at).as_str()));
        let there: Vec<Partition> = there.map(|at| Partition(at as u16)).collect();
        let count = if self.single { 2 + u64::from(of.attempt) } else { 1 };
        let log = &self.log;
        let ranges = self.spout.read(of.txid, &there, |partition, from| {
            (from + count).min(log[usize::from(partition.0)].len() as u64)
        });
        let rows = |(at, log): (usize, &Vec<Vec<Row>>)| {
            let range = ranges.get(&Partition(at as u16)).cloned().unwrap_or_default();
            log[range.start as usize..range.end as usize].concat()
        };
        self.parts = self.log.iter().enumerate().map(rows).collect();
    }

    /// An attempt of a batch, up to what is stored.
    fn process(&mut self, of: BatchAttempt) -> Result<(), Stop> {
        if of.attempt > 0 && self.takes_back {
            self.table.take_back(of.txid);
        }
        self.read(of);
        if self.names.contains("emits") {
            for (at, rows) in self.parts.clone().into_iter().enumerate() {
                match self.case["parameters"].get("partitions") {
                    Some(_) => self.show(json!({"partition": at, "emits": rows})),
                    None => self.show(json!({"emits": rows})),
                }
            }
        }
        let rows = self.parts.concat();
        if !rows.is_empty() {
            self.fails("each")?;
        }
        for name in self.names.clone() {
            let made = match name {
                "after" | "batch" | "attempt" | "partition" | "emits" | "fails" => continue,
                "stores" | "new" | "newValues" | "update" => continue,
                "query" => {
                    let query = |(key, number): &Row| {
                        json!([key, number, self.table.row(key).map(|row| row.value)])
                    };
                    rows.iter().map(query).collect()
                }
                _ => columns::aggregate(name, self.width(name), &self.parts)
                    .ok_or_else(|| Stop::Unknown(format!("unknown rows `{name}`")))?,
            };
            self.give(name, made)?;
        }
        Ok(())
    }

    /// Number of values that rows with this name have.
    fn width(&self, name: &str) -> usize {
        let rows = self.case["output"].as_array().into_iter().flatten();
        rows.filter_map(|row| row[name].as_array()).map(Vec::len).next().unwrap_or_default()
    }

    /// Gives rows out, one after the other. Behind them the batch can fail.
    fn give(&mut self, name: &str, rows: Vec<Json>) -> Result<(), Stop> {
        for row in rows {
            self.show(json!({name: row}));
            self.fails("after")?;
        }
        Ok(())
    }

    /// What is stored, and what comes out behind it.
    fn commit(&mut self) -> Result<(), Stop> {
        if self.names.contains("update") {
            // Each partition with rows gives them to its state in one call.
            for rows in self.parts.clone().into_iter().filter(|rows| !rows.is_empty()) {
                self.show(json!({"update": rows}));
                self.give("newValues", vec![json!([rows.len()])])?;
            }
            return Ok(());
        }
        if !self.names.contains("stores") {
            return Ok(());
        }
        let recorded = self.case["output"].as_array().into_iter().flatten();
        let all = recorded.filter_map(|row| row["stores"].get(ALL)).next().map(|_| ALL);
        let sums = columns::sums(&self.parts.concat(), all);
        self.table.begin(self.now.txid);
        let (mut changed, mut new) = (serde_json::Map::new(), Vec::new());
        for (key, sum) in sums {
            let written = self.table.update(key.clone(), |old| old.unwrap_or(&0) + sum);
            let row = self.table.row(&key).expect("it was just updated");
            if written.map_err(|refused| Stop::Unknown(refused.to_string()))? {
                changed.insert(key.clone(), stored(self.kind, row));
            }
            new.push(if all.is_some() { json!([row.value]) } else { json!([key, row.value]) });
        }
        if !changed.is_empty() {
            self.show(json!({"stores": changed}));
            self.fails("afterStore")?;
        }
        let name = ["new", "newValues"].into_iter().find(|name| self.names.contains(name));
        name.map_or(Ok(()), |name| self.give(name, new))
    }
}

//! Runs recorded topologies in a cluster, with a sink that notes the calls of `partitionPersist`.
//!
//! A record holds the rows that one step has for one partition. A batch is one fetch of one record,
//! so each attempt has the same rows. A batch fails by a commit that the sink never confirms.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use stormglass::connector::*;
use stormglass::prelude::*;
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_cluster::micro_batches::batch_table::{BatchTable, TableKind};
use stormglass_cluster::micro_batches::spouts::SpoutKind;
use stormglass_cluster::observation::step::StepKind;
use stormglass_format::scenario::Scenario;
use stormglass_tests::runs::{assert_passes, setup_with};

/// Fields of the output that only the cases of this module have.
const FIELDS: [&str; 5] = ["joined", "max", "spoutEmits", "update", "window"];
const WINDOW_SIZE: i64 = 3;
const HOUR_MS: i64 = 3_600_000;
const ROWS: ListState = ListState::new(0, "rows");

thread_local! {
    static CASE: RefCell<Json> = const { RefCell::new(Json::Null) };
    static COMMITS: RefCell<Vec<Commit>> = const { RefCell::new(Vec::new()) };
}

/// The calls of one sink task for one attempt of a batch.
struct Commit {
    generation: Generation,
    txid: Txid,
    /// The rows of each call of `persist`.
    updates: Vec<Vec<Json>>,
    has_failed: bool,
}

fn items(list: &Json) -> &[Json] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn first_output<'a>(case: &'a Json, field: &str) -> Option<&'a Json> {
    items(&case["output"]).iter().find_map(|row| row.get(field))
}

fn max_pending(case: &Json) -> Option<u64> {
    case["parameters"]["maxSpoutPending"].as_u64()
}

pub(crate) fn handles_case(case: &Json) -> bool {
    max_pending(case).is_some() || FIELDS.iter().any(|field| first_output(case, field).is_some())
}

fn partitions(case: &Json) -> Option<u64> {
    ["partitions", "spouts"].iter().find_map(|key| case["parameters"][key].as_u64())
}

fn rows_of(case: &Json, record: Root) -> &Json {
    let rows = &case["input"][record.offset() as usize]["rows"];
    if partitions(case).is_some() { &rows[usize::from(record.partition().0)] } else { rows }
}

/// Returns the batch whose first attempt fails, and the place or row at which it does.
fn failure(case: &Json) -> Option<(u32, Json)> {
    let text = case["parameters"]["fails"][0].as_str()?;
    if let Some((batch, place)) = text.split_once("/0@") {
        return Some((batch.parse().unwrap(), json!(place)));
    }
    let (key, number) = text.split_once('=').expect("only first attempts fail");
    let row = json!([key, number.parse::<i64>().unwrap()]);
    let step = items(&case["input"]).iter().position(|step| items(&step["rows"]).contains(&row))?;
    Some((step as u32 + 1, row))
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Int(number) => json!(number),
        Value::List(_) => value.items().iter().map(to_json).collect(),
        _ => json!(value.as_str()),
    }
}

#[derive(Clone, Debug)]
struct Steps(Json);

impl Spout for Steps {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["key", "number", "partition", "all"]);
    }

    fn next(&mut self, _: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let partition = i64::from(out.position().partition().0);
        for row in items(rows_of(&self.0, out.position())) {
            let (key, number) = (row[0].as_str().unwrap(), row[1].as_i64().unwrap());
            out.emit(&[key.into(), number.into(), partition.into(), Value::Int(0)]);
        }
        Ok(())
    }
}

/// An operator on the rows of one batch, as a user writes it: the barrier fires its timers.
#[derive(Clone, Copy, Debug)]
enum BatchBolt {
    Max,
    Join,
}

impl Bolt for BatchBolt {
    fn declare(&self, declarer: &mut Declarer) {
        let fields: &[&str] = match self {
            BatchBolt::Max => &["key", "number"],
            BatchBolt::Join => &["key", "left", "right"],
        };
        declarer.stream(fields).state(ROWS).flush_timers();
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        ROWS.add(cx, Value::List(Arc::new(tuple.values.to_vec())));
        let now = cx.stamp() / 1_000_000;
        cx.set_processing_timer(now + HOUR_MS);
        Ok(())
    }

    fn on_timer(&mut self, _: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let rows: Vec<Vec<Value>> = ROWS.get(cx).map(|row| row.items().to_vec()).collect();
        cx.clear();
        match self {
            BatchBolt::Max => {
                if let Some(row) = rows.iter().max_by_key(|row| row[1].as_int()) {
                    cx.emit(&row[..2]);
                }
            }
            BatchBolt::Join => {
                let side = |side: i64| rows.iter().filter(move |row| row[2] == Value::Int(side));
                for left in side(0) {
                    for right in side(1) {
                        cx.emit(&[left[0].clone(), left[1].clone(), right[1].clone()]);
                    }
                }
            }
        }
        Ok(())
    }
}

fn topology() -> TopologyBuilder {
    let case = CASE.with_borrow(Json::clone);
    let has_one_task = case["what"].as_str().is_some_and(|what| what.contains("in one task"));
    let tasks = partitions(&case).filter(|_| !has_one_task).unwrap_or(1) as u16;
    let mut builder = TopologyBuilder::new("recorded");
    builder.spout("steps", Steps(case.clone()), tasks);
    if let Some(result) = first_output(&case, "window") {
        let aggregate = if result[0].is_array() { COLLECT } else { SUM };
        let window = Window::count(WINDOW_SIZE).processing_time();
        let bolt = window.aggregate(&["all"], "", ("number", aggregate));
        builder.bolt("operator", bolt, 1).fields("steps", &["all"]);
    } else if first_output(&case, "max").is_some() {
        builder.bolt("operator", BatchBolt::Max, 1).fields("steps", &["all"]);
    } else if first_output(&case, "joined").is_some() {
        builder.bolt("operator", BatchBolt::Join, 2).fields("steps", &["key"]);
    } else {
        builder.sink("state", tasks).forward("steps", DEFAULT_STREAM).plain();
        return builder;
    }
    builder.sink("state", 1).shuffle("operator").plain();
    builder
}

#[derive(Clone, Debug, Encode, Decode)]
struct Write {
    checkpoint: CheckpointId,
    records: Vec<SinkRecord>,
}

impl MessageBody for Write {}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
struct NotedState {}

impl ExternalSystem for NotedState {
    type Request = Write;
    type Reply = SinkProgress;

    fn apply(&mut self, write: Write, cx: &mut SystemContext) -> Option<SinkProgress> {
        cx.publish(&write.records);
        Some(SinkProgress::Flushed(write.checkpoint))
    }
}

impl Connector for NotedState {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        DurableService::new(setup, self.clone())
    }

    fn sink(&self, setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        setup.writer(&[Delivery::Plain], StateWriter::default())
    }
}

#[derive(Clone, Debug, Default)]
struct StateWriter {
    updates: Vec<Vec<SinkRecord>>,
}

fn current_txid(cx: &SinkContext) -> Txid {
    SpoutKind::Opaque.txid(cx.barrier().expect("a batch is being committed"))
}

impl SinkWriter for StateWriter {
    fn write(&mut self, _: &SinkBatch, _: &mut SinkContext) {
        unreachable!("rows come only at the commit of their batch");
    }

    fn persist(&mut self, txid: Txid, rows: &[SinkBatch], cx: &mut SinkContext) {
        assert_eq!(txid, current_txid(cx));
        self.updates.push(rows.iter().flat_map(SinkBatch::records).collect());
    }

    fn flush(&mut self, checkpoint: CheckpointId, cx: &mut SinkContext) -> bool {
        let (generation, txid) = (cx.id().generation, current_txid(cx));
        // The ids of the first generation are consecutive.
        let has_failed = generation == Generation(1)
            && CASE.with_borrow(failure).is_some_and(|(batch, _)| batch == txid.0);
        let calls = std::mem::take(&mut self.updates);
        let row = |record: &SinkRecord| record.values.iter().map(to_json).collect::<Json>();
        let updates = calls.iter().map(|records| records.iter().map(row).collect()).collect();
        COMMITS.with_borrow_mut(|all| all.push(Commit { generation, txid, updates, has_failed }));
        if !has_failed {
            cx.send(Write { checkpoint, records: calls.concat() });
        }
        true
    }
}

/// The events of a run, each list in order.
struct Run<'a> {
    case: &'a Json,
    reads: Vec<(Generation, Root)>,
    /// The tuples that the sink's tasks have received.
    processed: Vec<(Generation, Root)>,
    /// The commits of the recorded batches, each with the rank of its id, from 1.
    commits: Vec<(u64, Commit)>,
}

fn run(case: &Json) -> Run<'_> {
    let (steps, partitions) = (items(&case["input"]).len(), partitions(case).unwrap_or(1));
    let (records, pending) = (steps as u64 * partitions, max_pending(case).unwrap_or(1));
    let text = format!(
        "name = 'recorded'
         recovery = 'micro-batches'
         guarantee = 'at-least-once'
         micro-batches.partition-persist = true
         topology = {{ name = 'recorded', services.state = 'notes' }}
         services.notes.kind = 'noted-state'
         input = {{ partitions = {partitions}, rate = '10000/s', words.count = {records} }}
         checkpoint = {{ interval = '5ms', timeout = '2s', max-concurrent = {pending} }}
         network.latency = '10ms'
         flow.fetch = 1"
    );
    CASE.set(case.clone());
    COMMITS.set(Vec::new());
    let scenario =
        Scenario::parse(&text, "recorded.toml").unwrap_or_else(|error| panic!("{error}"));
    let registry =
        Registry::default().with("recorded", topology).with_connector::<NotedState>("noted-state");
    let setup = setup_with(&Arc::new(scenario), &registry, 0);
    let outcome = setup.recording(|record| record.trace = true).run();
    assert_passes(&outcome);
    let trace = outcome.trace.as_ref().expect("it was recorded");
    let steps_of = |name: &str| {
        let all = (0..trace.entries.len()).filter_map(|index| trace.step(index));
        let own = all.filter(|step| trace.topology.component_of(step.task).name == name);
        let data = own.filter(|step| matches!(step.kind, StepKind::Read | StepKind::Tuple { .. }));
        Vec::from_iter(data.map(|step| (step.generation, step.input.0)))
    };
    let all = COMMITS.take();
    let ids = BTreeSet::from_iter(all.iter().map(|commit| commit.txid));
    let ranked = all.into_iter().map(|commit| (ids.range(..=commit.txid).count() as u64, commit));
    let commits = ranked.filter(|(batch, _)| *batch <= steps as u64).collect();
    Run { case, reads: steps_of("steps"), processed: steps_of("state"), commits }
}

fn pair(row: &Json) -> Json {
    json!([row[0], row[1]])
}

impl Run<'_> {
    /// Returns the number of earlier generations that have read a batch.
    fn attempt(&self, batch: u64, generation: Generation) -> usize {
        let first = Root::new(Partition(0), batch - 1);
        self.reads.iter().filter(|(other, root)| *other < generation && *root == first).count()
    }

    /// Returns the lists of a case with several batches in flight.
    fn lists(&self) -> Json {
        let attempt = |&(generation, root): &(Generation, Root)| {
            let batch = root.offset() + 1;
            json!({"batch": batch, "attempt": self.attempt(batch, generation)})
        };
        let mut committed = Vec::new();
        for (batch, commit) in self.commits.iter().filter(|(_, commit)| !commit.has_failed) {
            committed.push(json!({"begin": batch}));
            for rows in &commit.updates {
                // The number in a row is that of its batch.
                let row = |row: &Json| json!([row[1], self.attempt(*batch, commit.generation)]);
                committed.push(json!({"update": Vec::from_iter(rows.iter().map(row))}));
            }
            committed.push(json!({"commit": batch}));
        }
        json!({
            "output": [],
            "emitted": Vec::from_iter(self.reads.iter().map(attempt)),
            "processed": Vec::from_iter(self.processed.iter().map(attempt)),
            "committed": committed,
        })
    }

    /// Returns the output of a case, restricted to the fields that it has recorded.
    fn output(&self) -> Json {
        let is_recorded = |field: &str| first_output(self.case, field).is_some();
        let mut output = Vec::new();
        let mut note = |batch: u64, generation: Generation, mut row: Json| {
            (row["after"], row["batch"]) = (json!(batch - 1), json!(batch));
            row["attempt"] = json!(self.attempt(batch, generation));
            let fields = row.as_object_mut().unwrap();
            fields.retain(|field, _| is_recorded(field));
            if fields.keys().any(|field| !["after", "attempt", "batch"].contains(&field.as_str())) {
                output.push(((batch, generation), row));
            }
        };
        for &(generation, root) in &self.reads {
            let (batch, rows) = (root.offset() + 1, rows_of(self.case, root));
            note(batch, generation, json!({"partition": root.partition().0, "emits": rows}));
            for row in items(rows) {
                note(batch, generation, json!({"spoutEmits": row}));
            }
        }
        let mut table: BatchTable<String, i64> = BatchTable::new(TableKind::Plain);
        for (batch, commit) in &self.commits {
            let mut note = |row: Json| note(*batch, commit.generation, row);
            for rows in &commit.updates {
                note(json!({"update": Vec::from_iter(rows.iter().map(pair))}));
                for row in rows {
                    note(json!({"max": row, "joined": row, "window": [items(row).last()]}));
                }
                if commit.has_failed {
                    note(json!({"fails": failure(self.case).map(|(_, place)| place)}));
                } else if is_recorded("stores") {
                    table.begin(commit.txid);
                    note(json!({"stores": store(rows, &mut table)}));
                } else {
                    note(json!({"newValues": [rows.len()]}));
                }
            }
        }
        output.sort_by_key(|(attempt, _)| *attempt);
        json!({"output": Vec::from_iter(output.into_iter().map(|(_, row)| row))})
    }
}

/// Adds rows to a table, and returns their keys with the new sums.
fn store(rows: &[Json], table: &mut BatchTable<String, i64>) -> Json {
    let mut sums = json!({});
    for row in rows {
        let (key, number) = (row[0].as_str().unwrap().to_string(), row[1].as_i64().unwrap());
        table.update(key.clone(), |old| old.unwrap_or(&0) + number).unwrap();
        sums[&key] = json!(table.row(&key).map(|stored| stored.value));
    }
    sums
}

/// Returns the lists of results, under the names that they have in the case.
pub(crate) fn replay(case: &Json) -> Json {
    let run = run(case);
    if max_pending(case).is_some() { run.lists() } else { run.output() }
}

//! Runs recorded topologies in a cluster, with a sink that notes the calls of `partitionPersist`.
//!
//! A record holds the rows that one step has for one partition. A batch is one fetch of one record,
//! so each attempt has the same rows. A batch fails by a commit that the sink never confirms.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use stormglass::connector::*;
use stormglass::prelude::untyped::*;
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_cluster::micro_batches::batch_table::{BatchTable, TableKind};
use stormglass_cluster::micro_batches::spouts::SpoutKind;
use stormglass_cluster::observation::step::StepKind;
use stormglass_format::scenario::Scenario;
use stormglass_tests::runs::{assert_passes, setup_with};

use super::operators;

/// Fields of the output that only cases without operators have.
const FIELDS: [&str; 2] = ["spoutEmits", "update"];

thread_local! {
    static CASE: RefCell<Json> = const { RefCell::new(Json::Null) };
    static COMMITS: RefCell<Vec<Commit>> = const { RefCell::new(Vec::new()) };
    /// The wall clock, in milliseconds, when the first batch was last read.
    static BEGAN: Cell<i64> = const { Cell::new(0) };
}

/// The calls of one sink task for one attempt of a batch.
struct Commit {
    generation: Generation,
    txid: Txid,
    /// The rank of `txid`, from 1. Trident's ids are consecutive, and ours only ascending.
    batch: u64,
    /// The rows of each call of `persist`.
    updates: Vec<Vec<Json>>,
    /// The place or row at which the attempt fails, if it does.
    failure: Option<Json>,
}

pub(super) fn items(list: &Json) -> &[Json] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn first_output<'a>(case: &'a Json, field: &str) -> Option<&'a Json> {
    items(&case["output"]).iter().find_map(|row| row.get(field))
}

fn max_pending(case: &Json) -> Option<u64> {
    case["parameters"]["maxSpoutPending"].as_u64()
}

pub(crate) fn handles_case(case: &Json) -> bool {
    let mut fields = FIELDS.iter().chain(&operators::RESULTS);
    max_pending(case).is_some() || fields.any(|field| first_output(case, field).is_some())
}

fn has_durations(case: &Json) -> bool {
    case["parameters"].get("windowSeconds").is_some()
}

pub(super) fn partitions(case: &Json) -> Option<u64> {
    ["partitions", "spouts"].iter().find_map(|key| case["parameters"][key].as_u64())
}

fn rows_of(case: &Json, record: Root) -> &Json {
    let rows = &case["input"][record.offset() as usize]["rows"];
    if partitions(case).is_some() { &rows[usize::from(record.partition().0)] } else { rows }
}

/// Returns the place or row at which each failing attempt of a batch fails. A slow batch is not a
/// failure: here every batch is slow enough for its successors to be under way.
fn failures(case: &Json, batch: u64) -> Vec<Json> {
    let in_batch = |text: &str| match text.split_once('=') {
        Some((key, number)) => {
            let row = json!([key, number.parse::<i64>().unwrap()]);
            items(&case["input"][batch as usize - 1]["rows"]).contains(&row).then_some(row)
        }
        None => {
            let (_, place) = text.strip_prefix(&format!("{batch}/"))?.split_once('@')?;
            (place != "slow").then(|| json!(place))
        }
    };
    items(&case["parameters"]["fails"]).iter().filter_map(|text| in_batch(text.as_str()?)).collect()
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
        declarer.stream(&["key", "number", "partition", "all", "batch"]);
    }

    fn next(&mut self, _: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let partition = i64::from(out.position().partition().0);
        let batch = out.position().offset() as i64 + 1;
        if batch == 1 && has_durations(&self.0) {
            BEGAN.set(out.wall_clock() / 1_000_000);
        }
        for row in items(rows_of(&self.0, out.position())) {
            let (key, number) = (row[0].as_str().unwrap(), row[1].as_i64().unwrap());
            out.emit(&[key.into(), number.into(), partition.into(), Value::Int(0), batch.into()]);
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
    let results = operators::add(&case, BEGAN.get(), &mut builder);
    if results.is_empty() {
        builder.sink("state", tasks).forward("steps", DEFAULT_STREAM).plain();
    } else {
        let sink = builder.sink("state", 1).plain();
        results.iter().for_each(|name| _ = sink.shuffle(name));
    }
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
        let (batch, failure) = COMMITS.with_borrow(|all| {
            let earlier = all.iter().map(|commit| commit.txid).filter(|other| *other < txid);
            let batch = BTreeSet::from_iter(earlier).len() as u64 + 1;
            let attempts = all.iter().filter(|commit| commit.txid == txid);
            let attempts = attempts.map(|commit| commit.generation);
            let attempt = BTreeSet::from_iter(attempts.filter(|other| *other < generation)).len();
            (batch, CASE.with_borrow(|case| failures(case, batch).get(attempt).cloned()))
        });
        let calls = std::mem::take(&mut self.updates);
        let row = |record: &SinkRecord| record.values.iter().map(to_json).collect::<Json>();
        let updates = calls.iter().map(|records| records.iter().map(row).collect()).collect();
        if failure.is_none() {
            cx.send(Write { checkpoint, records: calls.concat() });
        } else {
            cx.fail_job();
        }
        COMMITS
            .with_borrow_mut(|all| all.push(Commit { generation, txid, batch, updates, failure }));
        true
    }
}

/// The events of a run, each list in order.
struct Run<'a> {
    case: &'a Json,
    reads: Vec<(Generation, Root)>,
    /// The tuples that the sink's tasks have received.
    processed: Vec<(Generation, Root)>,
    /// The commits of the recorded batches.
    commits: Vec<Commit>,
}

fn run(case: &Json) -> Run<'_> {
    let (steps, partitions) = (items(&case["input"]).len(), partitions(case).unwrap_or(1));
    let (records, pending) = (steps as u64 * partitions, max_pending(case).unwrap_or(1));
    // With the time that it takes, a batch of such a case then begins about once a second.
    let pause = if has_durations(case) { "880ms" } else { "0s" };
    let text = format!(
        "name = 'recorded'
         recovery = 'micro-batches'
         guarantee = 'at-least-once'
         micro-batches.partition-persist = true
         topology = {{ name = 'recorded', services.state = 'notes' }}
         services.notes.kind = 'noted-state'
         input = {{ partitions = {partitions}, rate = '10000/s', words.count = {records} }}
         checkpoint.interval = '5ms'
         checkpoint.min-pause = '{pause}'
         checkpoint.timeout = '2s'
         checkpoint.max-concurrent = {pending}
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
    let mut commits = COMMITS.take();
    commits.retain(|commit| commit.batch <= steps as u64);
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
        for commit in self.commits.iter().filter(|commit| commit.failure.is_none()) {
            // Trident surrounds each call of `persist` with a begin and a commit.
            for rows in &commit.updates {
                let attempt = self.attempt(commit.batch, commit.generation);
                let update = Vec::from_iter(rows.iter().map(|row| json!([row[4], attempt])));
                committed.push(json!({"begin": commit.batch}));
                committed.push(json!({"update": update}));
                committed.push(json!({"commit": commit.batch}));
            }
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
        for commit in &self.commits {
            let mut note = |row: Json| note(commit.batch, commit.generation, row);
            for rows in &commit.updates {
                note(json!({"update": Vec::from_iter(rows.iter().map(pair))}));
                // An operator's result has a name and a row. A batch fails at its first result.
                let results = rows.iter().filter(|row| row[1].is_array());
                for row in results.take(if commit.failure.is_some() { 1 } else { usize::MAX }) {
                    note(json!({row[0].as_str().unwrap(): row[1]}));
                }
                if let Some(place) = &commit.failure {
                    note(json!({"fails": place}));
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
    if has_durations(case) {
        // The first run finds the time of the first batch, by which the windows are aligned.
        run(case);
    }
    let run = run(case);
    if max_pending(case).is_some() { run.lists() } else { run.output() }
}

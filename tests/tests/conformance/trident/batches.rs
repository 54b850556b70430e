//! Transactional and opaque spouts. Each attempt of a batch is a checkpoint, and each failure a
//! restart from the last completed one.

use std::collections::BTreeSet;

use serde_json::{Value as Json, json};
use stormglass_api::ids::{CheckpointId, Partition, Root, TaskId, Txid};
use stormglass_cluster::micro_batches::batch_ends::BatchEnds;
use stormglass_cluster::micro_batches::batch_sums::OpenSums;
use stormglass_cluster::micro_batches::spouts::SpoutKind;
use stormglass_cluster::micro_batches::sum_tables::SumTables;
use stormglass_cluster::model::checkpoint::Barrier;
use stormglass_cluster::model::sums::{BatchUpdate, Sum};

use super::{has_several_per_batch, kind, output_fields, stored};

/// Key of an ungrouped aggregate.
const GLOBAL_KEY: &str = "$all";
const SINK: TaskId = TaskId(1);

/// Index of a key in `Replayer::keys`, and a number.
type Row = (u64, i64);

/// Replays a case on a spout and a table. Steps return `None` where the case injects a failure.
struct Replayer<'a> {
    case: &'a Json,
    /// All keys, ascending.
    keys: Vec<&'a str>,
    /// Entries of each partition. An entry holds the rows of one step, or a single row.
    log: Vec<Vec<Vec<Row>>>,
    /// Whether each entry is a single row, as for an opaque spout with one partition.
    has_single_rows: bool,
    positions: Vec<Root>,
    /// `None` for an opaque spout.
    ends: Option<BatchEnds>,
    sums: OpenSums,
    tables: SumTables,
    /// Transaction ids so far. Trident's are consecutive, and ours only ascending.
    txids: Vec<Txid>,
    batch: u64,
    attempt: u64,
    rows: Vec<Json>,
    /// Number of output rows after which a write of an earlier attempt was first taken back.
    undone_after: Option<usize>,
}

fn items(list: &Json) -> impl Iterator<Item = &Json> {
    list.as_array().into_iter().flatten()
}

fn new(case: &Json) -> Replayer<'_> {
    let parameters = &case["parameters"];
    let is_partitioned = ["partitions", "spouts"].iter().any(|key| parameters.get(key).is_some());
    let has_single_rows = parameters["spout"] == "opaque" && !is_partitioned;
    let steps = items(&case["input"]).map(|step| match is_partitioned {
        true => items(&step["rows"]).collect(),
        false => vec![&step["rows"]],
    });
    let steps: Vec<Vec<&Json>> = steps.collect();
    let keys = steps.iter().flatten().flat_map(|part| items(part)).flat_map(|row| row[0].as_str());
    let keys: Vec<&str> = Vec::from_iter(keys.chain([GLOBAL_KEY]).collect::<BTreeSet<_>>());
    let row = |row: &Json| {
        let key = keys.iter().position(|key| row[0] == *key).expect("a key is a string");
        (key as u64, row[1].as_i64().unwrap_or_default())
    };
    let mut log: Vec<Vec<Vec<Row>>> = vec![Vec::new(); steps[0].len()];
    for (at, part) in steps.iter().flat_map(|parts| parts.iter().enumerate()) {
        match has_single_rows {
            true => log[at].extend(items(part).map(|item| vec![row(item)])),
            false => log[at].push(items(part).map(row).collect()),
        }
    }
    let positions: Vec<Root> =
        (0..log.len() as u16).map(|at| Root::new(Partition(at), 0)).collect();
    Replayer {
        case,
        keys,
        log,
        has_single_rows,
        ends: (parameters["spout"] != "opaque").then(|| BatchEnds::new(&positions, &[])),
        positions,
        sums: OpenSums::default(),
        tables: SumTables::default(),
        txids: Vec::new(),
        batch: 0,
        attempt: 0,
        rows: Vec::new(),
        undone_after: None,
    }
}

/// Returns the output rows, and the number of rows after which a write was first taken back.
pub(crate) fn replay(case: &Json) -> (Vec<Json>, Option<usize>) {
    let mut play = new(case);
    let last = case["parameters"]["batches"].as_u64().unwrap_or(play.steps());
    let (mut base, mut completed) = (None, (play.positions.clone(), Vec::new()));
    // Our transactional spout begins with an empty batch, which finds the end of the first one.
    play.batch = u64::from(play.ends.is_none());
    for checkpoint in (1..).map(CheckpointId) {
        if play.batch > last {
            break;
        }
        let parts = play.read(base, checkpoint);
        let barrier =
            Barrier { checkpoint, base, kind: Default::default(), alignment: Default::default() };
        if play.batch == 0
            || play.process(&parts).and_then(|()| play.store(&parts, barrier)).is_some()
        {
            let ends = play.ends.iter().flat_map(BatchEnds::next_end).copied().collect();
            (base, completed) = (Some(checkpoint), (play.positions.clone(), ends));
            (play.batch, play.attempt) = (play.batch + 1, 0);
        } else {
            play.ends = play.ends.map(|_| BatchEnds::new(&completed.0, &completed.1));
            (play.positions, play.sums) = (completed.0.clone(), OpenSums::default());
            play.attempt += 1;
        }
    }
    (play.rows, play.undone_after)
}

/// Returns the sums by key of one batch with these rows.
fn sums<'r>(rows: impl IntoIterator<Item = &'r Row>) -> Vec<(u64, Sum)> {
    let mut sums = OpenSums::default();
    rows.into_iter().for_each(|(key, number)| sums.add(*key, *number));
    sums.end_batch(None)
}

fn total(rows: &[Row]) -> Sum {
    sums(rows).into_iter().map(|(_, sum)| sum).fold(Sum::default(), Sum::plus)
}

impl Replayer<'_> {
    fn steps(&self) -> u64 {
        items(&self.case["input"]).count() as u64
    }

    fn output(&mut self, mut row: Json) {
        row["after"] = json!(self.batch.min(self.steps()) - 1);
        (row["batch"], row["attempt"]) = (json!(self.batch), json!(self.attempt));
        self.rows.push(row);
    }

    /// Whether the case names this point of the current attempt, such as `@each` or `#0`.
    fn fails(&self, point: &str) -> bool {
        let point = format!("{}/{}{point}", self.batch, self.attempt);
        items(&self.case["parameters"]["fails"]).any(|named| *named == point)
    }

    fn pass(&mut self, place: &str) -> Option<()> {
        if self.fails(&format!("@{place}")) {
            self.output(json!({"fails": place}));
            return None;
        }
        Some(())
    }

    /// Emits rows one by one. The batch can fail after each row.
    fn emit(&mut self, name: &str, rows: Vec<Json>) -> Option<()> {
        rows.into_iter().try_for_each(|row| {
            self.output(json!({name: row}));
            self.pass("after")
        })
    }

    /// Reads a batch, and returns the rows of each partition. A transactional spout is offered the
    /// next batch, too.
    fn read(&mut self, base: Option<CheckpointId>, checkpoint: CheckpointId) -> Vec<Vec<Row>> {
        if let Some(ends) = &mut self.ends {
            ends.begin(base, &self.positions);
        }
        let mut parts = Vec::new();
        for at in 0..self.log.len() {
            let (from, end) = (self.positions[at].offset(), self.log[at].len() as u64);
            let is_away = self.fails(&format!("#{at}"));
            let to = match &mut self.ends {
                Some(ends) => ends.advance_fetched(at, end.min(self.batch + 1)),
                None if is_away => from,
                None => end.min(from + if self.has_single_rows { 2 + self.attempt } else { 1 }),
            };
            self.positions[at] = Root::new(Partition(at as u16), to);
            parts.push(self.log[at][from as usize..to as usize].concat());
        }
        if let Some(ends) = &mut self.ends {
            ends.on_checkpoint(checkpoint);
        }
        parts
    }

    fn value(&self, key: u64) -> Option<i64> {
        self.tables.row(SINK, key).map(|row| row.value.value)
    }

    /// Emits the rows that precede the commit.
    fn process(&mut self, parts: &[Vec<Row>]) -> Option<()> {
        let (fields, rows, keys) = (output_fields(self.case), parts.concat(), self.keys.clone());
        let named = |(key, number): Row| json!([keys[key as usize], number]);
        if fields.contains("emits") {
            for (at, part) in parts.iter().enumerate() {
                let emits: Vec<Json> = part.iter().copied().map(named).collect();
                match self.case["parameters"].get("partitions") {
                    Some(_) => self.output(json!({"partition": at, "emits": emits})),
                    None => self.output(json!({"emits": emits})),
                }
            }
        }
        if !rows.is_empty() {
            self.pass("each")?;
        }
        for name in fields {
            let results = match name {
                "query" => {
                    let query = |row: &Row| json!([keys[row.0 as usize], row.1, self.value(row.0)]);
                    rows.iter().map(query).collect()
                }
                "aggregates" | "count" | "sum" => self.aggregate(name, parts),
                _ => continue,
            };
            self.emit(name, results)?;
        }
        Some(())
    }

    /// Returns the aggregates of a batch by key, by partition or in all, as the case has them.
    fn aggregate(&self, name: &str, parts: &[Vec<Row>]) -> Vec<Json> {
        let result = |key: Option<u64>, sum: Sum| {
            let mut row = Vec::from_iter(key.map(|key| json!(self.keys[key as usize])));
            row.extend((name != "sum").then(|| json!(sum.records)));
            row.extend((name != "count").then(|| json!(sum.value)));
            Json::Array(row)
        };
        if items(&self.case["output"]).any(|row| row[name][0].is_string()) {
            sums(&parts.concat()).into_iter().map(|(key, sum)| result(Some(key), sum)).collect()
        } else if has_several_per_batch(self.case, name) {
            parts.iter().map(|part| result(None, total(part))).collect()
        } else {
            vec![result(None, total(&parts.concat()))]
        }
    }

    /// Stores the batch and emits the new values.
    fn store(&mut self, parts: &[Vec<Row>], barrier: Barrier) -> Option<()> {
        let fields = output_fields(self.case);
        if !fields.contains("stores") {
            return Some(());
        }
        let is_global = items(&self.case["output"]).any(|row| !row["stores"][GLOBAL_KEY].is_null());
        match self.keys.iter().position(|key| *key == GLOBAL_KEY).filter(|_| is_global) {
            Some(key) => self.sums.add(key as u64, total(&parts.concat()).value),
            None => parts.iter().flatten().for_each(|(key, number)| self.sums.add(*key, *number)),
        }
        let (sums, kind) = (self.sums.end_batch(barrier.base), kind(self.case));
        let spout = if self.ends.is_some() { SpoutKind::Transactional } else { SpoutKind::Opaque };
        let batch = spout.txid(barrier);
        self.txids.push(batch);
        self.txids.dedup();
        let (before, update) = (self.tables.clone(), BatchUpdate { task: SINK, batch, kind, sums });
        let (mut written, mut new, mut is_undone) = (serde_json::Map::new(), Vec::new(), false);
        for key in self.tables.add(&update) {
            let (name, row) = (self.keys[key as usize], self.tables.row(SINK, key));
            let has_changed = before.row(SINK, key) != row;
            let Some(row) = row.filter(|_| update.sums.iter().any(|(other, _)| *other == key))
            else {
                is_undone |= has_changed;
                continue;
            };
            let (value, previous) = (row.value.value, row.previous.map(|sum| sum.value));
            let txid = self.txids.partition_point(|txid| *txid <= row.txid) as u32;
            if has_changed {
                written.insert(name.to_string(), stored(kind, txid, value, previous));
            }
            new.push(if is_global { json!([value]) } else { json!([name, value]) });
        }
        let has_written = !written.is_empty();
        if has_written {
            self.output(json!({"stores": written}));
        }
        self.undone_after = self.undone_after.or(is_undone.then_some(self.rows.len()));
        if has_written {
            self.pass("afterStore")?;
        }
        let name = ["new", "newValues"].into_iter().find(|name| fields.contains(name));
        name.map_or(Some(()), |name| self.emit(name, new))
    }
}

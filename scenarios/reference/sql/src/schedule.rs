//! Runs a planned job step by step on a fixed schedule, without a cluster, and audits its
//! operators.
//!
//! Each step sets the clock, reads records, advances the watermarks, and ends with a checkpoint, a
//! crash or nothing. Time between steps costs nothing, so a time to live of days can pass.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use stormglass_api::component::{ComponentError, Outcome, Record};
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::time::{BEGINNING, END};
use stormglass_api::topology::{Component, Topology};
use stormglass_api::value::Value;
use stormglass_audit::auditor::{AuditViolation, SharedAuditor};
use stormglass_audit::specification::AppliedRule;
use stormglass_audit_sql::specification;
use stormglass_sim::time::Instant;
use stormglass_sql_operators::bolt::pack_row;
use stormglass_sql_operators::definition::BoltDefinition;
use stormglass_sql_operators::join::lookup::CACHE;
use stormglass_sql_plan::job::{Insert, Job};

use self::flink_key::{key_fields, key_group};
use self::mini_batch::MapBundle;
use crate::batch_result::RowCounts;

mod flink_key;
mod mini_batch;

/// Everything that happens to a job from outside.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// Seed of the order in which the changes of different keys overtake each other, if they do.
    pub race: Option<u64>,
    pub steps: Vec<InputStep>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct InputStep {
    /// The wall clock in milliseconds since 1970.
    pub clock: i64,
    /// Those of the tables that are only looked up are read first.
    pub records: Vec<StepRecord>,
    /// Whether the watermarks stand still. Otherwise they follow the highest event times.
    pub holds_watermarks: bool,
    /// The tables whose watermarks pass all rows in this step.
    pub ended: Vec<String>,
    pub end: StepEnd,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepEnd {
    /// Buffers are flushed, and transactions commit.
    #[default]
    Checkpoint,
    /// The job dies after it has written to its sinks, and before its checkpoint. It reads the
    /// records of this step again with those of the next. The step before has a checkpoint.
    Crash,
    /// As `Crash`, but the replay has another order: later steps have these records again.
    CrashAhead,
    /// Buffers keep their rows.
    Nothing,
}

impl StepEnd {
    pub fn is_crash(self) -> bool {
        matches!(self, StepEnd::Crash | StepEnd::CrashAhead)
    }
}

/// A record with its place.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "SavedRecord", into = "SavedRecord")]
pub struct StepRecord {
    /// The name of the table, and of its spout.
    pub table: String,
    pub position: Root,
    pub record: Record,
}

/// Visible changes by the name of their sink. Each begins with its kind, such as `+I`.
pub type SinkChanges = BTreeMap<String, Vec<Vec<Value>>>;

/// A rule that applied at a bolt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BoltRule {
    pub bolt: String,
    pub applied: AppliedRule,
}

#[derive(Clone, Debug, Default)]
pub struct ScheduleResult {
    /// One entry for each step.
    pub changes: Vec<SinkChanges>,
    /// The first step of an operator that differs from its specification.
    pub violation: Option<AuditViolation>,
    /// Upstream bolts come first.
    pub rules: Vec<BoltRule>,
}

impl ScheduleResult {
    /// Returns the table that a reader of a sink sees in the end. `key` is its upsert key.
    pub fn table(&self, sink: &str, key: Option<&[usize]>) -> RowCounts {
        visible_table(self.changes.iter().filter_map(|step| step.get(sink)).flatten(), key)
    }
}

/// Returns the table that follows from the changes of a sink with this upsert key.
pub fn visible_table<'a>(
    changes: impl IntoIterator<Item = &'a Vec<Value>>,
    key: Option<&[usize]>,
) -> RowCounts {
    let (mut counts, mut by_key) = (BTreeMap::new(), BTreeMap::new());
    for (times, row) in changes.into_iter().map(|change| RowKind::count(change)) {
        match key.map(|key| Vec::from_iter(key.iter().map(|at| &row[*at]))) {
            None => *counts.entry(row).or_default() += times,
            Some(key) => _ = by_key.insert(key, (row, times.max(0))),
        }
    }
    let rows = counts.into_iter().chain(by_key.into_values()).filter(|(_, times)| *times != 0);
    rows.map(|(row, times)| (row.to_vec(), times)).collect()
}

/// Whether a crash hides the rows that an insert has written since the last checkpoint.
pub fn has_transactions(job: &Job, insert: &Insert) -> bool {
    insert.target.is_none_or(|at| job.tables[at].description.is_transactional())
}

impl Schedule {
    /// Runs all steps. `topology` is that of the job's plan.
    ///
    /// # Errors
    /// If the job fails.
    pub fn run(&self, job: &Job, topology: &Topology) -> Result<ScheduleResult, ComponentError> {
        let mut driver = ScheduleDriver::new(job, topology);
        if let Some(seed) = self.race {
            driver.harness.race(seed);
        }
        let changes = self.steps.iter().map(|step| driver.step(step)).collect::<Result<_, _>>()?;
        Ok(ScheduleResult { changes, violation: driver.violation(), rules: driver.rules() })
    }
}

/// Returns the time until which a SQL bolt buffers this tuple, if it does.
fn buffered_until(component: &Component, tuple: &[Value]) -> Option<i64> {
    component.definition()?.downcast_ref::<BoltDefinition>()?.operator.buffered_until(&tuple[1..])
}

/// A job that runs step by step, with one task per operator.
#[derive(Debug)]
pub struct ScheduleDriver<'a> {
    job: &'a Job,
    topology: &'a Topology,
    pub harness: TopologyHarness,
    pub auditor: SharedAuditor,
    /// The tables that have a spout, each with whether it is streamed or only looked up.
    is_streamed: BTreeMap<&'a str, bool>,
    /// The records that are read again because of a crash.
    replayed: Vec<StepRecord>,
    /// The last watermark of each table.
    watermarks: Vec<i64>,
}

impl<'a> ScheduleDriver<'a> {
    pub fn new(job: &'a Job, topology: &'a Topology) -> Self {
        let mut driver = Self::without_audit(job, topology);
        driver.harness.audit(Rc::new(driver.auditor.clone()));
        driver
    }

    /// As [`ScheduleDriver::new`], for a caller that needs only rows. The auditor sees no step.
    pub fn without_audit(job: &'a Job, topology: &'a Topology) -> Self {
        let mut harness = TopologyHarness::new(topology);
        harness.buffered_until = buffered_until;
        let auditor = SharedAuditor::new(harness.topology(), specification);
        let scanned = job.inserts.iter().flat_map(|insert| insert.relation.scanned_tables());
        let tables = scanned.map(|at| (job.tables[at].name.as_str(), job.is_streamed(at)));
        let is_streamed = tables.filter(|(name, _)| topology.find(name).is_some()).collect();
        for bolt in topology.in_order() {
            if let Some(policy) = MapBundle::of(bolt) {
                harness.bundle(bolt.id, Box::new(policy));
            }
        }
        let (replayed, watermarks) = (Vec::new(), vec![BEGINNING; job.tables.len()]);
        ScheduleDriver { job, topology, harness, auditor, is_streamed, replayed, watermarks }
    }

    /// Processes a step, and returns the changes that become visible. Records of tables without a
    /// spout are not read.
    ///
    /// # Errors
    /// If the job fails.
    pub fn step(&mut self, step: &InputStep) -> Result<SinkChanges, ComponentError> {
        let checkpoint = step.end.is_crash().then(|| self.harness.snapshot());
        self.harness.processing_time(step.clock)?;
        self.read(&step.records)?;
        self.advance_watermarks(step)?;
        if step.end != StepEnd::Nothing {
            self.harness.flush()?;
        }
        let mut changes = SinkChanges::new();
        for insert in &self.job.inserts {
            let written = self.harness.take_published_by(&insert.sink);
            if !step.end.is_crash() || !has_transactions(self.job, insert) {
                changes.entry(insert.sink.clone()).or_insert(written);
            }
        }
        match checkpoint {
            Some(checkpoint) => {
                self.harness.restore(&checkpoint, false);
                self.rewrite_restored_state();
                self.watermarks.fill(BEGINNING);
            }
            None => self.replayed.clear(),
        }
        if step.end == StepEnd::Crash {
            self.replayed.extend_from_slice(&step.records);
        }
        Ok(changes)
    }

    /// Clears the caches of look-ups, which Flink's checkpoints lack, and rebuilds heaps of timers.
    fn rewrite_restored_state(&mut self) {
        for bolt in self.topology.components() {
            if let Some(fields) = bolt.timing.timer_slot.and_then(|_| key_fields(bolt)) {
                self.harness.regroup_timers(bolt.id, &|key| key_group(key, &fields));
            }
            let Some(cache) = bolt.cells.iter().position(|cell| cell.name == CACHE.name) else {
                continue;
            };
            let (_, mut states) = self.harness.export_state(bolt.id);
            for (key, cells) in &mut states {
                let saved = cells.clone();
                cells[cache] = pack_row(&[]);
                self.auditor.get().equate_states(bolt.id, key, &saved, cells);
            }
            self.harness.import_state(bolt.id, i64::MIN, &states);
        }
    }

    /// Reads the replayed and the new records, those of looked-up tables first.
    fn read(&mut self, records: &[StepRecord]) -> Outcome {
        for is_streamed in [false, true] {
            for StepRecord { table, position, record } in self.replayed.iter().chain(records) {
                if self.is_streamed.get(table.as_str()) == Some(&is_streamed) {
                    self.harness.record_at(table, *position, record)?;
                }
            }
        }
        Ok(())
    }

    fn advance_watermarks(&mut self, step: &InputStep) -> Outcome {
        let tables = self.job.tables.iter().enumerate();
        for (index, table) in
            tables.filter(|(_, table)| self.is_streamed.contains_key(table.name.as_str()))
        {
            let highest = self.harness.max_event_time(&table.name);
            if step.ended.contains(&table.name) {
                self.harness.watermark(&table.name, END)?;
            } else if let Some((time, (_, delay))) = highest.zip(table.watermark)
                && !step.holds_watermarks
                && let Some(source) =
                    self.topology.find(&table.name).and_then(|spout| spout.timing.source)
            {
                let watermark = time.saturating_sub(delay);
                let sent = self.watermarks[index];
                // With mini-batches, a watermark is sent only when it leaves the current batch.
                if watermark != sent && !source.strategy.is_in_batch(sent, watermark) {
                    self.watermarks[index] = watermark;
                    self.harness.watermark(&table.name, watermark)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the first step of an operator that differs from its specification.
    pub fn violation(&self) -> Option<AuditViolation> {
        self.auditor.get().violation().cloned()
    }

    /// Returns the rules that have applied so far. Upstream bolts come first.
    pub fn rules(&self) -> Vec<BoltRule> {
        let (auditor, mut rules) = (self.auditor.get(), Vec::new());
        for bolt in self.topology.in_order() {
            let at_bolt = |&applied| BoltRule { bolt: bolt.name.to_string(), applied };
            rules.extend(auditor.rules(bolt.id).iter().map(at_bolt));
        }
        rules
    }
}

/// A [`StepRecord`] in a file.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SavedRecord {
    table: String,
    position: u64,
    timestamp: i64,
    key: Option<SavedBytes>,
    value: Option<SavedBytes>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    headers: Vec<(String, Vec<u8>)>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum SavedBytes {
    Text(String),
    Binary(Vec<u8>),
}

impl SavedBytes {
    fn new(bytes: &[u8]) -> Self {
        String::from_utf8(bytes.into()).map_or_else(|_| Self::Binary(bytes.into()), Self::Text)
    }

    fn bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Binary(bytes) => bytes,
        }
    }
}

impl From<StepRecord> for SavedRecord {
    fn from(StepRecord { table, position, record }: StepRecord) -> Self {
        SavedRecord {
            table,
            position: position.0,
            timestamp: record.timestamp(),
            key: record.key().map(SavedBytes::new),
            value: record.value().map(SavedBytes::new),
            headers: record.headers().to_vec(),
        }
    }
}

impl From<SavedRecord> for StepRecord {
    fn from(saved: SavedRecord) -> Self {
        let value = saved.value.as_ref().map(SavedBytes::bytes);
        let mut record = Record::from_value(Instant::ZERO, value).with_timestamp(saved.timestamp);
        if let Some(key) = &saved.key {
            record = record.with_key(key.bytes());
        }
        for (name, value) in &saved.headers {
            record = record.with_header(name, value);
        }
        StepRecord { table: saved.table, position: Root(saved.position), record }
    }
}

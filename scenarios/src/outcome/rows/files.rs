//! Assigns the committed rows of a `filesystem` table to the files in which readers see them.
//!
//! The simulated sink writes rows, not files. So after the run, the input is divided into one
//! *step* per completed checkpoint, and `SinkFiles` computes the files that each step commits.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, Partition, Root};
use stormglass_api::log::InputLog;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::Topology;
use stormglass_api::value::Value;
use stormglass_cluster::observation::Observation;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::rows::{PublishedRow, RowField};
use stormglass_reference_sql::schedule::{InputStep, StepRecord};
use stormglass_reference_sql::sink_files::SinkFiles;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::TableConnector;
use stormglass_sql_plan::job::Job;
use stormglass_sql_plan::relation::Relation;
use stormglass_sql_plan::relation::upsert_keys::{columns_read, projection};
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::UserText;

use super::{SinkRows, VisibleChange};

/// The completion times and source offsets of a run's checkpoints.
#[derive(Clone, Debug, Default)]
pub(crate) struct CheckpointLog {
    completed: BTreeMap<CheckpointId, Instant>,
    /// The next offset of each partition.
    positions: BTreeMap<(Partition, CheckpointId), u64>,
    /// Per sink: the first checkpoint that covers each of its changes.
    covering: BTreeMap<String, Vec<CheckpointId>>,
}

impl CheckpointLog {
    /// Returns an empty log if the script writes to a `filesystem` table.
    pub(super) fn of(scenario: &Scenario) -> Option<CheckpointLog> {
        let outputs = scenario.origin.script()?.script().outputs();
        let mut targets = outputs.iter().filter_map(|output| output.target);
        targets.any(|table| table.connector == TableConnector::Filesystem).then(Self::default)
    }

    pub(super) fn on_observation(&mut self, at: Instant, observation: &Observation) {
        match *observation {
            Observation::Position { checkpoint, next, .. } => {
                self.positions.insert((next.partition(), checkpoint), next.offset());
            }
            Observation::CheckpointCompleted { checkpoint, kind, .. } if kind.notifies_tasks() => {
                self.completed.entry(checkpoint).or_insert(at);
            }
            _ => {}
        }
    }

    /// Notes that a sink has `count` changes after a commit.
    pub(super) fn on_published(&mut self, sink: &str, checkpoint: CheckpointId, count: usize) {
        self.covering.entry(sink.into()).or_default().resize(count, checkpoint);
    }

    /// Returns a step for the start, and one with the records of each completed checkpoint. Records
    /// and the ends of tables come `lag` steps late.
    fn steps(&self, topology: &Topology, log: &InputLog, lag: usize) -> Vec<InputStep> {
        let step = |at: &Instant| InputStep {
            clock: at.since(Instant::ZERO).as_millis(),
            ..InputStep::default()
        };
        let mut steps =
            Vec::from_iter([&Instant::ZERO].into_iter().chain(self.completed.values()).map(step));
        for spout in topology.spouts() {
            // Per partition: the first step after its end.
            let mut ends = Vec::new();
            let logs = log.partitions.iter().skip(spout.partitions.start.into());
            for (partition, records) in spout.partitions.clone().map(Partition).zip(logs) {
                let (mut unread, mut end) = ((0..).zip(records.records()).peekable(), usize::MAX);
                for ((at, step), checkpoint) in
                    steps.iter_mut().enumerate().skip(1 + lag).zip(self.completed.keys())
                {
                    let next = self.positions.get(&(partition, *checkpoint));
                    while let Some((offset, record)) = unread.next_if(|(at, _)| Some(at) < next) {
                        let position = spout.position_of(Root::new(partition, offset));
                        step.records.push(StepRecord {
                            table: spout.name.to_string(),
                            position,
                            record,
                        });
                    }
                    if unread.peek().is_none() && !log.is_unbounded {
                        end = end.min(at);
                    }
                }
                ends.push(end);
            }
            if let Some(step) = ends.into_iter().max().and_then(|end| steps.get_mut(end)) {
                step.ended.push(spout.name.to_string());
            }
        }
        steps
    }

    /// Sets the files of a sink that has all its changes, and gives each change the time of its
    /// file. Returns a warning about the commits of partitions.
    pub(crate) fn add_files(
        &self,
        rows: &mut SinkRows,
        job: &Job,
        topology: &Topology,
        log: &InputLog,
        is_finished: bool,
        has_own_rows: bool,
    ) -> Option<Warning> {
        let inserts = || job.inserts.iter().filter(|insert| insert.sink == rows.sink);
        // Results that a watermark fires can miss the checkpoint that covers the record which
        // advanced it.
        let lag = inserts().any(|insert| insert.relation.uses_event_time());
        let (target, mut steps) =
            (inserts().next()?.target?, self.steps(topology, log, lag.into()));
        if is_finished && !log.is_unbounded {
            steps.last_mut()?.ended.extend(job.tables.iter().map(|table| table.name.clone()));
        }
        let checkpoints = Vec::from_iter(self.completed.keys());
        let mut times =
            Vec::from_iter([Instant::ZERO].into_iter().chain(self.completed.values().copied()));
        let mut changes = Vec::new();
        for (change, first) in rows.changes.iter().zip(self.covering.get(&rows.sink)?) {
            // A commit can come later than its checkpoint. Move the times of this and later steps
            // up to it.
            let step = 1 + checkpoints.partition_point(|other| *other < first);
            let earlier = times.iter_mut().skip(step).take_while(|time| **time < change.at);
            earlier.for_each(|time| *time = change.at);
            changes.push((step, [&[change.kind.name().into()], &change.row.values[..]].concat()));
        }
        let SinkFiles { files, failure } = SinkFiles::of(job, target, &steps, &changes)?;
        let sink = Name(rows.sink.clone());
        if let Some((_, error)) = failure {
            let partition = &job.tables[target].description.partitioned_by;
            let is_generated = !has_own_rows
                && inserts()
                    .any(|insert| partition.iter().any(|at| has_input_text(&insert.relation, *at)));
            return Some(Warning::PartitionCommitFails {
                sink,
                error: UserText(error.0),
                is_generated,
            });
        }
        for file in &files {
            file.lines.iter().for_each(|line| rows.changes[*line].at = times[file.step]);
        }
        rows.files = Some(files.iter().map(|file| (times[file.step], file.clone())).collect());
        let mut late = files.into_iter().filter(|file| file.is_late).peekable();
        let file = Name(late.peek()?.path.clone());
        let rows = late.map(|file| file.lines.len() as u64).sum();
        Some(Warning::RowsAfterCommit { sink, rows, file, is_generated: !has_own_rows })
    }
}

/// Whether a column can contain text of the input, and not only text that the query formats.
fn has_input_text(relation: &Relation, column: usize) -> bool {
    match projection(relation) {
        Some(row) => {
            columns_read(&row[column]).iter().any(|at| has_input_text(&relation.inputs[0], *at))
        }
        None => relation.columns[column].ty.is_text(),
    }
}

impl SinkRows {
    /// Turns [encoded](SinkRows::encoded) changes into the lines of the sink's files, if it has
    /// files. An empty file has one line with a null.
    #[must_use]
    pub fn in_files(self) -> SinkRows {
        let Some(files) = &self.files else { return self };
        let fields: Arc<[RowField]> =
            ["file", "value"].map(|name| RowField { name: name.into(), sql_type: None }).into();
        let mut changes = Vec::new();
        for (at, file) in files {
            let lines = file.lines.iter().map(|line| self.changes[*line].row["value"].clone());
            for line in lines.chain(file.lines.is_empty().then_some(Value::Null)) {
                let values: [Value; 2] = [file.path.as_str().into(), line];
                let row = PublishedRow { values: values.into(), fields: fields.clone() };
                changes.push(VisibleChange { at: *at, kind: RowKind::Insert, key: None, row });
            }
        }
        SinkRows { sink: self.sink, fields: fields.to_vec(), changes, ..SinkRows::default() }
    }
}

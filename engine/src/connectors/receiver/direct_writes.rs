//! Non-transactional writes of sinks: upserted rows and appended records.
//!
//! Writes become visible when they are durable, in order of arrival; one sync covers all earlier
//! writes. So a visible write is never lost, and a later write never becomes visible first.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::ConnId;

use super::log::{EncodedFrames, Frame, TableRow};
use crate::connectors::kafka::changelog_topics::Subscriber;
use crate::message::Data;
use crate::message::topics::TaskTransaction;
use crate::micro_batches::sum_tables::SumTables;
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, ComponentId, Generation, TaskId};
use crate::model::sink_output::SinkOutput;
use crate::model::sums::BatchUpdate;
use crate::observation::Observation;
use crate::protocol::Cx;

/// The rows of all non-transactional sinks, and the writes that wait for a sync.
#[derive(Clone, Debug, Default)]
pub(crate) struct SinkTables {
    rows: BTreeMap<(ComponentId, u64), TableRow>,
    /// Rows of aggregating sinks.
    pub(super) sums: SumTables,
    /// Writes since the last sync began. `frames` holds their encoding.
    queued: Vec<PendingWrite>,
    frames: EncodedFrames,
    syncing: bool,
}

/// An operation that takes effect or is confirmed once it is durable.
#[derive(Clone, Debug)]
pub(crate) enum PendingWrite {
    /// A record of a plain sink.
    Record(TaskId, Generation, SinkOutput),
    /// A row of an idempotent sink.
    Row(TableRow, SinkOutput),
    /// One batch's update of an aggregating sink.
    Sums(Arc<BatchUpdate>),
    /// A sink's request to confirm all earlier writes.
    Flush { conn: ConnId, id: TransactionId, checkpoint: CheckpointId },
    /// A task's transaction, with changelog-based recovery.
    Task(ConnId, Arc<TaskTransaction>),
    /// A task's subscription to its topics, which starts after all earlier writes.
    Subscribe(TaskId, Subscriber),
}

impl SinkTables {
    /// Queues records of a plain sink.
    pub(crate) fn append(&mut self, first: TransactionId, data: &Data) {
        let record =
            |tuple| PendingWrite::Record(first.task, first.generation, SinkOutput::new(tuple));
        self.queued.extend(data.batch.heads().map(record));
        let value_bytes = data.batch.values_size();
        Frame::Appended { first, value_bytes }.append_to(&mut self.frames);
    }

    /// Queues rows of an idempotent sink.
    pub(crate) fn upsert(
        &mut self,
        first: TransactionId,
        table: ComponentId,
        keys: &[u64],
        data: &Data,
    ) {
        let TransactionId { task, generation, number, .. } = first;
        let mut rows = Vec::with_capacity(keys.len());
        for ((nth, key), tuple) in (0..).zip(keys).zip(data.batch.heads()) {
            let output = SinkOutput::new(tuple);
            let (key, sequence, print) = (*key, number + nth, output.fingerprint);
            let row = TableRow { table, key, task, generation, sequence, fingerprint: print };
            rows.push(row);
            self.queued.push(PendingWrite::Row(row, output));
        }
        Frame::Rows { rows, value_bytes: data.batch.values_size() }.append_to(&mut self.frames);
    }

    /// Queues one batch's update of an aggregating sink, and the records from which it was
    /// computed.
    pub(crate) fn aggregate(
        &mut self,
        generation: Generation,
        batch: &Arc<BatchUpdate>,
        records: &[SinkOutput],
    ) {
        let record = |output: &SinkOutput| PendingWrite::Record(batch.task, generation, *output);
        self.queued.extend(records.iter().map(record));
        self.queued.push(PendingWrite::Sums(batch.clone()));
        Frame::Sums(batch.clone()).append_to(&mut self.frames);
    }

    /// Queues a sink's request to confirm all its writes.
    pub(crate) fn flush(&mut self, conn: ConnId, id: TransactionId, checkpoint: CheckpointId) {
        self.queued.push(PendingWrite::Flush { conn, id, checkpoint });
    }

    /// Queues a task's transaction.
    pub(crate) fn commit(&mut self, conn: ConnId, transaction: &Arc<TaskTransaction>) {
        self.queued.push(PendingWrite::Task(conn, transaction.clone()));
        Frame::Task(transaction.clone()).append_to(&mut self.frames);
    }

    /// Queues a task's subscription to its topics.
    pub(crate) fn subscribe(&mut self, task: TaskId, reader: Subscriber) {
        self.queued.push(PendingWrite::Subscribe(task, reader));
    }

    /// Returns the writes for the next sync, or `None` if there are none or a sync is in progress.
    pub(crate) fn begin_sync(&mut self) -> Option<(EncodedFrames, Vec<PendingWrite>)> {
        if self.syncing || self.queued.is_empty() {
            return None;
        }
        self.syncing = true;
        Some((core::mem::take(&mut self.frames), core::mem::take(&mut self.queued)))
    }

    /// Applies and reports writes that have become durable.
    pub(crate) fn on_synced(&mut self, writes: &[PendingWrite], cx: &mut Cx) {
        assert!(self.syncing, "only a sync that has begun ends");
        self.syncing = false;
        for write in writes {
            match write {
                &PendingWrite::Record(
                    task,
                    generation,
                    SinkOutput { root, child, fingerprint: print },
                ) => {
                    cx.observe(Observation::Appended { task, generation, root, child, print });
                }
                &PendingWrite::Row(row, SinkOutput { root, child, fingerprint: print }) => {
                    let TableRow { task, generation, sequence, key, .. } = row;
                    self.put(row);
                    cx.observe(Observation::Upserted {
                        task,
                        generation,
                        sequence,
                        key,
                        root,
                        child,
                        print,
                    });
                }
                PendingWrite::Sums(batch) => {
                    let keys = self.sums.add(batch);
                    self.sums.report(batch.task, keys, cx);
                }
                PendingWrite::Flush { .. }
                | PendingWrite::Task(..)
                | PendingWrite::Subscribe(..) => {}
            }
        }
    }

    /// Inserts a row, replacing the one with the same key.
    pub(crate) fn put(&mut self, row: TableRow) {
        self.rows.insert((row.table, row.key), row);
    }

    /// Returns the frames that represent the rows in a compacted log.
    pub(crate) fn frames(&self) -> Vec<Frame> {
        let rows: Vec<TableRow> = self.rows.values().copied().collect();
        let frame = (!rows.is_empty()).then_some(Frame::Rows { rows, value_bytes: 0 });
        frame.into_iter().chain(self.sums.frames()).collect()
    }

    /// Reports all rows after a restart.
    pub(crate) fn report_recovered(&self, cx: &mut Cx) {
        for row in self.rows.values() {
            let TableRow { task, generation, sequence, key, fingerprint: print, .. } = *row;
            cx.observe(Observation::RowKept { task, generation, sequence, key, print });
        }
        let rows = self.rows.len() + self.sums.report_all(cx);
        if rows > 0 {
            cx.observe(Observation::RowsKept { rows: rows as u64 });
        }
    }
}

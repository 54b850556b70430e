//! What sinks without transactions write: rows under keys, and records that are only passed on.
//!
//! Writes become visible when they are durable, in the order in which they came; one sync serves
//! all that came before it. So what was visible is never lost, and a later write never shows first.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::ConnId;

use super::log::{EncodedFrames, Frame, Output, SinkRow, TableRow};
use crate::connectors::kafka::changelog_topics::Reader;
use crate::connectors::postgres::sink_tables::SinkDatabase;
use crate::message::Data;
use crate::message::topics::TaskTransaction;
use crate::micro_batches::sum_tables::SumTables;
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, ComponentId, Generation, TaskId};
use crate::model::sums::BatchUpdate;
use crate::observation::Observation;
use crate::protocol::Cx;

/// The rows, and what is on its way to the disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    rows: BTreeMap<(ComponentId, u64), TableRow>,
    /// Those of aggregating sinks.
    pub(super) sums: SumTables,
    /// Where all rows are instead, if the receiver is a database.
    pub(super) database: Option<Box<SinkDatabase>>,
    /// Writes that came after the last sync began, and their frames.
    next: Vec<Write>,
    frames: EncodedFrames,
    syncing: bool,
}

/// Something that becomes visible, or is answered, once it is durable.
#[derive(Clone, Debug)]
pub(crate) enum Write {
    /// A record of a plain sink.
    Record(TaskId, Generation, Output),
    /// A row of an idempotent sink.
    Row(TableRow, Output),
    /// Rows for the database.
    Stored(Arc<Vec<SinkRow>>),
    /// What a batch adds to the rows of an aggregating sink.
    Sums(Arc<BatchUpdate>),
    /// A sink waits for all that came before.
    Flush { conn: ConnId, id: TransactionId, checkpoint: CheckpointId },
    /// With changelogs: a task's transaction.
    Task(ConnId, Arc<TaskTransaction>),
    /// A task is to read its topics as they are after all that came before.
    Subscribe(TaskId, Reader),
}

impl Table {
    /// Takes records of a plain sink.
    pub(crate) fn append(&mut self, first: TransactionId, data: &Data) {
        let record = |tuple| Write::Record(first.task, first.generation, Output::new(tuple));
        self.next.extend(data.batch.heads().map(record));
        match self.database.as_ref().map(|database| database.rows(first, None, data)) {
            Some(rows) => self.store(rows),
            None => {
                let values = data.batch.values_size();
                Frame::Appended { first, values }.append_to(&mut self.frames);
            }
        }
    }

    fn store(&mut self, rows: Arc<Vec<SinkRow>>) {
        Frame::Stored { rows: Arc::clone(&rows) }.append_to(&mut self.frames);
        self.next.push(Write::Stored(rows));
    }

    /// Takes messages for the queue.
    pub(crate) fn publish(&mut self, first: TransactionId, outputs: Vec<Output>, values: u64) {
        let TransactionId { task, generation, .. } = first;
        self.next.extend(outputs.iter().map(|output| Write::Record(task, generation, *output)));
        let frame = Frame::Published { task, generation, outputs, values };
        frame.append_to(&mut self.frames);
    }

    /// Takes rows of an idempotent sink.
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
            let output = Output::new(tuple);
            let (key, sequence, print) = (*key, number + nth, output.print);
            let row = TableRow { table, key, task, generation, sequence, print };
            rows.push(row);
            self.next.push(Write::Row(row, output));
        }
        match self.database.as_ref().map(|database| database.rows(first, Some(keys), data)) {
            Some(rows) => self.store(rows),
            None => {
                let values = data.batch.values_size();
                Frame::Rows { rows, values }.append_to(&mut self.frames);
            }
        }
    }

    /// Takes what a batch has for an aggregating sink, which was made of these records.
    pub(crate) fn aggregate(
        &mut self,
        generation: Generation,
        batch: &Arc<BatchUpdate>,
        records: &[Output],
    ) {
        let record = |output: &Output| Write::Record(batch.task, generation, *output);
        self.next.extend(records.iter().map(record));
        self.next.push(Write::Sums(batch.clone()));
        Frame::Sums(batch.clone()).append_to(&mut self.frames);
    }

    /// A sink waits for all that it has written.
    pub(crate) fn flush(&mut self, conn: ConnId, id: TransactionId, checkpoint: CheckpointId) {
        self.next.push(Write::Flush { conn, id, checkpoint });
    }

    /// Takes a task's transaction.
    pub(crate) fn commit(&mut self, conn: ConnId, transaction: &Arc<TaskTransaction>) {
        self.next.push(Write::Task(conn, transaction.clone()));
        Frame::Task(transaction.clone()).append_to(&mut self.frames);
    }

    /// A task is to read its topics.
    pub(crate) fn subscribe(&mut self, task: TaskId, reader: Reader) {
        self.next.push(Write::Subscribe(task, reader));
    }

    /// What is to be synced now, if anything is and no sync is under way.
    pub(crate) fn take(&mut self) -> Option<(EncodedFrames, Vec<Write>)> {
        if self.syncing || self.next.is_empty() {
            return None;
        }
        self.syncing = true;
        Some((core::mem::take(&mut self.frames), core::mem::take(&mut self.next)))
    }

    /// Writes are durable: what they bring is visible from now on.
    pub(crate) fn synced(&mut self, writes: &[Write], cx: &mut Cx) {
        self.syncing = false;
        for write in writes {
            match write {
                &Write::Record(task, generation, Output { root, child, print }) => {
                    cx.observe(Observation::Appended { task, generation, root, child, print });
                }
                &Write::Row(row, Output { root, child, print }) => {
                    let TableRow { task, generation, sequence, key, .. } = row;
                    if self.database.is_none() {
                        self.put(row);
                    }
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
                Write::Stored(rows) => {
                    self.database.iter_mut().for_each(|database| database.store(rows, cx));
                }
                Write::Sums(batch) => {
                    let keys = self.sums.add(batch);
                    self.sums.tell(batch.task, keys, cx);
                }
                Write::Flush { .. } | Write::Task(..) | Write::Subscribe(..) => {}
            }
        }
    }

    /// A row takes the place of the one with its key.
    pub(crate) fn put(&mut self, row: TableRow) {
        self.rows.insert((row.table, row.key), row);
    }

    /// What a log has to hold of the rows.
    pub(crate) fn frames(&self) -> Vec<Frame> {
        if let Some(database) = &self.database {
            return database.frames();
        }
        let rows: Vec<TableRow> = self.rows.values().copied().collect();
        let frame = (!rows.is_empty()).then_some(Frame::Rows { rows, values: 0 });
        frame.into_iter().chain(self.sums.frames()).collect()
    }

    /// Says what is there, after a start.
    pub(crate) fn tell(&self, cx: &mut Cx) {
        if let Some(database) = &self.database {
            return database.tell(cx);
        }
        for row in self.rows.values() {
            let TableRow { task, generation, sequence, key, print, .. } = *row;
            cx.observe(Observation::RowKept { task, generation, sequence, key, print });
        }
        let rows = self.rows.len() + self.sums.tell_all(cx);
        if rows > 0 {
            cx.observe(Observation::RowsKept { rows: rows as u64 });
        }
    }
}

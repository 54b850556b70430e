//! The receiver as a relational database (`sink.database`), in which each sink has a table.
//!
//! A sink with transactions inserts the rows of a checkpoint in one of them. That is prepared when
//! the checkpoint ends it (`PREPARE TRANSACTION`): it survives a crash, and nobody sees its rows.
//! When the checkpoint is complete it is committed (`COMMIT PREPARED`). It does not time out. What
//! older generations have left is undone when a sink starts again, as Flink's JDBC sink does it
//! with XA. It only inserts: rows that it replaced would be locked until the commit.
//!
//! An idempotent sink writes each row in the place of the one with its key (`ON CONFLICT DO
//! UPDATE`), and a plain one inserts. Each batch is a transaction, which is visible when it is
//! durable. Look-ups see what is visible when they arrive.
//!
//! The log of the receiver has all statements. They are executed again after a crash.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use alloc::{format, vec};

use stormglass_sim::sorted::SortedMap;

use crate::api::topology::{ComponentKind, Topology};
use crate::api::value::{Value, fingerprint};
use crate::connectors::cassandra::model::cell::{StoredCell, WriteTime};
use crate::connectors::cassandra::model::rows::{LatestRows, RowKey};
use crate::connectors::postgres::model::rows::DatabaseTransaction;
use crate::connectors::postgres::model::table::{ColumnSchema, TableId, TableSchema};
use crate::connectors::postgres::model::transactions::Database;
use crate::connectors::receiver::log::{Frame, SinkRow};
use crate::message::Data;
use crate::model::files::TransactionId;
use crate::model::ids::{ComponentId, Generation, TaskId};
use crate::observation::Observation;
use crate::planted::PlantedBug;
use crate::protocol::Cx;

#[cfg(test)]
mod tests;

/// The columns of each table: its key, who has written the row, and the values of the tuple.
const COLUMNS: [&str; 5] = ["key", "task", "generation", "sequence", "tuple"];

/// The database.
#[derive(Clone, Debug)]
pub(crate) struct SinkDatabase {
    topology: Arc<Topology>,
    database: Database,
    /// The transactions of sinks that have not ended, and whether each is prepared.
    open: SortedMap<TransactionId, (DatabaseTransaction, bool)>,
    /// Rows that a standby has not applied yet (a planted bug).
    behind: Arc<Vec<SinkRow>>,
}

const fn table_of(sink: ComponentId) -> TableId {
    TableId(sink.0 as u32)
}

/// The name under which a transaction is prepared.
fn name_of(TransactionId { task, generation, attempt, number }: TransactionId) -> String {
    format!("{}-{}-{}-{number}", task.0, generation.0, attempt.0)
}

impl SinkRow {
    fn columns(&self) -> Vec<Value> {
        let number = |number: u32| Value::Int(number.into());
        vec![
            self.key.map_or(Value::Null, |key| Value::Int(key as i64)),
            number(self.task.0.into()),
            number(self.generation.0),
            number(self.sequence),
            Value::List(Arc::new(self.values.clone())),
        ]
    }

    fn read(table: ComponentId, columns: &[Value]) -> Option<SinkRow> {
        let [key, task, generation, sequence, Value::List(values)] = columns else { return None };
        Some(SinkRow {
            table,
            key: key.as_int().map(|key| key as u64),
            task: TaskId(task.as_int()? as u16),
            generation: Generation(generation.as_int()? as u32),
            sequence: sequence.as_int()? as u32,
            values: values.to_vec(),
        })
    }

    fn as_kept(&self) -> Observation {
        let SinkRow { task, generation, sequence, .. } = *self;
        let (key, print) = (self.key.unwrap_or(0), fingerprint(&self.values));
        Observation::RowKept { task, generation, sequence, key, print }
    }
}

impl SinkDatabase {
    /// A database with a table for each sink.
    pub(crate) fn new(topology: Arc<Topology>) -> Box<Self> {
        let mut database = Database::default();
        let created = database.change_schema(None, |schema| {
            for sink in topology.components() {
                if let ComponentKind::Sink(_) = sink.kind {
                    let table = TableSchema {
                        name: sink.name.clone(),
                        columns: COLUMNS.into_iter().map(ColumnSchema::new).collect(),
                        unique_keys: vec![vec![0]],
                        primary_key: Some(0),
                        ..TableSchema::default()
                    };
                    schema.tables.insert(table_of(sink.id), table);
                }
            }
        });
        assert_eq!(created, Ok(()));
        Box::new(SinkDatabase {
            topology,
            database,
            open: SortedMap::new(),
            behind: Arc::default(),
        })
    }

    /// The rows that a sink writes with these tuples, with keys if its table has some.
    pub(crate) fn rows(
        &self,
        first: TransactionId,
        keys: Option<&[u64]>,
        data: &Data,
    ) -> Arc<Vec<SinkRow>> {
        let TransactionId { task, generation, number, .. } = first;
        let table = self.topology.component_of(task).id;
        let row = |(nth, (_, values)): (usize, (_, &[Value]))| SinkRow {
            table,
            key: keys.map(|keys| keys[nth]),
            task,
            generation,
            sequence: number + nth as u32,
            values: values.to_vec(),
        };
        Arc::new(data.batch.iter().enumerate().map(row).collect())
    }

    fn write(&mut self, by: DatabaseTransaction, rows: &[SinkRow]) {
        for row in rows {
            let (table, columns) = (table_of(row.table), row.columns());
            let written = self.database.execute(by, |statement| match row.key {
                Some(_) => statement.upsert(table, columns),
                None => statement.insert(table, columns),
            });
            assert!(written.is_ok(), "{written:?}: nobody else writes these rows");
        }
    }

    /// Inserts rows in the transaction of a sink, and begins it if need be.
    pub(crate) fn insert(&mut self, id: TransactionId, batches: &[Arc<Data>]) {
        let (by, _) = *self.open.entry(id).or_insert_with(|| (self.database.begin(), false));
        // All its rows have its number.
        for data in batches {
            let rows = self.rows(id, None, data);
            self.write(by, &rows);
        }
    }

    /// Prepares a transaction to which rows were just added. Returns the frame with its rows.
    pub(crate) fn prepare(&mut self, id: TransactionId) -> Frame {
        if let Some((by, is_prepared)) = self.open.get_mut(&id) {
            let prepared = self.database.prepare(*by, &name_of(id));
            assert_eq!(prepared, Ok(()));
            *is_prepared = true;
        }
        self.inserted(id)
    }

    fn inserted(&self, id: TransactionId) -> Frame {
        let written = self.open.get(&id).into_iter().flat_map(|(by, _)| self.database.written(*by));
        let rows =
            written.filter_map(|(table, row)| SinkRow::read(ComponentId(table.0 as u16), row));
        Frame::Inserted { id, rows: Arc::new(rows.collect()) }
    }

    /// The log has a transaction that was prepared. It has it twice if it was rewritten before the
    /// transaction's own frame was appended.
    pub(crate) fn restore(&mut self, id: TransactionId, rows: &[SinkRow]) {
        if self.open.get(&id).is_some_and(|(_, is_prepared)| *is_prepared) {
            return;
        }
        self.insert(id, &[]);
        self.write(self.open[&id].0, rows);
        self.prepare(id);
    }

    /// Commits or undoes a transaction.
    pub(crate) fn end(&mut self, id: TransactionId, commits: bool) {
        match self.open.remove(&id) {
            Some((_, true)) => {
                let ended = self.database.decide(&name_of(id), commits);
                assert_eq!(ended, Ok(()));
            }
            Some((by, false)) => self.database.roll_back(by),
            None => {}
        }
        self.database.forget_changes();
    }

    /// Undoes all transactions but these.
    pub(crate) fn keep_only(&mut self, known: &[TransactionId]) {
        let others: Vec<TransactionId> =
            self.open.keys().filter(|id| !known.contains(id)).copied().collect();
        others.into_iter().for_each(|id| self.end(id, false));
    }

    /// Writes rows that are visible at once.
    pub(crate) fn store(&mut self, rows: &Arc<Vec<SinkRow>>, cx: &mut Cx) {
        let mut rows = Arc::clone(rows);
        if cx.bug(PlantedBug::StandbyAnswers) {
            core::mem::swap(&mut rows, &mut self.behind);
        }
        if rows.iter().any(|row| self.has(row)) && cx.bug(PlantedBug::ConflictIgnored) {
            rows = Arc::new(rows.iter().filter(|row| !self.has(row)).cloned().collect());
        }
        let by = self.database.begin();
        self.write(by, &rows);
        let committed = self.database.commit(by);
        assert_eq!(committed, Ok(()));
        self.database.forget_changes();
    }

    /// Whether there is a row with the key of this one.
    fn has(&self, row: &SinkRow) -> bool {
        row.key.is_some_and(|key| self.find(RowKey { table: row.table, key }).is_some())
    }

    fn find(&self, RowKey { table, key }: RowKey) -> Option<&[Value]> {
        self.database.find(table_of(table), 0, &[Value::Int(key as i64)])
    }

    /// The row with a key, if there is one. Its timestamp is the number of its write.
    pub(crate) fn look_up(&self, key: RowKey) -> LatestRows {
        let mut rows = LatestRows::default();
        let row = self.find(key).and_then(|columns| SinkRow::read(key.table, columns));
        if let Some(SinkRow { generation, sequence, values, .. }) = row {
            let mut bytes = Vec::new();
            values.iter().for_each(|value| value.encode(&mut bytes));
            let timestamp = i64::from(generation.0) << 32 | i64::from(sequence);
            let written = WriteTime { timestamp, expires: None };
            rows.write(key, StoredCell { written, value: Some(bytes.into()) });
        }
        rows
    }

    /// All rows that are visible.
    fn all(&self) -> impl Iterator<Item = SinkRow> {
        self.topology.components().iter().flat_map(|sink| {
            let rows = self.database.committed(table_of(sink.id)).into_iter();
            rows.filter_map(|row| SinkRow::read(sink.id, &row))
        })
    }

    /// What a log has to hold.
    pub(crate) fn frames(&self) -> Vec<Frame> {
        let prepared = self.open.iter().filter(|(_, (_, is_prepared))| *is_prepared);
        let mut frames: Vec<Frame> = prepared.map(|(id, _)| self.inserted(*id)).collect();
        frames.push(Frame::Stored { rows: Arc::new(self.all().collect()) });
        frames
    }

    /// Tells which rows with keys are there, after a start.
    pub(crate) fn tell(&self, cx: &mut Cx) {
        let mut rows = 0;
        for row in self.all().filter(|row| row.key.is_some()) {
            rows += 1;
            cx.observe(row.as_kept());
        }
        if rows > 0 {
            cx.observe(Observation::RowsKept { rows });
        }
    }

    /// All rows that are visible, as it would tell them after a start.
    pub(crate) fn kept(&self) -> Vec<Observation> {
        let mut all: Vec<Observation> = self.all().map(|row| row.as_kept()).collect();
        all.push(Observation::RowsKept { rows: all.len() as u64 });
        all
    }
}

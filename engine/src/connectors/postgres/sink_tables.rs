//! The receiver as a relational database (`sink.database`), in which each sink has a table.
//!
//! A transactional sink inserts the rows of each checkpoint in one transaction. The checkpoint
//! prepares it (`PREPARE TRANSACTION`), after which it survives a crash but is still invisible. It
//! is committed when the checkpoint completes (`COMMIT PREPARED`), and never times out. A restarted
//! sink rolls back the transactions of older generations, like Flink's JDBC sink with XA. It only
//! inserts, because replaced rows would stay locked until the commit.
//!
//! An idempotent sink upserts rows by key (`ON CONFLICT DO UPDATE`), and a plain sink inserts. Each
//! batch is one transaction, which is visible once it is durable. A lookup sees the rows that are
//! visible when it arrives.
//!
//! The receiver's log holds all statements, which are replayed after a crash.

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
use crate::connectors::postgres::bugs;
use crate::connectors::postgres::model::rows::DatabaseTransaction;
use crate::connectors::postgres::model::table::{ColumnSchema, TableId, TableSchema};
use crate::connectors::postgres::model::transactions::Database;
use crate::connectors::receiver::log::{Frame, SinkRow};
use crate::message::Data;
use crate::model::files::TransactionId;
use crate::model::ids::{ComponentId, Generation, TaskId};
use crate::observation::Observation;
use crate::protocol::Cx;

#[cfg(test)]
mod tests;

/// Columns of each table: the key, the writer of the row, and the values of the tuple.
const COLUMNS: [&str; 5] = ["key", "task", "generation", "sequence", "tuple"];

/// A database with one table for each sink.
#[derive(Clone, Debug)]
pub(crate) struct SinkDatabase {
    topology: Arc<Topology>,
    database: Database,
    /// Open sink transactions, and whether each is prepared.
    open: SortedMap<TransactionId, (DatabaseTransaction, bool)>,
    /// Planted bug only: rows that a lagging standby has not applied yet.
    standby_lag: Arc<Vec<SinkRow>>,
}

const fn table_of(sink: ComponentId) -> TableId {
    TableId(sink.0 as u32)
}

/// Returns the global id under which a transaction is prepared.
fn global_id(TransactionId { task, generation, attempt, number }: TransactionId) -> String {
    format!("{}-{}-{}-{number}", task.0, generation.0, attempt.0)
}

impl SinkRow {
    fn to_columns(&self) -> Vec<Value> {
        let number = |number: u32| Value::Int(number.into());
        vec![
            self.key.map_or(Value::Null, |key| Value::Int(key as i64)),
            number(self.task.0.into()),
            number(self.generation.0),
            number(self.sequence),
            Value::List(Arc::new(self.values.clone())),
        ]
    }

    fn from_columns(table: ComponentId, columns: &[Value]) -> Option<SinkRow> {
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

    fn to_observation(&self) -> Observation {
        let SinkRow { task, generation, sequence, .. } = *self;
        let (key, print) = (self.key.unwrap_or(0), fingerprint(&self.values));
        Observation::RowKept { task, generation, sequence, key, print }
    }
}

impl SinkDatabase {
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
            standby_lag: Arc::default(),
        })
    }

    /// Converts a sink's tuples to rows. `keys` is set if its table has keys.
    pub(crate) fn to_rows(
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

    fn write(&mut self, txn: DatabaseTransaction, rows: &[SinkRow]) {
        for row in rows {
            let (table, columns) = (table_of(row.table), row.to_columns());
            let written = self.database.execute(txn, |statement| match row.key {
                Some(_) => statement.upsert(table, columns),
                None => statement.insert(table, columns),
            });
            assert!(written.is_ok(), "{written:?}: nobody else writes these rows");
        }
    }

    /// Inserts rows in a sink's transaction, and begins it if necessary.
    pub(crate) fn insert(&mut self, id: TransactionId, batches: &[Arc<Data>]) {
        let (txn, _) = *self.open.entry(id).or_insert_with(|| (self.database.begin(), false));
        for data in batches {
            let rows = self.to_rows(id, None, data);
            self.write(txn, &rows);
        }
    }

    /// Prepares a transaction, and returns the frame with its rows.
    pub(crate) fn prepare(&mut self, id: TransactionId) -> Frame {
        if let Some((txn, is_prepared)) = self.open.get_mut(&id) {
            let prepared = self.database.prepare(*txn, &global_id(id));
            assert_eq!(prepared, Ok(()));
            *is_prepared = true;
        }
        self.inserted_frame(id)
    }

    fn inserted_frame(&self, id: TransactionId) -> Frame {
        let written =
            self.open.get(&id).into_iter().flat_map(|(by, _)| self.database.written_rows(*by));
        let rows = written
            .filter_map(|(table, row)| SinkRow::from_columns(ComponentId(table.0 as u16), row));
        Frame::Inserted { id, rows: Arc::new(rows.collect()) }
    }

    /// Restores a prepared transaction from the log. It appears twice if the log was compacted
    /// before the transaction's own frame was appended.
    pub(crate) fn restore(&mut self, id: TransactionId, rows: &[SinkRow]) {
        if self.open.get(&id).is_some_and(|(_, is_prepared)| *is_prepared) {
            return;
        }
        self.insert(id, &[]);
        self.write(self.open[&id].0, rows);
        self.prepare(id);
    }

    /// Commits or rolls back a transaction.
    pub(crate) fn end(&mut self, id: TransactionId, commits: bool) {
        match self.open.remove(&id) {
            Some((_, true)) => {
                let ended = self.database.finish_prepared(&global_id(id), commits);
                assert_eq!(ended, Ok(()));
            }
            Some((txn, false)) => self.database.roll_back(txn),
            None => {}
        }
        self.database.clear_log();
    }

    /// Rolls back all transactions except `known`.
    pub(crate) fn keep_only(&mut self, known: &[TransactionId]) {
        let others: Vec<TransactionId> =
            self.open.keys().filter(|id| !known.contains(id)).copied().collect();
        others.into_iter().for_each(|id| self.end(id, false));
    }

    /// Writes rows and commits them immediately.
    pub(crate) fn store(&mut self, rows: &Arc<Vec<SinkRow>>, cx: &mut Cx) {
        let mut rows = Arc::clone(rows);
        if cx.bug(bugs::STANDBY_ANSWERS) {
            core::mem::swap(&mut rows, &mut self.standby_lag);
        }
        if rows.iter().any(|row| self.has_key(row)) && cx.bug(bugs::CONFLICT_IGNORED) {
            rows = Arc::new(rows.iter().filter(|row| !self.has_key(row)).cloned().collect());
        }
        let txn = self.database.begin();
        self.write(txn, &rows);
        let committed = self.database.commit(txn);
        assert_eq!(committed, Ok(()));
        self.database.clear_log();
    }

    /// Whether a row with the same key exists.
    fn has_key(&self, row: &SinkRow) -> bool {
        row.key.is_some_and(|key| self.find(RowKey { table: row.table, key }).is_some())
    }

    fn find(&self, RowKey { table, key }: RowKey) -> Option<&[Value]> {
        self.database.find(table_of(table), 0, &[Value::Int(key as i64)])
    }

    /// Returns the row with a key, if any. Its timestamp is the writer's generation and sequence
    /// number.
    pub(crate) fn look_up(&self, key: RowKey) -> LatestRows {
        let mut rows = LatestRows::default();
        let row = self.find(key).and_then(|columns| SinkRow::from_columns(key.table, columns));
        if let Some(SinkRow { generation, sequence, values, .. }) = row {
            let mut bytes = Vec::new();
            values.iter().for_each(|value| value.encode(&mut bytes));
            let timestamp = i64::from(generation.0) << 32 | i64::from(sequence);
            let written = WriteTime { timestamp, expires: None };
            rows.write(key, StoredCell { written, value: Some(bytes.into()) });
        }
        rows
    }

    fn visible_rows(&self) -> impl Iterator<Item = SinkRow> {
        self.topology.components().iter().flat_map(|sink| {
            let rows = self.database.committed_rows(table_of(sink.id)).into_iter();
            rows.filter_map(|row| SinkRow::from_columns(sink.id, &row))
        })
    }

    /// Returns the frames that represent the database in a compacted log.
    pub(crate) fn frames(&self) -> Vec<Frame> {
        let prepared = self.open.iter().filter(|(_, (_, is_prepared))| *is_prepared);
        let mut frames: Vec<Frame> = prepared.map(|(id, _)| self.inserted_frame(*id)).collect();
        frames.push(Frame::Stored { rows: Arc::new(self.visible_rows().collect()) });
        frames
    }

    /// Reports the keyed rows after a restart.
    pub(crate) fn report_recovered(&self, cx: &mut Cx) {
        let mut rows = 0;
        for row in self.visible_rows().filter(|row| row.key.is_some()) {
            rows += 1;
            cx.observe(row.to_observation());
        }
        if rows > 0 {
            cx.observe(Observation::RowsKept { rows });
        }
    }

    /// Returns an observation for each visible row, followed by the row count.
    pub(crate) fn row_observations(&self) -> Vec<Observation> {
        let mut all: Vec<Observation> =
            self.visible_rows().map(|row| row.to_observation()).collect();
        all.push(Observation::RowsKept { rows: all.len() as u64 });
        all
    }
}

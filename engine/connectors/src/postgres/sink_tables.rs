//! A database in which each sink has a table, and the statements of its sinks.
//!
//! A transactional sink inserts the rows of each checkpoint in one transaction. The checkpoint
//! prepares it (`PREPARE TRANSACTION`), after which it survives a crash but is still invisible. It
//! is committed when the checkpoint completes (`COMMIT PREPARED`), and never times out. A restarted
//! sink rolls back the transactions of older generations, like Flink's JDBC sink with XA. If it
//! upserts, the commit applies its rows, so that it never waits for its own prepared transactions.
//! The upserts of other jobs do wait for these rows.
//!
//! An idempotent sink upserts rows by key (`ON CONFLICT DO UPDATE`) or deletes them, and a plain
//! sink inserts. Each batch is one transaction, which is visible once it is durable.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use alloc::{format, vec};

use smol_str::SmolStr;
use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, Child, ComponentId, Generation, Root, TaskId};
use stormglass_api::planted::BugSwitches;
use stormglass_api::topology::Delivery;
use stormglass_api::value::Value;
use stormglass_cluster::cluster::deployments::Deployments;
use stormglass_cluster::connector::durable::{ExternalSystem, SystemContext};
use stormglass_cluster::connector::output::{OutputId, SinkRecord};
use stormglass_cluster::connector::sink::{SinkBatch, SinkProgress};
use stormglass_cluster::message::service::MessageBody;
use stormglass_cluster::services::locks::row_lock;
use stormglass_sim::sorted::{SortedMap, ascending};

use crate::postgres::bugs;
use crate::postgres::checker::{SharedTableReport, TableStep};
use crate::postgres::model::rows::DatabaseTransaction;
use crate::postgres::model::table::{ColumnSchema, TableId, TableSchema};
use crate::postgres::model::transactions::Database;

/// Columns of each table: the key, the identity of the output, and the values of the tuple.
const COLUMNS: [&str; 3] = ["key", "output", "tuple"];

/// Global id of a transaction: its writer, and the first checkpoint that can cover it.
pub(crate) type GlobalId = (TaskId, Generation, CheckpointId);

#[derive(Clone, Debug, Encode, Decode)]
pub(crate) enum SinkStatement {
    /// Writes rows: in the writer's open transaction if the sink is transactional.
    Write(SinkBatch),
    /// Asks for a reply after the earlier writes.
    Flush(CheckpointId),
    Prepare {
        id: GlobalId,
        checkpoint: CheckpointId,
    },
    Commit {
        ids: Vec<GlobalId>,
        checkpoint: CheckpointId,
    },
    /// Commits `ids`, and rolls back the other transactions of the task's older generations.
    Recover {
        ids: Vec<GlobalId>,
        task: TaskId,
        generation: Generation,
    },
    /// Prepares a transaction that upserts and deletes these rows.
    PrepareUpserts {
        id: GlobalId,
        checkpoint: CheckpointId,
        batches: Vec<SinkBatch>,
    },
}

impl SinkStatement {
    pub(crate) fn batches(&self) -> &[SinkBatch] {
        match self {
            SinkStatement::Write(batch) => core::slice::from_ref(batch),
            SinkStatement::PrepareUpserts { batches, .. } => batches,
            _ => &[],
        }
    }
}

impl MessageBody for SinkStatement {
    fn size(&self) -> u64 {
        24 + self.batches().iter().map(SinkBatch::size).sum::<u64>()
    }
}

/// A database with one table for each sink.
#[derive(Clone, Debug)]
pub(crate) struct SinkDatabase {
    service: SmolStr,
    pub(super) deployments: Deployments,
    database: Database,
    /// Open transactions, and whether each is prepared.
    open: SortedMap<GlobalId, (DatabaseTransaction, bool)>,
    /// The upserts of prepared transactions.
    upserts: SortedMap<GlobalId, Vec<SinkBatch>>,
    statements: u64,
    /// Planted bug only: rows that a lagging standby has not applied yet.
    standby_lag: Vec<SinkRecord>,
}

const fn table_of(sink: ComponentId) -> TableId {
    TableId(sink.0 as u32)
}

fn prepared_name((task, generation, checkpoint): GlobalId) -> String {
    format!("{task}-{generation}-{checkpoint}")
}

/// Converts a record to the three `COLUMNS` of its row.
fn to_columns(SinkRecord { id, values }: &SinkRecord) -> Vec<Value> {
    let key = if id.has_key() { Value::Int(id.key as i64) } else { Value::Null };
    let output = [
        id.task.0.into(),
        id.generation.0.into(),
        id.checkpoint.0.into(),
        id.sequence.into(),
        id.delivery as i64,
        id.root.0 as i64,
        id.child.0.into(),
    ];
    let list = |values: Vec<Value>| Value::List(Arc::new(values));
    vec![key, list(output.map(Value::Int).into()), list(values.clone())]
}

/// The inverse of `to_columns`. The fingerprint is recomputed from the values.
fn from_columns(columns: &[Value]) -> SinkRecord {
    let [key, Value::List(output), Value::List(values)] = columns else {
        unreachable!("only sinks write to these tables")
    };
    let number = |index: usize| output[index].as_int().expect("an identity consists of numbers");
    let id = OutputId {
        task: TaskId(number(0) as u16),
        generation: Generation(number(1) as u32),
        checkpoint: CheckpointId(number(2) as u32),
        sequence: number(3) as u32,
        delivery: Delivery::ALL[number(4) as usize],
        root: Root(number(5) as u64),
        child: Child(number(6) as u32),
        key: key.as_int().unwrap_or(0) as u64,
        fingerprint: 0,
    };
    let record = SinkRecord { id, values: values.to_vec() };
    SinkRecord { id: record.checked_id(), ..record }
}

impl SinkDatabase {
    pub(crate) fn new(service: SmolStr, deployments: Deployments) -> Self {
        let mut database = Database::default();
        let created = database.change_schema(None, |schema| {
            for sink in deployments.sinks() {
                let table = TableSchema {
                    name: sink.name.clone(),
                    columns: COLUMNS.into_iter().map(ColumnSchema::new).collect(),
                    unique_keys: vec![vec![0]],
                    primary_key: Some(0),
                    ..TableSchema::default()
                };
                schema.tables.insert(table_of(deployments.stable_id(sink)), table);
            }
        });
        assert_eq!(created, Ok(()));
        SinkDatabase {
            service,
            deployments,
            database,
            open: SortedMap::new(),
            upserts: SortedMap::new(),
            statements: 0,
            standby_lag: Vec::new(),
        }
    }

    /// Returns the committed row of a sink with this key fingerprint.
    pub(crate) fn select(
        &self,
        sink: ComponentId,
        generation: Generation,
        key: u64,
    ) -> Option<SinkRecord> {
        let sink = self.deployments.of(generation).topology.component(sink);
        self.find(self.deployments.stable_id(sink), key)
    }

    fn find(&self, sink: ComponentId, key: u64) -> Option<SinkRecord> {
        self.database.find(table_of(sink), 0, &[Value::Int(key as i64)]).map(from_columns)
    }

    pub(super) fn table_name(&self, batch: &SinkBatch) -> SmolStr {
        self.deployments.component_of(batch.data.to, batch.generation).name.clone()
    }

    fn report(&self, step: TableStep, cx: &mut SystemContext) {
        cx.report(&SharedTableReport { service: self.service.clone(), step });
    }

    fn report_prepared(&self, id: GlobalId, cx: &mut SystemContext) {
        if cx.is_new_to_other_jobs() {
            for batch in self.upserts.get(&id).into_iter().flatten() {
                self.report(TableStep::Prepared(self.table_name(batch), batch.clone()), cx);
            }
        }
    }

    /// Makes committed upserts visible to the other jobs.
    fn share(&self, batch: &SinkBatch, cx: &mut SystemContext) {
        let table = self.table_name(batch);
        if !batch.keys.is_empty() && cx.share_rows(&table, batch) {
            self.report(TableStep::Committed(table, batch.clone()), cx);
        }
    }

    fn row_locks<'a>(&self, batches: impl Iterator<Item = &'a SinkBatch>) -> Vec<u64> {
        let mut locks = Vec::new();
        for batch in batches {
            let table = self.table_name(batch);
            locks.extend(batch.keys.iter().map(|key| row_lock(&table, *key)));
        }
        locks
    }

    fn sink_of(&self, row: &SinkRecord) -> ComponentId {
        self.deployments.stable_id(self.deployments.component_of(row.id.task, row.id.generation))
    }

    /// Applies rows in a transaction: upserts or deletes those with a key, and inserts the others.
    fn write(&mut self, transaction: DatabaseTransaction, rows: &[SinkRecord], batch: &SinkBatch) {
        for row in rows {
            let (table, columns) = (table_of(self.sink_of(row)), to_columns(row));
            let written = self.database.execute(transaction, |statement| match row.id.has_key() {
                true if batch.is_deletion(&row.values) => statement
                    .find(table, 0, &columns)?
                    .map_or(Ok(()), |row_id| statement.delete(table, row_id)),
                true => statement.upsert(table, columns).map(drop),
                false => statement.insert(table, columns).map(drop),
            });
            assert!(written.is_ok(), "{written:?}: no other transaction writes these rows");
        }
    }

    /// Writes rows and commits them immediately.
    fn write_and_commit(
        &mut self,
        mut rows: Vec<SinkRecord>,
        batch: &SinkBatch,
        cx: &mut SystemContext,
    ) {
        self.share(batch, cx);
        cx.publish(&rows);
        if cx.bug(bugs::STANDBY_ANSWERS) {
            core::mem::swap(&mut rows, &mut self.standby_lag);
        }
        let conflicts = |row: &SinkRecord| {
            row.id.delivery.is_keyed() && self.find(self.sink_of(row), row.id.key).is_some()
        };
        if rows.iter().any(conflicts) && cx.bug(bugs::CONFLICT_IGNORED) {
            rows.retain(|row| !conflicts(row));
        }
        let transaction = self.database.begin();
        self.write(transaction, &rows, batch);
        assert_eq!(self.database.commit(transaction), Ok(()));
    }

    /// Returns the records of an open transaction: its inserts, and the upserts that wait for its
    /// commit.
    fn written_rows(&self, id: GlobalId, transaction: DatabaseTransaction) -> Vec<SinkRecord> {
        let inserted = self.database.written_rows(transaction).map(|(_, row)| from_columns(row));
        let upserted = self.upserts.get(&id).into_iter().flatten().flat_map(SinkBatch::records);
        inserted.chain(upserted).collect()
    }

    /// Commits a prepared transaction, unless an earlier request has done that.
    fn commit(&mut self, id: GlobalId, cx: &mut SystemContext) {
        let Some((transaction, _)) = self.open.remove(&id) else { return };
        cx.publish(&self.written_rows(id, transaction));
        let bug = Some(bugs::COMMIT_PREPARED_DISCARDS).filter(|bug| cx.bug(*bug));
        self.database.bugs = BugSwitches::new(bug);
        assert_eq!(self.database.commit_prepared(&prepared_name(id)), Ok(()));
        for batch in self.upserts.remove(&id).unwrap_or_default() {
            self.share(&batch, cx);
            let transaction = self.database.begin();
            self.write(transaction, &Vec::from_iter(batch.records()), &batch);
            assert_eq!(self.database.commit(transaction), Ok(()));
        }
    }

    fn roll_back(&mut self, id: GlobalId, cx: &mut SystemContext) {
        let (transaction, is_prepared) = self.open.remove(&id).expect("the transaction is open");
        if !is_prepared {
            return self.database.roll_back(transaction);
        }
        cx.abort(&self.written_rows(id, transaction));
        for batch in self.upserts.remove(&id).unwrap_or_default() {
            self.report(TableStep::RolledBack(batch), cx);
        }
        assert_eq!(self.database.rollback_prepared(&prepared_name(id)), Ok(()));
    }
}

impl ExternalSystem for SinkDatabase {
    type Request = SinkStatement;
    type Reply = SinkProgress;

    fn apply(&mut self, request: SinkStatement, cx: &mut SystemContext) -> Option<SinkProgress> {
        // No subscriber reads these changes.
        self.database.clear_log();
        self.statements += 1;
        // The check reads all rows, so run it at exponentially growing intervals.
        if self.statements.is_power_of_two() {
            self.database.assert_consistent(self.open.len());
        }
        Some(match request {
            SinkStatement::Write(batch) => {
                let rows: Vec<SinkRecord> = batch.records().collect();
                if batch.delivery.is_transactional() {
                    let id = (batch.data.to, batch.generation, batch.checkpoint);
                    let (transaction, _) =
                        *self.open.entry(id).or_insert_with(|| (self.database.begin(), false));
                    self.write(transaction, &rows, &batch);
                } else {
                    self.write_and_commit(rows, &batch, cx);
                }
                SinkProgress::Accepted(batch.len() as u32)
            }
            SinkStatement::Flush(checkpoint) => SinkProgress::Flushed(checkpoint),
            SinkStatement::Prepare { id, checkpoint } => {
                // A newer generation may have rolled the transaction back.
                let (transaction, _) = *self.open.get(&id)?;
                assert_eq!(self.database.prepare(transaction, &prepared_name(id)), Ok(()));
                self.open.insert(id, (transaction, true));
                cx.stage(&self.written_rows(id, transaction));
                SinkProgress::Flushed(checkpoint)
            }
            SinkStatement::PrepareUpserts { id, checkpoint, batches } => {
                self.open.insert(id, (self.database.begin(), false));
                self.upserts.insert(id, batches);
                self.report_prepared(id, cx);
                return self.apply(SinkStatement::Prepare { id, checkpoint }, cx);
            }
            SinkStatement::Commit { ids, checkpoint } => {
                ids.into_iter().for_each(|id| self.commit(id, cx));
                SinkProgress::Committed(checkpoint)
            }
            SinkStatement::Recover { ids, task, generation } => {
                ids.into_iter().for_each(|id| self.commit(id, cx));
                let older = self.open.keys().filter(|(writer, begun_in, _)| {
                    self.deployments.succeeds((task, generation), (*writer, *begun_in))
                });
                for id in older.copied().collect::<Vec<_>>() {
                    self.roll_back(id, cx);
                }
                SinkProgress::Opened
            }
        })
    }

    fn needed_locks(&self, request: &SinkStatement) -> Vec<u64> {
        self.row_locks(request.batches().iter())
    }

    fn held_locks(&self, pending: &[&SinkStatement]) -> Vec<u64> {
        let pending = pending.iter().flat_map(|statement| statement.batches());
        let preparing = pending.filter(|batch| batch.delivery.is_transactional());
        self.row_locks(self.upserts.values().flatten().chain(preparing))
    }

    fn on_restart(&mut self, cx: &mut SystemContext) {
        for (id, (_, is_prepared)) in self.open.clone() {
            if !is_prepared || cx.bug(bugs::PREPARED_FORGOTTEN) {
                self.roll_back(id, cx);
            } else if cx.bug(bugs::PREPARED_COMMITTED_AT_START) {
                self.commit(id, cx);
            } else {
                self.report_prepared(id, cx);
            }
        }
    }

    fn rows(&self) -> Option<Vec<SinkRecord>> {
        let sinks = self.deployments.sinks().into_iter();
        let sinks = ascending(sinks.map(|sink| self.deployments.stable_id(sink)));
        let tables = sinks.into_iter().map(|sink| self.database.committed_rows(table_of(sink)));
        Some(tables.flatten().map(|row| from_columns(&row)).collect())
    }
}

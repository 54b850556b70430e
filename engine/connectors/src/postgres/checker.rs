//! Checks PostgreSQL tables that several jobs write, using the reports of all those jobs:
//!
//! * A write is not prepared or committed while another job's transaction still locks one of its
//!   rows, if that transaction was prepared before the write arrived.
//! * A look-up finds the last committed write of its key, if that is another job's. Otherwise it
//!   finds no other job's write, and the invariant `acknowledged-rows` checks the result.
//!
//! Each job has its own process of the database, so a `NodeId` identifies the job. Processes on the
//! same machine form one server.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_api::ids::{Generation, TaskId};
use stormglass_cluster::connector::sink::SinkBatch;
use stormglass_sim::node::{MachineId, NodeId};

/// A shared database's report about one job. The reporting process identifies the job.
#[derive(Clone, Debug)]
pub struct SharedTableReport {
    /// Name of the database service.
    pub service: SmolStr,
    pub(super) step: TableStep,
}

/// An event on shared tables. The strings are table names.
#[derive(Clone, Debug)]
pub(super) enum TableStep {
    /// The database has started. Prepared transactions that survived are reported again.
    Started,
    Requested(SmolStr, SinkBatch),
    Prepared(SmolStr, SinkBatch),
    Committed(SmolStr, SinkBatch),
    RolledBack(SinkBatch),
    Selected {
        table: SmolStr,
        key: u64,
        row: Option<u64>,
        is_foreign: bool,
    },
}

/// A batch's job, sink task, generation and first sequence number.
type BatchId = (NodeId, TaskId, Generation, u32);

fn id_of(job: NodeId, batch: &SinkBatch) -> BatchId {
    (job, batch.data.to, batch.generation, batch.first_sequence)
}

#[derive(Clone, Debug)]
struct PreparedBatch {
    table: SmolStr,
    keys: Vec<u64>,
    /// Batches of other jobs that arrived later and need one of these rows.
    waiting: Vec<BatchId>,
}

/// Checks the locks and lookups of tables that several jobs write.
#[derive(Clone, Debug, Default)]
pub struct SharedTableChecker {
    prepared: BTreeMap<BatchId, PreparedBatch>,
    /// By server, table and key: the last writer, and the fingerprint of its row.
    rows: BTreeMap<(MachineId, SmolStr, u64), (NodeId, Option<u64>)>,
}

impl SharedTableChecker {
    /// Checks a report from the job whose database process is `job`.
    ///
    /// # Errors
    /// The violation, as a clause that follows the name of the service.
    pub fn on_report(&mut self, job: NodeId, report: &SharedTableReport) -> Result<(), String> {
        match &report.step {
            TableStep::Started => self.prepared.retain(|(holder, ..), _| *holder != job),
            TableStep::Requested(table, batch) => {
                // The batch must wait for each prepared batch of another job that locks one of its
                // rows.
                for ((holder, ..), held) in &mut self.prepared {
                    if *holder != job
                        && holder.machine == job.machine
                        && held.table == *table
                        && batch.keys.iter().any(|key| held.keys.contains(key))
                    {
                        held.waiting.push(id_of(job, batch));
                    }
                }
            }
            TableStep::Prepared(table, batch) => {
                let (keys, waiting) = (batch.keys.clone(), Vec::new());
                self.prepared.insert(
                    id_of(job, batch),
                    PreparedBatch { table: table.clone(), keys, waiting },
                );
                return self.check_has_waited(id_of(job, batch));
            }
            TableStep::Committed(table, batch) => {
                self.prepared.remove(&id_of(job, batch));
                for record in batch.records() {
                    let row = (!batch.is_deletion(&record.values)).then_some(record.id.fingerprint);
                    self.rows.insert((job.machine, table.clone(), record.id.key), (job, row));
                }
                return self.check_has_waited(id_of(job, batch));
            }
            TableStep::RolledBack(batch) => _ = self.prepared.remove(&id_of(job, batch)),
            TableStep::Selected { table, key, row, is_foreign } => {
                // If the last write or the returned row is another job's, the two must be equal.
                if let Some((writer, last)) = self.rows.get(&(job.machine, table.clone(), *key))
                    && (*writer != job || *is_foreign)
                    && row != last
                {
                    return Err(format!("answered a look-up in {table} with a replaced row"));
                }
            }
        }
        Ok(())
    }

    /// Fails if a batch for which `batch` had to wait still holds its locks.
    fn check_has_waited(&self, batch: BatchId) -> Result<(), String> {
        match self.prepared.values().find(|held| held.waiting.contains(&batch)) {
            Some(PreparedBatch { table, .. }) => {
                Err(format!("wrote a row of {table} that another job's transaction had locked"))
            }
            None => Ok(()),
        }
    }
}

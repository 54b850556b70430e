//! Verifies the tables that several jobs write, from the reports of all of them:
//!
//! * A write is not prepared or committed while another job's transaction still has one of its
//!   rows, if that transaction was prepared before the write arrived.
//! * A look-up finds the last committed write of its key, if that is another job's. Otherwise it
//!   finds none of theirs, and `acknowledged-rows` judges it.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_api::ids::{Generation, TaskId};
use stormglass_cluster::connector::sink::SinkBatch;
use stormglass_sim::node::{MachineId, NodeId};

/// Report of a shared database about one job, which the reporting process identifies.
#[derive(Clone, Debug)]
pub struct SharedTableReport {
    pub service: SmolStr,
    pub(super) step: TableStep,
}

/// The names are those of tables.
#[derive(Clone, Debug)]
pub(super) enum TableStep {
    /// The prepared transactions that have survived are reported again.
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

type BatchId = (NodeId, TaskId, Generation, u32);

fn id_of(job: NodeId, batch: &SinkBatch) -> BatchId {
    (job, batch.data.to, batch.generation, batch.first_sequence)
}

#[derive(Clone, Debug)]
struct PreparedBatch {
    table: SmolStr,
    keys: Vec<u64>,
    waiting: Vec<BatchId>,
}

#[derive(Clone, Debug, Default)]
pub struct SharedTableChecker {
    prepared: BTreeMap<BatchId, PreparedBatch>,
    /// By server, table and key: the last writer, and the fingerprint of its row.
    rows: BTreeMap<(MachineId, SmolStr, u64), (NodeId, Option<u64>)>,
}

impl SharedTableChecker {
    /// # Errors
    /// The violation, as a clause that follows the name of the service.
    pub fn on_report(&mut self, job: NodeId, report: &SharedTableReport) -> Result<(), String> {
        match &report.step {
            TableStep::Started => self.prepared.retain(|(holder, ..), _| *holder != job),
            TableStep::Requested(table, batch) => {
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

    fn check_has_waited(&self, batch: BatchId) -> Result<(), String> {
        match self.prepared.values().find(|held| held.waiting.contains(&batch)) {
            Some(PreparedBatch { table, .. }) => {
                Err(format!("wrote a row of {table} that another job's transaction had locked"))
            }
            None => Ok(()),
        }
    }
}

//! A table sink in the manner of Apache Iceberg and Paimon: the `writer` in each task, the
//! `snapshot_catalog` with its tables, and their `checker`.
//!
//! A task writes the rows of each checkpoint to a data file. When the checkpoint completes, it
//! commits a snapshot of the table with these files, if no other commit came first. A commit is not
//! idempotent: the same file twice counts twice. So each snapshot names the identity of its writer
//! and a checkpoint number, and a writer skips the files up to its last number in the table
//! (Iceberg's `flink.max-committed-checkpoint-id`, Paimon's `filterAndCommit`).
//!
//! In a table with a primary key, the last change of each key wins, and an update-before row (`-U`)
//! acts as a delete (`-D`) (Paimon's engine `deduplicate`). An idempotent sink merges each batch at
//! once, like Delta's `MERGE`.
//!
//! The rules were recorded from Paimon 2.1 and Iceberg 1.12, with one sink task. Differences: each
//! task commits its own files, where Flink has one committer for all. Snapshots never expire.
//! Checkpoint numbers are never reused, so the data loss that real sinks suffer after restoring an
//! older savepoint does not occur.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;

use stormglass_api::ids::ServiceId;
use stormglass_api::topology::{Delivery, Topology};
use stormglass_cluster::connector::durable::DurableService;
use stormglass_cluster::connector::sink::{SinkSetup, SinkWriter};
use stormglass_cluster::connector::{Connector, ServiceChecker, ServiceProcess, ServiceSetup};
use stormglass_sim::settings::settings;

#[doc(hidden)]
pub mod bugs;
mod checker;
mod snapshot_catalog;
mod writer;

/// A catalog with a table of data files and snapshots for each sink, as in Iceberg and Paimon.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TableFormatSettings {
    /// Maximum number of rows in a data file.
    #[setting(default = 10_000, draw = "2|7")]
    pub file_rows: u32,
    /// Whether a restored sink looks for its last commit only under its current job id, as in
    /// Iceberg's issue 16008. A job with a new id then repeats the commits of its checkpoint.
    #[setting(default = false, not_drawn = "it is a defect of the sink")]
    pub commits_by_job_id: bool,
}

impl Connector for TableFormatSettings {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        DurableService::new(
            setup,
            snapshot_catalog::TableCatalog::new(
                setup.cluster.deployments.clone(),
                self.commits_by_job_id,
            ),
        )
    }

    fn merges_upserts(&self) -> bool {
        true
    }

    fn sink(&self, setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        if self.file_rows == 0 {
            return Err("its `file-rows` is 0, and must be at least 1".into());
        }
        let writer = writer::TableWriter::new(self.file_rows as usize);
        setup.writer(&[Delivery::Transactional, Delivery::Idempotent], writer)
    }

    fn checker(&self, topology: &Arc<Topology>, _: ServiceId) -> Option<Box<dyn ServiceChecker>> {
        Some(Box::new(checker::SnapshotChecker::new(Arc::clone(topology))))
    }
}

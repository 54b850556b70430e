//! Local copy of a task's changelog in an embedded store, as Kafka Streams has it in RocksDB.
//!
//! The store has one entry per row, and a marker entry with the task's progress and its operator
//! state. Each durable transaction is one atomic commit, for which the task's thread waits.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::Decode;
use stormglass_api::ids::TaskId;
use stormglass_api::state_table::delta::{GroupMerger, entry_changes};
use stormglass_api::storage_engine::{EntryChange, StorageEngine, StoredEntry};
use stormglass_protocol::message::topics::{InboxOffset, TopicState};
use stormglass_protocol::model::snapshot::Snapshot;
use stormglass_protocol::probes::Probe;
use stormglass_sim::hash::fingerprint;
use stormglass_sim::payload::Payload;

use crate::task::links::Env;
use crate::task::states::local::MARKER_KEY;

/// A task and the name of its file.
type StoreFile<'a> = (TaskId, &'a str);
/// Number of transactions that a store covers, and the inbox offset after them.
type Progress = (u64, InboxOffset);

/// Writer of a task's store.
#[derive(Clone, Debug)]
pub(super) struct EmbeddedCopy {
    engine: Arc<dyn StorageEngine>,
    /// Marker entry of the last commit; `None` after a failure. The store then keeps an earlier
    /// state, or is rejected when it is read.
    marker: Option<StoredEntry>,
}

fn marker_entry(file: &str, progress: Progress, snapshot: &Snapshot) -> StoredEntry {
    let head = Snapshot { groups: Arc::default(), increment: None, ..snapshot.clone() };
    let marker = ((fingerprint(file.as_bytes()), progress), head.encode().bytes().to_vec());
    (MARKER_KEY.to_vec(), marker.encode())
}

impl EmbeddedCopy {
    /// Replaces the store by the state after `transactions` transactions. Returns `None` if the
    /// disk fails.
    pub(super) fn create(
        engine: Arc<dyn StorageEngine>,
        (task, file): StoreFile<'_>,
        transactions: u64,
        state: &TopicState,
        env: &mut Env,
    ) -> Option<Self> {
        let marker = marker_entry(file, (transactions, state.inbox_offset), &state.snapshot);
        let rows = entry_changes(&state.snapshot.groups).into_iter();
        let rows = rows.filter_map(|EntryChange { key, value }| Some((key, value?)));
        let entries: Vec<StoredEntry> = rows.chain([marker.clone()]).collect();
        engine.create(env.cx.blocking_disk(env.lane(task)), file, &entries).ok()?;
        Some(EmbeddedCopy { engine, marker: Some(marker) })
    }

    /// Applies the changes of a durable transaction.
    pub(super) fn commit(
        &mut self,
        (task, file): StoreFile<'_>,
        progress: Progress,
        changes: &Snapshot,
        env: &mut Env,
    ) {
        let Some(last) = self.marker.take() else { return };
        let marker = marker_entry(file, progress, changes);
        let mut rows =
            entry_changes(changes.increment.as_ref().map_or(&[], |increment| &increment.changed));
        rows.push(EntryChange { key: marker.0.clone(), value: Some(marker.1.clone()) });
        match self.engine.commit(env.cx.blocking_disk(env.lane(task)), file, &last, &rows, &[]) {
            Ok(_) => self.marker = Some(marker),
            Err(_) => env.cx.probe(Probe::LocalStoreFailed),
        }
    }
}

/// Reads a task's state, with the number of transactions that it covers.
pub(super) fn read(
    engine: &dyn StorageEngine,
    (task, file): StoreFile<'_>,
    env: &mut Env,
) -> Option<(u64, TopicState)> {
    let everything = Vec::new()..Vec::from([0xff; 5]);
    let mut entries = engine.scan(env.cx.blocking_disk(env.lane(task)), file, &everything).ok()?;
    let (_, marker) = entries.pop().filter(|(key, _)| *key == MARKER_KEY)?;
    let ((owner, (transactions, inbox_offset)), head) =
        <((u64, Progress), Vec<u8>)>::decode(&marker)?;
    let head = Snapshot::decode(&Payload::new(head))?;
    let mut merger = GroupMerger::default();
    merger.apply_entries(&entries).filter(|()| owner == fingerprint(file.as_bytes()))?;
    let snapshot = Snapshot { groups: merger.finish().into(), ..head };
    Some((transactions, TopicState { inbox_offset, snapshot }))
}

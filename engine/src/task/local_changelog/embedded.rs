//! Local copy of a task's changelog in an embedded store, like the RocksDB store of Kafka Streams.
//!
//! The store has one entry per row, and a marker entry with the task's progress and its operator
//! state. Each durable transaction is one atomic commit, for which the task's thread waits.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::TaskId;
use stormglass_api::state_table::delta::{GroupMerger, entry_changes};
use stormglass_api::storage_engine::{EntryChange, StorageEngine, StoredEntry};
use stormglass_cluster::message::topics::{InboxOffset, TopicState};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::probes::Probe;
use stormglass_sim::hash::fingerprint;
use stormglass_sim::payload::Payload;

use crate::task::links::Env;
use crate::task::states::local::MARKER_KEY;

/// Value of the marker entry: all of a task's state except its rows.
#[derive(Encode, Decode)]
struct Marker {
    /// Fingerprint of the file's name.
    owner: u64,
    /// Number of transactions that the store covers.
    transactions: u64,
    inbox_offset: InboxOffset,
    /// The encoded snapshot, without key groups.
    head: Vec<u8>,
}

/// Writer of a task's store.
#[derive(Clone, Debug)]
pub(super) struct EmbeddedCopy {
    engine: Arc<dyn StorageEngine>,
    /// Marker entry of the last commit; `None` after a failure. The store then keeps an earlier
    /// state, or is rejected when it is read.
    marker: Option<StoredEntry>,
}

fn marker_entry(
    file: &str,
    transactions: u64,
    inbox_offset: InboxOffset,
    snapshot: &Snapshot,
) -> StoredEntry {
    let head = Snapshot { groups: Arc::default(), increment: None, ..snapshot.clone() };
    let head = head.encode().bytes().to_vec();
    let marker = Marker { owner: fingerprint(file.as_bytes()), transactions, inbox_offset, head };
    (MARKER_KEY.to_vec(), marker.encode())
}

impl EmbeddedCopy {
    /// Replaces the store by the state after `transactions` transactions. Returns `None` if the
    /// disk fails.
    pub(super) fn create(
        engine: Arc<dyn StorageEngine>,
        task: TaskId,
        file: &str,
        transactions: u64,
        state: &TopicState,
        env: &mut Env,
    ) -> Option<Self> {
        let marker = marker_entry(file, transactions, state.inbox_offset, &state.snapshot);
        let rows = entry_changes(&state.snapshot.groups).into_iter();
        let rows = rows.filter_map(|EntryChange { key, value }| Some((key, value?)));
        let entries: Vec<StoredEntry> = rows.chain([marker.clone()]).collect();
        engine.create(env.cx.blocking_disk(env.lane(task)), file, &entries).ok()?;
        Some(EmbeddedCopy { engine, marker: Some(marker) })
    }

    /// Applies the changes of a durable transaction.
    pub(super) fn commit(
        &mut self,
        task: TaskId,
        file: &str,
        transactions: u64,
        inbox_offset: InboxOffset,
        changes: &Snapshot,
        env: &mut Env,
    ) {
        let Some(last_marker) = self.marker.take() else { return };
        let marker = marker_entry(file, transactions, inbox_offset, changes);
        let mut rows =
            entry_changes(changes.increment.as_ref().map_or(&[], |increment| &increment.changed));
        let (key, value) = marker.clone();
        rows.push(EntryChange { key, value: Some(value) });
        match self.engine.commit(
            env.cx.blocking_disk(env.lane(task)),
            file,
            &last_marker,
            &rows,
            &[],
        ) {
            Ok(_) => self.marker = Some(marker),
            Err(_) => env.cx.probe(Probe::LocalStoreFailed),
        }
    }
}

/// Reads a task's state, with the number of transactions that it covers.
pub(super) fn read(
    engine: &dyn StorageEngine,
    task: TaskId,
    file: &str,
    env: &mut Env,
) -> Option<(u64, TopicState)> {
    // The range ends after `MARKER_KEY`, which is the last key.
    let everything = Vec::new()..Vec::from([0xff; 5]);
    let mut entries = engine.scan(env.cx.blocking_disk(env.lane(task)), file, &everything).ok()?;
    let (_, marker) = entries.pop().filter(|(key, _)| *key == MARKER_KEY)?;
    let Marker { owner, transactions, inbox_offset, head } = Marker::decode(&marker)?;
    let head = Snapshot::decode(&Payload::new(head))?;
    let mut merger = GroupMerger::default();
    // Reject a store that was written under another file name.
    merger.apply_entries(&entries).filter(|()| owner == fingerprint(file.as_bytes()))?;
    let snapshot = Snapshot { groups: merger.finish().into(), ..head };
    Some((transactions, TopicState { inbox_offset, snapshot }))
}

//! Reports by which a service tells the checkers that sink output is staged, visible or aborted.
//!
//! Each sink record carries an [`OutputId`], which the service stores with it. The checkers use the
//! reports to find lost and duplicate records, and the metrics use them to measure latency. A
//! service must report a change only once it is durable.
//!
//! Output is *staged* when it is durable in a transaction, but still hidden from readers.

use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::component::ComponentError;
use stormglass_api::ids::{CheckpointId, Child, CommitNumber, Generation, Root, TaskId};
use stormglass_api::topology::Delivery;
use stormglass_api::typed::{self, Data};
use stormglass_api::value::{Value, fingerprint};

use crate::context::Cx;
use crate::observation::Observation;

/// Identity of a record that a sink writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct OutputId {
    /// The sink task that wrote the record.
    pub task: TaskId,
    /// Generation in which the task wrote it.
    pub generation: Generation,
    /// First checkpoint that can cover the record.
    pub checkpoint: CheckpointId,
    /// Index among the task's outputs in this generation, from 0.
    pub sequence: u32,
    /// Delivery mode of the sink, which determines how the record is checked.
    pub delivery: Delivery,
    /// Fingerprint of the key; 0 if the sink has no keys.
    pub key: u64,
    /// Input record at the root of the tuple tree.
    pub root: Root,
    /// Position in the tuple tree.
    pub child: Child,
    /// Fingerprint of the values.
    pub fingerprint: u64,
}

impl OutputId {
    /// Whether the record belongs to a keyed row, as for idempotent, aggregating and upserting
    /// sinks.
    pub const fn has_key(&self) -> bool {
        self.delivery.is_keyed() || self.key != 0
    }

    /// Returns the transaction of the record, as the checkers identify it.
    pub fn transaction(&self) -> (TaskId, Generation, CheckpointId) {
        (self.task, self.generation, self.checkpoint)
    }
}

/// A record that a sink writes to its service.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct SinkRecord {
    /// Identity of the record. The service stores it, and includes it in its reports.
    pub id: OutputId,
    /// The values of the tuple that the sink received.
    pub values: Vec<Value>,
}

impl SinkRecord {
    /// Returns the identity with the fingerprint of the values as they are now, so that the
    /// checkers notice a change.
    pub fn checked_id(&self) -> OutputId {
        OutputId { fingerprint: fingerprint(&self.values), ..self.id }
    }

    /// Returns the values as a record of the typed stream that the sink reads.
    ///
    /// # Errors
    /// If the stream has another type.
    pub fn read<T: Data>(&self) -> Result<T, ComponentError> {
        typed::from_values(&self.values)
    }

    /// Size of the values in bytes.
    pub fn size(&self) -> u64 {
        self.values.iter().map(Value::size).sum()
    }
}

/// Calls `report` with the transactional outputs of each transaction.
pub(crate) fn for_each_transaction(ids: &[OutputId], report: impl FnMut(&[OutputId])) {
    let mut ids: Vec<_> = ids.iter().copied().filter(|id| id.delivery.is_transactional()).collect();
    ids.sort_by_key(OutputId::transaction);
    ids.chunk_by(|id, next| id.transaction() == next.transaction()).for_each(report);
}

fn observe_staged(ids: &[OutputId], cx: &mut Cx) {
    let staged = |id: &OutputId| {
        let OutputId { task, generation, checkpoint, root, child, fingerprint: print, .. } = *id;
        Observation::Staged { task, generation, checkpoint, root, child, print }
    };
    cx.observe_all(&ids.iter().map(staged).collect::<Vec<_>>());
}

/// Reports that whole transactions are durable, and hidden from readers until their commit.
pub fn staged(ids: &[OutputId], cx: &mut Cx) {
    for_each_transaction(ids, |ids| staged_part(ids, ids.len() as u32, cx));
}

/// Reports further outputs of one transaction, which now has `records` in all.
pub(crate) fn staged_part(ids: &[OutputId], records: u32, cx: &mut Cx) {
    observe_staged(ids, cx);
    let (task, generation, checkpoint) = ids[0].transaction();
    cx.observe(Observation::PreCommitted { task, generation, checkpoint, records });
}

/// Reports that these outputs are visible to readers. They may be any subset of a transaction.
///
/// `commit` numbers the commits of the service from 1. A restarted service may report transactional
/// outputs again under the same number; under a different number they count as duplicates.
///
/// # Panics
/// If `commit` is 0.
pub fn visible(ids: &[OutputId], commit: u32, cx: &mut Cx) {
    assert!(commit > 0, "commits are numbered from 1");
    for id in ids {
        let OutputId { task, generation, sequence, key, root, child, fingerprint: print, .. } = *id;
        cx.observe(match id.delivery {
            Delivery::Transactional => continue,
            Delivery::Idempotent => {
                Observation::Upserted { task, generation, sequence, key, root, child, print }
            }
            Delivery::Plain | Delivery::Aggregating => {
                Observation::Appended { task, generation, root, child, print }
            }
        });
    }
    for_each_transaction(ids, |ids| {
        observe_staged(ids, cx);
        let (task, generation, checkpoint) = ids[0].transaction();
        let (records, commit) = (ids.len() as u32, CommitNumber(commit));
        cx.observe(Observation::Published { task, generation, checkpoint, records, commit });
    });
}

/// Reports that the transactions of these outputs were discarded.
pub fn aborted(ids: &[OutputId], cx: &mut Cx) {
    for_each_transaction(ids, |ids| {
        let (task, generation, checkpoint) = ids[0].transaction();
        let (checkpoint, records) = (Some(checkpoint), ids.len() as u32);
        cx.observe(Observation::TransactionAborted { task, generation, checkpoint, records });
    });
}

/// Returns the report that a row is visible after a restart. [`Observation::RowsKept`] must follow
/// the last one.
pub fn row_kept(id: &OutputId) -> Observation {
    let OutputId { task, generation, sequence, key, fingerprint: print, .. } = *id;
    Observation::RowKept { task, generation, sequence, key, print }
}

//! The sink API: a writer and, for transactions, a committer, as in Flink's Sink V2 (FLIP-191).
//!
//! No method blocks. A sink sends requests, and later reports their completion as [`SinkProgress`].
//! Until then, the task does not acknowledge the checkpoint or ack the tuples.
//!
//! | event | without transactions | with transactions |
//! | --- | --- | --- |
//! | the task starts | [`SinkWriter::open`] | [`SinkCommitter::recover`] |
//! | tuples arrive | [`SinkWriter::write`] | [`SinkWriter::write`] |
//! | a barrier arrives | [`SinkWriter::flush`] | [`SinkCommitter::prepare_commit`], `snapshot` |
//! | a checkpoint completes | | [`SinkCommitter::commit`] |
//!
//! With acking there are no barriers: transactional sinks become plain, and each batch is flushed.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::{Deref, DerefMut};

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, Generation, Txid};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::{Component, Delivery, Topology};
use stormglass_api::value::Value;

use super::BoundConnector;
use super::client::{ClientEvent, ServiceClient};
use super::output::{OutputId, SinkRecord};
use crate::message::service::MessageBody;
use crate::message::{Data, Message};
use crate::model::checkpoint::Barrier;

/// The sink that a writer is created for.
#[derive(Clone, Copy, Debug)]
pub struct SinkSetup<'a> {
    /// The topology that contains the sink.
    pub topology: &'a Topology,
    /// The sink component.
    pub component: &'a Component,
    /// The effective delivery mode under the job's recovery mechanism, which can differ from the
    /// declared one.
    pub delivery: Delivery,
}

impl SinkSetup<'_> {
    /// Whether the sink's transactions replace and delete the rows of a table by key.
    pub fn commits_upserts(&self) -> bool {
        let merges = |id| self.topology.service(id).connector().merges_upserts();
        self.component.upserts
            && self.delivery.is_transactional()
            && self.component.service.is_some_and(merges)
    }

    /// Returns `writer` if the sink has one of the `supported` deliveries.
    ///
    /// # Errors
    /// As [`SinkSetup::require`].
    pub fn writer(
        &self,
        supported: &[Delivery],
        writer: impl SinkWriter + 'static,
    ) -> Result<Box<dyn SinkWriter>, String> {
        self.require(supported)?;
        Ok(Box::new(writer))
    }

    /// Checks that the sink has one of the `supported` deliveries.
    ///
    /// # Errors
    /// If it does not. The message lists the supported modes.
    pub fn require(&self, supported: &[Delivery]) -> Result<(), String> {
        if supported.contains(&self.delivery) {
            return Ok(());
        }
        let names: Vec<&str> = supported.iter().map(|delivery| delivery.name()).collect();
        Err(format!("it supports {} sinks, but this one is {}", names.join(" or "), self.delivery))
    }
}

/// Writes the records of one sink task in one generation.
pub trait SinkWriter: SinkWriterClone + fmt::Debug + Send + Sync {
    /// Prepares a sink without transactions, and then reports [`SinkProgress::Opened`].
    fn open(&mut self, cx: &mut SinkContext) {
        cx.report(SinkProgress::Opened);
    }

    /// Sends or buffers records.
    fn write(&mut self, batch: &SinkBatch, cx: &mut SinkContext);

    /// Writes the task's rows of a micro-batch when the batch commits, if
    /// `micro-batches.partition-persist` is set. A flush follows; a task without rows gets only the
    /// flush. Transaction ids increase, and only the last one can be repeated after a restart.
    fn persist(&mut self, _txid: Txid, rows: &[SinkBatch], cx: &mut SinkContext) {
        for batch in rows {
            self.write(batch, cx);
        }
    }

    /// Makes all records so far durable, in a sink without transactions. Returns true if
    /// [`SinkProgress::Flushed`] will follow, and false if nothing was written since the last call.
    /// With acking, `checkpoint` only numbers the calls.
    fn flush(&mut self, _checkpoint: CheckpointId, _cx: &mut SinkContext) -> bool {
        false
    }

    /// Handles a reply, a lost connection or a timer. By default, a reply of the type
    /// [`SinkProgress`] is reported, and a lost connection [fails](SinkContext::fail) the sink.
    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SinkContext) {
        match event {
            ClientEvent::Reply { message, .. } => {
                if let Some(progress) = message.body() {
                    cx.report(*progress);
                }
            }
            ClientEvent::Disconnected { .. } => cx.fail(),
            ClientEvent::Timer(_) => {}
        }
    }

    /// Returns the committer, which a transactional sink must have. Other sinks never use it.
    fn committer(&mut self) -> Option<&mut dyn SinkCommitter> {
        None
    }
}
stormglass_api::cloneable!(pub SinkWriter: SinkWriterClone);

/// Commits the transactions of a sink task in two phases.
pub trait SinkCommitter {
    /// Pre-commits the current transaction: ends it, and makes it durable but not visible. If this
    /// returns any committables, the sink must later report [`SinkProgress::Flushed`].
    fn prepare_commit(
        &mut self,
        checkpoint: CheckpointId,
        cx: &mut SinkContext,
    ) -> Vec<Committable>;

    /// Returns the state to save in the checkpoint, for [`SinkCommitter::recover`]. `pending` has
    /// all committables that are not known to be committed. If the state has an entry of the
    /// current checkpoint, [`SinkProgress::Flushed`] must follow.
    fn snapshot(&self, pending: &[Committable]) -> Vec<Committable> {
        pending.to_vec()
    }

    /// Makes the committables up to a completed checkpoint visible, and then reports
    /// [`SinkProgress::Committed`]. Must be idempotent: a committable is passed again until that
    /// report, and after a restore.
    fn commit(&mut self, checkpoint: CheckpointId, due: &[Committable], cx: &mut SinkContext);

    /// Commits the state of the restored checkpoint, aborts all other transactions that older
    /// generations of the task have left, and then reports [`SinkProgress::Opened`].
    fn recover(&mut self, restored: &[Committable], cx: &mut SinkContext);
}

/// A prepared transaction, or other state that a sink saves in checkpoints.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Committable {
    /// Checkpoint at which it was prepared.
    pub checkpoint: CheckpointId,
    bytes: Vec<u8>,
}

impl Committable {
    /// Serializes `value`, such as a transaction id, as a committable of `checkpoint`.
    pub fn new(checkpoint: CheckpointId, value: &impl Decode) -> Self {
        Committable { checkpoint, bytes: value.encode() }
    }

    /// Returns the value that was passed to [`Committable::new`].
    ///
    /// # Panics
    /// If it does not have the type `T`.
    pub fn value<T: Decode>(&self) -> T {
        T::decode(&self.bytes).expect("a committable is read with the type that it was made of")
    }
}

/// Tells the task that an asynchronous sink operation has completed. A service may send it directly
/// as its reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub enum SinkProgress {
    /// The sink is ready for records.
    Opened,
    /// The service has accepted this number of the [awaited](SinkContext::await_acceptance)
    /// records.
    Accepted(u32),
    /// All records and committables up to this checkpoint are durable.
    Flushed(CheckpointId),
    /// All committables up to this checkpoint are visible.
    Committed(CheckpointId),
    /// A commit has failed temporarily. The task retries it after 100 ms.
    CommitRefused,
}

impl MessageBody for SinkProgress {}

/// Consecutive records of a sink task. Cloning shares the tuples.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct SinkBatch {
    /// The tuples, as the task received them.
    pub data: Arc<Data>,
    /// Fingerprint of each record's key; empty if the sink has no keys.
    pub keys: Vec<u64>,
    /// Generation in which the sink task runs.
    pub generation: Generation,
    /// First checkpoint that can cover the records.
    pub checkpoint: CheckpointId,
    /// Index of the first record among the task's outputs in this generation.
    pub first_sequence: u32,
    /// The sink's effective delivery mode.
    pub delivery: Delivery,
    /// Whether the sink upserts, and the first field of the tuples is `change`.
    pub has_changes: bool,
}

impl fmt::Debug for SinkBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SinkBatch").field(&Vec::from_iter(self.records())).finish()
    }
}

impl MessageBody for SinkBatch {
    fn size(&self) -> u64 {
        24 + SinkBatch::size(self)
    }
}

impl SinkBatch {
    /// Returns the number of records.
    pub fn len(&self) -> usize {
        self.data.batch.len()
    }

    /// Whether the batch has no records.
    pub fn is_empty(&self) -> bool {
        self.data.batch.is_empty()
    }

    /// Size on the wire in bytes.
    pub fn size(&self) -> u64 {
        self.data.batch.size() + 8 * self.keys.len() as u64
    }

    /// Returns the identity of each record, in order, without copying its values.
    pub fn ids(&self) -> impl Iterator<Item = OutputId> {
        self.data.batch.heads().enumerate().map(|(index, (head, fingerprint))| OutputId {
            task: self.data.to,
            generation: self.generation,
            checkpoint: self.checkpoint,
            sequence: self.first_sequence + index as u32,
            delivery: self.delivery,
            key: self.keys.get(index).copied().unwrap_or(0),
            root: head.root,
            child: head.child,
            fingerprint: *fingerprint,
        })
    }

    /// Whether the record with these values deletes the row of its key: its `change` is `-D` or
    /// `-U`. A service reports it as visible like any other, and need not keep it.
    pub fn is_deletion(&self, values: &[Value]) -> bool {
        let kind = || RowKind::named(values.first()?.as_str()?);
        self.has_changes && kind().is_some_and(|kind| !kind.adds())
    }

    /// Returns a copy of each record with its identity, in order.
    pub fn records(&self) -> impl Iterator<Item = SinkRecord> {
        let tuples = self.ids().zip(self.data.batch.iter());
        tuples.map(|(id, (_, values))| SinkRecord { id, values: values.to_vec() })
    }
}

/// Context of a [`SinkWriter`]. It dereferences to the [`ServiceClient`]. Timer token 255 is
/// reserved for the task.
pub struct SinkContext<'a, 'b> {
    #[doc(hidden)]
    pub client: ServiceClient<'a, 'b>,
    #[doc(hidden)]
    pub barrier: Option<Barrier>,
    /// Number of records awaited during this call.
    #[doc(hidden)]
    pub awaited: u32,
    #[doc(hidden)]
    pub has_failed: bool,
}

impl SinkContext<'_, '_> {
    /// Reports the completion of a step to the task.
    pub fn report(&mut self, progress: SinkProgress) {
        let client = self.client.id();
        self.client.host().post(client.lane, Message::service(client, progress));
    }

    /// Counts `records` as in flight until [`SinkProgress::Accepted`] is reported. With 4,000 in
    /// flight, the task stops taking input, which causes back-pressure.
    pub fn await_acceptance(&mut self, records: u32) {
        self.awaited += records;
    }

    /// Returns the checkpoint barrier that caused the current `flush` or `prepare_commit` call, if
    /// any.
    pub fn barrier(&self) -> Option<Barrier> {
        self.barrier
    }

    /// Fails the job. If the sink is not open yet, only the sink is restarted, after 200 ms.
    pub fn fail(&mut self) {
        self.has_failed = true;
    }
}

impl<'a, 'b> Deref for SinkContext<'a, 'b> {
    type Target = ServiceClient<'a, 'b>;
    fn deref(&self) -> &Self::Target {
        &self.client
    }
}

impl DerefMut for SinkContext<'_, '_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.client
    }
}

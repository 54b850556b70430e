//! The source API: the reader of a source task, like Flink's `SourceReader` (FLIP-27).
//!
//! The task tracks the position of each partition, saves it in snapshots, and passes the records to
//! the spout. The reader only fetches them from its service. No method blocks.
//!
//! | event | call |
//! | --- | --- |
//! | the task starts | [`SourceReader::restore`] |
//! | the task has room for records | [`SourceReader::fetch`] |
//! | a checkpoint completes | [`SourceReader::on_checkpoint_completed`] |
//! | with acking, the task starts or has finished records | [`OffsetCommitter::request`] |
//! | a record of a shared queue is finished | [`SourceReader::ack`], [`SourceReader::fail`] |
//!
//! The checkers identify a record by its partition and offset in the input of the run, which a
//! service gets as [`ServiceSetup::input`](super::ServiceSetup::input).

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::fmt;
use core::ops::{Deref, DerefMut};

use stormglass_api::ids::{Partition, Root};
use stormglass_api::topology::{Component, SourceBinding, SourceKind, Topology};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use super::client::{ClientEvent, ServiceClient};
use crate::cluster::Recovery;
use crate::message::Message;
use crate::message::acking::Offsets;
use crate::message::fetch::{Fetch, Records};
use crate::model::files::{FileId, FileRef};
use crate::quiet::TimerRole;

/// The spout that a reader is created for.
#[derive(Clone, Copy, Debug)]
pub struct SourceSetup<'a> {
    /// The topology that contains the spout.
    pub topology: &'a Topology,
    /// The spout component.
    pub component: &'a Component,
    /// The job's recovery mechanism, which the service may not support.
    pub recovery: &'a Recovery,
}

/// Reads the records of one source task in one generation.
pub trait SourceReader: SourceReaderClone + fmt::Debug + Send + Sync {
    /// Returns how the service delivers records. The default is a Kafka-like log.
    fn kind(&self) -> SourceKind {
        SourceKind::Log
    }

    /// Returns whether [quiet time](crate::quiet) may be skipped across the reader's timers.
    fn timer_role(&self) -> TimerRole {
        TimerRole::Deadline
    }

    /// Sets the positions at which the task starts. No earlier record will be fetched.
    fn restore(&mut self, _positions: &[Root]) {}

    /// Starts a fetch; a task has at most one in progress. The reader must end it, in this call or
    /// a later one, with [`SourceContext::deliver`] or [`SourceContext::retry`].
    ///
    /// Micro-batches and idleness detection need a result within seconds, even if it is empty.
    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext);

    /// Starts a fetch of records that the task cannot skip: failed records, or those of a replayed
    /// batch or a backlog. If the service has deleted them, the result must list them in
    /// [`Records::trimmed`].
    fn fetch_required(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        self.fetch(fetch, cx);
    }

    /// Handles a reply, a lost connection or a timer. By default, a reply of the type [`Records`]
    /// or [`Offsets`] is delivered, and the task retries after a lost connection.
    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SourceContext) {
        cx.on_event(event);
    }

    /// Whether the coordinator notifies the task of completed checkpoints.
    fn awaits_checkpoints(&self) -> bool {
        self.kind() == SourceKind::OrderedQueue
    }

    /// Handles a completed checkpoint, whose snapshot has these positions. A notification may be
    /// lost: the next one covers it.
    fn on_checkpoint_completed(&mut self, _positions: &[Root], _cx: &mut SourceContext) {}

    /// Returns the offset committer. With acking, every reader needs one unless it reads a shared
    /// queue.
    fn committer(&mut self) -> Option<&mut dyn OffsetCommitter> {
        None
    }

    /// Reports records of a shared queue whose tuple trees are complete.
    fn ack(&mut self, _records: &[Root], _cx: &mut SourceContext) {}

    /// Returns records to a shared queue, because they failed or the task could not take them.
    fn fail(&mut self, _records: &[Root], _cx: &mut SourceContext) {}
}
stormglass_api::cloneable!(pub SourceReader: SourceReaderClone);

/// Stores read positions in the service, for jobs that use acking instead of checkpoints.
pub trait OffsetCommitter {
    /// Reads or commits offsets, and then calls [`SourceContext::deliver_offsets`]. The service
    /// reports each durable offset as [`Kept`](crate::observation::acking::AckingEvent::Kept).
    fn request(&mut self, request: Offsets, cx: &mut SourceContext);
}

/// Typed access to the reader in a [`SourceBinding`], which stores it with its type erased.
pub trait BoundReader {
    /// Binds a spout to a reader, of which each task gets a copy.
    fn new(reader: Box<dyn SourceReader>) -> Self;

    /// Returns a fresh copy of the reader for a task, or `None` if no reader is bound.
    fn new_reader(&self) -> Option<Box<dyn SourceReader>>;
}

impl BoundReader for SourceBinding {
    fn new(reader: Box<dyn SourceReader>) -> Self {
        let (kind, awaits_checkpoints) = (reader.kind(), reader.awaits_checkpoints());
        SourceBinding { kind, awaits_checkpoints, reader: Some(Arc::new(reader)) }
    }

    fn new_reader(&self) -> Option<Box<dyn SourceReader>> {
        self.reader.as_ref()?.downcast_ref().cloned()
    }
}

/// The way in which a reader has ended a fetch.
#[derive(Debug)]
#[doc(hidden)]
pub enum FetchEnd {
    Deliver(Records),
    Retry,
    RetryAfter(Span),
    Download(Partition, FileRef),
}

/// Context of a [`SourceReader`], through which it ends fetches. It dereferences to the
/// [`ServiceClient`].
pub struct SourceContext<'a, 'b> {
    #[doc(hidden)]
    pub client: ServiceClient<'a, 'b>,
    /// Last file of each partition that the task has downloaded.
    #[doc(hidden)]
    pub downloaded: &'a SortedMap<Partition, FileId>,
    #[doc(hidden)]
    pub end: Option<FetchEnd>,
    #[doc(hidden)]
    pub fails_pending: bool,
}

impl SourceContext<'_, '_> {
    /// Ends the fetch with these records. The task skips any that precede its current positions.
    pub fn deliver(&mut self, records: Records) {
        self.end = Some(FetchEnd::Deliver(records));
    }

    /// Answers a request of the [`OffsetCommitter`]. A partition without an offset starts at 0.
    pub fn deliver_offsets(&mut self, offsets: Offsets) {
        self.client.host().post(offsets.lane, Message::Offsets(Arc::new(offsets)));
    }

    /// Abandons the fetch and the request for offsets. The task repeats them after `flow.poll`.
    pub fn retry(&mut self) {
        self.end = Some(FetchEnd::Retry);
    }

    /// Ends the fetch without an answer. The task fetches again after `delay` at the latest.
    pub fn retry_after(&mut self, delay: Span) {
        self.end = Some(FetchEnd::RetryAfter(delay));
    }

    /// Fails all pending records, because a shared queue has taken them back.
    pub fn fail_pending(&mut self) {
        self.fails_pending = true;
    }

    /// Returns whether the task has downloaded this file from the durable store. If not, the fetch
    /// ends, and the task repeats it after the download. The task keeps one file per partition.
    pub fn load_stored_file(&mut self, partition: Partition, file: &FileRef) -> bool {
        let is_loaded = self.downloaded.get(&partition) == Some(&file.id);
        if !is_loaded {
            self.end = Some(FetchEnd::Download(partition, *file));
        }
        is_loaded
    }

    /// Handles an event as [`SourceReader::on_event`] does by default.
    pub fn on_event(&mut self, event: ClientEvent<'_>) {
        match event {
            ClientEvent::Reply { message, .. } => {
                if let Some(records) = message.body::<Records>() {
                    self.deliver(records.clone());
                } else if let Some(offsets) = message.body::<Offsets>() {
                    self.deliver_offsets(offsets.clone());
                }
            }
            ClientEvent::Disconnected { .. } => self.retry(),
            ClientEvent::Timer(_) => {}
        }
    }
}

impl<'a, 'b> Deref for SourceContext<'a, 'b> {
    type Target = ServiceClient<'a, 'b>;
    fn deref(&self) -> &Self::Target {
        &self.client
    }
}

impl DerefMut for SourceContext<'_, '_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.client
    }
}

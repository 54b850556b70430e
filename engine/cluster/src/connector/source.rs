//! Sources: the reader of a task, as Flink's `SourceReader` (FLIP-27).
//!
//! The task keeps the position of each partition, saves it in snapshots, and passes the records to
//! the spout. The reader gets them from its service. No call waits.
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
    pub topology: &'a Topology,
    pub component: &'a Component,
    pub recovery: &'a Recovery,
}

/// Reads the records of one source task in one generation.
pub trait SourceReader: SourceReaderClone + fmt::Debug + Send + Sync {
    /// The way in which the service hands out records.
    fn kind(&self) -> SourceKind {
        SourceKind::Log
    }

    /// Returns whether [quiet time](crate::quiet) may be skipped across the reader's timers.
    fn timer_role(&self) -> TimerRole {
        TimerRole::Deadline
    }

    /// Sets the positions at which the task starts. No earlier record will be fetched.
    fn restore(&mut self, _positions: &[Root]) {}

    /// Starts a fetch. The task has one at a time. In this call or a later one, the reader ends it
    /// with [`SourceContext::deliver`] or [`SourceContext::retry`].
    ///
    /// Micro-batches and idle partitions need an answer within seconds, even if it is empty.
    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext);

    /// Starts a fetch of records without which the task cannot continue: failed ones, or those of a
    /// repeatable batch or a backlog. If the service has removed them, the answer must say so.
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

    /// Returns the committer. With acking, each reader but that of a shared queue must have one.
    fn committer(&mut self) -> Option<&mut dyn OffsetCommitter> {
        None
    }

    /// Reports records of a shared queue whose tuple trees are complete.
    fn ack(&mut self, _records: &[Root], _cx: &mut SourceContext) {}

    /// Returns records to a shared queue, because they failed or the task could not take them.
    fn fail(&mut self, _records: &[Root], _cx: &mut SourceContext) {}
}
stormglass_api::cloneable!(pub SourceReader: SourceReaderClone);

/// Keeps the positions of a job that has acking instead of checkpoints.
pub trait OffsetCommitter {
    /// Reads or commits offsets, and then calls [`SourceContext::deliver_offsets`]. The service
    /// reports each durable offset as [`Kept`](crate::observation::acking::AckingEvent::Kept).
    fn request(&mut self, request: Offsets, cx: &mut SourceContext);
}

/// The reader in a [`SourceBinding`], whose type the API for jobs does not know.
pub trait BoundReader {
    /// Binds a spout to a reader, of which each task gets a copy.
    fn new(reader: Box<dyn SourceReader>) -> Self;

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

/// Access of a reader to its service and its task.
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
    /// Ends the fetch with records. The task drops those before its positions.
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

    /// Returns whether the task has downloaded a file of the cluster's stores. If not, the fetch
    /// ends, and the task repeats it after the download. It keeps one file per partition.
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

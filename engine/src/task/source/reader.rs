//! Reads a source task's input: drives the connector's [`SourceReader`].
//!
//! The reader speaks the protocol of the external system; the task tells it what to fetch and
//! commit. In a *shared queue*, tasks have no partitions of their own, and each record is acked or
//! failed individually.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, Partition, Root, TaskId};
use stormglass_api::topology::Component;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::source::{BoundReader, FetchEnd, SourceContext, SourceReader};
use stormglass_cluster::message::Message;
use stormglass_cluster::message::acking::{Offsets, OffsetsRequest};
use stormglass_cluster::message::fetch::{Fetch, Records};
use stormglass_cluster::message::store::GetDone;
use stormglass_cluster::model::files::FileId;
use stormglass_sim::sorted::SortedMap;

use super::{RecordFailure, Source};
use crate::task::bugs;
use crate::task::links::Env;
use crate::task::restore::{DownloadStatus, FileDownload};
use crate::task::timer_tokens::TaskTimer;

/// A reader, and the state that the task keeps for it during one generation.
#[derive(Clone, Debug)]
pub(super) struct HostedReader {
    pub(super) connector: Box<dyn SourceReader>,
    /// Last file of each partition that was downloaded from the stores.
    downloaded: SortedMap<Partition, FileId>,
    download: Option<Box<(Partition, FileDownload)>>,
    /// Positions of the checkpoints in progress, oldest first, if the reader awaits them.
    pub(super) snapshots: Vec<(CheckpointId, Vec<Root>)>,
    /// Records of a shared queue that are acked, and not reported yet.
    pub(super) acked: Vec<Root>,
    /// Records of a shared queue that have failed, and are not reported yet.
    pub(super) failed: Vec<Root>,
}

impl HostedReader {
    pub(super) fn new(task: TaskId, component: &Component, cluster: &Cluster) -> Self {
        let mut connector = component.source.new_reader().expect("each spout was given a reader");
        // Only the first topic, which begins with partition 0, can be the output of another job.
        if component.partitions.start == 0
            && let Some(publisher) = &cluster.shared_topics.publisher
        {
            let joined = publisher.connector().joined_source(
                &cluster.shared_topics.read_from,
                task,
                connector,
            );
            connector = joined.expect("the scenario was validated");
        }
        HostedReader {
            connector,
            downloaded: SortedMap::new(),
            download: None,
            snapshots: Vec::new(),
            acked: Vec::new(),
            failed: Vec::new(),
        }
    }
}

impl Source {
    /// Calls the connector and acts on its decisions. Returns the records that it delivers.
    fn call_reader(
        &mut self,
        env: &mut Env,
        call: impl FnOnce(&mut dyn SourceReader, &mut SourceContext),
    ) -> Option<Arc<Records>> {
        let (task, HostedReader { connector, downloaded, .. }) = (self.task, &mut self.reader);
        let (end, fails_pending) = env.call(task, |env| {
            let client = env.service_client(task);
            let mut cx = SourceContext { client, downloaded, end: None, fails_pending: false };
            call(&mut **connector, &mut cx);
            (cx.end, cx.fails_pending)
        });
        if fails_pending {
            self.fail_pending(env);
        }
        match end? {
            FetchEnd::Deliver(records) => return Some(Arc::new(records)),
            FetchEnd::Retry => {
                self.is_fetching = false;
                self.set_poll_timer(env);
            }
            FetchEnd::RetryAfter(delay) => {
                (self.is_fetching, self.is_poll_timer_set) = (false, true);
                env.set_timer(task, delay, TaskTimer::Poll);
            }
            FetchEnd::Download(partition, file) => {
                let download = FileDownload::begin(task, &[file], env);
                self.reader.download = Some(Box::new((partition, download)));
            }
        }
        None
    }

    /// Calls the reader. Its records are posted as a new event, because another handler is running.
    fn request(
        &mut self,
        env: &mut Env,
        call: impl FnOnce(&mut dyn SourceReader, &mut SourceContext),
    ) {
        if let Some(records) = self.call_reader(env, call) {
            env.cx.post(env.lane(self.task), Message::Records(records));
        }
    }

    pub(super) fn begin_fetch(&mut self, fetch: Fetch, env: &mut Env) {
        self.is_fetching = true;
        let is_replay = self.tracker.as_ref().is_some_and(|tracker| tracker.is_replaying());
        let delays_checkpoints = self.reads_backlog(env.cluster) == Some(true);
        // These fetches hold up other progress: a replay, checkpoints, or a repeatable micro-batch.
        if is_replay || delays_checkpoints || self.batch_ends.is_some() {
            self.request(env, |reader, cx| reader.fetch_required(fetch, cx));
        } else {
            self.request(env, |reader, cx| reader.fetch(fetch, cx));
        }
    }

    /// Passes an event to the reader. Returns the records that it delivers.
    pub(crate) fn on_client_event(
        &mut self,
        event: ClientEvent<'_>,
        env: &mut Env,
    ) -> Option<Arc<Records>> {
        self.call_reader(env, |reader, cx| reader.on_event(event, cx))
    }

    /// Asks the reader to commit these offsets, or to return the committed ones.
    pub(crate) fn request_offsets(
        &mut self,
        request: OffsetsRequest,
        positions: Vec<(Partition, u64)>,
        env: &mut Env,
    ) {
        let (task, generation, lane) = (self.task, env.generation, env.lane(self.task));
        let component = env.component(task).id;
        let offsets = Offsets { task, generation, component, positions, request, lane };
        self.request(env, |reader, cx| {
            reader.committer().expect("the scenario was validated").request(offsets, cx);
        });
    }

    /// Remembers the positions of a snapshot until its checkpoint completes.
    pub(super) fn await_checkpoint(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        self.reader.snapshots.push((checkpoint, self.positions.clone()));
        if env.cx.bug(bugs::SOURCE_NOTIFIED_EARLY) {
            self.on_checkpoint_completed(checkpoint, env);
        }
    }

    pub(crate) fn on_checkpoint_completed(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        let covered = self.reader.snapshots.partition_point(|(id, _)| *id <= checkpoint);
        let newest = self.reader.snapshots.drain(..covered).next_back();
        if let Some((_, positions)) = newest {
            self.request(env, |reader, cx| reader.on_checkpoint_completed(&positions, cx));
        }
    }

    /// Reports the records of a shared queue that were acked or have failed since the last call.
    pub(crate) fn report_outcomes(&mut self, env: &mut Env) {
        if !self.reader.acked.is_empty() {
            let acked = core::mem::take(&mut self.reader.acked);
            self.request(env, |reader, cx| reader.ack(&acked, cx));
        }
        if !self.reader.failed.is_empty() {
            let failed = core::mem::take(&mut self.reader.failed);
            self.request(env, |reader, cx| reader.fail(&failed, cx));
        }
    }

    pub(crate) fn assert_settled(&self) {
        assert!(
            self.reader.acked.is_empty() && self.reader.failed.is_empty(),
            "a queue learns the outcome of a record at once"
        );
    }

    /// Drops fetched records that the task cannot process now, so that they are delivered again.
    pub(crate) fn reject(&mut self, records: &Records, env: &mut Env) {
        self.is_fetching = false;
        if self.shares_queue() {
            self.reader.failed.extend(records.roots());
            self.report_outcomes(env);
        }
    }

    /// Fails all pending records, because a shared queue has requeued them.
    pub(super) fn fail_pending(&mut self, env: &mut Env) {
        let Some(tracker) = &mut self.tracker else { return };
        // Two rotations expire every record in flight.
        let mut lost = tracker.pending.rotate();
        lost.extend(tracker.pending.rotate());
        self.fail(&lost, RecordFailure::ConnectionLost, env);
    }

    pub(crate) fn download(&mut self) -> Option<&mut FileDownload> {
        self.reader.download.as_mut().map(|download| &mut download.1)
    }

    /// Handles a packet of an input file, or the store's error. Returns whether the file is now
    /// loaded.
    pub(crate) fn on_file_packet(&mut self, reply: &GetDone, env: &mut Env) -> bool {
        let Some((partition, download)) = self.reader.download.as_deref_mut() else { return false };
        let is_complete = match download.on_packet(reply, env) {
            DownloadStatus::InProgress => return false,
            DownloadStatus::Complete(_) => true,
            DownloadStatus::Unreadable => false,
        };
        if is_complete {
            self.reader.downloaded.insert(*partition, reply.id);
        } else {
            self.set_poll_timer(env);
        }
        (self.reader.download, self.is_fetching) = (None, false);
        is_complete
    }
}

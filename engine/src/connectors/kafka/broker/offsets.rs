//! Committed offsets: for each component and partition, the offset below which no record will be
//! fetched again.
//!
//! The offsets are stored in one small [file](crate::services::durable_value), and a commit counts
//! once that is durable. Offsets never decrease, because every record below them is finished.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, DiskError, DiskReply, DiskTicket};
use stormglass_sim::sorted::SortedMap;

use crate::message::acking::OffsetsRequest;
use crate::message::{Message, acking};
use crate::model::ids::{ComponentId, Partition, Root};
use crate::model::log::InputLog;
use crate::observation::Observation;
use crate::observation::acking::AckingEvent;
use crate::protocol::Cx;
use crate::services::durable_value::{DurableValue, UnknownDiskState};
use crate::services::replies::Replies;

type Positions = SortedMap<(ComponentId, Partition), u64>;
type SharedRequest = Arc<acking::Offsets>;

/// Store of committed offsets.
#[derive(Clone, Debug)]
pub(crate) struct OffsetStore {
    /// Committed offsets that are on disk.
    committed: DurableValue<Positions>,
    /// Commit requests covered by the write in progress.
    in_flight: Vec<(ConnId, SharedRequest)>,
    /// Commit requests for the next write.
    queued: Vec<(ConnId, SharedRequest)>,
}

impl Default for OffsetStore {
    fn default() -> Self {
        let committed = DurableValue::new("broker/offsets", "broker/offsets.new");
        OffsetStore { committed, in_flight: Vec::new(), queued: Vec::new() }
    }
}

impl OffsetStore {
    /// Starts loading the file.
    pub(crate) fn start(&mut self, cx: &mut Cx) {
        self.committed.start(cx);
    }

    /// Whether the file is loaded and durable.
    pub(crate) const fn is_ready(&self) -> bool {
        self.committed.is_ready()
    }

    /// Handles a source's request to read or commit its offsets.
    pub(crate) fn on_request(
        &mut self,
        request: SharedRequest,
        conn: ConnId,
        log: &InputLog,
        replies: &mut Replies,
        cx: &mut Cx,
    ) {
        match request.request {
            OffsetsRequest::Commit => {
                self.queued.push((conn, request));
                self.write(cx);
            }
            OffsetsRequest::Committed => self.reply(&request, |kept| kept, conn, replies, cx),
            OffsetsRequest::Before(window) => {
                let before = |(partition, next): (Partition, u64)| {
                    let log = &log.partitions[usize::from(partition.0)];
                    (partition, log.window_start(next, window))
                };
                self.reply(&request, before, conn, replies, cx);
            }
        }
    }

    fn reply(
        &self,
        query: &SharedRequest,
        adjust: impl Fn((Partition, u64)) -> (Partition, u64),
        conn: ConnId,
        replies: &mut Replies,
        cx: &mut Cx,
    ) {
        let acking::Offsets { task, generation, component, request, lane, .. } = **query;
        let is_commit = request == OffsetsRequest::Commit;
        let of_component =
            self.committed.get().iter().filter(|((reader, _), _)| *reader == component);
        // The reply to a commit lists only the partitions of that commit.
        let relevant =
            of_component.map(|((_, partition), offset)| (*partition, *offset)).filter(|(p, _)| {
                !is_commit || query.positions.iter().any(|(partition, _)| partition == p)
            });
        let positions = relevant.map(adjust).collect();
        let answer = acking::Offsets { task, generation, component, positions, request, lane };
        replies.write(conn, Message::Offsets(Arc::new(answer)), cx);
    }

    /// Writes the queued commits, unless a write is in progress.
    fn write(&mut self, cx: &mut Cx) {
        if self.committed.is_writing() || self.queued.is_empty() {
            return;
        }
        assert!(self.in_flight.is_empty(), "every durable commit was answered");
        self.in_flight = core::mem::take(&mut self.queued);
        let mut new = self.committed.get().clone();
        for (_, request) in &self.in_flight {
            for (partition, offset) in &request.positions {
                let position = new.entry((request.component, *partition)).or_default();
                *position = (*position).max(*offset);
            }
        }
        self.committed.write(new, cx);
    }

    /// Handles a completed disk operation.
    ///
    /// # Errors
    /// If the operation failed; the process must restart.
    pub(crate) fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<&DiskReply, &DiskError>,
        replies: &mut Replies,
        cx: &mut Cx,
    ) -> Result<(), UnknownDiskState> {
        if let Some(before) = self.committed.on_disk(ticket, result, cx)? {
            let durable = self.committed.get();
            assert!(
                before.iter().all(|(of, offset)| durable.get(of) >= Some(offset)),
                "committed offsets never decrease"
            );
            self.report_committed(&before, cx);
            let requests = core::mem::take(&mut self.in_flight);
            for (conn, request) in &requests {
                self.reply(request, |kept| kept, *conn, replies, cx);
            }
            self.write(cx);
        }
        Ok(())
    }

    /// Reports the offsets that have become durable. After a restart these are all loaded offsets,
    /// because the previous incarnation may have crashed between the sync and its report.
    fn report_committed(&self, before: &Positions, cx: &mut Cx) {
        for ((component, partition), offset) in self.committed.get().iter() {
            if before.get(&(*component, *partition)) != Some(offset) {
                let (component, next) = (*component, Root::new(*partition, *offset));
                cx.observe(Observation::Acking(AckingEvent::Kept { component, next }));
            }
        }
    }
}

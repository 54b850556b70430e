//! Re-replication: the coordinator orders a store to copy a file that lost a replica to another
//! store. An order to copy a file to itself only verifies the replica.

use alloc::vec::Vec;

use stormglass_api::ids::Generation;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::services::replies::Replies;
use stormglass_cluster::store_client::pipeline::{Upload, WriteId};
use stormglass_sim::node::ConnId;
use stormglass_sim::sorted::SortedMap;

/// The copies that this store is sending. A `WriteId` is a file's id and a pipeline number.
#[derive(Clone, Debug, Default)]
pub(super) struct Copies(SortedMap<WriteId, OutgoingCopy>);

#[derive(Clone, Debug)]
pub(super) struct OutgoingCopy {
    /// Connection of the coordinator that ordered the copy.
    pub(super) requester: ConnId,
    /// Index of the target store.
    pub(super) to: u16,
    pub(super) conn: ConnId,
    pub(super) generation: Generation,
    pub(super) upload: Upload,
}

impl Copies {
    pub(super) fn start(
        &mut self,
        name: WriteId,
        copy: OutgoingCopy,
        replies: &mut Replies,
        cx: &mut Cx,
    ) {
        self.0.insert(name, copy);
        self.send_packets(name, replies, cx);
    }

    /// Sends as many packets as the window allows.
    fn send_packets(&mut self, name: WriteId, replies: &mut Replies, cx: &mut Cx) {
        let Some(copy) = self.0.get_mut(&name) else { return };
        while let Some(put) = copy.upload.next_packet() {
            replies.write(copy.conn, Message::Put(put), cx);
        }
    }

    /// Handles the acknowledgement of a copy's packets. Returns false if `name` is not a copy from
    /// this store.
    pub(super) fn on_acked(
        &mut self,
        name: WriteId,
        packets: u32,
        replies: &mut Replies,
        cx: &mut Cx,
    ) -> bool {
        let Some(copy) = self.0.get_mut(&name) else { return false };
        let (_, pipeline) = name;
        copy.upload.on_acked(pipeline, packets);
        self.send_packets(name, replies, cx);
        true
    }

    /// Reports a finished or failed copy. Returns false if `name` is not a copy from this store.
    pub(super) fn on_done(
        &mut self,
        name: WriteId,
        durable: bool,
        replies: &mut Replies,
        cx: &mut Cx,
    ) -> bool {
        let Some(copy) = self.0.remove(&name) else { return false };
        let (id, _) = name;
        let done = Message::Copied { id, to: copy.to, durable };
        replies.write(copy.requester, done, cx);
        true
    }

    /// Reports each copy for which `should_fail` is true as failed.
    pub(super) fn fail(
        &mut self,
        should_fail: impl Fn(&OutgoingCopy) -> bool,
        replies: &mut Replies,
        cx: &mut Cx,
    ) {
        let failed = self.0.iter().filter(|(_, copy)| should_fail(copy));
        for name in failed.map(|(name, _)| *name).collect::<Vec<_>>() {
            self.on_done(name, false, replies, cx);
        }
    }
}

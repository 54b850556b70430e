//! Re-replication: the coordinator orders a store to copy a file that lost a replica to another
//! store. An order to copy a file to itself only verifies the replica.

use alloc::vec::Vec;

use stormglass_sim::node::ConnId;
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use super::Store;
use super::pipeline_stage::WriteId;
use crate::checkpoint_store::bugs;
use crate::checkpoint_store::pipeline::{CopyRequest, Upload};
use crate::message::Message;
use crate::model::files::FileReadError;
use crate::model::ids::Generation;
use crate::protocol::Cx;

/// Copies in progress.
#[derive(Clone, Debug, Default)]
pub(crate) struct Copies(SortedMap<WriteId, OutgoingCopy>);

#[derive(Clone, Debug)]
struct OutgoingCopy {
    /// Connection of the coordinator that ordered the copy.
    requester: ConnId,
    /// Index of the target store, and the connection to it.
    to: (u16, ConnId),
    generation: Generation,
    upload: Upload,
}

impl Store {
    /// Starts a copy once the source file is read, or reports the result of a verification or
    /// failed read.
    pub(crate) fn on_copy_read(
        &mut self,
        requester: ConnId,
        copy: &CopyRequest,
        data: Result<Payload, FileReadError>,
        cx: &mut Cx,
    ) {
        let CopyRequest { file, to, generation, pipeline } = *copy;
        let is_corrupt = matches!(data, Err(FileReadError::Rotten));
        if to == self.own_index(cx) && (data.is_ok() || is_corrupt && cx.bug(bugs::ROT_OVERLOOKED))
        {
            let done = Message::Copied { id: file.id, to, durable: true };
            return self.replies.write(requester, done, cx);
        }
        let data = match data {
            Ok(data) => data,
            Err(flaw) => {
                if flaw != FileReadError::Unknown {
                    let store = self.own_index(cx);
                    self.replies.write(
                        requester,
                        Message::ReplicaDamaged { id: file.id, store },
                        cx,
                    );
                }
                let done = Message::Copied { id: file.id, to, durable: false };
                return self.replies.write(requester, done, cx);
            }
        };
        let packet = self.cluster.store.packet.0;
        let mut upload =
            Upload::new(file.id, generation, data, packet).with_first_pipeline(pipeline);
        upload.begin(Vec::from([to]));
        let to = (to, self.peer(to, cx));
        self.copies
            .0
            .insert((file.id, pipeline), OutgoingCopy { requester, to, generation, upload });
        self.send_copy_packets((file.id, pipeline), cx);
    }

    /// Sends as many packets as the window allows.
    fn send_copy_packets(&mut self, name: WriteId, cx: &mut Cx) {
        let Some(copying) = self.copies.0.get_mut(&name) else { return };
        while let Some(put) = copying.upload.next_packet() {
            self.replies.write(copying.to.1, Message::Put(put), cx);
        }
    }

    /// Handles the acknowledgement of a copy's packets. Returns false if `name` is not a copy from
    /// this store.
    pub(crate) fn on_copy_acked(&mut self, name: WriteId, packets: u32, cx: &mut Cx) -> bool {
        let Some(copying) = self.copies.0.get_mut(&name) else { return false };
        copying.upload.on_acked(name.1, packets);
        self.send_copy_packets(name, cx);
        true
    }

    /// Reports a finished or failed copy. Returns false if `name` is not a copy from this store.
    pub(crate) fn on_copy_done(&mut self, name: WriteId, durable: bool, cx: &mut Cx) -> bool {
        let Some(copying) = self.copies.0.remove(&name) else { return false };
        let done = Message::Copied { id: name.0, to: copying.to.0, durable };
        self.replies.write(copying.requester, done, cx);
        true
    }

    /// Fails the copies that used a lost connection.
    pub(crate) fn fail_copies_on(&mut self, conn: ConnId, cx: &mut Cx) {
        self.fail_copies(|copying| copying.to.1 == conn, cx);
    }

    /// Fails the copies ordered in older generations, which other stores would reject. The
    /// coordinator orders them again.
    pub(crate) fn abort_copies_before(&mut self, generation: Generation, cx: &mut Cx) {
        self.fail_copies(|copying| copying.generation < generation, cx);
    }

    fn fail_copies(&mut self, should_fail: impl Fn(&OutgoingCopy) -> bool, cx: &mut Cx) {
        let failed = self.copies.0.iter().filter(|(_, copying)| should_fail(copying));
        for name in failed.map(|(name, _)| *name).collect::<Vec<_>>() {
            self.on_copy_done(name, false, cx);
        }
    }
}

//! Copies from store to store, ordered by the coordinator: a file that lost a replica gets another.
//! A store that is to copy a file to itself only verifies its replica.

use alloc::vec::Vec;

use stormglass_sim::node::ConnId;
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use super::Store;
use super::pipeline_stage::Name;
use crate::checkpoint_store::pipeline::{Copy, Upload};
use crate::message::Message;
use crate::model::files::Flaw;
use crate::model::ids::Generation;
use crate::planted::PlantedBug;
use crate::protocol::Cx;

/// The copies under way.
#[derive(Clone, Debug, Default)]
pub(crate) struct Copies(SortedMap<Name, Copying>);

#[derive(Clone, Debug)]
struct Copying {
    /// Who ordered it.
    by: ConnId,
    /// To whom it goes, and through which connection.
    to: (u16, ConnId),
    generation: Generation,
    upload: Upload,
}

impl Store {
    /// What is to be copied was read, and is sound or not.
    pub(crate) fn copy(
        &mut self,
        by: ConnId,
        copy: &Copy,
        data: Result<Payload, Flaw>,
        cx: &mut Cx,
    ) {
        let Copy { file, to, generation, pipeline } = *copy;
        let is_rotten = matches!(data, Err(Flaw::Rotten));
        if to == self.place(cx) && (data.is_ok() || is_rotten && cx.bug(PlantedBug::RotOverlooked))
        {
            let done = Message::Copied { id: file.id, to, durable: true };
            return self.replies.write(by, done, cx);
        }
        let data = match data {
            Ok(data) => data,
            Err(flaw) => {
                if flaw != Flaw::Unknown {
                    let store = self.place(cx);
                    self.replies.write(by, Message::Flawed { id: file.id, store }, cx);
                }
                let done = Message::Copied { id: file.id, to, durable: false };
                return self.replies.write(by, done, cx);
            }
        };
        let packet = self.cluster.store.packet.0;
        let mut upload = Upload::new(file.id, generation, data, packet).numbered(pipeline);
        upload.begin(Vec::from([to]));
        let to = (to, self.peer(to, cx));
        self.copies.0.insert((file.id, pipeline), Copying { by, to, generation, upload });
        self.pump((file.id, pipeline), cx);
    }

    /// Sends what may be under way.
    fn pump(&mut self, name: Name, cx: &mut Cx) {
        let Some(copying) = self.copies.0.get_mut(&name) else { return };
        while let Some(put) = copying.upload.packet() {
            self.replies.write(copying.to.1, Message::Put(put), cx);
        }
    }

    /// Packets of a copy have come to it. False if it is no copy of here.
    pub(crate) fn copy_taken(&mut self, name: Name, packets: u32, cx: &mut Cx) -> bool {
        let Some(copying) = self.copies.0.get_mut(&name) else { return false };
        copying.upload.taken(name.1, packets);
        self.pump(name, cx);
        true
    }

    /// A copy is done, or failed. False if it is no copy of here.
    pub(crate) fn copy_done(&mut self, name: Name, durable: bool, cx: &mut Cx) -> bool {
        let Some(copying) = self.copies.0.remove(&name) else { return false };
        let done = Message::Copied { id: name.0, to: copying.to.0, durable };
        self.replies.write(copying.by, done, cx);
        true
    }

    /// The connection to another store is gone.
    pub(crate) fn copies_lost(&mut self, conn: ConnId, cx: &mut Cx) {
        self.copies_failed(|copying| copying.to.1 == conn, cx);
    }

    /// Other stores refuse what was ordered in generations before this one: it is ordered anew.
    pub(crate) fn end_copies_before(&mut self, generation: Generation, cx: &mut Cx) {
        self.copies_failed(|copying| copying.generation < generation, cx);
    }

    fn copies_failed(&mut self, which: impl Fn(&Copying) -> bool, cx: &mut Cx) {
        let over = self.copies.0.iter().filter(|(_, copying)| which(copying));
        for name in over.map(|(name, _)| *name).collect::<Vec<_>>() {
            self.copy_done(name, false, cx);
        }
    }
}

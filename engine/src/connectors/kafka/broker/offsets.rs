//! The positions of readers: for each component and partition, the record below which nothing will
//! be asked for again.
//!
//! They lie in one small [file](crate::services::durable_value). A position counts as kept when that is
//! durable. Positions never fall: every record below one is finished.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, DiskError, DiskReply, DiskTicket};
use stormglass_sim::sorted::SortedMap;

use crate::message::acking::OffsetsRequest;
use crate::message::{Message, acking};
use crate::model::ids::{ComponentId, Partition, Root};
use crate::model::log::InputLog;
use crate::observation::Observation;
use crate::observation::acking::Acking;
use crate::protocol::Cx;
use crate::services::durable_value::{KeptValue, Unknown};
use crate::services::replies::Replies;

type Positions = SortedMap<(ComponentId, Partition), u64>;
type Asked = Arc<acking::Offsets>;

/// They, as far as they are durable.
#[derive(Clone, Debug)]
pub(crate) struct Offsets {
    kept: KeptValue<Positions>,
    /// Who waits for the file that is being written.
    asked: Vec<(ConnId, Asked)>,
    /// What came meanwhile.
    waiting: Vec<(ConnId, Asked)>,
}

impl Default for Offsets {
    fn default() -> Self {
        let kept = KeptValue::new("broker/offsets", "broker/offsets.new");
        Offsets { kept, asked: Vec::new(), waiting: Vec::new() }
    }
}

impl Offsets {
    /// Reads the file.
    pub(crate) fn start(&mut self, cx: &mut Cx) {
        self.kept.start(cx);
    }

    /// Whether the file has been read, and what was read is durable.
    pub(crate) const fn is_ready(&self) -> bool {
        self.kept.is_ready()
    }

    /// A source asks for its positions, or has some kept.
    pub(crate) fn asked(
        &mut self,
        asked: Asked,
        conn: ConnId,
        log: &InputLog,
        replies: &mut Replies,
        cx: &mut Cx,
    ) {
        match asked.request {
            OffsetsRequest::Commit => {
                self.waiting.push((conn, asked));
                self.write(cx);
            }
            OffsetsRequest::Committed => self.answer(&asked, |kept| kept, conn, replies, cx),
            OffsetsRequest::Before(window) => {
                let before = |(partition, next): (Partition, u64)| {
                    let log = &log.partitions[usize::from(partition.0)];
                    (partition, log.before(next, window))
                };
                self.answer(&asked, before, conn, replies, cx);
            }
        }
    }

    fn answer(
        &self,
        asked: &Asked,
        place: impl Fn((Partition, u64)) -> (Partition, u64),
        conn: ConnId,
        replies: &mut Replies,
        cx: &mut Cx,
    ) {
        let acking::Offsets { task, generation, component, request, lane, .. } = **asked;
        let commit = request == OffsetsRequest::Commit;
        let of_it = self.kept.get().iter().filter(|((reader, _), _)| *reader == component);
        // Who has positions kept hears of those alone.
        let mine = of_it.map(|((_, partition), offset)| (*partition, *offset)).filter(|(p, _)| {
            !commit || asked.positions.iter().any(|(partition, _)| partition == p)
        });
        let positions = mine.map(place).collect();
        let answer = acking::Offsets { task, generation, component, positions, request, lane };
        replies.write(conn, Message::Offsets(Arc::new(answer)), cx);
    }

    /// Writes a new file if something waits for it, one at a time.
    fn write(&mut self, cx: &mut Cx) {
        if self.kept.is_writing() || self.waiting.is_empty() {
            return;
        }
        self.asked = core::mem::take(&mut self.waiting);
        let mut new = self.kept.get().clone();
        for (_, asked) in &self.asked {
            for (partition, offset) in &asked.positions {
                let position = new.entry((asked.component, *partition)).or_default();
                *position = (*position).max(*offset);
            }
        }
        self.kept.write(new, cx);
    }

    /// A disk operation is done.
    ///
    /// # Errors
    /// If it failed: the process must start again.
    pub(crate) fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<&DiskReply, &DiskError>,
        replies: &mut Replies,
        cx: &mut Cx,
    ) -> Result<(), Unknown> {
        if let Some(before) = self.kept.on_disk(ticket, result, cx)? {
            self.tell(&before, cx);
            let asked = core::mem::take(&mut self.asked);
            for (conn, asked) in &asked {
                self.answer(asked, |kept| kept, *conn, replies, cx);
            }
            self.write(cx);
        }
        Ok(())
    }

    /// These are durable from now on. A life tells of all that it found: the one before may have
    /// died between the sync and its word.
    fn tell(&self, before: &Positions, cx: &mut Cx) {
        for ((component, partition), offset) in self.kept.get().iter() {
            if before.get(&(*component, *partition)) != Some(offset) {
                let (component, next) = (*component, Root::new(*partition, *offset));
                cx.observe(Observation::Acking(Acking::Kept { component, next }));
            }
        }
    }
}

//! Linearizable reads that wait for Raft's confirmation.

use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;

use super::env::MetadataLog;

#[derive(Clone, Debug, Default)]
pub(super) struct PendingReads {
    /// Client, its operation number and the read's target, by Raft read id.
    waiting: SortedMap<u64, (NodeId, u32, ReadTarget)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum ReadTarget {
    Register(u16),
    /// The current assignment.
    Placement,
}

impl PendingReads {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Asks Raft to confirm a read. A client's retry is the same read.
    pub(super) fn start(
        &mut self,
        client: NodeId,
        number: u32,
        target: ReadTarget,
        log: &mut MetadataLog,
        cx: &mut Cx,
    ) {
        let request = client.word() << 32 | u64::from(number);
        self.waiting.insert(request, (client, number, target));
        if !log.replica.read(request, cx) {
            self.on_read_lost(request, log, cx);
        }
    }

    /// Answers a confirmed read from the applied metadata.
    pub(super) fn on_read_ready(&mut self, request: u64, log: &MetadataLog, cx: &mut Cx) {
        let Some((client, number, target)) = self.waiting.remove(&request) else { return };
        cx.send(
            client,
            match target {
                ReadTarget::Register(key) => {
                    let answer = Some(log.metadata.register(key));
                    Message::Answer { number, answer }
                }
                ReadTarget::Placement => {
                    let assignment = log.metadata.assignment().cloned();
                    Message::Placement { number, assignment }
                }
            },
        );
    }

    /// Redirects the client of a read that this replica cannot confirm.
    pub(super) fn on_read_lost(&mut self, request: u64, log: &MetadataLog, cx: &mut Cx) {
        if let Some((client, number, _)) = self.waiting.remove(&request) {
            let leader = log.replica.leader().filter(|leader| *leader != cx.me());
            cx.send(client, Message::NotLeader { number, leader });
        }
    }
}

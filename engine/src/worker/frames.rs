//! Sending and receiving messages between workers, as frames if the wire format is enabled.

use alloc::vec::Vec;

use stormglass_api::ids::TaskId;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::cluster::wire::WireFault;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::wire::WireEvent;
use stormglass_sim::node::{ConnId, Lane, Message as _, NodeId};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use crate::task::links::Env;
use crate::wire::frame::{self, FrameId};
use crate::worker::{bugs, spend_on_message};

/// Receiver state of a connection that carries frames.
#[derive(Clone, Debug, Default)]
pub(crate) struct InboundConnection {
    /// Whether a frame was rejected. Later frames are dropped, because they follow a gap.
    is_rejected: bool,
    /// Id of the last frame per thread. A connection preserves order, but threads run
    /// independently.
    last_ids: Vec<(Lane, FrameId)>,
}

impl InboundConnection {
    /// Whether a frame is newer than all earlier frames for its thread. Records its id if so.
    fn advance_if_new(&mut self, lane: Lane, number: FrameId) -> bool {
        match self.last_ids.iter_mut().find(|(known_lane, _)| *known_lane == lane) {
            Some((_, last)) if number <= *last => return false,
            Some((_, last)) => *last = number,
            None => self.last_ids.push((lane, number)),
        }
        true
    }
}

impl Env<'_, '_> {
    /// Sends a message of `task` to the worker with index `peer`.
    #[inline]
    pub(crate) fn send(&mut self, peer: u16, task: TaskId, message: Message) {
        let message = match self.cluster.wire.thrift {
            Some(_) => self.encode_frame(task, message),
            None => message,
        };
        self.links.peers[usize::from(peer)].send(message, self.cx);
    }

    /// Encodes a message as a frame. Frame ids are unique across incarnations, because a reused
    /// nonce breaks the encryption.
    fn encode_frame(&mut self, task: TaskId, message: Message) -> Message {
        self.flush_observations();
        let Cluster { wire, wire_key, .. } = &**self.cluster;
        let (from, mut incarnation) = (self.cx.me(), self.cx.incarnation());
        if wire.encryption && incarnation > 1 && self.cx.bug(bugs::NONCES_START_AGAIN) {
            incarnation = 1;
        }
        *self.frames_sent += 1;
        let number = FrameId { incarnation, count: *self.frames_sent };
        let sent = self.cx.wall_clock();
        let (bytes, cpu) = frame::write(&message, sent, wire, wire_key, from, number);
        let lane = self.lane(task);
        self.cx.spend(lane, cpu);
        if wire.encryption {
            let count = number.count;
            self.cx.observe(Observation::Wire(WireEvent::Sealed {
                nonce_incarnation: incarnation,
                count,
            }));
        }
        Message::Frame { lane: message.lane(), bytes: Payload::new(bytes) }
    }
}

/// Decodes a received frame. Returns `None` and closes the connection if the frame is invalid or
/// replayed. All later frames on that connection are dropped.
pub(crate) fn receive(
    inbound: &mut SortedMap<ConnId, InboundConnection>,
    cluster: &Cluster,
    conn: ConnId,
    peer: NodeId,
    lane: Lane,
    bytes: &Payload,
    cx: &mut Cx,
) -> Option<Message> {
    let connection = inbound.entry(conn).or_default();
    if connection.is_rejected {
        return None;
    }
    let Cluster { wire, wire_key, .. } = cluster;
    let read =
        frame::read(bytes.bytes(), wire, wire_key, peer).and_then(|(number, message, cpu)| {
            spend_on_message(lane, cpu, cx);
            let is_new =
                connection.advance_if_new(lane, number) || cx.bug(bugs::REPLAYED_FRAME_TAKEN);
            if is_new { Ok(message) } else { Err(WireFault::Replayed) }
        });
    read.map_err(|fault| {
        cx.observe(Observation::Wire(WireEvent::FrameRefused { peer, fault }));
        if fault == WireFault::Replayed || !cx.bug(bugs::DAMAGED_FRAME_SKIPPED) {
            connection.is_rejected = true;
            cx.close(conn);
        }
    })
    .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_comes_twice_is_not_new() {
        let mut connection = InboundConnection::default();
        let number = |count| FrameId { incarnation: 1, count };
        assert!(connection.advance_if_new(Lane(1), number(5)));
        assert!(
            connection.advance_if_new(Lane(2), number(4)),
            "threads do not wait for each other"
        );
        assert!(
            !connection.advance_if_new(Lane(1), number(5))
                && !connection.advance_if_new(Lane(1), number(4))
        );
        assert!(connection.advance_if_new(Lane(1), number(6)));
    }
}

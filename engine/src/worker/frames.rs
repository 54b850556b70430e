//! Messages to and from other workers, as frames if they are written as bytes.

use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Lane, Message as _, NodeId};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use crate::cluster::Cluster;
use crate::message::Message;
use crate::model::ids::TaskId;
use crate::observation::Observation;
use crate::observation::wire::WireEvent;
use crate::planted::PlantedBug;
use crate::protocol::Cx;
use crate::task::links::Env;
use crate::wire::frame::{self, Number};
use crate::wire::settings::WireFault;

/// What a worker remembers of a connection over which frames come.
#[derive(Clone, Debug, Default)]
pub(crate) struct Heard {
    /// A frame was refused: what follows has a gap before it.
    refused: bool,
    /// The last number for each thread. A connection keeps its order, but threads do not wait for
    /// each other.
    last: Vec<(Lane, Number)>,
}

impl Heard {
    /// Whether a frame for a thread is newer than those before it.
    fn is_new(&mut self, lane: Lane, number: Number) -> bool {
        match self.last.iter_mut().find(|(of, _)| *of == lane) {
            Some((_, last)) if number <= *last => return false,
            Some((_, last)) => *last = number,
            None => self.last.push((lane, number)),
        }
        true
    }
}

impl Env<'_, '_> {
    /// Sends a task's message to another worker.
    #[inline]
    pub(crate) fn send(&mut self, peer: u16, task: TaskId, message: Message) {
        let message = match self.cluster.wire.thrift {
            Some(_) => self.framed(task, message),
            None => message,
        };
        self.links.peers[usize::from(peer)].send(message, self.cx);
    }

    /// A message as a frame. No two frames that a process ever sends have the same number, in
    /// whatever life: an encryption whose number comes twice can be broken.
    fn framed(&mut self, task: TaskId, message: Message) -> Message {
        self.tell();
        let Cluster { wire, wire_key, .. } = &**self.cluster;
        let (from, mut life) = (self.cx.me(), self.cx.incarnation());
        if wire.encryption && life > 1 && self.cx.bug(PlantedBug::NoncesStartAgain) {
            life = 1;
        }
        *self.frames += 1;
        let number = Number { life, count: *self.frames };
        let sent = self.cx.wall_clock();
        let (bytes, cpu) = frame::write(&message, sent, wire, wire_key, (from, number));
        let lane = self.lane(task);
        self.cx.spend(lane, cpu);
        if wire.encryption {
            let count = number.count;
            self.cx.observe(Observation::Wire(WireEvent::Sealed { nonce_life: life, count }));
        }
        Message::Frame { lane: message.lane(), bytes: Payload::new(bytes) }
    }
}

/// The message in a frame that came over a connection; none if the connection does not count any
/// more.
pub(crate) fn receive(
    heard: &mut SortedMap<ConnId, Heard>,
    cluster: &Cluster,
    (conn, peer): (ConnId, NodeId),
    (lane, bytes): (Lane, &Payload),
    cx: &mut Cx,
) -> Option<Message> {
    let heard = heard.entry(conn).or_default();
    if heard.refused {
        return None;
    }
    let Cluster { wire, wire_key, .. } = cluster;
    let read =
        frame::read(bytes.bytes(), wire, wire_key, peer).and_then(|(number, message, cpu)| {
            cx.spend(lane, cpu);
            let new = heard.is_new(lane, number) || cx.bug(PlantedBug::ReplayedFrameTaken);
            if new { Ok(message) } else { Err(WireFault::Replayed) }
        });
    read.map_err(|fault| {
        cx.observe(Observation::Wire(WireEvent::FrameRefused { peer, fault }));
        if fault == WireFault::Replayed || !cx.bug(PlantedBug::DamagedFrameSkipped) {
            heard.refused = true;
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
        let mut heard = Heard::default();
        let number = |count| Number { life: 1, count };
        assert!(heard.is_new(Lane(1), number(5)));
        assert!(heard.is_new(Lane(2), number(4)), "threads do not wait for each other");
        assert!(!heard.is_new(Lane(1), number(5)) && !heard.is_new(Lane(1), number(4)));
        assert!(heard.is_new(Lane(1), number(6)));
    }
}

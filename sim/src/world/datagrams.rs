//! Transmission of datagrams, and faults that target single messages.
//!
//! A datagram departs once the work before it in its handler has ended, which can be later than
//! now. A slot is the index of a process in the kernel, and a lane is one of its threads.

use crate::fault::{ArmedId, MessageAction};
use crate::net::LOOPBACK;
use crate::node::{Event, Lane, MachineId, Message, MessageOf, NodeId, Process};
use crate::time::{Instant, Span};
use crate::world::kernel::{Envelope, Kernel};
use crate::world::queue::Handle;

/// A fault that waits for one message between two processes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageFault {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// Number of messages to let pass first.
    pub(crate) skip: u64,
    pub(crate) action: MessageAction,
    /// `None` for the entry that drops the reply of a [`MessageAction::LoseReply`].
    pub(crate) id: Option<ArmedId>,
}

/// Changes that a message fault makes to one datagram.
#[derive(Clone, Copy, Debug, Default)]
struct DatagramChanges {
    extra_latency: Span,
    duplicate: bool,
    /// Delay after which a copy is sent.
    replay_after: Option<Span>,
    flip_bit: Option<u64>,
}

impl<P: Process> Kernel<P> {
    /// Whether the sender died before the datagram's departure time.
    fn died_before_send(&self, from: NodeId, incarnation: u32, departs: Instant) -> bool {
        let Some(slot) = self.slot(from) else { return false };
        let node = &self.nodes[slot as usize];
        let end = node.interrupted.iter().find(|(ended, _)| *ended == incarnation);
        end.is_some_and(|(_, end)| *end < departs)
    }

    /// Returns the slot and lane for a datagram that arrives now, or `None` if it is lost.
    #[inline]
    pub(crate) fn route_datagram(&mut self, handle: Handle) -> Option<(u32, Lane)> {
        let Some(Envelope::Datagram {
            to,
            link,
            delayed_sender,
            departs,
            event: Event::Datagram { from, message },
        }) = self.queue.get(handle)
        else {
            unreachable!("only datagrams are asked about")
        };
        if *link != LOOPBACK && self.net.was_cut_since(*link, *departs) {
            self.net.count_blocked(*link, &mut self.armed_hits);
            return None;
        }
        if *delayed_sender != 0 && self.died_before_send(*from, *delayed_sender, *departs) {
            return None;
        }
        let slot = self.slot(*to)?;
        self.nodes[slot as usize].alive.then(|| (slot, message.lane()))
    }

    /// Sends a datagram that leaves at `departs`.
    #[inline]
    pub(crate) fn send(
        &mut self,
        from: NodeId,
        incarnation: u32,
        departs: Instant,
        to: NodeId,
        message: MessageOf<P>,
    ) {
        if !self.message_faults.is_empty()
            || !self.net.is_healthy(departs)
            || from.machine == to.machine
        {
            return self.send_in_general(from, incarnation, departs, to, message);
        }
        // The common case: a healthy link between two machines, and no message fault.
        let delayed_sender = if departs > self.now { incarnation } else { 0 };
        let link = self.net.link(from.machine, to.machine, &self.rng);
        let latency = self.net.sample_latency(link);
        let (departs, spread) = self.nic_send(from.machine, departs, message.wire_size());
        let arrives = self.nic_receive(to.machine, departs + latency, spread, &message);
        let event = Event::Datagram { from, message };
        self.queue.push(arrives, Envelope::Datagram { to, link, delayed_sender, departs, event });
    }

    /// Schedules the arrival of a datagram and its copies, under any faults.
    #[inline(never)]
    fn send_in_general(
        &mut self,
        from: NodeId,
        incarnation: u32,
        departs: Instant,
        to: NodeId,
        mut message: MessageOf<P>,
    ) {
        let Some(changes) = self.datagram_changes(from, to) else { return };
        let impaired = self.net.may_be_impaired(departs);
        let delayed_sender = if departs > self.now { incarnation } else { 0 };
        // `arrives` stays zero if the original is lost.
        let (mut link, mut departs, mut arrives) = (LOOPBACK, departs, Instant::ZERO);
        let mut copy = None;
        let DatagramChanges { extra_latency: mut extra, flip_bit: mut bit, .. } = changes;
        if from.machine == to.machine {
            arrives = departs + self.net.spec.loopback + extra;
            copy = changes.duplicate.then_some(arrives);
        } else {
            link = self.net.link(from.machine, to.machine, &self.rng);
            let mut arrivals = self.net.sample_datagram(link);
            if impaired {
                let armed = &mut self.armed_hits;
                bit = self.net.impair_datagram(link, departs, &mut arrivals, armed).or(bit);
            }
            let spread;
            (departs, spread) = self.nic_send(from.machine, departs, message.wire_size());
            if delayed_sender == 0 && self.net.is_cut(link) {
                self.net.count_blocked(link, &mut self.armed_hits);
                return;
            }
            if impaired {
                extra += self.net.queue_delay(link, departs, message.wire_size());
            }
            if arrivals.copy.is_some() || changes.duplicate {
                let latency = arrivals.copy.unwrap_or_else(|| self.net.copy_latency(link, departs));
                let arrives = departs + latency + extra;
                copy = Some(self.nic_receive(to.machine, arrives, spread, &message));
            }
            if let Some(latency) = arrivals.first {
                arrives = departs + latency + extra;
                arrives = self.nic_receive(to.machine, arrives, spread, &message);
            }
        }
        if let Some(after) = changes.replay_after {
            self.replay(link, departs + after, from, to, &message);
        }
        if let Some(at) = copy {
            let passes =
                self.net.spec.copies_pass_cuts && link != LOOPBACK && !self.net.is_cut(link);
            // The loopback is never checked for cuts on arrival.
            let link = if passes { LOOPBACK } else { link };
            let event = Event::Datagram { from, message: message.clone() };
            self.queue.push(at, Envelope::Datagram { to, link, delayed_sender, departs, event });
        }
        if arrives > Instant::ZERO {
            if let Some(bit) = bit {
                match self.corrupt_message(&message, bit) {
                    Some(flipped) => message = flipped,
                    None => return,
                }
            }
            let event = Event::Datagram { from, message };
            self.queue
                .push(arrives, Envelope::Datagram { to, link, delayed_sender, departs, event });
        }
    }

    /// Schedules a replayed copy of a datagram, which arrives even if the sender dies.
    #[cold]
    fn replay(
        &mut self,
        link: u32,
        departs: Instant,
        from: NodeId,
        to: NodeId,
        message: &MessageOf<P>,
    ) {
        let local = link == LOOPBACK;
        let net = &self.net;
        let time = if local { net.spec.loopback } else { net.copy_latency(link, departs) };
        let at = departs + time;
        let event = Event::Datagram { from, message: message.clone() };
        self.queue.push(at, Envelope::Datagram { to, link, delayed_sender: 0, departs, event });
    }

    /// Flips a bit of a message in transit. Returns `None` if the corruption is detected.
    #[cold]
    pub(crate) fn corrupt_message(
        &mut self,
        message: &MessageOf<P>,
        bit: u64,
    ) -> Option<MessageOf<P>> {
        let flipped = message.corrupt(bit).filter(|_| !self.net.spec.checksums);
        let count = &mut self.net.corrupted;
        let count = if flipped.is_some() { &mut count.delivered } else { &mut count.detected };
        *count += 1;
        flipped
    }

    /// Returns the changes to the next datagram between two processes, or `None` if a fault drops
    /// it.
    fn datagram_changes(&mut self, from: NodeId, to: NodeId) -> Option<DatagramChanges> {
        let mut changes = DatagramChanges::default();
        match self.take_message_fault(from, to, true) {
            Some(MessageAction::Drop) => return None,
            Some(MessageAction::Delay(span)) => changes.extra_latency = span,
            Some(MessageAction::Duplicate) => changes.duplicate = true,
            Some(MessageAction::Replay(after)) => changes.replay_after = Some(after),
            Some(MessageAction::Corrupt(bit)) => changes.flip_bit = Some(bit),
            Some(MessageAction::LoseReply) => self.message_faults.push(MessageFault {
                from: to,
                to: from,
                skip: 0,
                action: MessageAction::Drop,
                id: None,
            }),
            Some(MessageAction::Tamper { .. }) | None => {}
        }
        Some(changes)
    }

    /// Counts a message between two processes, and returns the action of the armed fault that it
    /// triggers, if any.
    pub(crate) fn take_message_fault(
        &mut self,
        from: NodeId,
        to: NodeId,
        is_datagram: bool,
    ) -> Option<MessageAction> {
        let mut hit = None;
        for (index, fault) in self.message_faults.iter_mut().enumerate() {
            let drops_reply = fault.id.is_none();
            if fault.from != from || fault.to != to || (drops_reply && !is_datagram) {
                continue;
            }
            if fault.skip > 0 {
                fault.skip -= 1;
            } else if hit.is_none() {
                hit = Some(index);
            }
        }
        let fault = self.message_faults.remove(hit?);
        if let Some(ArmedId(id)) = fault.id {
            self.armed_hits[id as usize] += 1;
        }
        Some(fault.action)
    }

    /// Passes a message through the sender's NIC. Returns the departure time of its last
    /// packet, and the time between its first and last packets.
    #[inline]
    pub(crate) fn nic_send(
        &mut self,
        machine: MachineId,
        departs: Instant,
        bytes: u64,
    ) -> (Instant, Span) {
        let machine = &mut self.machines[usize::from(machine.0)];
        machine.bytes_sent += bytes;
        if !machine.nic.limited {
            return (departs, Span::ZERO);
        }
        machine.nic.send(self.now, departs, bytes, &mut self.armed_hits)
    }

    /// Passes a message through the receiver's NIC, and returns the completion time.
    #[inline]
    pub(crate) fn nic_receive(
        &mut self,
        machine: MachineId,
        arrives: Instant,
        spread: Span,
        message: &MessageOf<P>,
    ) -> Instant {
        let Some(machine) = self.machines.get_mut(usize::from(machine.0)) else { return arrives };
        if !machine.nic.limited {
            return arrives;
        }
        machine.nic.receive(self.now, arrives, spread, message.wire_size(), &mut self.armed_hits)
    }
}

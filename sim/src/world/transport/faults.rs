//! Effects of faults on connections: crashed ends, cut links and silent drops.
//!
//! A connection has two ends, and `pipes[side]` carries the segments that end `side` writes. End 0
//! has opened the connection.

use alloc::vec::Vec;

use super::NO_SLOT;
use crate::disk::ProcessId;
use crate::fault::{Break, Effect, Party};
use crate::net::conn::{Conn, Endpoint, HeldSegment, Phase, Segment, SegmentBody};
use crate::node::{CloseReason, ConnId, Event, MachineId, MessageOf, Process};
use crate::time::{Instant, Span};
use crate::world::kernel::{Envelope, Kernel};

/// Longest time between two retransmissions (Linux's `TCP_RTO_MAX`).
const MAX_RETRANSMIT: Span = Span::secs(120);

impl<P: Process> Kernel<P> {
    /// Resets both ends of a connection and drops everything in flight.
    pub(super) fn abort_connection(&mut self, id: u64, departs: Instant) {
        let (initiator, acceptor) = self.route(id, 0);
        let at = departs.max(self.now) + self.net.min_latency(initiator, acceptor);
        let ends = self.conn(id).ends;
        for (end, peer) in [(ends[0], ends[1].node), (ends[1], ends[0].node)] {
            if end.is_open() && end.owner.slot != NO_SLOT {
                let (conn, reason) = (ConnId(id), CloseReason::Reset);
                self.schedule_event(at, end.owner, Event::Closed { conn, peer, reason });
            }
        }
        for end in &mut self.conn(id).ends {
            end.phase = Phase::Gone;
        }
        self.remove_if_closed(id);
    }

    /// Closes the connection ends of an incarnation that has ended. If `silent`, the peers receive
    /// no reset.
    pub(crate) fn drop_connections(&mut self, owner: ProcessId, silent: bool) {
        let is_owned = |end: &Endpoint| end.owner == owner;
        for id in self.conns.ids(|c| c.ends.iter().any(is_owned)) {
            for side in 0..2 {
                let alive = self
                    .conns
                    .get(id)
                    .is_some_and(|c| is_owned(&c.ends[side]) && c.ends[side].phase != Phase::Gone);
                if alive {
                    self.drop_end(id, side, silent);
                }
            }
            self.remove_if_closed(id);
        }
    }

    /// Delays by `duration` all segments of a paused incarnation that have not departed yet.
    pub(crate) fn delay_connections(&mut self, owner: ProcessId, duration: Span) {
        let now = self.now;
        let is_owned = |end: &Endpoint| end.owner == owner;
        for id in self.conns.ids(|c| c.ends.iter().any(is_owned)) {
            for pipe in 0..2 {
                let conn = self.conns.get(id).expect("it was just found");
                if !is_owned(&conn.ends[pipe]) {
                    continue;
                }
                let state = &mut conn.pipes[pipe];
                for held in state.held.iter_mut().filter(|held| held.departs > now) {
                    held.departs += duration;
                }
                let departed = state.departed(now);
                for segment in state.in_flight.iter_mut().skip(departed) {
                    segment.departs += duration;
                    segment.arrives += duration;
                    state.last_arrival = segment.arrives;
                    let envelope =
                        self.queue.remove_queued(segment.handle).expect("it has not arrived");
                    let cause = self.queue.cause(segment.handle);
                    segment.handle = self.queue.push(segment.arrives, envelope);
                    self.queue.set_cause(segment.handle, cause);
                }
            }
        }
    }

    /// Drops one end of a connection, with the segments that it has not sent yet. The peer gets a
    /// reset, unless `silent` is set, it never heard of the connection, or a graceful close is
    /// already under way.
    fn drop_end(&mut self, id: u64, side: usize, silent: bool) {
        let now = self.now;
        let finished = self.conn(id).ends[side].phase == Phase::Finished;
        let mut peer_knows = side == 1 || self.conn(id).ends[0].granted;
        let mut unsent_finish = false;
        // Segments that have not departed are lost.
        let state = &self.conn(id).pipes[side];
        let unsent = state.departed(now)..state.in_flight.len();
        for index in unsent.rev() {
            let segment = self.conn(id).pipes[side].in_flight[index];
            let lost = self.queue.remove_queued(segment.handle);
            if let Some(Envelope::Segment { body, .. }) = lost {
                unsent_finish |= matches!(body, SegmentBody::Finish);
            }
            let state = &mut self.conn(id).pipes[side];
            state.drop_last(now);
            state.unacked_bytes -= segment.bytes;
        }
        let conn = self.conn(id);
        peer_knows |= !conn.pipes[side].in_flight.is_empty() || conn.ends[1].owner.slot != NO_SLOT;
        if finished && !silent && !unsent_finish {
            let state = &mut conn.pipes[side];
            let before = state.held.len();
            state.held.retain(|h| h.departs <= now);
            if state.held.len() == before {
                return; // the operating system sends the rest
            }
        }
        conn.ends[side].phase = Phase::Gone;
        self.clear_pipe(id, side);
        if !peer_knows {
            self.conn(id).ends[1 - side].phase = Phase::Gone;
        } else if !silent {
            self.reset(id, side);
        }
    }

    fn conns_between(&self, one: MachineId, other: MachineId) -> Vec<u64> {
        self.conns.ids(|c| {
            let [a, b] = [c.ends[0].node.machine, c.ends[1].node.machine];
            (a == one && b == other) || (a == other && b == one)
        })
    }

    /// Moves a connection's segments in flight to machine `to` back into the send buffer, and
    /// returns the number of messages among them. Called when the link is cut or the receiver goes
    /// down.
    fn recall_towards(&mut self, id: u64, to: MachineId) -> u64 {
        let mut recalled = 0;
        for pipe in 0..2 {
            let (from, target) = self.route(id, pipe);
            self.acknowledge(id, pipe);
            if target == to && from != to {
                recalled += self.recall_in_flight(id, pipe);
            }
        }
        recalled
    }

    /// Moves a pipe's segments in flight back into its send buffer, and returns the number of
    /// messages among them.
    fn recall_in_flight(&mut self, id: u64, pipe: usize) -> u64 {
        let (now, mut recalled) = (self.now, 0);
        for index in (0..self.conn(id).pipes[pipe].in_flight.len()).rev() {
            let segment = self.conn(id).pipes[pipe].in_flight[index];
            let Some(Envelope::Segment { body, .. }) = self.queue.remove_queued(segment.handle)
            else {
                break; // This segment and all earlier ones have arrived.
            };
            recalled += u64::from(matches!(body, SegmentBody::Data(_)));
            let cause = self.queue.cause(segment.handle);
            let state = &mut self.conn(id).pipes[pipe];
            state.drop_last(now);
            let Segment { bytes, departs, .. } = segment;
            state.held.push_front(HeldSegment {
                body,
                bytes,
                departs,
                extra_latency: Span::ZERO,
                cause,
            });
        }
        recalled
    }

    /// Recalls the segments in flight on a link that is about to be cut. Returns the number of
    /// messages affected.
    pub(crate) fn on_link_cut(&mut self, from: MachineId, to: MachineId) -> u64 {
        let ids = self.conns_between(from, to);
        ids.into_iter().map(|id| self.recall_towards(id, to)).sum()
    }

    /// Resumes or stalls the connections between two machines after a link was healed or cut.
    pub(crate) fn on_links_changed(&mut self, one: MachineId, other: MachineId) {
        for id in self.conns_between(one, other) {
            self.refresh_conn(id);
        }
    }

    /// Sends what a connection has held back, if it can, and updates its timers.
    fn refresh_conn(&mut self, id: u64) {
        for pipe in 0..2 {
            if self.net.spec.backs_off {
                self.await_retransmission(id, pipe);
            }
            self.flush(id, pipe);
            self.schedule_writable_check(id, pipe);
        }
    }

    /// Delays the held segments of a pipe whose path is back until their sender tries again. The
    /// sender has doubled its wait after each loss (RFC 6298, 5.5), so a stall outlasts its cause.
    fn await_retransmission(&mut self, id: u64, pipe: usize) {
        let (from, to) = self.route(id, pipe);
        if self.conn(id).silent || !self.is_reachable(from, to) {
            return;
        }
        let (now, mut wait) = (self.now, self.net.spec.retransmit);
        let Some(first) = self.conn(id).pipes[pipe].held.front_mut() else { return };
        let mut retry = first.departs;
        while retry < now {
            retry += wait;
            wait = MAX_RETRANSMIT.min(wait * 2);
        }
        // Later segments never overtake the first.
        first.extra_latency = retry.since(now.max(first.departs));
        self.net.last_retransmission = self.net.last_retransmission.max(retry);
    }

    fn conns_of_machine(&self, machine: MachineId) -> Vec<u64> {
        self.conns.ids(|c| c.ends.iter().any(|e| e.node.machine == machine))
    }

    /// Recalls the segments in flight to a machine that went down, and returns the number of
    /// messages affected. Called after the machine's processes have ended.
    pub(crate) fn on_machine_down(&mut self, machine: MachineId) -> u64 {
        let mut recalled = 0;
        for id in self.conns_of_machine(machine) {
            recalled += self.recall_towards(id, machine);
            for pipe in 0..2 {
                self.update_timeout(id, pipe);
            }
        }
        recalled
    }

    /// Resets the old connections of a machine that has rebooted.
    pub(crate) fn on_machine_up(&mut self, machine: MachineId) {
        for id in self.conns_of_machine(machine) {
            for side in 0..2 {
                let conn = self.conn(id);
                let end = conn.ends[side];
                if end.node.machine == machine && end.phase == Phase::Gone {
                    conn.pipes[side].broken = false;
                    // A peer that backs off gets the reset in reply to its next retransmission.
                    let retransmits = !conn.pipes[1 - side].held.is_empty();
                    if !(retransmits && self.net.spec.backs_off) {
                        self.reset(id, side);
                    }
                }
            }
            self.refresh_conn(id);
        }
    }

    /// Breaks the connections between two parties.
    pub(crate) fn break_connections(&mut self, one: Party, other: Party, how: Break) -> Effect {
        let side_of_one = |c: &Conn<MessageOf<P>>| {
            let [a, b] = [c.ends[0].node, c.ends[1].node];
            [(a, b), (b, a)]
                .iter()
                .position(|&(own, peer)| one.contains(own) && other.contains(peer))
        };
        let mut effect = Effect::default();
        for id in self
            .conns
            .ids(|c| !c.silent && c.ends.iter().any(Endpoint::is_open) && side_of_one(c).is_some())
        {
            let side = side_of_one(self.conn(id)).expect("it was just found");
            match how {
                Break::Reset => {
                    effect.messages_lost += self.undelivered(id, 0) + self.undelivered(id, 1);
                    let now = self.now;
                    self.abort_connection(id, now);
                }
                Break::HalfOpen if !self.conn(id).ends[side].is_open() => continue,
                Break::HalfOpen => effect.messages_lost += self.make_half_open(id, side),
                Break::Silent => {
                    self.acknowledge(id, 0);
                    self.acknowledge(id, 1);
                    self.conn(id).silent = true;
                    effect.messages_lost +=
                        self.recall_in_flight(id, 0) + self.recall_in_flight(id, 1);
                    self.update_timeout(id, 0);
                    self.update_timeout(id, 1);
                }
            }
            effect.took_effect = true;
        }
        effect
    }

    /// Makes a connection half-open: one end is dropped and its process sees a reset, but the peer
    /// is not notified. Returns the number of messages that can no longer arrive.
    fn make_half_open(&mut self, id: u64, side: usize) -> u64 {
        let before = self.undelivered(id, side);
        let (end, peer) = (self.conn(id).ends[side], self.conn(id).ends[1 - side].node);
        self.drop_end(id, side, true);
        let lost = before - self.undelivered(id, side) + self.undelivered(id, 1 - side);
        if end.owner.slot != NO_SLOT {
            let (conn, reason) = (ConnId(id), CloseReason::Reset);
            self.schedule_event(self.now, end.owner, Event::Closed { conn, peer, reason });
        }
        self.update_timeout(id, 1 - side);
        self.remove_if_closed(id);
        lost
    }

    /// Returns the number of messages in a pipe that have not arrived.
    fn undelivered(&self, id: u64, pipe: usize) -> u64 {
        let state = &self.conns.peek(id).expect("the connection is known").pipes[pipe];
        let is_in_flight = |s: &&Segment| {
            let envelope = self.queue.get(s.handle);
            matches!(envelope, Some(Envelope::Segment { body: SegmentBody::Data(_), .. }))
        };
        let held = state.held.iter().filter(|h| matches!(h.body, SegmentBody::Data(_)));
        (state.in_flight.iter().filter(is_in_flight).count() + held.count()) as u64
    }
}

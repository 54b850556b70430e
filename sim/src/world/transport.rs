//! Transport of messages over connections: transmission, flow control, timeouts and resets.
//!
//! A connection has two ends and two pipes, one for each direction. A pipe carries segments, which
//! are messages or control signals. A segment is *held* while it cannot be sent, and a *silent*
//! connection drops everything without telling either end.
//!
//! End 0 has opened the connection. End `pipe` writes into that pipe, and end `1 - pipe` reads it.

use crate::disk::ProcessId;
use crate::fault::{MessageAction, Tampering};
use crate::net::conn::{Conn, Endpoint, HeldSegment, Phase, PipeTimeout, Segment, SegmentBody};
use crate::node::{
    CloseReason, ConnId, Event, Lane, MachineId, Message, MessageOf, NodeId, Process, WriteError,
};
use crate::time::{Instant, Span};
use crate::world::kernel::{Envelope, Kernel};
use crate::world::queue::Handle;

/// Event to deliver, if any, with the slot of the receiving process and its lane.
pub(crate) type Delivery<M> = Option<(u32, Lane, Event<M>)>;

mod faults;

/// Slot of a connection end that no process has accepted yet.
const NO_SLOT: u32 = u32::MAX;

impl<P: Process> Kernel<P> {
    fn conn(&mut self, id: u64) -> &mut Conn<MessageOf<P>> {
        self.conns.get(id).expect("the connection is known")
    }

    /// Returns whether packets from `from` currently reach `to`.
    fn is_reachable(&mut self, from: MachineId, to: MachineId) -> bool {
        if from == to {
            return true;
        }
        let up = self.machines.get(usize::from(to.0)).is_some_and(|m| m.up);
        up && (self.net.was_never_cut() || {
            let link = self.net.link(from, to, &self.rng);
            !self.net.is_cut(link)
        })
    }

    /// Returns the machines of a pipe's sender and receiver.
    fn route(&mut self, id: u64, pipe: usize) -> (MachineId, MachineId) {
        let conn = self.conn(id);
        (conn.ends[pipe].node.machine, conn.ends[1 - pipe].node.machine)
    }

    /// Opens a connection from `node` to `to`.
    pub(crate) fn connect(
        &mut self,
        node: NodeId,
        owner: ProcessId,
        departs: Instant,
        to: NodeId,
    ) -> ConnId {
        let end = |node, owner| Endpoint { node, owner, phase: Phase::Opening, granted: false };
        let no_owner = ProcessId { slot: NO_SLOT, incarnation: 0 };
        let ends = [end(node, owner), end(to, no_owner)];
        let id = self.conns.insert(Conn::new(ends));
        self.transmit(id, 0, SegmentBody::Open, 0, departs, Span::ZERO);
        ConnId(id)
    }

    /// Writes a message to a connection. Fails if the connection is closed or its send buffer is
    /// full.
    pub(crate) fn write(
        &mut self,
        node: NodeId,
        incarnation: u32,
        departs: Instant,
        id: ConnId,
        message: MessageOf<P>,
    ) -> Result<(), WriteError<MessageOf<P>>> {
        let size = message.wire_size();
        let Some(conn) = self.conns.get(id.0) else { return Err(WriteError::Gone(message)) };
        let Some(pipe) = conn.end_of(node, incarnation) else {
            return Err(WriteError::Gone(message));
        };
        let (from, to) = (node.machine, conn.ends[1 - pipe].node.machine);
        // The common case: no link was ever cut, no message fault is armed, and nothing is held.
        if conn.is_clear(pipe)
            && self.net.was_never_cut()
            && self.message_faults.is_empty()
            && self.machines.get(usize::from(to.0)).is_some_and(|machine| machine.up)
        {
            let (now, ack_latency) = (self.now, self.net.min_latency(to, from));
            let (state, buffer) = (&mut conn.pipes[pipe], self.net.spec.send_buffer);
            state.acknowledge(now, Instant::ZERO, ack_latency);
            if state.unacked_bytes == 0 || state.unacked_bytes + size <= buffer {
                state.unacked_bytes += size;
                let (body, extra_latency) = (SegmentBody::Data(message), Span::ZERO);
                let cause = self.queue.current_cause();
                let held = HeldSegment { body, bytes: size, departs, extra_latency, cause };
                self.send_segment(id.0, pipe, held, from, to);
                return Ok(());
            }
        }
        self.write_disturbed(id, pipe, departs, message, size)
    }

    /// Slow path of [`Kernel::write`], for faults and full buffers.
    #[inline(never)]
    fn write_disturbed(
        &mut self,
        id: ConnId,
        pipe: usize,
        departs: Instant,
        mut message: MessageOf<P>,
        size: u64,
    ) -> Result<(), WriteError<MessageOf<P>>> {
        self.acknowledge(id.0, pipe);
        let (buffer, conn) = (self.net.spec.send_buffer, self.conn(id.0));
        let (node, peer) = (conn.ends[pipe].node, conn.ends[1 - pipe].node);
        if conn.pipes[pipe].unacked_bytes > 0 && conn.pipes[pipe].unacked_bytes + size > buffer {
            conn.pipes[pipe].is_full = true;
            conn.pipes[pipe].refused_bytes = size;
            self.schedule_writable_check(id.0, pipe);
            return Err(WriteError::Full(message));
        }
        if conn.lose_next == Some(pipe) {
            self.abort_connection(id.0, departs);
            return Ok(());
        }
        let (mut extra, mut copy) = (Span::ZERO, None);
        if !self.message_faults.is_empty() {
            match self.take_message_fault(node, peer, false) {
                Some(MessageAction::Drop) => extra = self.net.spec.retransmit,
                Some(MessageAction::Delay(span)) => extra = span,
                Some(MessageAction::LoseReply) => self.conn(id.0).lose_next = Some(1 - pipe),
                Some(MessageAction::Corrupt(bit)) => match self.corrupt_message(&message, bit) {
                    Some(flipped) => message = flipped,
                    None => extra = self.net.spec.retransmit,
                },
                Some(MessageAction::Tamper { how, at }) => {
                    let changed = match how {
                        Tampering::Flip => message.corrupt(at),
                        Tampering::Truncate => message.truncate(at),
                        Tampering::Replay => {
                            // `truncate` only tests whether the message is a byte string.
                            copy = message.truncate(at).map(|_| message.clone());
                            None
                        }
                    };
                    message = changed.unwrap_or(message);
                }
                Some(MessageAction::Duplicate | MessageAction::Replay(_)) | None => {}
            }
        }
        self.transmit(id.0, pipe, SegmentBody::Data(message), size, departs, extra);
        if let Some(copy) = copy {
            self.transmit(id.0, pipe, SegmentBody::Data(copy), size, departs, extra);
        }
        Ok(())
    }

    /// Closes a connection gracefully: messages already written are still delivered.
    pub(crate) fn close(&mut self, node: NodeId, incarnation: u32, departs: Instant, id: ConnId) {
        let own_end = self.conns.get(id.0).and_then(|c| c.end_of(node, incarnation));
        let Some(pipe) = own_end else { return };
        self.conn(id.0).ends[pipe].phase = Phase::Finished;
        self.transmit(id.0, pipe, SegmentBody::Finish, 0, departs, Span::ZERO);
        self.remove_if_closed(id.0);
    }

    /// Appends a segment to a pipe. The segment is sent at once if possible, and held otherwise.
    fn transmit(
        &mut self,
        id: u64,
        pipe: usize,
        body: SegmentBody<MessageOf<P>>,
        bytes: u64,
        departs: Instant,
        extra_latency: Span,
    ) {
        let cause = self.queue.current_cause();
        let held = HeldSegment { body, bytes, departs, extra_latency, cause };
        let (from, to) = self.route(id, pipe);
        let reachable = self.is_reachable(from, to);
        let conn = self.conn(id);
        let state = &mut conn.pipes[pipe];
        state.unacked_bytes += bytes;
        if reachable && conn.ends[0].granted && state.held.is_empty() && !conn.silent {
            // Common case: nothing blocks the segment.
            self.send_segment(id, pipe, held, from, to);
            return self.update_timeout(id, pipe);
        }
        state.held.push_back(held);
        self.flush(id, pipe);
    }

    /// Sends the held segments of a pipe, as far as the link and the handshake allow.
    fn flush(&mut self, id: u64, pipe: usize) {
        let (from, to) = self.route(id, pipe);
        if !self.conn(id).silent && self.is_reachable(from, to) {
            while let Some(held) = self.pop_sendable(id, pipe) {
                self.send_segment(id, pipe, held, from, to);
            }
        } else if from != to && !self.conn(id).pipes[pipe].held.is_empty() {
            let link = self.net.link(from, to, &self.rng);
            self.net.count_blocked(link, &mut self.armed_hits);
        }
        self.update_timeout(id, pipe);
    }

    /// Removes the first held segment, unless it must wait for the handshake.
    fn pop_sendable(&mut self, id: u64, pipe: usize) -> Option<HeldSegment<MessageOf<P>>> {
        let conn = self.conn(id);
        let established = pipe == 1 || conn.ends[0].granted;
        let state = &mut conn.pipes[pipe];
        match state.held.front()?.body {
            SegmentBody::Data(_) | SegmentBody::Finish if !established => None,
            _ => state.held.pop_front(),
        }
    }

    /// Puts a segment in flight, and schedules its arrival after that of all earlier ones.
    #[inline(always)]
    fn send_segment(
        &mut self,
        id: u64,
        pipe: usize,
        mut held: HeldSegment<MessageOf<P>>,
        from: MachineId,
        to: MachineId,
    ) {
        let (mut departs, mut spread) = (held.departs.max(self.now), Span::ZERO);
        let latency = if from == to {
            self.net.spec.loopback
        } else {
            if let SegmentBody::Data(_) = &held.body {
                (departs, spread) = self.nic_send(from, departs, held.bytes);
            }
            let link = self.net.link(from, to, &self.rng);
            let time = self.net.sample_segment(link);
            if self.net.may_be_impaired(departs) {
                self.impaired_latency(link, departs, &mut held)
            } else {
                time
            }
        };
        let mut arrives = departs + latency + held.extra_latency;
        if from != to
            && let SegmentBody::Data(message) = &held.body
        {
            arrives = self.nic_receive(to, arrives, spread, message);
        }
        let conn = self.conns.get(id).expect("the connection is known");
        let state = &mut conn.pipes[pipe];
        let arrives = arrives.max(state.last_arrival + Span(1));
        state.last_arrival = arrives;
        let envelope = Envelope::Segment { conn: id, pipe: pipe as u8, body: held.body };
        let handle = self.queue.push(arrives, envelope);
        self.queue.set_cause(handle, held.cause);
        state.in_flight.push_back(Segment { handle, bytes: held.bytes, departs, arrives });
    }

    /// Applies a link's impairments to a segment, which may corrupt it, and returns its latency.
    #[cold]
    fn impaired_latency(
        &mut self,
        link: u32,
        departs: Instant,
        held: &mut HeldSegment<MessageOf<P>>,
    ) -> Span {
        let (mut time, bit) = self.net.impair_segment(link, departs, &mut self.armed_hits);
        if let (SegmentBody::Data(message), Some(bit)) = (&held.body, bit) {
            match self.corrupt_message(message, bit) {
                Some(flipped) => held.body = SegmentBody::Data(flipped),
                None => time += self.net.spec.retransmit,
            }
        }
        time + self.net.queue_delay(link, departs, held.bytes)
    }

    /// Returns the time at which the reverse link last healed, and the latency of an
    /// acknowledgement. Returns `None` while acknowledgements cannot reach the sender.
    fn ack_timing(&mut self, id: u64, pipe: usize) -> Option<(Instant, Span)> {
        let (from, to) = self.route(id, pipe);
        let time = self.net.min_latency(to, from);
        if self.conn(id).silent {
            return None;
        }
        if from == to || self.net.was_never_cut() {
            return Some((Instant::ZERO, time));
        }
        let link = self.net.link(to, from, &self.rng);
        if self.net.is_cut(link) && !self.conn(id).pipes[pipe].in_flight.is_empty() {
            self.net.count_blocked(link, &mut self.armed_hits);
        }
        let link = &self.net.links[link as usize];
        (link.cuts == 0).then_some((link.healed_at, time))
    }

    /// Frees the send buffer of all segments that have been acknowledged by now.
    fn acknowledge(&mut self, id: u64, pipe: usize) {
        let now = self.now;
        let Some((healed, time)) = self.ack_timing(id, pipe) else { return };
        self.conn(id).pipes[pipe].acknowledge(now, healed, time);
    }

    /// Schedules a check of a full pipe for the time at which its send buffer should have room.
    fn schedule_writable_check(&mut self, id: u64, pipe: usize) {
        let (now, buffer) = (self.now, self.net.spec.send_buffer);
        let Some((healed, time)) = self.ack_timing(id, pipe) else { return };
        let state = &mut self.conn(id).pipes[pipe];
        if !state.is_full || state.writable_check.is_some() {
            return;
        }
        let threshold = state.low_watermark(buffer);
        // Find the acknowledgement that brings the buffer down to the threshold.
        let mut buffered = state.unacked_bytes;
        let mut at = now;
        for segment in &state.in_flight {
            if buffered <= threshold {
                break;
            }
            buffered -= segment.bytes;
            at = at.max(segment.arrives.max(healed) + time);
        }
        if buffered > threshold && state.in_flight.is_empty() {
            return; // Everything is held; the check is scheduled once it is sent.
        }
        let handle = self.queue.push(at, Envelope::CheckWritable { conn: id, pipe: pipe as u8 });
        self.conn(id).pipes[pipe].writable_check = Some(handle);
    }

    /// Runs the check scheduled by [`Kernel::schedule_writable_check`], and notifies the writer if
    /// the pipe has room.
    pub(crate) fn on_writable_check(&mut self, id: u64, pipe: usize) -> Delivery<MessageOf<P>> {
        self.conns.get(id)?.pipes[pipe].writable_check = None;
        self.acknowledge(id, pipe);
        let buffer = self.net.spec.send_buffer;
        let conn = self.conn(id);
        let (state, end) = (&mut conn.pipes[pipe], conn.ends[pipe]);
        if state.unacked_bytes > state.low_watermark(buffer) {
            self.schedule_writable_check(id, pipe);
            return None;
        }
        state.is_full = false;
        if !end.is_open() {
            return None;
        }
        self.conn_event(id, end.owner, Lane(0), |conn| Event::Writable { conn })
    }

    /// Returns whether segments written to a pipe currently cannot be acknowledged.
    #[inline]
    fn is_stuck(&mut self, id: u64, pipe: usize) -> bool {
        let (from, to) = self.route(id, pipe);
        self.conn(id).silent || !(self.is_reachable(from, to) && self.is_reachable(to, from))
    }

    /// Returns a connection's timeouts for unacknowledged data and for keep-alive probes.
    fn timeouts(&mut self, id: u64) -> (Span, Option<Span>) {
        let (from, to) = self.route(id, 0);
        let machines = [from, to].into_iter().filter_map(|id| self.machines.get(usize::from(id.0)));
        let limit = machines.filter_map(|machine| machine.spec.request_timeout).min();
        let limited = |timeout: Span| limit.map_or(timeout, |limit| limit.min(timeout));
        (limited(self.net.spec.ack_timeout), self.net.spec.keepalive.map(limited))
    }

    /// Starts or cancels the timeout of a pipe's writer.
    ///
    /// The writer waits for acknowledgements of its data or, when idle, of its keep-alive probes
    /// (RFC 9293, 3.8.4). A cut link returns nothing. An end that has forgotten the connection
    /// returns a reset.
    fn update_timeout(&mut self, id: u64, pipe: usize) {
        let stuck = self.is_stuck(id, pipe);
        let (now, (timeout, keepalive)) = (self.now, self.timeouts(id));
        let conn = self.conn(id);
        let waits = conn.ends[pipe].phase != Phase::Gone;
        let unanswered = stuck || conn.ends[1 - pipe].phase == Phase::Gone;
        let oldest = conn.pipes[pipe].oldest_departure().filter(|_| stuck);
        let (due, is_keepalive) = match (oldest, keepalive) {
            (Some(oldest), _) => (Some((oldest + timeout).max(now + Span(1))), false),
            (None, Some(keepalive)) if unanswered => (Some(now + keepalive), true),
            _ => (None, false),
        };
        let due = due.filter(|_| waits);
        let alarm = conn.pipes[pipe].timeout;
        // An earlier timeout stays scheduled, unless none is due at all.
        let Some(at) = due.filter(|at| alarm.is_none_or(|alarm| *at < alarm.at)) else {
            if let Some(alarm) = alarm
                && due.is_none()
            {
                conn.pipes[pipe].timeout = None;
                self.queue.remove_queued(alarm.handle);
            }
            return;
        };
        if let Some(alarm) = alarm {
            self.queue.remove_queued(alarm.handle);
        }
        let handle = self.queue.push(at, Envelope::PipeTimeout { conn: id, pipe: pipe as u8 });
        self.conn(id).pipes[pipe].timeout = Some(PipeTimeout { handle, at, is_keepalive });
    }

    /// Handles the timeout scheduled by [`Kernel::update_timeout`].
    pub(crate) fn on_pipe_timeout(&mut self, id: u64, pipe: usize) -> Delivery<MessageOf<P>> {
        let alarm = self.conns.get(id)?.pipes[pipe].timeout.take()?;
        self.acknowledge(id, pipe);
        let (now, (timeout, _)) = (self.now, self.timeouts(id));
        let conn = self.conn(id);
        let oldest = conn.pipes[pipe].oldest_departure();
        let expired = alarm.is_keepalive || oldest.is_some_and(|oldest| oldest + timeout <= now);
        if !expired {
            self.update_timeout(id, pipe);
            return None;
        }
        let stuck = self.is_stuck(id, pipe);
        let reason = if stuck { CloseReason::TimedOut } else { CloseReason::Reset };
        let delivery = self.close_end(id, pipe, reason);
        self.reset(id, pipe);
        self.remove_if_closed(id);
        delivery
    }

    /// Marks one end as gone, and returns the `Closed` event for its process.
    fn close_end(&mut self, id: u64, side: usize, reason: CloseReason) -> Delivery<MessageOf<P>> {
        let conn = self.conn(id);
        let (end, peer) = (conn.ends[side], conn.ends[1 - side].node);
        conn.ends[side].phase = Phase::Gone;
        self.clear_pipe(id, side);
        if !end.is_open() {
            return None;
        }
        self.conn_event(id, end.owner, Lane(0), |conn| Event::Closed { conn, peer, reason })
    }

    /// Discards the held segments of a pipe and cancels its timers. Segments in flight still
    /// arrive.
    fn clear_pipe(&mut self, id: u64, pipe: usize) {
        let state = &mut self.conn(id).pipes[pipe];
        state.unacked_bytes -= state.held.iter().map(|h| h.bytes).sum::<u64>();
        state.held.clear();
        state.is_full = false;
        let alarm = state.timeout.take().map(|alarm| alarm.handle);
        for handle in [state.writable_check.take(), alarm].into_iter().flatten() {
            self.queue.remove_queued(handle);
        }
    }

    /// Sends a reset from a dead end, at most once.
    fn reset(&mut self, id: u64, pipe: usize) {
        let now = self.now;
        let state = &mut self.conn(id).pipes[pipe];
        if !state.broken {
            state.broken = true;
            self.transmit(id, pipe, SegmentBody::Reset, 0, now, Span::ZERO);
        }
    }

    /// Removes a connection once no process can observe it any more.
    fn remove_if_closed(&mut self, id: u64) {
        if !self.conns.get(id).is_some_and(|c| c.is_closed()) {
            return;
        }
        let conn = self.conns.remove(id).expect("it was just seen");
        for state in conn.pipes {
            let alarms = [state.writable_check, state.timeout.map(|alarm| alarm.handle)];
            let flight = state.in_flight.iter().map(|s| s.handle);
            for handle in flight.chain(alarms.into_iter().flatten()) {
                self.queue.remove_queued(handle);
            }
        }
    }

    /// Returns the receiver's slot and lane, and the sender, if a message can be delivered at once.
    ///
    /// This is the fast path. [`Kernel::on_segment`] handles all cases but moves the message more
    /// often.
    #[inline(always)]
    pub(crate) fn ready_receiver(
        &self,
        id: u64,
        pipe: u8,
        message: &MessageOf<P>,
    ) -> Option<(u32, Lane, NodeId)> {
        let (ends, pipe) = (&self.conns.peek(id)?.ends, usize::from(pipe));
        let Endpoint { owner, phase, .. } = ends[1 - pipe];
        let lane = message.lane();
        let is_open = phase == Phase::Open && self.is_alive(owner);
        (is_open && self.is_free(owner.slot, lane)).then_some((owner.slot, lane, ends[pipe].node))
    }

    /// Takes a queued message and returns it as the event for its [`Kernel::ready_receiver`].
    #[inline(always)]
    pub(crate) fn take_segment(&mut self, handle: Handle, peer: NodeId) -> Event<MessageOf<P>> {
        self.queue.take_with(handle, |envelope| {
            if let Envelope::Segment { conn, body, .. } = envelope
                && let SegmentBody::Data(message) = core::mem::replace(body, SegmentBody::Finish)
            {
                return Event::Received { conn: ConnId(*conn), peer, message };
            }
            unreachable!("only messages have a receiver")
        })
    }

    /// Handles a segment that arrives at the receiving end of a pipe.
    pub(crate) fn on_segment(
        &mut self,
        id: u64,
        pipe: usize,
        body: SegmentBody<MessageOf<P>>,
    ) -> Delivery<MessageOf<P>> {
        let conn = self.conns.get(id)?;
        let (end, peer) = (conn.ends[1 - pipe], conn.ends[pipe].node);
        match body {
            SegmentBody::Open => return self.on_connect_request(id, end.node, peer),
            SegmentBody::Grant => {
                conn.ends[0].granted = true;
                self.flush(id, 0);
                self.schedule_writable_check(id, 0);
                if end.phase == Phase::Opening {
                    self.conn(id).ends[0].phase = Phase::Open;
                    return self
                        .conn_event(id, end.owner, Lane(0), |conn| Event::Opened { conn, peer });
                }
            }
            SegmentBody::Data(message) => match end.phase {
                Phase::Open => {
                    let lane = message.lane();
                    let make = |conn| Event::Received { conn, peer, message };
                    return self.conn_event(id, end.owner, lane, make);
                }
                Phase::Gone => self.reset(id, 1 - pipe),
                Phase::Opening | Phase::Finished => {}
            },
            SegmentBody::Refuse | SegmentBody::Finish | SegmentBody::Reset => {
                let reason = match body {
                    SegmentBody::Refuse => CloseReason::Refused,
                    SegmentBody::Finish => CloseReason::Closed,
                    _ => CloseReason::Reset,
                };
                let delivery = self.close_end(id, 1 - pipe, reason);
                self.conn(id).ends[pipe].phase = Phase::Gone;
                self.remove_if_closed(id);
                return delivery;
            }
        }
        None
    }

    /// Accepts a connection request, or refuses it if no process is running at the address.
    fn on_connect_request(
        &mut self,
        id: u64,
        address: NodeId,
        peer: NodeId,
    ) -> Delivery<MessageOf<P>> {
        let now = self.now;
        let listener = self.slot(address).filter(|&slot| self.nodes[slot as usize].alive);
        let Some(slot) = listener else {
            self.conn(id).ends[1].phase = Phase::Gone;
            self.transmit(id, 1, SegmentBody::Refuse, 0, now, Span::ZERO);
            self.remove_if_closed(id);
            return None;
        };
        let owner = ProcessId { slot, incarnation: self.nodes[slot as usize].incarnation };
        let end = &mut self.conn(id).ends[1];
        *end = Endpoint { node: address, owner, phase: Phase::Open, granted: true };
        self.transmit(id, 1, SegmentBody::Grant, 0, now, Span::ZERO);
        self.conn_event(id, owner, Lane(0), |conn| Event::Accepted { conn, peer })
    }
}

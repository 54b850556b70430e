//! Connections: ordered, reliable message streams over links.
//!
//! A connection consists of two *pipes*, one per direction. A message in a pipe is *in flight* (its
//! arrival is scheduled), *held* (the link is cut, or the connection is not open yet), or
//! *acknowledged* (one more latency has passed since its arrival). Acknowledgements are not events:
//! buffer usage is updated lazily. This module holds the state; the world moves the messages.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::disk::ProcessId;
use crate::node::NodeId;
use crate::time::{Instant, Span};
use crate::world::queue::Handle;

/// Contents of a segment: data or a control message.
#[derive(Clone, Debug)]
pub(crate) enum SegmentBody<M> {
    /// Requests a connection, like TCP's SYN.
    Open,
    /// Accepts the request.
    Grant,
    Refuse,
    Data(M),
    /// Closes this direction gracefully, like TCP's FIN.
    Finish,
    /// Aborts the connection because the sending end is gone, like TCP's RST.
    Reset,
}

/// A message that is in flight or not yet acknowledged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Segment {
    pub(crate) handle: Handle,
    pub(crate) bytes: u64,
    pub(crate) departs: Instant,
    pub(crate) arrives: Instant,
}

/// A message that cannot be transmitted yet.
#[derive(Clone, Debug)]
pub(crate) struct HeldSegment<M> {
    pub(crate) body: SegmentBody<M>,
    pub(crate) bytes: u64,
    pub(crate) departs: Instant,
    /// Extra latency added by a fault.
    pub(crate) extra_latency: Span,
    /// Number of the kernel event that sent the message; zero unless causes are recorded.
    pub(crate) cause: u64,
}

/// A scheduled timeout of the end that writes into a pipe.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PipeTimeout {
    pub(crate) handle: Handle,
    pub(crate) at: Instant,
    /// Whether the timeout waits for a reply to keep-alive probes, not for an acknowledgement of
    /// data.
    pub(crate) is_keepalive: bool,
}

/// One direction of a connection.
#[derive(Clone, Debug)]
pub(crate) struct Pipe<M> {
    /// Unacknowledged segments, in order. Invariant: departure and arrival times ascend.
    pub(crate) in_flight: VecDeque<Segment>,
    /// Segments that wait behind `in_flight`, in order.
    pub(crate) held: VecDeque<HeldSegment<M>>,
    /// Unacknowledged bytes, in flight and held.
    pub(crate) unacked_bytes: u64,
    /// Arrival time of the last message that was put in flight.
    pub(crate) last_arrival: Instant,
    /// Whether a write was refused and the writer still waits for a `Writable` event.
    pub(crate) is_full: bool,
    /// Size of the last refused write.
    pub(crate) refused_bytes: u64,
    /// Scheduled check for free buffer space.
    pub(crate) writable_check: Option<Handle>,
    /// Set only while acknowledgements cannot arrive.
    pub(crate) timeout: Option<PipeTimeout>,
    /// Whether the pipe was reset or abandoned. Writes to a broken pipe are discarded.
    pub(crate) broken: bool,
}

/// State of a connection as one end sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The initiator waits for a reply, or the acceptor has not received the request yet.
    Opening,
    Open,
    /// The process closed the connection. Its pipe may still carry earlier writes.
    Finished,
    /// The process is dead, or has been notified that the connection is gone.
    Gone,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Endpoint {
    pub(crate) node: NodeId,
    pub(crate) owner: ProcessId,
    pub(crate) phase: Phase,
    /// Whether the other end accepted the request, so that data may be sent.
    pub(crate) granted: bool,
}

impl Endpoint {
    /// Whether the end is open or still opening.
    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Opening | Phase::Open)
    }
}

/// A connection. `pipes[i]` carries the writes of `ends[i]`; end 0 is the initiator.
#[derive(Clone, Debug)]
pub(crate) struct Conn<M> {
    pub(crate) ends: [Endpoint; 2],
    pub(crate) pipes: [Pipe<M>; 2],
    /// Pipe whose next message an armed fault will drop.
    pub(crate) lose_next: Option<usize>,
    /// Whether the connection drops everything without notifying either end.
    pub(crate) silent: bool,
}

impl<M> Pipe<M> {
    pub(crate) fn new() -> Self {
        Pipe {
            in_flight: VecDeque::new(),
            held: VecDeque::new(),
            unacked_bytes: 0,
            last_arrival: Instant::ZERO,
            is_full: false,
            refused_bytes: 0,
            writable_check: None,
            timeout: None,
            broken: false,
        }
    }

    /// Removes the segments that are acknowledged by `now`. An acknowledgement takes `ack_latency`,
    /// counted from the segment's arrival or from the healing of the reverse link, whichever is
    /// later.
    #[inline]
    pub(crate) fn acknowledge(&mut self, now: Instant, healed: Instant, ack_latency: Span) {
        while self.in_flight.front().is_some_and(|s| s.arrives.max(healed) + ack_latency <= now) {
            let segment = self.in_flight.pop_front().expect("there is a front");
            self.unacked_bytes -= segment.bytes;
        }
    }

    /// Removes the last segment in flight, which will not arrive.
    pub(crate) fn drop_last(&mut self, now: Instant) {
        self.in_flight.pop_back();
        self.last_arrival = self.in_flight.back().map_or(now, |s| s.arrives);
    }

    /// Returns the number of buffered bytes at or below which the pipe becomes writable again: half
    /// of `buffer`, or less if the refused write would not fit. A write larger than the buffer
    /// waits until the buffer is empty.
    pub(crate) fn low_watermark(&self, buffer: u64) -> u64 {
        (buffer / 2).min(buffer.saturating_sub(self.refused_bytes))
    }

    /// Returns the number of segments in flight that have left the sender. None leaves before an
    /// earlier one, even if a less busy thread (lane) of the process has written it.
    pub(crate) fn departed(&self, now: Instant) -> usize {
        self.in_flight.iter().take_while(|segment| segment.departs <= now).count()
    }

    /// Returns the departure time of the oldest unacknowledged message.
    pub(crate) fn oldest_departure(&self) -> Option<Instant> {
        let flight = self.in_flight.front().map(|s| s.departs);
        flight.or_else(|| self.held.front().map(|h| h.departs))
    }
}

impl<M> Conn<M> {
    pub(crate) fn new(ends: [Endpoint; 2]) -> Self {
        Conn { ends, pipes: [Pipe::new(), Pipe::new()], lose_next: None, silent: false }
    }

    /// Returns the index of the end that an incarnation owns, unless that end is closed.
    pub(crate) fn end_of(&self, node: NodeId, incarnation: u32) -> Option<usize> {
        let is_owned = |end: &Endpoint| {
            end.node == node && end.owner.incarnation == incarnation && end.is_open()
        };
        self.ends.iter().position(is_owned)
    }

    /// Whether a write to `pipe` can be transmitted at once, with no timeout pending.
    #[inline]
    pub(crate) fn is_clear(&self, pipe: usize) -> bool {
        let state = &self.pipes[pipe];
        let open = self.ends[0].granted && !self.silent && self.lose_next.is_none();
        open && self.ends[1 - pipe].phase != Phase::Gone
            && state.held.is_empty()
            && state.timeout.is_none()
    }

    /// Whether both ends are closed or gone.
    pub(crate) fn is_closed(&self) -> bool {
        !self.ends.iter().any(Endpoint::is_open)
    }
}

/// Slab of all connections. An id consists of a generation and a slot index.
#[derive(Clone, Debug)]
pub(crate) struct Conns<M> {
    slots: Vec<(u64, Option<Conn<M>>)>,
    free: Vec<u32>,
}

const INDEX_BITS: u32 = 24;
const INDEX_MASK: u64 = (1 << INDEX_BITS) - 1;

impl<M> Conns<M> {
    pub(crate) fn new() -> Self {
        Conns { slots: Vec::new(), free: Vec::new() }
    }

    pub(crate) fn insert(&mut self, conn: Conn<M>) -> u64 {
        let index = match self.free.pop() {
            Some(place) => place,
            None => {
                assert!(self.slots.len() < 1 << INDEX_BITS, "at most 2^24 connections at a time");
                self.slots.push((0, None));
                self.slots.len() as u32 - 1
            }
        };
        let (generation, slot) = &mut self.slots[index as usize];
        *slot = Some(conn);
        (*generation << INDEX_BITS) | u64::from(index)
    }

    #[inline]
    pub(crate) fn get(&mut self, id: u64) -> Option<&mut Conn<M>> {
        let (generation, conn) = self.slots.get_mut((id & INDEX_MASK) as usize)?;
        if *generation == id >> INDEX_BITS { conn.as_mut() } else { None }
    }

    pub(crate) fn peek(&self, id: u64) -> Option<&Conn<M>> {
        let (generation, conn) = self.slots.get((id & INDEX_MASK) as usize)?;
        if *generation == id >> INDEX_BITS { conn.as_ref() } else { None }
    }

    pub(crate) fn remove(&mut self, id: u64) -> Option<Conn<M>> {
        self.get(id)?;
        let index = (id & INDEX_MASK) as usize;
        let (generation, conn) = &mut self.slots[index];
        *generation += 1;
        self.free.push(index as u32);
        conn.take()
    }

    /// Returns the ids of all connections that match `filter`, in slot order.
    pub(crate) fn ids(&self, filter: impl Fn(&Conn<M>) -> bool) -> Vec<u64> {
        let live = self.slots.iter().enumerate();
        live.filter_map(|(index, (generation, conn))| {
            filter(conn.as_ref()?).then_some((generation << INDEX_BITS) | index as u64)
        })
        .collect()
    }

    /// Returns the ends of each silent connection that holds a message, until both have given up.
    pub(crate) fn hanging(&self) -> impl Iterator<Item = [NodeId; 2]> {
        let live = self.slots.iter().filter_map(|(_, conn)| conn.as_ref());
        live.filter(|conn| conn.silent && !conn.is_closed())
            .filter(|conn| conn.pipes.iter().any(|pipe| !pipe.held.is_empty()))
            .map(|conn| conn.ends.map(|end| end.node))
    }

    /// Number of live connections.
    pub(crate) fn count(&self) -> usize {
        self.slots.len() - self.free.len()
    }
}

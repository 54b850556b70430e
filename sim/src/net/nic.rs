//! Bandwidth limits: NICs, and the transfer time calculation that links share with them.

use alloc::vec::Vec;

use crate::fault::ArmedId;
use crate::time::{Instant, Span};

/// Ethernet MTU in bytes. The receiver takes in one packet while the sender transmits the next.
const MTU: u64 = 1_500;

/// A temporary bandwidth limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Throttle {
    pub(crate) until: Instant,
    /// Bytes per second.
    pub(crate) speed: u64,
    pub(crate) id: ArmedId,
}

/// Returns the end time of a transfer of `bytes` that begins at `start`. `speed_at` returns the
/// speed at a given time (`None` if unlimited) and the time until which that speed applies.
pub(super) fn transfer_end(
    start: Instant,
    bytes: u64,
    speed_at: impl Fn(Instant) -> (Option<u64>, Instant),
) -> Instant {
    let (mut at, mut remaining) = (start, bytes);
    loop {
        let (speed, until) = speed_at(at);
        let Some(speed) = speed else { return at };
        if speed > 0 {
            let nanos = u128::from(remaining) * 1_000_000_000 / u128::from(speed);
            if nanos <= u128::from(until.since(at).0) {
                return at + Span(nanos as u64);
            }
            let sent = u128::from(until.since(at).0) * u128::from(speed) / 1_000_000_000;
            remaining -= (sent as u64).min(remaining);
        }
        at = until;
    }
}

/// Busy periods of one direction of a NIC. Messages are entered in send order, but a message that
/// is sent later may arrive earlier and then passes first.
#[derive(Clone, Debug, Default)]
struct Direction {
    /// Start and end times. Invariant: ascending, with gaps in between.
    busy: Vec<(Instant, Instant)>,
}

impl Direction {
    /// Returns the busy period that contains `at`.
    fn busy_period(&self, at: Instant) -> Option<(Instant, Instant)> {
        self.busy.iter().find(|(from, until)| *from <= at && at < *until).copied()
    }

    /// Returns the first free time at or after `at`.
    fn next_free(&self, at: Instant) -> Instant {
        self.busy_period(at).map_or(at, |(_, until)| until)
    }

    /// Marks a period as busy, merging it with the periods that it touches. Drops periods that have
    /// ended.
    fn occupy(&mut self, now: Instant, mut from: Instant, mut until: Instant) {
        self.busy.retain(|(start, end)| {
            let is_disjoint = *end < from || until < *start;
            if !is_disjoint {
                (from, until) = (from.min(*start), until.max(*end));
            }
            is_disjoint && *end > now
        });
        if until > from {
            let index = self.busy.partition_point(|(start, _)| *start < from);
            self.busy.insert(index, (from, until));
        }
    }
}

/// A machine's NIC. Each direction transfers one message at a time.
#[derive(Clone, Debug)]
pub(crate) struct Nic {
    /// Bytes per second without throttles; `None` is unlimited.
    base_speed: Option<u64>,
    throttles: Vec<Throttle>,
    /// Whether the NIC has ever had a limit. NICs without one take a fast path.
    pub(crate) limited: bool,
    outbound: Direction,
    inbound: Direction,
}

impl Nic {
    pub(crate) fn new(base_speed: Option<u64>) -> Self {
        assert!(base_speed != Some(0), "NIC speed must be positive");
        let [outbound, inbound] = [Direction::default(), Direction::default()];
        Nic { base_speed, throttles: Vec::new(), limited: base_speed.is_some(), outbound, inbound }
    }

    /// Whether the NIC is transferring data and is not throttled.
    pub(crate) fn is_busy(&self, now: Instant) -> bool {
        let is_transferring =
            [&self.outbound, &self.inbound].iter().any(|way| way.busy_period(now).is_some());
        is_transferring && self.throttles.iter().all(|t| t.until <= now)
    }

    pub(crate) fn speed_up(&mut self, factor: u64) {
        self.base_speed = self.base_speed.map(|speed| speed.saturating_mul(factor));
    }

    /// Drops all queued transfers.
    pub(crate) fn clear(&mut self) {
        self.outbound = Direction::default();
        self.inbound = Direction::default();
    }

    /// Adds a throttle. Returns whether it is below the NIC's base speed.
    pub(crate) fn slow_down(&mut self, now: Instant, throttle: Throttle) -> bool {
        self.throttles.retain(|t| t.until > now);
        self.throttles.push(throttle);
        self.limited = true;
        throttle.until > now && self.base_speed.is_none_or(|usual| throttle.speed < usual)
    }

    /// Transmits a message. Returns the departure time of its last packet, and the time between its
    /// first and last packets.
    pub(crate) fn send(
        &mut self,
        now: Instant,
        departs: Instant,
        bytes: u64,
        hits: &mut [u64],
    ) -> (Instant, Span) {
        let (began, done) = self.schedule_transfer(&self.outbound, departs, bytes, hits);
        self.outbound.occupy(now, departs, done);
        let rest = bytes.saturating_sub(MTU);
        (done, if rest == 0 { Span::ZERO } else { done.since(began).scale(rest, bytes) })
    }

    /// Receives a message and returns the completion time. The last packet arrives at `arrives`,
    /// `spread` later than the first.
    pub(crate) fn receive(
        &mut self,
        now: Instant,
        arrives: Instant,
        spread: Span,
        bytes: u64,
        hits: &mut [u64],
    ) -> Instant {
        let first = Instant(arrives.nanos().saturating_sub(spread.as_nanos()));
        let (_, done) = self.schedule_transfer(&self.inbound, first, bytes, hits);
        self.inbound.occupy(now, first, done);
        done.max(arrives)
    }

    /// Returns the start and end times of a transfer that is ready at `at`. The transfer uses all
    /// gaps between busy periods.
    fn schedule_transfer(
        &self,
        direction: &Direction,
        at: Instant,
        bytes: u64,
        hits: &mut [u64],
    ) -> (Instant, Instant) {
        let start = direction.next_free(at);
        for throttle in self.throttles.iter().filter(|t| t.until > start) {
            hits[throttle.id.0 as usize] += 1;
        }
        // The speed is zero in a busy period, and otherwise the lowest limit. It applies until the
        // next busy period or the end of a throttle.
        let done = transfer_end(start, bytes, |at| {
            if let Some((_, until)) = direction.busy_period(at) {
                return (Some(0), until);
            }
            let next = direction.busy.iter().map(|(from, _)| *from).find(|from| *from > at);
            let active = self.throttles.iter().filter(|t| t.until > at);
            active.fold((self.base_speed, next.unwrap_or(Instant::FAR)), |(speed, until), t| {
                (Some(speed.map_or(t.speed, |s| s.min(t.speed))), until.min(t.until))
            })
        });
        (start, done)
    }
}

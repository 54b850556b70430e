//! Link impairments, applied on top of the base network model.
//!
//! This code runs only while packets may be impaired or corrupted. An impairment uses the packet's
//! own random draws, so it never shifts the draws of another packet, and two impairments of one
//! link do not change each other's choices.
//!
//! An impairment is a fault that adds delay, loss, duplication, corruption or a bandwidth limit to
//! some links. `hits` counts, for each fault, the packets that it has affected.

use super::nic::transfer_end;
use crate::draw::rng::Draws;
use crate::fault::{ArmedId, Impairment, Links};
use crate::net::{
    Arrivals, BURST_LOSS, COPY_DELAY, COPY_LATENCY, CORRUPT, CORRUPT_BIT, DUPLICATE, LATENCY, LOSS,
    Link, Net, REORDER, REORDER_DELAY, STREAM_LOSS, TAIL, TAIL_LENGTH,
};
use crate::node::MachineId;
use crate::time::{Instant, Span};

const MILLION: u32 = 1_000_000;

/// Maximum number of lost transmissions of a connection's message. The next one always arrives.
pub(super) const MAX_ATTEMPTS: u64 = 8;

/// An injected impairment with its links and end time.
#[derive(Clone, Debug)]
pub(crate) struct ActiveImpairment {
    /// Invariant: pairs are sorted.
    pub(crate) links: Links,
    pub(crate) spec: Impairment,
    pub(crate) until: Instant,
    pub(crate) id: ArmedId,
}

impl ActiveImpairment {
    fn applies_to(&self, link: &Link, at: Instant) -> bool {
        let (from, to) = (link.from, link.to);
        self.until > at
            && match &self.links {
                Links::Pairs(pairs) => pairs.binary_search(&(from, to)).is_ok(),
                other => other.covers(from, to),
            }
    }

    /// Returns the added latency of a packet, excluding reordering.
    fn delay(&self, draws: Draws, number: u64) -> Span {
        let spec = &self.spec;
        let tail = draws.ppm(number, TAIL, spec.tail_ppm);
        let tail_delay = if tail { spec.tail.draw(draws, number, TAIL_LENGTH) } else { Span::ZERO };
        spec.extra_latency + tail_delay
    }

    /// Whether the burst that contains packet `number` is lost at this attempt.
    fn loses_burst(&self, draws: Draws, number: u64, attempt: u64) -> bool {
        let burst = u64::from(self.spec.loss_burst);
        burst > 1 && draws.ppm(number / burst, BURST_LOSS + attempt, self.spec.loss_ppm)
    }

    /// Returns the probability of an independent loss; zero if losses come in bursts.
    fn loss_ppm(&self) -> u32 {
        if self.spec.loss_burst > 1 { 0 } else { self.spec.loss_ppm }
    }
}

/// Roulette-wheel selection: one draw is tested against consecutive probability ranges, so that the
/// probabilities add up and at most one range is hit.
struct Roulette {
    drawn: u32,
    end: u32,
}

impl Roulette {
    fn new(draws: Draws, number: u64, aspect: u64) -> Self {
        Roulette { drawn: draws.below(number, aspect, u64::from(MILLION)) as u32, end: 0 }
    }

    fn hits(&mut self, ppm: u32) -> bool {
        let start = self.end;
        self.end = start.saturating_add(ppm);
        (start..self.end).contains(&self.drawn)
    }
}

impl Net {
    /// Adds an impairment and removes expired ones.
    pub(crate) fn add_impairment(&mut self, now: Instant, impairment: ActiveImpairment) {
        self.impairments.retain(|s| s.until > now);
        self.queue_ends.retain(|_, free| *free > now);
        self.impaired_until = self.impaired_until.max(impairment.until);
        self.impairments.push(impairment);
    }

    /// Applies the active impairments to `arrivals` of the link's last datagram. Returns the index
    /// of a bit that flips undetected, if any.
    #[cold]
    pub(crate) fn impair_datagram(
        &mut self,
        link: u32,
        departs: Instant,
        arrivals: &mut Arrivals,
        hits: &mut [u64],
    ) -> Option<u64> {
        let (spec, link) = (&self.spec, &self.links[link as usize]);
        let (draws, number) = (link.draws, link.sent - 1);
        let wheel = |aspect| Roulette::new(draws, number, aspect);
        let [mut loss, mut duplicate, mut flip] = [LOSS, DUPLICATE, CORRUPT].map(wheel);
        // Skip the ranges of the base model, which `arrivals` includes already.
        loss.hits(spec.loss_ppm);
        duplicate.hits(spec.duplicate_ppm);
        let mut flips = flip.hits(spec.corrupt_ppm);
        let (mut lost, mut copy_delay) = (false, Span::ZERO);
        for active in self.impairments.iter().filter(|s| s.applies_to(link, departs)) {
            let impairment = &active.spec;
            let mut hit = impairment.speed.is_some();
            let mut delay = active.delay(draws, number);
            copy_delay += impairment.extra_latency;
            if draws.ppm(number, REORDER, impairment.reorder_ppm) {
                delay += random_delay(draws, number, REORDER_DELAY, impairment.reorder_extra);
            }
            if duplicate.hits(impairment.duplicate_ppm) {
                let latency = spec.latency.draw(draws, number, COPY_LATENCY) + link.zone_latency;
                let copy =
                    latency + random_delay(draws, number, COPY_DELAY, impairment.duplicate_delay);
                arrivals.copy.get_or_insert(copy + impairment.duplicate_after);
                hit = true;
            }
            if loss.hits(active.loss_ppm()) || active.loses_burst(draws, number, 0) {
                lost = true;
                hit |= arrivals.first.is_some();
            }
            if flip.hits(impairment.corrupt_ppm) {
                flips = true;
                hit |= arrivals.first.is_some();
            }
            arrivals.first = arrivals.first.map(|time| time + delay);
            hit |= !delay.is_zero();
            hits[active.id.0 as usize] += u64::from(hit);
        }
        arrivals.copy = arrivals.copy.map(|time| time + copy_delay);
        arrivals.first = arrivals.first.filter(|_| !lost);
        if !flips || arrivals.first.is_none() {
            return None;
        }
        if self.spec.checksums {
            self.corrupted.detected += 1;
            arrivals.first = None;
            return None;
        }
        Some(draws.word(number, CORRUPT_BIT))
    }

    /// Returns the latency of the link's last connection message under the active impairments,
    /// including retransmissions. Also returns the index of a bit that flips undetected, if any.
    #[cold]
    pub(crate) fn impair_segment(
        &mut self,
        link: u32,
        departs: Instant,
        hits: &mut [u64],
    ) -> (Span, Option<u64>) {
        let (spec, link) = (&self.spec, &self.links[link as usize]);
        let (draws, number) = (link.draws, link.sent - 1);
        let mut time = spec.latency.draw(draws, number, LATENCY) + link.zone_latency;
        for active in self.impairments.iter().filter(|s| s.applies_to(link, departs)) {
            let delay = active.delay(draws, number);
            time += delay;
            let hit = !delay.is_zero() || active.spec.speed.is_some();
            hits[active.id.0 as usize] += u64::from(hit);
        }
        // Retransmit, with a doubling timeout, until an attempt is neither lost nor rejected by the
        // checksum.
        let (mut sent_at, mut timeout, mut bit) = (departs, spec.retransmit, None);
        for attempt in 0..MAX_ATTEMPTS {
            let mut loss = Roulette::new(draws, number, STREAM_LOSS + attempt);
            let mut flip = Roulette::new(draws, number, CORRUPT + (attempt << 8));
            let mut retransmit = loss.hits(spec.loss_ppm);
            let mut flips = flip.hits(spec.corrupt_ppm);
            for active in self.impairments.iter().filter(|s| s.applies_to(link, sent_at)) {
                let lost =
                    loss.hits(active.loss_ppm()) || active.loses_burst(draws, number, attempt);
                let flipped = flip.hits(active.spec.corrupt_ppm);
                (retransmit, flips) = (retransmit | lost, flips | flipped);
                hits[active.id.0 as usize] += u64::from(lost | flipped);
            }
            if !retransmit && flips {
                self.corrupted.detected += u64::from(spec.checksums);
                retransmit = spec.checksums;
                bit = (!spec.checksums).then(|| draws.word(number, CORRUPT_BIT));
            }
            if !retransmit {
                break;
            }
            time += timeout;
            sent_at += timeout;
            timeout = timeout + timeout;
        }
        (time, bit)
    }

    /// Returns the fixed latency that the active impairments add to a link.
    pub(super) fn extra_latency(&self, link: &Link, departs: Instant) -> Span {
        let active = self.impairments.iter().filter(|s| s.applies_to(link, departs));
        active.fold(Span::ZERO, |sum, impairment| sum + impairment.spec.extra_latency)
    }

    /// Queues `bytes` on a link under its bandwidth limits, and returns the resulting delay.
    #[cold]
    pub(crate) fn queue_delay(&mut self, link: u32, departs: Instant, bytes: u64) -> Span {
        let free = self.queue_ends.get(&link).copied().unwrap_or_default();
        let (impairments, start) = (&self.impairments, departs.max(free));
        let (id, link) = (link, &self.links[link as usize]);
        // At any time the lowest limit applies, until the first of the limits ends.
        let end = transfer_end(start, bytes, |at| {
            let active = impairments.iter().filter(|s| s.applies_to(link, at));
            let limits = active.filter_map(|s| Some((s.spec.speed?, s.until)));
            limits.fold((None, Instant::FAR), |(speed, until): (Option<u64>, _), (limit, end)| {
                (Some(speed.map_or(limit, |s| s.min(limit))), until.min(end))
            })
        });
        if end > departs {
            self.queue_ends.insert(id, end);
        }
        end.since(departs)
    }

    /// Ends the impairments of `links`, which must be sorted. `machines` is the number of machines
    /// in the world. Returns true if there were any.
    pub(crate) fn clear_impairments(
        &mut self,
        now: Instant,
        links: &[(MachineId, MachineId)],
        machines: u16,
    ) -> bool {
        let mut has_cleared = false;
        for active in self.impairments.iter_mut().filter(|s| s.until > now) {
            let mut remaining = active.links.pairs(machines);
            let before = remaining.len();
            remaining.retain(|pair| links.binary_search(pair).is_err());
            if remaining.len() < before {
                active.links = Links::Pairs(remaining);
                has_cleared = true;
            }
        }
        // New packets do not queue behind those that are already delayed.
        let by_id = &self.links;
        self.queue_ends.retain(|id, _| {
            let link = &by_id[*id as usize];
            links.binary_search(&(link.from, link.to)).is_err()
        });
        self.impairments.retain(|s| s.until > now && s.links != Links::Pairs(alloc::vec![]));
        has_cleared
    }
}

fn random_delay(draws: Draws, number: u64, aspect: u64, max: Span) -> Span {
    Span(draws.below(number, aspect, max.0 + 1))
}

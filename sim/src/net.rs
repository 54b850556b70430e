//! The network model: latency, loss and cuts of links.
//!
//! A link is an ordered pair of machines. Links are created on first use, so the cost grows with
//! the links in use and not with the square of the machines. Datagrams and connections both travel
//! over links; `conn` holds the state of connections.
//!
//! A cut blocks a link until it heals. An impairment adds delay, loss, duplication or corruption
//! for a time. A fault counts a hit for each packet that it affects.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use crate::draw::rng::{Draws, Purpose, RngRoot};
use crate::fault::ArmedId;
use crate::node::MachineId;
use crate::sorted::SortedMap;
use crate::time::{Instant, Span};

pub(crate) mod conn;
pub(crate) mod impairment;
mod latency;
pub(crate) mod nic;
#[cfg(test)]
mod tests;

use impairment::{ActiveImpairment, MAX_ATTEMPTS};
pub use latency::Latency;

/// Parameters shared by all links of a world. Probabilities are in parts per million.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkSpec {
    /// One-way latency between two machines.
    pub latency: Latency,
    /// One-way latency within a machine.
    pub loopback: Span,
    /// Additional latency between machines in different zones.
    pub between_zones: Span,
    /// Probability that a datagram is lost, or that a message of a connection must be
    /// retransmitted.
    pub loss_ppm: u32,
    /// Probability that a datagram arrives twice.
    pub duplicate_ppm: u32,
    /// Whether the copy of a datagram arrives although its link was cut after it left, as if it had
    /// waited in a queue behind the cut.
    pub copies_pass_cuts: bool,
    /// Probability that a datagram is held back by up to `reorder_extra`.
    pub reorder_ppm: u32,
    /// The longest time a reordered datagram is held back.
    pub reorder_extra: Span,
    /// Probability that a bit of a packet flips.
    pub corrupt_ppm: u32,
    /// Whether flipped bits are detected, so that a datagram is dropped and a message of a
    /// connection is retransmitted. Otherwise the receiver gets the result of
    /// [`Message::corrupt`](crate::node::Message::corrupt).
    pub checksums: bool,
    /// Bytes of unacknowledged data that a connection accepts in each direction.
    pub send_buffer: u64,
    /// A connection's first retransmission timeout. It doubles with each loss of the same message,
    /// as in TCP (RFC 6298, 5.5).
    pub retransmit: Span,
    /// Whether data that a cut or a powered-off machine has held back waits for its next
    /// retransmission, as on Linux. Otherwise it is sent the moment that the path is back.
    pub backs_off: bool,
    /// Maximum time for which data may stay unacknowledged before a connection times out.
    pub ack_timeout: Span,
    /// Time after which an end without unacknowledged data times out if its keep-alive probes get
    /// no reply. This is how a process that only reads detects a dead connection. `None` disables
    /// probes.
    pub keepalive: Option<Span>,
}

impl Default for NetworkSpec {
    /// A healthy data centre: 100 to 300 us of latency, no loss, a 15 s timeout, no keep-alives.
    fn default() -> Self {
        NetworkSpec {
            latency: Latency::Uniform { min: Span::micros(100), max: Span::micros(300) },
            loopback: Span::micros(5),
            between_zones: Span::ZERO,
            loss_ppm: 0,
            duplicate_ppm: 0,
            copies_pass_cuts: false,
            reorder_ppm: 0,
            reorder_extra: Span::millis(1),
            corrupt_ppm: 0,
            checksums: true,
            send_buffer: 256 << 10,
            retransmit: Span::millis(200),
            backs_off: false,
            ack_timeout: Span::secs(15),
            keepalive: None,
        }
    }
}

impl NetworkSpec {
    /// The default, with latencies drawn uniformly from `min` to `max`.
    ///
    /// # Panics
    /// If `min` exceeds `max`.
    pub fn uniform(min: Span, max: Span) -> Self {
        assert!(min <= max, "the latency range must be valid");
        NetworkSpec { latency: Latency::Uniform { min, max }, ..NetworkSpec::default() }
    }
}

// Keys that keep the random choices for one packet independent of each other.
const LATENCY: u64 = 0;
const LOSS: u64 = 1;
const DUPLICATE: u64 = 2;
const REORDER: u64 = 3;
const REORDER_DELAY: u64 = 4;
const COPY_LATENCY: u64 = 5;
const STREAM_LOSS: u64 = 8; // plus the attempt number
const TAIL: u64 = 16;
const TAIL_LENGTH: u64 = 17;
const CORRUPT: u64 = 18; // plus 256 times the attempt number
const CORRUPT_BIT: u64 = 19;
const COPY_DELAY: u64 = 20;
const BURST_LOSS: u64 = 24; // plus the attempt number

/// Link id for packets within one machine.
pub(crate) const LOOPBACK: u32 = u32::MAX;

/// An ordered pair of machines.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) from: MachineId,
    pub(crate) to: MachineId,
    /// Number of active cuts.
    pub(crate) cuts: u16,
    /// Number of times that all cuts were healed early. A scheduled heal from an earlier epoch is
    /// ignored.
    pub(crate) heal_epoch: u16,
    /// Time at which the last cut healed. A packet that departed earlier is lost.
    pub(crate) healed_at: Instant,
    draws: Draws,
    /// Packets sent so far: the number of the next draw.
    sent: u64,
    /// Additional latency if the machines are in different zones.
    zone_latency: Span,
}

/// Numbers of packets with a flipped bit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CorruptionStats {
    /// Packets that a checksum or the receiver's decoder rejected: dropped datagrams and
    /// retransmitted messages of connections.
    pub detected: u64,
    /// Packets that were delivered to a process undetected.
    pub delivered: u64,
}

/// Latencies of a datagram and of its duplicate. `None` means lost, or not duplicated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Arrivals {
    pub(crate) first: Option<Span>,
    pub(crate) copy: Option<Span>,
}

/// All links of a world, with their active cuts and impairments.
#[derive(Clone, Debug)]
pub(crate) struct Net {
    pub(crate) spec: NetworkSpec,
    /// The zone of each machine.
    pub(crate) zones: Vec<u16>,
    pub(crate) links: Vec<Link>,
    /// By link: the faults that have cut it since it last worked. Each blocked packet is a hit for
    /// all of them.
    cut_by: BTreeMap<u32, Vec<ArmedId>>,
    /// Open-addressing hash table of (machine pair, index into `links`). Never iterated.
    index: Vec<(u32, u32)>,
    /// Number of active cuts over all links. With `healed_at`, lets most packets skip the check of
    /// their link.
    cuts: u32,
    /// Latest time at which any link healed.
    healed_at: Instant,
    /// Latest time until which a connection has backed off.
    pub(crate) last_retransmission: Instant,
    impairments: Vec<ActiveImpairment>,
    /// Time at which the queue of a link drains, for links with a current or recent bandwidth
    /// limit.
    queue_ends: SortedMap<u32, Instant>,
    /// Packets that depart at or after this time are neither impaired nor corrupted, and take the
    /// fast path.
    pub(crate) impaired_until: Instant,
    pub(crate) corrupted: CorruptionStats,
}

/// An empty entry of the index. No link leads from a machine to itself, so the key is unused.
const EMPTY: (u32, u32) = (u32::MAX, u32::MAX);

const fn link_key(from: MachineId, to: MachineId) -> u32 {
    ((from.0 as u32) << 16) | to.0 as u32
}

const fn hash(pair: u32) -> usize {
    ((pair as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize
}

impl Net {
    pub(crate) fn new(spec: NetworkSpec) -> Self {
        assert!(spec.latency.is_valid(), "the latency range must be valid");
        assert!(!spec.retransmit.is_zero(), "retransmission takes time");
        let impaired_until = if spec.corrupt_ppm > 0 { Instant::FAR } else { Instant::ZERO };
        Net {
            spec,
            zones: Vec::new(),
            links: Vec::new(),
            cut_by: BTreeMap::new(),
            index: vec![EMPTY; 16],
            cuts: 0,
            healed_at: Instant::ZERO,
            last_retransmission: Instant::ZERO,
            impairments: Vec::new(),
            queue_ends: SortedMap::new(),
            impaired_until,
            corrupted: CorruptionStats::default(),
        }
    }

    pub(crate) fn speed_up(&mut self, factor: u64) {
        let spec = &mut self.spec;
        // A loss costs a retransmission timeout, which does not scale, so reduce the loss rate
        // instead.
        spec.loss_ppm = (u64::from(spec.loss_ppm) / factor) as u32;
        let (Latency::Uniform { min, max }
        | Latency::Exponential { min, max, .. }
        | Latency::Pareto { min, max, .. }) = &mut spec.latency;
        let shared = [min, max, &mut spec.loopback, &mut spec.between_zones];
        for delay in self.links.iter_mut().map(|link| &mut link.zone_latency).chain(shared) {
            delay.0 = delay.0.div_ceil(factor);
        }
    }

    /// Derives a new random stream for every link.
    pub(crate) fn reseed(&mut self, rng: &RngRoot) {
        for link in &mut self.links {
            link.draws = rng.draws(Purpose::Link, u64::from(link_key(link.from, link.to)));
        }
    }

    /// Returns the link between two machines if it has been created.
    #[inline(always)]
    pub(crate) fn find_link(&self, from: MachineId, to: MachineId) -> Option<u32> {
        let (mask, key) = (self.index.len() - 1, link_key(from, to));
        let mut bucket = hash(key) & mask;
        loop {
            match self.index[bucket] {
                (found, id) if found == key => return Some(id),
                EMPTY => return None,
                _ => bucket = (bucket + 1) & mask,
            }
        }
    }

    /// Returns the additional latency between two machines: zero within a zone.
    pub(crate) fn zone_latency(&self, from: MachineId, to: MachineId) -> Span {
        let zone = |machine: MachineId| self.zones.get(usize::from(machine.0));
        if zone(from) == zone(to) { Span::ZERO } else { self.spec.between_zones }
    }

    /// Returns the minimum latency between two machines, which acknowledgements and resets take.
    #[inline]
    pub(crate) fn min_latency(&self, from: MachineId, to: MachineId) -> Span {
        let spec = &self.spec;
        let time = match from == to {
            true => spec.loopback,
            false => spec.latency.shortest() + self.zone_latency(from, to),
        };
        time.max(Span(1))
    }

    /// Returns the link between two machines, creating it if necessary.
    #[inline]
    pub(crate) fn link(&mut self, from: MachineId, to: MachineId, rng: &RngRoot) -> u32 {
        self.find_link(from, to).unwrap_or_else(|| self.make_link(from, to, rng))
    }

    #[cold]
    fn make_link(&mut self, from: MachineId, to: MachineId, rng: &RngRoot) -> u32 {
        assert!(from != to, "a machine needs no link to itself");
        let id = self.links.len() as u32;
        let zone_latency = self.zone_latency(from, to);
        self.links.push(Link {
            from,
            to,
            cuts: 0,
            healed_at: Instant::ZERO,
            heal_epoch: 0,
            draws: rng.draws(Purpose::Link, u64::from(link_key(from, to))),
            sent: 0,
            zone_latency,
        });
        // Double the index once it is two thirds full.
        if self.links.len() * 3 > self.index.len() * 2 {
            self.index = vec![EMPTY; self.index.len() * 2];
            for old in 0..=id {
                self.add_to_index(old);
            }
        } else {
            self.add_to_index(id);
        }
        id
    }

    fn add_to_index(&mut self, id: u32) {
        let link = &self.links[id as usize];
        let (mask, key) = (self.index.len() - 1, link_key(link.from, link.to));
        let mut bucket = hash(key) & mask;
        while self.index[bucket] != EMPTY {
            bucket = (bucket + 1) & mask;
        }
        self.index[bucket] = (key, id);
    }

    /// Adds a cut to a link.
    pub(crate) fn cut(&mut self, id: u32, fault: ArmedId) {
        self.links[id as usize].cuts += 1;
        self.cut_by.entry(id).or_default().push(fault);
        self.cuts += 1;
    }

    /// Removes one cut from a link. Returns true if it was the last.
    pub(crate) fn heal(&mut self, id: u32, now: Instant) -> bool {
        let link = &mut self.links[id as usize];
        assert!(link.cuts > 0, "only a cut link can heal");
        link.cuts -= 1;
        self.cuts -= 1;
        if link.cuts == 0 {
            link.healed_at = now;
            self.cut_by.remove(&id);
            self.healed_at = now;
        }
        link.cuts == 0
    }

    /// Heals all cuts of a link early. Returns true if there were any.
    pub(crate) fn heal_early(&mut self, id: u32, now: Instant) -> bool {
        let link = &mut self.links[id as usize];
        let cuts = link.cuts;
        if cuts > 0 {
            link.heal_epoch = link.heal_epoch.wrapping_add(1);
        }
        for _ in 0..cuts {
            self.heal(id, now);
        }
        cuts > 0
    }

    /// Whether no link has ever been cut, so that per-link checks can be skipped.
    #[inline(always)]
    pub(crate) fn was_never_cut(&self) -> bool {
        self.cuts == 0 && self.healed_at == Instant::ZERO
    }

    #[inline(always)]
    pub(crate) fn is_cut(&self, id: u32) -> bool {
        self.cuts > 0 && self.links[id as usize].cuts > 0
    }

    /// Counts a blocked packet as a hit for each fault that cuts the link.
    #[cold]
    pub(crate) fn count_blocked(&self, id: u32, hits: &mut [u64]) {
        for ArmedId(fault) in self.cut_by.get(&id).into_iter().flatten() {
            hits[*fault as usize] += 1;
        }
    }

    /// Whether the link was cut at any time between `departs` and now.
    #[inline(always)]
    pub(crate) fn was_cut_since(&self, id: u32, departs: Instant) -> bool {
        if self.cuts == 0 && self.healed_at <= departs {
            return false;
        }
        let link = &self.links[id as usize];
        link.cuts > 0 || link.healed_at > departs
    }

    /// Whether a packet that departs at this time may be impaired or corrupted.
    #[inline(always)]
    pub(crate) fn may_be_impaired(&self, departs: Instant) -> bool {
        departs < self.impaired_until
    }

    /// Whether a datagram that departs at this time arrives once, after its plain latency.
    #[inline(always)]
    pub(crate) fn is_healthy(&self, departs: Instant) -> bool {
        let NetworkSpec { loss_ppm, duplicate_ppm, reorder_ppm, .. } = self.spec;
        loss_ppm | duplicate_ppm | reorder_ppm | self.cuts == 0 && !self.may_be_impaired(departs)
    }

    /// Draws the plain latency of a link's next packet.
    #[inline(always)]
    pub(crate) fn sample_latency(&mut self, link: u32) -> Span {
        let link = &mut self.links[link as usize];
        link.sent += 1;
        self.spec.latency.draw(link.draws, link.sent - 1, LATENCY) + link.zone_latency
    }

    /// Draws the latency, loss and duplication of a link's next datagram, ignoring impairments.
    #[inline]
    pub(crate) fn sample_datagram(&mut self, link: u32) -> Arrivals {
        let mut first = self.sample_latency(link);
        let (spec, link) = (&self.spec, &self.links[link as usize]);
        let (draws, number) = (link.draws, link.sent - 1);
        if draws.ppm(number, REORDER, spec.reorder_ppm) {
            first += Span(draws.below(number, REORDER_DELAY, spec.reorder_extra.0 + 1));
        }
        let copy = draws
            .ppm(number, DUPLICATE, spec.duplicate_ppm)
            .then(|| spec.latency.draw(draws, number, COPY_LATENCY) + link.zone_latency);
        let lost = draws.ppm(number, LOSS, spec.loss_ppm);
        Arrivals { first: (!lost).then_some(first), copy }
    }

    /// Returns the latency of an additional copy of the link's last datagram.
    pub(crate) fn copy_latency(&self, link: u32, departs: Instant) -> Span {
        let link = &self.links[link as usize];
        let number = link.sent.saturating_sub(1);
        let latency = self.spec.latency.draw(link.draws, number, COPY_LATENCY);
        latency + link.zone_latency + self.extra_latency(link, departs)
    }

    /// Draws the latency of a connection's next message, including retransmissions and ignoring
    /// impairments.
    #[inline]
    pub(crate) fn sample_segment(&mut self, link: u32) -> Span {
        let time = self.sample_latency(link);
        if self.spec.loss_ppm == 0 { time } else { time + self.sample_losses(link) }
    }

    /// Draws the time that retransmissions add to the link's last message.
    fn sample_losses(&self, link: u32) -> Span {
        let link = &self.links[link as usize];
        let (number, mut time) = (link.sent - 1, Span::ZERO);
        let mut timeout = self.spec.retransmit;
        for attempt in 0..MAX_ATTEMPTS {
            if !link.draws.ppm(number, STREAM_LOSS + attempt, self.spec.loss_ppm) {
                break;
            }
            time += timeout;
            timeout = timeout + timeout;
        }
        time
    }
}

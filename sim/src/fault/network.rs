//! Targets and parameters of network faults.

use alloc::vec::Vec;

use crate::net::Latency;
use crate::node::{MachineId, NodeId};
use crate::sorted::ColdSort;
use crate::time::Span;
use crate::units::Names;

/// A set of links. A link is an ordered pair of distinct machines, so traffic within a machine is
/// never affected by a link fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Links {
    /// Every link of the world.
    All,
    /// All outgoing links of a machine.
    From(MachineId),
    /// All incoming links of a machine.
    To(MachineId),
    /// All links of a machine, in both directions.
    Of(MachineId),
    /// Explicit (sender, receiver) pairs; order and duplicates do not matter. The module
    /// [`partition`](super::partition) builds the common shapes.
    Pairs(Vec<(MachineId, MachineId)>),
}

impl Links {
    /// Returns the single directed link from one machine to another.
    pub fn one(from: MachineId, to: MachineId) -> Links {
        Links::Pairs(Vec::from([(from, to)]))
    }

    /// Whether the set contains the link from `from` to `to`.
    pub fn covers(&self, from: MachineId, to: MachineId) -> bool {
        from != to
            && match self {
                Links::All => true,
                Links::From(machine) => *machine == from,
                Links::To(machine) => *machine == to,
                Links::Of(machine) => *machine == from || *machine == to,
                Links::Pairs(pairs) => pairs.contains(&(from, to)),
            }
    }

    /// Whether the set contains an outgoing link of `machine`.
    pub fn has_outgoing(&self, machine: MachineId) -> bool {
        match self {
            Links::All | Links::To(_) => *self != Links::To(machine),
            Links::From(from) => *from == machine,
            Links::Of(_) => true,
            Links::Pairs(pairs) => pairs.iter().any(|(from, to)| *from == machine && from != to),
        }
    }

    /// Lists the links for a world with the given number of machines, sorted and without
    /// duplicates.
    pub fn pairs(&self, machines: u16) -> Vec<(MachineId, MachineId)> {
        let all = || (0..machines).map(MachineId);
        let mut pairs: Vec<_> = match self {
            Links::All => all().flat_map(|from| all().map(move |to| (from, to))).collect(),
            Links::From(from) => all().map(|to| (*from, to)).collect(),
            Links::To(to) => all().map(|from| (from, *to)).collect(),
            Links::Of(machine) => {
                all().flat_map(|other| [(*machine, other), (other, *machine)]).collect()
            }
            Links::Pairs(pairs) => pairs.clone(),
        };
        pairs.retain(|(from, to)| from != to);
        pairs.cold_sort();
        pairs.dedup();
        pairs
    }

    /// Returns the machines that the set names explicitly.
    pub(crate) fn named_machines(&self) -> Vec<MachineId> {
        match self {
            Links::All => Vec::new(),
            Links::From(machine) | Links::To(machine) | Links::Of(machine) => Vec::from([*machine]),
            Links::Pairs(pairs) => pairs.iter().flat_map(|(from, to)| [*from, *to]).collect(),
        }
    }
}

/// Degradation of links, in addition to the [`NetworkSpec`](crate::net::NetworkSpec) of the world.
/// The default has no effect.
///
/// A packet is a datagram, or a message of a connection with its retransmissions. Each transmission
/// is subject to the impairments that are active when it is sent. Overlapping impairments add up.
/// Probabilities are in parts per million.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Impairment {
    /// Latency added to every packet.
    pub extra_latency: Span,
    /// Probability that a packet is further delayed by a sample of `tail`.
    pub tail_ppm: u32,
    /// Distribution of the additional tail latency.
    pub tail: Latency,
    /// Probability that a datagram is lost, or that a message of a connection must be
    /// retransmitted.
    pub loss_ppm: u32,
    /// Number of consecutive packets that are lost together. Zero and one mean independent losses.
    pub loss_burst: u32,
    /// Probability that a datagram arrives twice, the copy with its own latency. Connections drop
    /// copies.
    pub duplicate_ppm: u32,
    /// Fixed delay of every copy.
    pub duplicate_after: Span,
    /// Maximum additional delay of a copy.
    pub duplicate_delay: Span,
    /// Probability that a datagram is held back, so that others overtake it. Connections keep their
    /// order.
    pub reorder_ppm: u32,
    /// Maximum time for which a datagram is held back.
    pub reorder_extra: Span,
    /// Probability that a bit of a packet flips. With checksums, a datagram is then dropped and a
    /// message of a connection is retransmitted. Without them (`NetworkSpec::checksums`), the
    /// receiver gets the result of [`Message::corrupt`](crate::node::Message::corrupt).
    pub corrupt_ppm: u32,
    /// Bandwidth of each link in bytes per second; `None` is unlimited. Zero clogs the link:
    /// packets queue in order until the impairment ends.
    pub speed: Option<u64>,
}

impl Default for Impairment {
    fn default() -> Self {
        Impairment {
            extra_latency: Span::ZERO,
            tail_ppm: 0,
            tail: Latency::Uniform { min: Span::ZERO, max: Span::ZERO },
            loss_ppm: 0,
            loss_burst: 1,
            duplicate_ppm: 0,
            duplicate_after: Span::ZERO,
            duplicate_delay: Span::ZERO,
            reorder_ppm: 0,
            reorder_extra: Span::ZERO,
            corrupt_ppm: 0,
            speed: None,
        }
    }
}

impl Impairment {
    /// Adds a fixed latency to every packet.
    pub fn slow(extra: Span) -> Impairment {
        Impairment { extra_latency: extra, ..Impairment::default() }
    }

    /// Holds all packets until the impairment ends, and then delivers them in order.
    pub fn clog() -> Impairment {
        Impairment { speed: Some(0), ..Impairment::default() }
    }

    /// Whether the impairment has no effect on any packet.
    pub fn is_noop(&self) -> bool {
        let probabilities = [
            self.tail_ppm,
            self.loss_ppm,
            self.duplicate_ppm,
            if self.reorder_extra.is_zero() { 0 } else { self.reorder_ppm },
            self.corrupt_ppm,
        ];
        self.extra_latency.is_zero() && probabilities == [0; 5] && self.speed.is_none()
    }
}

/// The processes on one side of a set of connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Party {
    /// All processes of a machine.
    Machine(MachineId),
    /// One process.
    Node(NodeId),
}

impl Party {
    /// Whether a process belongs to this party.
    pub fn contains(self, node: NodeId) -> bool {
        match self {
            Party::Machine(machine) => node.machine == machine,
            Party::Node(own) => node == own,
        }
    }
}

/// The way in which connections break while both processes stay alive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a way to break", plural = "ways to break")]
pub enum Break {
    /// Both ends see a reset after the link's minimum latency. Data in flight is lost.
    Reset,
    /// The first party sees a reset immediately and forgets the connection; the other party notices
    /// when it writes, as with a half-open TCP connection (RFC 9293, 3.5.1). Data that the first
    /// party had already sent still arrives.
    HalfOpen,
    /// Both directions drop everything without notice. An end with unacknowledged data times out;
    /// an idle end does so only if keep-alives are on.
    Silent,
}

//! Blocklist: keeps tasks away from workers that still send heartbeats but cannot reach another
//! process or their own disk.
//!
//! A worker reports each process that it cannot reach. The leader then probes that process itself,
//! because moving tasks does not help if the process is down. A block expires after a while, and
//! each further block of the same link lasts twice as long. A link without further reports is
//! forgotten.

use alloc::vec::Vec;

use stormglass_cluster::context::Cx;
use stormglass_sim::node::{ConnId, MachineId, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

/// Number of confirmed reports after which a link is blocked. The first report may be about a
/// process that has only just come back.
const CONFIRMATIONS: u32 = 3;
/// Duration of the first block of a link.
const FIRST_BLOCK: Span = Span::mins(1);

#[derive(Clone, Debug, Default)]
pub(crate) struct Blocklist {
    /// Reported links, keyed by the machines of the reporting worker and of the unreachable
    /// process.
    links: SortedMap<(MachineId, MachineId), ReportedLink>,
}

#[derive(Clone, Debug, Default)]
struct ReportedLink {
    /// Whether the link connects two workers, and so is not needed once either has no tasks.
    is_between_workers: bool,
    /// The leader's own connection attempt to the unreachable process.
    probe: Option<ConnId>,
    probed_at: Instant,
    confirmations: u32,
    block_time: Span,
    blocked_until: Option<Instant>,
}

impl Blocklist {
    /// Records that the worker `from` cannot reach `peer`, and starts a probe unless one is open.
    /// `is_worker` tells whether `peer` is a worker.
    pub(crate) fn on_report(&mut self, from: NodeId, peer: NodeId, is_worker: bool, cx: &mut Cx) {
        let link = self.links.entry((from.machine, peer.machine)).or_default();
        link.is_between_workers = is_worker && from.machine != peer.machine;
        link.probe.get_or_insert_with(|| cx.connect(peer));
    }

    pub(crate) fn probes(&self) -> impl Iterator<Item = ConnId> {
        self.links.values().filter_map(|link| link.probe)
    }

    /// Handles the success or failure of a probe. Ignores connections that are not probes.
    pub(crate) fn on_probe_ended(&mut self, conn: ConnId, has_opened: bool, now: Instant) {
        let Some(link) = self.links.values_mut().find(|link| link.probe == Some(conn)) else {
            return;
        };
        link.probe = None;
        link.probed_at = now;
        link.confirmations = if has_opened { link.confirmations + 1 } else { 0 };
        if link.confirmations >= CONFIRMATIONS {
            if link.blocked_until.is_none() {
                link.block_time = FIRST_BLOCK.max(link.block_time * 2);
            }
            link.blocked_until = Some(now + link.block_time);
        }
    }

    /// Lifts the blocks that have expired, and returns whether there were any.
    pub(crate) fn expire(&mut self, now: Instant) -> bool {
        let mut has_expired = false;
        for link in self.links.values_mut() {
            has_expired |= link.blocked_until.take_if(|until| *until <= now).is_some();
        }
        self.links.retain(|_, link| {
            link.probe.is_some() || now.since(link.probed_at) < FIRST_BLOCK + link.block_time * 2
        });
        has_expired
    }

    /// Whether no link is blocked.
    pub(crate) fn is_empty(&self) -> bool {
        self.links.values().all(|link| link.blocked_until.is_none())
    }

    /// Whether a worker is blocked because it cannot reach a service or its disk.
    pub(crate) fn is_cut_off(&self, worker: NodeId) -> bool {
        self.links.iter().any(|((from, _), link)| {
            *from == worker.machine && link.blocked_until.is_some() && !link.is_between_workers
        })
    }

    /// Returns the subset of `workers` that needs no blocked link, in the same order. At least one
    /// worker remains.
    pub(crate) fn allowed(&self, workers: &[NodeId]) -> Vec<NodeId> {
        let mut allowed = workers.to_vec();
        if !workers.iter().all(|worker| self.is_cut_off(*worker)) {
            allowed.retain(|worker| !self.is_cut_off(*worker));
        }
        // Drop the machine with the most blocked links until none is left between the remaining
        // machines.
        loop {
            let is_used = |machine| allowed.iter().any(|worker| worker.machine == machine);
            let mut blocked_links = SortedMap::<MachineId, u32>::new();
            for (&(from, to), link) in self.links.iter() {
                if link.blocked_until.is_some() && from != to && is_used(from) && is_used(to) {
                    *blocked_links.entry(from).or_default() += 1;
                    *blocked_links.entry(to).or_default() += 1;
                }
            }
            let Some((worst, _)) = blocked_links.into_iter().max_by_key(|(_, links)| *links) else {
                return allowed;
            };
            allowed.retain(|worker| worker.machine != worst);
        }
    }
}

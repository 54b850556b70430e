//! Detection of the processes and the disk that do not answer a worker.

use alloc::vec::Vec;

use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_sim::node::{DiskOp, DiskTicket, NodeId};
use stormglass_sim::sorted::{SortedMap, ascending};
use stormglass_sim::time::{Instant, Span};

use super::{MAIN, Worker};

/// Time between two reports of the same process.
const REPORT_INTERVAL: Span = Span::secs(2);
/// Time between two checks of the disk, and minimum time after which one has failed.
const DISK_CHECK_TIME: Span = Span::secs(20);

#[derive(Clone, Debug, Default)]
pub(super) struct Health {
    /// The processes that cannot be reached, each with the time of its next report.
    pub(super) unreachable: SortedMap<NodeId, Instant>,
    /// Number of timeouts by store. They outlive a generation.
    pub(super) store_timeouts: SortedMap<u16, u32>,
    pub(super) disk_check: Option<DiskTicket>,
    disk_checked_at: Instant,
}

impl Worker {
    /// Moves reads and writes from silent stores to others.
    pub(super) fn expire_store_requests(&mut self, cx: &mut Cx) {
        for index in 0..self.regions.len() {
            let stores = &mut self.regions[index].links.stores;
            if let Some((conn, store)) = stores.expire(&mut self.health.store_timeouts, cx) {
                cx.close(conn);
                self.on_closed(conn, store, cx);
            }
        }
    }

    pub(super) fn report_unreachable(&mut self, cx: &mut Cx) {
        let mut peers = Vec::from_iter(self.check_disk(cx).then(|| cx.me()));
        for links in self.regions.iter().map(|region| &region.links) {
            let open_stores = links.stores.links.iter().filter(|link| link.is_open).count();
            let lacks_stores = open_stores < self.cluster.store.needed(self.cluster.stores.len());
            let stores = links.stores.links.iter().filter(|_| lacks_stores);
            let clients = links.clients.open.iter().map(|(_, link)| link);
            // A lost connection to a worker is not tried again, so it says nothing about the link.
            let workers = links.peers.iter().filter(|link| link.conn.is_some());
            let needed = workers.chain(stores).chain(clients);
            peers.extend(needed.filter(|link| !link.is_open).map(|link| link.node));
        }
        self.health.unreachable.retain(|peer, _| peers.contains(peer));
        let Some(control) = &mut self.control else { return };
        for peer in ascending(peers) {
            let due = self.health.unreachable.entry(peer).or_insert(cx.now() + REPORT_INTERVAL);
            if *due <= cx.now() {
                *due = cx.now() + REPORT_INTERVAL;
                control.send(Message::Unreachable { peer }, cx);
            }
        }
    }

    /// Returns whether the disk hangs. Only the tasks of a storage engine wait for it.
    fn check_disk(&mut self, cx: &mut Cx) -> bool {
        let waited = cx.now().since(self.health.disk_checked_at);
        if self.cluster.storage_engine.is_none() || waited < DISK_CHECK_TIME {
            return false;
        }
        if self.health.disk_check.is_some() {
            // The check may wait behind a large snapshot.
            return waited >= self.cluster.checkpoint.timeout;
        }
        self.health.disk_check = Some(cx.disk(MAIN, DiskOp::List { prefix: "health".into() }));
        self.health.disk_checked_at = cx.now();
        false
    }
}

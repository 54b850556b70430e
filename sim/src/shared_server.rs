//! Models one server, such as a database, as several processes on a machine that share its threads,
//! locks and rows.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::sorted::{SortedMap, ascending};
use crate::time::Instant;

/// State shared by the processes (*parts*) of one server. A part is identified by its port.
#[derive(Clone, Debug, Default)]
pub struct SharedServer {
    /// Time until which each lane (simulated thread) is busy, over all parts.
    pub(crate) busy_until: SortedMap<u16, Instant>,
    /// The locks of each port, in ascending order.
    locks: SortedMap<u16, Vec<u64>>,
    /// The last committed version of each row, with the port of its writer. Survives crashes.
    pub rows: BTreeMap<u64, (u16, Vec<u8>)>,
    /// For each port, the number of its last write that `rows` includes.
    pub last_writes: SortedMap<u16, u32>,
    /// The transactions that are open in each partition of a log, by partition and port.
    pub open_transactions: SortedMap<(u64, u16), Vec<u32>>,
}

impl SharedServer {
    /// Replaces the locks that a part holds. Locks survive a crash, so that the other parts wait
    /// until this one has recovered its transactions.
    pub fn set_locks(&mut self, port: u16, locks: Vec<u64>) {
        self.locks.insert(port, ascending(locks));
    }

    /// Whether the part at `port` holds any lock.
    pub fn has_locks(&self, port: u16) -> bool {
        self.locks.get(&port).is_some_and(|locks| !locks.is_empty())
    }

    /// Whether a part other than the one at `port` holds this lock.
    pub fn is_locked_for(&self, port: u16, lock: u64) -> bool {
        self.locks
            .iter()
            .any(|(holder, locks)| *holder != port && locks.binary_search(&lock).is_ok())
    }
}

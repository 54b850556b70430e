//! The threads, locks and rows of a server whose parts are the processes of one machine.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::sorted::{SortedMap, ascending};
use crate::time::Instant;

#[derive(Clone, Debug, Default)]
pub struct SharedServer {
    /// End of the work of all parts, by lane.
    pub(crate) busy_until: SortedMap<u16, Instant>,
    /// The locks of each port, in ascending order.
    locks: SortedMap<u16, Vec<u64>>,
    /// The last committed version of each row, with the port of its writer. It outlasts crashes.
    pub rows: BTreeMap<u64, (u16, Vec<u8>)>,
    /// Number of the last write of each port that `rows` has.
    pub last_writes: SortedMap<u16, u32>,
    /// The transactions that are open in each partition of a log, by partition and port.
    pub open_transactions: SortedMap<(u64, u16), Vec<u32>>,
}

impl SharedServer {
    /// Replaces the locks of a part. They outlast a crash, so that the others wait until it has
    /// recovered its transactions.
    pub fn set_locks(&mut self, port: u16, locks: Vec<u64>) {
        self.locks.insert(port, ascending(locks));
    }

    pub fn has_locks(&self, port: u16) -> bool {
        self.locks.get(&port).is_some_and(|locks| !locks.is_empty())
    }

    /// Whether a part other than that at `port` holds a lock.
    pub fn is_locked_for(&self, port: u16, lock: u64) -> bool {
        self.locks
            .iter()
            .any(|(holder, locks)| *holder != port && locks.binary_search(&lock).is_ok())
    }
}

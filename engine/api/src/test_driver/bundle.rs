//! Mini-batch bundles in the test harness: a bolt buffers tuples per key, and the task flushes all
//! keys together, as in Flink's mini-batch mode.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt::Debug;

use super::{BoltHarness, Emitted};
use crate::state_table::Key;
use crate::value::{Value, fingerprint};

/// The rules by which a task flushes the buffers of all its keys.
pub trait BundlePolicy: Debug {
    /// Whether a bundle ends after the tuples with these keys.
    fn is_full(&self, keys: &[Vec<Value>]) -> bool;
    /// Returns the flush position of `key` in a bundle with `keys` distinct keys. Keys with equal
    /// ranks are flushed in arrival order.
    fn rank(&self, key: &[Value], keys: usize) -> usize;
}

#[derive(Debug)]
pub(super) struct Bundle {
    pub(super) policy: Box<dyn BundlePolicy>,
    /// The key of each buffered tuple.
    pub(super) keys: Vec<Key>,
}

impl Bundle {
    /// Counts a tuple. Returns whether the bundle is full.
    pub(super) fn add(&mut self, key: &Key) -> bool {
        self.keys.push(key.clone());
        self.policy.is_full(&self.keys)
    }

    /// Ends the bundle. Returns the tuples that the bolt's timers have emitted, in the order in
    /// which the policy flushes their keys.
    pub(super) fn finish(&mut self, bolt: &mut BoltHarness) -> Vec<Emitted> {
        // The distinct keys with their fingerprints, in arrival order.
        let mut keys = Vec::<(u64, Key)>::new();
        for key in self.keys.drain(..) {
            let hash = fingerprint(&key);
            if keys.iter().all(|(other, _)| *other != hash) {
                keys.push((hash, key));
            }
        }
        let rank = |hash: u64| {
            let arrival = keys.iter().position(|(other, _)| *other == hash)?;
            Some((self.policy.rank(&keys[arrival].1, keys.len()), arrival))
        };
        let ranks = core::mem::take(&mut bolt.output.timer_keys).into_iter().map(rank);
        let mut ranked = Vec::from_iter(ranks.zip(bolt.take_emitted()));
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, tuple)| tuple).collect()
    }
}

//! Stores the tuples that a sink has executed, and finds them by the ids in observations.

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use stormglass_api::ids::{Child, Root};
use stormglass_api::value::{Value, fingerprint};
use stormglass_reference::chunked_queue::ChunkedQueue;

/// Identifies an output: the fingerprint of its values, and the id of its tuple.
pub(super) type OutputId = (u64, Root, Child);

#[derive(Clone, Debug)]
pub(super) struct ExecutedOutputs<T> {
    /// In the order of execution, which is mostly that of publication. The two hash tables store
    /// indices into this queue.
    outputs: ChunkedQueue<(OutputId, T)>,
    /// The hash of each id and the index of its output. With the hash stored, the table can grow
    /// without reading the outputs.
    by_id: HashTable<(u32, u32)>,
    /// Index of the output that is likely to be published next.
    next: u64,
    /// The lowest id of each fingerprint, among the first `searched` outputs. Few runs need it.
    by_fingerprint: HashTable<u64>,
    searched: u64,
}

fn hash((print, root, child): OutputId) -> u32 {
    (print ^ fingerprint(&[Value::Int(root.0 as i64), Value::Int(child.0.into())])) as u32
}

/// Repeats a hash, because a table uses both its lowest and its highest bits.
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl<T> ExecutedOutputs<T> {
    pub(super) fn new() -> Self {
        let (outputs, by_id, by_fingerprint) = Default::default();
        ExecutedOutputs { outputs, by_id, by_fingerprint, next: 0, searched: 0 }
    }

    /// Adds an output, unless its id is known.
    pub(super) fn insert_with(&mut self, id: OutputId, output: impl FnOnce() -> T) {
        let hash = hash(id);
        let has_id = |(_, index): &(u32, u32)| self.outputs[u64::from(*index)].0 == id;
        let entry = self.by_id.entry(widened(hash), has_id, |(hash, _)| widened(*hash));
        if let Entry::Vacant(entry) = entry {
            entry.insert((hash, self.outputs.end() as u32));
            self.outputs.push((id, output()));
        }
    }

    /// Returns the output with this id. Tries the successor of the last hit before the hash table.
    pub(super) fn get(&mut self, id: OutputId) -> Option<&T> {
        let has_id = |index: u64| index < self.outputs.end() && self.outputs[index].0 == id;
        let index = match has_id(self.next) {
            true => self.next,
            false => {
                self.by_id.find(widened(hash(id)), |(_, index)| has_id((*index).into()))?.1.into()
            }
        };
        self.next = index + 1;
        Some(&self.outputs[index].1)
    }

    /// Returns the lowest id with this fingerprint of values.
    pub(super) fn find(&mut self, print: u64) -> Option<OutputId> {
        let Self { outputs, by_fingerprint, searched, .. } = self;
        let print_at = |index: &u64| outputs[*index].0.0;
        // Index the outputs that were added since the last call.
        for new in std::mem::replace(searched, outputs.end())..outputs.end() {
            let id = outputs[new].0;
            let entry = by_fingerprint.entry(id.0, |index| print_at(index) == id.0, print_at);
            let lowest = entry.or_insert(new).into_mut();
            if id < outputs[*lowest].0 {
                *lowest = new;
            }
        }
        by_fingerprint.find(print, |index| print_at(index) == print).map(|index| outputs[*index].0)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    proptest::proptest! {
        #[test]
        fn outputs_are_found_as_in_a_sorted_map(
            steps in proptest::collection::vec((0..3, 0..6_u64, 0..4_u64, 0..2_u32), 0..60),
        ) {
            let (mut outputs, mut map) = (ExecutedOutputs::new(), BTreeMap::<OutputId, _>::new());
            for (number, (action, print, root, child)) in steps.into_iter().enumerate() {
                let id = (print, Root(root), Child(child));
                if action == 0 {
                    assert_eq!(outputs.find(print), map.keys().copied().find(|id| id.0 == print));
                } else {
                    outputs.insert_with(id, || number);
                    map.entry(id).or_insert(number);
                }
                assert_eq!(outputs.get(id), map.get(&id));
            }
        }
    }
}

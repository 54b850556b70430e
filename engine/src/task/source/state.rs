//! Checkpointed state of a source, other than its positions.

use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode, Reader};
use stormglass_api::ids::{Partition, Root};
use stormglass_api::state_table::values::{decode_values, encode_values};
use stormglass_api::time::source_watermarks::SourceProgress;
use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_cluster::cluster::Recovery;
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

/// Spout state, event-time progress and batch ends. All are per partition, and move with their
/// partition on a rescale.
#[derive(Clone, Debug, Default)]
pub(crate) struct SourceState {
    /// Spout state of the partitions that have any.
    pub(crate) partitions: SortedMap<Partition, Value>,
    pub(crate) time: SourceProgress,
    /// For a transactional spout: the end of the batch after the checkpoint.
    pub(crate) batch_ends: Vec<Root>,
}

impl SourceState {
    /// Encodes the state for a checkpoint. Returns `None` if the component has no such state.
    pub(crate) fn encode(&self, component: &Component, recovery: &Recovery) -> Option<Payload> {
        let mut out = Vec::new();
        if recovery.repeats_batches() {
            self.batch_ends.put(&mut out);
        }
        if component.has_partition_state {
            let to_pair = |(partition, value): (&Partition, &Value)| {
                [Value::Int(partition.0.into()), value.clone()]
            };
            encode_values(&self.partitions.iter().flat_map(to_pair).collect::<Vec<_>>(), &mut out);
        }
        if component.timing.source.is_some() {
            self.time.put(&mut out);
        }
        (!out.is_empty()).then(|| Payload::new(out))
    }

    /// Decodes the state. Missing or malformed parts get their defaults.
    pub(crate) fn decode(
        component: &Component,
        recovery: &Recovery,
        data: Option<&Payload>,
    ) -> Self {
        let mut state = SourceState::default();
        let Some(mut bytes) = data.map(Payload::bytes) else { return state };
        if recovery.repeats_batches() {
            let mut reader = Reader(bytes);
            state.batch_ends = Vec::take(&mut reader).unwrap_or_default();
            bytes = reader.0;
        }
        if component.has_partition_state {
            let values = decode_values(&mut bytes).unwrap_or_default();
            let pairs = values.chunks(2).filter_map(|pair| match pair {
                [Value::Int(partition), value] => Some((Partition(*partition as u16), value)),
                _ => None,
            });
            state.partitions = pairs.map(|(partition, value)| (partition, value.clone())).collect();
        }
        if component.timing.source.is_some() {
            state.time = SourceProgress::decode(bytes).unwrap_or_default();
        }
        state
    }

    /// Adds the state of the partitions for which `reads` is true to `into`.
    pub(crate) fn merge_into(self, into: &mut SourceState, reads: impl Fn(Partition) -> bool) {
        let owned = self.partitions.iter().filter(|(partition, _)| reads(**partition));
        owned
            .for_each(|(partition, value)| drop(into.partitions.insert(*partition, value.clone())));
        into.batch_ends.extend(self.batch_ends.iter().filter(|end| reads(end.partition())));
        self.time.redistribute(&mut into.time, reads);
    }
}

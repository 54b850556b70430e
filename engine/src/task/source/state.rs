//! What a source keeps in a checkpoint beside its positions.

use alloc::vec::Vec;

use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use crate::api::topology::Component;
use crate::api::value::Value;
use crate::cluster::Recovery;
use crate::event_time::progress::SourceProgress;
use crate::model::codec::{Decode, Encode, Reader};
use crate::model::ids::{Partition, Root};
use crate::state::{decode_values, encode_values};

/// The spout's state of each partition, how far event time has come, and where the next batch ends.
/// All belong to partitions, and go with them to the task that reads them next.
#[derive(Clone, Debug, Default)]
pub(crate) struct SourceState {
    /// Of partitions that have one.
    pub(crate) partitions: SortedMap<Partition, Value>,
    pub(crate) time: SourceProgress,
    /// Of a transactional spout: where the batch after the checkpoint ends.
    pub(crate) ends: Vec<Root>,
}

impl SourceState {
    /// As it lies in a checkpoint; none if the component keeps nothing.
    pub(crate) fn encode(&self, component: &Component, recovery: &Recovery) -> Option<Payload> {
        let mut out = Vec::new();
        if recovery.repeats_batches() {
            self.ends.put(&mut out);
        }
        if component.remembers {
            let both = |(partition, value): (&Partition, &Value)| {
                [Value::Int(partition.0.into()), value.clone()]
            };
            encode_values(&self.partitions.iter().flat_map(both).collect::<Vec<_>>(), &mut out);
        }
        if component.timing.source.is_some() {
            self.time.put(&mut out);
        }
        (!out.is_empty()).then(|| Payload::new(out))
    }

    /// Reads it back; the default if there is nothing of the kind.
    pub(crate) fn decode(
        component: &Component,
        recovery: &Recovery,
        data: Option<&Payload>,
    ) -> Self {
        let mut state = SourceState::default();
        let Some(mut bytes) = data.map(Payload::bytes) else { return state };
        if recovery.repeats_batches() {
            let mut reader = Reader(bytes);
            state.ends = Vec::take(&mut reader).unwrap_or_default();
            bytes = reader.0;
        }
        if component.remembers {
            let values = decode_values(&mut bytes).unwrap_or_default();
            let both = values.chunks(2).filter_map(|both| match both {
                [Value::Int(partition), value] => Some((Partition(*partition as u16), value)),
                _ => None,
            });
            state.partitions = both.map(|(partition, value)| (partition, value.clone())).collect();
        }
        if component.timing.source.is_some() {
            state.time = SourceProgress::decode(bytes).unwrap_or_default();
        }
        state
    }

    /// Gives a new task's share what belongs to the partitions that it reads.
    pub(crate) fn share(self, into: &mut SourceState, reads: impl Fn(Partition) -> bool) {
        let mine = self.partitions.iter().filter(|(partition, _)| reads(**partition));
        mine.for_each(|(partition, value)| drop(into.partitions.insert(*partition, value.clone())));
        into.ends.extend(self.ends.iter().filter(|end| reads(end.partition())));
        self.time.share(&mut into.time, reads);
    }
}

//! Transaction markers (KIP-98) for partitions that have their own request logs.
//!
//! The coordinator logs its decision first, so that a successor can complete it. It then sends each
//! partition all its unfinished markers, until the answer is logged too. A commit is finished when
//! its records are readable, which may require an older transaction to end first.
//!
//! A *request log* is a replicated log of requests, identified here by its number.

use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_sim::sorted::SortedMap;

use crate::kafka::messages::TransactionalId;
use crate::kafka::model::record::Marker;

/// The coordinator's view of each transaction in each log that it has written to.
#[derive(Clone, Debug, Default, Encode, Decode)]
pub(crate) struct Participants(SortedMap<(TransactionalId, u16), MarkerState>);

#[derive(Clone, Copy, Debug, Encode, Decode)]
enum MarkerState {
    Undecided,
    /// Decided, but the partition has not confirmed the marker.
    Unwritten(Marker),
    /// Committed, but an older open transaction hides the records.
    Hidden,
    /// Committed, with this number of readable records.
    Readable(u32),
}

impl Participants {
    pub(super) fn add(&mut self, id: TransactionalId, log: u16) {
        self.0.insert((id, log), MarkerState::Undecided);
    }

    pub(super) fn decide(&mut self, id: TransactionalId, marker: Marker) {
        for (_, state) in self.0.iter_mut().filter(|((other, _), _)| *other == id) {
            *state = MarkerState::Unwritten(marker);
        }
    }

    pub(crate) fn unwritten(&self) -> impl Iterator<Item = (TransactionalId, u16)> {
        let unwritten =
            self.0.iter().filter(|(_, state)| matches!(state, MarkerState::Unwritten(_)));
        unwritten.map(|(key, _)| *key)
    }

    pub(crate) fn hidden(&self) -> impl Iterator<Item = (TransactionalId, u16)> {
        self.0.iter().filter(|(_, state)| matches!(state, MarkerState::Hidden)).map(|(key, _)| *key)
    }

    /// Returns the markers to send to `log`: those that it has not confirmed, and commits whose
    /// records are still hidden.
    pub(crate) fn unfinished(&self, log: u16) -> Vec<(TransactionalId, Marker)> {
        let of_log = self.0.iter().filter(|((_, other), _)| *other == log);
        let markers = of_log.filter_map(|(&(id, _), state)| match *state {
            MarkerState::Unwritten(marker) => Some((id, marker)),
            MarkerState::Hidden => Some((id, Marker::Commit)),
            MarkerState::Undecided | MarkerState::Readable(_) => None,
        });
        markers.collect()
    }

    /// Applies the answer of a partition, which may be late or repeated.
    pub(super) fn on_written(&mut self, log: u16, written: &[(TransactionalId, Option<u32>)]) {
        for &(id, records) in written {
            match self.0.get_mut(&(id, log)) {
                None | Some(MarkerState::Readable(_)) => {}
                Some(MarkerState::Unwritten(Marker::Abort)) => _ = self.0.remove(&(id, log)),
                Some(state) => *state = records.map_or(MarkerState::Hidden, MarkerState::Readable),
            }
        }
    }

    /// Returns the number of a transaction's readable records in each of its logs, where known.
    pub(super) fn readable(&self, id: TransactionalId) -> impl Iterator<Item = Option<u32>> {
        self.0.values_in((id, 0)..=(id, u16::MAX)).map(|state| match state {
            MarkerState::Readable(records) => Some(*records),
            _ => None,
        })
    }

    pub(super) fn remove(&mut self, id: TransactionalId) {
        self.0.retain(|(other, _), _| *other != id);
    }
}

/// The markers that a partition has written.
#[derive(Clone, Debug, Default, Encode, Decode)]
pub(super) struct WrittenMarkers {
    /// Offset of the coordinator's log at its newest request. Like Kafka's coordinator epoch, it
    /// fences older requests.
    pub(super) coordinator_offset: u64,
    /// Last transaction of each writer that has a marker. Its late records are refused (KIP-890).
    pub(super) ended: SortedMap<(TaskId, Generation), CheckpointId>,
    /// Number of readable records of each commit about which the coordinator still asks.
    pub(super) readable: SortedMap<TransactionalId, u32>,
}

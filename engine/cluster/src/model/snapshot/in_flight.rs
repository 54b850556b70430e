//! In-flight tuples that an unaligned barrier overtook (Flink's channel state).

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{Child, Root, TaskId};
use stormglass_api::tuple::Batch;
use stormglass_sim::hash::Mixer;

/// In-flight tuples of one channel. The receiver stores them if they had arrived, and the sender if
/// they were waiting for credit.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct InFlight {
    pub from: TaskId,
    pub to: TaskId,
    pub batch: Batch,
}

/// Order-sensitive fingerprint of a sequence of tuple ids.
#[derive(Clone, Copy, Default, Debug)]
pub struct TupleIdHasher {
    mixer: Mixer,
    tuples: u32,
}

impl TupleIdHasher {
    pub fn add(&mut self, root: Root, child: Child) {
        self.mixer.pair(root.0, child.0.into());
        self.tuples += 1;
    }
    pub fn tuples(&self) -> u32 {
        self.tuples
    }
    pub fn fingerprint(&self) -> u64 {
        self.mixer.finish64()
    }
}

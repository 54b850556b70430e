//! Trident's spout types, which differ in the records that a replayed batch contains.

use stormglass_api::ids::Txid;
use stormglass_sim::units::Names;

use crate::model::checkpoint::Barrier;

/// Records that a batch has when it is replayed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a kind of spout", plural = "kinds of spouts")]
pub enum SpoutKind {
    /// Exactly the same records.
    Transactional,
    /// The records available since the last committed batch.
    Opaque,
    /// A plain spout does not know which batch a record belonged to: it is replayed in a new batch.
    Plain,
}

impl SpoutKind {
    /// Returns the transaction id of the batch between a barrier and its base.
    pub fn txid(self, barrier: Barrier) -> Txid {
        match self {
            SpoutKind::Plain => Txid(barrier.checkpoint.0),
            SpoutKind::Transactional | SpoutKind::Opaque => {
                Txid(barrier.base.map_or(0, |base| base.0) + 1)
            }
        }
    }
}

//! Trident's kinds of spouts.

use stormglass_sim::units::Names;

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

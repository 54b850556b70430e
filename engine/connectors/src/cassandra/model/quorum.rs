//! Consistency levels. If writes and reads both use a quorum, a read sees every successful write.

use stormglass_sim::units::Names;

/// Consistency level: the number of replicas that must reply.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Names)]
#[names(what = "a consistency level", plural = "consistency levels")]
pub enum Consistency {
    /// One replica.
    One,
    /// A majority of the replicas.
    #[default]
    Quorum,
    /// All replicas.
    All,
    /// A majority of the replicas in the data centre of the node that receives the request.
    LocalQuorum,
}

impl Consistency {
    /// Returns the number of replies that this level requires out of `replicas`.
    pub const fn needed(self, replicas: usize) -> usize {
        match self {
            Consistency::One => 1,
            Consistency::Quorum | Consistency::LocalQuorum => replicas / 2 + 1,
            Consistency::All => replicas,
        }
    }
}

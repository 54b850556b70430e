//! Proofs that data is lost for good, which release the budget's guarantees.
//!
//! A proof names every copy with the fault that destroyed it, so that it can be checked against the
//! cluster.

use std::fmt;

use serde::{Serialize, Serializer};
use stormglass_engine::observation::fact::{Fact, IsFact};
use stormglass_sim::fault::DamageKind;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

/// The file in which a coordinator keeps what it has promised.
pub const COORDINATOR_LOG: &str = "coordinator/raft.log";
/// The file in which the receiver keeps what sinks handed over.
pub const RECEIVER_LOG: &str = "receiver/transactions.log";

/// What something is called: a component, a process, a file.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(transparent)]
pub struct Name(pub String);

impl IsFact for Name {
    const FORM: &'static str = "text";
    fn fact(&self) -> Fact {
        Fact::Text(self.0.clone())
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A copy that a fault destroyed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Destroyed {
    /// Whose it was.
    #[serde(skip)]
    pub node: NodeId,
    /// Its name: `store-2`.
    pub who: Name,
    /// Its file.
    pub file: Name,
    /// What happened to it.
    #[serde(serialize_with = "how")]
    pub how: DamageKind,
    /// When.
    #[serde(rename = "at_ns", serialize_with = "instant")]
    pub at: Instant,
    /// The number of the fault in the plan, counted from 1; none if it is not known which.
    pub fault: Option<usize>,
}

/// Something that cannot be had any more.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case", tag = "gone")]
pub enum Proof {
    /// The coordinators that are left are no quorum.
    Quorum {
        /// Number of voters.
        voters: usize,
        /// The logs that were destroyed.
        logs: Vec<Destroyed>,
    },
    /// No store has a sound copy of a file that a completed checkpoint needs.
    Checkpoint {
        /// Which.
        checkpoint: u32,
        /// The file.
        file: Name,
        /// The stores that had it.
        #[serde(skip)]
        holders: Vec<NodeId>,
        /// What became of their copies.
        copies: Vec<Destroyed>,
    },
    /// What sinks had handed over to the receiver and nobody had read was nowhere else.
    Outputs {
        /// The receiver's log.
        log: Destroyed,
    },
    /// A transaction expired before it was committed, though the scenario assumes that none does.
    Assumption {
        /// How long it waited for its commit.
        #[serde(rename = "outage_ns", serialize_with = "span")]
        outage: Span,
        /// The transaction timeout.
        #[serde(rename = "timeout_ns", serialize_with = "span")]
        timeout: Span,
    },
}

/// The number of voters that decide.
pub const fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

fn how<S: Serializer>(how: &DamageKind, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(match how {
        DamageKind::Rotted => "rotted",
        DamageKind::Overwritten => "overwritten",
        DamageKind::NeverWritten => "never-written",
        DamageKind::NeverSynced => "never-synced",
        DamageKind::Wiped => "wiped",
    })
}
fn instant<S: Serializer>(at: &Instant, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_u64(at.nanos())
}
fn span<S: Serializer>(span: &Span, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_u64(span.as_nanos())
}

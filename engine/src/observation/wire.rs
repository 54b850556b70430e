//! Observations of messages between workers that are written as bytes.

use stormglass_derive::Facts;
use stormglass_sim::node::NodeId;

use crate::model::codec::Encode;
use crate::wire::settings::WireFault;

/// One thing that a worker tells of such a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
pub enum WireEvent {
    /// A worker encrypted a message to another one.
    #[text = "encrypted message {count} of life {nonce_life}"]
    Sealed {
        /// The life in the nonce.
        nonce_life: u32,
        /// The number of the message in the nonce.
        count: u64,
    },
    /// A worker refused a message of another one, and closed the connection.
    #[text = "refused a message of {worker}: {fault}"]
    FrameRefused {
        /// Who sent it.
        #[name = "worker"]
        peer: NodeId,
        /// What was wrong with it.
        fault: WireFault,
    },
}

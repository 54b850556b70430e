//! Observations of serialized messages between workers: encryption and rejected frames.

use stormglass_api::codec::Encode;
use stormglass_derive::Facts;
use stormglass_sim::node::NodeId;

use crate::cluster::wire::WireFault;

/// An event that a worker reports about a serialized message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
pub enum WireEvent {
    /// A worker encrypted a message for another worker.
    #[text = "encrypted message {count} of incarnation {nonce_incarnation}"]
    Sealed {
        /// The sender's incarnation, as used in the nonce.
        nonce_incarnation: u32,
        /// The number of the message in the nonce.
        count: u64,
    },
    /// A worker refused a message from another worker, and closed the connection.
    #[text = "refused a message from {worker}: {fault}"]
    FrameRefused {
        /// The sender.
        #[name = "worker"]
        peer: NodeId,
        /// The defect of the message.
        fault: WireFault,
    },
}

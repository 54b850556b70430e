//! Datagrams between Kafka's brokers and their controller, which is the leading coordinator.

use alloc::vec::Vec;

use stormglass_api::codec::Encode;
use stormglass_api::ids::Partition;
use stormglass_sim::time::Span;

use super::service::MessageBody;
use crate::model::command::LeaderAndIsr;

/// A broker's heartbeat, which renews its session (KIP-631).
#[derive(Debug, Encode)]
pub struct BrokerHeartbeat {
    /// Index of the service to which the broker belongs.
    pub service: u16,
    /// Index of the broker in its service.
    pub broker: u16,
    /// Number of the broker's process, which increases with each restart.
    pub incarnation: u32,
    /// Time without heartbeats after which the controller fences a broker of the service.
    pub session_timeout: Span,
    /// Each partition of the service, the leader epoch that the broker knows, and whether it must
    /// give up leading in that epoch because it has restarted.
    pub partitions: Vec<(Partition, Option<u32>, bool)>,
}

impl MessageBody for BrokerHeartbeat {
    fn size(&self) -> u64 {
        16 + 8 * self.partitions.len() as u64
    }
}

/// The controller's report of new leader epochs, to the incarnation of a broker that has a session.
#[derive(Debug, Encode)]
pub struct NewEpochs(pub u32, pub Vec<(Partition, LeaderAndIsr)>);

impl MessageBody for NewEpochs {}

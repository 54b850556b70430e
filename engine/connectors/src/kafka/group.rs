//! Consumer groups in the simulated cluster: the tasks of a spout subscribe as members of one
//! group.
//!
//! The `reader` in each task sends polls and heartbeats to the group coordinator, whose `members`
//! apply them to the model. Records are fetched by offset, and offsets are read and committed as
//! without a group, except that the model must accept each commit.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use stormglass_api::codec::Encode;
use stormglass_api::ids::Partition;
use stormglass_cluster::message::service::MessageBody;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;

use super::model::assignors::Assignor;
use super::model::membership::GroupProtocol;

pub(super) mod checker;
pub(super) mod members;
pub(super) mod reader;

/// Settings of the members of a consumer group. The default times are shorter than Kafka's,
/// because simulations last seconds.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ConsumerGroupSettings {
    /// Time without a fetch after which a task leaves the group: `max.poll.interval.ms`.
    #[setting(default = Span::secs(30), draw = "'8s'")]
    pub max_poll_interval: Span,
    /// Time without a heartbeat after which the coordinator removes a task: `session.timeout.ms`.
    #[setting(default = Span::secs(6), draw = "'2s'")]
    pub session_timeout: Span,
    /// Time between two heartbeats: `heartbeat.interval.ms`.
    #[setting(default = Span::millis(250), draw = "'100ms'|'500ms'", range = Span::millis(1)..)]
    pub heartbeat_interval: Span,
    /// Rebalance protocol. "classic": all members join again after each change. "consumer": only
    /// members whose partitions move notice it (KIP-848).
    #[setting(default = GroupProtocol::Classic, structural)]
    pub protocol: GroupProtocol,
    /// Assignor of the classic protocol: "range", "round-robin", "sticky" or "cooperative-sticky".
    /// If absent, "range".
    #[setting(default, when = "!protocol=consumer")]
    pub assignor: Option<Assignor>,
}

impl ConsumerGroupSettings {
    /// Validates the settings.
    ///
    /// # Errors
    /// If keys contradict each other.
    pub fn check(&self) -> Result<(), String> {
        let heartbeat = self.heartbeat_interval;
        let timeouts = [
            ("session-timeout", self.session_timeout),
            ("max-poll-interval", self.max_poll_interval),
        ];
        if let Some((key, timeout)) =
            timeouts.into_iter().find(|(_, timeout)| *timeout <= heartbeat)
        {
            return Err(format!(
                "group.{key} is {timeout}, so an idle member would leave between two heartbeats: \
                 set it above group.heartbeat-interval ({heartbeat})"
            ));
        }
        match (self.protocol, self.assignor) {
            (GroupProtocol::Consumer, Some(assignor)) => Err(format!(
                "group.assignor is \"{assignor}\", but with the protocol \"consumer\" the broker \
                 assigns the partitions: remove one of the two keys"
            )),
            _ => Ok(()),
        }
    }
}

#[derive(Clone, Debug, Encode)]
pub(crate) enum GroupRequest {
    /// Extends the session. Has no reply.
    Heartbeat,
    /// Joins the group or continues a rebalance. The offsets are committed if the poll revokes
    /// partitions, as in a `ConsumerRebalanceListener`.
    Poll(Vec<(Partition, u64)>),
}

impl MessageBody for GroupRequest {}

/// The coordinator's reply to a poll, or to a commit that it refuses.
#[derive(Clone, Debug, Encode)]
pub(crate) enum GroupReply {
    /// Changes of the assignment. The member first gives partitions up, and then gets new ones.
    Polled {
        lost: Vec<Partition>,
        revoked: Vec<Partition>,
        assigned: Vec<Partition>,
    },
    CommitRefused,
}

impl MessageBody for GroupReply {}

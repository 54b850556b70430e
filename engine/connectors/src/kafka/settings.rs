//! Settings of a Kafka service, and the times that follow from them.

use alloc::format;
use alloc::string::String;

use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Text, UnitError, find_name, serde_as_text};

use super::group::ConsumerGroupSettings;

/// Time after which a request to a leader that cannot commit fails (Kafka's `request.timeout.ms`).
pub(super) const REQUEST_TIMEOUT: Span = Span::secs(30);

/// The replicas for which a sink waits before it takes a record as written (Kafka's `acks`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Acks {
    /// All in-sync replicas.
    #[default]
    All,
    /// Only the leader.
    Leader,
    /// None: it is enough that the record is sent.
    Nobody,
}

impl Text for Acks {
    const WHAT: &'static str = "a value of `acks`";
    const EXAMPLE: &'static str = "all";
    const PATTERN: &'static str = "^(all|1|0)$";
    const NAMES: &'static [&'static str] = &["all", "1", "0"];

    fn parse(text: &str) -> Result<Self, UnitError> {
        let index = find_name(text, Self::NAMES, Self::WHAT, "values")?;
        Ok([Acks::All, Acks::Leader, Acks::Nobody][index])
    }

    fn print(&self) -> String {
        Self::NAMES[*self as usize].into()
    }

    fn from_number(number: u64) -> Option<Self> {
        Self::parse(&format!("{number}")).ok()
    }
}
serde_as_text!(Acks);

/// Kafka brokers, each of which has a replica of every partition. Transactions time out after
/// sink.transaction-timeout.
#[settings]
#[derive(Clone, Copy, Debug)]
pub struct KafkaSettings {
    /// Number of partitions of each sink's topic. If absent, one for each task of the sink. Tasks
    /// that share a partition delay each other's records until their transactions end.
    #[setting(default, range = 1..=1_000)]
    pub partitions: Option<u16>,
    /// Whether a new leader drops the records that a sink resends (Kafka's `enable.idempotence`).
    /// Only plain sinks can run without it, and then write duplicates.
    #[setting(default = true)]
    pub idempotence: bool,
    /// Replicas for which a sink waits: "all" in-sync replicas, "1" (the leader) or "0". Only plain
    /// sinks can do without "all". They then lack idempotence, and lose unreplicated records.
    #[setting(default, draw = "'1'|'0'", when = "nodes=2|3,guarantee=at-most-once")]
    pub acks: Acks,
    /// Number of in-sync replicas below which a partition commits nothing: `min.insync.replicas`.
    #[setting(default = 1, range = 1.., draw = "2", when = "nodes=2|3")]
    pub min_insync_replicas: u16,
    /// Time without a broker's heartbeats after which the controller gives its partitions to other
    /// brokers: `broker.session.timeout.ms`.
    #[setting(default = Span::secs(9), range = Span::secs(2).., draw = "'3s'", when = "nodes=2|3")]
    pub broker_session_timeout: Span,
    /// Time for which a follower may lag: `replica.lag.time.max.ms`. Its leader removes it from the
    /// in-sync set after 1 to 1.5 times as long.
    #[setting(default = Span::secs(30), range = Span::secs(2).., draw = "'4s'", when = "nodes=2|3")]
    pub replica_lag_time: Span,
    /// Makes the tasks of each spout, or with changelogs all threads, members of a consumer group.
    /// If absent, each task has fixed partitions, as in Flink.
    #[setting(default)]
    pub group: Option<ConsumerGroupSettings>,
}

impl KafkaSettings {
    /// Name of the kind in scenarios.
    pub const KIND: &str = "kafka";

    /// Returns the maximum time from a broker's last heartbeat until its successor takes requests.
    pub fn failover_time(&self) -> Span {
        self.broker_session_timeout + self.lease()
    }

    /// Returns the maximum time for which the permanent failure of one broker or link holds up
    /// clients.
    pub fn longest_outage(&self) -> Span {
        self.failover_time() + REQUEST_TIMEOUT.max(self.replica_lag_time.scale(3, 2))
    }

    /// Returns the time after its predecessor's last message in which a new leader takes no
    /// requests. Kafka has no such wait: it keeps the reports of two leaders in order for the
    /// checkers, and has passed already if the predecessor is down.
    pub(super) fn lease(&self) -> Span {
        self.broker_session_timeout.min(Span::secs(3))
    }

    /// Whether a partition drops the records that a sink resends.
    pub(super) fn is_idempotent(&self) -> bool {
        self.idempotence && self.acks == Acks::All
    }
}

//! The state that all requests share, and conversions between their fields and the model.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ApiKey, TopicName};
use kafka_protocol::protocol::StrBytes;
use smol_str::SmolStr;
use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_connectors::kafka::model::broker::Topics;
use stormglass_connectors::kafka::model::error::{TopicError, TopicResult};
use stormglass_connectors::kafka::model::membership::GroupMember;
use stormglass_connectors::kafka::model::record::{ProducerIdentity, TopicPartition};
use stormglass_connectors::kafka::model::settings::TopicSettings;
use uuid::Uuid;

use crate::clients::{Client, Lease};
use crate::cluster::{Cluster, Replica};
use crate::events::{BrokerEvent, Position};

/// A client process, one of its client ids, and a partition.
type ClientPartition = (Client, SmolStr, TopicPartition);

/// Added to the number of a topic, because Kafka reserves the lowest ids.
const FIRST_TOPIC_ID: u128 = 1 << 64;

/// The requests that a coordinator writes to its log before it answers.
pub(crate) const COORDINATOR_WRITES: [ApiKey; 5] = [
    ApiKey::OffsetCommit,
    ApiKey::TxnOffsetCommit,
    ApiKey::AddPartitionsToTxn,
    ApiKey::AddOffsetsToTxn,
    ApiKey::EndTxn,
];
/// The leader epoch of a request that states none.
pub(crate) const ANY_EPOCH: i32 = -1;

/// The client's side of a connection.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    pub client: Client,
    /// The port on loopback at which this client reaches each broker.
    pub ports: Vec<u16>,
}

#[derive(Debug, Default)]
pub(crate) struct BrokerState {
    pub(crate) topics: Topics,
    pub(crate) cluster: Cluster,
    /// The client that has last joined as a member, or initialized a transactional id.
    pub(crate) holders: BTreeMap<Lease, Client>,
    /// The protocol type of each group.
    pub(crate) protocol_types: BTreeMap<SmolStr, SmolStr>,
    /// The kinds of coordinator for which a client has asked.
    pub(crate) coordinator_kinds: BTreeSet<i8>,
    /// By partition, producer id and epoch: the lowest sequence number that was sent outside of a
    /// transaction which has the partition.
    pub(crate) unverified: BTreeMap<(TopicPartition, u64, i16), i32>,
    /// The client whose next batch is rejected.
    pub(crate) rejected_client: Option<Client>,
    /// `num.partitions`.
    pub(crate) default_partitions: u32,
    /// The settings of a new topic.
    pub(crate) default_settings: TopicSettings,
    /// Partitions for which a client found no committed offset and has not fetched since, each with
    /// its end offset once the client has requested that.
    pub(crate) resets: BTreeMap<ClientPartition, Option<u64>>,
    /// The topics for which a group has asked for its offsets.
    pub(crate) group_topics: BTreeSet<SmolStr>,
    /// The partitions for whose offsets a client has asked.
    pub(crate) listed: BTreeSet<TopicPartition>,
    /// Groups and ids of members that must join again with their id (KIP-394).
    pub(crate) reserved_ids: BTreeSet<(SmolStr, SmolStr)>,
    /// Fingerprints of the records from producers without idempotence.
    pub(crate) plain_records: BTreeSet<u64>,
    /// The batches as their producers have sent them, by partition and first offset.
    pub(crate) sent_batches: BTreeMap<(TopicPartition, u64), SentBatch>,
}

#[derive(Debug)]
pub(crate) struct SentBatch {
    pub(crate) bytes: Bytes,
    /// Whether its producer does not wait for the followers.
    pub(crate) is_leader_only: bool,
}

/// A request while it is served.
pub(crate) struct Call<'a> {
    pub(crate) state: &'a mut BrokerState,
    pub(crate) key: ApiKey,
    pub(crate) version: i16,
    pub(crate) client_id: &'a str,
    pub(crate) peer: &'a Peer,
    /// The broker that serves it.
    pub(crate) broker: usize,
    /// Milliseconds since 1970.
    pub(crate) now: i64,
    pub(crate) events: Vec<BrokerEvent>,
}

impl BrokerState {
    /// Returns the id of a topic (KIP-516), or zero if it does not exist.
    pub(crate) fn id_of(&self, topic: &SmolStr) -> Uuid {
        let id = self.topics.topic(topic).map_or(0, |topic| FIRST_TOPIC_ID + u128::from(topic.id));
        Uuid::from_u128(id)
    }

    pub(crate) fn name_of(&self, id: Uuid) -> Option<SmolStr> {
        self.topics.topic_names().find(|topic| self.id_of(topic) == id).cloned()
    }
}

impl Call<'_> {
    /// Checks that this broker can serve a group or a transactional id.
    pub(crate) fn check_coordinator(&self, key: &str) -> TopicResult {
        let is_write = COORDINATOR_WRITES.contains(&self.key) || self.key == ApiKey::InitProducerId;
        self.state.cluster.check_coordinator(self.broker, key, is_write, self.now)
    }

    /// Checks that this broker takes itself for the leader of a partition, in the epoch that the
    /// client knows (KIP-320). Returns its replica.
    pub(crate) fn check_leader(
        &self,
        partition: &TopicPartition,
        epoch: i32,
    ) -> TopicResult<Replica> {
        let replica = self.state.cluster.replica(self.broker, partition)?;
        match u32::try_from(epoch) {
            Ok(epoch) if epoch < replica.known.epoch => Err(TopicError::FencedLeaderEpoch),
            Ok(epoch) if epoch > replica.known.epoch => Err(TopicError::UnknownLeaderEpoch),
            _ if usize::from(replica.known.leader) == self.broker => Ok(replica),
            _ => Err(TopicError::NotLeaderOrFollower),
        }
    }

    pub(crate) fn with_client(&self, partition: &TopicPartition) -> ClientPartition {
        (self.peer.client, self.client_id.into(), partition.clone())
    }

    /// Returns the error code of a result, or 0. An error is also recorded as an event.
    pub(crate) fn code<T>(&mut self, result: &TopicResult<T>) -> i16 {
        result.as_ref().err().map_or(0, |error| self.refuse(response_error(*error)))
    }

    /// Records that this request was refused, unless that is the last event, and returns the code.
    pub(crate) fn refuse(&mut self, error: ResponseError) -> i16 {
        let request = format!("{:?}", self.key);
        let event = BrokerEvent::Refused { request, error: format!("{error:?}") };
        if self.events.last() != Some(&event) {
            self.events.push(event);
        }
        error.code()
    }
}

pub(crate) fn response_error(error: TopicError) -> ResponseError {
    use ResponseError as Wire;
    match error {
        TopicError::ConcurrentTransactions => Wire::ConcurrentTransactions,
        TopicError::CoordinatorLoadInProgress => Wire::CoordinatorLoadInProgress,
        TopicError::CoordinatorNotAvailable => Wire::CoordinatorNotAvailable,
        TopicError::FencedInstanceId => Wire::FencedInstanceId,
        TopicError::FencedLeaderEpoch => Wire::FencedLeaderEpoch,
        TopicError::FencedMemberEpoch => Wire::FencedMemberEpoch,
        TopicError::IllegalGeneration => Wire::IllegalGeneration,
        TopicError::InconsistentGroupProtocol => Wire::InconsistentGroupProtocol,
        TopicError::InvalidConfiguration => Wire::InvalidConfig,
        TopicError::InvalidPartitions => Wire::InvalidPartitions,
        TopicError::InvalidPidMapping => Wire::InvalidProducerIdMapping,
        TopicError::InvalidProducerEpoch => Wire::InvalidProducerEpoch,
        TopicError::InvalidRecord => Wire::InvalidRecord,
        TopicError::InvalidTimestamp => Wire::InvalidTimestamp,
        TopicError::InvalidTopic => Wire::InvalidTopicException,
        TopicError::InvalidTxnState => Wire::InvalidTxnState,
        TopicError::NotCoordinator => Wire::NotCoordinator,
        TopicError::NotEnoughReplicas => Wire::NotEnoughReplicas,
        TopicError::NotEnoughReplicasAfterAppend => Wire::NotEnoughReplicasAfterAppend,
        TopicError::NotLeaderOrFollower => Wire::NotLeaderOrFollower,
        TopicError::OffsetOutOfRange => Wire::OffsetOutOfRange,
        TopicError::OffsetMetadataTooLarge => Wire::OffsetMetadataTooLarge,
        TopicError::OperationNotAttempted => Wire::OperationNotAttempted,
        TopicError::OutOfOrderSequence => Wire::OutOfOrderSequenceNumber,
        TopicError::PolicyViolation => Wire::PolicyViolation,
        TopicError::ProducerFenced => Wire::ProducerFenced,
        TopicError::RebalanceInProgress => Wire::RebalanceInProgress,
        TopicError::RecordTooLarge => Wire::MessageTooLarge,
        TopicError::StaleMemberEpoch => Wire::StaleMemberEpoch,
        TopicError::Timeout => Wire::RequestTimedOut,
        TopicError::TopicExists => Wire::TopicAlreadyExists,
        TopicError::UnknownLeaderEpoch => Wire::UnknownLeaderEpoch,
        TopicError::UnknownMemberId => Wire::UnknownMemberId,
        TopicError::UnknownTopicOrPartition => Wire::UnknownTopicOrPartition,
        TopicError::UnreleasedInstanceId => Wire::UnreleasedInstanceId,
        TopicError::UnstableOffsetCommit => Wire::UnstableOffsetCommit,
        // The other errors arise only in the model's own clients.
        _ => Wire::UnknownServerError,
    }
}

pub(crate) fn name(text: &str) -> SmolStr {
    text.into()
}

pub(crate) fn text(name: &str) -> StrBytes {
    StrBytes::from_string(name.to_string())
}

pub(crate) fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}

/// Converts a wire partition number. A negative number maps to a partition that no topic has.
pub(crate) fn partition(topic: &str, number: i32) -> TopicPartition {
    TopicPartition { topic: topic.into(), partition: number.cast_unsigned() }
}

pub(crate) fn position(partition: &TopicPartition, offset: u64) -> Position {
    Position { topic: partition.topic.to_string(), partition: partition.partition, offset }
}

pub(crate) fn isolation(level: i8) -> Isolation {
    if level == 1 { Isolation::ReadCommitted } else { Isolation::ReadUncommitted }
}

pub(crate) fn producer(id: i64, epoch: i16) -> ProducerIdentity {
    ProducerIdentity { id: id.cast_unsigned(), epoch }
}

pub(crate) fn member(
    group: &str,
    id: &str,
    instance: Option<&StrBytes>,
    generation: i32,
) -> GroupMember {
    // Only a client without a generation counts as a non-member. librdkafka clears its member id
    // before its generation.
    let id = if id.is_empty() && generation >= 0 { "unknown" } else { id };
    let (instance, generation) = (instance.map(|id| name(id)), generation.cast_unsigned());
    GroupMember { group: group.into(), id: id.into(), instance, generation }
}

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

use crate::events::{BrokerEvent, Position};

/// The port and the id of a client, and a partition.
type ClientPartition = (u16, SmolStr, TopicPartition);

#[derive(Debug, Default)]
pub(crate) struct BrokerState {
    pub(crate) topics: Topics,
    /// `num.partitions`.
    pub(crate) default_partitions: u32,
    /// The settings of a new topic.
    pub(crate) default_settings: TopicSettings,
    /// Partitions for which a client found no committed offset and has not fetched since, each with
    /// its end offset once the client has requested that.
    pub(crate) resets: BTreeMap<ClientPartition, Option<u64>>,
    /// The topics for which a group has asked for its offsets.
    pub(crate) group_topics: BTreeSet<SmolStr>,
    /// Groups and ids of members that must join again with their id (KIP-394).
    pub(crate) reserved_ids: BTreeSet<(SmolStr, SmolStr)>,
    /// Fingerprints of the records from producers without idempotence.
    pub(crate) plain_records: BTreeSet<u64>,
    /// The batches as their producers have sent them, by partition and first offset.
    pub(crate) sent_batches: BTreeMap<(TopicPartition, u64), Bytes>,
}

/// A request while it is served.
pub(crate) struct Call<'a> {
    pub(crate) state: &'a mut BrokerState,
    pub(crate) key: ApiKey,
    pub(crate) version: i16,
    pub(crate) client_id: &'a str,
    /// The port at which this client reaches the broker.
    pub(crate) port: u16,
    /// Milliseconds since 1970.
    pub(crate) now: i64,
    pub(crate) events: Vec<BrokerEvent>,
}

impl Call<'_> {
    pub(crate) fn with_client(&self, partition: &TopicPartition) -> ClientPartition {
        (self.port, self.client_id.into(), partition.clone())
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

fn response_error(error: TopicError) -> ResponseError {
    use ResponseError as Wire;
    match error {
        TopicError::FencedInstanceId => Wire::FencedInstanceId,
        TopicError::IllegalGeneration => Wire::IllegalGeneration,
        TopicError::InconsistentGroupProtocol => Wire::InconsistentGroupProtocol,
        TopicError::InvalidPartitions => Wire::InvalidPartitions,
        TopicError::InvalidPidMapping => Wire::InvalidProducerIdMapping,
        TopicError::InvalidProducerEpoch => Wire::InvalidProducerEpoch,
        TopicError::InvalidRecord => Wire::InvalidRecord,
        TopicError::InvalidTimestamp => Wire::InvalidTimestamp,
        TopicError::InvalidTxnState => Wire::InvalidTxnState,
        TopicError::OffsetOutOfRange => Wire::OffsetOutOfRange,
        TopicError::OutOfOrderSequence => Wire::OutOfOrderSequenceNumber,
        TopicError::PolicyViolation => Wire::PolicyViolation,
        TopicError::ProducerFenced => Wire::ProducerFenced,
        TopicError::RebalanceInProgress => Wire::RebalanceInProgress,
        TopicError::RecordTooLarge => Wire::MessageTooLarge,
        TopicError::TopicExists => Wire::TopicAlreadyExists,
        TopicError::UnknownMemberId => Wire::UnknownMemberId,
        TopicError::UnknownTopicOrPartition => Wire::UnknownTopicOrPartition,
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

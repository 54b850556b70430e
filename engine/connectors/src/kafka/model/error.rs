//! Errors of broker requests and client calls.

use alloc::format;
use alloc::string::String;

/// Error of a broker request or a client call. Variants are named after Kafka's exceptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicError {
    /// The group does not accept offsets from an outdated membership.
    CommitFailed,
    /// The last transaction of this transactional id is still ending.
    ConcurrentTransactions,
    /// The coordinator has just moved to this broker, and still reads its log.
    CoordinatorLoadInProgress,
    /// The coordinator does not exist yet, or cannot write its log.
    CoordinatorNotAvailable,
    /// A newer member of the group has the same instance id.
    FencedInstanceId,
    /// The client's leader epoch is older than the broker's.
    FencedLeaderEpoch,
    /// A member with the consumer protocol has an epoch that the coordinator does not accept.
    FencedMemberEpoch,
    /// The member's generation is outdated.
    IllegalGeneration,
    /// The call does not fit the state of the client.
    IllegalState,
    /// The member has no assignor that all others have, too.
    InconsistentGroupProtocol,
    /// The setting does not exist, or the value does not fit it.
    InvalidConfiguration,
    /// The number of partitions can only be increased.
    InvalidPartitions,
    /// The transactional id belongs to another producer id, or to none.
    InvalidPidMapping,
    /// The producer's epoch is outdated; the transaction can be aborted.
    InvalidProducerEpoch,
    /// A compacted topic accepts only records with a key.
    InvalidRecord,
    /// The timestamp is too far from the broker's clock.
    InvalidTimestamp,
    /// The name of a topic is too long, or has an illegal character.
    InvalidTopic,
    /// The transaction has already ended in another way.
    InvalidTxnState,
    /// Another record of the same batch was not valid.
    Kafka,
    /// There is neither a committed offset nor a reset policy.
    NoOffsetForPartition,
    /// Another broker coordinates this group or transactional id.
    NotCoordinator,
    /// Fewer replicas than `min.insync.replicas` are in sync.
    NotEnoughReplicas,
    /// The same, but the batch is in the leader's log, and may yet be committed.
    NotEnoughReplicasAfterAppend,
    /// Another broker leads this partition.
    NotLeaderOrFollower,
    /// The partition does not have this offset.
    OffsetOutOfRange,
    /// The text beside an offset is longer than `offset.metadata.max.bytes`.
    OffsetMetadataTooLarge,
    /// Another part of the same request has failed.
    OperationNotAttempted,
    /// The batch does not follow the producer's last one.
    OutOfOrderSequence,
    /// Records of a topic that is only compacted cannot be deleted.
    PolicyViolation,
    /// A newer producer has the transactional id, or the transaction timed out.
    ProducerFenced,
    /// The group is rebalancing, and the member must join it again.
    RebalanceInProgress,
    /// The record or its batch is larger than the maximum.
    RecordTooLarge,
    /// A member with the consumer protocol has committed with an earlier epoch.
    StaleMemberEpoch,
    /// There was no answer in time.
    Timeout,
    /// A topic with this name exists.
    TopicExists,
    /// No producer has used this transactional id.
    TransactionalIdNotFound,
    /// The client's leader epoch is newer than the broker's.
    UnknownLeaderEpoch,
    /// The group has no such member.
    UnknownMemberId,
    /// The topic or the partition does not exist.
    UnknownTopicOrPartition,
    /// A running member of the group has the same instance id.
    UnreleasedInstanceId,
    /// An open transaction holds an offset of the partition.
    UnstableOffsetCommit,
}

impl TopicError {
    /// The name of the Java exception.
    pub fn exception(self) -> String {
        format!("{self:?}Exception")
    }
}

/// Result of a broker request or a client call.
pub type TopicResult<T = ()> = Result<T, TopicError>;

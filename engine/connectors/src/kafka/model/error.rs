//! Errors of broker requests and client calls.

use core::fmt;

macro_rules! errors {
    ($($error:ident: $text:literal)*) => {
        /// Error of a broker request or a client call. Variants are named after Kafka's exceptions.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum TopicError {
            $(#[doc = $text] $error,)*
        }

        impl TopicError {
            /// The name of the Java exception.
            pub const fn exception(self) -> &'static str {
                match self {
                    $(TopicError::$error => concat!(stringify!($error), "Exception"),)*
                }
            }
        }

        impl fmt::Display for TopicError {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(TopicError::$error => $text,)* })
            }
        }
    };
}

errors! {
    CommitFailed: "the group does not accept offsets from an outdated membership"
    FencedInstanceId: "a newer member of the group has the same instance id"
    IllegalGeneration: "the member's generation is outdated"
    IllegalState: "the call does not fit the state of the client"
    InconsistentGroupProtocol: "the member has no assignor that all others have, too"
    InvalidConfiguration: "the setting does not exist, or the value does not fit it"
    InvalidPartitions: "the number of partitions can only be increased"
    InvalidPidMapping: "the transactional id belongs to another producer id, or to none"
    InvalidProducerEpoch: "the producer's epoch is outdated; the transaction can be aborted"
    InvalidRecord: "a compacted topic accepts only records with a key"
    InvalidTimestamp: "the timestamp is too far from the broker's clock"
    InvalidTxnState: "the transaction has already ended in another way"
    Kafka: "another record of the same batch was not valid"
    NoOffsetForPartition: "there is neither a committed offset nor a reset policy"
    OffsetOutOfRange: "the partition does not have this offset"
    OutOfOrderSequence: "the batch does not follow the producer's last one"
    PolicyViolation: "records of a topic that is only compacted cannot be deleted"
    ProducerFenced: "a newer producer has the transactional id, or the transaction timed out"
    RebalanceInProgress: "the group is rebalancing, and the member must join it again"
    RecordTooLarge: "the record or its batch is larger than the maximum"
    Timeout: "there was no answer in time"
    TopicExists: "a topic with this name exists"
    TransactionalIdNotFound: "no producer has used this transactional id"
    UnknownMemberId: "the group has no such member"
    UnknownTopicOrPartition: "the topic or the partition does not exist"
    UnreleasedInstanceId: "a running member of the group has the same instance id"
    UnstableOffsetCommit: "an open transaction holds an offset of the partition"
}

impl core::error::Error for TopicError {}

pub type TopicResult<T = ()> = Result<T, TopicError>;

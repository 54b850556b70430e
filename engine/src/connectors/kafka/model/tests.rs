use alloc::vec::Vec;

use smol_str::SmolStr;

use crate::connectors::kafka::model::broker::Topics;
use crate::connectors::kafka::model::error::TopicError;
use crate::connectors::kafka::model::log::{Isolation, ProducerBatch};
use crate::connectors::kafka::model::partitioner::partition_of;
use crate::connectors::kafka::model::record::{
    Marker, ProducerIdentity, TopicPartition, TopicRecord,
};
use crate::connectors::kafka::model::settings::TopicSettings;

const NOW: i64 = 1_000_000_000;

fn partition() -> TopicPartition {
    TopicPartition { topic: "t".into(), partition: 0 }
}

fn topics(settings: &[(&str, &str)]) -> Topics {
    let mut topic_settings = TopicSettings::default();
    for (name, value) in settings {
        topic_settings.set(name, value).expect("the setting exists");
    }
    let mut topics = Topics::default();
    topics.create(&"t".into(), 1, topic_settings, NOW).expect("it is the first topic");
    topics
}

/// Builds a batch of one record. `sender` is the transactional id, identity and sequence number of
/// the producer.
fn batch(
    sender: Option<(&str, ProducerIdentity, i32)>,
    key: &str,
    value: Option<&str>,
) -> ProducerBatch {
    let record = TopicRecord::new(NOW, Some(key.as_bytes()), value.map(str::as_bytes));
    ProducerBatch {
        producer: sender.map(|(_, identity, sequence)| (identity, sequence)),
        transaction: sender.map(|(id, ..)| SmolStr::from(id)).filter(|id| !id.is_empty()),
        records: [record].into(),
    }
}

/// Returns the offsets that a consumer receives.
fn read(topics: &Topics, isolation: Isolation) -> Vec<u64> {
    let log = topics.log(&partition()).expect("the partition exists");
    let (mut all, mut from) = (Vec::new(), log.range(isolation).start);
    while from < log.range(isolation).end {
        let (records, next) = log.fetch(from, isolation, 1 << 20).expect("the offset exists");
        all.extend(records.iter().map(|stored| stored.offset));
        from = next;
    }
    all
}

#[test]
fn a_transaction_is_read_when_it_and_all_before_have_ended() {
    let mut topics = topics(&[]);
    let [a, b] = ["a", "b"].map(|id| topics.init_producer(Some(&id.into()), 60_000, NOW));
    topics.append(&partition(), &batch(Some(("a", a, 0)), "k", None), NOW).expect("offset 0");
    topics.append(&partition(), &batch(Some(("b", b, 0)), "k", None), NOW).expect("offset 1");
    topics.end_transaction(&"b".into(), b, Marker::Commit).expect("it is open");
    topics.write_markers(NOW);
    assert_eq!(read(&topics, Isolation::ReadCommitted), []);
    topics.end_transaction(&"a".into(), a, Marker::Abort).expect("it is open");
    assert_eq!(read(&topics, Isolation::ReadCommitted), [], "the marker is not written yet");
    topics.write_markers(NOW);
    assert_eq!(read(&topics, Isolation::ReadCommitted), [1]);
    assert_eq!(read(&topics, Isolation::ReadUncommitted), [0, 1], "markers took offsets 2 and 3");
}

#[test]
fn a_new_producer_ends_the_transaction_of_the_old_one() {
    let mut topics = topics(&[]);
    let id = SmolStr::from("sink");
    let old = topics.init_producer(Some(&id), 60_000, NOW);
    topics.append(&partition(), &batch(Some((&id, old, 0)), "k", None), NOW).expect("it is open");
    let new = topics.init_producer(Some(&id), 60_000, NOW);
    let late = topics.append(&partition(), &batch(Some((&id, old, 1)), "k", None), NOW);
    assert_eq!(late.map_err(|refusal| refusal.error), Err(TopicError::InvalidProducerEpoch));
    let commit = topics.end_transaction(&id, old, Marker::Commit);
    assert_eq!(commit, Err(TopicError::ProducerFenced));
    topics.append(&partition(), &batch(Some((&id, new, 0)), "k", None), NOW).expect("it is open");
    let next = topics.end_transaction(&id, new, Marker::Commit).expect("it is open");
    let again = topics.end_transaction(&id, new, Marker::Commit);
    assert_eq!(again, Ok(next), "the first answer may have been lost");
    topics.write_markers(NOW);
    assert_eq!(read(&topics, Isolation::ReadCommitted), [2]);
}

#[test]
fn a_batch_that_comes_again_is_stored_once() {
    let mut topics = topics(&[]);
    let producer = topics.init_producer(None, 0, NOW);
    let mut send = |sequence| {
        let sent =
            topics.append(&partition(), &batch(Some(("", producer, sequence)), "k", None), NOW);
        sent.map(|(offset, _)| offset).map_err(|refusal| refusal.error)
    };
    assert_eq!([send(0), send(1), send(0)], [Ok(0), Ok(1), Ok(0)]);
    assert_eq!(send(3), Err(TopicError::OutOfOrderSequence), "number 2 is missing");
}

#[test]
fn compaction_keeps_offsets_and_a_tombstone_for_one_more_time() {
    let mut topics = topics(&[
        ("cleanup.policy", "compact"),
        // Each batch gets a segment.
        ("segment.bytes", "1"),
        ("min.cleanable.dirty.ratio", "0"),
        ("delete.retention.ms", "0"),
    ]);
    let mut rounds = Vec::new();
    for (key, value) in [("a", Some("1")), ("a", None), ("b", Some("1")), ("c", Some("1"))] {
        topics.append(&partition(), &batch(None, key, value), NOW).expect("it has a key");
        topics.compact(NOW);
        rounds.push(read(&topics, Isolation::ReadCommitted));
    }
    assert_eq!(rounds[1..], [Vec::from([0, 1]), Vec::from([1, 2]), Vec::from([2, 3])]);
}

#[test]
fn retention_also_takes_records_of_an_open_transaction() {
    let mut topics = topics(&[("retention.ms", "1000")]);
    let producer = topics.init_producer(Some(&"x".into()), 60_000, NOW);
    topics
        .append(&partition(), &batch(Some(("x", producer, 0)), "k", None), NOW)
        .expect("offset 0");
    topics.apply_retention(NOW + 1001);
    let log = topics.log(&partition()).expect("the partition exists");
    assert_eq!(log.range(Isolation::ReadCommitted), 1..1);
}

/// Recorded from Kafka 4.4.0.
#[test]
fn keys_go_where_kafka_sends_them() {
    let partitions =
        ["a", "b", "c", "d", "e", "f", "g", "h", ""].map(|key| partition_of(key.as_bytes(), 4));
    assert_eq!(partitions, [0, 0, 2, 1, 2, 3, 3, 1, 1]);
    assert_eq!(["a", "b", "c"].map(|key| partition_of(key.as_bytes(), 5)), [4, 1, 4]);
}

use alloc::vec::Vec;

use smol_str::SmolStr;

use stormglass_cluster::cluster::topics_between_jobs::Isolation;

use crate::kafka::model::assignors::Assignor;
use crate::kafka::model::broker::Topics;
use crate::kafka::model::consumer::{AssignmentChange, ConsumerSettings, TopicConsumer};
use crate::kafka::model::error::TopicError;
use crate::kafka::model::log::{ProducedRecords, ProducerBatch};
use crate::kafka::model::membership::MemberSettings;
use crate::kafka::model::partitioner::partition_of;
use crate::kafka::model::record::{Marker, ProducerIdentity, TopicPartition, TopicRecord};
use crate::kafka::model::settings::TopicSettings;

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
        records: ProducedRecords::Owned([record].into()),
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
    topics.transactions.end(&"b".into(), b, Marker::Commit).expect("it is open");
    topics.write_markers(NOW);
    assert!(read(&topics, Isolation::ReadCommitted).is_empty());
    topics.transactions.end(&"a".into(), a, Marker::Abort).expect("it is open");
    assert!(read(&topics, Isolation::ReadCommitted).is_empty(), "the marker is not written yet");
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
    let commit = topics.transactions.end(&id, old, Marker::Commit);
    assert_eq!(commit, Err(TopicError::ProducerFenced));
    topics.append(&partition(), &batch(Some((&id, new, 0)), "k", None), NOW).expect("it is open");
    let next = topics.transactions.end(&id, new, Marker::Commit).expect("it is open");
    let again = topics.transactions.end(&id, new, Marker::Commit);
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

/// The second scenario of KIP-279: each of two brokers has led with records that the other lacks.
#[test]
fn a_follower_drops_the_records_that_its_leader_lacks() {
    let lead = |topics: &mut Topics, epoch, records| {
        topics.log_mut(&partition()).expect("the partition exists").0.begin_epoch(epoch);
        for _ in 0..records {
            topics.append(&partition(), &batch(None, "k", None), NOW).expect("it is valid");
        }
    };
    let mut first = topics(&[]);
    lead(&mut first, 0, 2);
    let mut second = first.clone();
    lead(&mut first, 0, 2);
    lead(&mut second, 1, 1);
    lead(&mut first, 2, 1);
    lead(&mut second, 3, 0);
    let leader = second.log(&partition()).expect("the partition exists");
    let (follower, settings) = first.log_mut(&partition()).expect("the partition exists");
    assert_eq!(follower.common_end(leader.epochs()), 2);
    follower.truncate(2, NOW);
    for batch in leader.batches_from(2).flatten() {
        follower.append_replica((**batch).clone(), settings, NOW);
    }
    assert_eq!(follower.common_end(leader.epochs()), 3);
    let found = [0, 1, 2, 3].map(|from| follower.batch_from(from).map(|batch| batch.base_offset));
    assert_eq!(found, [Some(0), Some(1), Some(2), None]);
    follower.set_high_watermark(2);
    assert_eq!(read(&first, Isolation::ReadUncommitted), [0, 1]);
}

fn member(name: &str, member: MemberSettings) -> TopicConsumer {
    let settings = ConsumerSettings { member, ..ConsumerSettings::default() };
    TopicConsumer::subscribe(settings, "g".into(), name.into(), Vec::from(["t".into()]), NOW)
}

/// Lets members poll until a rebalance is over, and returns the changes that the first one saw.
fn rebalance(
    topics: &mut Topics,
    members: &mut [TopicConsumer],
    now: i64,
) -> Vec<(AssignmentChange, Vec<u32>)> {
    for _ in 0..5 {
        members.iter_mut().for_each(|member| member.update(topics, now).expect("it is a member"));
    }
    let numbers =
        |all: Vec<TopicPartition>| all.iter().map(|assigned| assigned.partition).collect();
    members[0].changes.drain(..).map(|(change, all)| (change, numbers(all))).collect()
}

#[test]
fn a_cooperative_member_gives_up_only_the_partitions_that_move() {
    let mut topics = topics(&[]);
    topics.add_partitions(&"t".into(), 3, NOW).expect("it has one");
    let assignors = Vec::from([Assignor::CooperativeSticky]);
    let settings = MemberSettings { assignors, ..MemberSettings::default() };
    let mut members = ["a", "b"].map(|name| member(name, settings.clone()));
    rebalance(&mut topics, &mut members[..1], NOW);
    let changes = rebalance(&mut topics, &mut members, NOW);
    assert_eq!(changes, [(AssignmentChange::Revoked, Vec::from([2]))]);
    assert_eq!(members[1].assignment(), [TopicPartition { partition: 2, ..partition() }]);
}

#[test]
fn a_member_that_does_not_poll_loses_its_partitions_and_cannot_commit() {
    let mut topics = topics(&[]);
    let settings = MemberSettings { max_poll_interval: 1_000, ..MemberSettings::default() };
    let mut members = [member("a", settings), member("b", MemberSettings::default())];
    rebalance(&mut topics, &mut members, NOW);
    let later = NOW + 1_001;
    members[0].heartbeat(&mut topics, later);
    rebalance(&mut topics, &mut members[1..], later);
    assert_eq!(members[1].assignment(), [partition()]);
    assert_eq!(members[0].commit(&mut topics, later), Err(TopicError::CommitFailed));
    let changes = rebalance(&mut topics, &mut members, later);
    assert_eq!(changes[0], (AssignmentChange::Lost, Vec::from([0])));
}

#[test]
fn a_static_member_fences_the_one_with_its_instance_id() {
    let mut topics = topics(&[]);
    let settings = MemberSettings { instance: Some("i".into()), ..MemberSettings::default() };
    let mut members = ["a", "b"].map(|name| member(name, settings.clone()));
    members.chunks_mut(1).for_each(|member| drop(rebalance(&mut topics, member, NOW)));
    assert_eq!(members[1].assignment(), [partition()]);
    assert_eq!(members[0].update(&mut topics, NOW), Err(TopicError::FencedInstanceId));
}

/// Recorded from Kafka 4.4.0.
#[test]
fn keys_go_where_kafka_sends_them() {
    let partitions =
        ["a", "b", "c", "d", "e", "f", "g", "h", ""].map(|key| partition_of(key.as_bytes(), 4));
    assert_eq!(partitions, [0, 0, 2, 1, 2, 3, 3, 1, 1]);
    assert_eq!(["a", "b", "c"].map(|key| partition_of(key.as_bytes(), 5)), [4, 1, 4]);
}

#[test]
fn headers_count_towards_the_size_of_a_record() {
    let record = TopicRecord::new(NOW, Some("k".as_bytes()), Some("v".as_bytes()));
    assert_eq!(record.size(NOW, 0), 9);
    let with = |length: usize| record.clone().with_headers(&[("id".into(), [0_u8].repeat(length))]);
    assert_eq!(with(3).size(NOW, 0), 9 + (1 + 2) + (1 + 3));
    // From 64 on, the lengths of the value and of the record take two bytes.
    assert_eq!(with(64).size(NOW, 0), 10 + (1 + 2) + (2 + 64));
}

#[test]
#[should_panic(expected = "a segment is deleted after")]
fn a_broker_notices_that_retention_has_not_run() {
    let mut topics = topics(&[("retention.ms", "10")]);
    topics.append(&partition(), &batch(None, "a", Some("1")), NOW).unwrap();
    topics.assert_cleaned_up(NOW + 11);
}

#[test]
#[should_panic(expected = "exactly the last record")]
fn a_broker_notices_that_compaction_has_kept_too_much() {
    let mut topics = topics(&[]);
    for value in ["1", "2"] {
        topics.append(&partition(), &batch(None, "a", Some(value)), NOW).unwrap();
    }
    let log = topics.log(&partition()).unwrap();
    log.assert_compacts_to(log.segments(), core::slice::from_ref(log.active()), NOW);
}

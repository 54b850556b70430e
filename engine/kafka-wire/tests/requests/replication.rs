//! One partition on three brokers, with Kafka's default timeouts and `min.insync.replicas=2`.

use bytes::BytesMut;
use kafka_protocol::ResponseError::{self, *};
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use stormglass_connectors::kafka::KafkaSettings;
use stormglass_connectors::kafka::model::record::TopicPartition;
use stormglass_kafka_wire::broker::{Peer, WireBroker};
use stormglass_kafka_wire::cluster::{Cluster, Outage};
use stormglass_kafka_wire::events::BrokerEvent;
use stormglass_sim::time::Span;

use super::{answers, number, request, send, text};

const ALL: i16 = -1;
/// The leader of the partition, and the coordinator of the group `t`.
const LEADER: usize = 1;
const FOLLOWER: usize = (LEADER + 1) % 3;

/// The brokers, each with the connection of its own number.
struct Kafka {
    broker: WireBroker,
    now: i64,
    /// The error of each answer, and its time in whole seconds.
    answers: Vec<(Option<ResponseError>, i64)>,
    events: Vec<BrokerEvent>,
}

impl Kafka {
    fn new() -> Kafka {
        let settings = KafkaSettings { min_insync_replicas: 2, ..KafkaSettings::default() };
        let mut broker = WireBroker::new(Cluster::new(3, settings), 1, Default::default());
        broker.topics_mut().create(&"t".into(), 1, Default::default(), 0).unwrap();
        for index in 0..3 {
            broker.open(
                index as u64,
                Some(index),
                Peer { ports: vec![1, 2, 3], ..Peer::default() },
            );
        }
        let mut kafka = Kafka { broker, now: 0, answers: Vec::new(), events: Vec::new() };
        kafka.send(LEADER, &[]);
        kafka
    }

    /// Sends a request, whose answer must begin with the topic `t`, a partition and its error.
    fn send(&mut self, broker: usize, bytes: &[u8]) {
        let served = send(&mut self.broker, broker as u64, bytes, self.now);
        for (_, answer) in answers(&served) {
            let code = i16::from_be_bytes([answer[15], answer[16]]);
            self.answers.push((ResponseError::try_from_code(code), self.now / 1_000));
        }
        self.events.extend(served.into_iter().flat_map(|served| served.events));
    }

    fn wait(&mut self, seconds: i64) {
        for _ in 0..seconds * 4 {
            self.now += 250;
            self.send(LEADER, &[]);
        }
    }

    fn fail(&mut self, broker: usize, outage: Outage, seconds: u64) {
        self.broker.fail(broker, outage, Span::secs(seconds), self.now);
    }

    fn produce(&mut self, broker: usize, acks: i16, timeout_seconds: i32) {
        let record = Record {
            transactional: false,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: -1,
            producer_id: -1,
            producer_epoch: -1,
            timestamp_type: TimestampType::Creation,
            offset: 0,
            sequence: -1,
            timestamp: self.now,
            key: None,
            value: None,
            headers: Default::default(),
        };
        let options = RecordEncodeOptions { version: 2, compression: Compression::None };
        let mut batch = BytesMut::new();
        RecordBatchEncoder::encode(&mut batch, &[record], &options).unwrap();
        let head = [vec![255, 255], acks.to_be_bytes().into(), number(timeout_seconds * 1_000)];
        let body = [head.concat(), partition(), number(batch.len() as i32), batch.to_vec()];
        self.send(broker, &request(0, 3, &body.concat()));
    }

    fn commit_offset(&mut self, broker: usize) {
        let head = [text("t"), number(-1), text(""), vec![255; 8]];
        self.send(
            broker,
            &request(8, 2, &[head.concat(), partition(), vec![0; 8], text("")].concat()),
        );
    }

    /// Returns the number of records that consumers can read.
    fn readable(&self) -> usize {
        let partition = TopicPartition { topic: "t".into(), partition: 0 };
        self.broker.topics().log(&partition).unwrap().committed_batches().count()
    }

    fn lost(&self) -> usize {
        self.events.iter().filter(|event| matches!(event, BrokerEvent::Truncated { .. })).count()
    }
}

/// A list of the topic `t`, with a list of its partition.
fn partition() -> Vec<u8> {
    [number(1), text("t"), number(1), number(0)].concat()
}

#[test]
fn a_crashed_follower_holds_up_writes_and_commits_until_it_is_fenced() {
    let mut kafka = Kafka::new();
    kafka.fail(FOLLOWER, Outage::Crash, 20);
    kafka.commit_offset(LEADER);
    kafka.produce(LEADER, ALL, 30);
    kafka.wait(8);
    assert_eq!((kafka.readable(), kafka.broker.has_committed_all()), (0, false));
    kafka.wait(2);
    assert_eq!(kafka.answers, [(Some(CoordinatorNotAvailable), 5), (None, 9)]);
    assert_eq!((kafka.readable(), kafka.broker.has_committed_all()), (1, true));
}

#[test]
fn a_write_that_has_failed_after_its_append_is_committed_when_the_followers_return() {
    let mut kafka = Kafka::new();
    kafka.fail(LEADER, Outage::Cut, 60);
    for timeout in [30, 30, 30] {
        kafka.produce(LEADER, ALL, timeout);
    }
    kafka.wait(59);
    let errors =
        [(RequestTimedOut, 30), (NotEnoughReplicasAfterAppend, 45), (NotEnoughReplicas, 45)];
    assert_eq!(kafka.answers, errors.map(|(error, second)| (Some(error), second)));
    assert_eq!(kafka.readable(), 0);
    kafka.wait(2);
    assert_eq!(kafka.readable(), 2);
}

#[test]
fn an_isolated_leader_confirms_what_is_lost_if_it_is_replaced() {
    for (seconds, readable, lost, last_error) in
        [(8, 4, 0, None), (20, 1, 2, Some(NotLeaderOrFollower))]
    {
        let mut kafka = Kafka::new();
        kafka.produce(LEADER, 1, 30);
        kafka.fail(LEADER, Outage::Isolation, seconds);
        kafka.produce(LEADER, 1, 30);
        kafka.wait(10);
        kafka.produce(LEADER, 1, 30);
        kafka.produce(LEADER, ALL, 30);
        kafka.wait(11);
        let errors = Vec::from_iter(kafka.answers.iter().map(|(error, _)| *error));
        assert_eq!(errors, [None, None, None, last_error]);
        assert_eq!((kafka.readable(), kafka.lost()), (readable, lost));
    }
}

#[test]
fn a_replica_that_is_out_of_sync_is_not_elected() {
    let mut kafka = Kafka::new();
    kafka.fail(FOLLOWER, Outage::Cut, 100);
    kafka.wait(50);
    kafka.produce(LEADER, ALL, 30);
    kafka.fail(LEADER, Outage::Stop, 9);
    kafka.wait(10);
    kafka.produce(FOLLOWER, ALL, 30);
    kafka.produce((LEADER + 2) % 3, ALL, 30);
    assert_eq!(kafka.answers, [(None, 50), (Some(NotLeaderOrFollower), 60), (None, 60)]);
    assert_eq!(kafka.readable(), 2);
}

#[test]
fn a_coordinator_loads_after_it_has_moved() {
    let mut kafka = Kafka::new();
    kafka.commit_offset(FOLLOWER);
    kafka.fail(LEADER, Outage::Stop, 9);
    kafka.commit_offset(FOLLOWER);
    kafka.wait(1);
    kafka.commit_offset(FOLLOWER);
    assert_eq!(
        kafka.answers,
        [(Some(NotCoordinator), 0), (Some(CoordinatorLoadInProgress), 0), (None, 1)]
    );
    assert!(kafka.events.contains(&BrokerEvent::Replaced { broker: LEADER }));
}

//! A compacted topic, as a job reads it that starts when much of it is there already.
//!
//! The records lie in a broker's [`Topics`], whose cleaner runs while they are published. The first
//! value of a record is its key. A record whose other values are all null is a tombstone.

use stormglass_engine::api::component::Record;
use stormglass_engine::api::value::Value;
use stormglass_engine::connectors::kafka::model::broker::Topics;
use stormglass_engine::connectors::kafka::model::error::TopicResult;
use stormglass_engine::connectors::kafka::model::log::Isolation;
use stormglass_engine::connectors::kafka::model::producer::{OutgoingRecord, TopicProducer};
use stormglass_engine::connectors::kafka::model::record::TopicRecord;
use stormglass_engine::connectors::kafka::model::settings::{
    CleanupPolicy, ProducerSettings, TopicSettings,
};
use stormglass_engine::model::log::PartitionLog;
use stormglass_engine::planted::Switches;
use stormglass_sim::time::Instant;
use stormglass_topologies::topic;

use super::{FETCH, NAME, at, ms};

/// Milliseconds between two runs of the cleaner: Kafka's `log.cleaner.backoff.ms`, 15,000 by
/// default. Runs take seconds, not days.
const CLEANER: i64 = 1_000;
/// Milliseconds that tombstones stay: `delete.retention.ms`, a day by default.
const TOMBSTONES: i64 = 2_000;
/// Size of a segment in bytes: `segment.bytes`, 1 GiB by default.
const SEGMENT: u64 = 4 << 10;

/// The records of a partition for a reader that starts at this time at the beginning of the topic:
/// what the cleaner has left, and later records as they are published.
///
/// # Errors
/// If the broker refuses a record.
pub(crate) fn compacted(
    log: &PartitionLog,
    start: Instant,
    planted: Switches,
) -> TopicResult<Vec<Record>> {
    let (old, later) = log.records().split_at(log.end_at(start) as usize);
    let mut topics = Topics::default();
    topics.planted = planted;
    let settings = TopicSettings {
        cleanup: CleanupPolicy { compact: true, delete: false },
        segment_bytes: SEGMENT,
        delete_retention: TOMBSTONES,
        ..TopicSettings::default()
    };
    topics.create(&NAME.into(), 1, settings, 0)?;
    let mut producer = TopicProducer::new(ProducerSettings::default());
    let turn = |record: &Record| ms(record.arrival) / CLEANER;
    for records in old.chunk_by(|a, b| turn(a) == turn(b)) {
        let end = (turn(&records[0]) + 1) * CLEANER;
        let sent = producer.send(&mut topics, records.iter().map(outgoing).collect(), end)?;
        sent.into_iter().collect::<TopicResult<Vec<_>>>()?;
        topics.compact(end);
    }
    let (mut next, mut left) = (0, Vec::new());
    loop {
        let (records, after) = topics.log(&at(0))?.fetch(next, Isolation::ReadCommitted, FETCH)?;
        let texts = records.iter().map(|stored| old[stored.offset as usize].text.clone());
        left.extend(texts.map(|text| Record { arrival: start, text }));
        if after == next {
            break;
        }
        next = after;
    }
    left.extend_from_slice(later);
    Ok(left)
}

fn outgoing(record: &Record) -> OutgoingRecord {
    let values = topic::read(&record.text).unwrap_or_default();
    let (key, rest) = values.split_at(values.len().min(1));
    let is_gone = rest.iter().all(|value| *value == Value::Null);
    let value = Some(record.text.as_bytes()).filter(|_| !is_gone);
    let key = topic::write(key);
    let record = TopicRecord::new(ms(record.arrival), Some(key.as_bytes()), value);
    OutgoingRecord { topic: NAME.into(), partition: Some(0), record }
}

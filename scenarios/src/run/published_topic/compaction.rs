//! A compacted topic, as seen by a job that starts after much of it was written.
//!
//! The records are stored in a broker's [`Topics`], whose log cleaner runs while they are
//! published. The first value of a record is its key. A record whose other values are all null is a
//! tombstone.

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
use stormglass_engine::planted::BugSwitches;
use stormglass_sim::time::Instant;
use stormglass_topologies::topic;

use super::{FETCH_BYTES, TOPIC_NAME, to_millis, topic_partition};

/// Milliseconds between two runs of the log cleaner. Kafka's `log.cleaner.backoff.ms` is 15,000 by
/// default; it is lower here because simulations last seconds, not days.
const CLEANER_BACKOFF_MS: i64 = 1_000;
/// Retention of tombstones. Kafka's `delete.retention.ms` is one day by default.
const DELETE_RETENTION_MS: i64 = 2_000;
/// Segment size. Kafka's `segment.bytes` is 1 GiB by default.
const SEGMENT_BYTES: u64 = 4 << 10;

/// Returns the records of a partition as seen by a consumer that begins at offset 0 at time
/// `start`: those that survived compaction, followed by later records as they are published.
///
/// # Errors
/// If the broker refuses a record.
pub(crate) fn compact_partition(
    log: &PartitionLog,
    start: Instant,
    planted: BugSwitches,
) -> TopicResult<Vec<Record>> {
    let (old, later) = log.records().split_at(log.end_at(start) as usize);
    let mut topics = Topics::default();
    topics.planted = planted;
    let settings = TopicSettings {
        cleanup: CleanupPolicy { compact: true, delete: false },
        segment_bytes: SEGMENT_BYTES,
        delete_retention: DELETE_RETENTION_MS,
        ..TopicSettings::default()
    };
    topics.create(&TOPIC_NAME.into(), 1, settings, 0)?;
    let mut producer = TopicProducer::new(ProducerSettings::default());
    let cleaner_round = |record: &Record| to_millis(record.arrival) / CLEANER_BACKOFF_MS;
    for records in old.chunk_by(|a, b| cleaner_round(a) == cleaner_round(b)) {
        let end = (cleaner_round(&records[0]) + 1) * CLEANER_BACKOFF_MS;
        let sent = producer.send(&mut topics, records.iter().map(to_outgoing).collect(), end)?;
        sent.into_iter().collect::<TopicResult<Vec<_>>>()?;
        topics.compact(end);
    }
    let (mut next, mut remaining) = (0, Vec::new());
    loop {
        let (records, after) =
            topics.log(&topic_partition(0))?.fetch(next, Isolation::ReadCommitted, FETCH_BYTES)?;
        let texts = records.iter().map(|stored| old[stored.offset as usize].text.clone());
        remaining.extend(texts.map(|text| Record::new(start, text)));
        if after == next {
            break;
        }
        next = after;
    }
    remaining.extend_from_slice(later);
    Ok(remaining)
}

fn to_outgoing(record: &Record) -> OutgoingRecord {
    let values = topic::read(&record.text).unwrap_or_default();
    let (key, rest) = values.split_at(values.len().min(1));
    let is_tombstone = rest.iter().all(|value| *value == Value::Null);
    let value = Some(record.text.as_bytes()).filter(|_| !is_tombstone);
    let key = topic::write(key);
    let record = TopicRecord::new(to_millis(record.arrival), Some(key.as_bytes()), value);
    OutgoingRecord { topic: TOPIC_NAME.into(), partition: Some(0), record }
}

//! Requests that read and delete records.
//!
//! Each handler is a method of `Call`, the context of one request. It translates between the wire
//! messages and the broker model, and reports what happened as events.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::{
    AbortedTransaction, FetchableTopicResponse, PartitionData,
};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use kafka_protocol::messages::*;
use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_connectors::kafka::model::error::{TopicError, TopicResult};
use stormglass_connectors::kafka::model::record::{BatchContent, TopicPartition};
use stormglass_connectors::kafka::model::settings::TimestampType;

use crate::batches;
use crate::events::BrokerEvent;
use crate::fields::{ANY_EPOCH, Call, isolation, partition, position};

/// Size at which a `Fetch` response stops adding batches.
const MAX_FETCH_BYTES: i32 = 4 << 20;

// The special timestamps of `ListOffsets`.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;

impl Call<'_> {
    /// Reports an event if a consumer without a committed offset makes its first fetch at the end
    /// offset that `ListOffsets` gave it.
    pub(crate) fn note_reset(&mut self, partition: &TopicPartition, offset: u64) {
        if self.state.resets.remove(&self.with_client(partition)) == Some(Some(offset)) {
            self.events.push(BrokerEvent::BeganAtEnd { first: position(partition, offset) });
        }
    }

    /// Handles `Fetch`. Returns `None` if too few bytes are available and the request may still
    /// wait.
    pub(crate) fn fetch(
        &mut self,
        request: &FetchRequest,
        may_wait: bool,
    ) -> Option<FetchResponse> {
        let level = isolation(request.isolation_level);
        let limit = request.max_bytes.clamp(1, MAX_FETCH_BYTES) as usize;
        let (mut topics, mut bytes, mut has_error) = (Vec::new(), 0, false);
        for topic in &request.topics {
            let mut partitions = Vec::new();
            for wanted in &topic.partitions {
                let room = limit.saturating_sub(bytes);
                let place = partition(&topic.topic, wanted.partition);
                let read = self.read(&place, wanted, level, room, bytes == 0);
                let code = self.code(&read);
                let data = read.unwrap_or(PartitionData::default().with_high_watermark(-1));
                bytes += data.records.as_ref().map_or(0, Bytes::len);
                has_error |= code != 0;
                partitions.push(data.with_partition_index(wanted.partition).with_error_code(code));
            }
            let entry = FetchableTopicResponse::default().with_topic(topic.topic.clone());
            topics.push(entry.with_partitions(partitions));
        }
        if may_wait && !has_error && (bytes as i64) < request.min_bytes.into() {
            self.events.clear();
            return None;
        }
        Some(FetchResponse::default().with_responses(topics))
    }

    /// Reads whole batches of one partition for a fetch, as far as they fit into `room` bytes. Only
    /// the first batch of a whole answer may be larger (KIP-74).
    fn read(
        &mut self,
        partition: &TopicPartition,
        wanted: &FetchPartition,
        level: Isolation,
        room: usize,
        is_first: bool,
    ) -> TopicResult<PartitionData> {
        // That of a deposed leader is behind the log's.
        let committed = self.check_leader(partition, wanted.current_leader_epoch)?.high_watermark;
        let timestamps = self.state.topics.topic(&partition.topic)?.settings.timestamps;
        let log = self.state.topics.log(partition)?;
        let (from, readable) = (wanted.fetch_offset.cast_unsigned(), log.range(level));
        if from < readable.start || from > log.end() {
            return Err(TopicError::OffsetOutOfRange);
        }
        let room = room.min(wanted.partition_max_bytes.max(1) as usize);
        let (mut records, mut end, mut has_data) = (BytesMut::new(), from, false);
        for batch in log.batches_from(from).flatten() {
            if batch.base_offset >= readable.end.min(committed) {
                break;
            }
            let before = records.len();
            match self.state.sent_batches.get(&(partition.clone(), batch.base_offset)) {
                Some(sent) => records.extend_from_slice(&sent.bytes),
                None => batches::encode(batch, &mut records),
            }
            batches::set_position(&mut records[before..], batch);
            if timestamps == TimestampType::LogAppendTime {
                batches::set_append_time(&mut records[before..], batch.max_timestamp);
            }
            if records.len() > room && !(is_first && before == 0) {
                records.truncate(before);
                break;
            }
            end = batch.last_offset + 1;
            has_data |= !matches!(batch.content, BatchContent::Control(_));
        }
        if has_data {
            let (first, is_uncommitted) =
                (position(partition, from), level != Isolation::ReadCommitted);
            self.events.push(BrokerEvent::Fetched { first, end, is_uncommitted });
        }
        let aborted = log.aborted_in(from..end).map(|(producer, first)| {
            let entry = AbortedTransaction::default().with_first_offset(first.cast_signed());
            entry.with_producer_id(producer.cast_signed().into())
        });
        Ok(PartitionData::default()
            .with_high_watermark(committed.cast_signed())
            .with_last_stable_offset(
                log.range(Isolation::ReadCommitted).end.min(committed).cast_signed(),
            )
            .with_log_start_offset(readable.start.cast_signed())
            .with_aborted_transactions(
                (level == Isolation::ReadCommitted).then(|| aborted.collect()),
            )
            .with_records(Some(records.freeze())))
    }

    pub(crate) fn list_offsets(&mut self, request: ListOffsetsRequest) -> ListOffsetsResponse {
        let level = isolation(request.isolation_level);
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|wanted| {
                let place = partition(&topic.name, wanted.partition_index);
                let client = self.with_client(&place);
                self.state.listed.insert(place.clone());
                let replica = self.check_leader(&place, wanted.current_leader_epoch);
                // A deposed leader does not know what its successor has appended.
                let known_end = replica.as_ref().map_or(0, |replica| replica.high_watermark);
                let log = replica.and(self.state.topics.log(&place));
                // A consumer without a committed offset asks for the end. If that skips records,
                // remember the offset for `note_reset`.
                if let (Some(end), Ok(log), LATEST) =
                    (self.state.resets.get_mut(&client), log, wanted.timestamp)
                {
                    *end = Some(log.range(level).end).filter(|end| *end > log.range(level).start);
                }
                let found = log.map(|log| match wanted.timestamp {
                    LATEST => Some((log.range(level).end.min(known_end), -1)),
                    EARLIEST => Some((log.range(level).start, -1)),
                    MAX_TIMESTAMP => log.offset_of_max_timestamp(),
                    time => log.offset_for_time(time, level),
                });
                let entry = ListOffsetsPartitionResponse::default()
                    .with_partition_index(wanted.partition_index)
                    .with_error_code(self.code(&found));
                match found {
                    Ok(Some((offset, time))) => {
                        entry.with_offset(offset as i64).with_timestamp(time)
                    }
                    _ => entry,
                }
            });
            let partitions = partitions.collect();
            ListOffsetsTopicResponse::default().with_name(topic.name).with_partitions(partitions)
        });
        ListOffsetsResponse::default().with_topics(topics.collect())
    }

    /// Handles `OffsetForLeaderEpoch`, by which a consumer checks after an election that the log
    /// still has its position (KIP-320).
    pub(crate) fn end_of_epoch(
        &mut self,
        request: OffsetForLeaderEpochRequest,
    ) -> OffsetForLeaderEpochResponse {
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|wanted| {
                let place = partition(&topic.topic, wanted.partition);
                let log = self
                    .check_leader(&place, wanted.current_leader_epoch)
                    .and(self.state.topics.log(&place));
                let found = log.map(|log| log.end_of_epoch(wanted.leader_epoch.try_into().ok()?));
                let entry = EpochEndOffset::default()
                    .with_partition(wanted.partition)
                    .with_error_code(self.code(&found));
                match found {
                    Ok(Some((epoch, end))) => entry
                        .with_leader_epoch(epoch.cast_signed())
                        .with_end_offset(end.cast_signed()),
                    _ => entry,
                }
            });
            let partitions = partitions.collect();
            OffsetForLeaderTopicResult::default()
                .with_topic(topic.topic)
                .with_partitions(partitions)
        });
        OffsetForLeaderEpochResponse::default().with_topics(topics.collect())
    }

    pub(crate) fn delete_records(
        &mut self,
        request: DeleteRecordsRequest,
    ) -> DeleteRecordsResponse {
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|wanted| {
                let place = partition(&topic.name, wanted.partition_index);
                let before = wanted.offset.try_into().ok();
                let start = (self.check_leader(&place, ANY_EPOCH)).and_then(|_| {
                    match self.state.cluster.partitions[&place].leader() == self.broker {
                        true => self.state.topics.delete_records(&place, before),
                        // A deposed leader waits in vain for its followers.
                        false => Err(TopicError::NotLeaderOrFollower),
                    }
                });
                DeleteRecordsPartitionResult::default()
                    .with_partition_index(wanted.partition_index)
                    .with_low_watermark(start.map_or(-1, u64::cast_signed))
                    .with_error_code(self.code(&start))
            });
            let partitions = partitions.collect();
            DeleteRecordsTopicResult::default().with_name(topic.name).with_partitions(partitions)
        });
        DeleteRecordsResponse::default().with_topics(topics.collect())
    }
}

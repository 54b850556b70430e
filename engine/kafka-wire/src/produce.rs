//! Produce requests: the leader appends the batches, and answers when enough replicas have them.

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse};
use stormglass_connectors::kafka::model::error::{TopicError, TopicResult};
use stormglass_connectors::kafka::model::log::{ProducedRecords, ProducerBatch};
use stormglass_connectors::kafka::model::record::{TopicPartition, TopicRecord};
use stormglass_connectors::kafka::model::transactions::Participant;
use stormglass_sim::hash::Mixer;

use crate::batches;
use crate::events::{BrokerEvent, ProducerKind};
use crate::fields::{ANY_EPOCH, BrokerState, Call, SentBatch, name, partition, position};

/// The first version of `Produce` that implicitly adds the partition to the transaction.
const ADDS_PARTITION: i16 = 12;
/// The value of `acks` with which a producer waits for all replicas that are in sync.
pub(crate) const ALL_REPLICAS: i16 = -1;

/// A request whose batches are appended.
#[derive(Debug)]
pub(crate) struct Produced {
    /// The answer if all of them are committed.
    pub(crate) response: ProduceResponse,
    /// The offset that the high watermark of each written partition must reach for that.
    required_offsets: Vec<(TopicPartition, u64)>,
}

/// Hashes a record, to recognise one that a producer without idempotence sends again.
fn fingerprint(partition: &TopicPartition, record: &TopicRecord) -> u64 {
    let mut mixer = Mixer::new();
    mixer.bytes(partition.topic.as_bytes());
    mixer.pair(partition.partition.into(), record.timestamp.cast_unsigned());
    [&record.key, &record.value].into_iter().flatten().for_each(|bytes| mixer.bytes(bytes));
    mixer.finish64()
}

impl BrokerState {
    /// Removes the batches from offset `end` on, which the new leader of a partition lacks. Returns
    /// an event for each that was confirmed to its producer.
    pub(crate) fn truncate(
        &mut self,
        partition: &TopicPartition,
        end: u64,
        now: i64,
    ) -> Vec<BrokerEvent> {
        let (log, _) = self.topics.log_mut(partition).expect("it has replicas");
        let (mut events, mut kept_end) = (Vec::new(), log.end());
        for batch in Vec::from_iter(log.batches_from(end).flatten()).into_iter().rev() {
            // The writers of markers and of the input would retry, so what they wrote stays.
            let Some(sent) = self.sent_batches.remove(&(partition.clone(), batch.base_offset))
            else {
                break;
            };
            kept_end = batch.base_offset;
            for stored in batch.records().iter() {
                self.plain_records.remove(&fingerprint(partition, &stored.record));
            }
            if sent.is_leader_only {
                let (first, records) =
                    (position(partition, kept_end), batch.records().len() as u64);
                events.insert(0, BrokerEvent::Truncated { first, records });
            }
        }
        if kept_end < log.end() {
            log.truncate(kept_end, now);
        }
        events
    }
}

impl Call<'_> {
    /// Appends the batches of a request to the logs that this broker leads.
    pub(crate) fn produce(&mut self, request: ProduceRequest) -> Produced {
        let (id, mut required_offsets) = (request.transactional_id.map(|id| name(&id)), Vec::new());
        let topics = request.topic_data.into_iter().map(|topic| {
            let partitions = topic.partition_data.into_iter().map(|data| {
                let entry = PartitionProduceResponse::default().with_index(data.index);
                let bytes = data.records.unwrap_or_default();
                let Ok(batch) = batches::decode(bytes.clone(), id.clone()) else {
                    return entry.with_error_code(self.refuse(ResponseError::CorruptMessage));
                };
                let place = partition(&topic.name, data.index);
                let result = self.check_writable(&place, request.acks).and_then(|()| {
                    if self.state.cluster.partitions[&place].leader() == self.broker {
                        self.append(&place, &batch, bytes, request.acks)
                    } else {
                        Ok((self.append_as_deposed(&place, &batch, request.acks), None))
                    }
                });
                if let (Ok(_), Ok(log)) = (result, self.state.topics.log(&place)) {
                    let own_end = self.state.cluster.partitions[&place].replicas[self.broker].end;
                    required_offsets.push((place, log.end().max(own_end)));
                }
                entry
                    .with_error_code(self.code(&result))
                    .with_base_offset(result.map_or(-1, |(offset, _)| offset.cast_signed()))
                    .with_log_append_time_ms(result.ok().and_then(|(_, time)| time).unwrap_or(-1))
            });
            let partitions = partitions.collect();
            TopicProduceResponse::default()
                .with_name(topic.name)
                .with_partition_responses(partitions)
        });
        let response = ProduceResponse::default().with_responses(topics.collect());
        Produced { response, required_offsets }
    }

    /// Returns the answer to a request with `acks=all`, or `None` while it may wait for followers.
    /// A batch that gets an error here stays in the leader's log, and may be committed later.
    pub(crate) fn acknowledge(
        &mut self,
        produced: &Produced,
        may_wait: bool,
    ) -> Option<ProduceResponse> {
        let mut results = Vec::new();
        for (place, required) in &produced.required_offsets {
            results.push((
                place,
                match self.check_leader(place, ANY_EPOCH) {
                    Ok(replica) if replica.high_watermark >= *required => Ok(()),
                    Ok(replica) if !self.state.cluster.has_enough_replicas(replica) => {
                        Err(TopicError::NotEnoughReplicasAfterAppend)
                    }
                    Ok(_) if may_wait => return None,
                    Ok(_) => Err(TopicError::Timeout),
                    Err(error) => Err(error),
                },
            ));
        }
        let mut response = produced.response.clone();
        for topic in &mut response.responses {
            for entry in &mut topic.partition_responses {
                let written = partition(&topic.name, entry.index);
                if let Some((_, result)) = results.iter().find(|(place, _)| **place == written) {
                    entry.error_code = self.code(result);
                }
            }
        }
        Some(response)
    }

    /// Checks that no outage or fault keeps this broker from appending a batch.
    fn check_writable(&mut self, partition: &TopicPartition, acks: i16) -> TopicResult {
        let replica = self.check_leader(partition, ANY_EPOCH)?;
        if acks == ALL_REPLICAS && !self.state.cluster.has_enough_replicas(replica) {
            Err(TopicError::NotEnoughReplicas)
        } else if self.state.rejected_client.take_if(|client| *client == self.peer.client).is_some()
        {
            self.events.push(BrokerEvent::Rejected { topic: partition.topic.to_string() });
            Err(TopicError::RecordTooLarge)
        } else {
            Ok(())
        }
    }

    /// Appends a batch at a leader that does not know of its successor, and returns its offset.
    /// Nobody will ever read it, so only the end of the replica moves.
    fn append_as_deposed(
        &mut self,
        partition: &TopicPartition,
        batch: &ProducerBatch,
        acks: i16,
    ) -> u64 {
        let ProducedRecords::Owned(records) = &batch.records else { unreachable!("it is decoded") };
        let set = self.state.cluster.partitions.get_mut(partition).expect("it was checked");
        let (replica, records) = (&mut set.replicas[self.broker], records.len() as u64);
        let offset = replica.end;
        replica.end += records;
        if acks != ALL_REPLICAS {
            self.events
                .push(BrokerEvent::Truncated { first: position(partition, offset), records });
        }
        offset
    }

    /// Checks that the partition is part of the batch's transaction, and that the batch does not
    /// overtake one that has failed this check.
    fn verify(&mut self, partition: &TopicPartition, batch: &ProducerBatch) -> TopicResult {
        let (Some(id), Some((producer, sequence))) = (&batch.transaction, batch.producer) else {
            return Ok(());
        };
        let key = (partition.clone(), producer.id, producer.epoch);
        let lowest = self.state.unverified.entry(key.clone()).or_insert(sequence);
        *lowest = sequence.min(*lowest);
        let participant = Participant::Partition(partition.clone());
        self.state.topics.transactions.verify(id, producer, &participant)?;
        if sequence > *lowest {
            return Err(TopicError::OutOfOrderSequence);
        }
        self.state.unverified.remove(&key);
        Ok(())
    }

    /// Appends a batch, whose wire form is `bytes`. Returns its base offset, and the log append
    /// time if the topic uses that.
    fn append(
        &mut self,
        partition: &TopicPartition,
        batch: &ProducerBatch,
        bytes: Bytes,
        acks: i16,
    ) -> TopicResult<(u64, Option<i64>)> {
        if self.version < ADDS_PARTITION {
            self.verify(partition, batch)?;
        }
        let topics = &mut self.state.topics;
        let before = topics.log(partition)?.end();
        // The size limit applies to the compressed bytes, which the model does not see. So check it
        // here, and lift it while the model appends.
        let limit = &mut topics.topic_mut(&partition.topic)?.settings.max_batch_bytes;
        if bytes.len() as u64 > *limit {
            return Err(TopicError::RecordTooLarge);
        }
        let limit = std::mem::replace(limit, u64::MAX);
        let appended = topics.append(partition, batch, self.now);
        topics.topic_mut(&partition.topic)?.settings.max_batch_bytes = limit;
        let appended @ (offset, _) = appended.map_err(|failed| failed.error)?;
        let records = topics.log(partition)?.end() - before;
        let (producer, resent) = match (&batch.transaction, batch.producer, &batch.records) {
            (Some(_), ..) => (ProducerKind::Transactional, 0),
            (None, None, ProducedRecords::Owned(sent)) => {
                let sent = Vec::from_iter(sent.iter().map(|record| fingerprint(partition, record)));
                let known = &mut self.state.plain_records;
                let resent = sent.iter().filter(|record| known.contains(record)).count();
                known.extend(sent);
                (ProducerKind::Plain, resent as u64)
            }
            _ => (ProducerKind::Idempotent, 0),
        };
        let (first, is_leader_only) = (position(partition, offset), acks != ALL_REPLICAS);
        if records > 0 {
            // Consumers get the original bytes.
            self.state
                .sent_batches
                .insert((partition.clone(), before), SentBatch { bytes, is_leader_only });
            let event = BrokerEvent::Appended { first, records, producer, resent, is_leader_only };
            self.events.push(event);
        } else if let Some(stored) = self.state.sent_batches.get(&(partition.clone(), offset))
            && !batches::have_equal_records(&stored.bytes, &bytes)
        {
            self.events.push(BrokerEvent::SequenceReused { first });
        }
        Ok(appended)
    }
}

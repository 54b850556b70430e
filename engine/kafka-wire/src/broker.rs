//! A Kafka broker without I/O: its connections, the framing of requests, and its timers. The caller
//! passes bytes to `receive`, and calls `serve` for the answers.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::api_versions_response::{
    ApiVersion, FinalizedFeatureKey, SupportedFeatureKey,
};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable};
use stormglass_connectors::kafka::model::broker::Topics;
use stormglass_connectors::kafka::model::membership::GroupMember;
use stormglass_connectors::kafka::model::record::TopicPartition;
use stormglass_connectors::kafka::model::settings::TopicSettings;

use crate::events::BrokerEvent;
use crate::fields::{BrokerState, Call, isolation, partition, text};
use crate::registry::SchemaRegistry;

/// The requests that the broker serves, each with its lowest and highest version.
pub const ADVERTISED: &[(ApiKey, i16, i16)] = &[
    // Like Kafka 4, the broker advertises versions 0 to 2 although it refuses them: librdkafka
    // looks for them.
    (ApiKey::Produce, 0, 12),
    (ApiKey::Fetch, 4, 12),
    (ApiKey::ListOffsets, 1, 7),
    (ApiKey::Metadata, 0, 9),
    (ApiKey::OffsetCommit, 2, 8),
    (ApiKey::OffsetFetch, 1, 7),
    (ApiKey::FindCoordinator, 0, 3),
    (ApiKey::JoinGroup, 0, 8),
    (ApiKey::Heartbeat, 0, 4),
    (ApiKey::LeaveGroup, 0, 5),
    (ApiKey::SyncGroup, 0, 5),
    (ApiKey::ApiVersions, 0, 4),
    (ApiKey::CreateTopics, 2, 4),
    (ApiKey::DeleteTopics, 1, 4),
    (ApiKey::DeleteRecords, 0, 2),
    (ApiKey::InitProducerId, 0, 4),
    (ApiKey::AddPartitionsToTxn, 0, 3),
    (ApiKey::AddOffsetsToTxn, 0, 3),
    (ApiKey::EndTxn, 0, 5),
    (ApiKey::TxnOffsetCommit, 0, 5),
    (ApiKey::DescribeConfigs, 1, 4),
    (ApiKey::CreatePartitions, 0, 3),
];

/// Maximum size of a request.
const MAX_REQUEST_BYTES: usize = 4 << 20;
/// Maximum size of the requests that wait in one connection.
const MAX_BACKLOG_BYTES: usize = 64 << 20;
/// Milliseconds between checks for expired group sessions.
const SESSION_CHECK: i64 = 250;
/// `transaction.abort.timed.out.transaction.cleanup.interval.ms`.
const TRANSACTION_CHECK: i64 = 10_000;

/// The work that the broker has done for one request, or for one timer.
#[derive(Debug, Default)]
pub struct Served {
    /// `None` for a timer.
    pub connection: Option<u64>,
    /// Empty if the request waits, or needs no answer.
    pub answer: Vec<u8>,
    /// Whether the broker has closed the connection.
    pub closes: bool,
    pub events: Vec<BrokerEvent>,
}

/// A request that has no answer yet. As in Kafka, it holds up the later ones of its connection.
#[derive(Debug)]
enum Waiting {
    Fetch { request: FetchRequest, deadline: i64 },
    Join(GroupMember),
    Sync(SyncGroupRequest),
}

#[derive(Debug, Default)]
struct Connection {
    port: u16,
    input: Vec<u8>,
    waiting: Option<(RequestHeader, Waiting)>,
    /// The offset and the isolation level of the last fetch of each partition.
    positions: BTreeMap<TopicPartition, (u64, i8)>,
}

/// One broker and the schema registry. Times are milliseconds since 1970.
#[derive(Debug, Default)]
pub struct WireBroker {
    state: BrokerState,
    pub registry: SchemaRegistry,
    connections: BTreeMap<u64, Connection>,
    next_session_check: i64,
    next_transaction_check: i64,
}

impl WireBroker {
    /// Creates a broker. The arguments are the defaults for new topics.
    pub fn new(default_partitions: u32, default_settings: TopicSettings) -> WireBroker {
        let state = BrokerState { default_partitions, default_settings, ..BrokerState::default() };
        WireBroker { state, ..WireBroker::default() }
    }

    pub fn topics(&self) -> &Topics {
        &self.state.topics
    }

    pub fn topics_mut(&mut self) -> &mut Topics {
        &mut self.state.topics
    }

    /// Accepts a connection. The broker advertises `port` on the loopback interface to this client.
    pub fn open(&mut self, connection: u64, port: u16) {
        self.connections.insert(connection, Connection { port, ..Connection::default() });
    }

    pub fn close(&mut self, connection: u64) {
        self.connections.remove(&connection);
    }

    /// Buffers bytes that arrived on a connection. [`WireBroker::serve`] handles them.
    pub fn receive(&mut self, connection: u64, bytes: &[u8]) {
        if let Some(Connection { input, .. }) = self.connections.get_mut(&connection) {
            input.extend(bytes);
        }
    }

    /// Returns, for each open connection that fetches a partition, whether it has read all of it.
    pub fn readers(&self, partition: &TopicPartition) -> impl Iterator<Item = bool> {
        self.connections.values().filter_map(move |connection| {
            let (offset, level) = connection.positions.get(partition)?;
            Some(*offset >= self.state.topics.log(partition).ok()?.range(isolation(*level)).end)
        })
    }

    /// Whether a consumer group has begun to read a topic.
    pub fn is_of_group(&self, topic: &str) -> bool {
        self.state.group_topics.contains(topic)
    }

    /// Returns the next time at which [`WireBroker::serve`] has work without a request.
    pub fn next_deadline(&self) -> i64 {
        let fetches = self.connections.values().filter_map(|connection| match connection.waiting {
            Some((_, Waiting::Fetch { deadline, .. })) => Some(deadline),
            _ => None,
        });
        fetches.fold(self.next_session_check, i64::min)
    }

    /// Does one piece of work. Returns `None` if there is none.
    pub fn serve(&mut self, now: i64) -> Option<Served> {
        if now >= self.next_session_check {
            return Some(Served { events: self.run_timers(now), ..Served::default() });
        }
        let (state, registry) = (&mut self.state, &mut self.registry);
        let (id, result) = self.connections.iter_mut().find_map(|(id, connection)| {
            Some((*id, connection.serve(state, registry, now).transpose()?))
        })?;
        let served = result.unwrap_or_else(|error| {
            self.close(id);
            let events = vec![BrokerEvent::Unsupported { what: error.to_string() }];
            Served { closes: true, events, ..Served::default() }
        });
        Some(Served { connection: Some(id), ..served })
    }

    /// Expires transactions and group members. Returns an event for each expired member.
    fn run_timers(&mut self, now: i64) -> Vec<BrokerEvent> {
        self.next_session_check = now + SESSION_CHECK;
        let topics = &mut self.state.topics;
        if now >= self.next_transaction_check {
            self.next_transaction_check = now + TRANSACTION_CHECK;
            topics.abort_expired_transactions(now);
        }
        let members = |topics: &Topics| {
            Vec::from_iter(topics.groups().flat_map(|(name, group)| {
                group.members.ids().map(move |id| (name.to_string(), id.to_string()))
            }))
        };
        let before = members(topics);
        topics.expire_members(now);
        let after = members(topics);
        let expired = before.into_iter().filter(|member| !after.contains(member));
        expired.map(|(group, member)| BrokerEvent::Expired { group, member }).collect()
    }
}

impl Connection {
    /// Answers the waiting request if that is possible now, or else starts the next one. Returns
    /// `None` if there is nothing to do. An error closes the connection.
    fn serve(
        &mut self,
        state: &mut BrokerState,
        registry: &mut SchemaRegistry,
        now: i64,
    ) -> Result<Option<Served>> {
        ensure!(
            self.input.len() <= MAX_BACKLOG_BYTES,
            "more than {MAX_BACKLOG_BYTES} unread bytes"
        );
        // A Kafka request starts with its length, whose first byte is zero. An uppercase letter
        // starts an HTTP request.
        if self.waiting.is_none() && self.input.first().is_some_and(u8::is_ascii_uppercase) {
            let answer = registry.serve(&mut self.input).map_err(anyhow::Error::msg)?;
            return Ok(answer.map(|answer| Served { answer, ..Served::default() }));
        }
        if let Some((header, waiting)) = &self.waiting {
            let mut call = call(header, state, self.port, now)?;
            let Some(answer) = resume(&mut call, header, waiting)? else { return Ok(None) };
            let served = Served { answer, events: call.events, ..Served::default() };
            self.waiting = None;
            return Ok(Some(served));
        }
        let Some((header, body)) = self.next_request()? else { return Ok(None) };
        let mut call = call(&header, state, self.port, now)?;
        let answer = self.begin(&mut call, &header, body)?;
        Ok(Some(Served { answer, events: call.events, ..Served::default() }))
    }

    /// Removes the next request from the input, and returns its header and body. Returns `None` if
    /// it is incomplete.
    fn next_request(&mut self) -> Result<Option<(RequestHeader, Bytes)>> {
        const TLS_HANDSHAKE: u8 = 0x16;
        let Some((length, rest)) = self.input.split_first_chunk() else { return Ok(None) };
        ensure!(length[0] != TLS_HANDSHAKE, "TLS");
        let length = u32::from_be_bytes(*length) as usize;
        ensure!(length <= MAX_REQUEST_BYTES, "a request of more than {MAX_REQUEST_BYTES} bytes");
        let Some(frame) = rest.get(..length) else { return Ok(None) };
        let [a, b, c, d, ..] = *frame else { bail!("a request without a header") };
        let (number, version) = (i16::from_be_bytes([a, b]), i16::from_be_bytes([c, d]));
        let Ok(key) = ApiKey::try_from(number) else { bail!("a protocol that is not Kafka's") };
        let is_served = ADVERTISED
            .iter()
            .any(|(known, min, max)| *known == key && (*min..=*max).contains(&version));
        ensure!(
            is_served || key == ApiKey::ApiVersions,
            "the request {key:?} in version {version}"
        );
        let mut frame = Bytes::copy_from_slice(frame);
        self.input.drain(..4 + length);
        let header = RequestHeader::decode(&mut frame, key.request_header_version(version))?;
        Ok(Some((header, frame)))
    }

    /// Decodes and dispatches a request. Returns the answer, which is empty if the request waits or
    /// needs none.
    fn begin(
        &mut self,
        call: &mut Call,
        header: &RequestHeader,
        mut body: Bytes,
    ) -> Result<Vec<u8>> {
        macro_rules! decoded {
            () => {
                Decodable::decode(&mut body, call.version).map_err(|error| {
                    anyhow::anyhow!("a malformed request {:?}: {error}", call.key)
                })?
            };
        }
        macro_rules! answer {
            ($handler:ident) => {{
                let request = decoded!();
                return frame(header, &call.$handler(request));
            }};
        }
        let waiting = match call.key {
            ApiKey::ApiVersions => return api_versions(header),
            ApiKey::Metadata => answer!(metadata),
            ApiKey::FindCoordinator => answer!(find_coordinator),
            ApiKey::CreateTopics => answer!(create_topics),
            ApiKey::DeleteTopics => answer!(delete_topics),
            ApiKey::CreatePartitions => answer!(create_partitions),
            ApiKey::DescribeConfigs => answer!(describe_configs),
            ApiKey::ListOffsets => answer!(list_offsets),
            ApiKey::DeleteRecords => answer!(delete_records),
            ApiKey::Heartbeat => answer!(heartbeat),
            ApiKey::LeaveGroup => answer!(leave),
            ApiKey::OffsetCommit => answer!(commit_offsets),
            ApiKey::OffsetFetch => answer!(fetch_offsets),
            ApiKey::InitProducerId => answer!(init_producer),
            ApiKey::AddPartitionsToTxn => answer!(add_partitions),
            ApiKey::AddOffsetsToTxn => answer!(add_offsets),
            ApiKey::TxnOffsetCommit => answer!(commit_in_transaction),
            ApiKey::EndTxn => answer!(end_transaction),
            ApiKey::Produce => {
                let request: ProduceRequest = decoded!();
                let needs_answer = request.acks != 0;
                let response = call.produce(request);
                return if needs_answer { frame(header, &response) } else { Ok(Vec::new()) };
            }
            ApiKey::Fetch => {
                let request: FetchRequest = decoded!();
                self.note_positions(&request, call);
                Waiting::Fetch { deadline: call.now + i64::from(request.max_wait_ms), request }
            }
            ApiKey::JoinGroup => {
                let request = decoded!();
                match call.join(&request) {
                    Ok(member) => Waiting::Join(member),
                    Err(refusal) => return frame(header, &*refusal),
                }
            }
            ApiKey::SyncGroup => Waiting::Sync(decoded!()),
            key => unreachable!("{key:?} is not advertised"),
        };
        self.waiting = Some((header.clone(), waiting));
        Ok(Vec::new())
    }

    /// Records the offsets that a fetch asks for.
    fn note_positions(&mut self, request: &FetchRequest, call: &mut Call) {
        for topic in &request.topics {
            for wanted in &topic.partitions {
                let place = partition(&topic.topic, wanted.partition);
                if call.state.topics.log(&place).is_ok() {
                    let offset = wanted.fetch_offset.cast_unsigned();
                    call.note_reset(&place, offset);
                    self.positions.insert(place, (offset, request.isolation_level));
                }
            }
        }
    }
}

fn key_of(header: &RequestHeader) -> Result<ApiKey> {
    ApiKey::try_from(header.request_api_key).map_err(|()| anyhow::anyhow!("an unknown request"))
}

fn call<'a>(
    header: &'a RequestHeader,
    state: &'a mut BrokerState,
    port: u16,
    now: i64,
) -> Result<Call<'a>> {
    let (key, version) = (key_of(header)?, header.request_api_version);
    let client_id = header.client_id.as_deref().unwrap_or_default();
    Ok(Call { state, key, version, client_id, port, now, events: Vec::new() })
}

/// Returns the answer to a waiting request, if it has one now.
fn resume(call: &mut Call, header: &RequestHeader, waiting: &Waiting) -> Result<Option<Vec<u8>>> {
    let answer = match waiting {
        Waiting::Fetch { request, deadline } => {
            call.fetch(request, call.now < *deadline).map(|response| frame(header, &response))
        }
        Waiting::Join(member) => call.joined(member).map(|response| frame(header, &response)),
        Waiting::Sync(request) => call.sync(request).map(|response| frame(header, &response)),
    };
    answer.transpose()
}

/// Encodes a response, with its length and its header.
fn frame(request: &RequestHeader, response: &impl Encodable) -> Result<Vec<u8>> {
    let (mut bytes, version) = (vec![0; 4], request.request_api_version);
    let header = ResponseHeader::default().with_correlation_id(request.correlation_id);
    header.encode(&mut bytes, key_of(request)?.response_header_version(version))?;
    response.encode(&mut bytes, version)?;
    let length = bytes.len() as u32 - 4;
    bytes[..4].copy_from_slice(&length.to_be_bytes());
    Ok(bytes)
}

/// Answers `ApiVersions`. A client that is too new gets an error in version 0, and asks again
/// (KIP-511).
fn api_versions(header: &RequestHeader) -> Result<Vec<u8>> {
    let keys = ADVERTISED.iter().map(|(key, min, max)| {
        ApiVersion::default()
            .with_api_key(*key as i16)
            .with_min_version(*min)
            .with_max_version(*max)
    });
    let response = ApiVersionsResponse::default().with_api_keys(keys.collect());
    if !(0..=4).contains(&header.request_api_version) {
        let mut response = response.with_error_code(ResponseError::UnsupportedVersion.code());
        response.api_keys.retain(|key| key.api_key == ApiKey::ApiVersions as i16);
        return frame(&header.clone().with_request_api_version(0), &response);
    }
    // Announce the second transaction protocol (KIP-890).
    let name = text("transaction.version");
    let supported = SupportedFeatureKey::default().with_name(name.clone());
    let finalized = FinalizedFeatureKey::default().with_name(name);
    let response = response
        .with_supported_features(vec![supported.with_min_version(2).with_max_version(2)])
        .with_finalized_features(vec![
            finalized.with_min_version_level(2).with_max_version_level(2),
        ])
        .with_finalized_features_epoch(1);
    frame(header, &response)
}

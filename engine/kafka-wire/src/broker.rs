//! The Kafka brokers without I/O: their connections, the framing of requests, and their timers. The
//! caller passes bytes to `receive`, and calls `serve` for the answers.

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
use stormglass_sim::time::Span;

use crate::clients::{Client, Lease, OpenLease};
use crate::cluster::{Cluster, Outage};
use crate::events::BrokerEvent;
pub use crate::fields::Peer;
use crate::fields::{BrokerState, COORDINATOR_WRITES, Call, isolation, partition, text};
use crate::produce::{ALL_REPLICAS, Produced};
use crate::registry::SchemaRegistry;

/// The requests that the broker serves, each with its lowest and highest version.
pub const ADVERTISED: &[(ApiKey, i16, i16)] = &[
    // Like Kafka 4, the broker advertises versions 0 to 2 although it refuses them: librdkafka
    // looks for them.
    (ApiKey::Produce, 0, 12),
    (ApiKey::Fetch, 4, 12),
    (ApiKey::ListOffsets, 1, 7),
    (ApiKey::Metadata, 0, 12),
    (ApiKey::OffsetCommit, 2, 9),
    (ApiKey::OffsetFetch, 1, 9),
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
    (ApiKey::OffsetForLeaderEpoch, 2, 4),
    (ApiKey::AddPartitionsToTxn, 0, 3),
    (ApiKey::AddOffsetsToTxn, 0, 3),
    (ApiKey::EndTxn, 0, 5),
    (ApiKey::TxnOffsetCommit, 0, 5),
    (ApiKey::DescribeConfigs, 1, 4),
    (ApiKey::CreatePartitions, 0, 3),
    (ApiKey::ConsumerGroupHeartbeat, 0, 1),
    // These are refused by name. A client sends only what is advertised.
    (ApiKey::ShareGroupHeartbeat, 1, 1),
    (ApiKey::ShareFetch, 1, 1),
    (ApiKey::ShareAcknowledge, 1, 1),
    (ApiKey::StreamsGroupHeartbeat, 0, 0),
];

/// Maximum size of a request.
const MAX_REQUEST_BYTES: usize = 4 << 20;
/// Maximum size of the requests that wait in one connection.
const MAX_BACKLOG_BYTES: usize = 64 << 20;
/// Milliseconds for which a coordinator waits for its followers: `offsets.commit.timeout.ms`.
const COMMIT_TIMEOUT: i64 = 5_000;
/// Minimum milliseconds between checks for the expired sessions of group members and brokers. Each
/// stop of a JVM has its cost, so a check runs with other work, or else after twice this time.
const SESSION_CHECK: i64 = 250;
/// `transaction.abort.timed.out.transaction.cleanup.interval.ms`.
pub const TRANSACTION_CHECK: i64 = 10_000;

/// The work that the broker has done for one request, or for one timer.
#[derive(Debug, Default)]
pub struct Served {
    /// `None` for a timer.
    pub connection: Option<u64>,
    /// The broker of that connection, if it has carried a Kafka request.
    pub broker: Option<usize>,
    /// Empty if the request waits, or needs no answer.
    pub answer: Vec<u8>,
    /// Whether the broker has closed the connection.
    pub closes: bool,
    pub events: Vec<BrokerEvent>,
    /// Whether the request is one of those that an idle consumer repeats, which change no log.
    is_read: bool,
}

/// A request that has no answer yet. As in Kafka, it holds up the later ones of its connection.
#[derive(Debug)]
enum Waiting {
    Fetch {
        request: FetchRequest,
        deadline: i64,
    },
    Produce {
        produced: Produced,
        deadline: i64,
    },
    /// A request to a coordinator that cannot replicate it. It has had no effect yet.
    Coordinator {
        body: Bytes,
        deadline: i64,
    },
    Join(GroupMember),
    Sync(SyncGroupRequest),
}

#[derive(Debug, Default)]
struct Connection {
    peer: Peer,
    /// The broker to which the client has connected; `None` for the bootstrap address.
    addressee: Option<usize>,
    /// The broker that serves it, from its first Kafka request on.
    broker: Option<usize>,
    input: Vec<u8>,
    waiting: Option<(RequestHeader, Waiting)>,
    /// Whether its fetch has found nothing since the logs were last replicated.
    has_found_nothing: bool,
    /// The offset, the isolation level and the time of the last fetch of each partition.
    positions: BTreeMap<TopicPartition, (u64, i8, i64)>,
}

/// The brokers and the schema registry. Times are milliseconds since 1970.
#[derive(Debug, Default)]
pub struct WireBroker {
    state: BrokerState,
    pub registry: SchemaRegistry,
    connections: BTreeMap<u64, Connection>,
    /// Whether the logs are unchanged since they were last replicated.
    is_replicated: bool,
    next_session_check: i64,
    next_transaction_check: i64,
}

impl WireBroker {
    /// Creates the brokers of a cluster, with the defaults for new topics.
    pub fn new(cluster: Cluster, default_partitions: u32, default_settings: TopicSettings) -> Self {
        let state =
            BrokerState { cluster, default_partitions, default_settings, ..BrokerState::default() };
        WireBroker { state, ..WireBroker::default() }
    }

    pub fn topics(&self) -> &Topics {
        &self.state.topics
    }

    pub fn topics_mut(&mut self) -> &mut Topics {
        self.is_replicated = false;
        &mut self.state.topics
    }

    pub fn cluster(&self) -> &Cluster {
        &self.state.cluster
    }

    /// Takes a broker out of service for at least `duration`, and returns for how long.
    pub fn fail(&mut self, broker: usize, outage: Outage, duration: Span, now: i64) -> Span {
        // A controlled shutdown waits for the followers.
        if outage == Outage::Stop {
            self.state.cluster.replicate(&mut self.state.topics, now);
        }
        self.next_session_check = now;
        self.state.cluster.fail(broker, outage, duration, now)
    }

    /// Whether consumers can read up to the end of each log.
    pub fn has_committed_all(&self) -> bool {
        self.is_replicated
            && self.state.cluster.partitions.values().all(|set| {
                let leader = set.replicas[set.leader()];
                leader.high_watermark == leader.end
            })
    }

    /// Rejects the next batch of a client with an error that is not retriable.
    pub fn reject_next_batch(&mut self, client: Client) {
        self.state.rejected_client = Some(client);
    }

    /// Returns the group sessions and the open transactions.
    pub fn leases(&self) -> Vec<OpenLease> {
        self.state.leases()
    }

    /// Ends a lease before its timeout, and returns the event for that.
    pub fn expire(&mut self, lease: &Lease, now: i64) -> BrokerEvent {
        self.state.revoke(lease, now);
        self.is_replicated = false;
        lease.expired()
    }

    /// Returns the client that holds a lease, or has held it last.
    pub fn holder(&self, lease: &Lease) -> Option<Client> {
        self.state.holders.get(lease).copied()
    }

    /// Accepts a connection to a broker. `None` stands for the bootstrap address, which leads to a
    /// healthy broker if there is one, and to the schema registry.
    pub fn open(&mut self, connection: u64, broker: Option<usize>, peer: Peer) {
        let opened = Connection { peer, addressee: broker, ..Connection::default() };
        self.connections.insert(connection, opened);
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

    /// Returns, for each open connection that has fetched a partition at or after the time `since`,
    /// whether it has read all of it.
    pub fn readers(&self, partition: &TopicPartition, since: i64) -> impl Iterator<Item = bool> {
        self.connections.values().filter_map(move |connection| {
            let (offset, level, at) = connection.positions.get(partition)?;
            if *at < since {
                return None;
            }
            Some(*offset >= self.state.topics.log(partition).ok()?.range(isolation(*level)).end)
        })
    }

    /// Whether a client has asked for an offset of a partition.
    pub fn is_listed(&self, partition: &TopicPartition) -> bool {
        self.state.listed.contains(partition)
    }

    /// Whether a consumer group has begun to read a topic.
    pub fn is_of_group(&self, topic: &str) -> bool {
        self.state.group_topics.contains(topic)
    }

    /// Returns the next time at which [`WireBroker::serve`] has work without a request.
    pub fn next_deadline(&self) -> i64 {
        let fetches = self.connections.values().filter_map(|connection| match connection.waiting {
            Some((
                _,
                Waiting::Fetch { deadline, .. }
                | Waiting::Produce { deadline, .. }
                | Waiting::Coordinator { deadline, .. },
            )) => Some(deadline),
            _ => None,
        });
        fetches.fold(self.next_session_check + SESSION_CHECK, i64::min)
    }

    /// Does one piece of work. Returns `None` if there is none.
    pub fn serve(&mut self, now: i64) -> Option<Served> {
        if !std::mem::replace(&mut self.is_replicated, true) {
            self.state.cluster.replicate(&mut self.state.topics, now);
            self.connections.values_mut().for_each(|open| open.has_found_nothing = false);
        }
        if now >= self.next_session_check {
            self.is_replicated = false;
            return Some(Served { events: self.run_timers(now), ..Served::default() });
        }
        let (state, registry) = (&mut self.state, &mut self.registry);
        let (id, result, broker) = self.connections.iter_mut().find_map(|(id, connection)| {
            Some((*id, connection.serve(state, registry, now).transpose()?, connection.broker))
        })?;
        let served = result.unwrap_or_else(|error| refusal(&error.to_string(), false));
        if served.closes {
            self.close(id);
        }
        self.is_replicated = served.is_read;
        Some(Served { connection: Some(id), broker, ..served })
    }

    /// Fences brokers, and expires transactions and group members. Returns what that has caused.
    fn run_timers(&mut self, now: i64) -> Vec<BrokerEvent> {
        self.next_session_check = now + SESSION_CHECK;
        let (mut events, moved) = self.state.cluster.elect(now);
        for (partition, end) in moved {
            events.extend(self.state.truncate(&partition, end, now));
        }
        self.state.cluster.replicate(&mut self.state.topics, now);
        let before = self.leases();
        let BrokerState { topics, cluster, .. } = &mut self.state;
        if now >= self.next_transaction_check {
            self.next_transaction_check = now + TRANSACTION_CHECK;
            topics.abort_expired_transactions(now);
        }
        // No session expires while its group has no coordinator.
        for group in Vec::from_iter(topics.groups().map(|(name, _)| name.clone())) {
            if !cluster.is_coordinated(&group, now) {
                topics.members(&group).renew_sessions(now);
            }
        }
        topics.expire_members(now);
        let after = self.leases();
        let has_ended = |old: &&OpenLease| after.iter().all(|open| open.lease != old.lease);
        events.extend(before.iter().filter(has_ended).map(|old| old.lease.expired()));
        events
    }
}

fn served(call: Call, answer: Vec<u8>) -> Served {
    let is_read = matches!(call.key, ApiKey::Fetch | ApiKey::Heartbeat);
    Served { answer, events: call.events, is_read, ..Served::default() }
}

/// Closes a connection, because the broker lacks something.
fn refusal(what: &str, is_essential: bool) -> Served {
    let events = vec![BrokerEvent::Unsupported { what: what.into(), is_essential }];
    Served { closes: true, events, ..Served::default() }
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
        let cluster = &state.cluster;
        if self.broker.is_none() && !self.input.is_empty() {
            let healthy =
                cluster.brokers().min_by_key(|broker| cluster.outage(*broker, now).is_some());
            self.broker = self.addressee.or(healthy);
        }
        let Some(broker) = self.broker else { return Ok(None) };
        if cluster.is_down(broker, now) {
            return Ok(Some(Served { closes: true, ..Served::default() }));
        }
        if let Some((header, waiting)) = &self.waiting {
            let is_early = matches!(waiting, Waiting::Fetch { deadline, .. } if now < *deadline);
            if is_early && std::mem::replace(&mut self.has_found_nothing, true) {
                return Ok(None);
            }
            let mut call = call(header, state, &self.peer, broker, now)?;
            let Some(answer) = resume(&mut call, header, waiting)? else { return Ok(None) };
            let served = served(call, answer);
            self.waiting = None;
            return Ok(Some(served));
        }
        let Some((header, body)) = self.next_request()? else { return Ok(None) };
        match key_of(&header)? {
            ApiKey::ShareGroupHeartbeat | ApiKey::ShareFetch | ApiKey::ShareAcknowledge => {
                return Ok(Some(refusal("share groups (KIP-932)", true)));
            }
            ApiKey::StreamsGroupHeartbeat => {
                return Ok(Some(refusal("`group.protocol=streams` (KIP-1071)", true)));
            }
            _ => {}
        }
        let peer = self.peer.clone();
        let mut call = call(&header, state, &peer, broker, now)?;
        let answer = self.begin(&mut call, &header, body)?;
        // A producer that awaits no answer learns of an error only by losing its connection.
        let is_refused = |event: &BrokerEvent| matches!(event, BrokerEvent::Refused { .. });
        let closes =
            answer.is_empty() && self.waiting.is_none() && call.events.iter().any(is_refused);
        self.has_found_nothing = false;
        Ok(Some(Served { closes, ..served(call, answer) }))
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

    /// Starts a request. Returns the answer, which is empty if the request waits or needs none.
    fn begin(&mut self, call: &mut Call, header: &RequestHeader, body: Bytes) -> Result<Vec<u8>> {
        let waiting = match call.key {
            ApiKey::Produce => {
                let request: ProduceRequest = decode(call, body)?;
                let (acks, deadline) = (request.acks, call.now + i64::from(request.timeout_ms));
                let produced = call.produce(request);
                match acks {
                    0 => return Ok(Vec::new()),
                    ALL_REPLICAS => {}
                    _ => return frame(header, &produced.response),
                }
                // Followers fetch before a fault on this request strikes, so that only the answer
                // is lost.
                call.state.cluster.replicate(&mut call.state.topics, call.now);
                Waiting::Produce { produced, deadline }
            }
            ApiKey::Fetch => {
                let request: FetchRequest = decode(call, body)?;
                self.note_positions(&request, call);
                Waiting::Fetch { deadline: call.now + i64::from(request.max_wait_ms), request }
            }
            ApiKey::JoinGroup => match call.join(&decode(call, body)?) {
                Ok(member) => Waiting::Join(member),
                Err(refusal) => return frame(header, &*refusal),
            },
            ApiKey::SyncGroup => Waiting::Sync(decode(call, body)?),
            key if COORDINATOR_WRITES.contains(&key) => {
                Waiting::Coordinator { body, deadline: call.now + COMMIT_TIMEOUT }
            }
            _ => return answer(call, header, body),
        };
        self.waiting = Some((header.clone(), waiting));
        Ok(Vec::new())
    }

    /// Records the offsets that a fetch asks for.
    fn note_positions(&mut self, request: &FetchRequest, call: &mut Call) {
        for topic in &request.topics {
            for wanted in &topic.partitions {
                let place = partition(&topic.topic, wanted.partition);
                if call.check_leader(&place, wanted.current_leader_epoch).is_ok() {
                    let offset = wanted.fetch_offset.cast_unsigned();
                    call.note_reset(&place, offset);
                    self.positions.insert(place, (offset, request.isolation_level, call.now));
                } else {
                    self.positions.remove(&place);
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
    peer: &'a Peer,
    broker: usize,
    now: i64,
) -> Result<Call<'a>> {
    let (key, version) = (key_of(header)?, header.request_api_version);
    let client_id = header.client_id.as_deref().unwrap_or_default();
    Ok(Call { state, key, version, client_id, peer, broker, now, events: Vec::new() })
}

fn decode<T: Decodable>(call: &Call, mut body: Bytes) -> Result<T> {
    T::decode(&mut body, call.version)
        .map_err(|error| anyhow::anyhow!("a malformed request {:?}: {error}", call.key))
}

/// Handles a request that need not wait, and returns its answer.
fn answer(call: &mut Call, header: &RequestHeader, body: Bytes) -> Result<Vec<u8>> {
    macro_rules! answer {
        ($handler:ident) => {{
            let request = decode(call, body)?;
            frame(header, &call.$handler(request))
        }};
    }
    match call.key {
        ApiKey::ApiVersions => api_versions(header),
        ApiKey::Metadata => answer!(metadata),
        ApiKey::FindCoordinator => answer!(find_coordinator),
        ApiKey::CreateTopics => answer!(create_topics),
        ApiKey::DeleteTopics => answer!(delete_topics),
        ApiKey::CreatePartitions => answer!(create_partitions),
        ApiKey::DescribeConfigs => answer!(describe_configs),
        ApiKey::ListOffsets => answer!(list_offsets),
        ApiKey::DeleteRecords => answer!(delete_records),
        ApiKey::Heartbeat => answer!(heartbeat),
        ApiKey::ConsumerGroupHeartbeat => answer!(consumer_heartbeat),
        ApiKey::LeaveGroup => answer!(leave),
        ApiKey::OffsetCommit => answer!(commit_offsets),
        ApiKey::OffsetFetch => answer!(fetch_offsets),
        ApiKey::InitProducerId => answer!(init_producer),
        ApiKey::AddPartitionsToTxn => answer!(add_partitions),
        ApiKey::AddOffsetsToTxn => answer!(add_offsets),
        ApiKey::TxnOffsetCommit => answer!(commit_in_transaction),
        ApiKey::EndTxn => answer!(end_transaction),
        ApiKey::OffsetForLeaderEpoch => answer!(end_of_epoch),
        key => unreachable!("{key:?} is not advertised"),
    }
}

/// Returns the answer to a waiting request, if it has one now.
fn resume(call: &mut Call, header: &RequestHeader, waiting: &Waiting) -> Result<Option<Vec<u8>>> {
    let framed = match waiting {
        Waiting::Fetch { request, deadline } => {
            call.fetch(request, call.now < *deadline).map(|response| frame(header, &response))
        }
        Waiting::Produce { produced, deadline } => call
            .acknowledge(produced, call.now < *deadline)
            .map(|response| frame(header, &response)),
        Waiting::Coordinator { body, deadline } => {
            let waits = call.state.cluster.is_coordinator_waiting(call.broker, call.now);
            (!waits || call.now >= *deadline).then(|| answer(call, header, body.clone()))
        }
        Waiting::Join(member) => call.joined(member).map(|response| frame(header, &response)),
        Waiting::Sync(request) => call.sync(request).map(|response| frame(header, &response)),
    };
    framed.transpose()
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

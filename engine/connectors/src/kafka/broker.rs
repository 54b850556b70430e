//! The broker process, which hosts the [model](super::model) of Kafka.
//!
//! Simulated producers append the input to its `logs`, and sources fetch from them. Each record is
//! appended once, however often it is sent, because producers number their records (KIP-98).
//! Retention deletes old segments; a fetch for them returns the first retained offset (Kafka's
//! `OFFSET_OUT_OF_RANGE`). Everything that jobs write goes through the replicated request logs
//! (`requests`), and `replicas` keeps several brokers in sync.
//!
//! A *joined* fetch comes from another job, which reads a topic that this job writes; that topic is
//! *sealed* once it has ended. The *fence* rejects requests from older generations of the job.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use stormglass_api::ids::{CheckpointId, Generation, Partition, TaskId};
use stormglass_api::planted::BuggifyPoint;
use stormglass_cluster::connector::{ServiceProcess, ServiceSetup};
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::console::{ConsoleMessage, ConsoleRequest};
use stormglass_cluster::message::fetch::{Fetch, Records};
use stormglass_cluster::message::service::{ClientId, Envelope, Ping};
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::observation::{Observation, Resource};
use stormglass_cluster::probes::Probe;
use stormglass_cluster::quiet::{IdleTimer, QuietSkip, TimerRole};
use stormglass_cluster::services::fence::Fence;
use stormglass_cluster::services::locks::HeldBack;
use stormglass_cluster::services::replies::Replies;
use stormglass_sim::node::{ConnId, Event, Lane, NodeId, TimerId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::group::members::HostedMembers;
use super::joined::TopicContents;
use super::layout::{COORDINATOR_LOG, LogLayout};
use super::messages::{MetadataReply, MetadataRequest};
use super::settings::{Acks, KafkaSettings};
use super::source::JoinedFetch;
use super::state::entry::{LogRequest, StateChange};
use super::state::read_topic::TopicReplicas;
use super::state::{BrokerState, LogSettings};
use crate::kafka::bugs;

mod logs;
mod replicas;
mod requests;

use logs::{BrokerLogs, LogSetup};
use replicas::{ReplicaManager, Replication};
use requests::RequestLog;

/// Minimum time after which a waiting fetch checks again for committed records.
const COMMIT_WAIT: Span = Span::millis(30);

const FETCH_CPU: Span = Span::micros(5);

/// The broker process. A record is readable on arrival or, with several brokers, once it is
/// committed.
#[derive(Clone, Debug)]
pub struct Broker {
    logs: BrokerLogs,
    fence: Fence,
    replies: Replies,
    /// Whether the last record of each partition has been served.
    drained: Vec<bool>,
    layout: Arc<LogLayout>,
    /// The request logs: the coordinator's, followed by the others in the layout. Empty if jobs
    /// only read.
    requests: Vec<RequestLog>,
    /// Replication state, if there are several brokers.
    replicas: Option<Box<ReplicaManager>>,
    rewind_fault: Option<RewindFault>,
    /// Fetches that wait for a record, by timer token.
    waiting: SortedMap<u64, (Arc<Envelope>, ConnId)>,
    next_token: u64,
    fetch_wait: Span,
    /// Timer of the next check for the end of another job's transaction.
    foreign_timer: Option<TimerId>,
}

/// A fault that serves fetches from `records` before the requested offset, until a deadline.
#[derive(Clone, Copy, Debug)]
struct RewindFault {
    request: u32,
    records: u64,
    until: Instant,
    /// Whether the first effect has been reported.
    is_reported: bool,
}

impl Broker {
    pub(super) fn new(kafka: KafkaSettings, setup: &ServiceSetup<'_>) -> Self {
        let KafkaSettings { partitions: sink_partitions, group, .. } = kafka;
        let ServiceSetup { cluster, service, input, .. } = *setup;
        let (deployments, count) = (&cluster.deployments, input.partitions.len() as u16);
        let spouts = || {
            let all_spouts = deployments.topologies().flat_map(|topology| topology.spouts());
            all_spouts.filter(|spout| spout.service == Some(service))
        };
        let partitions = (0..count).filter(|partition_number| {
            spouts().any(|spout| spout.partitions.contains(partition_number))
        });
        let commits = cluster.recovery.acking().is_some() || !cluster.auto_commits.is_empty();
        // Request logs are needed if the job commits offsets, writes output or keeps changelogs
        // here.
        let has_requests = commits && spouts().next().is_some()
            || deployments.sinks().iter().any(|sink| sink.service == Some(service))
            || cluster.changelog_service() == Some(service);
        let is_replicated = setup.nodes().len() > 1;
        let layout = Arc::new(LogLayout::new(cluster, service, sink_partitions));
        let numbers = if has_requests { 0..layout.count } else { 0..0 };
        // Request logs are numbered after the input partitions, interleaved across all services.
        let services = deployments.topologies().map(|job| job.services().len()).fold(1, Ord::max);
        let partition_of = |number: u16| Partition(count + service.0 + number * services as u16);
        let logs = BrokerLogs::new(LogSetup {
            service: &setup.binding().name,
            input,
            partitions: partitions.map(Partition).collect(),
            retention: cluster.retention,
            requests: numbers.clone().map(partition_of).collect(),
            snapshot_after: cluster.sink.rewrite_after,
            is_replicated,
        });
        let requests = numbers.map(|number| {
            let layout = Arc::clone(&layout);
            let partition = partition_of(number);
            let is_named = setup.resource() == Resource::Service;
            let log = LogSettings { layout, number, partition, kafka, is_named };
            let group = group.filter(|_| number == COORDINATOR_LOG);
            RequestLog::new(
                logs.input_count() + usize::from(number),
                BrokerState::new(cluster, service, sink_partitions, log),
                group.map(|settings| HostedMembers::new(cluster, settings)),
                is_replicated,
                cluster.sink.service,
            )
        });
        Broker {
            replicas: is_replicated.then(|| Box::new(ReplicaManager::new(kafka, setup, &logs))),
            requests: requests.collect(),
            layout,
            drained: alloc::vec![false; logs.input_count()],
            logs,
            fence: Fence::new(setup.resource()),
            replies: Replies::default(),
            rewind_fault: None,
            waiting: SortedMap::new(),
            next_token: 0,
            foreign_timer: None,
            fetch_wait: cluster.recovery.fetch_wait(),
        }
    }

    /// Returns the end of a partition's records on this broker's disk. Returns `None` without
    /// replication, or while the broker is loading its logs.
    pub fn durable_end(&self, partition: Partition) -> Option<u64> {
        let is_known = self.replicas.is_some() && self.logs.is_ready();
        self.logs
            .index_of(partition)
            .filter(|_| is_known)
            .map(|log_index| self.logs.durable_end(log_index))
    }

    /// Returns the topic that another job reads, once it has ended.
    pub fn sealed_topic(&self) -> Option<TopicContents> {
        let cluster = &self.requests.first()?.state.cluster;
        let sink = cluster.shared_topics.published?.sink;
        self.read_topic()?.contents(|id| cluster.topology.component_of(id.task).id == sink)
    }

    /// Whether this broker is the coordinator and all sink topics are compacted, so that it can
    /// list their rows.
    pub fn lists_rows(&self) -> bool {
        self.requests.first().is_some_and(|log| log.is_reported && log.state.keeps_all_rows())
    }

    /// Lists the rows of each log from its newest leader. Returns `None` unless `brokers` includes
    /// a leader for every log.
    pub fn rows_among(&self, brokers: &[&Broker]) -> Option<Vec<Observation>> {
        let mut rows = self.lists_rows().then(Vec::new)?;
        for number in 0..self.requests.len() {
            rows.extend(leading_state(brokers, number)?.rows());
        }
        rows.push(Observation::RowsKept { rows: rows.len() as u64 });
        Some(rows)
    }

    /// Returns the open sink transactions, if this broker is their coordinator: the task and
    /// generation of each, and the checkpoint that has ended it.
    pub fn open_transactions(
        &self,
    ) -> impl Iterator<Item = (TaskId, Generation, Option<CheckpointId>)> {
        let led = self.requests.first().filter(|log| log.is_reported);
        led.into_iter().flat_map(|log| log.state.sinks.open())
    }

    /// Whether this broker leads a topic between tasks with batches that `task` has not consumed.
    pub fn has_batches_for(&self, task: TaskId) -> bool {
        let mut led = self.requests.iter().filter(|log| log.is_reported);
        led.any(|log| log.state.changelogs.has_batches_for(task, &log.state.topics))
    }

    /// Whether every log has a leader among `brokers`, and the other logs have confirmed all of its
    /// markers and records.
    pub fn is_settled(&self, brokers: &[&Broker]) -> bool {
        let is_settled = |log| leading_state(brokers, log).is_some_and(BrokerState::is_settled);
        self.replicas.is_none() || (0..self.requests.len()).all(is_settled)
    }

    /// Returns (partition, epoch, broker) for each in-sync replica of the partitions that this
    /// broker leads.
    pub fn in_sync(&self) -> impl Iterator<Item = (Partition, u32, NodeId)> {
        self.replicas.iter().flat_map(|replicas| replicas.in_sync())
    }

    /// Returns the brokers that have yet to confirm markers or records that this one has sent them.
    pub fn awaited_leaders(&self) -> impl Iterator<Item = NodeId> {
        let led = self.requests.iter().filter(|log| log.is_reported);
        led.flat_map(|log| log.state.awaited_logs()).filter_map(|number| {
            self.replicas.as_ref()?.leader_node(self.requests[usize::from(number)].log)
        })
    }
}

/// Returns the newest state of a log among `brokers`, if the broker that has it is a leader.
fn leading_state<'a>(brokers: &[&'a Broker], number: usize) -> Option<&'a BrokerState> {
    let replicas = brokers.iter().map(|&broker| &broker.requests[number]);
    let newest = replicas.max_by_key(|log| (log.applied, log.is_reported))?;
    newest.is_reported.then_some(&newest.state)
}

impl ServiceProcess for Broker {
    fn timer_role(&self, timer: IdleTimer) -> TimerRole {
        let is_expiry = self.requests.first().is_some_and(|log| log.has_timer(timer.id));
        let is_replicated =
            self.replicas.as_ref().is_none_or(|replicas| replicas.is_idle(&self.logs));
        let is_settled = self.requests.iter().all(|log| log.state.is_settled());
        let is_held_back = self.foreign_timer.is_some();
        TimerRole::Poll.only_if(is_replicated && !is_expiry && is_settled && !is_held_back)
    }

    fn on_skip(&mut self, skip: QuietSkip) {
        if let Some(replicas) = &mut self.replicas {
            replicas.on_skip(skip.length);
        }
        self.requests.iter_mut().for_each(|requests| requests.on_skip(skip.length));
    }

    fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        // First handle storage, replication and datagrams. Client connections and their fetch
        // timers are handled below.
        match (&event, &mut self.replicas) {
            (Event::Start, _) => {
                self.fence.on_start(cx);
                if !self.logs.input().repeats.is_empty() && cx.bug(bugs::PUBLISHED_TWICE) {
                    self.logs.set_input(self.logs.input().with_duplicates());
                }
                self.logs.start(cx);
            }
            (Event::Disk { ticket, result }, replicas) => {
                let has_advanced = self.logs.on_disk(*ticket, result.as_ref(), cx);
                match (has_advanced, replicas, self.requests.first()) {
                    (Err(_), ..) => return cx.exit(),
                    (Ok(true), Some(replicas), _) => replicas.on_durable(&mut self.logs, cx),
                    (Ok(true), None, Some(requests)) => {
                        let durable_end = self.logs.durable_end(requests.log);
                        self.logs.log_mut(requests.log).set_high_watermark(durable_end);
                    }
                    _ => {}
                }
                self.on_logs_changed(cx);
            }
            // Refuse connections until the logs are loaded. Other brokers repeat their messages.
            (Event::Received { conn, .. }, _) if !self.logs.is_ready() => return cx.close(*conn),
            (Event::Datagram { .. }, _) if !self.logs.is_ready() => return,
            (Event::Timer { timer, .. }, _)
                if self.requests.first().is_some_and(|log| log.has_timer(*timer)) =>
            {
                self.requests.iter_mut().for_each(|requests| requests.on_expiry_timer());
                return self.on_logs_changed(cx);
            }
            (Event::Timer { timer, .. }, _) if self.foreign_timer == Some(*timer) => {
                self.foreign_timer = None;
                return self.on_logs_changed(cx);
            }
            (Event::Timer { timer, .. }, Some(replicas)) => {
                let is_handled = replicas.on_timer(*timer, &mut self.logs, cx);
                if is_handled {
                    return self.on_logs_changed(cx);
                }
            }
            (Event::Datagram { from, message: Message::Service(request) }, _)
                if request.body::<Ping>().is_some() =>
            {
                return cx.send(*from, Message::service(request.client, Ping));
            }
            (Event::Datagram { from, message: Message::Service(request) }, Some(replicas))
                if request.body::<MetadataRequest>().is_some() =>
            {
                let leaders = self.requests.iter().filter_map(|requests| {
                    Some((requests.state.log.number, replicas.leadership(requests.log)?))
                });
                let reply = MetadataReply(leaders.collect());
                return cx.send(*from, Message::service(request.client, reply));
            }
            (Event::Datagram { from, message }, Some(replicas)) => {
                if let Message::Service(envelope) = message
                    && let Some(message) = envelope.body::<Replication>()
                {
                    replicas.on_message(message, &mut self.logs, cx);
                } else if let Message::Service(envelope) = message
                    && let Some(LogRequest { log, change }) = envelope.body()
                {
                    self.append_as_leader(*log, change.clone(), cx);
                } else {
                    replicas.on_controller_reply(*from, message, &mut self.logs, cx);
                }
                return self.on_logs_changed(cx);
            }
            _ => {}
        }
        let (conn, message) = match event {
            Event::Posted { message: Message::Console(command) } => {
                return self.on_console(command, cx);
            }
            Event::Received { conn, message, .. } => (conn, message),
            Event::Timer { token, .. } => {
                let waiting = self.waiting.remove(&token);
                if let Some((fetch, conn)) = waiting {
                    self.on_fetch(&fetch, true, conn, cx);
                }
                return;
            }
            Event::Closed { conn, reason, .. } => {
                self.requests.iter_mut().for_each(|requests| requests.on_closed(conn, reason, cx));
                return self.waiting.retain(|_, (_, other)| *other != conn);
            }
            _ => return,
        };
        match message {
            Message::Fence { generation, spared } => {
                self.replies.write(conn, self.fence.on_request(generation, spared, cx), cx);
            }
            Message::Service(request)
                if request.body::<Fetch>().is_some() || request.body::<JoinedFetch>().is_some() =>
            {
                self.on_fetch(&request, false, conn, cx);
            }
            Message::Service(request) => self.on_request(request, conn, cx),
            _ => {}
        }
    }
}

impl Broker {
    /// Whether this broker leads the request log with this number, and takes requests for it.
    fn leads(&self, number: usize, cx: &mut Cx) -> bool {
        let Some(RequestLog { log, .. }) = self.requests.get(number) else { return false };
        self.replicas.as_ref().is_none_or(|replicas| replicas.takes_requests(*log, cx))
    }

    /// Appends a change if this broker leads the log. Otherwise drops it, and its sender retries.
    fn append_as_leader(&mut self, log: u16, change: StateChange, cx: &mut Cx) {
        if self.logs.is_ready() && self.leads(log.into(), cx) {
            self.requests[usize::from(log)].append(change, None, &mut self.logs, cx);
            self.on_appended(cx);
        }
    }

    /// Applies the committed entries of all request logs and sends their outgoing requests. Then
    /// takes snapshots and appends empty entries, if they are due.
    fn advance_requests(&mut self, cx: &mut Cx) {
        for number in 0..self.requests.len() {
            let is_leader = self.leads(number, cx);
            self.requests[number].advance(is_leader, &mut self.logs, &mut self.replies, cx);
            for request in self.requests[number].outbox.drain(..) {
                let log_index = self.logs.input_count() + usize::from(request.log);
                if let Some(replicas) = &self.replicas
                    && let Some(leadership) = replicas.leadership(log_index)
                {
                    replicas.send(leadership.leader.into(), request, cx);
                }
            }
        }
        // Another job may read any record again, so the entries of its topic stay.
        if self.logs.is_snapshot_due() && self.read_topic().is_none() {
            self.requests.iter_mut().for_each(|log| log.take_snapshot(&mut self.logs, cx));
            self.logs.rewrite(cx);
        }
        for number in 0..self.requests.len() {
            if self.leads(number, cx) && self.requests[number].append_if_due(&mut self.logs, cx) {
                self.on_appended(cx);
            }
        }
        // While another job's open transaction holds back records, poll for its end.
        if self.foreign_timer.is_none()
            && let Some(age) = self.requests.iter().filter_map(|log| log.held_back(cx)).max()
        {
            cx.detail(&HeldBack(age));
            self.foreign_timer = Some(cx.set_timer(Lane(0), COMMIT_WAIT, 0));
        }
    }

    /// Applies the entries that are newly committed.
    fn on_logs_changed(&mut self, cx: &mut Cx) {
        let was_sealed = self.read_topic().is_some_and(|topic| topic.is_sealed());
        if self.logs.is_ready() && !self.requests.is_empty() {
            self.advance_requests(cx);
        }
        self.wake_joined_fetches(was_sealed, cx);
        self.clean_up_if_due(cx);
    }

    /// Returns this broker's replicas of the topic that another job reads, if there is one.
    fn read_topic(&self) -> Option<TopicReplicas<'_>> {
        let topic_in = |log: u16| self.requests.get(usize::from(log))?.state.read_topic();
        let coordinator = topic_in(COORDINATOR_LOG)?;
        Some(TopicReplicas {
            coordinator,
            partitions: self.layout.read.clone().filter_map(topic_in).collect(),
        })
    }

    /// Answers the waiting fetches of another job that now get records or the end of the topic.
    fn wake_joined_fetches(&mut self, was_sealed: bool, cx: &mut Cx) {
        let Some(topic) = self.read_topic() else { return };
        let is_due = |request: &Envelope| {
            request.body::<JoinedFetch>().is_some_and(|joined| {
                topic.is_sealed() != was_sealed || topic.has_records(&joined.fetch)
            })
        };
        let due = self.waiting.iter().filter(|(_, (request, _))| is_due(request));
        let due: Vec<u64> = due.map(|(token, _)| *token).collect();
        for token in due {
            let (request, conn) = self.waiting.remove(&token).expect("it was waiting");
            self.on_fetch(&request, true, conn, cx);
        }
    }

    fn on_appended(&mut self, cx: &mut Cx) {
        self.logs.sync(cx);
        if let Some(replicas) = &mut self.replicas {
            replicas.on_appended(cx);
        }
    }

    fn clean_up_if_due(&mut self, cx: &mut Cx) {
        if self.logs.is_ready() && self.logs.is_cleanup_due(cx.elapsed()) {
            (0..self.logs.input_count()).for_each(|log_index| self.receive_input(log_index, cx));
            self.logs.clean_up(cx);
        }
    }

    /// Appends the records that have arrived at a sole broker. This needs no timer, because nobody
    /// sees them before the next request. With several brokers, leaders append them as they arrive.
    fn receive_input(&mut self, log_index: usize, cx: &mut Cx) {
        if self.replicas.is_none() {
            self.logs.produce(log_index, cx);
        }
    }

    /// Handles a request for a request log. A broker that does not lead it closes the connection,
    /// so that the client looks for the leader (Kafka's `NOT_LEADER_OR_FOLLOWER`).
    fn on_request(&mut self, request: Arc<Envelope>, conn: ConnId, cx: &mut Cx) {
        let log = usize::from(match request.body::<LogRequest>() {
            Some(request) => request.log,
            None if request.client.is_changelog => self.layout.log_of(request.client.task),
            None => COORDINATOR_LOG,
        });
        // Records without `acks=all` need no other replica, so even a fenced leader accepts them.
        let needs_no_replica = |requests: &RequestLog| {
            requests.state.log.kafka.acks != Acks::All
                && request.body::<LogRequest>().is_some_and(|sent| sent.log != COORDINATOR_LOG)
                && self.replicas.as_ref().is_some_and(|replicas| replicas.is_leader(requests.log))
        };
        let is_leader = self.leads(log, cx) || self.requests.get(log).is_some_and(needs_no_replica);
        let Some(requests) = self.requests.get_mut(log).filter(|_| is_leader) else {
            self.replies.forget(conn);
            return cx.close(conn);
        };
        let ClientId { task, generation, .. } = request.client;
        if self.fence.newest() > Generation(0) {
            // The job's coordinator waits for only one of several brokers to be fenced, so a
            // request from a newer generation also raises the fence.
            let implied = if self.replicas.is_some() { generation } else { Generation(0) };
            // A deposed coordinator may have sent a restarted broker an older generation.
            let generation = requests.newest_generation(&self.logs).max(implied);
            self.fence.raise(generation, &Default::default(), cx);
        }
        if self.fence.admits(generation, task, conn, cx) {
            requests.on_request(conn, request, &mut self.logs, &mut self.replies, cx);
            self.on_appended(cx);
        }
    }

    /// Answers a fetch. If there are no records, delays the reply (long polling), unless the fetch
    /// has already `waited`.
    fn on_fetch(&mut self, request: &Arc<Envelope>, waited: bool, conn: ConnId, cx: &mut Cx) {
        // The fence does not apply to the generations of another job.
        if let Some(JoinedFetch { fetch, max_wait }) = request.body() {
            cx.spend(Lane(0), FETCH_CPU);
            let topic = self.read_topic().expect("the job fetches from the service of the sink");
            if !waited && !topic.has_records(fetch) {
                return self.hold_fetch(request, conn, *max_wait, cx);
            }
            let logs = self.layout.read.clone().chain([COORDINATOR_LOG]);
            let logs = logs.map(|number| self.requests[usize::from(number)].log);
            if !topic.has_records(fetch) && !topic.is_sealed() && self.is_any_stale(logs, cx.now())
            {
                self.replies.forget(conn);
                return cx.close(conn);
            }
            let limit =
                if cx.buggify(BuggifyPoint::FetchShort) { 1 } else { u64::from(fetch.limit) };
            let reply = Message::service(request.client, topic.reply(fetch, limit));
            return self.replies.write(conn, reply, cx);
        }
        let fetch: &Fetch = request.body().expect("the caller has checked its type");
        if !self.fence.admits(fetch.generation, fetch.task, conn, cx) {
            return;
        }
        cx.spend(Lane(0), FETCH_CPU);
        self.clean_up_if_due(cx);
        let limit = if cx.buggify(BuggifyPoint::FetchShort) { 1 } else { u64::from(fetch.limit) };
        let (mut ranges, mut trimmed) = (Vec::new(), Vec::new());
        for &(partition, from) in &fetch.from {
            let log_index =
                self.logs.index_of(partition).expect("a spout reads from its own service");
            self.receive_input(log_index, cx);
            let Range { start, end } = self.logs.readable(log_index);
            if from < start {
                cx.probe(Probe::InputTrimmed);
                let event = InputEvent::Trimmed { partition, asked: from, start };
                cx.observe(Observation::Input(event));
                trimmed.push((partition, from, start));
                continue;
            }
            // An input partition has no gaps, and its offsets are those of the shared records.
            let from = self.apply_rewind(from, start, cx);
            let to = end.min(from + limit);
            if from < to {
                ranges.push((partition, from, to));
            }
            self.report_if_drained(log_index, to, cx);
        }
        if ranges.is_empty() && trimmed.is_empty() {
            if !waited {
                return self.delay_fetch(request, fetch, conn, cx);
            }
            let logs =
                fetch.from.iter().filter_map(|(partition, _)| self.logs.index_of(*partition));
            // Closing the connection makes the client try another broker. The consumers of a fenced
            // leader get no error, and stay.
            let seems_fenced = self.replicas.as_ref().is_some_and(|replicas| {
                logs.clone().any(|log_index| replicas.seems_fenced(log_index, cx.now()))
            });
            if !seems_fenced && self.is_any_stale(logs, cx.now()) {
                self.replies.forget(conn);
                return cx.close(conn);
            }
        }
        let records = Records { trimmed, ..Records::reply(fetch, self.logs.input(), ranges) };
        self.replies.write(conn, Message::service(request.client, records), cx);
    }

    /// Whether the readers of any of these logs should try another broker.
    fn is_any_stale(&self, mut logs: impl Iterator<Item = usize>, now: Instant) -> bool {
        self.replicas.as_ref().is_some_and(|replicas| {
            logs.any(|log_index| replicas.is_stale(log_index, &self.logs, now))
        })
    }

    /// Delays a fetch until a record arrives in one of its partitions, or the maximum wait is over.
    fn delay_fetch(&mut self, request: &Arc<Envelope>, fetch: &Fetch, conn: ConnId, cx: &mut Cx) {
        let next = self.logs.input().next_arrival(&fetch.from, cx.elapsed());
        let mut after = next.map_or(self.fetch_wait, |next| next.min(self.fetch_wait));
        if self.replicas.is_some() {
            after = after.max(COMMIT_WAIT);
        }
        self.hold_fetch(request, conn, after, cx);
    }

    /// Parks a fetch, to be handled again when `after` has elapsed.
    fn hold_fetch(&mut self, request: &Arc<Envelope>, conn: ConnId, after: Span, cx: &mut Cx) {
        let token = self.next_token;
        self.next_token += 1;
        self.waiting.insert(token, (Arc::clone(request), conn));
        cx.set_timer(Lane(0), after, token);
    }

    /// Handles a fault request from the console.
    fn on_console(&mut self, console: ConsoleMessage, cx: &mut Cx) {
        let ConsoleMessage { number: request, request: command } = console;
        let now = cx.elapsed();
        match command {
            ConsoleRequest::Rewind { records, duration } => {
                let (records, until) = (records.into(), now + duration);
                self.rewind_fault =
                    Some(RewindFault { request, records, until, is_reported: false });
            }
            ConsoleRequest::Seal => {
                for log in self.layout.read.clone().chain([COORDINATOR_LOG]) {
                    self.append_as_leader(log, StateChange::Seal, cx);
                }
            }
            ConsoleRequest::LoseChanges(_) => {}
            ConsoleRequest::Trim { keep } => {
                for log_index in 0..self.logs.input_count() {
                    self.receive_input(log_index, cx);
                    let (readable, name) =
                        (self.logs.readable(log_index), self.logs.name(log_index).clone());
                    let start = readable.end.saturating_sub(keep.into());
                    if start > readable.start {
                        let deleted = self.logs.topics.delete_records(&name, Some(start));
                        let partition = self.logs.partition(log_index);
                        let start = deleted.expect("the offset is readable");
                        let event = InputEvent::Truncated { request, partition, start };
                        cx.observe(Observation::Input(event));
                    }
                }
            }
        }
    }

    /// Returns the offset from which a fetch is served, which is earlier during a rewind fault.
    fn apply_rewind(&mut self, from: u64, start: u64, cx: &mut Cx) -> u64 {
        let Some(fault) = self.rewind_fault.as_mut().filter(|fault| cx.elapsed() < fault.until)
        else {
            return from;
        };
        let rewound = from.saturating_sub(fault.records).max(start);
        if rewound < from {
            cx.probe(Probe::FetchRewound);
            if !fault.is_reported {
                fault.is_reported = true;
                cx.observe(Observation::Input(InputEvent::Rewound { request: fault.request }));
            }
        }
        rewound
    }

    /// Reports, once per partition, that a fetch ending at `to` has reached the partition's last
    /// record.
    fn report_if_drained(&mut self, log_index: usize, to: u64, cx: &mut Cx) {
        let partition = self.logs.partition(log_index);
        if to == self.logs.records(log_index).len() && !self.drained[log_index] {
            self.drained[log_index] = true;
            cx.observe(Observation::PartitionDrained { partition });
        }
    }
}

//! The producer of a sink that writes to several brokers.
//!
//! It numbers its requests to each [log](super::layout), and keeps them until they are answered.
//! It waits for a leader until their connection ends, as it does when a request times out, and then
//! asks all brokers for the leaders. A new leader gets the requests again, and drops the duplicates
//! (KIP-98). With `acks=0`, records count as answered when they are sent.
//!
//! Each partition of the sink's topic is one replicated *log*, and the transaction coordinator has
//! another.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::sink::{SinkContext, SinkProgress};
use stormglass_cluster::model::command::LeaderAndIsr;
use stormglass_cluster::model::sink_output::{SinkOutput, TextRecord, TransactionRecords};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{ColdSort, SortedMap};
use stormglass_sim::time::Span;

use super::layout::{COORDINATOR_LOG, LogLayout};
use super::messages::{EntryResult, LogReply, MetadataReply, MetadataRequest, SinkRequest};
use super::model::partitioner::partition_of;
use super::settings::{Acks, KafkaSettings};
use super::state::entry::{LogRequest, StateChange, UpsertedRow};

/// Kafka's `retry.backoff.ms` and `retry.backoff.max.ms`.
const MIN_BACKOFF: Span = Span::millis(100);
const MAX_BACKOFF: Span = Span::secs(1);
/// Time without an answer after which the sink fails (Kafka's `delivery.timeout.ms`).
const DELIVERY_TIMEOUT: Span = Span::secs(120);

#[derive(Clone, Debug, Default)]
pub(super) struct SinkProducer {
    id: u64,
    acks: Acks,
    /// Number of requests to all logs.
    requests: u32,
    /// Logs of the partitions of the topic.
    partitions: Range<u16>,
    /// The partitions for the task's records without a key, used in turn.
    own_partitions: VecDeque<u16>,
    routes: SortedMap<u16, Route>,
    /// Requests in order, starting with the oldest unanswered one.
    queue: VecDeque<QueuedRequest>,
    /// Number of requests at the front of `queue` that need not wait for an earlier one.
    released: usize,
    /// Time for which the oldest request will have waited when the timer fires.
    waited: Span,
    has_timer: bool,
}

/// The leader of one log, and the sequence number of the next request to it.
#[derive(Clone, Copy, Debug, Default)]
struct Route {
    /// `None` if unknown, or after a lost connection.
    leader: Option<NodeId>,
    leader_epoch: u32,
    next_sequence: u32,
}

#[derive(Clone, Debug)]
struct QueuedRequest {
    request: LogRequest,
    sequence: u32,
    is_answered: bool,
    /// Reported when this request and all earlier ones are answered.
    progress: Vec<SinkProgress>,
}

impl QueuedRequest {
    fn send(&mut self, leader: NodeId, acks: Acks, cx: &mut SinkContext) {
        cx.send_to(leader, self.request.clone());
        self.is_answered = acks == Acks::Nobody && self.request.change.plain_outputs().is_some();
    }

    /// Reports the progress that an answered request completes.
    fn report(self, acks: Acks, cx: &mut SinkContext) {
        let (task, generation) = (cx.id().task, cx.id().generation);
        let at_risk = self.request.change.plain_outputs().filter(|_| acks != Acks::All);
        for &SinkOutput { root, child, fingerprint: print } in at_risk.unwrap_or_default() {
            let event = InputEvent::Acknowledged { task, generation, root, child, print };
            cx.host().observe(Observation::Input(event));
        }
        self.progress.into_iter().for_each(|progress| cx.report(progress));
    }
}

impl SinkProducer {
    pub(super) fn connect(settings: &KafkaSettings, cx: &mut SinkContext) -> Self {
        let KafkaSettings { partitions, acks, .. } = *settings;
        let (cluster, task) = (cx.cluster(), cx.id().task);
        let sink = cluster.topology.component_of(task);
        let layout = LogLayout::new(cluster, sink.service.expect("a sink has one"), partitions);
        let topic = layout.sinks.into_iter().find(|(name, _)| *name == sink.name);
        let (_, partitions) = topic.expect("a sink has a topic");
        let first = usize::from(task.0 - sink.first_task.0) % partitions.len();
        let own_partitions =
            partitions.clone().skip(first).step_by(sink.parallelism.into()).collect();
        let id = cx.host().below(u64::MAX);
        request_metadata(cx);
        SinkProducer { id, acks, partitions, own_partitions, ..SinkProducer::default() }
    }

    pub(super) fn send(&mut self, request: &SinkRequest, cx: &mut SinkContext) {
        self.distribute(StateChange::of_sink(request, cx.cluster()));
        match self.queue.back_mut() {
            Some(last) => last.progress.extend(request.progress()),
            None => {
                if let Some(progress) = request.progress() {
                    cx.report(progress);
                }
            }
        }
        self.advance(cx);
    }

    /// Splits a change into requests to the partitions and to the coordinator.
    fn distribute(&mut self, change: StateChange) {
        match change {
            // A flush only waits for the earlier requests.
            StateChange::Nothing => {}
            StateChange::Write(id, checkpoint, records) => {
                // Sort by log, so that each partition gets one batch.
                let mut routed = self.route(&records);
                routed.cold_sort_by_key(|place| *place);
                let (parts, mut outputs) = (split(&records, &routed), records.outputs.clone());
                // Register each partition with the coordinator. The first of these requests also
                // carries the ids of all records.
                for (log, _) in &parts {
                    let outputs = core::mem::take(&mut outputs);
                    let names = Arc::new(TransactionRecords { outputs, ..Default::default() });
                    self.enqueue(COORDINATOR_LOG, StateChange::AddPartition(id, *log, names));
                }
                for (log, part) in parts {
                    self.enqueue(log, StateChange::Write(id, None, part));
                }
                if checkpoint.is_some() {
                    let pre_commit = StateChange::Write(id, checkpoint, Arc::default());
                    self.enqueue(COORDINATOR_LOG, pre_commit);
                }
            }
            StateChange::Append(records) => {
                for (log, part) in split(&records, &self.route(&records)) {
                    self.enqueue(log, StateChange::Append(part));
                }
            }
            StateChange::Upsert(rows, bytes, texts) => {
                let mut parts: SortedMap<u16, (Vec<UpsertedRow>, Vec<TextRecord>)> =
                    SortedMap::new();
                for (row_index, row) in rows.iter().enumerate() {
                    let by_key = partition_of(&row.key.to_le_bytes(), self.partitions.len() as u32);
                    let index = texts.get(row_index).map_or(by_key, |text| text.partition) as u16;
                    let (part, part_texts) =
                        parts.entry(self.partitions.start + index).or_default();
                    part.push(*row);
                    part_texts.extend(texts.get(row_index).cloned());
                }
                for (log, (part, texts)) in parts {
                    let share = bytes * part.len() as u64 / rows.len() as u64;
                    self.enqueue(log, StateChange::Upsert(part, share, texts));
                }
            }
            change => self.enqueue(COORDINATOR_LOG, change),
        }
    }

    /// Returns the target log and the index of each record. Records that another job reads specify
    /// their partition.
    fn route(&mut self, records: &TransactionRecords) -> Vec<(u16, usize)> {
        // Other records stick to one partition until they are acknowledged.
        if self.queue.is_empty() {
            self.own_partitions.rotate_left(1);
        }
        let explicit_log = |text: &TextRecord| self.partitions.start + text.partition as u16;
        let log =
            |index: usize| records.texts.get(index).map_or(self.own_partitions[0], explicit_log);
        (0..records.outputs.len()).map(|index| (log(index), index)).collect()
    }

    fn enqueue(&mut self, log: u16, change: StateChange) {
        let route = self.routes.entry(log).or_default();
        let sequence = route.next_sequence;
        route.next_sequence += 1;
        self.requests += 1;
        let (producer, order) = (self.id, self.requests);
        let change = StateChange::Sequenced { producer, sequence, order, change: change.into() };
        let (request, progress) = (LogRequest { log, change }, Vec::new());
        self.queue.push_back(QueuedRequest { request, sequence, is_answered: false, progress });
    }

    /// Sends the requests that are due. Requests to the coordinator and to the partitions
    /// alternate: a partition is added to the transaction before its records are sent, and the
    /// records precede the pre-commit.
    fn release(&mut self, cx: &mut SinkContext) {
        let is_for_coordinator = |queued: &QueuedRequest| queued.request.log == COORDINATOR_LOG;
        while let Some(next) = self.queue.get(self.released)
            && is_for_coordinator(next) == is_for_coordinator(&self.queue[0])
        {
            if let Some(leader) = self.leader_of(next) {
                self.queue[self.released].send(leader, self.acks, cx);
            }
            self.released += 1;
        }
    }

    fn leader_of(&self, queued: &QueuedRequest) -> Option<NodeId> {
        self.routes.get(&queued.request.log)?.leader
    }

    /// Reports the answered requests, and sends the next ones.
    fn advance(&mut self, cx: &mut SinkContext) {
        self.release(cx);
        while let Some(answered) = self.queue.pop_front_if(|queued| queued.is_answered) {
            answered.report(self.acks, cx);
            (self.released, self.waited) = (self.released - 1, Span::ZERO);
            self.release(cx);
        }
        if !self.queue.is_empty() && !self.has_timer {
            let backoff = self.waited.clamp(MIN_BACKOFF, MAX_BACKOFF);
            (self.waited, self.has_timer) = (self.waited + backoff, true);
            cx.set_timer(backoff, 0);
        }
    }

    /// Returns the result of a request, if the event is its first answer.
    pub(super) fn on_event<'a>(
        &mut self,
        event: ClientEvent<'a>,
        cx: &mut SinkContext,
    ) -> Option<&'a EntryResult> {
        match event {
            ClientEvent::Reply { message, .. } => match message.body() {
                Some(MetadataReply(leaders)) => self.on_metadata(leaders, cx),
                None => return self.on_reply(message.body()?, cx),
            },
            ClientEvent::Disconnected { from } => {
                for route in self.routes.values_mut() {
                    route.leader.take_if(|leader| *leader == from);
                }
            }
            ClientEvent::Timer(_) if self.waited >= DELIVERY_TIMEOUT => cx.fail(),
            ClientEvent::Timer(_) => {
                if self.queue.iter().any(|queued| self.leader_of(queued).is_none()) {
                    request_metadata(cx);
                }
                self.has_timer = false;
                self.advance(cx);
            }
        }
        None
    }

    fn on_reply<'a>(
        &mut self,
        reply: &'a LogReply,
        cx: &mut SinkContext,
    ) -> Option<&'a EntryResult> {
        let mut unanswered =
            self.queue.range_mut(..self.released).filter(|queued| !queued.is_answered);
        let queued = unanswered.find(|pending| {
            pending.request.log == reply.log && pending.sequence == reply.sequence
        })?;
        queued.is_answered = !reply.result.is_refused;
        self.advance(cx);
        Some(&reply.result)
    }

    /// Adopts newer or previously unknown leaders, resends their unanswered requests, and closes
    /// the connections to brokers that lead no log.
    fn on_metadata(&mut self, leaders: &[(u16, LeaderAndIsr)], cx: &mut SinkContext) {
        for &(log, LeaderAndIsr { epoch, leader, .. }) in leaders {
            let route = self.routes.entry(log).or_default();
            if epoch < route.leader_epoch {
                continue;
            }
            let leader = cx.nodes()[usize::from(leader)];
            route.leader_epoch = epoch;
            if route.leader.replace(leader) == Some(leader) {
                continue;
            }
            for queued in self.queue.range_mut(..self.released) {
                if queued.request.log == log && !queued.is_answered {
                    queued.send(leader, self.acks, cx);
                }
            }
        }
        self.advance(cx);
        cx.close(|broker| self.routes.values().all(|route| route.leader != Some(broker)));
    }
}

/// Returns a batch for each run of records with the same log.
fn split(
    records: &TransactionRecords,
    routed: &[(u16, usize)],
) -> Vec<(u16, Arc<TransactionRecords>)> {
    let batch = |run: &[(u16, usize)]| TransactionRecords {
        outputs: run.iter().map(|(_, index)| records.outputs[*index]).collect(),
        value_bytes: records.value_bytes * run.len() as u64 / routed.len() as u64,
        texts: run.iter().filter_map(|(_, index)| records.texts.get(*index).cloned()).collect(),
    };
    routed
        .chunk_by(|previous, next| previous.0 == next.0)
        .map(|run| (run[0].0, batch(run).into()))
        .collect()
}

fn request_metadata(cx: &mut SinkContext) {
    for broker in cx.nodes() {
        cx.send_datagram(*broker, MetadataRequest);
    }
}

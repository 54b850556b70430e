//! The RabbitMQ broker process: spouts consume its input queues, and sinks publish to it.
//!
//! A task fetches when it has capacity, and a record counts as delivered once the queue assigns it
//! to the task. A record is requeued when the task returns it or the connection closes. Another
//! task may then receive it while the first is still processing it. With automatic acks, a record
//! is sent only when its removal is durable.
//!
//! Of the input, the broker persists only which records are done; producers resend unconfirmed
//! records. After a crash all other records are delivered again in their original order. Those that
//! arrived before the restart are marked as redelivered, as in a classic queue of RabbitMQ.
//! They count as accepted, so a full queue refuses none of them.
//!
//! A record is *done* once it is acknowledged or dead-lettered. A `Root` identifies a record by
//! partition and offset.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{Partition, Root, ServiceId};
use stormglass_api::planted::BugSwitches;
use stormglass_api::topology::SourceKind;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::cluster::deployments::deployment_of;
use stormglass_cluster::connector::durable::DurableService;
use stormglass_cluster::connector::sink::{SinkBatch, SinkProgress};
use stormglass_cluster::connector::{ServiceProcess, ServiceSetup};
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::acking::Offsets;
use stormglass_cluster::message::fetch::{Fetch, Records};
use stormglass_cluster::message::service::ClientId;
use stormglass_cluster::services::replies::Replies;
use stormglass_sim::node::{ConnId, Event, Lane, TimerId};
use stormglass_sim::time::{Instant, Span};

use super::checker::BrokerReport;
use super::model::settings::QueueSettings;
use super::source::{RemovalQuery, Removals, Settlement};
use super::storage::{QueueStorage, StorageRequest};
use super::{RabbitMqSettings, bugs};

mod input_queue;

use input_queue::{InputQueue, QueueDeclaration, TaskConsumer};

const REQUEST_CPU: Span = Span::micros(5);
/// Minimum interval between checks for new records.
const MIN_POLL_INTERVAL: Span = Span::millis(1);

#[derive(Clone, Debug)]
pub(super) struct QueueBroker {
    cluster: Arc<Cluster>,
    service: ServiceId,
    settings: QueueSettings,
    storage: DurableService<QueueStorage>,
    replies: Replies,
    queues: Vec<InputQueue>,
    /// Fetches that wait for records.
    fetches: Vec<(ConnId, ClientId, Fetch)>,
    /// Time at which the process finished loading its file.
    ready_at: Option<Instant>,
    timer: Option<(Instant, TimerId)>,
}

impl QueueBroker {
    pub(super) fn new(setup: &ServiceSetup<'_>, settings: RabbitMqSettings) -> Self {
        let storage =
            QueueStorage::new(setup.cluster.deployments.clone(), settings.remove_duplicates);
        QueueBroker {
            cluster: Arc::clone(setup.cluster),
            service: setup.service,
            settings: settings.queue,
            storage: *DurableService::new(setup, storage),
            replies: Replies::default(),
            queues: Vec::new(),
            fetches: Vec::new(),
            ready_at: None,
            timer: None,
        }
    }

    /// Creates a queue for each spout that shares one, and for each partition of the others.
    fn declare_queues(&mut self, cx: &mut Cx) {
        let enabled = bugs::ALL.iter().copied().filter(|bug| cx.bug_is_on(*bug));
        let switches = BugSwitches::new(enabled).with_reports_all(cx.bugs_are_watched());
        let Cluster { deployments, recovery, .. } = &*self.cluster;
        let jobs = deployments.topologies().enumerate();
        let spouts = jobs.flat_map(|(index, job)| job.spouts().map(move |spout| (index, spout)));
        for (deployment, spout) in spouts.filter(|(_, spout)| spout.service == Some(self.service)) {
            let component = deployments.storage_id(deployment, spout.id);
            if self.queues.iter().any(|queue| queue.component == component) {
                continue;
            }
            let shared = QueueDeclaration {
                component,
                is_bound: deployment == 0,
                partitions: spout.partitions.clone(),
                exclusive: None,
                settings: self.settings,
                prefetch: recovery.acking().map(|acking| acking.max_pending),
                is_auto_ack: recovery.is_at_most_once(),
            };
            if spout.source.kind == SourceKind::SharedQueue {
                self.queues.push(InputQueue::new(shared, &switches, cx));
                continue;
            }
            for partition in spout.partitions.clone() {
                let ordered = QueueDeclaration {
                    partitions: partition..partition + 1,
                    exclusive: Some(Partition(partition)),
                    settings: QueueSettings { single_active_consumer: true, ..self.settings },
                    prefetch: None,
                    ..shared
                };
                self.queues.push(InputQueue::new(ordered, &switches, cx));
            }
        }
    }

    /// Handles a sink's publish, or a spout's fetch, settlement or query.
    fn on_request(&mut self, conn: ConnId, message: &Message, cx: &mut Cx) {
        let Message::Service(request) = message else { return };
        let client = request.client;
        cx.spend(Lane(0), REQUEST_CPU);
        if !self.storage.admits(client, conn, cx) {
            return;
        }
        if let Some(batch) = request.body::<SinkBatch>() {
            cx.show(message);
            let mut publisher = Some((conn, client));
            if publisher.take_if(|_| cx.bug(bugs::CONFIRMED_BEFORE_DURABLE)).is_some() {
                let confirmation = SinkProgress::Accepted(batch.len() as u32);
                self.replies.write(conn, Message::service(client, confirmation), cx);
            }
            return self.storage.submit(StorageRequest::Publish(batch.clone()), publisher, cx);
        }
        let spout = self.cluster.deployments.component_of(client.task, client.generation);
        let component =
            self.cluster.deployments.storage_id(deployment_of(client.generation), spout.id);
        let queues = self.queues.iter_mut().filter(|queue| {
            queue.component == component && queue.is_consumed_by(spout, client.task)
        });
        if let Some(fetch) = request.body::<Fetch>() {
            queues.for_each(|queue| queue.subscribe(conn, client, cx));
            self.fetches.retain(|(other, ..)| *other != conn);
            self.fetches.push((conn, client, fetch.clone()));
        } else if let Some(settlement) = request.body::<Settlement>() {
            queues.for_each(|queue| queue.settle(conn, settlement, cx));
        } else if let Some((query, storage)) =
            request.body::<RemovalQuery>().zip(self.storage.system())
        {
            let range = |first: &Root| Some((*first, storage.done.done_until(component, *first)?));
            let answer = Removals(query.0.iter().filter_map(range).collect());
            self.replies.write(conn, Message::service(client, answer), cx);
        } else if let Some((query, storage)) = request.body::<Offsets>().zip(self.storage.system())
        {
            let answer = Offsets { positions: storage.done.oldest(component), ..*query };
            self.replies.write(conn, Message::service(client, answer), cx);
        }
    }

    /// Removes the matching consumers and requeues their unacknowledged records.
    fn remove_consumers(&mut self, is_gone: impl Fn(ConnId, ClientId) -> bool, cx: &mut Cx) {
        self.fetches.retain(|(conn, client, _)| !is_gone(*conn, *client));
        let is_gone = |consumer: &TaskConsumer| is_gone(consumer.conn, consumer.client);
        self.queues.iter_mut().for_each(|queue| queue.remove_consumers(is_gone, cx));
    }

    /// Enqueues new records, replies to waiting fetches, and persists the records that are done.
    fn advance(&mut self, ready_at: Instant, cx: &mut Cx) {
        let Some(QueueStorage { done, .. }) = self.storage.system() else { return };
        let log = &self.cluster.input;
        let redelivered_until = (cx.incarnation() > 1).then_some(ready_at);
        for queue in self.queues.iter_mut().filter(|queue| queue.is_bound) {
            queue.enqueue_arrivals(log, done, redelivered_until, cx);
        }
        self.fetches.retain(|(conn, client, fetch)| {
            let mut ranges = Vec::new();
            for queue in &mut self.queues {
                queue.take_unsent(*conn, fetch.limit, done, &mut ranges, cx);
            }
            let waits = ranges.is_empty();
            if !waits {
                let reply = Message::service(*client, Records::reply(fetch, log, ranges));
                self.replies.write(*conn, reply, cx);
            }
            waits
        });
        let is_waiting = |conn| self.fetches.iter().any(|(other, ..)| *other == conn);
        let bound = self.queues.iter().filter(|queue| queue.is_bound);
        let next = bound.filter_map(|queue| queue.next_event(log, is_waiting)).min();
        // Keep one timer, for the earliest arrival or expiry.
        if let Some(next) = next.filter(|next| self.timer.is_none_or(|(due, _)| *next < due)) {
            if let Some((_, later)) = self.timer {
                _ = cx.cancel_timer(later);
            }
            let delay = next.since(cx.elapsed()).max(MIN_POLL_INTERVAL);
            self.timer = Some((next, cx.set_timer(Lane(0), delay, 0)));
        }
        for removal in self.queues.iter_mut().filter_map(InputQueue::take_removal) {
            self.storage.submit(removal, None, cx);
        }
    }
}

impl ServiceProcess for QueueBroker {
    fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        let now = cx.elapsed();
        cx.detail(&BrokerReport::EventBegan { now });
        self.replies.on_event(&event, cx);
        let mut is_handled = false;
        match &event {
            Event::Start => self.declare_queues(cx),
            _ if self.ready_at.is_none() => {}
            Event::Received { conn, message: request @ Message::Service(_), .. } => {
                self.on_request(*conn, request, cx);
                is_handled = true;
            }
            Event::Received { message: Message::Fence { generation, spared }, .. } => {
                // Drop the consumers of fenced generations. `spared` lists tasks whose older
                // generation may continue.
                self.remove_consumers(
                    |_, client| client.generation < spared.get(client.task).unwrap_or(*generation),
                    cx,
                );
            }
            Event::Closed { conn, .. } => self.remove_consumers(|other, _| other == *conn, cx),
            Event::Timer { .. } => self.timer = None,
            _ => {}
        }
        if !is_handled {
            self.storage.on_event(event, cx);
        }
        let Some(storage) = self.storage.system() else { return };
        if self.ready_at.is_none() {
            storage.report_recovered(cx);
        }
        let ready_at = *self.ready_at.get_or_insert(now);
        self.advance(ready_at, cx);
        cx.detail(&BrokerReport::EventEnded);
    }
}

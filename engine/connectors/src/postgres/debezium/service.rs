//! The service `debezium`: one process with a database, its application and the connector. Sources
//! fetch the connector's events by offset.
//!
//! The application's statements come from the scenario's input, so the disk stores only the number
//! of committed transactions. After a crash, the database recovers to that point, and the connector
//! starts from its saved offsets.
//!
//! A [`CaptureFault`] is injected through a console message, and is stored with that number. Once
//! the fault has lost a change, the process stops publishing, because the job's checkers expect the
//! complete event stream.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::component::Record;
use stormglass_api::ids::{Partition, ServiceId};
use stormglass_api::log::InputLog;
use stormglass_api::topology::Topology;
use stormglass_cluster::connector::source::{SourceContext, SourceReader, SourceSetup};
use stormglass_cluster::connector::{Connector, ServiceChecker, ServiceProcess, ServiceSetup};
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::console::{CaptureFault, ConsoleMessage, ConsoleRequest};
use stormglass_cluster::message::fetch::{Fetch, Records};
use stormglass_cluster::message::service::ClientId;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::quiet::{IdleTimer, TimerRole};
use stormglass_cluster::services::durable_value::DurableValue;
use stormglass_cluster::services::fence::Fence;
use stormglass_cluster::services::replies::Replies;
use stormglass_sim::node::{ConnId, Event, Lane};
use stormglass_sim::settings::settings;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Share;

use super::capture::{ChangeCapture, TableWorkload};
use super::checker::CaptureChecker;
use super::event::{CaptureEvent, CaptureReport};
use crate::postgres::bugs;

/// Time window in which commits are grouped into one write.
const LINGER: Span = Span::millis(20);
const FETCH_CPU: Span = Span::micros(5);
/// Token of the timer for the next transaction. All other timers are for waiting fetches.
const COMMIT_TIMER: u64 = 1;

/// A PostgreSQL database whose changes Debezium publishes.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct DebeziumSettings {
    /// The idempotent sink that keeps a copy of the tables. At the end of a run, the copy must
    /// equal the tables. If absent, no copy is checked.
    #[setting(default)]
    pub view: Option<String>,
    /// Share of the transactions after which the connector starts, and takes its snapshot.
    #[setting(default = Share(0), draw = "'30%'|'70%'")]
    pub snapshot_at: Share,
}

impl DebeziumSettings {
    /// Name of the service kind in scenarios.
    pub const KIND: &str = "debezium";

    /// Creates the database, with a table for each partition that is read from the service.
    fn capture(
        &self,
        topology: &Topology,
        service: ServiceId,
        input: &InputLog,
    ) -> Result<ChangeCapture, String> {
        let tables = (0..).map(Partition).zip(input.partitions.iter());
        let tables = tables.filter(|(partition, _)| is_read_from(topology, service, *partition));
        let tables = tables.map(|(partition, log)| TableWorkload {
            partition,
            columns: topology.record_columns(partition),
            statements: log.origin(),
        });
        ChangeCapture::new(&tables.collect::<Vec<_>>(), self.snapshot_at)
    }
}

/// Whether any spout reads this input partition from `service`.
pub fn is_read_from(topology: &Topology, service: ServiceId, partition: Partition) -> bool {
    topology
        .spouts()
        .any(|spout| spout.service == Some(service) && spout.partitions.contains(&partition.0))
}

/// Appends the published events to the records of their partitions.
fn append(records: &mut [Vec<Record>], arrival: Instant, events: &[CaptureEvent]) {
    for event in events {
        if let CaptureEvent::Published(table, event) = event {
            records[usize::from(table.0)].push(event.to_record(arrival));
        }
    }
}

impl Connector for DebeziumSettings {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        let capture = self.capture(&setup.cluster.topology, setup.service, setup.input);
        Box::new(CaptureProcess {
            capture: capture.expect("`derive_input` has accepted the statements"),
            log: setup.input.clone(),
            published: alloc::vec![0; setup.input.partitions.len()],
            durable: DurableValue::new("broker/commits", "broker/commits.new"),
            requests: Vec::new(),
            armed: None,
            has_lost_changes: false,
            has_recovered: false,
            is_timer_set: false,
            fence: Fence::new(setup.resource()),
            replies: Replies::default(),
            waiting: Vec::new(),
            fetch_wait: setup.cluster.recovery.fetch_wait(),
        })
    }

    fn is_fenced(&self) -> bool {
        true
    }

    fn derive_input(
        &self,
        topology: &Topology,
        service: ServiceId,
        input: InputLog,
    ) -> Result<InputLog, String> {
        let mut capture = self.capture(topology, service, &input)?;
        let mut records = alloc::vec![Vec::new(); input.partitions.len()];
        let (transactions, _) = capture.arrived(Instant::FAR);
        for _ in 0..transactions {
            let (arrival, events) = capture.step(&mut |_| false)?;
            append(&mut records, arrival, &events);
        }
        let partitions = (0..).map(Partition).zip(input.partitions.iter().zip(records));
        let partitions = partitions.map(|(partition, (log, records))| {
            if is_read_from(topology, service, partition) {
                log.derive(records)
            } else {
                log.clone()
            }
        });
        Ok(InputLog { partitions: partitions.collect(), ..input })
    }

    fn source(&self, _: &SourceSetup<'_>) -> Result<Box<dyn SourceReader>, String> {
        Ok(Box::new(EventReader))
    }

    fn checker(&self, _: &Arc<Topology>, _: ServiceId) -> Option<Box<dyn ServiceChecker>> {
        Some(Box::new(CaptureChecker::default()))
    }
}

#[derive(Clone, Copy, Debug)]
struct EventReader;

impl SourceReader for EventReader {
    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        cx.send(fetch);
    }
}

/// A fault with the number of its console request.
#[derive(Clone, Copy, Debug, Encode, Decode)]
struct StoredFault {
    /// Number of transactions that were executed before the request.
    after: u64,
    request: u32,
    fault: CaptureFault,
}

#[derive(Clone, Debug)]
struct CaptureProcess {
    capture: ChangeCapture,
    /// The published events of each partition, followed by those that are expected.
    log: InputLog,
    /// Number of published events of each partition.
    published: Vec<u64>,
    /// Number of committed transactions, and the faults among them.
    durable: DurableValue<(u64, Vec<StoredFault>)>,
    /// Console requests that are not stored yet.
    requests: Vec<(u32, CaptureFault)>,
    /// The request whose fault loses changes.
    armed: Option<u32>,
    has_lost_changes: bool,
    has_recovered: bool,
    is_timer_set: bool,
    fence: Fence,
    replies: Replies,
    /// Fetches that wait for events, with their deadlines.
    waiting: Vec<(ConnId, ClientId, Fetch, Instant)>,
    fetch_wait: Span,
}

impl CaptureProcess {
    /// Publishes the durable transactions, and commits those that have arrived.
    fn advance(&mut self, cx: &mut Cx) {
        let (committed, _) = self.durable.get();
        let (now, durable) = (cx.elapsed(), *committed as usize);
        let (arrived, next) = self.capture.arrived(now);
        // After a start, rebuild the database by executing the durable transactions again.
        if !core::mem::replace(&mut self.has_recovered, true) {
            cx.detail(&CaptureReport::Recovered { transactions: durable });
            self.publish(durable, cx);
            self.capture.restart();
        }
        let is_early = arrived > durable && cx.bug(bugs::READ_BEFORE_COMMIT);
        self.publish(if is_early { arrived } else { durable }, cx);
        if (arrived > durable || !self.requests.is_empty()) && !self.durable.is_writing() {
            let after = self.capture.executed() as u64;
            let (_, mut faults) = self.durable.get().clone();
            let stored = |(request, fault)| StoredFault { after, request, fault };
            faults.extend(self.requests.drain(..).map(stored));
            self.durable.write((arrived.max(durable) as u64, faults), cx);
        }
        if let Some(next) = next
            && !self.is_timer_set
        {
            self.is_timer_set = true;
            cx.set_timer(Lane(0), next.since(now).max(LINGER), COMMIT_TIMER);
        }
    }

    /// Executes transactions until `count` are done, and makes their events readable.
    fn publish(&mut self, count: usize, cx: &mut Cx) {
        if self.capture.executed() >= count || self.has_lost_changes {
            return;
        }
        let mut records = alloc::vec![Vec::new(); self.published.len()];
        while self.capture.executed() < count && !self.has_lost_changes {
            let (_, faults) = self.durable.get();
            for &StoredFault { after, request, fault } in faults {
                if after == self.capture.executed() as u64 && self.capture.arm(fault) {
                    self.armed = Some(request);
                }
            }
            let step = self.capture.step(&mut |bug| cx.bug(bug));
            let (arrival, events) = step.expect("`derive_input` has executed the statements");
            self.has_lost_changes = self.capture.has_lost_changes();
            match self.armed.filter(|_| self.has_lost_changes) {
                Some(request) => {
                    cx.observe(Observation::Input(InputEvent::ChangesLost { request }))
                }
                None => append(&mut records, arrival, &events),
            }
            cx.detail(&CaptureReport::Transaction { number: self.capture.executed(), events });
        }
        for (partition, new) in records.into_iter().enumerate() {
            let (log, old) = (&self.log.partitions[partition], self.published[partition]);
            self.published[partition] += new.len() as u64;
            // Events that differ from the expected ones replace them.
            if (old..).zip(&new).any(|(offset, new)| log.record(offset).as_ref() != Some(new)) {
                let actual = log.derive(log.records().take(old as usize).chain(new).collect());
                Arc::make_mut(&mut self.log.partitions)[partition] = actual;
            }
        }
    }

    fn on_message(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        match message {
            Message::Fence { generation, spared } => {
                self.replies.write(conn, self.fence.on_request(generation, spared, cx), cx);
            }
            Message::Service(request) => {
                let client = request.client;
                if let Some(fetch) = request.body::<Fetch>()
                    && self.fence.admits(client.generation, client.task, conn, cx)
                {
                    cx.spend(Lane(0), FETCH_CPU);
                    let deadline = cx.elapsed() + self.fetch_wait;
                    self.waiting.push((conn, client, fetch.clone(), deadline));
                    cx.set_timer(Lane(0), self.fetch_wait, 0);
                }
            }
            _ => {}
        }
    }

    /// Answers the waiting fetches that have events or have reached their deadline.
    fn serve_fetches(&mut self, cx: &mut Cx) {
        let CaptureProcess { waiting, published, log, replies, .. } = self;
        waiting.retain(|(conn, client, fetch, deadline)| {
            let range = |&(partition, from): &(Partition, u64)| {
                let to = published[usize::from(partition.0)].min(from + u64::from(fetch.limit));
                (from < to).then_some((partition, from, to))
            };
            let ranges: Vec<_> = fetch.from.iter().filter_map(range).collect();
            if ranges.is_empty() && cx.elapsed() < *deadline {
                return true;
            }
            for &(partition, _, to) in &ranges {
                if to == log.partitions[usize::from(partition.0)].len() {
                    cx.observe(Observation::PartitionDrained { partition });
                }
            }
            replies.write(*conn, Message::service(*client, Records::reply(fetch, log, ranges)), cx);
            false
        });
    }
}

impl ServiceProcess for CaptureProcess {
    fn timer_role(&self, timer: IdleTimer) -> TimerRole {
        TimerRole::Poll.only_if(timer.token != COMMIT_TIMER)
    }

    fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        match event {
            Event::Start => {
                self.fence.on_start(cx);
                self.durable.start(cx);
            }
            Event::Disk { ticket, result } => {
                let written = self.durable.on_disk(ticket, result.as_ref(), cx);
                if written.is_err() {
                    return cx.exit();
                }
            }
            Event::Received { conn, .. } if !self.has_recovered => return cx.close(conn),
            Event::Received { conn, message, .. } => self.on_message(conn, message, cx),
            Event::Posted {
                message:
                    Message::Console(ConsoleMessage {
                        number,
                        request: ConsoleRequest::LoseChanges(fault),
                    }),
            } => self.requests.push((number, fault)),
            Event::Closed { conn, .. } => self.waiting.retain(|(other, ..)| *other != conn),
            Event::Timer { token: COMMIT_TIMER, .. } => self.is_timer_set = false,
            _ => {}
        }
        if self.durable.is_ready() {
            self.advance(cx);
            self.serve_fetches(cx);
        }
    }
}

//! One run of an application: the instances start, the input arrives while faults are injected, and
//! the run ends when the output has stopped.
//!
//! An instance is one process of the user's application. `Run` is the event loop that connects the
//! instances to a simulated network, Kafka brokers and services. Its agenda holds the actions that
//! are scheduled for later, such as feeding a record or injecting a fault.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde::de::DeserializeOwned;
use stormglass_connectors::kafka::KafkaSettings;
use stormglass_connectors::kafka::model::settings::TopicSettings;
use stormglass_format::secrets::{Secrets, with_inherited};
use stormglass_instances::interface::{InstanceEvent, Instances};
use stormglass_kafka_wire::broker::{Served, WireBroker};
use stormglass_kafka_wire::clients::Client;
use stormglass_kafka_wire::cluster::{Cluster, Outage};
use stormglass_kafka_wire::events::BrokerEvent;
use stormglass_services::budget::{Budget, ITEM_BYTES, footprint};
use stormglass_services::postgres::Postgres;
use stormglass_services::service::{Decision, Service};
use stormglass_sim::hash::{Digest, Mixer};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use self::storm::{StormCluster, StormSupervisor};
use self::supervisor::{InstanceState, KafkaSupervisor, Supervisor};
use crate::files::Files;
use crate::input::{self, InputRecord};
use crate::job::{ApplicationJob, MAX_INSTANCES};
use crate::network::{Network, Side};
use crate::outcome::{
    ApplicationEvent, ApplicationOutcome, EFFECTS, Ending, HistoryEntry, Standing, System,
};
use crate::plan::{self, ApplicationPlan};
use crate::platform::Platform;
use crate::quiet::{Progress, is_changelog, partitions_of};
use crate::routes::Connection;
use crate::rows::{self, Row};

mod budget;
mod calls;
mod connections;
mod faults;
mod feed;
mod storm;
mod supervisor;

/// Time between two checks of whether the application is ready, or done.
const CHECK_INTERVAL: Span = Span::millis(500);
/// The same for an application that has had all its input, and no progress for `IDLE_AFTER`.
const IDLE_CHECK_INTERVAL: Span = Span::secs(2);
const IDLE_AFTER: Span = Span::secs(16);
/// Multiple of the progress timeout after which a run ends even if it progresses.
const MAX_PROGRESS_TIMEOUTS: u64 = 4;
/// Number of the most recent distinct printed lines that the outcome keeps.
const LAST_LINES: usize = 8;
/// Maximum number of printed errors in the history, and of characters in each.
const MAX_ERRORS: usize = 100;
const MAX_ERROR_LENGTH: usize = 300;
const ERROR_WORDS: [&str; 5] = ["ERROR", "Exception:", "Error:", "Exception in", "panic:"];

/// Compares the output so far with the reference, which decides how long the run waits for more.
pub(crate) type Expectation<'a> = &'a dyn Fn(&ApplicationOutcome) -> Standing;
/// Returns the prepared database, which is created on first use.
pub(crate) type LazyPostgres<'a> = &'a dyn Fn() -> Result<&'a Postgres, String>;
/// Receives each line that an instance prints.
pub type OnLine<'a> = &'a (dyn Fn(Instant, usize, &str) + Sync);

/// Changes whenever the output can have changed: the length of the history, the time of the last
/// write, and whether all records are replicated.
type OutputVersion = (usize, Instant, bool);

/// Removes the escape sequences that colour a text on a terminal.
fn without_colours(line: &str) -> String {
    let mut pieces = line.split("\u{1b}[");
    let first = pieces.next().unwrap_or_default();
    let rest = pieces.map(|piece| piece.split_once('m').map_or(piece, |(_, text)| text));
    [first].into_iter().chain(rest).collect()
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Check,
    /// The index of a record of the input.
    Feed(usize),
    BeginFault(usize),
    EndFault {
        fault: usize,
        instance: usize,
    },
    Start {
        instance: usize,
        loses_disk: bool,
    },
    /// Kills an instance that has not ended since it got `SIGTERM` in this incarnation.
    KillLate {
        instance: usize,
        incarnation: u32,
    },
    /// Ends the sessions of a killed process early, or else its transactions.
    Expire {
        client: Client,
        transactions: bool,
    },
    /// Restarts a process that has given up its group without exiting.
    ProbeLiveness(Client),
    EndBrokerFault {
        fault: usize,
        broker: usize,
    },
    /// Lets a call that has hung take effect.
    EndHang {
        system: System,
        connection: u64,
    },
    /// Starts the machine of a coordinator of Storm.
    StartCoordinator(NodeId),
    /// Starts the machine of a worker of Storm.
    StartMachine(usize),
    /// Kills a worker of Storm that this fault still pauses.
    KillHung {
        fault: usize,
        instance: usize,
    },
}

/// A fault that waits for its trigger point.
#[derive(Debug)]
struct ArmedFault {
    fault: usize,
    /// Number of times that the point must still be passed.
    remaining: u64,
}

pub(crate) struct Run<'a> {
    job: &'a ApplicationJob,
    plan: &'a ApplicationPlan,
    input: &'a [InputRecord],
    instances: &'a mut dyn Instances,
    expectation: Expectation<'a>,
    /// The last answer of the expectation, and the output for which it holds.
    standing: Cell<Option<(OutputVersion, Standing)>>,
    on_line: OnLine<'a>,
    /// The secrets that a printed line may contain.
    printed_secrets: Secrets,
    network: Network,
    broker: WireBroker,
    agenda: BTreeMap<(Instant, u64), Action>,
    /// Number of actions scheduled so far, which orders those with the same time.
    scheduled: u64,
    states: Vec<InstanceState>,
    connections: BTreeMap<u64, Connection>,
    postgres: LazyPostgres<'a>,
    /// The database and the stubs, each from its first connection on.
    services: BTreeMap<System, Box<dyn Service>>,
    /// The index in the history of each effect of a service, by its id.
    effects: BTreeMap<(System, u64), usize>,
    files: Files,
    budget: Budget,
    /// The faults that are due and wait for their trigger.
    armed: Vec<ArmedFault>,
    progress: Progress,
    supervisor: &'static dyn Supervisor,
    storm: StormCluster,
    has_input_begun: bool,
    /// Number of records of the input that have been scheduled.
    fed: usize,
    /// The last time at which input or a fault was still to come.
    planned_until: Instant,
    /// Number of times that `end_rebalances` has expired members.
    ended_rebalances: u32,
    /// Total time for which the run has waited for timeouts of the broker.
    waiting_time: Span,
    printed_effects: Vec<String>,
    errors: usize,
    database_errors: usize,
    digest: Mixer,
    /// Grows during the run; see [`Run::outcome`].
    record: ApplicationOutcome,
    ending: Option<Ending>,
}

impl<'a> Run<'a> {
    pub(crate) fn new(
        job: &'a ApplicationJob,
        plan: &'a ApplicationPlan,
        input: &'a [InputRecord],
        instances: &'a mut dyn Instances,
        postgres: LazyPostgres<'a>,
        expectation: Expectation<'a>,
        on_line: OnLine<'a>,
    ) -> Run<'a> {
        // Samples can be newer than the clock of a run, and an application may copy their times.
        let newest = input.iter().map(|input| input.record.timestamp).fold(0, i64::max);
        let mut settings = TopicSettings::default();
        settings.max_after = settings.max_after.saturating_add((newest - instances.epoch()).max(0));
        let replication = KafkaSettings {
            min_insync_replicas: job.brokers.min(2) as u16,
            broker_session_timeout: job.timing().broker_session,
            replica_lag_time: job.timing().replica_lag,
            ..KafkaSettings::default()
        };
        let cluster = Cluster::new(job.brokers, replication);
        let mut broker = WireBroker::new(cluster, plan.partitions, settings.clone());
        let mut progress = Progress::default();
        progress.owed_topics.extend(job.inputs.iter().map(|input| input.topic.clone()));
        input::register(&job.inputs, &mut broker.registry);
        for input in &job.inputs {
            let settings = settings.clone();
            // Two files can fill one topic.
            _ = broker.topics_mut().create(
                &input.topic.as_str().into(),
                plan.partitions,
                settings,
                0,
            );
        }
        Run {
            job,
            plan,
            input,
            instances,
            expectation,
            standing: Cell::new(None),
            on_line,
            printed_secrets: with_inherited(job.secrets.clone()),
            network: Network::new(plan.seed),
            broker,
            agenda: BTreeMap::new(),
            scheduled: 0,
            states: vec![InstanceState::default(); MAX_INSTANCES],
            connections: BTreeMap::new(),
            postgres,
            services: BTreeMap::new(),
            effects: BTreeMap::new(),
            files: Files::new(job.effects_path()),
            budget: Self::budget_for(input),
            armed: Vec::new(),
            progress,
            supervisor: match job.platform {
                Platform::Kafka => &KafkaSupervisor,
                Platform::Storm { .. } => &StormSupervisor,
            },
            storm: StormCluster::default(),
            has_input_begun: false,
            fed: 0,
            planned_until: Instant::ZERO,
            ended_rebalances: 0,
            waiting_time: Span::ZERO,
            printed_effects: Vec::new(),
            errors: 0,
            database_errors: 0,
            digest: Mixer::new(),
            record: ApplicationOutcome {
                plan: plan.clone(),
                ending: Ending::default(),
                ended: Instant::ZERO,
                digest: String::new(),
                history: Vec::new(),
                sinks: BTreeMap::new(),
                table_changes: BTreeMap::new(),
                systems: BTreeMap::new(),
                called: BTreeSet::new(),
                is_database_embedded: false,
                skipped_files: BTreeSet::new(),
                deliveries: Default::default(),
                arrivals: Vec::new(),
                last_lines: Vec::new(),
                has_whole_keys: false,
                missing_topics: BTreeSet::new(),
                taken_settings: BTreeSet::new(),
                refused_records: BTreeMap::new(),
                points: BTreeSet::new(),
                trace: None,
            },
            ending: None,
        }
    }

    /// Runs the application to the end.
    pub(crate) fn complete(mut self) -> ApplicationOutcome {
        self.supervisor.launch(&mut self);
        self.schedule(CHECK_INTERVAL, Action::Check);
        while self.ending.is_none() {
            if let Err(reason) = self.step() {
                let mut lines = reason.lines().map(String::from);
                self.ending = Some(Ending::Failed(lines.next().unwrap_or_default()));
                self.record.last_lines.extend(lines);
            }
        }
        if self.ending == Some(Ending::Stalled) {
            self.record.deliveries.stuck_instance = self.stuck_instance();
        }
        self.scan_files(None);
        self.read_systems();
        for system in Vec::from_iter(self.services.keys().copied()) {
            self.record_table_changes(system);
        }
        let secrets = self.job.secrets.clone();
        let mut outcome = self.outcome();
        if secrets != Secrets::default() {
            conceal(&secrets, &mut outcome.sinks);
            conceal(&secrets, &mut outcome.table_changes);
            conceal(&secrets, &mut outcome.history);
        }
        outcome
    }

    fn now(&self) -> Instant {
        self.network.now()
    }

    /// Returns the broker's clock, in milliseconds since 1970.
    fn wall_clock(&self) -> i64 {
        self.instances.epoch() + self.now().since(Instant::ZERO).as_millis()
    }

    fn schedule(&mut self, after: Span, action: Action) {
        self.scheduled += 1;
        self.agenda.insert((self.now() + after, self.scheduled), action);
    }

    fn note(&mut self, instance: Option<usize>, event: ApplicationEvent) {
        self.budget.charge(ITEM_BYTES);
        self.record.history.push(HistoryEntry { at: self.now(), instance, broker: None, event });
    }

    fn note_of_broker(&mut self, broker: usize, event: ApplicationEvent) {
        let (instance, broker) = (None, Some(broker));
        self.record.history.push(HistoryEntry { at: self.now(), instance, broker, event });
    }

    /// Advances to the next event of the instances, the network, the broker or the agenda.
    fn step(&mut self) -> Result<(), String> {
        self.serve();
        self.budget.check()?;
        let deadline = (self.broker.next_deadline() - self.instances.epoch()).max(0) as u64;
        let due = self.agenda.keys().next().expect("a check is always due").0;
        let mut until = due.min(Instant::ZERO + Span::millis(deadline)).max(self.now());
        // The instances may run ahead only while no segment can reach them.
        if !self.network.is_idle() {
            for (side, segment) in
                self.network.run_until(until.min(self.instances.next_wake(self.now())))
            {
                self.on_arrival(side, segment);
            }
            until = self.now();
        }
        let (at, events) = self.instances.advance(self.now(), until)?;
        if at > self.now() {
            self.network.run_until(at);
        }
        for event in events {
            self.on_instance_event(event)?;
            self.budget.check()?;
        }
        while let Some(entry) = self.agenda.first_entry().filter(|entry| entry.key().0 <= at) {
            let action = entry.remove();
            self.perform(action);
        }
        Ok(())
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::Check => self.check(),
            Action::Feed(index) => self.feed(index),
            Action::BeginFault(fault) => self.begin_fault(fault),
            Action::EndFault { fault, instance } => self.end_fault(fault, instance),
            Action::Start { instance, loses_disk } => self.start(instance, loses_disk),
            Action::KillLate { instance, incarnation } => self.kill_late(instance, incarnation),
            Action::Expire { client, transactions } => self.expire_killed(client, transactions),
            Action::ProbeLiveness(client) => self.probe_liveness(client),
            Action::EndBrokerFault { fault, broker } => {
                self.note_of_broker(broker, ApplicationEvent::FaultEnded(fault));
            }
            Action::EndHang { system, connection } => {
                self.serve_calls(system, |service| service.decide(connection, Decision::Proceed));
            }
            Action::StartCoordinator(node) => self.start_coordinator(node),
            Action::StartMachine(instance) => self.start_machine(instance),
            Action::KillHung { fault, instance } => self.kill_hung(fault, instance),
        }
    }

    fn on_instance_event(&mut self, event: InstanceEvent) -> Result<(), String> {
        match event {
            InstanceEvent::Connected { instance, connection, address } => {
                self.on_connected(instance, connection, address)
            }
            InstanceEvent::Wrote(connection, bytes) => self.on_wrote(connection, bytes),
            InstanceEvent::Reported(connection, bytes) => self.on_request(connection, Some(&bytes)),
            InstanceEvent::Closed(connection) => {
                let side = Side::Instance(self.connections[&connection].instance);
                self.network.send(side, connection, None);
            }
            InstanceEvent::WroteFile { instance, path, fault } => {
                self.on_wrote_file(instance, &path, fault)
            }
            InstanceEvent::Observed { instance, json } => self.on_observed(instance, &json)?,
            InstanceEvent::Exited { instance, status } => {
                self.supervisor.on_exit(self, instance, status)
            }
            InstanceEvent::Printed { instance, line } => self.on_printed(instance, line),
            InstanceEvent::RefusedRecord(topic) => {
                *self.record.refused_records.entry(topic).or_default() += 1;
            }
            InstanceEvent::TookSetting(name) => _ = self.record.taken_settings.insert(name),
        }
        Ok(())
    }

    fn on_printed(&mut self, instance: usize, line: String) {
        let line = self.printed_secrets.conceal(&without_colours(&line));
        (self.on_line)(self.now(), instance, &line);
        if self.job.printed.as_ref().is_some_and(|text| line.contains(text)) {
            self.budget.charge(footprint(line.as_bytes()));
            self.printed_effects.push(line);
            self.progress.wrote = self.now();
            return;
        }
        let line: String = line.trim().chars().take(MAX_ERROR_LENGTH).collect();
        // Skip blank lines and the frames of Java stack traces.
        if line.is_empty() || line.starts_with("at ") || line.starts_with("... ") {
            return;
        }
        if self.errors < MAX_ERRORS && ERROR_WORDS.iter().any(|word| line.contains(word)) {
            self.errors += 1;
            self.note(Some(instance), ApplicationEvent::Error(line.clone()));
        }
        let lines = &mut self.record.last_lines;
        lines.retain(|known| *known != line);
        lines.push(line);
        lines.drain(..lines.len().saturating_sub(LAST_LINES));
    }

    /// Lets the brokers handle all pending requests. A fault on a request is injected before the
    /// response.
    fn serve(&mut self) {
        while self.budget.check().is_ok()
            && let Some(served) = self.broker.serve(self.wall_clock())
        {
            let owner = served.connection.map(|connection| self.connections[&connection].instance);
            for event in &served.events {
                self.on_broker_event(event.clone(), owner, served.connection);
            }
            let (Some(connection), Some(instance)) = (served.connection, owner) else { continue };
            let points = Vec::from_iter(served.events.iter().filter_map(plan::point));
            let is_reset = self.pass_points(instance, served.broker, &points);
            let Served { answer, closes, events, broker, .. } = served;
            let outage =
                broker.and_then(|broker| self.broker.cluster().outage(broker, self.wall_clock()));
            // A leader that waits for no follower has answered before it crashes.
            let has_answered = events
                .iter()
                .any(|event| matches!(event, BrokerEvent::Appended { is_leader_only: true, .. }));
            let is_lost = is_reset || outage == Some(Outage::Crash) && !has_answered;
            if closes || is_lost {
                self.broker.close(connection);
                self.network.send(Side::Servers, connection, None);
            } else if !answer.is_empty() {
                self.network.send(Side::Servers, connection, Some(answer.into()));
            }
        }
    }

    /// Records an event. `sender` and `connection` are those of its request, if it has one.
    fn on_broker_event(
        &mut self,
        mut event: BrokerEvent,
        sender: Option<usize>,
        connection: Option<u64>,
    ) {
        match (&mut event, connection) {
            (BrokerEvent::UnknownTopic { topic }, _) => {
                self.record.missing_topics.insert(topic.clone());
                return;
            }
            (BrokerEvent::Appended { first, .. }, _) => self.charge_batch(first),
            (&mut BrokerEvent::Replaced { broker }, _) => {
                return self.note_of_broker(broker, ApplicationEvent::Broker(event));
            }
            (BrokerEvent::Unsupported { what, is_essential: true }, _) => {
                let reason = format!("the application needs {what}, which the brokers lack");
                self.ending = Some(Ending::Failed(reason));
            }
            (BrokerEvent::Unsupported { what, .. }, Some(connection))
                if self.job.is_repeatable() =>
            {
                *what += &format!(" (to {})", self.connections[&connection].address);
            }
            (BrokerEvent::Rejected { .. }, Some(connection)) => {
                let client = self.client(self.connections[&connection].instance);
                self.schedule(self.job.timing().input, Action::ProbeLiveness(client));
            }
            _ => {}
        }
        self.progress.on_event(&event, self.now());
        let instance = self.on_membership(&event, sender);
        self.note(instance, ApplicationEvent::Broker(event));
    }

    /// The periodic check: starts the input once the application is ready, feeds the next record if
    /// the input waits for commits, and decides whether the run has ended.
    fn check(&mut self) {
        let is_idle = self.has_input_begun
            && self.fed == self.input.len()
            && self.progress.stalled_for(self.now()) > IDLE_AFTER;
        self.schedule(if is_idle { IDLE_CHECK_INTERVAL } else { CHECK_INTERVAL }, Action::Check);
        self.follow_control_plane();
        self.scan_files(None);
        self.check_silent_connections();
        if let Err(reason) = self.measured_budget().check() {
            self.ending = Some(Ending::Failed(reason));
        }
        if self.ending.is_some() {
            return;
        }
        if !self.has_input_begun {
            return self.check_startup();
        }
        // Input, faults and the restarts that faults cause keep the run from ending.
        let is_planned = |action: &Action| match action {
            Action::Feed(_) | Action::BeginFault(_) | Action::EndFault { .. } => true,
            Action::StartMachine(_) | Action::StartCoordinator(_) | Action::EndHang { .. } => true,
            Action::ProbeLiveness(_) | Action::EndBrokerFault { .. } => true,
            Action::Start { instance, .. } | Action::KillLate { instance, .. } => {
                self.states[*instance].is_struck
            }
            Action::Check | Action::Expire { .. } | Action::KillHung { .. } => false,
        };
        let limit = self.job.timing().progress_timeout.scale(MAX_PROGRESS_TIMEOUTS, 1);
        // An application can keep the broker waiting for ever, so that is limited, too.
        if self.waiting_time < limit && self.awaits_timeout() {
            self.waiting_time += CHECK_INTERVAL;
            (self.progress.waited, self.planned_until) = (self.now(), self.now());
        }
        if self.agenda.values().any(is_planned) {
            (self.progress.advanced, self.planned_until) = (self.now(), self.now());
        } else if self.now().since(self.planned_until) > limit {
            let reason =
                format!("the application still finds new records to read, {limit} after its input");
            self.ending = Some(Ending::Failed(reason));
        } else if self.fed < self.input.len() {
            self.take_step();
            if self.progress.stalled_for(self.now()) >= self.job.timing().progress_timeout {
                self.ending = Some(Ending::Stalled);
            }
        } else if self.read_systems() {
            self.ending = self.ending.take().or_else(|| self.supervisor.ending(self));
        }
        if self.ending == Some(Ending::Stalled) && self.end_rebalances() {
            self.ending = None;
        }
    }

    /// Returns the committed rows of each sink, in the order in which they were written.
    fn sinks(&self) -> BTreeMap<String, Vec<Row>> {
        // Rows would multiply the memory, and such a run is not compared.
        if self.budget.check().is_err() {
            return BTreeMap::new();
        }
        let (topics, registry) = (self.broker.topics(), &self.broker.registry);
        let mut requests = BTreeMap::new();
        for (index, entry) in self.record.history.iter().enumerate() {
            if let ApplicationEvent::Broker(BrokerEvent::Appended { first, .. }) = &entry.event {
                requests.insert((first.topic.as_str(), first.partition, first.offset), index);
            }
        }
        let mut sinks = self.record.sinks.clone();
        for topic in topics.topic_names().filter(|topic| !self.progress.is_internal(topic)) {
            let mut rows = Vec::new();
            for partition in partitions_of(topics, topic) {
                for batch in topics.log(&partition).expect("it is listed").committed_batches() {
                    // Input records were not written by a produce request, and are not output.
                    let written =
                        requests.get(&(topic, partition.partition, batch.base_offset)).copied();
                    rows.extend(batch.records().iter().filter(|_| written.is_some()).map(
                        |stored| Row {
                            key: rows::decode(stored.record.key.as_deref(), registry),
                            value: rows::decode(stored.record.value.as_deref(), registry),
                            written,
                        },
                    ));
                }
            }
            rows.sort_by_key(|row| row.written);
            sinks.entry(topic.to_string()).or_default().extend(rows);
        }
        let row =
            |line: &String| Row { key: ().into(), value: rows::from_text(line), written: None };
        let effects = self.printed_effects.iter().map(row);
        sinks.entry(EFFECTS.to_string()).or_default().extend(effects);
        sinks.retain(|_, rows| !rows.is_empty());
        sinks
    }

    /// Whether the changelogs show that each key of a state store belongs to one task.
    fn has_whole_keys(&self) -> bool {
        let (topics, mut partitions) = (self.broker.topics(), BTreeMap::new());
        let is_changelog = |topic: &&str| self.progress.is_internal(topic) && is_changelog(topic);
        for topic in topics.topic_names().map(|topic| topic.as_str()).filter(is_changelog) {
            for partition in partitions_of(topics, topic) {
                for batch in topics.log(&partition).expect("it is listed").committed_batches() {
                    for stored in batch.records().iter() {
                        let key = (topic, stored.record.key.clone());
                        if *partitions.entry(key).or_insert(partition.partition)
                            != partition.partition
                        {
                            return false;
                        }
                    }
                }
            }
        }
        !partitions.is_empty()
    }

    /// Compares the output so far with the reference, unless it is unchanged since the last call.
    fn standing(&self) -> Standing {
        let version =
            (self.record.history.len(), self.progress.wrote, self.broker.has_committed_all());
        let standing = match self.standing.get() {
            Some((known, standing)) if known == version => standing,
            _ => (self.expectation)(&self.outcome()),
        };
        self.standing.set(Some((version, standing)));
        standing
    }

    fn outcome(&self) -> ApplicationOutcome {
        let mut outcome = self.record.clone();
        (outcome.ending, outcome.ended) = (self.ending.clone().unwrap_or_default(), self.now());
        (outcome.sinks, outcome.has_whole_keys) = (self.sinks(), self.has_whole_keys());
        outcome.missing_topics.retain(|topic| self.broker.topics().topic(&topic.into()).is_err());
        outcome.trace = self.job.platform.rules().is_traced.then(|| self.storm.trace(self.now()));
        if !self.input.is_empty() {
            outcome.sinks.extend(outcome.trace.iter().flat_map(|trace| trace.states()));
        }
        self.progress.count(&mut outcome.deliveries, &outcome.arrivals, self.broker.topics());
        let mut digest = self.digest;
        let written = outcome.systems.keys().filter(|sink| *sink != EFFECTS).map(String::as_str);
        for row in written.chain([EFFECTS]).flat_map(|sink| outcome.rows(sink)) {
            digest.bytes(row.value.to_string().as_bytes());
        }
        outcome.digest = Digest(digest.finish()).to_string();
        outcome
    }
}

/// Replaces the secrets that an application has copied into rows or errors by their substitutes.
fn conceal<T: Serialize + DeserializeOwned>(secrets: &Secrets, value: &mut T) {
    let json = serde_json::to_string(value).expect("it is plain data");
    if let Ok(concealed) = serde_json::from_str(&secrets.conceal_json(json)) {
        *value = concealed;
    }
}

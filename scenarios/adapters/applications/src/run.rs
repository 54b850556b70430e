//! One run of an application: the instances start, the input arrives while faults are injected, and
//! the run ends when the output has stopped.
//!
//! An instance is one process of the user's application. `Run` is the event loop that connects the
//! instances to a simulated network and Kafka broker. Its agenda holds the actions that are
//! scheduled for later, such as feeding a record or injecting a fault.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_connectors::kafka::model::settings::TopicSettings;
use stormglass_instances::interface::{InstanceCommand, InstanceEvent, Instances};
use stormglass_kafka_wire::broker::{Served, WireBroker};
use stormglass_kafka_wire::events::BrokerEvent;
use stormglass_sim::hash::{Digest, Mixer};
use stormglass_sim::time::{Instant, Span};

use self::storm::{HUB, StormCluster, StormSupervisor};
use self::supervisor::{ArmedFault, InstanceState, KafkaSupervisor, Supervisor};
use crate::input::{self, InputRecord};
use crate::job::{ApplicationJob, MAX_INSTANCES};
use crate::network::{Network, Segment, Side};
use crate::outcome::{
    ApplicationEvent, ApplicationOutcome, EFFECTS, Ending, HistoryEntry, Standing,
};
use crate::plan::{self, ApplicationPlan};
use crate::platform::Platform;
use crate::quiet::{CHANGELOG, Progress, partitions_of};
use crate::rows::{self, Row};

mod feed;
mod storm;
mod supervisor;

/// Time between two checks of whether the application is ready, or done.
const CHECK_INTERVAL: Span = Span::millis(500);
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
/// Receives each line that an instance prints.
pub type OnLine<'a> = &'a (dyn Fn(Instant, usize, &str) + Sync);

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
    /// Ends the session of a killed member early.
    ForgetMember(usize),
    /// Starts the machine of a worker of Storm.
    StartMachine(usize),
    /// Kills a worker of Storm that this fault still pauses.
    KillHung {
        fault: usize,
        instance: usize,
    },
}

pub(crate) struct Run<'a> {
    job: &'a ApplicationJob,
    plan: &'a ApplicationPlan,
    input: &'a [InputRecord],
    instances: &'a mut dyn Instances,
    expectation: Expectation<'a>,
    on_line: OnLine<'a>,
    network: Network,
    broker: WireBroker,
    agenda: BTreeMap<(Instant, u64), Action>,
    /// Number of actions scheduled so far, which orders those with the same time.
    scheduled: u64,
    states: Vec<InstanceState>,
    /// The instance of each connection, and the address that it has asked for.
    owners: BTreeMap<u64, (usize, String)>,
    /// The group and the id of each member that has joined, and its instance.
    members: Vec<(String, String, usize)>,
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
    effects_size: u64,
    printed_effects: Vec<String>,
    errors: usize,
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
        expectation: Expectation<'a>,
        on_line: OnLine<'a>,
    ) -> Run<'a> {
        // Samples can be newer than the clock of a run, so no timestamp is in the future.
        let settings = TopicSettings { max_after: i64::MAX, ..TopicSettings::default() };
        let mut broker = WireBroker::new(plan.partitions, settings.clone());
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
            on_line,
            network: Network::new(plan.seed),
            broker,
            agenda: BTreeMap::new(),
            scheduled: 0,
            states: vec![InstanceState::default(); MAX_INSTANCES],
            owners: BTreeMap::new(),
            members: Vec::new(),
            armed: Vec::new(),
            progress: Progress::default(),
            supervisor: match job.platform {
                Platform::Kafka => &KafkaSupervisor,
                Platform::Storm { .. } => &StormSupervisor,
            },
            storm: StormCluster::default(),
            has_input_begun: false,
            fed: 0,
            planned_until: Instant::ZERO,
            effects_size: 0,
            printed_effects: Vec::new(),
            errors: 0,
            digest: Mixer::new(),
            record: ApplicationOutcome {
                plan: plan.clone(),
                ending: Ending::default(),
                ended: Instant::ZERO,
                digest: String::new(),
                history: Vec::new(),
                sinks: BTreeMap::new(),
                deliveries: Default::default(),
                last_lines: Vec::new(),
                has_whole_keys: false,
                missing_topics: BTreeSet::new(),
                taken_settings: BTreeSet::new(),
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
        self.outcome()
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
        self.record.history.push(HistoryEntry { at: self.now(), instance, event });
    }

    /// Advances to the next event of the instances, the network, the broker or the agenda.
    fn step(&mut self) -> Result<(), String> {
        self.serve();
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
        events.into_iter().try_for_each(|event| self.on_instance_event(event))?;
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
            Action::ForgetMember(member) => self.forget_member(member),
            Action::StartMachine(instance) => self.start_machine(instance),
            Action::KillHung { fault, instance } => self.kill_hung(fault, instance),
        }
    }

    /// Delivers a network segment. A segment without bytes closes its connection.
    fn on_arrival(&mut self, side: Side, Segment { connection, bytes }: Segment) {
        match (side, bytes) {
            (Side::Kafka, Some(bytes)) if self.owners[&connection].1 == HUB => {
                self.serve_hub(self.owners[&connection].0, connection, &bytes);
            }
            (Side::Kafka, Some(bytes)) => {
                self.digest.pair(self.now().0, connection);
                self.digest.bytes(&bytes);
                self.broker.receive(connection, &bytes);
                self.serve();
            }
            (Side::Kafka, None) => self.broker.close(connection),
            (Side::Instance(instance), Some(_))
                if self.storm.is_abandoned(instance, connection) => {}
            (_, Some(bytes)) => {
                self.instances.execute(InstanceCommand::Deliver(connection, bytes.to_vec()))
            }
            (_, None) => self.instances.execute(InstanceCommand::Close(connection)),
        }
    }

    fn on_instance_event(&mut self, event: InstanceEvent) -> Result<(), String> {
        match event {
            InstanceEvent::Connected { instance, connection, address } => {
                self.owners.insert(connection, (instance, address));
                self.states[instance].connections.push(connection);
                self.states[instance].has_connected = true;
                self.broker.open(connection, self.instances.port(instance));
            }
            InstanceEvent::Wrote(connection, bytes) => {
                let side = Side::Instance(self.owners[&connection].0);
                self.network.send(side, connection, Some(bytes.into()));
            }
            InstanceEvent::Closed(connection) => {
                self.network.send(Side::Instance(self.owners[&connection].0), connection, None);
            }
            InstanceEvent::Observed { instance, json } => self.on_observed(instance, &json)?,
            InstanceEvent::Exited { instance, status } => {
                self.supervisor.on_exit(self, instance, status)
            }
            InstanceEvent::Printed { instance, line } => self.on_printed(instance, line),
            InstanceEvent::TookSetting(name) => _ = self.record.taken_settings.insert(name),
        }
        Ok(())
    }

    fn on_printed(&mut self, instance: usize, line: String) {
        let line = without_colours(&line);
        (self.on_line)(self.now(), instance, &line);
        if self.job.printed.as_ref().is_some_and(|text| line.contains(text)) {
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

    /// Lets the broker handle all pending requests. A fault on a request is injected before the
    /// response.
    fn serve(&mut self) {
        while let Some(Served { connection, answer, closes, events }) =
            self.broker.serve(self.wall_clock())
        {
            let owner = connection.map(|connection| self.owners[&connection].clone());
            for mut event in events.iter().cloned() {
                if let (BrokerEvent::Unsupported { what }, Some((_, address))) =
                    (&mut event, &owner)
                {
                    *what += &format!(" (to {address})");
                }
                if let BrokerEvent::UnknownTopic { topic } = event {
                    self.record.missing_topics.insert(topic);
                    continue;
                }
                self.progress.on_event(&event, self.now());
                let instance =
                    self.on_membership(&event, owner.as_ref().map(|(instance, _)| *instance));
                self.note(instance, ApplicationEvent::Broker(event));
            }
            let (Some(connection), Some((instance, _))) = (connection, owner) else { continue };
            let is_lost =
                self.pass_points(instance, &Vec::from_iter(events.iter().filter_map(plan::point)));
            if closes || is_lost {
                self.broker.close(connection);
                self.network.send(Side::Kafka, connection, None);
            } else if !answer.is_empty() {
                self.network.send(Side::Kafka, connection, Some(answer.into()));
            }
        }
    }

    /// The periodic check: starts the input once the application is ready, feeds the next record if
    /// the input waits for commits, and decides whether the run has ended.
    fn check(&mut self) {
        self.schedule(CHECK_INTERVAL, Action::Check);
        self.follow_control_plane();
        let size = self.instances.folder().size(self.job.effects_path());
        if size != std::mem::replace(&mut self.effects_size, size) {
            self.progress.wrote = self.now();
        }
        if !self.has_input_begun {
            return self.check_startup();
        }
        // Input, faults and the restarts that faults cause keep the run from ending.
        let is_planned = |action: &Action| match action {
            Action::Feed(_) | Action::BeginFault(_) | Action::EndFault { .. } => true,
            Action::StartMachine(_) => true,
            Action::Start { instance, .. } | Action::KillLate { instance, .. } => {
                self.states[*instance].is_struck
            }
            Action::Check | Action::ForgetMember(_) | Action::KillHung { .. } => false,
        };
        let limit = self.job.timing().progress_timeout.scale(MAX_PROGRESS_TIMEOUTS, 1);
        if self.agenda.values().any(is_planned) {
            (self.progress.advanced, self.planned_until) = (self.now(), self.now());
        } else if self.now().since(self.planned_until) > limit {
            let reason =
                format!("the application still finds new records to read, {limit} after its input");
            self.ending = Some(Ending::Failed(reason));
        } else if self.fed < self.input.len() {
            self.take_step();
            if self.now().since(self.progress.advanced) >= self.job.timing().progress_timeout {
                self.ending = Some(Ending::Stalled);
            }
        } else if self.ending.is_none() {
            self.ending = self.supervisor.ending(self);
        }
    }

    /// Returns the committed rows of each sink, in the order in which they were written.
    fn sinks(&self) -> BTreeMap<String, Vec<Row>> {
        let (topics, registry) = (self.broker.topics(), &self.broker.registry);
        let mut requests = BTreeMap::new();
        for (index, entry) in self.record.history.iter().enumerate() {
            if let ApplicationEvent::Broker(BrokerEvent::Appended { first, .. }) = &entry.event {
                requests.insert((first.topic.as_str(), first.partition, first.offset), index);
            }
        }
        let mut sinks = BTreeMap::new();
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
            sinks.insert(topic.to_string(), rows);
        }
        let lines = self.instances.folder().lines(self.job.effects_path());
        let row =
            |line: &String| Row { key: ().into(), value: rows::from_text(line), written: None };
        let effects = lines.iter().chain(&self.printed_effects).map(row);
        sinks.entry(EFFECTS.to_string()).or_default().extend(effects);
        sinks.retain(|_, rows| !rows.is_empty());
        sinks
    }

    /// Whether the changelogs show that each key of a state store belongs to one task.
    fn has_whole_keys(&self) -> bool {
        let (topics, mut partitions) = (self.broker.topics(), BTreeMap::new());
        let is_changelog =
            |topic: &&str| self.progress.is_internal(topic) && topic.ends_with(CHANGELOG);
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

    fn outcome(&self) -> ApplicationOutcome {
        let mut outcome = self.record.clone();
        (outcome.ending, outcome.ended) = (self.ending.clone().unwrap_or_default(), self.now());
        (outcome.sinks, outcome.has_whole_keys) = (self.sinks(), self.has_whole_keys());
        outcome.missing_topics.retain(|topic| self.broker.topics().topic(&topic.into()).is_err());
        outcome.trace = self.job.platform.rules().is_traced.then(|| self.storm.trace(self.now()));
        if !self.input.is_empty() {
            outcome.sinks.extend(outcome.trace.iter().flat_map(|trace| trace.states()));
        }
        let dropouts = std::mem::take(&mut outcome.deliveries.dropouts);
        outcome.deliveries = self.progress.deliveries(self.job, self.broker.topics());
        outcome.deliveries.dropouts = dropouts;
        let mut digest = self.digest;
        outcome.rows(EFFECTS).iter().for_each(|row| digest.bytes(row.value.to_string().as_bytes()));
        outcome.digest = Digest(digest.finish()).to_string();
        outcome
    }
}

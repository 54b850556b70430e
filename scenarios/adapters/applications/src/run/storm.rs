//! Runs a Storm topology: its workers follow the simulated control plane, and a hub routes their
//! tuples and stores what Storm keeps in ZooKeeper.
//!
//! The control plane is a cluster of the built-in engine that decides which worker runs which
//! executors. The hub is a server in the simulated network to which every worker connects.

use std::collections::BTreeMap;

use stormglass_runner::fault::{FaultKind, ProtocolFault};
use stormglass_services::budget::ITEM_BYTES;
use stormglass_sim::fault::{Fault, Links};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::supervisor::Supervisor;
use super::{Action, Run};
use crate::job::MAX_INSTANCES;
use crate::network::Side;
use crate::outcome::{ApplicationEvent, Ending, Standing};
use crate::plan::{ApplicationPlan, Arrival};
use crate::platform::{Platform, STORM_POINTS};
use crate::storm::account::{Habits, settle};
use crate::storm::bug::TopologyBugKind;
use crate::storm::control::{ControlPlane, Placement};
use crate::storm::trace::{Answer, StormEvent, Trace, TraceEntry};

/// The instance that runs the user's `main`.
pub(super) const SUBMITTER: usize = MAX_INSTANCES - 1;
/// `supervisor.worker.timeout.secs`, after which Storm's supervisor kills a silent worker.
const WORKER_TIMEOUT: Span = Span::secs(30);
/// Number of exits of workers after which a run with faults ends.
const MAX_EXITS: u32 = 8;
/// Trident may begin one batch per this many tuples of the limit.
const TUPLES_PER_BATCH: u64 = 5;
/// Number of tuples that a Kafka spout may emit per input record, including replays.
const TUPLES_PER_RECORD: u64 = 3;

#[derive(Clone, Debug)]
struct Worker {
    placement: Placement,
    /// The number of this start, among all workers.
    incarnation: u32,
    /// The connection on which it receives tuples.
    listener: Option<u64>,
}

#[derive(Default)]
pub(super) struct StormCluster {
    control: Option<ControlPlane>,
    workers: BTreeMap<usize, Worker>,
    incarnations: u32,
    exits: u32,
    store: BTreeMap<String, String>,
    trace: Trace,
    /// The time of the last progress check, and the counters that it saw.
    looked_at: Instant,
    marks: (u64, u64),
}

impl Placement {
    fn executors_of(&self, worker: usize) -> Vec<usize> {
        (0..self.workers.len()).filter(|executor| self.workers[*executor] == worker).collect()
    }
}

impl StormCluster {
    pub(super) fn trace(&self, until: Instant) -> Trace {
        let living = self.workers.values().map(|worker| worker.incarnation).collect();
        Trace { living, until, ..self.trace.clone() }
    }

    /// Whether this connection brings tuples to a worker that has been replaced. Its peers have
    /// closed their sockets by then, and Linux gives up on a closed socket after about a minute.
    /// The hub has one connection for all peers, which would deliver what a partition has held up.
    pub(super) fn is_abandoned(&self, instance: usize, connection: u64) -> bool {
        let (Some(worker), Some(control)) = (self.workers.get(&instance), &self.control) else {
            return false;
        };
        worker.listener == Some(connection)
            && control.has_replaced(instance, worker.placement.tenure)
    }

    /// Returns the connection of the worker that has a task, as far as the sender knows.
    fn route(&self, sender: usize, task: usize) -> Option<u64> {
        let executors = &self.trace.topology.executors;
        let executor =
            executors.iter().position(|(first, last)| (first..=last).contains(&&task))?;
        let instance = self.workers.get(&sender)?.placement.workers[executor];
        let receiver = self.workers.get(&instance)?;
        receiver.listener.filter(|_| receiver.placement.workers[executor] == instance)
    }
}

/// Runs the user's `main`, and then lets the control plane start the workers.
pub(super) struct StormSupervisor;

impl Supervisor for StormSupervisor {
    fn launch(&self, run: &mut Run<'_>) {
        run.start(SUBMITTER, false);
    }

    fn on_exit(&self, run: &mut Run<'_>, instance: usize, status: Option<i32>) {
        run.on_storm_exit(instance, status);
    }

    fn on_fault(&self, run: &mut Run<'_>, fault: usize, instance: usize) {
        run.strike_worker(fault, instance);
    }

    fn is_target(&self, instance: usize) -> bool {
        instance != SUBMITTER
    }

    fn is_up(&self, run: &Run<'_>) -> bool {
        run.is_storm_ready()
    }

    fn ending(&self, run: &mut Run<'_>) -> Option<Ending> {
        run.storm_ending()
    }
}

impl Run<'_> {
    /// Returns the system properties that configure the Storm adapter in an instance.
    pub(super) fn storm_properties(&self, instance: usize) -> Vec<(String, String)> {
        let Platform::Storm { tuples } = self.job.platform else { return Vec::new() };
        let (records, worker) = (self.input.len() as u64, self.storm.workers.get(&instance));
        let tuples = tuples + TUPLES_PER_RECORD * records;
        let pace = self.plan.input_time(self.job).as_millis() as u64 / tuples;
        let batches = if records > 0 { u32::MAX.into() } else { tuples.div_ceil(TUPLES_PER_BATCH) };
        // A restarted spout must be allowed to get as far as it did before.
        let mut emitted = BTreeMap::new();
        for emit in self.storm.trace.roots() {
            *emitted.entry((emit.task, emit.tuple.incarnation())).or_insert(0) += 1;
        }
        let numbers = [
            ("workers", self.plan.instances as u64),
            ("incarnation", worker.map_or(0, |worker| worker.incarnation.into())),
            ("tuples", tuples),
            ("reached", emitted.into_values().max().unwrap_or(0)),
            ("batches", batches),
            ("batch-size", TUPLES_PER_BATCH),
            ("pace", if self.plan.arrival == Arrival::Burst { 0 } else { pace }),
            ("copies", 1 + u64::from(self.plan.arrival == Arrival::Repeated)),
        ];
        let mut properties =
            Vec::from_iter(numbers.map(|(name, number)| (name, number.to_string())));
        properties.extend(worker.map(|worker| {
            let executors = worker.placement.executors_of(instance);
            ("executors", Vec::from_iter(executors.iter().map(usize::to_string)).join(","))
        }));
        properties.into_iter().map(|(name, value)| (format!("stormglass.{name}"), value)).collect()
    }

    /// As Storm's supervisor does, restarts a worker only if its own executors have changed.
    pub(super) fn follow_control_plane(&mut self) {
        let now = self.now();
        for instance in 0..self.plan.instances {
            let Some(control) = &mut self.storm.control else { return };
            control.advance(now);
            let Some(placement) = control.placement(instance) else { continue };
            match self.storm.workers.get_mut(&instance) {
                Some(worker) if worker.placement.tenure == placement.tenure => {
                    worker.placement = placement;
                    continue;
                }
                Some(_) => self.kill_worker(instance),
                None => {}
            }
            let executors = placement.executors_of(instance).len();
            if executors > 0 {
                self.storm.incarnations += 1;
                let worker =
                    Worker { placement, incarnation: self.storm.incarnations, listener: None };
                self.storm.workers.insert(instance, worker);
                self.note(Some(instance), ApplicationEvent::Assigned { executors });
                self.start(instance, false);
            }
        }
    }

    fn kill_worker(&mut self, instance: usize) {
        self.storm.workers.remove(&instance);
        self.kill(instance, None, false);
    }

    fn inject_into_control(&mut self, instance: usize, fault: impl Fn(NodeId) -> Fault) {
        let now = self.now();
        if let Some(control) = &mut self.storm.control {
            control.inject(now, &fault(control.workers[instance]));
        }
    }

    /// Also injects a worker's fault into the control plane. A crash affects the whole machine.
    pub(super) fn strike_worker(&mut self, fault: usize, instance: usize) {
        let ProtocolFault { kind, duration, .. } = self.plan.faults[fault];
        match kind {
            FaultKind::Crash | FaultKind::CrashMachine => {
                self.kill_worker(instance);
                self.inject_into_control(instance, |worker| Fault::CrashMachine {
                    machine: worker.machine,
                });
                self.schedule(duration, Action::StartMachine(instance));
            }
            FaultKind::Pause => {
                self.inject_into_control(instance, |node| Fault::Pause { node, duration });
                self.schedule(WORKER_TIMEOUT, Action::KillHung { fault, instance });
            }
            FaultKind::Isolate => self.inject_into_control(instance, |node| Fault::Cut {
                links: Links::Of(node.machine),
                duration,
            }),
            _ => {}
        }
    }

    /// Crashes the machine of the leading coordinator, if there is one.
    pub(super) fn strike_coordinator(&mut self, fault: usize) {
        let now = self.now();
        if let Some(node) =
            self.storm.control.as_mut().and_then(|control| control.crash_leader(now))
        {
            self.note(None, ApplicationEvent::Fault(fault));
            self.schedule(self.plan.faults[fault].duration, Action::StartCoordinator(node));
        }
    }

    pub(super) fn start_coordinator(&mut self, node: NodeId) {
        let now = self.now();
        if let Some(control) = &mut self.storm.control {
            control.inject(now, &Fault::StartMachine { machine: node.machine });
        }
    }

    /// Kills a worker that is still paused by this fault when the worker timeout expires.
    pub(super) fn kill_hung(&mut self, fault: usize, instance: usize) {
        if self.states[instance].pause == Some(fault) {
            self.on_storm_exit(instance, None);
        }
    }

    pub(super) fn start_machine(&mut self, instance: usize) {
        self.inject_into_control(instance, |node| Fault::StartMachine { machine: node.machine });
    }

    pub(super) fn on_storm_exit(&mut self, instance: usize, status: Option<i32>) {
        if instance == SUBMITTER {
            self.kill(instance, None, false);
            if self.storm.control.is_none() {
                self.ending = Some(Ending::Unconnected);
            }
            return;
        }
        self.note(Some(instance), ApplicationEvent::Exited { status });
        self.kill_worker(instance);
        self.inject_into_control(instance, |node| Fault::Crash { node });
        self.storm.exits += 1;
        if self.record.faults().next().is_none() {
            self.ending.get_or_insert(Ending::Failed("a worker ends without any fault".into()));
        } else if self.storm.exits >= MAX_EXITS {
            self.ending = Some(Ending::Stalled);
        }
    }

    /// Adds an event from the Storm adapter to the trace, and injects a fault that it triggers.
    pub(super) fn on_observed(&mut self, instance: usize, json: &str) -> Result<(), String> {
        let event: StormEvent = serde_json::from_str(json)
            .map_err(|error| format!("the adapter for Storm has sent {json}: {error}"))?;
        let (now, [emit, ack, update, _]) = (self.now(), STORM_POINTS);
        self.digest.bytes(json.as_bytes());
        self.budget.charge(ITEM_BYTES + json.len() as u64);
        let mut point = None;
        match &event {
            StormEvent::Submitted(topology) => {
                let ApplicationPlan { seed, instances, .. } = *self.plan;
                self.storm.control = Some(ControlPlane::new(seed, instances, topology, now));
                self.storm.trace.topology = topology.clone();
            }
            StormEvent::Emitted(_) => point = Some(emit),
            StormEvent::Answered(_, _, Answer::Acked) => point = Some(ack),
            StormEvent::Written() => point = Some(update),
            StormEvent::Threw(task, error) => {
                let component = self.storm.trace.topology.component(*task);
                let line = format!("`{component}` throws {error}");
                if TopologyBugKind::of_error(error).is_some() {
                    self.ending = Some(Ending::Stalled);
                }
                self.note(Some(instance), ApplicationEvent::Error(line));
            }
            _ => {}
        }
        // An event can arrive in the instant in which a fault has killed its worker.
        let incarnation = self.storm.workers.get(&instance).map_or(0, |worker| worker.incarnation);
        self.storm.trace.entries.push(TraceEntry { at: now, incarnation, event });
        self.pass_points(instance, None, point.as_slice());
        Ok(())
    }

    /// Serves one message of the class `stormglass.storm.Hub`.
    pub(super) fn serve_hub(&mut self, instance: usize, connection: u64, bytes: &[u8]) {
        let (message, storm) = (String::from_utf8_lossy(bytes), &mut self.storm);
        let (receiver, line) = match Vec::from_iter(message.split('\t'))[..] {
            ["listen"] => {
                storm
                    .workers
                    .entry(instance)
                    .and_modify(|worker| worker.listener = Some(connection));
                return;
            }
            ["to", task, _] => (
                task.parse().ok().and_then(|task| storm.route(instance, task)),
                message.to_string(),
            ),
            ["put", ref pairs @ ..] => {
                for [key, value] in pairs.as_chunks().0 {
                    match *value {
                        "" => storm.store.remove(*key),
                        _ => storm.store.insert(key.to_string(), value.to_string()),
                    };
                }
                let [.., store] = STORM_POINTS;
                self.pass_points(instance, None, &[store]);
                (Some(connection), "done".to_string())
            }
            ["scan", prefix] => {
                let entries = storm.store.range(prefix.to_string()..);
                let entries = entries.take_while(|(key, _)| key.starts_with(prefix));
                (
                    Some(connection),
                    entries.map(|(key, value)| format!("\t{key}\t{value}")).collect(),
                )
            }
            _ => return,
        };
        if let Some(receiver) = receiver {
            self.network.send(Side::Servers, receiver, Some((line + "\n").into_bytes().into()));
        }
    }

    /// Whether the workers of the first assignment listen.
    pub(super) fn is_storm_ready(&self) -> bool {
        let workers = &self.storm.workers;
        !workers.is_empty() && workers.values().all(|worker| worker.listener.is_some())
    }

    /// Returns how the run ends now, if it does. A tuple fails within two timeouts, and a spout
    /// with a back-off may need a further one to emit it again.
    pub(super) fn storm_ending(&mut self) -> Option<Ending> {
        let (now, timing) = (self.now(), self.job.timing());
        let short = timing.quiet.scale(1, 4);
        if now.since(self.storm.looked_at) < short {
            return None;
        }
        let outcome = self.outcome();
        let (trace, is_fault_free) = (outcome.trace.as_ref()?, outcome.faults().next().is_none());
        let (account, bugs) = settle(trace, &Habits::default(), self.job.guarantee, is_fault_free);
        // Measure progress by counters that stop growing: empty batches, ticks and replays of the
        // tuples left in a window go on forever.
        let counters = match trace.topology.is_trident {
            true => (trace.emits().count() as u64, 0),
            false => (account.records(), account.complete),
        };
        if counters != std::mem::replace(&mut self.storm.marks, counters) {
            self.progress.advanced = now;
        }
        self.storm.looked_at = now;
        let is_settled = account.pending.is_empty() && bugs.is_empty();
        let required_quiet = match (self.expectation)(&outcome) {
            Standing::AsExpected if is_settled => short,
            Standing::Unknown if is_settled => timing.quiet,
            _ => trace.topology.timeout().scale(3, 1) + timing.quiet,
        };
        let is_stuck = trace.topology.is_trident && !account.pending.is_empty();
        let quiet = self.progress.stalled_for(now).min(now.since(self.progress.rebalanced));
        (quiet >= required_quiet).then_some(if is_stuck { Ending::Stalled } else { Ending::Quiet })
    }
}

//! Workers and supervisors as the leading coordinator knows them: who is up, who is suspected, who
//! carries how much, and which worker is to run which task.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{SortedMap, ascending};
use stormglass_sim::time::{Instant, Span};

use super::decide::{Rebalance, SlotFacts, Stage};
use super::detector::Heartbeats;
use super::env::{Env, Ledger};
use super::rebalance::{self, Meter};
use super::schedule::{self, Scheduler};
use crate::model::assignment::Assignment;
use crate::model::command::GenerationEnd;
use crate::model::ids::{Generation, TaskId};
use crate::names::Probe;
use crate::observation::{Observation, Suspicion};
use crate::planted::PlantedBug;
use crate::supervisor;

/// Slots and supervisors.
#[derive(Clone, Debug)]
pub(super) struct Staffing {
    pub(super) slots: SortedMap<NodeId, Slot>,
    supervisors: SortedMap<NodeId, Heartbeats>,
    pub(super) meter: Meter,
    /// Progress of replacing the running generation by one that follows the goal.
    pub(super) rebalancing: Option<Rebalance>,
    /// Whether load is the reason for that.
    by_load: bool,
    /// Whether workers that have no tasks are the reason for that.
    by_room: bool,
    /// A worker has registered since somebody looked whether the tasks have room to spread.
    pub(super) joined: bool,
    /// When the current generation began to run here.
    running_since: Option<Instant>,
}

/// What is known of one slot's worker.
#[derive(Clone, Debug)]
pub(super) struct Slot {
    pub(super) incarnation: u32,
    /// The generation that it says it runs; 0 for none.
    pub(super) running: Generation,
    pub(super) beats: Heartbeats,
    pub(super) suspected: Option<(Instant, Suspicion)>,
    /// A peer lost its connection to it in the current generation.
    pub(super) accused: bool,
    /// Until then its slot counts as taken, though its worker is gone.
    held_until: Instant,
}

impl Staffing {
    pub(super) fn new(window: Span) -> Self {
        Staffing {
            slots: SortedMap::new(),
            supervisors: SortedMap::new(),
            meter: Meter::new(window),
            rebalancing: None,
            by_load: false,
            by_room: false,
            joined: false,
            running_since: None,
        }
    }

    /// Learns of the slots of all members, and of all that the current generation uses.
    pub(super) fn find_slots(&mut self, env: &Env) {
        let (now, current) = (env.cx.now(), env.metadata().assignment());
        let used = current.iter().flat_map(|a| a.workers.iter().map(|(node, _)| *node));
        for node in usable_slots(env.ledger).into_iter().chain(used) {
            self.slots.entry(node).or_insert_with(|| Slot {
                incarnation: 0,
                running: Generation(0),
                beats: Heartbeats::new(now),
                suspected: None,
                accused: false,
                held_until: Instant::ZERO,
            });
        }
    }

    /// A supervisor sent a heartbeat at an instant of its wall clock.
    pub(super) fn supervising(&mut self, from: NodeId, sent: Instant, env: &mut Env) {
        let now = env.cx.now();
        let beats = self.supervisors.entry(from).or_insert_with(|| Heartbeats::new(now));
        listen(beats, sent, env);
    }

    /// A generation is granted: suspicions are over. Gives back the workers that were lost while it
    /// was being decided.
    pub(super) fn granted(&mut self, assignment: &Assignment, env: &Env) -> Vec<NodeId> {
        (self.rebalancing, self.running_since) = (None, None);
        (self.by_load, self.by_room) = (false, false);
        self.meter.reset(assignment.generation);
        let mut lost = Vec::new();
        for (node, slot) in self.slots.iter_mut() {
            slot.accused = false;
            slot.suspected = None;
            let granted = assignment.workers.iter().find(|(worker, _)| worker == node);
            let connected = env.job.workers.contains_key(node);
            if granted.is_some_and(|(_, i)| *i != slot.incarnation || !connected) {
                lost.push(*node);
            }
        }
        lost
    }

    /// A generation runs.
    pub(super) fn runs(&mut self, generation: Generation, now: Instant) {
        self.slots.values_mut().for_each(|slot| slot.running = generation);
        self.running_since = Some(now);
        self.joined = true;
        self.meter.reset(generation);
    }

    /// Suspects a worker and drops its connection.
    pub(super) fn suspect(&mut self, node: NodeId, reason: Suspicion, env: &mut Env) {
        if let Some(slot) = self.slots.get_mut(&node) {
            if let Some(conn) = env.job.workers.remove(&node) {
                env.job.unsent.forget(conn);
                env.cx.close(conn);
            }
            slot.running = Generation(0);
            if reason == Suspicion::ConnectionLost {
                let control = env.cluster().control;
                let calls =
                    control.heartbeat_interval * u64::from(control.replacement.failed_calls);
                slot.held_until = slot.beats.last_heard() + calls;
            }
        }
        self.suspect_registered(node, reason, env);
    }

    /// Suspects a worker that remains reachable. Only workers of the current generation matter.
    pub(super) fn suspect_registered(&mut self, node: NodeId, reason: Suspicion, env: &mut Env) {
        let assigned = granted_incarnation(env.ledger, node).is_some();
        let Some(slot) = self.slots.get_mut(&node) else { return };
        slot.accused &= assigned;
        let stage = env.job.stage;
        if !assigned || slot.suspected.is_some() || stage == Stage::Stopped {
            return;
        }
        slot.suspected = Some((env.cx.now(), reason));
        if core::mem::take(&mut self.by_load) | core::mem::take(&mut self.by_room) {
            // A generation that is broken is replaced, whether or not there is a better one.
            self.rebalancing = None;
        }
        env.cx.observe(Observation::Suspected { node, reason });
        if matches!(stage, Stage::Fencing | Stage::Deploying) {
            env.cx.probe(Probe::FailedWhileDeploying);
        }
    }

    /// Whether nobody is suspected and the running generation is not to be replaced.
    pub(super) fn is_calm(&self) -> bool {
        self.rebalancing.is_none() && self.slots.values().all(|slot| slot.suspected.is_none())
    }

    /// The facts about all slots, in scheduling order.
    pub(super) fn facts(&self, env: &Env) -> Vec<SlotFacts> {
        let (now, detector) = (env.cx.now(), env.cluster().control.detector);
        let current = env.generation();
        // Looked up for each slot, of which there may be thousands.
        let of_supervisors = detector.slower(supervisor::heartbeat_interval(env.cluster()));
        let heard = self.supervisors.iter();
        let heard = heard.filter(|(_, beats)| !beats.is_suspect(&of_supervisors, now));
        let heard = ascending(heard.map(|(supervisor, _)| supervisor.machine));
        let usable = usable_slots(env.ledger);
        let sorted = ascending(usable.iter().copied());
        let assignment = env.metadata().assignment();
        let granted: SortedMap<NodeId, u32> =
            assignment.map_or_else(SortedMap::new, |of| of.workers.iter().copied().collect());
        let facts = |node: &NodeId, usable: bool| {
            let slot = &self.slots[node];
            let granted = granted.get(node).copied();
            let same = granted == Some(slot.incarnation) && env.job.workers.contains_key(node);
            SlotFacts {
                node: *node,
                usable,
                ready: env.job.workers.contains_key(node) || now < slot.held_until,
                assigned: granted.is_some(),
                same,
                in_place: granted == Some(slot.incarnation) && slot.running == current,
                suspected: slot.suspected,
                supervised: heard.binary_search(&node.machine).is_ok(),
            }
        };
        let gone = granted.keys().filter(|node| sorted.binary_search(node).is_err());
        let gone = gone.filter(|node| self.slots.contains_key(node));
        let all = usable.iter().map(|node| facts(node, true));
        all.chain(gone.map(|node| facts(node, false))).collect()
    }

    /// Looks whether some workers carry much more than others, and need not.
    pub(super) fn weigh(&mut self, env: &mut Env) {
        let control = env.cluster().control;
        let Some(assignment) = env.metadata().assignment().cloned() else { return };
        if control.scheduler != Scheduler::Load || self.rebalancing.is_some() {
            return;
        }
        let used = |node: &NodeId| assignment.workers.iter().any(|(worker, _)| worker == node);
        let mut ready = usable_slots(env.ledger);
        ready.retain(|node| env.job.workers.contains_key(node));
        let load = |node: &NodeId| match used(node) {
            true => self.meter.worker_load(*node),
            false => Some(0),
        };
        let loads: Vec<Option<u32>> = ready.iter().map(load).collect();
        let (now, running_since) = (env.cx.now(), self.running_since);
        let settings = &control.load.act;
        let facts = rebalance::RebalanceFacts { now, running_since, loads: &loads, settings };
        if let rebalance::RebalanceDecision::Reassign { .. } = rebalance::decide(&facts) {
            self.by_load = true;
            if self.plan(&ready, env.ledger).0 == assignment.tasks {
                // There is no better one, and no need for a checkpoint before it.
                self.by_load = false;
                return;
            }
            env.cx.probe(Probe::LoadMoved);
            self.rebalancing = Some(Rebalance::Staffing { since: now });
        }
    }

    /// Looks whether tasks that had to move together, because workers were lost, can spread again:
    /// Storm does it when slots are free, Flink's adaptive scheduler when task managers are back.
    pub(super) fn spread(&mut self, env: &mut Env) {
        let Some(assignment) = env.metadata().assignment().cloned() else { return };
        let may_move = env.is_running() && !env.cluster().control.replacement.tasks_stay;
        if !may_move || self.rebalancing.is_some() || !core::mem::take(&mut self.joined) {
            return;
        }
        let mut ready = usable_slots(env.ledger);
        ready.retain(|node| env.job.workers.contains_key(node));
        if ready.len() <= assignment.workers.len() {
            return;
        }
        self.by_room = true;
        let (tasks, _) = self.plan(&ready, env.ledger);
        let in_vain = ascending(tasks).len() <= assignment.workers.len();
        if in_vain && !env.cx.bug(PlantedBug::SpreadInVain) {
            self.by_room = false;
            return;
        }
        env.cx.probe(Probe::Spread);
        self.rebalancing = Some(Rebalance::Staffing { since: env.cx.now() });
    }

    /// The worker and the executor of each task of a new generation; none if tasks were to move for
    /// their load or to more workers, and there is no better assignment any more.
    pub(super) fn assign(
        &mut self,
        workers: &[NodeId],
        env: &mut Env,
    ) -> Option<(Vec<NodeId>, Vec<TaskId>)> {
        let plan = self.plan(workers, env.ledger);
        let current = env.metadata().assignment();
        let same = self.by_load && current.is_some_and(|current| current.tasks == plan.0);
        // A worker that had joined may be gone again.
        let fits = |current: &Arc<Assignment>| {
            ascending(plan.0.iter().copied()).len() <= current.workers.len()
        };
        let narrow = self.by_room && current.is_some_and(fits);
        let in_vain = same || narrow && !env.cx.bug(PlantedBug::SpreadInVain);
        self.rebalancing = None;
        self.by_load &= !in_vain;
        self.by_room &= !in_vain;
        (!in_vain).then_some(plan)
    }

    fn plan(&self, workers: &[NodeId], ledger: &Ledger) -> (Vec<NodeId>, Vec<TaskId>) {
        let (topology, goal) = (&ledger.cluster.topology, ledger.metadata.goal());
        let components = topology.components().iter().map(|component| {
            let executors = goal.executors.get(&component.id).copied();
            (component.parallelism, executors.unwrap_or(component.parallelism))
        });
        let executors = schedule::executors(&components.collect::<Vec<_>>());
        // Storm's rebalance schedules from scratch.
        let follows = |current: &&Arc<Assignment>| current.basis == goal.version;
        let current = ledger.metadata.assignment().filter(follows);
        let used = current.into_iter().flat_map(|a| a.workers.iter().map(|(node, _)| *node));
        let loads = match self.by_load {
            true => self.meter.executor_loads(&executors, &used.collect::<Vec<_>>()),
            false => None,
        };
        let request = schedule::ScheduleRequest {
            slots: workers,
            workers: goal.workers.unwrap_or_else(|| needed(ledger)),
            executors: &executors,
            current: current.map(|current| current.tasks.as_slice()),
            edges: &schedule::edges(topology),
            loads: loads.as_deref().unwrap_or(&[]),
        };
        let scheduler = match ledger.cluster.control.scheduler {
            // It would leave alone what runs.
            Scheduler::Even if self.by_room => Scheduler::Default,
            scheduler => scheduler,
        };
        let mut tasks = schedule::schedule(scheduler, &request);
        if let Some(current) = current {
            keep_copies(&mut tasks, current, workers, ledger.cluster.recovery.copies());
        }
        let first = |executor: schedule::Executor| executor.tasks().map(move |_| executor.first);
        (tasks, executors.into_iter().flat_map(first).collect())
    }

    /// How the current generation ends, which is to be replaced now.
    pub(super) fn ended(&self, env: &mut Env) -> GenerationEnd {
        match env.job.stage {
            Stage::Running => {
                // What comes after the first suspicion is the restart.
                let suspected = self.slots.values().filter_map(|slot| slot.suspected);
                let failed_at = suspected.map(|(at, _)| at).min();
                let ran = env.account(failed_at.unwrap_or(env.cx.now()));
                GenerationEnd { failed: failed_at.is_some(), ran }
            }
            // It ran under an earlier leader, and was not found as it should be.
            Stage::Inherited(_) => GenerationEnd { failed: true, ran: Span::ZERO },
            // It never ran, or there is none.
            _ => GenerationEnd::default(),
        }
    }
}

/// Tasks that lost their worker go where there is a copy of them.
fn keep_copies(tasks: &mut [NodeId], current: &Assignment, ready: &[NodeId], copies: u16) {
    for (task, node) in (1..).map(TaskId).zip(tasks) {
        if copies > 1 && !ready.contains(&current.worker_of(task)) {
            let holder = current.holders(task, copies).find(|holder| ready.contains(holder));
            *node = holder.unwrap_or(*node);
        }
    }
}

/// Takes note of a heartbeat that was sent at an instant of its sender's wall clock.
pub(super) fn listen(beats: &mut Heartbeats, sent: Instant, env: &mut Env) {
    let detector = &env.ledger.cluster.control.detector;
    let second = sent.nanos() / 1_000_000_000;
    let switches = env.ledger.replica.switches();
    if let Some(bug) = beats.heard(detector, env.cx.now(), second, switches) {
        env.cx.bug(bug);
    }
}

/// How many workers get tasks, unless an operator says how many.
fn needed(ledger: &Ledger) -> u16 {
    let spares = ledger.cluster.control.replacement.spares;
    (slot_count(ledger) as u16).saturating_sub(spares).max(1)
}

/// How many workers may run.
pub(super) fn slot_count(ledger: &Ledger) -> usize {
    ledger.metadata.supervisors().count() * usize::from(ledger.cluster.slots)
}

/// Where workers may run, in the order in which slots are filled.
fn usable_slots(ledger: &Ledger) -> Vec<NodeId> {
    let slots = 1..=ledger.cluster.slots;
    let of =
        |node: NodeId| slots.clone().map(move |slot| NodeId { port: node.port + slot, ..node });
    let all: Vec<NodeId> = ledger.metadata.supervisors().flat_map(of).collect();
    schedule::interleaved(&all)
}

/// The incarnation of a worker that the current generation was granted to.
pub(super) fn granted_incarnation(ledger: &Ledger, node: NodeId) -> Option<u32> {
    let workers = &ledger.metadata.assignment()?.workers;
    workers.iter().find(|(worker, _)| *worker == node).map(|(_, incarnation)| *incarnation)
}

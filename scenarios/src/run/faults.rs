//! Injects the faults of a plan into the world, and tracks their effects.
//!
//! A planned fault consists of *steps*, such as a crash and the later restart. An *armed* fault
//! waits in the world for an operation to hit, such as the next disk write, and may never take
//! effect.

use std::sync::Arc;

use stormglass_cluster::message::Message;
use stormglass_cluster::message::console::{CaptureFault, ConsoleMessage, ConsoleRequest};
use stormglass_engine::node::Node;
use stormglass_format::budget::Name;
use stormglass_format::plan::{Plan, PlannedAction, PlannedFault, Resolved, Trigger};
use stormglass_format::scenario::{ActionKind, Harm, ProtocolPhases, ProtocolRole, Role, Shutdown};
use stormglass_sim::fault::{ArmedId, Fault, Links};
use stormglass_sim::node::{MachineId, NodeId};
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::{Instant, Span};

use super::cluster::SimulatedCluster;
use super::fault_steps;
use super::fault_steps::{begins_shutdown, is_repair};
use crate::checkers::Checkers;
use crate::metrics::{ActiveFault, InjectedFault};
use crate::observer::targets::TriggerContext;
use crate::observer::{FiredFault, RunObserver};
use crate::outcome::FaultOutcome;
use crate::outcome::recording::FaultInterval;

#[derive(Clone, Debug, Default)]
pub(super) struct FaultState {
    pub resolved: Option<Resolved>,
    /// Whether the fault affected anything when it was injected.
    pub has_hit: bool,
    /// Armed faults that it left in the world. Whether they hit is known only at the end.
    pub armed: Vec<ArmedId>,
    /// The target process, and the time at which the fault ends.
    pub target_until: Option<(NodeId, Instant)>,
    pub messages_lost: u64,
    pub in_flight: u64,
    pub phases: Option<ProtocolPhases>,
    pub target_role: Option<ProtocolRole>,
    /// The links that a partition has cut.
    pub partition: Arc<[(MachineId, MachineId)]>,
    /// The steps of a fault that never heals.
    pub permanent: Vec<Fault>,
}

/// A later step of an injected fault, or its repair.
#[derive(Clone, Debug)]
struct ScheduledStep {
    at: Instant,
    plan_index: usize,
    fault: Fault,
}

#[derive(Clone, Debug, Default)]
pub(super) struct FaultInjector {
    /// State of each fault, by plan index.
    pub states: Vec<FaultState>,
    /// Time at which the last fault heals, or at which it begins if it is permanent.
    pub healed_at: Instant,
    /// Timed faults that are not injected yet: time and plan index, in chronological order.
    timed_faults: Vec<(Instant, usize)>,
    scheduled_steps: Vec<ScheduledStep>,
    /// Total hits of armed faults at the last sample.
    armed_hits: u64,
}

impl FaultInjector {
    /// Creates an injector for the first `own` faults of the plan. It [follows](Self::follow) the
    /// others, which other jobs inject.
    pub(super) fn new(plan: &Plan, own: usize) -> Self {
        let own = plan.faults[..own].iter().enumerate();
        let timed = own.filter_map(|(index, fault)| Some((injection_time(fault)?, index)));
        let mut timed_faults: Vec<_> = timed.collect();
        timed_faults.cold_sort();
        FaultInjector {
            states: vec![FaultState::default(); plan.faults.len()],
            timed_faults,
            ..Default::default()
        }
    }

    /// Returns the effects of the first `own` faults. `observer` watches this job.
    pub(super) fn own_states(&self, own: usize, observer: &RunObserver) -> Vec<FaultState> {
        let mut states = self.states[..own].to_vec();
        for (number, state) in (0u32..).zip(&mut states) {
            state.has_hit |= observer.effective_requests.contains(&number);
        }
        states
    }

    /// Copies the effects of the faults of other jobs, and reports the new ones to the checkers.
    pub(super) fn follow(&mut self, others: Vec<FaultState>, plan: &Plan, checkers: &mut Checkers) {
        let own_count = self.states.len() - others.len();
        let known = self.states.iter_mut().zip(&plan.faults).skip(own_count);
        for ((known, planned), state) in known.zip(others) {
            if known.target_until.is_none() && state.target_until.is_some() {
                checkers.on_fault(&planned.action);
            }
            *known = FaultState { partition: Arc::default(), ..state };
        }
    }

    /// Returns the injected steps that never heal.
    pub(super) fn permanent(&self) -> impl Iterator<Item = &Fault> {
        self.states.iter().flat_map(|state| &state.permanent)
    }

    pub(super) fn has_permanent(&self) -> bool {
        self.permanent().next().is_some()
    }

    /// Drops the timed faults that are planned for `from` or later.
    pub(super) fn cancel_from(&mut self, from: Instant) {
        self.timed_faults.retain(|(at, _)| *at < from);
    }

    /// Returns the time of the next timed fault or scheduled step, if any is left.
    pub(super) fn next_due(&self) -> Option<Instant> {
        let next_fault = self.timed_faults.first().map(|(at, _)| *at);
        self.scheduled_steps.iter().map(|later| later.at).chain(next_fault).min()
    }

    pub(super) fn inject_due(&mut self, cluster: &mut SimulatedCluster) {
        let now = cluster.world.now();
        self.inject_due_steps(cluster);
        while let Some((_, fault)) = self.timed_faults.first().copied().filter(|(at, _)| *at <= now)
        {
            self.timed_faults.remove(0);
            let planned_target = cluster.setup.plan.faults[fault].effective_target();
            let context = TriggerContext::default();
            let target = cluster.world.watcher().resolve(&planned_target, context);
            self.inject_planned(cluster, FiredFault { fault, target, context, observation: 0 });
        }
    }

    /// Postpones the healing time while armed faults still hit, and while TCP has not recovered.
    pub(super) fn sample_armed(&mut self, cluster: &SimulatedCluster) {
        if cluster.setup.scenario.network.back_off && !self.states.is_empty() {
            self.healed_at = self.healed_at.max(cluster.world.last_retransmission());
            if cluster.world.hanging_connections().next().is_some() {
                self.healed_at = self.healed_at.max(cluster.world.now());
            }
        }
        // A permanent cut drops messages forever, and those drops can be counted for a later cut of
        // the same link.
        let has_permanent = self.has_permanent();
        let plan = cluster.setup.plan.faults.iter().zip(&self.states);
        let counted = plan.filter(|(fault, _)| !has_permanent || fault.action.duration().is_none());
        let armed = counted.flat_map(|(_, state)| &state.armed);
        let hits = armed.map(|id| cluster.world.armed_hits(*id)).sum();
        if hits != self.armed_hits {
            (self.armed_hits, self.healed_at) = (hits, self.healed_at.max(cluster.world.now()));
        }
    }

    /// Injects a fault whose trigger has fired, and schedules its later steps.
    pub(super) fn inject_planned(&mut self, cluster: &mut SimulatedCluster, fired: FiredFault) {
        let FiredFault { fault, target, context, observation } = fired;
        let now = cluster.world.now();
        let planned = &cluster.setup.plan.faults[fault];
        let observation = Some(observation).filter(|number| *number > 0);
        let state = &mut self.states[fault];
        let observer = cluster.world.watcher();
        state.in_flight = observer.checkers.recovery.in_flight();
        state.phases = Some(observer.phases(now));
        state.target_role = target.and_then(|node| observer.targets().protocol_role(node));
        let name =
            target.map_or_else(|| planned.target.to_string(), |node| cluster.layout.name(node));
        state.resolved = Some(Resolved { at: now, target: name, observation });
        let Some(node) = target else { return };
        let offsets = cluster.world.watcher().metrics.max_offsets.clone();
        let action = planned.action.clone();
        cluster.world.watcher_mut().checkers.on_fault(&action);
        let was_up = cluster.world.is_up(node);
        // If the trigger itself stopped the process, it is already down because of this fault.
        let stopped = observation.is_some() && !was_up && action.kind() == ActionKind::Crash;
        self.states[fault].has_hit |= stopped;
        if let Some(request) = console_request(&action) {
            // The process reports the effect later, with the fault's index.
            let console = ConsoleMessage { number: fault as u32, request };
            cluster.world.post(node, Message::Console(console));
        }
        let mut steps = fault_steps::of_action(cluster, &action, node, context).unwrap_or_default();
        let settings = &cluster.setup.scenario.cluster;
        let is_coordinator = matches!(cluster.layout.role_of(node), Some((Role::Coordinator, _)));
        if was_up && is_coordinator && settings.strikes_only_nimbus(&action) {
            let duration = action.duration().copied().unwrap_or(settings.restart_delay);
            self.states[fault].has_hit |=
                cluster.world.post(node, Message::NimbusDown { duration });
            // Without Nimbus no task moves, so its permanent loss can stop the job.
            self.states[fault]
                .permanent
                .extend(action.is_permanent().then_some(Fault::Crash { node }));
            steps.clear();
        } else if action.is_permanent() {
            steps.retain(|(_, step)| !is_repair(step));
            let expanded = steps.iter().flat_map(|(_, step)| cluster.expand_domain(step));
            let of_all_jobs =
                expanded.flat_map(|step| fault_steps::for_all_instances(cluster, &step));
            self.states[fault].permanent = of_all_jobs.collect();
        }
        if action.kind() == ActionKind::Partition
            && let [(_, Fault::Cut { links: Links::Pairs(pairs), .. })] = &steps[..]
        {
            self.states[fault].partition = pairs.as_slice().into();
        }
        // The machines of a domain restart one after another.
        let restart_time = |step: &Fault| match step {
            Fault::StartDomain { domain, stagger } => {
                *stagger * cluster.world.machines_in(*domain).count() as u64
            }
            _ => Span::ZERO,
        };
        let step_ends = steps.iter().map(|(after, fault)| now + *after + restart_time(fault));
        let last = step_ends.max().unwrap_or(now);
        let action_end = now + action.duration().copied().unwrap_or_default();
        let until = action_end.max(last);
        self.healed_at = self.healed_at.max(if action.is_permanent() { now } else { until });
        self.states[fault].target_until = Some((node, until));
        for (after, step) in steps {
            match after.is_zero() {
                true => self.inject_step(cluster, fault, &step),
                false => self.scheduled_steps.push(ScheduledStep {
                    at: now + after,
                    plan_index: fault,
                    fault: step,
                }),
            }
        }
        let state = &self.states[fault];
        if state.has_hit || !state.armed.is_empty() {
            let repeats = matches!(action.kind(), ActionKind::CrashLoop);
            let injected =
                InjectedFault { fault: fault + 1, at: now, until, node, offsets, repeats };
            cluster.world.watcher_mut().metrics.restarts.on_fault(injected);
        }
        cluster.record_lifetimes();
    }

    fn inject_due_steps(&mut self, cluster: &mut SimulatedCluster) {
        let now = cluster.world.now();
        while let Some(due) = self.scheduled_steps.iter().position(|later| later.at <= now) {
            let ScheduledStep { plan_index, fault, .. } = self.scheduled_steps.remove(due);
            self.inject_step(cluster, plan_index, &fault);
            let action = &cluster.setup.plan.faults[plan_index].action;
            // A later step that takes a machine down can cause its own restart, so report it as a
            // further cause.
            let crashed = match fault {
                _ if matches!(
                    action,
                    PlannedAction::RollingRestart { stop: Shutdown::Orderly, .. }
                ) =>
                {
                    begins_shutdown(action, &fault).map(|machine| NodeId { machine, port: 0 })
                }
                Fault::CrashMachine { machine } => Some(NodeId { machine, port: 0 }),
                _ => None,
            };
            if let Some(node) = crashed {
                let observer = cluster.world.watcher_mut();
                let offsets = observer.metrics.max_offsets.clone();
                let fault = plan_index + 1;
                let injected =
                    InjectedFault { fault, at: now, until: now, node, offsets, repeats: false };
                observer.metrics.restarts.on_fault(injected);
            }
            cluster.record_lifetimes();
        }
    }

    /// Injects one step of the fault at `plan_index`, and records its effect.
    fn inject_step(&mut self, cluster: &mut SimulatedCluster, plan_index: usize, step: &Fault) {
        let (now, repair) = (cluster.world.now(), is_repair(step));
        let undone = match *step {
            Fault::Start { node } => Some(Fault::Crash { node }),
            Fault::StartMachine { machine } => Some(Fault::CrashMachine { machine }),
            // Restart the machines one by one, so that those with a permanent fault can stay down.
            Fault::StartDomain { domain, stagger } if self.has_permanent() => {
                for (turn, machine) in (0..).zip(cluster.world.machines_in(domain)) {
                    let (at, fault) = (now + stagger * turn, Fault::StartMachine { machine });
                    self.scheduled_steps.push(ScheduledStep { at, plan_index, fault });
                }
                return;
            }
            _ => None,
        };
        // Repairing one fault must not end another, permanent one.
        if undone.is_some_and(|crash| self.permanent().any(|fault| *fault == crash)) {
            return;
        }
        if !repair {
            cluster.report_fault(step);
        }
        if let Some(machine) = begins_shutdown(&cluster.setup.plan.faults[plan_index].action, step)
        {
            let world = &mut cluster.world;
            for node in Vec::from_iter(world.nodes().filter(|node| node.machine == machine)) {
                if matches!(world.process(node), Some(Node::Worker(_))) {
                    self.states[plan_index].has_hit |= world.post(node, Message::Shutdown);
                }
            }
        }
        let expanded = cluster.expand_domain(step);
        // Errors are expected: a process that never ran cannot be crashed, and one that is already
        // up, or whose machine is down, needs no restart.
        let instances = fault_steps::for_all_instances(cluster, step);
        let mut inject = |fault: &Fault| cluster.world.inject(fault).unwrap_or_default();
        let effect = inject(&instances[0]);
        instances[1..].iter().for_each(|other| _ = inject(other));
        if let Fault::RotFile { machine, .. }
        | Fault::WipeDisk { machine }
        | Fault::LoseDisk { machine, .. }
        | Fault::FailDisk { machine, .. } = step
            && cluster.setup.plan.faults[plan_index].action.destroys()
            && (effect.took_effect || effect.armed.is_some())
        {
            cluster.world.watcher_mut().on_damaged_disk(now, *machine);
        }
        if !repair {
            let state = &mut self.states[plan_index];
            if effect.took_effect || effect.armed.is_some() || state.has_hit {
                let protocols = &mut cluster.world.watcher_mut().protocols;
                expanded.iter().for_each(|fault| protocols.on_fault(now, fault));
            }
            state.has_hit |= effect.took_effect && effect.armed.is_none();
            state.armed.extend(effect.armed);
            state.messages_lost += effect.messages_lost;
        }
    }

    /// Whether a fault keeps the process down. The fault then determines when it restarts.
    pub(super) fn is_held_down(
        &self,
        cluster: &SimulatedCluster,
        node: NodeId,
        now: Instant,
    ) -> bool {
        let is_struck = |target: NodeId| {
            target == node || target.machine == node.machine && cluster.layout.is_service(node)
        };
        let mut plan = cluster.setup.plan.faults.iter().zip(&self.states);
        let has_repair =
            self.scheduled_steps.iter().any(|later| later.fault == Fault::Start { node });
        has_repair
            || plan.any(|(planned, state)| {
                let (Some((target, until)), Some(resolved)) = (state.target_until, &state.resolved)
                else {
                    return false;
                };
                if planned.action.is_permanent() && !planned.action.kind().kills() {
                    return false;
                }
                let duration = planned.action.duration().copied().unwrap_or(Span::ZERO);
                // The repairs of another job's fault are not among the scheduled steps.
                let held_until = if target == node { resolved.at + duration } else { until };
                is_struck(target) && now <= held_until
            })
    }

    /// Whether the machine of a process was the target of a fault that can destroy durable data. A
    /// lying sync does so only at the next power loss.
    pub(super) fn may_have_lost_data(&self, cluster: &SimulatedCluster, node: NodeId) -> bool {
        self.destructive_fault(cluster, node, Instant::FAR).is_some()
    }

    /// Returns the number of the last destructive fault on the machine of a process up to `at`.
    pub(super) fn destructive_fault(
        &self,
        cluster: &SimulatedCluster,
        node: NodeId,
        at: Instant,
    ) -> Option<usize> {
        let plan = (1..).zip(cluster.setup.plan.faults.iter().zip(&self.states));
        let culprit = plan.filter(|(_, (planned, state))| {
            state.target_until.is_some_and(|(struck, _)| struck.machine == node.machine)
                && state.resolved.as_ref().is_some_and(|resolved| resolved.at <= at)
                && planned.action.destroys()
        });
        culprit.last().map(|(number, _)| number)
    }

    /// Returns the number of durable files that a fault has corrupted or destroyed.
    fn files_affected(&self, cluster: &SimulatedCluster, number: usize) -> u64 {
        let Some((node, _)) = self.states[number - 1].target_until else { return 0 };
        let losses = cluster.world.data_losses(node.machine).into_iter();
        losses.filter(|loss| self.destructive_fault(cluster, node, loss.at) == Some(number)).count()
            as u64
    }

    /// Whether the fault at this plan index has affected anything so far.
    fn took_effect(&self, cluster: &SimulatedCluster, fault: usize, state: &FaultState) -> bool {
        state.has_hit
            || state.armed.iter().any(|id| cluster.world.armed_hits(*id) > 0)
            || cluster.world.watcher().effective_requests.contains(&(fault as u32))
    }

    /// Whether a fault has made a connector lose changes of its database.
    pub(super) fn has_lost_changes(&self, cluster: &SimulatedCluster) -> bool {
        let plan = cluster.setup.plan.faults.iter().zip(&self.states).enumerate();
        plan.take(cluster.own_faults).any(|(index, (planned, state))| {
            planned.action.kind().harm() == Harm::LostChanges
                && self.took_effect(cluster, index, state)
        })
    }

    /// Returns the interval of each fault whose target was a process of this job.
    pub(super) fn intervals(&self, cluster: &SimulatedCluster) -> Vec<FaultInterval> {
        let intervals = self.states.iter().enumerate().filter_map(|(index, state)| {
            let ((node, until), resolved) = (state.target_until?, state.resolved.as_ref()?);
            let is_permanent = cluster.setup.plan.faults[index].action.is_permanent();
            let until = if is_permanent { cluster.world.now() } else { until };
            let interval = FaultInterval { fault: index + 1, node, from: resolved.at, until };
            (index < cluster.own_faults || cluster.layout.contains(node)).then_some(interval)
        });
        intervals.collect()
    }

    /// Returns the faults that took effect, in chronological order.
    pub(super) fn active_faults(&self, cluster: &SimulatedCluster) -> Vec<ActiveFault> {
        let states = self.states.iter().enumerate();
        let effective = states.filter(|(index, state)| self.took_effect(cluster, *index, state));
        let active = effective.filter_map(|(index, state)| {
            let (at, (_, until)) = (state.resolved.as_ref()?.at, state.target_until?);
            Some(ActiveFault { number: index + 1, at, until })
        });
        let mut active: Vec<ActiveFault> = active.collect();
        active.cold_sort_by_key(|fault| fault.at);
        active
    }

    pub(super) fn outcomes(&self, cluster: &SimulatedCluster) -> Vec<FaultOutcome> {
        let plan = cluster.setup.plan.faults.iter().zip(&self.states).enumerate();
        plan.map(|(index, (planned, state))| FaultOutcome {
            number: index + 1,
            planned: PlannedFault { resolved: state.resolved.clone(), ..planned.clone() },
            target: Name(cluster.target_name(
                index,
                match &state.resolved {
                    Some(resolved) => resolved.target.clone(),
                    None => planned.target.to_string(),
                },
            )),
            at: state.resolved.as_ref().map(|resolved| resolved.at),
            occurrences: cluster.world.watcher().occurrences(index),
            took_effect: self.took_effect(cluster, index, state),
            phases: state.phases,
            part: state.target_role,
            in_flight: state.in_flight,
            messages_lost: state.messages_lost,
            partition: state.partition.clone(),
            files_affected: match planned.action.destroys() {
                true => self.files_affected(cluster, index + 1),
                false => 0,
            },
        })
        .collect()
    }
}

/// Returns the time of a timed fault; `None` for one that waits for an event.
pub(super) fn injection_time(fault: &PlannedFault) -> Option<Instant> {
    match (&fault.resolved, &fault.trigger) {
        (Some(Resolved { at, observation: None, .. }), _) => Some(*at),
        (None, Trigger::At(at)) => Some(*at),
        _ => None,
    }
}

/// Returns the console request for an action that the target process carries out itself.
const fn console_request(action: &PlannedAction) -> Option<ConsoleRequest> {
    use ConsoleRequest::{LoseChanges, Rewind, Trim};
    Some(match *action {
        PlannedAction::Rewind { records, duration } => Rewind { records, duration },
        PlannedAction::Trim { keep } => Trim { keep },
        PlannedAction::RepeatSnapshot { down } => {
            LoseChanges(CaptureFault::RepeatSnapshot { down })
        }
        PlannedAction::CutKeyChange { .. } => LoseChanges(CaptureFault::CutKeyChange),
        PlannedAction::RestoreOffsets { age } => LoseChanges(CaptureFault::RestoreOffsets { age }),
        _ => return None,
    })
}

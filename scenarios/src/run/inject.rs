//! Injects the faults of a plan into the world.

use stormglass_engine::message::Message;
use stormglass_engine::message::console::{ConsoleMessage, ConsoleRequest};
use stormglass_format::plan::{PlannedAction, Resolved};
use stormglass_format::scenario::ActionKind;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Span;

use super::Run;
use super::fault_effects::{FaultState, ScheduledStep};
use super::fault_steps::is_repair;
use crate::metrics::InjectedFault;
use crate::observer::FiredFault;
use crate::outcome::recording::FaultInterval;

impl Run {
    /// Injects a fault whose trigger has fired, and schedules its later steps.
    pub(super) fn inject_planned(
        &mut self,
        FiredFault { fault, target, context, observation }: FiredFault,
    ) {
        let now = self.world.now();
        let planned = &self.setup.plan.faults[fault];
        let observation = Some(observation).filter(|number| *number > 0);
        let state = &mut self.faults[fault];
        let observer = self.world.watcher();
        state.in_flight = observer.checkers.recovery.in_flight();
        state.phases = Some(observer.phases(now));
        state.target_role = target.and_then(|node| observer.targets().protocol_role(node));
        let Some(node) = target else {
            let target = planned.target.to_string();
            state.resolved = Some(Resolved { at: now, target, observation });
            return;
        };
        state.resolved = Some(Resolved { at: now, target: self.layout.name(node), observation });
        let offsets = self.world.watcher().metrics.max_offsets().to_vec();
        let action = planned.action.clone();
        let observer = self.world.watcher_mut();
        observer.checkers.on_fault(&action);
        observer.submitted.iter_mut().for_each(|(_, other)| other.checkers.on_fault(&action));
        let was_up = self.world.is_up(node);
        // If the trigger itself stopped the process, it is already down because of this fault.
        let stopped = observation.is_some() && !was_up && action.kind() == ActionKind::Crash;
        self.faults[fault].has_hit |= stopped;
        if let Some(request) = console_request(&action) {
            // The process reports the effect later, with the fault's index.
            let console = ConsoleMessage { number: fault as u32, request };
            self.world.post(node, Message::Console(console));
        }
        let steps = self.fault_steps(&action, node, context).unwrap_or_default();
        // The machines of a domain restart one after another.
        let restart_time = |step: &Fault| match step {
            Fault::StartDomain { domain, stagger } => {
                *stagger * self.world.machines_in(*domain).count() as u64
            }
            _ => Span::ZERO,
        };
        let step_ends = steps.iter().map(|(after, what)| now + *after + restart_time(what));
        let last = step_ends.max().unwrap_or(now);
        let action_end = now + action.lasting().copied().unwrap_or_default();
        self.healed_at = self.healed_at.max(action_end).max(last);
        self.faults[fault].target_until = Some((node, action_end.max(last)));
        for (after, step) in steps {
            match after.is_zero() {
                true => self.inject_step(fault, &step),
                false => self.scheduled_steps.push(ScheduledStep {
                    at: now + after,
                    plan_index: fault,
                    fault: step,
                }),
            }
        }
        let state = &self.faults[fault];
        if state.has_hit || !state.armed.is_empty() {
            let repeats = matches!(action.kind(), ActionKind::CrashLoop);
            let injected = InjectedFault {
                fault: fault + 1,
                at: now,
                until: action_end.max(last),
                node,
                offsets,
                repeats,
            };
            let observer = self.world.watcher_mut();
            observer.metrics.restarts.on_fault(injected);
        }
        self.record_lifetimes();
    }

    /// Injects the scheduled steps that are due.
    pub(super) fn inject_due_steps(&mut self) {
        let now = self.world.now();
        while let Some(at) = self.scheduled_steps.iter().position(|later| later.at <= now) {
            let ScheduledStep { plan_index: number, fault: what, .. } =
                self.scheduled_steps.remove(at);
            self.inject_step(number, &what);
            let crashed = match what {
                Fault::Crash { node } => Some(node),
                Fault::CrashMachine { machine } => Some(NodeId { machine, port: 0 }),
                _ => None,
            };
            if let Some(node) = crashed {
                let observer = self.world.watcher_mut();
                let offsets = observer.metrics.max_offsets().to_vec();
                let injected = InjectedFault {
                    fault: number + 1,
                    at: now,
                    until: now,
                    node,
                    offsets,
                    repeats: false,
                };
                observer.metrics.restarts.on_fault(injected);
            }
            self.record_lifetimes();
        }
    }

    fn inject_step(&mut self, plan_index: usize, step: &Fault) {
        let (now, repair) = (self.world.now(), is_repair(step));
        if !repair {
            self.report_fault(step);
        }
        let expanded = self.expand_domain(step);
        // Errors are expected: a process that never ran cannot be crashed, and one that is already
        // up, or whose machine is down, needs no restart.
        let effect = self.world.inject(step).unwrap_or_default();
        if !repair {
            let state = &mut self.faults[plan_index];
            if effect.took_effect || effect.armed.is_some() || state.has_hit {
                let protocols = &mut self.world.watcher_mut().protocols;
                expanded.iter().for_each(|what| protocols.on_fault(now, what));
            }
            state.has_hit |= effect.took_effect && effect.armed.is_none();
            state.armed.extend(effect.armed);
            state.messages_lost += effect.messages_lost;
        }
    }

    /// Records which processes are up, if the history is recorded.
    pub(super) fn record_lifetimes(&mut self) {
        let turnover = Some(self.world.lifecycle_changes());
        if self.recorded_turnover == turnover || self.world.watcher().metrics.recorder.is_none() {
            return;
        }
        self.recorded_turnover = turnover;
        let now = self.world.now();
        let liveness = |node| (node, self.world.incarnation(node), self.world.is_up(node));
        let own = self.world.nodes().filter(|node| self.layout.contains(*node));
        let seen: Vec<_> = own.map(liveness).collect();
        let recorder = self.world.watcher_mut().metrics.recorder.as_mut();
        let recorder = recorder.expect("it has just been there");
        for (node, incarnation, up) in seen {
            recorder.on_liveness(now, node, incarnation, up);
        }
    }

    /// Returns the interval of each fault that had a target.
    pub(super) fn fault_intervals(&self) -> Vec<FaultInterval> {
        let intervals = self.faults.iter().enumerate().filter_map(|(at, state)| {
            let ((node, until), resolved) = (state.target_until?, state.resolved.as_ref()?);
            Some(FaultInterval { fault: at + 1, node, from: resolved.at, until })
        });
        intervals.collect()
    }

    /// Whether the fault at this plan index has affected anything so far.
    pub(super) fn took_effect(&self, fault: usize, state: &FaultState) -> bool {
        state.has_hit
            || state.armed.iter().any(|id| self.world.armed_hits(*id) > 0)
            || self.world.watcher().effective_requests.contains(&(fault as u32))
    }
}

/// Returns the console request for an action that the target process carries out itself.
const fn console_request(action: &PlannedAction) -> Option<ConsoleRequest> {
    match action {
        PlannedAction::Rewind { records, lasting } => {
            Some(ConsoleRequest::Rewind { records: *records, duration: *lasting })
        }
        PlannedAction::Trim { keep } => Some(ConsoleRequest::Trim { keep: *keep }),
        _ => None,
    }
}

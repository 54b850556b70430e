//! Faults of a plan, done to the world.

use stormglass_engine::message::Message;
use stormglass_engine::message::console::{Console, ConsoleRequest};
use stormglass_format::plan::{PlannedAction, Resolved};
use stormglass_format::scenario::ActionKind;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Span;

use super::Run;
use super::fault_effects::{FaultState, Later};
use super::fault_steps::is_repair;
use crate::metrics::Struck;
use crate::observer::Fired;
use crate::outcome::recording::Band;

impl Run {
    /// Does a fault to its target.
    pub(super) fn strike(&mut self, Fired { fault, target, context, observation }: Fired) {
        let now = self.world.now();
        let planned = &self.setup.plan.faults[fault];
        let observation = Some(observation).filter(|number| *number > 0);
        let state = &mut self.faults[fault];
        let observer = self.world.watcher();
        state.in_flight = observer.checkers.recovery.in_flight();
        state.phases = Some(observer.moment(now));
        state.part = target.and_then(|node| observer.targets().part(node));
        let Some(node) = target else {
            let target = planned.target.to_string();
            state.resolved = Some(Resolved { at: now, target, observation });
            return;
        };
        state.resolved = Some(Resolved { at: now, target: self.places.name(node), observation });
        let offsets = self.world.watcher().metrics.furthest().to_vec();
        let action = planned.action.clone();
        let observer = self.world.watcher_mut();
        observer.checkers.on_fault(&action);
        observer.others.iter_mut().for_each(|(_, other)| other.checkers.on_fault(&action));
        let was_up = self.world.is_up(node);
        // A process that the trigger itself stopped is down already, and that was this fault.
        let stopped = observation.is_some() && !was_up && action.kind() == ActionKind::Crash;
        self.faults[fault].hit |= stopped;
        if let Some(request) = request(&action) {
            // What comes of it is told later, by the number of the fault.
            let console = Console { number: fault as u32, request };
            self.world.tell(node, Message::Console(console));
        }
        let steps = self.steps(&action, node, context).unwrap_or_default();
        // The machines of a domain come back one after the other.
        let all_back = |what: &Fault| match what {
            Fault::StartDomain { domain, stagger } => {
                *stagger * self.world.machines_in(*domain).count() as u64
            }
            _ => Span::ZERO,
        };
        let over = steps.iter().map(|(after, what)| now + *after + all_back(what));
        let last = over.max().unwrap_or(now);
        let lasts = now + action.lasting().copied().unwrap_or_default();
        self.healed = self.healed.max(lasts).max(last);
        self.faults[fault].lasts = Some((node, lasts.max(last)));
        for (after, what) in steps {
            match after.is_zero() {
                true => self.inject(fault, &what),
                false => self.later.push(Later { at: now + after, number: fault, what }),
            }
        }
        let state = &self.faults[fault];
        if state.hit || !state.armed.is_empty() {
            let again = matches!(action.kind(), ActionKind::CrashLoop);
            let struck =
                Struck { fault: fault + 1, at: now, until: lasts.max(last), node, offsets, again };
            let observer = self.world.watcher_mut();
            observer.metrics.restarts.struck(struck);
        }
        self.look_round();
    }

    /// Does what is due of what follows from faults.
    pub(super) fn follow_up(&mut self) {
        let now = self.world.now();
        while let Some(at) = self.later.iter().position(|later| later.at <= now) {
            let Later { number, what, .. } = self.later.remove(at);
            self.inject(number, &what);
            let dies = match what {
                Fault::Crash { node } => Some(node),
                Fault::CrashMachine { machine } => Some(NodeId { machine, port: 0 }),
                _ => None,
            };
            if let Some(node) = dies {
                let observer = self.world.watcher_mut();
                let offsets = observer.metrics.furthest().to_vec();
                let struck =
                    Struck { fault: number + 1, at: now, until: now, node, offsets, again: false };
                observer.metrics.restarts.struck(struck);
            }
            self.look_round();
        }
    }

    fn inject(&mut self, number: usize, what: &Fault) {
        let (now, repair) = (self.world.now(), is_repair(what));
        if !repair {
            self.tell_metrics(what);
        }
        let single = self.single(what);
        // What never ran cannot be struck; what something else has started, or whose machine is
        // down, needs no repair.
        let effect = self.world.inject(what).unwrap_or_default();
        if !repair {
            let state = &mut self.faults[number];
            if effect.took_effect || effect.armed.is_some() || state.hit {
                let protocols = &mut self.world.watcher_mut().protocols;
                single.iter().for_each(|what| protocols.struck(now, what));
            }
            state.hit |= effect.took_effect && effect.armed.is_none();
            state.armed.extend(effect.armed);
            state.messages_lost += effect.messages_lost;
        }
    }

    /// Looks who is up, if somebody writes that down.
    pub(super) fn look_round(&mut self) {
        let turnover = Some(self.world.turnover());
        if self.looked == turnover || self.world.watcher().metrics.recorder.is_none() {
            return;
        }
        self.looked = turnover;
        let now = self.world.now();
        let look = |node| (node, self.world.incarnation(node), self.world.is_up(node));
        let own = self.world.nodes().filter(|node| self.places.has(*node));
        let seen: Vec<_> = own.map(look).collect();
        let recorder = self.world.watcher_mut().metrics.recorder.as_mut();
        let recorder = recorder.expect("it has just been there");
        for (node, incarnation, up) in seen {
            recorder.looked(now, node, incarnation, up);
        }
    }

    /// How long each fault lasted that struck somebody.
    pub(super) fn bands(&self) -> Vec<Band> {
        let struck = self.faults.iter().enumerate().filter_map(|(at, state)| {
            let ((node, until), resolved) = (state.lasts?, state.resolved.as_ref()?);
            Some(Band { fault: at + 1, node, from: resolved.at, until })
        });
        struck.collect()
    }

    /// Whether the fault at a place of the plan hit something so far.
    pub(super) fn took_effect(&self, fault: usize, state: &FaultState) -> bool {
        state.hit
            || state.armed.iter().any(|id| self.world.armed_hits(*id) > 0)
            || self.world.watcher().done.contains(&(fault as u32))
    }
}

/// What an action asks of the process that it strikes, if it is done at the process's console.
const fn request(action: &PlannedAction) -> Option<ConsoleRequest> {
    match action {
        PlannedAction::Rewind { records, lasting } => {
            Some(ConsoleRequest::Rewind { records: *records, lasting: *lasting })
        }
        PlannedAction::Trim { keep } => Some(ConsoleRequest::Trim { keep: *keep }),
        _ => None,
    }
}

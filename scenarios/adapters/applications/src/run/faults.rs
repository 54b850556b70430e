//! Injects the faults of a plan into instances and brokers.
//!
//! A point is a kind of Kafka request, call or Storm event that can trigger a fault.

use stormglass_instances::interface::InstanceCommand;
use stormglass_kafka_wire::broker::TRANSACTION_CHECK;
use stormglass_kafka_wire::clients::{Lease, OpenLease};
use stormglass_kafka_wire::cluster::Outage;
use stormglass_runner::fault::FaultKind;
use stormglass_sim::time::Span;

use super::storm::SUBMITTER;
use super::supervisor::{InstanceStatus, RESTART_DELAY};
use super::{Action, ArmedFault, Run};
use crate::outcome::ApplicationEvent;
use crate::plan::{
    ADD, EXPIRE_POLL, EXPIRE_SESSION, EXPIRE_TRANSACTION, REJECT, REMOVE, STOP, Target,
};

/// Time from `SIGTERM` to `SIGKILL`, as in Kubernetes.
const GRACE_PERIOD: Span = Span::secs(30);
/// Time for which an instance stays paused after its session has expired. The other members learn
/// of that by a heartbeat, within 5 s, and then work on its partitions.
const ZOMBIE_TIME: Span = Span::secs(8);
/// A longer poll timeout is meant never to expire. In milliseconds.
const MAX_POLL_TIMEOUT: i64 = 3_600_000;

impl Run<'_> {
    /// Injects a fault that is due, or arms it if it waits for a point.
    pub(super) fn begin_fault(&mut self, index: usize) {
        let fault = &self.plan.faults[index];
        if fault.point.is_some() {
            if !self.announce_failed_write(index) {
                self.armed.push(ArmedFault { fault: index, remaining: fault.nth });
            }
            return;
        }
        let running = (0..SUBMITTER).find(|instance| self.is_running(self.client(*instance)));
        self.inject(index, running, None);
    }

    /// Injects the first fault that waits for one of these points. `broker` has served the request,
    /// if it is one. Returns whether the fault has reset the instance's connections.
    pub(super) fn pass_points(
        &mut self,
        instance: usize,
        broker: Option<usize>,
        points: &[&'static str],
    ) -> bool {
        let Some(index) = self.due_fault(instance, broker, points) else { return false };
        self.inject(index, Some(instance), broker);
        self.plan.faults[index].kind == FaultKind::BreakConnections
    }

    /// Counts these points for the faults that wait, and removes and returns the first that is due.
    pub(super) fn due_fault(
        &mut self,
        instance: usize,
        broker: Option<usize>,
        points: &[&'static str],
    ) -> Option<usize> {
        if !self.is_running(self.client(instance)) || !self.supervisor.is_target(instance) {
            return None;
        }
        self.record.points.extend(points.iter().map(ToString::to_string));
        let due = self.armed.iter_mut().position(|armed| {
            let fault = &self.plan.faults[armed.fault];
            let is_target = match Target::of(fault) {
                Target::Instance(Some(target)) => target == instance,
                Target::Broker(Some(target)) => broker.is_none_or(|broker| broker == target),
                _ => true,
            };
            let passes = fault.point.as_deref().is_some_and(|point| points.contains(&point));
            armed.remaining -= u64::from(is_target && passes);
            armed.remaining == 0
        });
        Some(self.armed.remove(due?).fault)
    }

    /// Injects a fault, unless it cannot apply now. It hits `instance` or `broker` if it names
    /// none.
    pub(super) fn inject(&mut self, index: usize, instance: Option<usize>, broker: Option<usize>) {
        match Target::of(&self.plan.faults[index]) {
            Target::Instance(named) => {
                if let Some(instance) = named.or(instance) {
                    self.strike_instance(index, instance);
                }
            }
            Target::Broker(named) => self.strike_broker(index, named.or(broker).unwrap_or(0)),
            Target::Coordinator => self.strike_coordinator(index),
            // The call that has triggered it applies it.
            Target::Service => {}
        }
    }

    fn strike_broker(&mut self, index: usize, broker: usize) {
        let (fault, clock) = (&self.plan.faults[index], self.wall_clock());
        if self.broker.cluster().outage(broker, clock).is_some() {
            return;
        }
        let (outage, duration) = match fault.kind {
            FaultKind::Command => (Outage::Stop, self.job.timing().broker_session),
            FaultKind::Isolate => (Outage::Isolation, fault.duration),
            FaultKind::Cut => (Outage::Cut, fault.duration),
            _ => (Outage::Crash, fault.duration),
        };
        let duration = self.broker.fail(broker, outage, duration, clock);
        self.note_of_broker(broker, ApplicationEvent::Fault(index));
        self.schedule(duration, Action::EndBrokerFault { fault: index, broker });
        (0..self.states.len()).for_each(|instance| self.disturb(instance, duration));
    }

    /// Excuses the timeouts of an instance during an outage. Retries back off, so it can notice the
    /// end twice as late.
    pub(super) fn disturb(&mut self, instance: usize, duration: Span) {
        let (until, state) =
            (self.now() + duration * 2 + RESTART_DELAY, &mut self.states[instance]);
        state.disturbed_until = state.disturbed_until.max(until);
    }

    /// Returns the instance that a fault hits now. `add` takes the first unused one.
    fn victim(&self, index: usize, instance: usize) -> Option<usize> {
        let (fault, stages) = (&self.plan.faults[index], self.job.stages());
        let is_running = |instance: &usize| self.is_running(self.client(*instance));
        let peers = (instance % stages..self.states.len()).step_by(stages).filter(is_running);
        let is_paused = self.states[instance].pause.is_some();
        match (fault.kind, fault.command.as_str()) {
            (_, ADD) if self.job.has_fixed_port() => None,
            (_, ADD) => self.states.iter().position(|state| state.status == InstanceStatus::Unused),
            (_, REMOVE) if peers.count() == 1 => None,
            (FaultKind::Pause | FaultKind::Command, _) if is_paused => None,
            (_, command @ (EXPIRE_SESSION | EXPIRE_TRANSACTION | EXPIRE_POLL)) => {
                self.last_deadline(instance, command).and(Some(instance).filter(is_running))
            }
            _ => Some(instance).filter(is_running),
        }
    }

    fn strike_instance(&mut self, index: usize, instance: usize) {
        let Some(instance) = self.victim(index, instance) else { return };
        let (fault, now, client) = (&self.plan.faults[index], self.now(), self.client(instance));
        self.note(Some(instance), ApplicationEvent::Fault(index));
        (self.progress.advanced, self.progress.rebalanced) = (now, now);
        let state = &mut self.states[instance];
        state.is_struck = fault.kind.kills() || [STOP, REMOVE].contains(&fault.command.as_str());
        match (fault.kind, fault.command.as_str()) {
            // The supervisor decides when the process returns.
            (FaultKind::Crash | FaultKind::CrashMachine, _) => {}
            (FaultKind::WipeAndRejoin, _) => self.kill(instance, Some(fault.duration), true),
            (FaultKind::BreakConnections, _) => self.network.reset(instance),
            (FaultKind::Pause, _) => self.pause(index, instance, fault.duration),
            (_, ADD) => self.start(instance, false),
            (_, EXPIRE_SESSION | EXPIRE_TRANSACTION | EXPIRE_POLL) => self.outlast(index, instance),
            (_, REJECT) => self.broker.reject_next_batch(client),
            (_, STOP | REMOVE) => {
                state.status = InstanceStatus::Stopping { returns: fault.command == STOP };
                let incarnation = state.incarnation;
                self.instances.execute(InstanceCommand::Terminate(instance));
                self.schedule(GRACE_PERIOD, Action::KillLate { instance, incarnation });
            }
            _ => {
                self.disturb(instance, fault.duration);
                self.network.cut(instance, fault.duration);
                self.schedule(fault.duration, Action::EndFault { fault: index, instance });
            }
        }
        self.supervisor.on_fault(self, index, instance);
    }

    pub(super) fn pause(&mut self, fault: usize, instance: usize, duration: Span) {
        self.disturb(instance, duration);
        self.states[instance].pause = Some(fault);
        self.instances.execute(InstanceCommand::Pause(instance));
        self.schedule(duration, Action::EndFault { fault, instance });
    }

    fn leases_of(&self, instance: usize) -> impl Iterator<Item = OpenLease> + use<> {
        let client = Some(self.client(instance));
        self.broker.leases().into_iter().filter(move |open| open.client == client)
    }

    /// Returns the time on the broker's clock by which the instance's timeouts of the kind that
    /// `command` names have expired. Returns `None` if it has none.
    fn last_deadline(&self, instance: usize, command: &str) -> Option<i64> {
        let deadline = |open: OpenLease| match open.lease {
            Lease::Session { .. } if command == EXPIRE_POLL => {
                let timeout = open.poll_timeout.filter(|timeout| *timeout <= MAX_POLL_TIMEOUT)?;
                Some(self.wall_clock() + timeout)
            }
            Lease::Session { .. } => (command == EXPIRE_SESSION).then_some(open.deadline),
            Lease::Transaction { .. } => {
                (command == EXPIRE_TRANSACTION).then_some(open.deadline + TRANSACTION_CHECK)
            }
        };
        self.leases_of(instance).filter_map(deadline).max()
    }

    /// Pauses an instance beyond one of its timeouts. In real time, the broker does at once what it
    /// would do until then, but only the client can expire a poll.
    fn outlast(&mut self, fault: usize, instance: usize) {
        let command = &self.plan.faults[fault].command;
        let deadline = self.last_deadline(instance, command).expect("the victim has a lease");
        if self.job.is_repeatable() || command == EXPIRE_POLL {
            let wait = Span::millis((deadline - self.wall_clock()).max(0) as u64);
            return self.pause(fault, instance, wait + ZOMBIE_TIME);
        }
        self.pause(fault, instance, ZOMBIE_TIME);
        for open in self.leases_of(instance).filter(|open| open.deadline <= deadline) {
            self.expire(&open.lease);
        }
    }

    pub(super) fn end_fault(&mut self, fault: usize, instance: usize) {
        if self.states[instance].pause.take_if(|pause| *pause == fault).is_some() {
            self.instances.execute(InstanceCommand::Resume(instance));
        }
        self.note(Some(instance), ApplicationEvent::FaultEnded(fault));
    }
}

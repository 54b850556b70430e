//! Injection of process, machine, failure-domain, clock and memory faults.
//!
//! Each fault returns an `Effect` that says what it changed. A fault that acts later is armed: it
//! gets an id under which its hits are counted. A slot is the index of a process's address in the
//! kernel.

use alloc::vec::Vec;

use super::effect_if;
use crate::disk::ProcessId;
use crate::fault::{ArmedId, ClockStep, Effect, Fault, FaultError, Thaw};
use crate::machine::Domain;
use crate::machine::clock::Clock;
use crate::machine::memory::{Limit, Refusal};
use crate::node::{Event, Exit, MachineId, Name, NodeId, Process, SiteOf};
use crate::time::Span;
use crate::world::kernel::{CrashLoop, Envelope, Kernel};

/// Processes.
impl<P: Process> Kernel<P> {
    pub(super) fn crash(&mut self, node: NodeId) -> Result<Effect, FaultError> {
        let slot = self.check_node(node)?;
        if !self.nodes[slot as usize].alive {
            return Ok(effect_if(self.cancel_boot(slot)));
        }
        self.end_process(slot, Exit::Crashed, false);
        Ok(Effect { processes_lost: 1, ..effect_if(true) })
    }

    pub(super) fn restart_process(&mut self, node: NodeId) -> Result<Effect, FaultError> {
        let slot = self.check_node(node)?;
        let state = &self.nodes[slot as usize];
        if state.image.is_none() {
            return Err(FaultError::NotBooted(node));
        }
        if !self.machines[usize::from(node.machine.0)].up {
            return Err(FaultError::MachineDown(node.machine));
        }
        if state.alive || state.pending_boot.is_some_and(|(at, _)| at == self.now) {
            return Ok(effect_if(false));
        }
        self.boot_at(slot, self.now);
        Ok(effect_if(true))
    }

    pub(super) fn crash_loop(
        &mut self,
        node: NodeId,
        times: u32,
        after: Span,
        restart: Span,
    ) -> Result<Effect, FaultError> {
        let slot = self.check_node(node)?;
        let id = self.arm(u64::from(times))?;
        self.crash_loops.push(CrashLoop {
            slot,
            remaining: times,
            lifetime: after,
            restart_delay: restart,
            id,
        });
        if self.nodes[slot as usize].alive {
            self.schedule_loop_crash(slot, id);
        }
        Ok(Effect { armed: Some(id), ..Effect::default() })
    }

    /// Schedules the crash of a process's current incarnation for a crash loop.
    fn schedule_loop_crash(&mut self, slot: u32, id: ArmedId) {
        let owner = ProcessId { slot, incarnation: self.nodes[slot as usize].incarnation };
        let crash_loop =
            self.crash_loops.iter().find(|crash_loop| crash_loop.id == id).expect("active loop");
        self.queue.push(self.now + crash_loop.lifetime, Envelope::LoopCrash { owner, id });
    }

    /// Schedules a crash of a new incarnation for each crash loop of its address.
    #[cold]
    pub(crate) fn schedule_loop_crashes(&mut self, slot: u32) {
        let loops = self.crash_loops.iter().filter(|crash_loop| crash_loop.slot == slot);
        let ids: Vec<ArmedId> = loops.map(|crash_loop| crash_loop.id).collect();
        ids.into_iter().for_each(|id| self.schedule_loop_crash(slot, id));
    }

    /// Crashes an incarnation for a crash loop, unless it has already ended, and schedules the
    /// restart.
    pub(crate) fn on_loop_crash(&mut self, owner: ProcessId, id: ArmedId) {
        if !self.is_alive(owner) {
            return;
        }
        let slot = owner.slot;
        self.end_process(slot, Exit::Crashed, false);
        self.armed_hits[id.0 as usize] += 1;
        let index =
            self.crash_loops.iter().position(|active| active.id == id).expect("active loop");
        let crash_loop = &mut self.crash_loops[index];
        crash_loop.remaining -= 1;
        let restart_at = self.now + crash_loop.restart_delay;
        if crash_loop.remaining == 0 {
            self.crash_loops.remove(index);
        }
        if self.nodes[slot as usize].image.is_some() {
            self.boot_at(slot, restart_at);
        }
    }

    pub(super) fn pause(&mut self, node: NodeId, duration: Span) -> Result<Effect, FaultError> {
        let slot = self.check_node(node)?;
        let now = self.now;
        let state = &mut self.nodes[slot as usize];
        if !state.alive || duration.is_zero() {
            return Ok(effect_if(false));
        }
        // Overlapping pauses do not add up: only extend the active one.
        let duration = (now + duration).since(state.paused_until.max(now));
        if duration.is_zero() {
            return Ok(effect_if(true));
        }
        state.paused_until = state.paused_until.max(now) + duration;
        for lane in &mut state.lanes {
            lane.busy_until = lane.busy_until.max(now) + duration;
        }
        let owner = ProcessId { slot, incarnation: state.incarnation };
        if state.last_departure > now {
            self.postpone(node, owner, duration);
            self.machine(node.machine).disk.postpone(now, owner, duration);
        }
        Ok(effect_if(true))
    }

    /// Delays the effects that a process has not sent yet. Disk operations are delayed separately,
    /// by the disk.
    pub(super) fn postpone(&mut self, node: NodeId, owner: ProcessId, duration: Span) {
        let now = self.now;
        self.nodes[owner.slot as usize].last_departure += duration;
        let unsent = |e: &Envelope<P>| match e {
            Envelope::Datagram {
                event: Event::Datagram { from, .. },
                delayed_sender,
                departs,
                ..
            } => *from == node && *delayed_sender == owner.incarnation && *departs > now,
            Envelope::Launch { parent: sender, .. }
            | Envelope::Kill { by: sender, .. }
            | Envelope::Exit { owner: sender } => *sender == owner,
            _ => false,
        };
        for (at, handle) in self.queue.find(unsent) {
            let mut envelope = self.queue.remove_queued(handle).expect("it was just found");
            if let Envelope::Datagram { departs, .. } = &mut envelope {
                *departs += duration;
            }
            let cause = self.queue.cause(handle);
            let later = self.queue.push(at + duration, envelope);
            self.queue.set_cause(later, cause);
        }
        self.delay_connections(owner, duration);
    }

    pub(super) fn slow_cpu(
        &mut self,
        id: MachineId,
        percent: u32,
        duration: Span,
    ) -> Result<Effect, FaultError> {
        let slowdown = self.slowdown(id, duration, u64::from(percent))?;
        let now = self.now;
        self.machine(id).slow_cpu(now, slowdown);
        Ok(effect_if(percent != 100 && !duration.is_zero()))
    }
}

/// Machines and failure domains.
impl<P: Process> Kernel<P> {
    pub(super) fn crash_machine(&mut self, id: MachineId) -> Result<Effect, FaultError> {
        self.check_machine(id)?;
        let start_cancelled = self.cancel_start(id);
        if !self.machine(id).up {
            return Ok(effect_if(start_cancelled));
        }
        let now = self.now;
        let slots: Vec<u32> = self.machine(id).ports.values().copied().collect();
        let mut effect = effect_if(true);
        for slot in slots {
            if self.nodes[slot as usize].alive {
                self.end_process(slot, Exit::Crashed, true);
                effect.processes_lost += 1;
            }
        }
        let machine = self.machine(id);
        machine.power_off(now);
        let losses = machine.disk.on_power_loss(now);
        effect.messages_lost =
            self.datagrams_in_flight(|_, to| to == id) + self.on_machine_down(id);
        Ok(Effect { bytes_lost: losses.bytes, names_lost: losses.names, ..effect })
    }

    pub(super) fn start_machine(&mut self, id: MachineId) -> Result<Effect, FaultError> {
        self.check_machine(id)?;
        if self.machine(id).up {
            return Ok(effect_if(false));
        }
        self.cancel_start(id);
        let now = self.now;
        let machine = self.machine(id);
        machine.up = true;
        machine.clock.booted = machine.clock.monotonic(now);
        self.on_machine_up(id);
        let slots: Vec<u32> = self.machine(id).ports.values().copied().collect();
        for slot in slots {
            if self.nodes[slot as usize].image.is_some() {
                self.boot_at(slot, self.now);
            }
        }
        Ok(effect_if(true))
    }

    /// Cancels a machine's scheduled start. Returns false if there was none.
    fn cancel_start(&mut self, id: MachineId) -> bool {
        let handle = self.machine(id).pending_start.take();
        handle.is_some_and(|handle| self.queue.cancel(handle).is_some())
    }

    pub(crate) fn on_power_on(&mut self, id: MachineId) {
        self.machine(id).pending_start = None;
        self.start_machine(id).expect("the machine exists");
    }

    fn machines_in(&self, domain: Domain) -> Result<Vec<MachineId>, FaultError> {
        let machines = (0..=u16::MAX).map(MachineId).zip(&self.machines);
        let members = machines.filter(|(_, machine)| domain.contains(&machine.spec));
        let ids: Vec<MachineId> = members.map(|(id, _)| id).collect();
        if ids.is_empty() { Err(FaultError::UnknownDomain(domain)) } else { Ok(ids) }
    }

    pub(super) fn crash_domain(&mut self, domain: Domain) -> Result<Effect, FaultError> {
        let mut total = Effect::default();
        for id in self.machines_in(domain)? {
            let effect = self.crash_machine(id)?;
            total.took_effect |= effect.took_effect;
            total.processes_lost += effect.processes_lost;
            total.messages_lost += effect.messages_lost;
            total.bytes_lost += effect.bytes_lost;
            total.names_lost += effect.names_lost;
        }
        Ok(total)
    }

    pub(super) fn start_domain(
        &mut self,
        domain: Domain,
        stagger: Span,
    ) -> Result<Effect, FaultError> {
        let mut down = self.machines_in(domain)?;
        down.retain(|id| !self.machine(*id).up);
        for (number, id) in (0..).zip(&down) {
            let at = self.now + stagger * number;
            if at == self.now {
                self.start_machine(*id)?;
            } else {
                self.cancel_start(*id);
                let start = Envelope::PowerOn { machine: *id };
                let handle = self.queue.push(at, start);
                self.machine(*id).pending_start = Some(handle);
            }
        }
        Ok(effect_if(!down.is_empty()))
    }
}

/// Clocks.
impl<P: Process> Kernel<P> {
    pub(super) fn inject_clock(&mut self, fault: &Fault) -> Result<Effect, FaultError> {
        let now = self.now;
        match *fault {
            Fault::StepClock { machine, step } => {
                self.clock(machine)?.step_wall(now, step.nanos());
                Ok(effect_if(step.nanos() != 0))
            }
            Fault::SetClock { machine, offset } => {
                let clock = self.clock(machine)?;
                let before = clock.wall(now);
                clock.set_wall(now, offset.nanos());
                Ok(effect_if(clock.wall(now) != before))
            }
            Fault::DriftClock { machine, ppm, duration } => {
                if ppm <= -1_000_000 {
                    return Err(FaultError::InvalidClockRate);
                }
                self.drift_clock(machine, ppm, duration)
            }
            Fault::FreezeClock { machine, duration, then } => {
                self.clock(machine)?.freeze_wall(now, duration, then == Thaw::Jumps);
                Ok(effect_if(!duration.is_zero()))
            }
            Fault::SmearClock { machine, step, duration } => {
                let clock = self.clock(machine)?;
                let runs_backwards = matches!(step, ClockStep::Back(span) if span >= duration);
                if runs_backwards || duration.is_zero() {
                    return Err(FaultError::InvalidClockRate);
                }
                clock.smear_wall(now, step.nanos(), duration);
                Ok(effect_if(step.nanos() != 0))
            }
            Fault::StrobeClock { machine, delta, period, duration } => {
                let clock = self.clock(machine)?;
                if period.is_zero() {
                    return Err(FaultError::Zero);
                }
                clock.strobe_wall(now, delta.0.into(), period, duration);
                Ok(effect_if(!delta.is_zero() && !duration.is_zero()))
            }
            ref other => unreachable!("{other:?} is no fault of clocks"),
        }
    }

    fn clock(&mut self, id: MachineId) -> Result<&mut Clock, FaultError> {
        self.check_machine(id)?;
        Ok(&mut self.machine(id).clock)
    }

    /// Changes the rate of a machine's clocks and reschedules its timers.
    fn drift_clock(
        &mut self,
        id: MachineId,
        ppm: i32,
        duration: Span,
    ) -> Result<Effect, FaultError> {
        self.check_machine(id)?;
        let now = self.now;
        let nodes = &self.nodes;
        let is_local_timer = |e: &Envelope<P>| match e {
            Envelope::Timer { owner, .. } => nodes[owner.slot as usize].id.machine == id,
            _ => false,
        };
        let timers = self.queue.find(is_local_timer);
        let clock = &mut self.machines[usize::from(id.0)].clock;
        let before = clock.clone();
        clock.drift(now, ppm, duration);
        // Each timer keeps the time that remains on the machine's own clock.
        for (at, handle) in timers {
            let remaining = before.monotonic(at).since(before.monotonic(now));
            let at = clock.deadline(now, remaining);
            self.queue.reschedule(handle, at);
        }
        Ok(effect_if(ppm != 0 && !duration.is_zero()))
    }
}

/// Memory.
impl<P: Process> Kernel<P> {
    pub(super) fn refuse_memory(
        &mut self,
        node: NodeId,
        site: u16,
        count: u32,
    ) -> Result<Effect, FaultError> {
        let slot = self.check_node(node)?;
        if usize::from(site) >= SiteOf::<P>::ALL.len() {
            return Err(FaultError::UnknownSite(site));
        }
        let id = self.arm(u64::from(count))?;
        self.nodes[slot as usize].memory.add_refusal(Refusal { site, remaining: count, id });
        Ok(Effect { armed: Some(id), ..Effect::default() })
    }

    pub(super) fn limit_memory(
        &mut self,
        node: NodeId,
        bytes: u64,
        duration: Span,
    ) -> Result<Effect, FaultError> {
        let slot = self.check_node(node)?;
        if duration.is_zero() {
            return Ok(effect_if(false));
        }
        let id = self.arm(1)?;
        let (now, until) = (self.now, self.now + duration);
        let armed = Effect { armed: Some(id), ..Effect::default() };
        let memory = &mut self.nodes[slot as usize].memory;
        memory.add_limit(now, Limit { bytes, until, id });
        if memory.exceeded(now).is_none() {
            return Ok(armed);
        }
        self.armed_hits[id.0 as usize] += 1;
        self.end_process(slot, Exit::OutOfMemory, false);
        Ok(Effect { took_effect: true, processes_lost: 1, ..armed })
    }
}

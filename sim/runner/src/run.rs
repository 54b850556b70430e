//! Drives one run of a protocol through three phases: client load with faults, load without faults,
//! and finally convergence without load.
//!
//! A protocol is a user's own distributed system, described by a `System`. A case holds the seed,
//! settings and faults of one run.

use std::any::Any;
use std::cell::RefMut;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use stormglass_sim::fault::{ArmedId, Fault};
use stormglass_sim::hash::Digest;
use stormglass_sim::net::NetworkSpec;
use stormglass_sim::node::Work;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::world::{Ended, World};

use crate::case::ProtocolCase;
use crate::fault::inject;
use crate::fault::roster::address;
use crate::fault::{FaultKind, ProtocolFault};
use crate::host::UserMessage;
use crate::host::messages::{HostWatcher, Wire};
use crate::host::process::Hosted;
use crate::host::recorder::{Action, ArmedFault, Recorder, Reporter, Shared};
use crate::outcome::{CheckFailure, FailureEvidence, FaultEffect, PROGRESS, ProtocolOutcome};
use crate::panics;
use crate::system::{LiveProcesses, System};
use crate::trace::{EntryKind, JOURNAL_EVENTS, Journal};

/// Time from the exit of a process to its restart.
const RESTART_DELAY: Span = Span::millis(100);
/// Number of progress checks within the convergence timeout.
const POLLS: u64 = 200;

/// Variations of a run that are not part of its case.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunMode {
    /// The range of event numbers to record in the journal.
    pub(crate) traced: Range<u64>,
    /// Time at which the run is reseeded, and the fork number to reseed it with.
    pub(crate) branch: Option<(Instant, u64)>,
}

type RunFn = dyn Fn(&ProtocolCase, RunMode) -> Result<ProtocolOutcome, String> + Send + Sync;

/// Runs the cases of one protocol, on any thread.
#[derive(Clone)]
pub struct Runner(Arc<RunFn>);

impl Runner {
    /// Creates a runner that calls `describe` before each run.
    pub fn new<M: UserMessage>(
        describe: impl Fn(&mut System<M>) + Send + Sync + 'static,
    ) -> Runner {
        Runner(Arc::new(move |case, mode| {
            let prepared = panics::catch(|| {
                let mut system = System::new(case.clone());
                describe(&mut system);
                system.complete_case().map(|()| Driver::new(system, mode))
            });
            let refuse = |(message, location)| {
                format!("the description of the system panics at {location}: {message}")
            };
            prepared.map_err(refuse)??.run()
        }))
    }

    /// Runs a case.
    ///
    /// # Errors
    /// If the case does not match the system, or the system misuses the API.
    pub fn run(&self, case: &ProtocolCase) -> Result<ProtocolOutcome, String> {
        self.run_as(case, RunMode::default())
    }

    /// Repeats a run and records its journal. For a long run, the journal covers the events before
    /// the failure, or the first events if there is no failure.
    ///
    /// # Errors
    /// As [`Runner::run`].
    pub fn trace(&self, outcome: &ProtocolOutcome) -> Result<ProtocolOutcome, String> {
        let end =
            outcome.failure.as_ref().map_or(0, |failure| failure.event + 1).max(JOURNAL_EVENTS);
        self.run_as(&outcome.case, RunMode { traced: end - JOURNAL_EVENTS..end, branch: None })
    }

    pub(crate) fn run_as(
        &self,
        case: &ProtocolCase,
        mode: RunMode,
    ) -> Result<ProtocolOutcome, String> {
        (self.0)(case, mode)
    }
}

/// Executes one run: advances the world, and performs the scheduled actions, such as faults,
/// between its events.
struct Driver<M: UserMessage> {
    world: World<Hosted<M>, HostWatcher>,
    system: System<M>,
    shared: Rc<Shared>,
    faults: Vec<ProtocolFault>,
    effects: Vec<FaultEffect>,
    /// The simulator's hit counters, each with the index of its fault.
    counters: Vec<(usize, ArmedId)>,
    paused_until: Vec<Instant>,
}

impl<M: UserMessage> Driver<M> {
    fn new(mut system: System<M>, mode: RunMode) -> Self {
        let mut recorder = std::mem::take(&mut system.recorder);
        let is_traced = !mode.traced.is_empty();
        recorder.traced = mode.traced;
        if let Some((at, fork)) = mode.branch {
            recorder.schedule(at, Action::Reseed(fork));
        }
        let shared = Rc::new(Shared { is_traced, recorder: recorder.into(), ..Shared::default() });
        let network = NetworkSpec { copies_pass_cuts: true, ..system.network.clone() };
        let mut world = World::new(system.case.seed, network, HostWatcher);
        world.reseed(system.case.fork);
        world.limit_work(Work { events: system.max_events, bytes: u64::MAX });
        if is_traced {
            world.record_causality();
        }
        for (process, (machine, start)) in system.processes.drain(..).enumerate() {
            world.add_machine(machine);
            let hosted = Hosted::new(start, shared.clone());
            world.boot_with(address(process), hosted, Hosted::incarnate);
        }
        let faults = system.case.faults.clone().unwrap_or_default();
        let effects = vec![FaultEffect::default(); faults.len()];
        let paused_until = vec![Instant::ZERO; world.machine_count()];
        Driver { world, system, shared, faults, effects, counters: Vec::new(), paused_until }
    }

    fn recorder(&self) -> RefMut<'_, Recorder> {
        self.shared.recorder.borrow_mut()
    }

    /// Runs all phases, checks the histories for linearizability, and builds the outcome.
    fn run(mut self) -> Result<ProtocolOutcome, String> {
        if let Err((message, location)) = panics::catch(|| self.run_phases()) {
            let process = self.world.panicked_process().map(|node| node.machine.0.into());
            let message = self.recorder().roster.with_names(&message);
            match self.world.exceeded() {
                Some(_) => self.fail(
                    "event-limit",
                    None,
                    FailureEvidence::EventLimit(self.system.max_events),
                ),
                None => {
                    self.fail("no-panic", process, FailureEvidence::Panic { message, location })
                }
            }
        }
        let mut recorder = self.shared.recorder.take();
        let check_histories = || {
            // Unlike `all`, `min` also runs the checks after an undecided one.
            self.system.histories.drain(..).map(|check| check(&mut recorder)).min() != Some(false)
        };
        let is_decided = panics::catch(check_histories)
            .map_err(|(message, location)| format!("the model panics at {location}: {message}"));
        for (index, counter) in &self.counters {
            self.effects[*index].took_effect |= self.world.armed_hits(*counter) > 0;
        }
        // A panic can end the run before the simulator has counted the operation that failed.
        for (fault, effect) in self.faults.iter().zip(&mut self.effects) {
            effect.took_effect |= fault.kind == FaultKind::DiskError
                && recorder.last_disk_error.is_some_and(|by| {
                    effect.processes.contains(&by.process)
                        && effect.at.is_some_and(|at| (at..at + fault.duration).contains(&by.at))
                });
        }
        let effective =
            self.faults.iter().zip(&self.effects).filter(|(_, effect)| effect.took_effect);
        for declared in &self.system.declared {
            let count = effective.clone().filter(|(fault, _)| declared.covers(fault)).count();
            recorder.counts.declared.insert(declared.to_string(), count as u64);
        }
        let (ended, events) = (self.world.now(), self.world.events());
        recorder.digest.wide(self.world.digest().0);
        recorder.entries.retain(|entry| entry.at <= ended || entry.event == events);
        recorder.entries.sort_by_key(|entry| entry.at);
        let causes = self.world.causal_log().cloned().unwrap_or_default();
        panics::capture_panics(|| drop(self.world));
        recorder.error.map_or(Ok(()), Err)?;
        Ok(ProtocolOutcome {
            case: self.system.case,
            defaults: self.system.defaults,
            processes: recorder.roster.members.into_iter().map(|member| member.name).collect(),
            failure: recorder.failure,
            effects: self.effects,
            counts: recorder.counts,
            is_undecided: !is_decided?,
            ended,
            events,
            digest: Digest(recorder.digest.finish()),
            journal: Journal { entries: recorder.entries, causes },
        })
    }

    fn fail(&self, check: &'static str, process: Option<usize>, evidence: FailureEvidence) {
        let (at, event) = (self.world.now(), self.world.events());
        self.recorder().failure.get_or_insert(CheckFailure { check, at, process, event, evidence });
    }

    /// Runs the three phases. Returns `None` as soon as the run has failed.
    fn run_phases(&mut self) -> Option<()> {
        for index in 0..self.faults.len() {
            let fault = &self.faults[index];
            // Triggered faults and network faults at time zero must be active before the first
            // event.
            match fault.at == Instant::ZERO && (fault.point.is_some() || fault.kind.has_peers()) {
                true => self.perform(Action::Begin(index)),
                false => self.recorder().schedule(fault.at, Action::Begin(index)),
            }
        }
        let ends = self.faults.iter().map(|fault| {
            let delay = if fault.kind.has_peers() { fault.after + fault.late } else { Span::ZERO };
            fault.at + fault.duration + delay
        });
        self.advance(ends.fold(Instant::ZERO + self.system.duration, Instant::max))?;
        // Faults that still wait for their point are dropped. Those in progress run to their end.
        self.recorder().armed.clear();
        while let Some(end) = self.next_fault_action() {
            self.advance(end)?;
        }
        self.recorder().faults_ended = Some(self.world.now());
        let convergence_timeout = self.system.convergence_timeout;
        // Each client must complete one more operation, and then the `eventually` checks must pass.
        if let Some(client) = self.poll(|driver| driver.recorder().awaited_client())? {
            self.fail(PROGRESS, Some(client), FailureEvidence::Stuck(convergence_timeout));
        }
        if let Some((name, error)) = self.poll(Self::unsettled)? {
            let error = self.recorder().roster.with_names(&error);
            self.fail(name, None, FailureEvidence::Unsettled(error, convergence_timeout));
        }
        Some(())
    }

    fn next_fault_action(&self) -> Option<Instant> {
        let recorder = self.recorder();
        let mut actions = recorder.agenda.iter();
        actions
            .find(|(_, action)| matches!(action, Action::Inject(..) | Action::End(_)))
            .map(|(&(at, _), _)| at)
    }

    /// Continues the run until `obstacle` returns `None`, or the convergence timeout expires.
    /// Returns the obstacle that remains, if any. The outer `None` means that the run has failed.
    fn poll<T>(&mut self, obstacle: impl Fn(&mut Self) -> Option<T>) -> Option<Option<T>> {
        for remaining in (0..POLLS).rev() {
            self.advance(self.world.now() + self.system.convergence_timeout.scale(1, POLLS))?;
            match obstacle(self) {
                Some(_) if remaining > 0 => {}
                last => return Some(last),
            }
        }
        None
    }

    /// Returns a process that is down, or else the first `eventually` that fails now.
    fn unsettled(&mut self) -> Option<(&'static str, String)> {
        let mut live = LiveProcesses { handlers: Vec::new(), now: self.world.now() };
        for (process, node) in self.world.nodes().enumerate() {
            match self.world.process(node).and_then(|process| process.handler.as_deref()) {
                Some(handler) => live.handlers.push(handler as &dyn Any),
                None => {
                    let why = self.recorder().last_exits.get(&process).cloned().unwrap_or_default();
                    return Some(("restart", format!("{node} keeps exiting: {why}")));
                }
            }
        }
        self.system.eventually.iter_mut().find_map(|(name, check)| {
            self.shared.recorder.borrow_mut().counts.checks.insert(name, 1);
            Some((*name, check(&live).err()?))
        })
    }

    /// Handles the events and actions up to `until`. Returns `None` if the run has failed.
    fn advance(&mut self, until: Instant) -> Option<()> {
        while !self.recorder().is_over() {
            let next = self.recorder().agenda.keys().next().copied().filter(|&(at, _)| at <= until);
            if self.world.run_until(next.map_or(until, |(at, _)| at)) != Ended::Yielded {
                let Some(action) = next.and_then(|key| self.recorder().agenda.remove(&key)) else {
                    return Some(());
                };
                self.perform(action);
            }
        }
        None
    }

    fn perform(&mut self, action: Action) {
        let now = self.world.now();
        match action {
            Action::Begin(index) => {
                let fault = &self.faults[index];
                let targets = self.targets(fault);
                let Some(point) = fault.point.clone() else { return self.inject(index, targets) };
                let remaining = fault.nth;
                // With a limit on processes that are down, the death is not certain.
                let kills = fault.kind.kills() && self.system.budget.down == usize::MAX;
                self.recorder().armed.push(ArmedFault { index, targets, point, remaining, kills });
                self.shared.is_armed.set(true);
            }
            Action::Inject(index, targets, event) => {
                self.effects[index].event = Some(event);
                self.inject(index, targets);
            }
            Action::End(index) => {
                let (fault, targets) = (&self.faults[index], &self.effects[index].processes);
                // The restart fails if the machine lost power after the crash. The process then
                // starts when that fault ends.
                targets
                    .iter()
                    .flat_map(|target| inject::ending(fault, *target))
                    .for_each(|repair| _ = self.world.inject(&repair));
                if !fault.kind.kills() && !fault.duration.is_zero() {
                    self.log_fault(EntryKind::FaultEnds, index);
                }
            }
            Action::Exit(process) => {
                let _ = self.world.inject(&Fault::Crash { node: address(process) });
                self.recorder().on_death(process, now);
                self.recorder().schedule(now + RESTART_DELAY, Action::Restart(process));
            }
            Action::Restart(process) => {
                _ = self.world.inject(&Fault::Start { node: address(process) })
            }
            Action::Reseed(fork) => self.world.reseed(fork),
        }
    }

    /// Returns the processes that a fault currently targets. Spared processes, and clients if the
    /// fault kills, are skipped unless the fault names them or their group explicitly.
    fn targets(&self, fault: &ProtocolFault) -> Vec<usize> {
        let roster = &self.recorder().roster;
        let mut targets = roster.resolve(&fault.target).expect("the names are checked");
        targets.retain(|process| {
            let member = &roster.members[*process];
            fault.kind.reaches_spared()
                || fault.target.split(',').any(|name| name == member.name || name == member.group)
                || !(self.system.budget.spared.contains(&member.group)
                    || member.is_client && fault.kind.kills())
        });
        targets
    }

    /// Removes the targets that are already down, and those whose death would exceed the fault
    /// budget.
    fn limit_deaths(&self, kind: FaultKind, targets: &mut Vec<usize>) {
        let members = &self.recorder().roster.members;
        let mut down = Vec::from_iter(
            self.world.nodes_down().map(|node| members[usize::from(node.machine.0)].group),
        );
        targets.retain(|process| {
            let (node, group) = (address(*process), members[*process].group);
            if !self.world.is_up(node) {
                return kind != FaultKind::Crash && self.world.is_machine_up(node.machine);
            }
            down.push(group);
            down.iter().filter(|other| **other == group).count() <= self.system.budget.down
        });
    }

    fn inject(&mut self, index: usize, mut targets: Vec<usize>) {
        let (fault, now) = (&self.faults[index], self.world.now());
        if fault.kind.kills() {
            self.limit_deaths(fault.kind, &mut targets);
        }
        if targets.is_empty() {
            return;
        }
        let (mut recorder, effect) = (self.shared.recorder.borrow_mut(), &mut self.effects[index]);
        let peers = recorder.roster.resolve(&fault.peers).expect("the names are checked");
        for part in inject::beginning(fault, &targets, &peers) {
            let result = self.world.inject(&part).expect("targets and values are checked");
            effect.took_effect |= result.took_effect && result.armed.is_none();
            effect.loses_data |= result.bytes_lost + result.names_lost > 0;
            self.counters.extend(result.armed.map(|counter| (index, counter)));
        }
        for &process in &targets {
            let paused_until = &mut self.paused_until[process];
            match fault.kind {
                FaultKind::Command => {
                    effect.took_effect |=
                        self.world.post(address(process), Wire::Command((*fault.command).into()))
                }
                FaultKind::Pause if self.world.is_up(address(process)) => {
                    let end = now + fault.duration;
                    recorder.on_pause(process, now, end.since(now.max(*paused_until)));
                    *paused_until = end.max(*paused_until);
                }
                kind if kind.kills() => {
                    recorder.on_death(process, now);
                    *paused_until = now;
                }
                _ => {}
            }
        }
        (effect.at, effect.processes) = (Some(now), targets);
        recorder.schedule(now + fault.duration, Action::End(index));
        drop(recorder);
        self.log_fault(EntryKind::Fault, index);
    }

    fn log_fault(&self, kind: EntryKind, index: usize) {
        let reporter =
            Reporter { at: self.world.now(), process: self.effects[index].processes[0], event: 0 };
        if let Some(entry) = self.recorder().log(reporter, kind, "") {
            entry.number = index as u64;
        }
    }
}

//! A cluster of replicas with disks, clocks and a network, driven by one queue of events.
//!
//! The cluster handles each replica's outputs in order, and reports each one to the checker first.
//! A crash at a protocol point drops the remaining outputs.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_engine::planted::{BugSwitches, PlantedBug};
use stormglass_engine::raft::{
    Entry, Index, PersistId, Raft, RaftMessage, RaftOutput, RaftRole, RaftSnapshot, RaftWrite,
    ReplicaId, Term, fingerprint,
};
use stormglass_sim::time::{Instant, Span};

use super::chance::TestRng;
use super::disk::{Change, Disk};
use super::laws::{
    CheckScope, RaftChecker, RaftInvariant, StepResult, Violation, next_state, violated,
};
use super::plan::{Action, FaultPoint, Plan, ReplicaTarget};

mod actions;
mod lull;
mod network;

use network::Network;

/// Base of the sequence numbers of ordinary events. Lower numbers run first within an instant.
const SEQUENCE_BASE: u64 = 1 << 32;

#[derive(Clone, Debug)]
enum Event {
    Deliver { from: ReplicaId, to: ReplicaId, message: RaftMessage },
    Durable { replica: ReplicaId, incarnation: u32 },
    Restart { replica: ReplicaId, incarnation: u32 },
    Act(Action),
}

/// Fault that fires the `nth` time a replica passes a protocol point.
#[derive(Clone, Copy, Debug)]
struct Armed {
    at: FaultPoint,
    nth: u8,
    fault: Fault,
}

/// Effect of an armed fault.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Crash { keep: u64, down: Span },
    Isolate { during: Span },
}

/// A machine with one replica on it.
#[derive(Clone, Debug)]
struct Machine {
    raft: Option<Raft>,
    incarnation: u32,
    disk: Disk,
    /// Clock rate in millionths of true time.
    clock_rate: u64,
    paused_until: Instant,
    slow_disk_until: Instant,
    armed: Vec<Armed>,
    applied: u64,
    state: u64,
    /// Client proposals that wait to be applied.
    proposals: BTreeSet<(Index, Term)>,
    /// Indices that must be applied before pending reads are served.
    ready: Vec<Index>,
    /// Id of the last read requested from this replica.
    last_read: Option<u64>,
    /// Number of consecutive ticks that left the deadline in the past.
    idle_ticks: u32,
}

/// Counts of the activity in a run, used to check that plans exercise the protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct RunStats {
    pub(crate) events: u64,
    /// Elections won.
    pub(crate) elections: u64,
    /// Entries committed.
    pub(crate) committed: u64,
    /// Reads served.
    pub(crate) reads: u64,
    /// All crashes, including targeted ones.
    pub(crate) crashes: u64,
    /// Faults that fired at a protocol point.
    pub(crate) targeted: u64,
    /// Membership changes that took effect, summed over replicas.
    pub(crate) memberships: u64,
    /// Snapshots installed in place of a log.
    pub(crate) installed: u64,
    /// Number of times the planted bug changed the behaviour.
    pub(crate) bug_hits: u64,
}

/// Cluster that runs a plan.
#[derive(Clone, Debug)]
pub(crate) struct Cluster {
    now: Instant,
    queue: BTreeMap<(Instant, u64), Event>,
    sequence: u64,
    /// Sequence number for events that run before all others of their instant.
    early_sequence: u64,
    machines: Vec<Machine>,
    network: Network,
    checker: RaftChecker,
    rng: TestRng,
    plan: Plan,
    switches: BugSwitches,
    requests: u64,
    stats: RunStats,
    /// Trace lines, if tracing is enabled.
    trace: Option<Vec<String>>,
}

/// Runs a plan and the fault-free period after it, checking all invariants.
pub(crate) fn run(plan: &Plan, bug: Option<PlantedBug>) -> Result<RunStats, Violation> {
    run_traced(plan, bug, CheckScope::All, false).0
}

/// Like `run`, but checks only the invariants whose violation clients can see.
pub(crate) fn run_harm_only(plan: &Plan, bug: PlantedBug) -> Result<RunStats, Violation> {
    run_traced(plan, Some(bug), CheckScope::Harm, false).0
}

/// Runs a plan with the given checks. Also returns the trace, which is empty unless `trace` is set.
pub(crate) fn run_traced(
    plan: &Plan,
    bug: Option<PlantedBug>,
    scope: CheckScope,
    trace: bool,
) -> (Result<RunStats, Violation>, Vec<String>) {
    let mut cluster = Cluster::new(plan, bug, scope, trace);
    let result = catch_unwind(AssertUnwindSafe(|| cluster.run())).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string));
        violated(RaftInvariant::Assertion, text.unwrap_or_default())
    });
    if let Err(violation) = &result {
        cluster.log(|| violation.to_string());
    }
    (result, cluster.trace.unwrap_or_default())
}

impl Cluster {
    fn new(plan: &Plan, bug: Option<PlantedBug>, scope: CheckScope, trace: bool) -> Self {
        let machine = |clock: &u64| Machine {
            raft: None,
            incarnation: 0,
            disk: Disk::default(),
            clock_rate: *clock,
            paused_until: Instant::ZERO,
            slow_disk_until: Instant::ZERO,
            armed: Vec::new(),
            applied: 0,
            state: 0,
            proposals: BTreeSet::new(),
            ready: Vec::new(),
            last_read: None,
            idle_ticks: 0,
        };
        let mut cluster = Cluster {
            now: Instant::ZERO,
            queue: BTreeMap::new(),
            sequence: SEQUENCE_BASE,
            early_sequence: 0,
            machines: plan.clocks.iter().map(machine).collect(),
            network: Network::new(plan.network, plan.seed),
            checker: RaftChecker::new(plan.replicas, plan.bootstrap.clone(), scope),
            rng: TestRng::new(plan.seed, 1),
            plan: plan.clone(),
            switches: BugSwitches::new(bug),
            requests: 0,
            stats: RunStats::default(),
            trace: trace.then(Vec::new),
        };
        for (at, action) in &plan.actions {
            cluster.schedule(*at, Event::Act(*action));
        }
        cluster
    }

    fn run(&mut self) -> Result<RunStats, Violation> {
        self.run_faults()?;
        self.check_liveness()?;
        self.stats.elections = self.checker.elections() as u64;
        self.stats.committed = self.checker.last_committed();
        Ok(self.stats)
    }

    fn run_faults(&mut self) -> StepResult {
        for replica in self.ids() {
            self.start(replica)?;
        }
        self.run_until(self.plan.end)
    }

    fn ids(&self) -> impl Iterator<Item = ReplicaId> + use<> {
        (0..self.plan.replicas).map(ReplicaId)
    }

    fn machine(&mut self, replica: ReplicaId) -> &mut Machine {
        &mut self.machines[usize::from(replica.0)]
    }

    fn log(&mut self, line: impl FnOnce() -> String) {
        if let Some(trace) = &mut self.trace {
            trace.push(format!("{} {}", self.now, line()));
        }
    }

    fn schedule(&mut self, at: Instant, event: Event) {
        self.sequence += 1;
        self.queue.insert((at, self.sequence), event);
    }

    /// Returns the time and the replica of the next tick.
    fn next_tick(&self) -> Option<(Instant, ReplicaId)> {
        let ticks = self.machines.iter().zip(0..).filter_map(|(machine, id)| {
            let due = machine.to_true(machine.raft.as_ref()?.deadline());
            Some((due.max(machine.paused_until).max(self.now), ReplicaId(id)))
        });
        ticks.min()
    }

    fn run_until(&mut self, until: Instant) -> StepResult {
        loop {
            let tick = self.next_tick();
            let event = self.queue.first_key_value().map(|(key, _)| *key);
            let next = tick.map(|tick| tick.0).into_iter().chain(event.map(|key| key.0)).min();
            let Some(next) = next.filter(|next| *next <= until) else { break };
            self.now = next;
            self.stats.events += 1;
            match (event, tick) {
                (Some(key), _) if key.0 == next => {
                    let event = self.queue.remove(&key).expect("it is there");
                    self.on_event(event)?;
                }
                (_, Some((_, who))) => self.tick(who)?,
                _ => unreachable!("one of them is next"),
            }
        }
        self.now = until;
        Ok(())
    }

    fn tick(&mut self, replica: ReplicaId) -> StepResult {
        self.drive(replica, |raft, now, out| raft.tick(now, out))?;
        let now = self.now;
        let machine = self.machine(replica);
        let Some(raft) = &machine.raft else { return Ok(()) };
        let late = machine.to_true(raft.deadline()) <= now;
        machine.idle_ticks = if late { machine.idle_ticks + 1 } else { 0 };
        if machine.idle_ticks > 100 {
            return violated(RaftInvariant::Progress, format!("{replica} ticks without end"));
        }
        Ok(())
    }

    fn on_event(&mut self, event: Event) -> StepResult {
        let paused = match &event {
            Event::Deliver { to, .. } => self.machine(*to).paused_until,
            Event::Durable { replica: who, .. } => self.machine(*who).paused_until,
            _ => self.now,
        };
        if paused > self.now {
            self.schedule(paused, event);
            return Ok(());
        }
        match event {
            Event::Deliver { from, to, message } => {
                if self.machine(to).raft.is_none() || self.network.is_cut(from, to, self.now) {
                    return Ok(());
                }
                self.log(|| format!("{from}->{to} {message:?}"));
                self.drive(to, |raft, now, out| raft.receive(from, message, now, out))
            }
            Event::Durable { replica: who, incarnation: life } => {
                if self.machine(who).incarnation != life {
                    return Ok(());
                }
                let done = self.machine(who).disk.complete();
                let (through, changes) = done.expect("a frame was under way");
                self.on_durable(who, changes)?;
                self.drive(who, |raft, now, out| raft.on_persisted(through, now, out))
            }
            Event::Restart { replica: who, incarnation: life }
                if self.machine(who).incarnation == life =>
            {
                self.start(who)
            }
            Event::Restart { .. } => Ok(()),
            Event::Act(action) => self.execute(action),
        }
    }

    fn on_durable(&mut self, replica: ReplicaId, changes: Vec<Change>) -> StepResult {
        for change in changes {
            match change {
                Change::HardState(term, vote) => {
                    self.checker.on_durable_hard_state(replica, term, vote)?
                }
                Change::Entries(entries) => self.checker.on_durable_entries(replica, &entries)?,
                Change::File(held) => self.checker.on_durable_file(replica, &held)?,
            }
        }
        Ok(())
    }

    fn start(&mut self, replica: ReplicaId) -> StepResult {
        let durable = match self.machine(replica).disk.recover() {
            Ok(durable) => durable,
            Err(rotten) => {
                return violated(RaftInvariant::Recovery, format!("{replica}: {rotten}"));
            }
        };
        self.log(|| format!("{replica} starts with {durable:?}"));
        self.checker.on_start(replica, &durable)?;
        let (bootstrap, settings) = (self.plan.bootstrap.clone(), self.plan.settings);
        let (random, switches) = (self.rng.next_u64(), self.switches.clone());
        let now = self.now;
        let machine = self.machine(replica);
        machine.incarnation += 1;
        let now = machine.to_local(now);
        let mut out = Vec::new();
        let raft =
            Raft::new(replica, bootstrap, settings, durable, switches, random, now, &mut out);
        machine.raft = Some(raft);
        self.handle_outputs(replica, out)
    }

    fn crash(&mut self, replica: ReplicaId, keep: u64, down: Span) -> StepResult {
        let at = self.now + down;
        let machine = self.machine(replica);
        if machine.raft.take().is_none() {
            return Ok(());
        }
        machine.incarnation += 1;
        (machine.applied, machine.state) = (0, 0);
        machine.armed.clear();
        machine.proposals.clear();
        machine.ready.clear();
        machine.last_read = None;
        machine.paused_until = Instant::ZERO;
        let incarnation = machine.incarnation;
        let changes = machine.disk.crash(keep);
        self.stats.crashes += 1;
        self.log(|| format!("{replica} crashes, {} writes remain", changes.len()));
        self.schedule(at, Event::Restart { replica, incarnation });
        self.on_durable(replica, changes)
    }

    /// Calls a replica, if it is up, and handles its outputs.
    fn drive(
        &mut self,
        replica: ReplicaId,
        action: impl FnOnce(&mut Raft, Instant, &mut Vec<RaftOutput>),
    ) -> StepResult {
        let now = self.now;
        let machine = self.machine(replica);
        let local = machine.to_local(now);
        let Some(raft) = &mut machine.raft else { return Ok(()) };
        let mut out = Vec::new();
        action(raft, local, &mut out);
        self.handle_outputs(replica, out)
    }

    fn handle_outputs(&mut self, replica: ReplicaId, out: Vec<RaftOutput>) -> StepResult {
        let incarnation = self.machine(replica).incarnation;
        for output in out {
            self.handle_output(replica, output)?;
            if self.machine(replica).incarnation != incarnation {
                return Ok(());
            }
        }
        self.begin_write(replica);
        self.serve_reads(replica);
        Ok(())
    }

    fn handle_output(&mut self, replica: ReplicaId, output: RaftOutput) -> StepResult {
        if !matches!(output, RaftOutput::Send(..)) {
            self.log(|| format!("{replica} {output:?}"));
        }
        match output {
            RaftOutput::Point(point) => {
                self.count(&point);
                self.checker.on_point(replica, point)?;
                self.maybe_inject(replica, |at| at.matches(&point))
            }
            RaftOutput::Persist(id, write) => self.persist(replica, id, write),
            RaftOutput::Send(to, message) => self.send(replica, to, message),
            RaftOutput::Apply(entry) => self.apply(replica, &entry),
            RaftOutput::Restore(snapshot) => self.restore(replica, &snapshot),
            RaftOutput::ReadReady { request, index } => {
                self.checker.on_read_ready(replica, request, index.0)?;
                self.machine(replica).ready.push(index);
                self.stats.reads += 1;
                Ok(())
            }
            RaftOutput::ReadLost { .. } => Ok(()),
            RaftOutput::BugReached(_) => {
                self.stats.bug_hits += 1;
                Ok(())
            }
        }
    }

    fn apply(&mut self, replica: ReplicaId, entry: &Entry) -> StepResult {
        self.checker.on_apply(replica, entry)?;
        let machine = self.machine(replica);
        machine.applied = entry.index.0;
        machine.state = next_state(machine.state, entry.term, fingerprint(&entry.body));
        machine.proposals.retain(|(index, _)| *index >= entry.index);
        if machine.proposals.remove(&(entry.index, entry.term)) {
            self.checker.on_acknowledged(entry.index.0);
        }
        Ok(())
    }

    fn restore(&mut self, replica: ReplicaId, snapshot: &RaftSnapshot) -> StepResult {
        let state = snapshot.data.first_chunk().map_or(0, |state| u64::from_le_bytes(*state));
        self.checker.on_restore(replica, snapshot, state)?;
        let machine = self.machine(replica);
        (machine.applied, machine.state) = (snapshot.index.0, state);
        Ok(())
    }

    /// Serves the reads whose index is applied. Their clients have then seen all applied entries.
    fn serve_reads(&mut self, replica: ReplicaId) {
        let machine = self.machine(replica);
        let (applied, before) = (machine.applied, machine.ready.len());
        machine.ready.retain(|index| index.0 > applied);
        if machine.ready.len() < before {
            self.checker.on_acknowledged(applied);
        }
    }

    fn persist(&mut self, replica: ReplicaId, id: PersistId, write: RaftWrite) -> StepResult {
        if let RaftWrite::Entries(entries) = &write {
            self.checker.on_write(replica, entries)?;
        }
        self.machine(replica).disk.write(id, write);
        // A driver may write at once, or after it has handled all outputs.
        if self.rng.percent(50) {
            self.begin_write(replica);
        }
        Ok(())
    }

    fn begin_write(&mut self, replica: ReplicaId) {
        let (now, switches) = (self.now, &self.switches);
        let machine = &mut self.machines[usize::from(replica.0)];
        let Some(raft) = &machine.raft else { return };
        let mut reached = 0;
        if machine.disk.begin(raft, switches, |_| reached += 1) {
            let slower = if machine.slow_disk_until > now { 20 } else { 1 };
            let incarnation = machine.incarnation;
            let took = self.rng.span(self.plan.disk) * slower;
            self.schedule(now + took, Event::Durable { replica, incarnation });
        }
        self.stats.bug_hits += reached;
    }

    /// Cuts all links between the replicas in `mask` and the others.
    fn isolate(&mut self, mask: u8, during: Span) {
        let (now, until) = (self.now, self.now + during);
        self.network.cut(mask, !mask, now, until);
        self.network.cut(!mask, mask, now, until);
    }

    /// Counts a protocol point against the first matching armed fault, and injects the fault if it
    /// is due.
    fn maybe_inject(
        &mut self,
        replica: ReplicaId,
        matches: impl Fn(FaultPoint) -> bool,
    ) -> StepResult {
        let machine = self.machine(replica);
        let Some(at) = machine.armed.iter().position(|armed| matches(armed.at)) else {
            return Ok(());
        };
        machine.armed[at].nth -= 1;
        if machine.armed[at].nth > 0 {
            return Ok(());
        }
        let fault = machine.armed.remove(at).fault;
        self.stats.targeted += 1;
        match fault {
            Fault::Crash { keep, down } => self.crash(replica, keep, down),
            Fault::Isolate { during } => {
                self.log(|| format!("{replica} is cut off"));
                self.isolate(1 << replica.0, during);
                Ok(())
            }
        }
    }
}

impl RunStats {
    /// Returns whether each count, summed over `plans` plans, reaches its minimum per 100 plans.
    pub(crate) fn reaches(&self, hundredths: &RunStats, plans: u64) -> bool {
        let all = |tally: &RunStats| {
            let RunStats { events, elections, committed, reads, crashes, targeted: aimed, .. } =
                *tally;
            [
                events,
                elections,
                committed,
                reads,
                crashes,
                aimed,
                tally.memberships,
                tally.installed,
            ]
        };
        all(self).into_iter().zip(all(hundredths)).all(|(is, least)| is * 100 >= least * plans)
    }
    /// Adds the counts of another run.
    pub(crate) fn add(&mut self, other: RunStats) {
        self.events += other.events;
        self.elections += other.elections;
        self.committed += other.committed;
        self.reads += other.reads;
        self.crashes += other.crashes;
        self.targeted += other.targeted;
        self.memberships += other.memberships;
        self.installed += other.installed;
        self.bug_hits += other.bug_hits;
    }
}

impl Machine {
    /// Converts true time to this machine's clock.
    fn to_local(&self, true_time: Instant) -> Instant {
        Instant((u128::from(true_time.0) * u128::from(self.clock_rate) / 1_000_000) as u64)
    }
    /// Returns the first true instant at which this machine's clock shows `local`.
    fn to_true(&self, local: Instant) -> Instant {
        let truth = (u128::from(local.0) * 1_000_000).div_ceil(u128::from(self.clock_rate));
        Instant(u64::try_from(truth).unwrap_or(u64::MAX))
    }
    fn leader_term(&self) -> Option<Term> {
        let raft = self.raft.as_ref()?;
        (raft.role() == RaftRole::Leader).then(|| raft.term())
    }
}

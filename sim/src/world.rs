//! The world: machines, processes and a network in virtual time, from one seed.
//!
//! A world is plain data: it can be cloned at any instant between two events, and original and
//! clone then go through the same history, in any order, on any thread. Bulk is shared and copied
//! on write, so a clone costs little more than its processes and pending events.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use core::hint::cold_path;

use context::Handler;
use kernel::{Envelope, Kernel};
pub use limits::Exceeded;
use limits::WorkMeter;
use planted::{PlantedBugs, RareEvents};

use crate::chance::{Chance, Purpose};
use crate::conn::{Body, Conns};
use crate::disk::{Disk, Owner};
use crate::hash::Digest;
use crate::machine::{Device, Domain, Machine, MachineSpec, Usage};
use crate::net::{Corrupted, Net, NetworkSpec};
use crate::node::{
    BugOf, Event, Exit, FileName, Lane, MachineId, MessageOf, Name, NodeId, ProbeOf, Process,
    RareEventOf,
};
use crate::past::Past;
use crate::payload::Payload;
use crate::queue::{Handle, Queue};
use crate::time::Instant;
use crate::trace::{self, Trace, TraceMark};
use crate::watch::Watcher;

mod context;
mod datagrams;
mod inject;
mod kernel;
mod limits;
mod planted;
#[cfg(test)]
mod tests;
mod transport;

/// A whole simulated world: processes of one kind, and one watcher.
///
/// A run is a function of the seed, what is booted, and what is injected when.
#[derive(Clone, Debug)]
pub struct World<P: Process, W> {
    kernel: Kernel<P>,
    watcher: W,
    describing: bool,
    described: Option<String>,
    past: Option<Box<Past>>,
}

/// What one step of a world did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorldStep {
    /// One event was handled.
    Handled,
    /// One event was handled, and the watcher wants the driver to look.
    Yielded,
    /// One event was handled, and the watcher stopped this process in it.
    Stopped(NodeId),
    /// There was no event.
    Idle,
}

/// Why a run came back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    /// Everything up to and at the given instant has happened, and it is now.
    Reached,
    /// As `Reached`, and no event is pending: without injections nothing will happen any more.
    Idle,
    /// The watcher wants the driver to look at this instant.
    Yielded,
    /// The watcher stopped this process at this instant.
    Stopped(NodeId),
}

impl<P: Process, W: Watcher<P>> World<P, W> {
    /// An empty world at time zero.
    pub fn new(seed: u64, network: NetworkSpec, watcher: W) -> Self {
        let kernel = Kernel {
            now: Instant::ZERO,
            events: 0,
            turnover: 0,
            queue: Queue::new(),
            machines: vec![],
            nodes: vec![],
            net: Net::new(network),
            conns: Conns::new(),
            chance: Chance::new(seed),
            trace: Trace::new(seed),
            tickets: 0,
            tampers: vec![],
            crash_loops: vec![],
            armed: vec![],
            bugs: PlantedBugs::new::<BugOf<P>>(),
            rare: RareEvents::new::<RareEventOf<P>>(&Chance::new(seed)),
            memory: 0,
            probes: vec![0; ProbeOf::<P>::ALL.len()],
            still: (Instant::ZERO, 0),
            meter: WorkMeter::UNLIMITED,
        };
        World { kernel, watcher, describing: false, described: None, past: None }
    }

    /// Adds a machine, running; machines are numbered in this order.
    ///
    /// # Panics
    /// If the specification has no core, a disk or card without speed, or a clock that stands
    /// still; or for the 65,537th machine.
    pub fn add_machine(&mut self, spec: MachineSpec) -> MachineId {
        let id = MachineId(u16::try_from(self.kernel.machines.len()).expect("too many machines"));
        let draws = self.kernel.chance.draws(Purpose::Disk, u64::from(id.0));
        let disk = Disk::new(spec.disk, draws);
        self.kernel.net.zones.push(spec.zone);
        self.kernel.machines.push(Machine::new(spec, disk));
        id
    }

    /// Makes a process a service of its machine's init system: it starts now, if the machine is
    /// up, and whenever the machine starts. It has no parent.
    ///
    /// # Panics
    /// If there is no such machine, or the address is in use.
    pub fn boot(&mut self, node: NodeId, image: P) {
        let machine = self.kernel.machines.get(usize::from(node.machine.0));
        let up = machine.expect("a process runs on a machine that exists").up;
        let slot = self.kernel.make_slot(node);
        let place = &mut self.kernel.nodes[slot as usize];
        assert!(place.image.is_none() && !place.alive, "the address {node} is in use");
        place.image = Some(Arc::new(image));
        if up {
            let now = self.kernel.now;
            self.kernel.boot_at(slot, now);
        }
    }

    /// Handles the next event, whenever it is.
    pub fn step(&mut self) -> WorldStep {
        self.step_until(Instant::FAR)
    }

    /// Handles all events up to and at `until`, unless the watcher wants to be heard before.
    ///
    /// # Panics
    /// If `until` is in the past.
    pub fn run_until(&mut self, until: Instant) -> Ended {
        assert!(until >= self.kernel.now, "time does not run backwards");
        loop {
            match self.step_until(until) {
                WorldStep::Handled => {}
                WorldStep::Yielded => return Ended::Yielded,
                WorldStep::Stopped(node) => return Ended::Stopped(node),
                WorldStep::Idle => break,
            }
        }
        self.kernel.now = until;
        if self.kernel.queue.len() == 0 { Ended::Idle } else { Ended::Reached }
    }

    /// Handles the next event if it is not later than `limit`.
    #[inline]
    fn step_until(&mut self, limit: Instant) -> WorldStep {
        let kernel = &mut self.kernel;
        let Some((time, handle)) = kernel.queue.pop(limit) else { return WorldStep::Idle };
        assert!(time >= kernel.now, "time does not run backwards");
        kernel.now = time;
        kernel.events += 1;
        if let Some(past) = &mut self.past {
            cold_path();
            past.happens(time, kernel.queue.cause(handle));
            kernel.queue.cause_is(kernel.events);
        }
        let step = self.pop(handle);
        if self.past.is_some() {
            cold_path();
            self.kernel.queue.cause_is(0);
        }
        if self.kernel.events == self.kernel.trace.next_mark {
            self.kernel.trace.mark(self.kernel.events);
            self.kernel.see_time_move();
            self.kernel.enforce_limits(None);
        }
        step
    }

    /// Handles a parked envelope.
    #[inline]
    fn pop(&mut self, handle: Handle) -> WorldStep {
        let kernel = &mut self.kernel;
        let envelope = kernel.queue.get(handle).expect("a popped item is parked");
        let (slot, lane, event) = match envelope {
            Envelope::Datagram { .. } | Envelope::Timer { .. } | Envelope::Event { .. } => {
                let Some((slot, lane)) = kernel.admitted(handle) else { return WorldStep::Handled };
                (slot, lane, kernel.open(handle))
            }
            Envelope::Segment { conn, pipe, body: Body::Data(message) }
                if let Some((slot, lane, peer)) = kernel.receiver(*conn, *pipe, message) =>
            {
                kernel.trace.mixer.both(kernel.now.0, envelope.kind());
                (slot, lane, kernel.open_segment(handle, peer))
            }
            _ => return self.kernel_event(handle),
        };
        self.run_handler(slot, lane, event)
    }

    /// Handles an event that is the kernel's business first, or only.
    #[inline(never)]
    fn kernel_event(&mut self, handle: Handle) -> WorldStep {
        let kernel = &mut self.kernel;
        let envelope = kernel.queue.take(handle).expect("a popped item is parked");
        kernel.trace.mixer.both(kernel.now.0, envelope.kind());
        if self.describing {
            self.described = Some(alloc::format!("{envelope:?}"));
        }
        let delivery = match envelope {
            Envelope::Segment { conn, pipe, body } => kernel.segment(conn, usize::from(pipe), body),
            Envelope::Patience { conn, pipe } => kernel.patience(conn, usize::from(pipe)),
            Envelope::Room { conn, pipe } => kernel.room(conn, usize::from(pipe)),
            Envelope::Disk { machine, ticket, owner, lane } => {
                kernel.disk_done(machine, ticket, owner, lane)
            }
            Envelope::Wake { owner, lane } => return self.wake(owner, lane),
            Envelope::Boot { slot } => return self.boot_now(slot),
            Envelope::Launch { parent, slot, image } => {
                return self.launch_now(parent, slot, image);
            }
            Envelope::Kill { by, slot } => {
                if kernel.lives(by) && kernel.nodes[slot as usize].alive {
                    kernel.end(slot, Exit::Killed, false);
                }
                None
            }
            Envelope::Exit { owner } => {
                if kernel.lives(owner) {
                    kernel.end(owner.slot, Exit::Finished, false);
                }
                None
            }
            Envelope::Heal { links } => {
                kernel.heal(&links);
                None
            }
            Envelope::Doom { owner, id } => {
                kernel.dies_in_loop(owner, id);
                None
            }
            Envelope::PowerOn { machine } => {
                kernel.power_on(machine);
                None
            }
            Envelope::Datagram { .. } | Envelope::Timer { .. } | Envelope::Event { .. } => {
                unreachable!("these are for processes")
            }
        };
        let Some((slot, lane, event)) = delivery else { return WorldStep::Handled };
        self.deliver(slot, lane, event)
    }

    /// Hands an event to a process that is alive, now or when its lane is free.
    #[inline(always)]
    fn deliver(&mut self, slot: u32, lane: Lane, event: Event<MessageOf<P>>) -> WorldStep {
        let kernel = &mut self.kernel;
        let owner = Owner { slot, incarnation: kernel.nodes[slot as usize].incarnation };
        if kernel.is_free(slot, lane) {
            return self.handle(slot, lane, event);
        }
        self.deliver_later(owner, lane, event)
    }

    /// The same, where the lane is busy or does not exist yet.
    #[inline(never)]
    fn deliver_later(&mut self, owner: Owner, lane: Lane, event: Event<MessageOf<P>>) -> WorldStep {
        let kernel = &mut self.kernel;
        let handle = kernel.queue.park(Envelope::Event { owner, lane, event });
        if !kernel.admit(owner.slot, lane, handle) {
            return WorldStep::Handled;
        }
        let event = kernel.open(handle);
        self.handle(owner.slot, lane, event)
    }

    /// A lane's wake-up: it takes the next event that waits for it.
    fn wake(&mut self, owner: Owner, lane: Lane) -> WorldStep {
        let kernel = &mut self.kernel;
        if !kernel.lives(owner) {
            return WorldStep::Handled;
        }
        let now = kernel.now;
        let state = &mut kernel.nodes[owner.slot as usize].lanes[usize::from(lane.0)];
        state.waking = false;
        let mut step = WorldStep::Handled;
        if state.busy_until <= now {
            let mut next = None;
            while let Some(handle) = state.backlog.pop_front() {
                if kernel.queue.get(handle).is_some() {
                    if let Some(past) = &mut self.past {
                        past.was_asked_by(kernel.queue.cause(handle));
                    }
                    next = Some(kernel.open(handle));
                    break;
                }
            }
            if let Some(event) = next {
                step = self.handle(owner.slot, lane, event);
            }
        }
        if self.kernel.lives(owner) {
            self.kernel.rouse(owner.slot, lane);
        }
        step
    }

    fn boot_now(&mut self, slot: u32) -> WorldStep {
        let kernel = &mut self.kernel;
        let now = kernel.now;
        kernel.nodes[slot as usize].boots.take_if(|(at, _)| *at <= now);
        let node = &kernel.nodes[slot as usize];
        let up = kernel.machines[usize::from(node.id.machine.0)].up;
        let Some(image) = node.image.clone().filter(|_| up && !node.alive) else {
            return WorldStep::Handled;
        };
        kernel.start(slot, image, None);
        self.deliver(slot, Lane(0), Event::Start)
    }

    fn launch_now(&mut self, parent: Owner, slot: u32, image: Arc<P>) -> WorldStep {
        let kernel = &mut self.kernel;
        let node = &mut kernel.nodes[slot as usize];
        node.launching = false;
        if node.alive || !kernel.lives(parent) {
            return WorldStep::Handled;
        }
        kernel.start(slot, image, Some(parent));
        self.deliver(slot, Lane(0), Event::Start)
    }

    /// Runs a handler, away from the beaten track.
    #[inline(never)]
    fn handle(&mut self, slot: u32, lane: Lane, event: Event<MessageOf<P>>) -> WorldStep {
        self.run_handler(slot, lane, event)
    }

    /// Runs a handler.
    #[inline(always)]
    fn run_handler(&mut self, slot: u32, lane: Lane, event: Event<MessageOf<P>>) -> WorldStep {
        let kernel = &mut self.kernel;
        let now = kernel.now;
        let node = &mut kernel.nodes[slot as usize];
        let me = node.id;
        let owner = Owner { slot, incarnation: node.incarnation };
        let mut process = node.process.take().expect("a living process is not in a handler");
        let mixer = &mut kernel.trace.mixer;
        let place = (me.word() << 16) | u64::from(lane.0);
        mixer.both(now.0, (trace::kind(&event) << 56) | place);
        trace::contents(&event, mixer);
        if self.describing {
            cold_path();
            self.described = Some(alloc::format!("{me} {event:?}"));
        }
        if let Some(past) = &mut self.past {
            cold_path();
            past.reaches(me, &event);
        }
        let clock = &kernel.machines[usize::from(me.machine.0)].clock;
        let mut cx = Handler {
            shown: Instant(clock.monotonic(now).0 - clock.booted.0),
            kernel,
            watcher: &mut self.watcher,
            me,
            owner,
            at: now,
            stopped: false,
            yielded: false,
            out_of_memory: false,
            exits: None,
            blocked: lane,
        };
        process.on_event(lane, event, &mut cx);
        let (stopped, yielded, exits) = (cx.stopped, cx.yielded, cx.exits);
        let out_of_memory = cx.out_of_memory;
        self.kernel.nodes[slot as usize].process = Some(process);
        if out_of_memory {
            cold_path();
            self.kernel.end(slot, Exit::OutOfMemory, false);
            return if yielded { WorldStep::Yielded } else { WorldStep::Handled };
        }
        if stopped {
            cold_path();
            self.kernel.end(slot, Exit::Crashed, false);
            return WorldStep::Stopped(me);
        }
        match exits {
            Some(at) if at > now => {
                self.kernel.queue.push_in_order(at, Envelope::Exit { owner });
            }
            Some(_) => self.kernel.end(slot, Exit::Finished, false),
            None => {}
        }
        if yielded { WorldStep::Yielded } else { WorldStep::Handled }
    }
}

impl<P: Process, W> World<P, W> {
    /// Swaps everything with another world but the watchers.
    pub fn swap(&mut self, other: &mut Self) {
        core::mem::swap(self, other);
        core::mem::swap(&mut self.watcher, &mut other.watcher);
    }
    /// True time.
    pub fn now(&self) -> Instant {
        self.kernel.now
    }
    /// The digest of all that has happened.
    pub fn digest(&self) -> Digest {
        self.kernel.trace.digest()
    }
    /// Digests along the way: every 4,096 events at first, then at doubling distances, so that
    /// there are never more than 4,096 of them.
    pub fn marks(&self) -> &[TraceMark] {
        self.kernel.trace.marks()
    }
    /// Kernel events handled so far: everything that was ever due in the event queue, whether a
    /// process saw it, a lane was too busy for it, or its receiver was dead.
    pub fn events(&self) -> u64 {
        self.kernel.events
    }
    /// How many lives of processes have begun or ended so far: as long as it stays the same, the
    /// same processes are up.
    pub fn turnover(&self) -> u64 {
        self.kernel.turnover
    }
    /// Events that are due some time.
    pub fn pending_events(&self) -> usize {
        self.kernel.queue.len()
    }
    /// Events that were due at one time, at most: what the event store has room for.
    pub fn event_room(&self) -> usize {
        self.kernel.queue.cell_count()
    }
    /// Connections that at least one process knows of.
    pub fn connections(&self) -> usize {
        self.kernel.conns.count()
    }
    /// Packets of which a bit flipped so far.
    pub fn corrupted(&self) -> Corrupted {
        self.kernel.net.corrupted
    }
    /// The seed.
    pub fn seed(&self) -> u64 {
        self.kernel.chance.seed()
    }
    /// Who listens.
    pub fn watcher(&self) -> &W {
        &self.watcher
    }
    /// Who listens, to be changed; that changes no history by itself.
    pub fn watcher_mut(&mut self) -> &mut W {
        &mut self.watcher
    }
    /// A process as it is now; none if it is down.
    pub fn process(&self, node: NodeId) -> Option<&P> {
        let slot = self.kernel.slot(node)?;
        self.kernel.nodes[slot as usize].process.as_deref()
    }
    /// Whether a process runs at an address.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.kernel.slot(node).is_some_and(|slot| self.kernel.nodes[slot as usize].alive)
    }
    /// Whether a machine is up; false if there is none.
    pub fn is_machine_up(&self, machine: MachineId) -> bool {
        self.kernel.machines.get(usize::from(machine.0)).is_some_and(|m| m.up)
    }
    /// What a machine is made of, if it exists.
    pub fn machine(&self, machine: MachineId) -> Option<&MachineSpec> {
        self.kernel.machines.get(usize::from(machine.0)).map(|m| &m.spec)
    }
    /// Whether a device of a machine has more to do now, and does it at its usual speed: not while
    /// it works on what a fault made slower.
    pub fn is_busy(&self, machine: MachineId, device: Device) -> bool {
        let machine = self.kernel.machines.get(usize::from(machine.0));
        machine.is_some_and(|machine| machine.is_busy(self.kernel.now, device))
    }
    /// What a machine has done so far, if it exists.
    pub fn usage(&self, machine: MachineId) -> Option<Usage> {
        self.kernel.machines.get(usize::from(machine.0)).map(Machine::usage)
    }
    /// Whether a machine's disk is still at work on something that a fault made slower.
    pub fn is_disk_slowed(&self, machine: MachineId) -> bool {
        let machine = self.kernel.machines.get(usize::from(machine.0));
        machine.is_some_and(|machine| machine.disk.is_slowed(self.kernel.now))
    }
    /// Whether any core of a machine has something to do now.
    pub fn is_working(&self, machine: MachineId) -> bool {
        let machine = self.kernel.machines.get(usize::from(machine.0));
        machine.is_some_and(|machine| machine.is_working(self.kernel.now))
    }
    /// Whether a thread of a process has something to do now, or waits for its disk.
    pub fn is_lane_busy(&self, node: NodeId, lane: Lane) -> bool {
        let slot = self.kernel.slot(node).map(|slot| &self.kernel.nodes[slot as usize]);
        let lane = slot.and_then(|node| node.lanes.get(usize::from(lane.0)));
        lane.is_some_and(|l| l.busy_until > self.kernel.now || !l.backlog.is_empty())
    }
    /// The machines of a failure domain, in order.
    pub fn machines_in(&self, domain: Domain) -> impl Iterator<Item = MachineId> {
        let machines = (0..=u16::MAX).map(MachineId).zip(&self.kernel.machines);
        machines.filter(move |(_, machine)| domain.holds(&machine.spec)).map(|(id, _)| id)
    }
    /// Bytes of memory that a process says it holds; zero if it is down.
    pub fn memory_held(&self, node: NodeId) -> u64 {
        let slot = self.kernel.slot(node);
        slot.map_or(0, |slot| self.kernel.nodes[slot as usize].memory.total())
    }
    /// Bytes of memory that all processes say they hold.
    pub fn memory_in_use(&self) -> u64 {
        self.kernel.memory
    }
    /// Machines in the world.
    pub fn machine_count(&self) -> usize {
        self.kernel.machines.len()
    }
    /// Addresses at which a process runs or ran, in the order of their first appearance.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.kernel.nodes.iter().map(|n| n.id)
    }
    /// Those of them that do not run.
    pub fn nodes_down(&self) -> impl Iterator<Item = NodeId> {
        self.kernel.nodes.iter().filter(|node| !node.alive).map(|node| node.id)
    }
    /// When the last life of a process ended that has ended; none if none has.
    pub fn died(&self, node: NodeId) -> Option<Instant> {
        self.kernel.nodes[self.kernel.slot(node)? as usize].died
    }
    /// How many lives a process has had; zero if it never ran.
    pub fn incarnation(&self, node: NodeId) -> u32 {
        let slot = self.kernel.slot(node);
        slot.map_or(0, |slot| self.kernel.nodes[slot as usize].incarnation)
    }
    /// Puts a file on a machine's disk, durable and in no time: it was there before the run began.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn put_file(&mut self, machine: MachineId, file: FileName, data: Payload) {
        self.kernel.machines[usize::from(machine.0)].disk.put(file, data);
    }
    /// What would be left of a file if its machine lost power now and nothing unsynced survived.
    pub fn durable_file(&self, machine: MachineId, file: &str) -> Option<Payload> {
        let machine = self.kernel.machines.get(usize::from(machine.0))?;
        machine.disk.files_at(self.kernel.now).durable(file)
    }
    /// A file as its machine's page cache has it.
    pub fn cached_file(&self, machine: MachineId, file: &str) -> Option<Payload> {
        let machine = self.kernel.machines.get(usize::from(machine.0))?;
        machine.disk.files_at(self.kernel.now).content(file).map(|c| c.read())
    }
    /// Grows whenever something on a machine's disk is written, renamed, removed or damaged.
    pub fn disk_edits(&self, machine: MachineId) -> u64 {
        let machine = self.kernel.machines.get(usize::from(machine.0));
        machine.map_or(0, |machine| machine.disk.files_at(self.kernel.now).edits())
    }
    /// Switches a planted bug on: it happens whenever a process asks for it.
    pub fn enable_bug(&mut self, bug: BugOf<P>) {
        self.kernel.bugs.enable(bug);
    }
    /// Switches a rare event on: it happens in so many of a million times that a process asks for
    /// it. What is drawn depends on the seed, the event's name, the process, and how often that
    /// process has asked: FoundationDB's `BUGGIFY`, keyed by names instead of lines.
    pub fn enable_rare_event(&mut self, event: RareEventOf<P>, ppm: u32) {
        self.kernel.rare.enable(event, ppm);
    }
    /// Counts an occasion of a planted bug before the world began.
    pub fn note_bug(&mut self, bug: BugOf<P>) {
        self.kernel.bugs.ask(bug);
    }
    /// From now on, parts of processes that know no context report every occasion of a planted bug,
    /// on or off, so that [`World::bug_occasions`] counts them all. It changes nothing else.
    pub fn watch_bugs(&mut self) {
        self.kernel.bugs.watched = true;
    }
    /// How often a planted bug was asked for, on or off. Up to the first occasion, a run is the
    /// same with the bug and without it.
    pub fn bug_occasions(&self, bug: BugOf<P>) -> u64 {
        self.kernel.bugs.get(bug).occasions
    }
    /// How often a rare event happened.
    pub fn rare_event_fired(&self, event: RareEventOf<P>) -> u64 {
        self.kernel.rare.fired(event)
    }
    /// How often a rare situation was reached.
    pub fn probe_hits(&self, probe: ProbeOf<P>) -> u64 {
        self.kernel.probes[probe.index()]
    }
    /// Keeps the text of the last handled event, or stops doing so. Never changes the digest.
    pub fn describe_events(&mut self, on: bool) {
        self.describing = on;
        self.described = None;
    }
    /// The text of the last handled event, where events are described.
    pub fn last_event(&self) -> Option<&str> {
        self.described.as_deref()
    }
    /// From now on, keeps the cause of each event, and the names of messages: 40 bytes per event.
    /// Never changes the digest.
    pub fn keep_past(&mut self) {
        self.past = Some(Box::new(Past::since(self.kernel.events)));
        self.kernel.queue.keep_causes();
    }
    /// What caused what, where it is kept.
    pub fn past(&self) -> Option<&Past> {
        self.past.as_deref()
    }
    /// From now on, events of equal time are handled in an order drawn from the seed, instead of
    /// that of their scheduling. What is ordered by contract (a process's posts, a connection's
    /// messages) stays so.
    pub fn scramble_ties(&mut self, on: bool) {
        let key = self.kernel.chance.draws(Purpose::Ties, 0).word(0, 0);
        self.kernel.queue.scramble_ties(on.then_some(key));
    }
}

impl<P: Process, W: Clone> World<P, W> {
    /// A clone with a future of its own: every random stream is derived anew from
    /// (seed, fork, purpose, owner). The past, and what is already on its way, are the same.
    pub fn fork(&self, n: u64) -> Self {
        let mut fork = self.clone();
        fork.kernel.reseed(n);
        fork
    }
}

impl<P: Process> Kernel<P> {
    fn reseed(&mut self, n: u64) {
        self.chance = self.chance.forked(n);
        let chance = self.chance;
        self.net.reseed(&chance);
        for (id, machine) in self.machines.iter_mut().enumerate() {
            machine.disk.reseed(chance.draws(Purpose::Disk, id as u64));
        }
        for node in &mut self.nodes {
            let owner = node.id.word() | (u64::from(node.incarnation) << 32);
            node.draws = chance.draws(Purpose::Process, owner);
        }
        self.rare.reseed::<RareEventOf<P>>(&chance);
        if self.queue.scrambles_ties() {
            self.queue.scramble_ties(Some(chance.draws(Purpose::Ties, 0).word(0, 0)));
        }
    }
}

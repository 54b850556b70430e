//! The world: machines, processes and a network in virtual time, from one seed.
//!
//! A world is plain data that can be cloned between any two events. The original and the clone then
//! have the same history, in any order and on any thread. Bulk data is shared and copied on write,
//! so a clone costs little more than its processes and pending events.
//!
//! The kernel holds the simulated state, and its queue holds the pending events as *envelopes*. The
//! *watcher* receives what processes observe, and can yield to the *driver*, the code that steps
//! the world and injects faults. A *slot* is the index of a process's address in the kernel, and a
//! *lane* is one of its threads.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use core::hint::cold_path;

use context::HandlerContext;
use kernel::{Envelope, Kernel};
pub use limits::ExceededLimit;
use limits::WorkMeter;
use planted::{BuggifyPoints, PlantedBugs};

pub use crate::disk::files::FileVersion;
use crate::disk::files::Files;
use crate::disk::{Disk, ProcessId};
use crate::draw::rng::{Purpose, RngRoot};
use crate::hash::{Digest, Mixer};
use crate::machine::{Device, Domain, Machine, MachineSpec, Usage};
use crate::net::conn::{Conns, SegmentBody};
use crate::net::{CorruptionStats, Net, NetworkSpec};
use crate::node::{
    BugOf, BuggifyPointOf, Event, Exit, FileName, Lane, MachineId, MessageOf, Name, NodeId,
    ProbeOf, Process, SiteOf, Work,
};
use crate::payload::Payload;
use crate::time::Instant;
use crate::watch::{Stamp, Watcher};
use crate::world::causality::CausalLog;
use crate::world::queue::{Handle, Queue};

pub mod causality;
mod context;
mod datagrams;
pub mod divergence;
mod inject;
mod kernel;
mod limits;
mod planted;
pub(crate) mod queue;
mod run_digest;
#[cfg(test)]
mod tests;
pub mod timers;
mod transport;

/// Number of events between two checks for a livelock and for the limits on work.
const EVENTS_PER_CHECK: u64 = 4096;

/// A simulated world with one type of process and one watcher.
///
/// A run is a pure function of the seed, the booted processes, and the injected faults with their
/// times.
#[derive(Clone, Debug)]
pub struct World<P: Process, W> {
    kernel: Kernel<P>,
    watcher: W,
    describes_events: bool,
    last_event: Option<String>,
    causal_log: Option<Box<CausalLog>>,
}

/// Result of [`World::step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorldStep {
    /// One event was handled.
    Handled,
    /// One event was handled, and the watcher yielded to the driver.
    Yielded,
    /// One event was handled, during which the watcher crashed this process.
    Stopped(NodeId),
    /// There was no event.
    Idle,
}

/// Reason why [`World::run_until`] returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    /// All events up to and including the given time were handled, and the clock has advanced to
    /// it.
    Reached,
    /// Like `Reached`, and no event is pending, so nothing more happens without an injection.
    Idle,
    /// The watcher yielded to the driver.
    Yielded,
    /// The watcher crashed this process.
    Stopped(NodeId),
}

impl<P: Process, W: Watcher<P>> World<P, W> {
    /// Creates an empty world at time zero.
    pub fn new(seed: u64, network: NetworkSpec, watcher: W) -> Self {
        let mut mixer = Mixer::new();
        mixer.word(seed);
        let kernel = Kernel {
            now: Instant::ZERO,
            events: 0,
            lifecycle_changes: 0,
            queue: Queue::new(),
            machines: vec![],
            nodes: vec![],
            net: Net::new(network),
            conns: Conns::new(),
            rng: RngRoot::new(seed),
            mixer,
            last_ticket: 0,
            message_faults: vec![],
            crash_loops: vec![],
            armed_hits: vec![],
            bugs: PlantedBugs::new(),
            buggify: BuggifyPoints::new::<BuggifyPointOf<P>>(&RngRoot::new(seed)),
            memory: 0,
            probes: vec![Default::default(); ProbeOf::<P>::ALL.len()],
            last_advance: (Instant::ZERO, 0),
            meter: WorkMeter::UNLIMITED,
            speed: 1,
            are_timeouts_suspended: false,
        };
        World { kernel, watcher, describes_events: false, last_event: None, causal_log: None }
    }

    /// Adds a running machine. Ids are assigned in call order.
    ///
    /// # Panics
    /// If the specification has no cores, a disk or NIC speed of zero, or a clock rate that is not
    /// positive; or for the 65,537th machine.
    pub fn add_machine(&mut self, spec: MachineSpec) -> MachineId {
        let id = MachineId(u16::try_from(self.kernel.machines.len()).expect("too many machines"));
        let draws = self.kernel.rng.draws(Purpose::Disk, u64::from(id.0));
        let disk = Disk::new(spec.disk, draws);
        self.kernel.net.zones.push(spec.zone);
        self.kernel.machines.push(Machine::new(spec, disk));
        id
    }

    /// Makes the processes of a machine act as one server: their lanes with the same number are one
    /// thread, and they see each other's locks.
    pub fn share_server(&mut self, machine: MachineId) {
        self.kernel.machine(machine).server.get_or_insert_default();
    }

    /// Registers a process with its machine's init system. The process has no parent. It starts now
    /// if the machine is up, and again whenever the machine starts.
    ///
    /// # Panics
    /// If there is no such machine, or the address is in use.
    pub fn boot(&mut self, node: NodeId, image: P)
    where
        P: Clone,
    {
        self.boot_with(node, image, P::clone);
    }

    /// Like [`World::boot`], for a process that cannot be cloned: `start` creates each incarnation.
    ///
    /// # Panics
    /// If there is no such machine, or the address is in use.
    pub fn boot_with(&mut self, node: NodeId, image: P, start: fn(&P) -> P) {
        let machine = self.kernel.machines.get(usize::from(node.machine.0));
        let up = machine.expect("a process runs on a machine that exists").up;
        let slot = self.kernel.make_slot(node);
        let state = &mut self.kernel.nodes[slot as usize];
        assert!(state.image.is_none() && !state.alive, "the address {node} is in use");
        state.image = Some((Arc::new(image), start));
        if up {
            let now = self.kernel.now;
            self.kernel.boot_at(slot, now);
        }
    }

    /// Ends the processes of a machine, drops the datagrams to and from it, and erases its disk.
    /// Its addresses can then be booted again. Faults of the machine continue.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn clear_machine(&mut self, machine: MachineId) {
        let (now, kernel) = (self.kernel.now, &mut self.kernel);
        for slot in kernel.machine(machine).ports.clone().into_values() {
            kernel.nodes[slot as usize].image = None;
            if kernel.nodes[slot as usize].alive {
                kernel.end_process(slot, Exit::Killed, false);
            }
        }
        let datagrams = kernel.queue.find(|envelope| match envelope {
            Envelope::Datagram { to, event: Event::Datagram { from, .. }, .. } => {
                to.machine == machine || from.machine == machine
            }
            _ => false,
        });
        for (_, handle) in datagrams {
            kernel.queue.remove_queued(handle);
        }
        kernel.machine(machine).disk.format(now);
    }

    /// Advances to the next event and handles it.
    pub fn step(&mut self) -> WorldStep {
        self.step_until(Instant::FAR)
    }

    /// Handles all events up to and including `until`, unless the watcher yields or stops first.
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
        if let Some(log) = &mut self.causal_log {
            cold_path();
            log.record(time, kernel.queue.cause(handle));
            kernel.queue.set_current_cause(kernel.events);
        }
        let step = self.dispatch(handle);
        if self.causal_log.is_some() {
            cold_path();
            self.kernel.queue.set_current_cause(0);
        }
        if self.kernel.events.is_multiple_of(EVENTS_PER_CHECK) {
            self.kernel.check_livelock();
            self.kernel.enforce_limits(None);
        }
        step
    }

    /// Handles a popped envelope.
    #[inline]
    fn dispatch(&mut self, handle: Handle) -> WorldStep {
        let kernel = &mut self.kernel;
        let envelope = kernel.queue.get(handle).expect("a popped item is parked");
        let (slot, lane, event) = match envelope {
            Envelope::Datagram { .. } | Envelope::Timer { .. } | Envelope::Event { .. } => {
                let Some((slot, lane)) = kernel.route_envelope(handle) else {
                    return WorldStep::Handled;
                };
                (slot, lane, kernel.take_event(handle))
            }
            Envelope::Segment { conn, pipe, body: SegmentBody::Data(message) }
                if let Some((slot, lane, peer)) = kernel.ready_receiver(*conn, *pipe, message) =>
            {
                kernel.mixer.fast_pair(kernel.now.0, envelope.kind());
                (slot, lane, kernel.take_segment(handle, peer))
            }
            _ => return self.on_kernel_event(handle),
        };
        self.run_handler(slot, lane, event)
    }

    /// Handles an envelope that needs processing by the kernel before, or instead of, a delivery.
    #[inline(never)]
    fn on_kernel_event(&mut self, handle: Handle) -> WorldStep {
        let kernel = &mut self.kernel;
        let envelope = kernel.queue.take(handle).expect("a popped item is parked");
        kernel.mixer.fast_pair(kernel.now.0, envelope.kind());
        if self.describes_events {
            self.last_event = Some(alloc::format!("{envelope:?}"));
        }
        let delivery = match envelope {
            Envelope::Segment { conn, pipe, body } => {
                kernel.on_segment(conn, usize::from(pipe), body)
            }
            Envelope::PipeTimeout { conn, pipe } => kernel.on_pipe_timeout(conn, usize::from(pipe)),
            Envelope::CheckWritable { conn, pipe } => {
                kernel.on_writable_check(conn, usize::from(pipe))
            }
            Envelope::Disk { machine, ticket, owner, lane, step } => {
                let Some((slot, lane, event)) =
                    kernel.on_disk_done(machine, ticket, owner, lane, step)
                else {
                    return WorldStep::Handled;
                };
                let (node, incarnation) = (kernel.nodes[slot as usize].id, owner.incarnation);
                let at = Stamp { time: kernel.now, node, incarnation, event: kernel.events };
                let pauses = self.watcher.on_io(at, step);
                return match self.deliver(slot, lane, event) {
                    WorldStep::Handled if pauses => WorldStep::Yielded,
                    other => other,
                };
            }
            Envelope::Wake { owner, lane } => return self.on_wake(owner, lane),
            Envelope::Boot { slot } => return self.on_boot(slot),
            Envelope::Launch { parent, slot, image } => {
                return self.on_launch(parent, slot, image);
            }
            Envelope::Kill { by, slot } => {
                if kernel.is_alive(by) && kernel.nodes[slot as usize].alive {
                    kernel.end_process(slot, Exit::Killed, false);
                }
                None
            }
            Envelope::Exit { owner } => {
                if kernel.is_alive(owner) {
                    kernel.end_process(owner.slot, Exit::Finished, false);
                }
                None
            }
            Envelope::Heal { links } => {
                kernel.on_heal(&links);
                None
            }
            Envelope::LoopCrash { owner, id } => {
                kernel.on_loop_crash(owner, id);
                None
            }
            Envelope::PowerOn { machine } => {
                kernel.on_power_on(machine);
                None
            }
            Envelope::Datagram { .. } | Envelope::Timer { .. } | Envelope::Event { .. } => {
                unreachable!("these are for processes")
            }
        };
        let Some((slot, lane, event)) = delivery else { return WorldStep::Handled };
        self.deliver(slot, lane, event)
    }

    /// Delivers an event to a live process, now or when its lane is free.
    #[inline(always)]
    fn deliver(&mut self, slot: u32, lane: Lane, event: Event<MessageOf<P>>) -> WorldStep {
        let kernel = &mut self.kernel;
        let owner = ProcessId { slot, incarnation: kernel.nodes[slot as usize].incarnation };
        if kernel.is_free(slot, lane) {
            return self.run_handler_outlined(slot, lane, event);
        }
        self.deliver_later(owner, lane, event)
    }

    /// Slow path of `deliver`, for a lane that is busy or does not exist yet.
    #[inline(never)]
    fn deliver_later(
        &mut self,
        owner: ProcessId,
        lane: Lane,
        event: Event<MessageOf<P>>,
    ) -> WorldStep {
        let kernel = &mut self.kernel;
        let handle = kernel.queue.park(Envelope::Event { owner, lane, event });
        if !kernel.admit(owner.slot, lane, handle) {
            return WorldStep::Handled;
        }
        let event = kernel.take_event(handle);
        self.run_handler_outlined(owner.slot, lane, event)
    }

    /// Handles the next event in a lane's backlog if the lane is free, and schedules the next
    /// wake-up.
    fn on_wake(&mut self, owner: ProcessId, lane: Lane) -> WorldStep {
        let kernel = &mut self.kernel;
        if !kernel.is_alive(owner) {
            return WorldStep::Handled;
        }
        let now = kernel.now;
        let state = &mut kernel.nodes[owner.slot as usize].lanes[usize::from(lane.0)];
        state.wake_scheduled = false;
        let mut step = WorldStep::Handled;
        if state.busy_until <= now {
            let mut next = None;
            // Skip the timers that were cancelled while they waited.
            while let Some(handle) = state.backlog.pop_front() {
                if kernel.queue.get(handle).is_some() {
                    if let Some(log) = &mut self.causal_log {
                        log.set_last_cause(kernel.queue.cause(handle));
                    }
                    next = Some(kernel.take_event(handle));
                    break;
                }
            }
            if let Some(event) = next {
                step = self.run_handler_outlined(owner.slot, lane, event);
            }
        }
        if self.kernel.is_alive(owner) {
            self.kernel.schedule_wake(owner.slot, lane);
        }
        step
    }

    fn on_boot(&mut self, slot: u32) -> WorldStep {
        let kernel = &mut self.kernel;
        let now = kernel.now;
        kernel.nodes[slot as usize].pending_boot.take_if(|(at, _)| *at <= now);
        let node = &kernel.nodes[slot as usize];
        let up = kernel.machines[usize::from(node.id.machine.0)].up;
        let Some((image, start)) = node.image.clone().filter(|_| up && !node.alive) else {
            return WorldStep::Handled;
        };
        kernel.start_process(slot, Box::new(start(&image)), None);
        self.deliver(slot, Lane(0), Event::Start)
    }

    fn on_launch(&mut self, parent: ProcessId, slot: u32, image: Box<P>) -> WorldStep {
        let kernel = &mut self.kernel;
        let node = &mut kernel.nodes[slot as usize];
        node.launching = false;
        if node.alive || !kernel.is_alive(parent) {
            return WorldStep::Handled;
        }
        kernel.start_process(slot, image, Some(parent));
        self.deliver(slot, Lane(0), Event::Start)
    }

    /// Out-of-line copy of `run_handler` for the less frequent paths.
    #[inline(never)]
    fn run_handler_outlined(
        &mut self,
        slot: u32,
        lane: Lane,
        event: Event<MessageOf<P>>,
    ) -> WorldStep {
        self.run_handler(slot, lane, event)
    }

    /// Runs a process's handler for one event, and ends the process if it exited or crashed.
    #[inline(always)]
    fn run_handler(&mut self, slot: u32, lane: Lane, event: Event<MessageOf<P>>) -> WorldStep {
        let kernel = &mut self.kernel;
        let now = kernel.now;
        let node = &mut kernel.nodes[slot as usize];
        let me = node.id;
        let owner = ProcessId { slot, incarnation: node.incarnation };
        let mut process = node.process.take().expect("a living process is not in a handler");
        // Add the time, the receiver and the event to the digest of the run.
        let mixer = &mut kernel.mixer;
        let address = (me.word() << 16) | u64::from(lane.0);
        mixer.fast_pair(now.0, (run_digest::kind(&event) << 56) | address);
        run_digest::hash_event(&event, mixer);
        if self.describes_events {
            cold_path();
            self.last_event = Some(alloc::format!("{me} {event:?}"));
        }
        if let Some(log) = &mut self.causal_log {
            cold_path();
            log.record_delivery(me, &event);
            let (incarnation, number) = (owner.incarnation, kernel.events);
            self.watcher
                .on_delivery(Stamp { time: now, node: me, incarnation, event: number }, &event);
        }
        let mut cx = HandlerContext {
            kernel,
            watcher: &mut self.watcher,
            me,
            owner,
            effect_time: now,
            stopped: false,
            yielded: false,
            out_of_memory: false,
            exit_at: None,
            blocking_lane: lane,
        };
        process.on_event(lane, event, &mut cx);
        let (stopped, yielded, exit_at) = (cx.stopped, cx.yielded, cx.exit_at);
        let out_of_memory = cx.out_of_memory;
        self.kernel.nodes[slot as usize].process = Some(process);
        if out_of_memory {
            cold_path();
            self.kernel.end_process(slot, Exit::OutOfMemory, false);
            return if yielded { WorldStep::Yielded } else { WorldStep::Handled };
        }
        if stopped {
            cold_path();
            self.kernel.end_process(slot, Exit::Crashed, false);
            return WorldStep::Stopped(me);
        }
        match exit_at {
            Some(at) if at > now => {
                self.kernel.queue.push(at, Envelope::Exit { owner });
            }
            Some(_) => self.kernel.end_process(slot, Exit::Finished, false),
            None => {}
        }
        if yielded { WorldStep::Yielded } else { WorldStep::Handled }
    }

    /// Kernel events so far, plus the work that handlers have charged.
    pub fn work(&self) -> Work {
        self.kernel.work()
    }

    /// Sets the maximum of [`World::work`]. A step beyond it panics: at once if a handler charges
    /// the work, and otherwise within the next 4,096 events. The world must not be used to
    /// continue the run afterwards. [`World::exceeded`] distinguishes this panic from others.
    ///
    /// # Panics
    /// If the work so far exceeds the limit.
    pub fn limit_work(&mut self, limit: Work) {
        self.kernel.meter.limit = limit;
        self.kernel.enforce_limits(None);
    }

    /// The limit that has ended the run, if one has.
    pub fn exceeded(&self) -> Option<ExceededLimit> {
        self.kernel.meter.exceeded
    }
}

impl<P: Process, W> World<P, W> {
    /// Switches this world to the random streams that [`World::fork`] would use for `n`.
    pub fn reseed(&mut self, n: u64) {
        self.kernel.reseed(n);
    }
    /// Asks processes to ignore their last-resort timeouts from now on. Meant for a clone, to see
    /// whether its work ends without them.
    pub fn suspend_timeouts(&mut self) {
        self.kernel.are_timeouts_suspended = true;
    }

    /// Makes all later CPU, disk and network work `factor` times as fast. Timers and faults keep
    /// their times. Meant for experiments on a clone, because a replay would not include the
    /// change.
    pub fn speed_up(&mut self, factor: u64) {
        self.kernel.speed *= factor;
        self.kernel.net.speed_up(factor);
        for machine in &mut self.kernel.machines {
            machine.disk.speed_up(factor);
            machine.nic.speed_up(factor);
        }
    }
    /// True time.
    pub fn now(&self) -> Instant {
        self.kernel.now
    }
    /// Digest of the run so far.
    pub fn digest(&self) -> Digest {
        Digest(self.kernel.mixer.finish())
    }
    /// Number of kernel events handled so far, including those for a busy lane or a dead process.
    pub fn events(&self) -> u64 {
        self.kernel.events
    }
    /// Number of process starts and ends so far. The set of live processes changes only when this
    /// number does.
    pub fn lifecycle_changes(&self) -> u64 {
        self.kernel.lifecycle_changes
    }
    /// Number of events in the queue.
    pub fn pending_events(&self) -> usize {
        self.kernel.queue.len()
    }
    /// Peak number of pending events, which is the size of the event slab.
    pub fn event_capacity(&self) -> usize {
        self.kernel.queue.cell_count()
    }
    /// Number of connections that at least one process knows of.
    pub fn connections(&self) -> usize {
        self.kernel.conns.count()
    }
    /// The ends of each silently broken connection in which a message waits.
    pub fn hanging_connections(&self) -> impl Iterator<Item = [NodeId; 2]> {
        self.kernel.conns.hanging()
    }
    /// Latest time, past or future, at which a connection resumes after it has
    /// [backed off](crate::net::NetworkSpec::backs_off).
    pub fn last_retransmission(&self) -> Instant {
        self.kernel.net.last_retransmission
    }
    /// Numbers of packets with a flipped bit so far.
    pub fn corrupted(&self) -> CorruptionStats {
        self.kernel.net.corrupted
    }
    /// The seed with which the world was created.
    pub fn seed(&self) -> u64 {
        self.kernel.rng.seed()
    }
    /// Returns the watcher.
    pub fn watcher(&self) -> &W {
        &self.watcher
    }
    /// Returns the watcher. Modifying it does not by itself change the run.
    pub fn watcher_mut(&mut self) -> &mut W {
        &mut self.watcher
    }
    /// Returns the current state of a process, or `None` if it is down.
    pub fn process(&self, node: NodeId) -> Option<&P> {
        self.kernel.node(node)?.process.as_deref()
    }
    /// Mutable version of [`World::process`]. Meant for caches and for experiments on a clone,
    /// because a replay would not include the change.
    pub fn process_mut(&mut self, node: NodeId) -> Option<&mut P> {
        let slot = self.kernel.slot(node)?;
        self.kernel.nodes[slot as usize].process.as_deref_mut()
    }
    /// The live processes, in the order of [`World::nodes`].
    pub fn processes(&self) -> impl Iterator<Item = (NodeId, &P)> {
        self.kernel.nodes.iter().filter_map(|node| Some((node.id, node.process.as_deref()?)))
    }
    /// Whether a process runs at an address.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.kernel.node(node).is_some_and(|node| node.alive)
    }
    /// Returns the process whose handler was interrupted by a panic, if there is one.
    pub fn panicked_process(&self) -> Option<NodeId> {
        let mut nodes = self.kernel.nodes.iter();
        nodes.find(|node| node.alive && node.process.is_none()).map(|node| node.id)
    }
    /// Whether a machine exists and is up.
    pub fn is_machine_up(&self, machine: MachineId) -> bool {
        self.kernel.machines.get(usize::from(machine.0)).is_some_and(|m| m.up)
    }
    /// Whether a fault drops all packets from one machine to another.
    pub fn is_cut(&self, from: MachineId, to: MachineId) -> bool {
        self.kernel.net.find_link(from, to).is_some_and(|link| self.kernel.net.is_cut(link))
    }
    /// Returns the specification of a machine, if it exists.
    pub fn machine(&self, machine: MachineId) -> Option<&MachineSpec> {
        self.kernel.machines.get(usize::from(machine.0)).map(|m| &m.spec)
    }
    /// Whether a device of a machine has pending work. The CPU counts only if all cores are busy,
    /// and the disk and the NIC only if no fault slows them down.
    pub fn is_busy(&self, machine: MachineId, device: Device) -> bool {
        let machine = self.kernel.machines.get(usize::from(machine.0));
        machine.is_some_and(|machine| machine.is_busy(self.kernel.now, device))
    }
    /// Returns the resource usage of a machine so far, if it exists.
    pub fn usage(&self, machine: MachineId) -> Option<Usage> {
        self.kernel.machines.get(usize::from(machine.0)).map(Machine::usage)
    }
    /// Whether a machine's disk still works on an operation that a fault slowed down.
    pub fn is_disk_slowed(&self, machine: MachineId) -> bool {
        let machine = self.kernel.machines.get(usize::from(machine.0));
        machine.is_some_and(|machine| machine.disk.is_slowed(self.kernel.now))
    }
    /// Whether any core of a machine is busy.
    pub fn is_working(&self, machine: MachineId) -> bool {
        let machine = self.kernel.machines.get(usize::from(machine.0));
        machine.is_some_and(|machine| machine.is_working(self.kernel.now))
    }
    /// Whether a machine neither [works](World::is_working) nor has a busy device.
    pub fn is_idle(&self, machine: MachineId) -> bool {
        let machine = self.kernel.machines.get(usize::from(machine.0));
        machine.is_none_or(|machine| machine.is_idle(self.kernel.now))
    }
    /// Whether a lane is working, waits for the disk, or has a backlog.
    pub fn is_lane_busy(&self, node: NodeId, lane: Lane) -> bool {
        let lane = self.kernel.node(node).and_then(|node| node.lanes.get(usize::from(lane.0)));
        lane.is_some_and(|l| l.busy_until > self.kernel.now || !l.backlog.is_empty())
    }
    /// The machines of a failure domain, in order.
    pub fn machines_in(&self, domain: Domain) -> impl Iterator<Item = MachineId> {
        let machines = (0..=u16::MAX).map(MachineId).zip(&self.kernel.machines);
        machines.filter(move |(_, machine)| domain.contains(&machine.spec)).map(|(id, _)| id)
    }
    /// Bytes of memory that a process has reserved; zero if it is down.
    pub fn memory_held(&self, node: NodeId) -> u64 {
        self.kernel.node(node).map_or(0, |node| node.memory.total())
    }
    /// Returns the first site that matches `filter`, among those at which a process holds memory.
    pub fn find_memory_site(
        &self,
        node: NodeId,
        filter: impl Fn(&SiteOf<P>) -> bool,
    ) -> Option<SiteOf<P>> {
        let sites = self.kernel.node(node)?.memory.sites();
        sites.map(|site| <SiteOf<P>>::ALL[usize::from(site)]).find(filter)
    }
    /// The part of [`World::memory_held`] that is reserved at `site`.
    pub fn memory_held_at(&self, node: NodeId, site: SiteOf<P>) -> u64 {
        self.kernel.node(node).map_or(0, |node| node.memory.total_at(site.index() as u16))
    }
    /// Bytes of memory that all processes have reserved.
    pub fn memory_in_use(&self) -> u64 {
        self.kernel.memory
    }
    /// Number of machines, whether up or down.
    pub fn machine_count(&self) -> usize {
        self.kernel.machines.len()
    }
    /// Addresses at which a process runs or ran, in the order of their first appearance.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.kernel.nodes.iter().map(|n| n.id)
    }
    /// Addresses from [`World::nodes`] at which no process runs now.
    pub fn nodes_down(&self) -> impl Iterator<Item = NodeId> {
        self.kernel.nodes.iter().filter(|node| !node.alive).map(|node| node.id)
    }
    /// Returns the time at which a process last ended at this address, if any has.
    pub fn died_at(&self, node: NodeId) -> Option<Instant> {
        self.kernel.node(node)?.died_at
    }
    /// Returns the number of times that a process has started; zero if it never ran.
    pub fn incarnation(&self, node: NodeId) -> u32 {
        self.kernel.node(node).map_or(0, |node| node.incarnation)
    }
    /// Creates a durable file on a machine's disk instantly, as if it had existed before the run.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn put_file(&mut self, machine: MachineId, file: FileName, data: Payload) {
        self.kernel.machines[usize::from(machine.0)].disk.put(file, data);
    }

    fn files(&self, machine: MachineId) -> Option<Cow<'_, Arc<Files>>> {
        Some(self.kernel.machines.get(usize::from(machine.0))?.disk.files_at(self.kernel.now))
    }
    /// Returns the contents that a file would have if all unsynced data were lost now.
    pub fn durable_file(&self, machine: MachineId, file: &str) -> Option<Payload> {
        self.files(machine)?.durable(file)
    }
    /// Returns the contents of a file in its machine's page cache.
    pub fn cached_file(&self, machine: MachineId, file: &str) -> Option<Payload> {
        self.files(machine)?.content(file).map(|c| c.read())
    }
    /// Returns the checksum of [`World::cached_file`], and the file version that it belongs to.
    pub fn file_checksum(&self, machine: MachineId, file: &str) -> Option<(u64, FileVersion)> {
        self.files(machine)?.checksum(file)
    }
    /// Whether no operation or fault has touched a file since it had this version.
    pub fn is_file_unchanged(&self, machine: MachineId, version: FileVersion) -> bool {
        self.files(machine).is_some_and(|files| files.is_unchanged(version))
    }
    /// Whether [`World::cached_file`] would find a file.
    pub fn has_file(&self, machine: MachineId, file: &str) -> bool {
        self.files(machine).is_some_and(|files| files.content(file).is_some())
    }
    /// Returns a counter that grows whenever a file on the machine is written, renamed, removed or
    /// corrupted.
    pub fn disk_edits(&self, machine: MachineId) -> u64 {
        self.files(machine).map_or(0, |files| files.edits())
    }
    /// Enables a planted bug, which then acts on every occasion.
    pub fn enable_bug(&mut self, bug: BugOf<P>) {
        self.kernel.bugs.enable(bug);
    }
    /// Enables a buggify point with a probability of `ppm` millionths per occasion. The draw
    /// depends on the seed, the point's name, the process, and the number of that process's earlier
    /// occasions. This is FoundationDB's `BUGGIFY`, keyed by name instead of source line.
    pub fn enable_buggify_point(&mut self, event: BuggifyPointOf<P>, ppm: u32) {
        self.kernel.buggify.enable(event, ppm);
    }
    /// Makes all components report every occasion of a planted bug, enabled or not,
    /// so that [`World::bug_occasions`] is complete. Does not otherwise change the run.
    pub fn watch_bugs(&mut self) {
        self.kernel.bugs.watched = true;
    }
    /// Number of times that the site of a planted bug was reached, enabled or not. Until the first
    /// time, a run is the same with and without the bug.
    pub fn bug_occasions(&self, bug: BugOf<P>) -> u64 {
        self.kernel.bugs.get(bug).occasions
    }
    /// Returns the planted bugs that were reached, each with its [`World::bug_occasions`]. The
    /// order is deterministic, but has no meaning.
    pub fn reached_bugs(&self) -> impl Iterator<Item = (BugOf<P>, u64)> {
        let counts = self.kernel.bugs.iter().map(|(bug, state)| (bug, state.occasions));
        counts.filter(|(_, occasions)| *occasions > 0)
    }
    /// Number of times that a buggify point fired.
    pub fn buggify_point_fired(&self, event: BuggifyPointOf<P>) -> u64 {
        self.kernel.buggify.fired(event)
    }
    /// Number of times that a probe was reached.
    pub fn probe_hits(&self, probe: ProbeOf<P>) -> u64 {
        self.probe_hits_of(probe, &|_| true)
    }
    /// Number of times that the selected processes have reached a probe.
    pub fn probe_hits_of(&self, probe: ProbeOf<P>, selects: &dyn Fn(NodeId) -> bool) -> u64 {
        let by_process = self.kernel.probes[probe.index()].iter();
        by_process.filter(|(node, _)| selects(**node)).map(|(_, hits)| *hits).sum()
    }
    /// Turns recording of the last handled event's text on or off. Never changes the digest.
    pub fn describe_events(&mut self, on: bool) {
        self.describes_events = on;
        self.last_event = None;
    }
    /// Returns the text of the last handled event, if [`World::describe_events`] is on.
    pub fn last_event(&self) -> Option<&str> {
        self.last_event.as_deref()
    }
    /// Starts recording the cause of each event and the names of messages, at 40 bytes per event.
    /// Never changes the digest.
    pub fn record_causality(&mut self) {
        self.causal_log = Some(Box::new(CausalLog::since(self.kernel.events)));
        self.kernel.queue.record_causes();
    }
    /// Ends [`World::record_causality`], and drops the recorded events.
    pub fn forget_causality(&mut self) {
        self.causal_log = None;
        self.kernel.queue.forget_causes();
    }
    /// Returns the recorded events and their causes, after [`World::record_causality`].
    pub fn causal_log(&self) -> Option<&CausalLog> {
        self.causal_log.as_deref()
    }
}

impl<P: Process + Clone, W: Clone> World<P, W> {
    /// Returns a clone whose random streams are derived again from (seed, fork, purpose, owner).
    /// The history and the pending events are the same.
    pub fn fork(&self, n: u64) -> Self {
        let mut fork = self.clone();
        fork.kernel.reseed(n);
        fork
    }
}

impl<P: Process> Kernel<P> {
    fn reseed(&mut self, n: u64) {
        self.rng = self.rng.forked(n);
        let rng = self.rng;
        self.net.reseed(&rng);
        for (id, machine) in self.machines.iter_mut().enumerate() {
            machine.disk.reseed(rng.draws(Purpose::Disk, id as u64));
        }
        for node in &mut self.nodes {
            let owner = node.id.word() | (u64::from(node.incarnation) << 32);
            node.draws = rng.draws(Purpose::Process, owner);
        }
        self.buggify.reseed::<BuggifyPointOf<P>>(&rng);
    }
}

//! The kernel: all state of a world except its watcher.
//!
//! A *slot* is the index in `Kernel::nodes` of a process's address, an *incarnation* is one start
//! of a process there, and a *lane* is one of its threads. An envelope that has left the queue
//! stays *parked* under its handle until it is taken, for example while it waits for a busy lane.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hint::cold_path;

use super::limits::WorkMeter;
use crate::disk::{OpStatus, ProcessId};
use crate::draw::rng::{Draws, Purpose, RngRoot};
use crate::fault::ArmedId;
use crate::hash::Mixer;
use crate::machine::Machine;
use crate::machine::memory::Memory;
use crate::net::Net;
use crate::net::conn::{Conns, SegmentBody};
use crate::node::{
    BugOf, ConnId, DiskTicket, Event, Exit, IoStep, Lane, MachineId, MessageOf, NodeId, Process,
    TimerId,
};
use crate::sorted::SortedMap;
use crate::time::{Instant, Span};
use crate::world::datagrams::MessageFault;
use crate::world::planted::{BuggifyPoints, PlantedBugs};
use crate::world::queue::{Handle, Queue};

/// An entry of the event queue: an event with its destination, or an internal action of the kernel.
#[derive(Clone, Debug)]
pub(crate) enum Envelope<P: Process> {
    Datagram {
        to: NodeId,
        link: u32,
        /// The sender's incarnation if the departure was delayed past its handler, and otherwise
        /// zero. A delayed datagram is lost if that incarnation dies first.
        delayed_sender: u32,
        departs: Instant,
        /// The [`Event::Datagram`] to deliver.
        event: Event<MessageOf<P>>,
    },
    Timer {
        owner: ProcessId,
        lane: Lane,
        token: u64,
    },
    Event {
        owner: ProcessId,
        lane: Lane,
        event: Event<MessageOf<P>>,
    },
    Segment {
        conn: u64,
        pipe: u8,
        body: SegmentBody<MessageOf<P>>,
    },
    /// The acknowledgement or keep-alive timeout of a pipe expires.
    PipeTimeout {
        conn: u64,
        pipe: u8,
    },
    /// A pipe that refused a write may have buffer space again.
    CheckWritable {
        conn: u64,
        pipe: u8,
    },
    /// A lane with a backlog may have become free.
    Wake {
        owner: ProcessId,
        lane: Lane,
    },
    Disk {
        machine: MachineId,
        ticket: u64,
        owner: ProcessId,
        lane: Lane,
        step: IoStep,
    },
    /// The init system starts a booted process.
    Boot {
        slot: u32,
    },
    Launch {
        parent: ProcessId,
        slot: u32,
        image: Box<P>,
    },
    Kill {
        by: ProcessId,
        slot: u32,
    },
    Exit {
        owner: ProcessId,
    },
    /// A cut ends. Lists each link with its heal epoch at the time of the cut.
    Heal {
        links: Arc<[(u32, u16)]>,
    },
    /// A crash loop crashes an incarnation.
    LoopCrash {
        owner: ProcessId,
        id: ArmedId,
    },
    /// A machine gets its power back.
    PowerOn {
        machine: MachineId,
    },
}

impl<P: Process> Envelope<P> {
    /// Returns the tag of the envelope's kind, for digests.
    pub(crate) fn kind(&self) -> u64 {
        match self {
            Envelope::Datagram { .. } => 32,
            Envelope::Timer { .. } => 33,
            Envelope::Event { .. } => 34,
            Envelope::Segment { .. } => 35,
            Envelope::PipeTimeout { .. } => 36,
            Envelope::CheckWritable { .. } => 37,
            Envelope::Wake { .. } => 38,
            Envelope::Disk { .. } => 39,
            Envelope::Boot { .. } => 40,
            Envelope::Launch { .. } => 41,
            Envelope::Kill { .. } => 42,
            Envelope::Exit { .. } => 43,
            Envelope::Heal { .. } => 44,
            Envelope::LoopCrash { .. } => 50,
            Envelope::PowerOn { .. } => 51,
        }
    }
}

/// Scheduling state of one thread of a process.
#[derive(Clone, Debug, Default)]
pub(crate) struct LaneState {
    pub(crate) busy_until: Instant,
    /// Parked envelopes that wait for the lane, in order.
    pub(crate) backlog: VecDeque<Handle>,
    /// Whether a wake-up is scheduled. Invariant: true whenever the backlog is not empty.
    pub(crate) wake_scheduled: bool,
}

/// A pristine image, and the function that makes each incarnation from it.
type BootImage<P> = (Arc<P>, fn(&P) -> P);

/// State of one address, at which at most one process runs at a time.
#[derive(Clone, Debug)]
pub(crate) struct Node<P> {
    pub(crate) id: NodeId,
    /// Number of starts so far.
    pub(crate) incarnation: u32,
    pub(crate) alive: bool,
    /// End time of the last incarnation that ended.
    pub(crate) died_at: Option<Instant>,
    /// The process; absent while it is down, and while its handler runs.
    pub(crate) process: Option<Box<P>>,
    /// Pristine image for the init system; `None` if a parent launches the process.
    pub(crate) image: Option<BootImage<P>>,
    pub(crate) parent: Option<ProcessId>,
    /// Scheduled start by the init system.
    pub(crate) pending_boot: Option<(Instant, Handle)>,
    /// Whether a launch is scheduled.
    pub(crate) launching: bool,
    pub(crate) lanes: Vec<LaneState>,
    pub(crate) paused_until: Instant,
    pub(crate) draws: Draws,
    pub(crate) draw_count: u64,
    /// Latest departure time of the process's effects.
    pub(crate) last_departure: Instant,
    /// Incarnations that ended with unsent effects, and their end times.
    pub(crate) interrupted: Vec<(u32, Instant)>,
    pub(crate) memory: Memory,
}

impl<P> Node<P> {
    /// Creates the lanes up to index `last`. New lanes inherit the process's pause.
    #[cold]
    pub(crate) fn make_lanes(&mut self, last: usize) {
        let busy_until = self.paused_until;
        self.lanes.resize_with(last + 1, || LaneState { busy_until, ..LaneState::default() });
    }
}

/// An armed fault that crashes a process a fixed time after each start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CrashLoop {
    pub(crate) slot: u32,
    /// Number of remaining crashes. Invariant: positive.
    pub(crate) remaining: u32,
    pub(crate) lifetime: Span,
    /// Delay until the init system restarts a booted process.
    pub(crate) restart_delay: Span,
    pub(crate) id: ArmedId,
}

/// Event queue, machines, processes, network and faults of a world.
#[derive(Clone, Debug)]
pub(crate) struct Kernel<P: Process> {
    pub(crate) now: Instant,
    pub(crate) events: u64,
    /// Number of process starts and ends so far.
    pub(crate) lifecycle_changes: u64,
    pub(crate) queue: Queue<Envelope<P>>,
    pub(crate) machines: Vec<Machine>,
    pub(crate) nodes: Vec<Node<P>>,
    pub(crate) net: Net,
    pub(crate) conns: Conns<MessageOf<P>>,
    pub(crate) rng: RngRoot,
    /// Hash of all events and observations of the run.
    pub(crate) mixer: Mixer,
    pub(crate) last_ticket: u64,
    pub(crate) message_faults: Vec<MessageFault>,
    pub(crate) crash_loops: Vec<CrashLoop>,
    /// Number of hits of each armed fault, by id. Disks count their own hits.
    pub(crate) armed_hits: Vec<u64>,
    pub(crate) bugs: PlantedBugs<BugOf<P>>,
    pub(crate) buggify: BuggifyPoints,
    /// Bytes that all processes have reserved.
    pub(crate) memory: u64,
    /// Hits by probe and process.
    pub(crate) probes: Vec<SortedMap<NodeId, u64>>,
    /// Time and event count at the last check that found that time had advanced.
    pub(crate) last_advance: (Instant, u64),
    pub(crate) meter: WorkMeter,
    /// Factor by which all work is sped up; see `World::speed_up`.
    pub(crate) speed: u64,
    pub(crate) are_timeouts_suspended: bool,
}

const MAX_EVENTS_PER_INSTANT: u64 = 1_000_000;

impl<P: Process> Kernel<P> {
    /// Checks that virtual time advances. Called periodically.
    ///
    /// # Panics
    /// If time has not advanced for a million events, because a process keeps setting zero-length
    /// timers or posting to itself.
    #[cold]
    pub(crate) fn check_livelock(&mut self) {
        let (last_time, events_then) = self.last_advance;
        if last_time != self.now {
            self.last_advance = (self.now, self.events);
            return;
        }
        let (events, now) = (self.events - events_then, self.now);
        if events < MAX_EVENTS_PER_INSTANT {
            return;
        }
        let next = self.queue.pop(now).and_then(|(_, handle)| self.queue.get(handle));
        let owner = match next {
            Some(Envelope::Timer { owner, .. } | Envelope::Event { owner, .. }) => Some(owner),
            _ => None,
        };
        let hint = owner.map_or(String::new(), |owner| {
            format!(
                "; {} is next, with a zero-length timer or a message to itself",
                self.nodes[owner.slot as usize].id
            )
        });
        panic!("livelock at {now}: {events} events without time advancing{hint}");
    }

    /// Returns the slot of the process that runs, or ran, at an address.
    #[inline]
    pub(crate) fn slot(&self, node: NodeId) -> Option<u32> {
        self.machines.get(usize::from(node.machine.0))?.slot_at(node.port)
    }

    pub(crate) fn node(&self, node: NodeId) -> Option<&Node<P>> {
        Some(&self.nodes[self.slot(node)? as usize])
    }

    /// Returns the slot of an address, creating it if necessary. The machine must exist.
    pub(crate) fn make_slot(&mut self, node: NodeId) -> u32 {
        if let Some(slot) = self.slot(node) {
            return slot;
        }
        let slot = self.nodes.len() as u32;
        let machine = &mut self.machines[usize::from(node.machine.0)];
        machine.ports.insert(node.port, slot);
        if let Some(low) = machine.low_ports.get_mut(usize::from(node.port)) {
            *low = Some(slot);
        }
        self.nodes.push(Node {
            id: node,
            incarnation: 0,
            alive: false,
            died_at: None,
            process: None,
            image: None,
            parent: None,
            pending_boot: None,
            launching: false,
            lanes: Vec::new(),
            paused_until: Instant::ZERO,
            draws: self.rng.draws(Purpose::Process, node.word()),
            draw_count: 0,
            last_departure: Instant::ZERO,
            interrupted: Vec::new(),
            memory: Memory::default(),
        });
        slot
    }

    #[inline(always)]
    pub(crate) fn machine(&mut self, id: MachineId) -> &mut Machine {
        &mut self.machines[usize::from(id.0)]
    }

    /// Whether this incarnation is still running.
    #[inline]
    pub(crate) fn is_alive(&self, owner: ProcessId) -> bool {
        let node = self.nodes.get(owner.slot as usize);
        node.is_some_and(|n| n.alive && n.incarnation == owner.incarnation)
    }

    /// Whether a lane exists, is idle, and has no backlog.
    #[inline(always)]
    pub(crate) fn is_free(&self, slot: u32, lane: Lane) -> bool {
        let lane = self.nodes[slot as usize].lanes.get(usize::from(lane.0));
        lane.is_some_and(|lane| lane.busy_until <= self.now && lane.backlog.is_empty())
    }

    /// Returns the slot and lane that can handle a parked datagram, timer or event now. Otherwise
    /// drops the envelope or adds it to a backlog, and returns `None`.
    #[inline(always)]
    pub(crate) fn route_envelope(&mut self, handle: Handle) -> Option<(u32, Lane)> {
        let target = match self.queue.get(handle) {
            Some(Envelope::Timer { owner, lane, .. } | Envelope::Event { owner, lane, .. }) => {
                self.is_alive(*owner).then_some((owner.slot, *lane))
            }
            _ => self.route_datagram(handle),
        };
        let Some((slot, lane)) = target else {
            cold_path();
            let kind = self.queue.take(handle).map_or(0, |e| e.kind());
            self.mixer.fast_pair(self.now.0, kind);
            return None;
        };
        if !self.admit(slot, lane, handle) {
            self.mixer.fast_pair(self.now.0, 1 | u64::from(slot) << 32);
            return None;
        }
        target
    }

    /// Returns true if a lane can handle an event now. Otherwise adds the event to the lane's
    /// backlog.
    #[inline(always)]
    pub(crate) fn admit(&mut self, slot: u32, lane: Lane, handle: Handle) -> bool {
        let node = &mut self.nodes[slot as usize];
        let index = usize::from(lane.0);
        if index >= node.lanes.len() {
            node.make_lanes(index);
        }
        let state = &mut node.lanes[index];
        if state.busy_until <= self.now && state.backlog.is_empty() {
            return true;
        }
        state.backlog.push_back(handle);
        self.schedule_wake(slot, lane);
        false
    }

    /// Schedules a lane's wake-up if it has a backlog and none is scheduled.
    pub(crate) fn schedule_wake(&mut self, slot: u32, lane: Lane) {
        let node = &mut self.nodes[slot as usize];
        let state = &mut node.lanes[usize::from(lane.0)];
        if state.wake_scheduled || state.backlog.is_empty() {
            return;
        }
        state.wake_scheduled = true;
        let at = state.busy_until.max(self.now);
        let owner = ProcessId { slot, incarnation: node.incarnation };
        self.queue.push(at, Envelope::Wake { owner, lane });
    }

    /// Removes a parked envelope and returns the event for its process.
    #[inline(always)]
    pub(crate) fn take_event(&mut self, handle: Handle) -> Event<MessageOf<P>> {
        self.queue.take_with(handle, |envelope| match envelope {
            Envelope::Datagram { event, .. } | Envelope::Event { event, .. } => {
                core::mem::replace(event, Event::Start)
            }
            Envelope::Timer { token, .. } => {
                Event::Timer { timer: TimerId(handle.0), token: *token }
            }
            other => unreachable!("not for a process: kind {}", other.kind()),
        })
    }

    /// Schedules an event for lane 0 of an incarnation, in order with other events at that time.
    pub(crate) fn schedule_event(
        &mut self,
        at: Instant,
        owner: ProcessId,
        event: Event<MessageOf<P>>,
    ) {
        self.queue.push(at, Envelope::Event { owner, lane: Lane(0), event });
    }

    /// Returns the completion event of a disk operation, or reschedules it if the operation was
    /// delayed.
    pub(crate) fn on_disk_done(
        &mut self,
        machine: MachineId,
        ticket: u64,
        owner: ProcessId,
        lane: Lane,
        step: IoStep,
    ) -> Option<(u32, Lane, Event<MessageOf<P>>)> {
        let now = self.now;
        match self.machine(machine).disk.poll(now, ticket) {
            OpStatus::Pending(at) => {
                self.queue.push(at, Envelope::Disk { machine, ticket, owner, lane, step });
                None
            }
            OpStatus::Done(result) if self.is_alive(owner) => {
                Some((owner.slot, lane, Event::Disk { ticket: DiskTicket(ticket), result }))
            }
            OpStatus::Done(_) | OpStatus::Lost => None,
        }
    }

    /// Schedules the start of a booted process by the init system.
    pub(crate) fn boot_at(&mut self, slot: u32, at: Instant) {
        let handle = self.queue.push(at, Envelope::Boot { slot });
        self.nodes[slot as usize].pending_boot = Some((at, handle));
    }

    /// Cancels a start that is scheduled for the current instant. Returns false if there was none.
    pub(crate) fn cancel_boot(&mut self, slot: u32) -> bool {
        let now = self.now;
        let due = self.nodes[slot as usize].pending_boot.take_if(|(at, _)| *at == now);
        due.is_some_and(|(_, handle)| self.queue.cancel(handle).is_some())
    }

    /// Starts a new incarnation of a process.
    pub(crate) fn start_process(&mut self, slot: u32, image: Box<P>, parent: Option<ProcessId>) {
        let rng = self.rng;
        let node = &mut self.nodes[slot as usize];
        assert!(!node.alive, "an address has one process at a time");
        self.lifecycle_changes += 1;
        node.incarnation += 1;
        node.alive = true;
        node.process = Some(image);
        node.parent = parent;
        node.paused_until = Instant::ZERO;
        node.last_departure = self.now;
        let owner = node.id.word() | (u64::from(node.incarnation) << 32);
        node.draws = rng.draws(Purpose::Process, owner);
        node.draw_count = 0;
        assert!(node.lanes.is_empty(), "a new incarnation has no backlog");
        if !self.crash_loops.is_empty() {
            self.schedule_loop_crashes(slot);
        }
    }

    /// Ends the current incarnation of a process. With `silent`, as in a power loss, neither peers
    /// nor the parent are notified.
    pub(crate) fn end_process(&mut self, slot: u32, exit: Exit, silent: bool) {
        let now = self.now;
        let node = &mut self.nodes[slot as usize];
        assert!(node.alive, "only a live process can end");
        self.lifecycle_changes += 1;
        node.alive = false;
        node.died_at = Some(now);
        node.process = None;
        self.memory -= node.memory.total();
        node.memory.release_all();
        if node.last_departure > now {
            node.interrupted.push((node.incarnation, now));
        }
        let owner = ProcessId { slot, incarnation: node.incarnation };
        let (id, parent) = (node.id, node.parent.take());
        for lane in core::mem::take(&mut node.lanes) {
            for handle in lane.backlog {
                self.queue.take(handle);
            }
        }
        self.machine(id.machine).disk.on_process_death(now, owner);
        self.drop_connections(owner, silent);
        if let Some(parent) = parent
            && !silent
            && self.is_alive(parent)
        {
            self.schedule_event(now, parent, Event::Exited { node: id, exit });
        }
    }

    /// Returns the event that `make` builds for a connection, with its destination; `None` if the
    /// owner has died.
    pub(crate) fn conn_event(
        &self,
        conn: u64,
        owner: ProcessId,
        lane: Lane,
        make: impl FnOnce(ConnId) -> Event<MessageOf<P>>,
    ) -> Option<(u32, Lane, Event<MessageOf<P>>)> {
        self.is_alive(owner).then(|| (owner.slot, lane, make(ConnId(conn))))
    }
}

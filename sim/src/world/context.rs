//! The world's implementation of [`Context`] and [`BlockingDisk`].
//!
//! A handler runs at one instant, but the work that it spends delays its later effects, such as
//! sends and timers. The time at which an effect leaves the process is its departure. A lane is a
//! thread of the process.

use alloc::boxed::Box;

use crate::disk::blocking::{DiskAccess, DiskLoan};
use crate::disk::{Disk, ProcessId};
use crate::fault::ArmedId;
use crate::machine::memory::ReserveResult;
use crate::node::{
    BlockingDisk, BugOf, BuggifyPointOf, ConnId, Context, DiskOp, DiskTicket, Event, IoStep, Lane,
    LentDisk, MachineId, MessageOf, Name, NodeId, Observation, ObservationOf, ProbeOf, Process,
    Protocol, SiteOf, TimerId, Work, WriteError,
};
use crate::shared_server::SharedServer;
use crate::time::{Instant, Span};
use crate::watch::{Stamp, Watch, Watcher};
use crate::world::kernel::{Envelope, Kernel};

/// The context of one handler.
///
/// Effects are scheduled immediately, each with its departure time. Once the handler is stopped,
/// calls have no effect.
pub(crate) struct HandlerContext<'w, P: Process, W> {
    pub(crate) kernel: &'w mut Kernel<P>,
    pub(crate) watcher: &'w mut W,
    pub(crate) me: NodeId,
    pub(crate) owner: ProcessId,
    /// Departure time of the next effect. Invariant: not before the current time.
    pub(crate) effect_time: Instant,
    /// Whether the process has been crashed during this handler, by the watcher or for lack of
    /// memory.
    pub(crate) stopped: bool,
    /// Whether the watcher has asked to return to the driver after this handler.
    pub(crate) yielded: bool,
    /// Whether the handler was stopped for exceeding a memory limit.
    pub(crate) out_of_memory: bool,
    /// Time at which the process ends, if it called `exit`.
    pub(crate) exit_at: Option<Instant>,
    /// The lane that blocking disk operations keep busy.
    pub(crate) blocking_lane: Lane,
}

/// Placeholder id that is returned to a stopped handler.
const INVALID_ID: u64 = u64::MAX;
/// Marks an observation in the digest of the run.
const OBSERVATION_TAG: u64 = 0x0b5e_0000_0000_0000;

impl<P: Process, W> HandlerContext<'_, P, W> {
    /// Updates the process's latest departure time if the next effect is delayed.
    #[inline]
    fn record_departure(&mut self) {
        if self.effect_time > self.kernel.now {
            let node = &mut self.kernel.nodes[self.owner.slot as usize];
            node.last_departure = node.last_departure.max(self.effect_time);
        }
    }

    /// Keeps a lane busy until an instant.
    fn occupy(&mut self, lane: Lane, until: Instant) {
        let node = &mut self.kernel.nodes[self.owner.slot as usize];
        let index = usize::from(lane.0);
        if index >= node.lanes.len() {
            node.make_lanes(index);
        }
        let state = &mut node.lanes[index];
        state.busy_until = state.busy_until.max(until);
        self.effect_time = self.effect_time.max(until);
    }

    fn digest(&mut self, observation: &ObservationOf<P>) {
        self.kernel.mixer.word(OBSERVATION_TAG | self.me.word());
        observation.digest(&mut self.kernel.mixer);
    }

    fn stamp(&self) -> Stamp {
        Stamp {
            time: self.kernel.now,
            node: self.me,
            incarnation: self.owner.incarnation,
            event: self.kernel.events,
        }
    }

    fn apply_response(&mut self, response: Watch) {
        match response {
            Watch::Continue => {}
            Watch::Yield => self.yielded = true,
            Watch::Stop => self.stopped = true,
        }
    }
}

impl<P: Process, W: Watcher<P>> Context<P::Protocol> for HandlerContext<'_, P, W> {
    fn me(&self) -> NodeId {
        self.me
    }
    fn incarnation(&self) -> u32 {
        self.owner.incarnation
    }
    fn now(&self) -> Instant {
        let clock = &self.kernel.machines[usize::from(self.me.machine.0)].clock;
        Instant(clock.monotonic(self.kernel.now).0 - clock.booted.0)
    }
    fn elapsed(&self) -> Instant {
        self.kernel.machines[usize::from(self.me.machine.0)].clock.monotonic(self.kernel.now)
    }
    fn wall_clock(&self) -> Instant {
        self.kernel.machines[usize::from(self.me.machine.0)].clock.wall(self.kernel.now)
    }

    fn send(&mut self, to: NodeId, message: MessageOf<P>) {
        if self.stopped {
            return;
        }
        self.record_departure();
        self.yielded |= self.watcher.on_io(self.stamp(), IoStep::Sent);
        self.kernel.send(self.me, self.owner.incarnation, self.effect_time, to, message);
    }

    fn connect(&mut self, to: NodeId) -> ConnId {
        if self.stopped {
            return ConnId(INVALID_ID);
        }
        self.record_departure();
        self.kernel.connect(self.me, self.owner, self.effect_time, to)
    }

    fn write(
        &mut self,
        conn: ConnId,
        message: MessageOf<P>,
    ) -> Result<(), WriteError<MessageOf<P>>> {
        if self.stopped {
            return Ok(());
        }
        self.record_departure();
        self.yielded |= self.watcher.on_io(self.stamp(), IoStep::Sent);
        self.kernel.write(self.me, self.owner.incarnation, self.effect_time, conn, message)
    }

    fn close(&mut self, conn: ConnId) {
        if !self.stopped {
            self.record_departure();
            self.kernel.close(self.me, self.owner.incarnation, self.effect_time, conn);
        }
    }

    fn post(&mut self, lane: Lane, message: MessageOf<P>) {
        if !self.stopped {
            let event = Event::Posted { message };
            let envelope = Envelope::Event { owner: self.owner, lane, event };
            self.kernel.queue.push(self.effect_time, envelope);
        }
    }

    fn set_timer(&mut self, lane: Lane, after: Span, token: u64) -> TimerId {
        if self.stopped {
            return TimerId(INVALID_ID);
        }
        let at = self.kernel.machine(self.me.machine).clock.deadline(self.effect_time, after);
        TimerId(self.kernel.queue.push(at, Envelope::Timer { owner: self.owner, lane, token }).0)
    }

    fn cancel_timer(&mut self, timer: TimerId) -> bool {
        let handle = crate::world::queue::Handle(timer.0);
        match self.kernel.queue.get(handle) {
            Some(Envelope::Timer { owner, .. }) if *owner == self.owner && !self.stopped => {
                self.kernel.queue.cancel(handle).is_some()
            }
            _ => false,
        }
    }

    fn disk(&mut self, lane: Lane, op: DiskOp) -> DiskTicket {
        if self.stopped {
            return DiskTicket(INVALID_ID);
        }
        self.record_departure();
        self.kernel.last_ticket += 1;
        let (now, at, owner) = (self.kernel.now, self.effect_time, self.owner);
        let (machine, ticket) = (self.me.machine, self.kernel.last_ticket);
        let disk = &mut self.kernel.machine(machine).disk;
        let step = IoStep::of(&op);
        let completes = disk.submit(now, at, owner, ticket, op);
        let envelope = Envelope::Disk { machine, ticket, owner, lane, step };
        self.kernel.queue.push(completes, envelope);
        DiskTicket(ticket)
    }

    fn blocking_disk(&mut self, lane: Lane) -> &mut dyn BlockingDisk {
        self.blocking_lane = lane;
        self
    }

    fn lend_disk(&mut self) -> Option<Box<dyn LentDisk>> {
        let disk = (!self.stopped).then(|| self.kernel.machine(self.me.machine).disk.take())?;
        let (owner, now, effect_time) = (self.owner, self.kernel.now, self.effect_time);
        Some(Box::new(DiskLoan { disk, owner, now, effect_time }))
    }

    fn return_disk(&mut self, lane: Lane, disk: Box<dyn LentDisk>) {
        let loan = (disk as Box<dyn core::any::Any>).downcast::<DiskLoan>().expect("a lent disk");
        self.kernel.machine(self.me.machine).disk = loan.disk;
        self.occupy(lane, loan.effect_time);
        self.record_departure();
    }

    fn delay(&self) -> Span {
        self.effect_time.since(self.kernel.now)
    }

    fn random(&mut self) -> u64 {
        let node = &mut self.kernel.nodes[self.owner.slot as usize];
        node.draw_count += 1;
        node.draws.word(node.draw_count, 0)
    }

    fn spend(&mut self, lane: Lane, duration: Span) {
        if self.stopped {
            return;
        }
        let node = &self.kernel.nodes[self.owner.slot as usize];
        // The work starts when the lane is free. The processes of a shared server share their
        // lanes.
        let mut busy = node.lanes.get(usize::from(lane.0)).map_or(Instant::ZERO, |l| l.busy_until);
        if let Some(server) = self.shared_server() {
            busy = busy.max(*server.busy_until.entry(lane.0).or_insert(busy));
        }
        let (from, duration) = (self.effect_time.max(busy), self.work_time(duration));
        let end =
            self.kernel.machine(self.me.machine).schedule_work(from.since(busy), from, duration);
        if let Some(server) = self.shared_server() {
            server.busy_until.insert(lane.0, end);
        }
        self.occupy(lane, end);
    }

    #[inline]
    fn shared_server_at(&mut self, machine: MachineId) -> Option<&mut SharedServer> {
        self.kernel.machine(machine).server.as_mut().filter(|_| !self.stopped)
    }

    fn sleep(&mut self, lane: Lane, duration: Span) {
        if !self.stopped {
            self.occupy(lane, self.effect_time + self.work_time(duration));
        }
    }

    fn disk_hangs(&self) -> bool {
        self.kernel.machines[usize::from(self.me.machine.0)].disk.hangs(self.kernel.now)
    }

    fn reserve(&mut self, site: SiteOf<P>, part: u32, bytes: u64) -> bool {
        if self.stopped {
            return true;
        }
        let now = self.kernel.now;
        let memory = &mut self.kernel.nodes[self.owner.slot as usize].memory;
        let before = memory.total();
        let result = memory.reserve(now, site.index() as u16, part, bytes);
        self.kernel.memory = self.kernel.memory - before + memory.total();
        if let ReserveResult::Refused(ArmedId(id)) | ReserveResult::Fatal(ArmedId(id)) = result {
            self.kernel.armed_hits[id as usize] += 1;
        }
        if let ReserveResult::Fatal(_) = result {
            self.stopped = true;
            self.out_of_memory = true;
        }
        !matches!(result, ReserveResult::Refused(_))
    }

    fn charge(&mut self, part: u32, work: Work) {
        self.kernel.charge(part, work);
    }

    fn charge_kept(&mut self, part: u32, bytes: u64) {
        self.kernel.meter.kept_bytes += bytes;
        self.kernel.enforce_limits(Some(part));
    }

    fn launch(&mut self, port: u16, image: <P::Protocol as Protocol>::Image) -> bool {
        let slot = self.kernel.make_slot(NodeId { machine: self.me.machine, port });
        let node = &mut self.kernel.nodes[slot as usize];
        if self.stopped || node.alive || node.launching {
            return false;
        }
        node.launching = true;
        self.record_departure();
        let (parent, image) = (self.owner, Box::new(image.into()));
        let envelope = Envelope::Launch { parent, slot, image };
        self.kernel.queue.push(self.effect_time, envelope);
        true
    }

    fn kill(&mut self, port: u16) {
        let slot = self.kernel.slot(NodeId { machine: self.me.machine, port });
        if let Some(slot) = slot
            && !self.stopped
        {
            self.record_departure();
            let envelope = Envelope::Kill { by: self.owner, slot };
            self.kernel.queue.push(self.effect_time, envelope);
        }
    }

    fn exit(&mut self) {
        if !self.stopped {
            self.record_departure();
            self.exit_at = Some(self.effect_time);
        }
    }

    fn observe(&mut self, observation: ObservationOf<P>) {
        if !self.stopped {
            if !observation.is_implied() {
                self.digest(&observation);
            }
            let response = self.watcher.on_observation(self.stamp(), &observation);
            self.apply_response(response);
        }
    }

    fn observe_all(&mut self, observations: &[ObservationOf<P>]) {
        if self.stopped || observations.is_empty() {
            return;
        }
        observations
            .iter()
            .filter(|observation| !observation.is_implied())
            .for_each(|observation| self.digest(observation));
        let response = self.watcher.on_observations(self.stamp(), observations);
        self.apply_response(response);
    }

    fn show(&mut self, message: &MessageOf<P>) {
        if !self.stopped {
            self.watcher.on_message(self.stamp(), message);
        }
    }

    fn detail(&mut self, detail: &dyn core::any::Any) {
        if !self.stopped {
            self.watcher.on_detail(self.stamp(), detail);
        }
    }

    fn call_outside(&mut self, call: &mut dyn core::any::Any) {
        if !self.stopped {
            self.watcher.on_call(self.stamp(), call);
        }
    }

    fn are_timeouts_suspended(&self) -> bool {
        self.kernel.are_timeouts_suspended
    }

    fn speed(&self) -> u64 {
        self.kernel.speed
    }

    fn is_audited(&self) -> bool {
        self.watcher.is_audited()
    }
    fn traces_values(&self) -> bool {
        self.watcher.traces_values()
    }
    fn is_traced(&self) -> bool {
        self.watcher.is_tracing()
    }

    fn probe(&mut self, probe: ProbeOf<P>) {
        if !self.stopped {
            *self.kernel.probes[probe.index()].entry(self.me).or_default() += 1;
            self.watcher.on_probe(self.stamp(), probe);
        }
    }

    fn buggify(&mut self, event: BuggifyPointOf<P>) -> bool {
        !self.stopped && self.kernel.buggify.on_occasion(event, self.me)
    }

    fn reach_bug(&mut self, bug: BugOf<P>) -> bool {
        if self.stopped {
            return self.kernel.bugs.get(bug).enabled;
        }
        self.kernel.bugs.on_occasion(bug)
    }

    fn bug_is_on(&self, bug: BugOf<P>) -> bool {
        self.kernel.bugs.get(bug).enabled
    }

    fn bugs_are_watched(&self) -> bool {
        self.kernel.bugs.watched
    }

    fn has_bugs(&self) -> bool {
        self.kernel.bugs.watched || self.kernel.bugs.has_enabled
    }
}

impl<P: Process, W> DiskAccess for HandlerContext<'_, P, W> {
    fn wait_for<T>(
        &mut self,
        operation: impl FnOnce(&mut Disk, Instant, Instant, ProcessId) -> (T, Instant),
    ) -> T {
        let (now, at, owner) = (self.kernel.now, self.effect_time, self.owner);
        let (result, completes) =
            operation(&mut self.kernel.machine(self.me.machine).disk, now, at, owner);
        self.occupy(self.blocking_lane, completes);
        result
    }

    fn begin_change(&mut self) -> bool {
        if !self.stopped {
            self.record_departure();
        }
        !self.stopped
    }
}

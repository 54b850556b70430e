//! Access to the timers and clocks of an idle world, so that a driver can fast-forward through
//! periods in which nothing happens.

use alloc::vec::Vec;

use crate::machine::clock::Clock;
use crate::node::{MachineId, NodeId, Process, TimerId};
use crate::time::{Instant, Span};
use crate::world::World;
use crate::world::kernel::Envelope;
use crate::world::queue::Handle;

/// A timer that has not fired yet.
#[derive(Clone, Copy, Debug)]
pub struct PendingTimer {
    /// The id that the process received when it set the timer.
    pub id: TimerId,
    /// The process that set the timer.
    pub node: NodeId,
    /// The token that the timer will deliver.
    pub token: u64,
    /// True time at which it fires.
    pub at: Instant,
}

/// Converts true times to readings of a machine's clocks. Valid only for the present and the
/// future.
#[derive(Clone, Copy, Debug)]
pub struct MachineClock<'w>(&'w Clock);

impl MachineClock<'_> {
    /// Returns [`Context::now`](crate::node::Context::now) at a true time.
    #[inline]
    pub fn uptime(self, at: Instant) -> Instant {
        Instant::ZERO + self.elapsed(at).since(self.0.booted)
    }
    /// Returns [`Context::elapsed`](crate::node::Context::elapsed) at a true time.
    #[inline]
    pub fn elapsed(self, at: Instant) -> Instant {
        self.0.monotonic(at)
    }
    /// Returns [`Context::wall_clock`](crate::node::Context::wall_clock) at a true time.
    pub fn wall(self, at: Instant) -> Instant {
        self.0.wall(at)
    }

    /// Returns the span that the clock measures between two true times.
    #[inline]
    pub fn measure(self, from: Instant, until: Instant) -> Span {
        self.elapsed(until).since(self.elapsed(from))
    }
    /// Returns the first true time at which the clock has advanced by `span`.
    #[inline]
    pub fn after(self, from: Instant, span: Span) -> Instant {
        self.0.deadline(from, span)
    }
}

impl<P: Process, W> World<P, W> {
    /// Returns the timers of all live processes, or `None` if any other event is pending: a
    /// message, a disk operation, a start or the end of a fault.
    pub fn idle_timers(&self) -> Option<Vec<PendingTimer>> {
        let kernel = &self.kernel;
        if !kernel.queue.all(|envelope| matches!(envelope, Envelope::Timer { .. })) {
            return None;
        }
        let timer = |(at, handle): (Instant, Handle)| match *kernel.queue.get(handle)? {
            Envelope::Timer { owner, token, .. } if kernel.is_alive(owner) => {
                let node = kernel.nodes[owner.slot as usize].id;
                Some(PendingTimer { id: TimerId(handle.0), node, token, at })
            }
            _ => None,
        };
        let mut timers = Vec::with_capacity(kernel.queue.len());
        timers.extend(kernel.queue.in_order().into_iter().filter_map(timer));
        Some(timers)
    }

    /// Makes timers fire at later true times.
    ///
    /// # Panics
    /// If a timer is no longer pending.
    pub fn postpone_timers(&mut self, timers: &[(TimerId, Instant)]) {
        self.kernel.queue.reschedule_all(timers.iter().map(|(id, until)| (Handle(id.0), *until)));
    }

    /// Returns each live process with the clock of its machine.
    pub fn processes_mut(&mut self) -> impl Iterator<Item = (NodeId, &mut P, MachineClock<'_>)> {
        let machines = &self.kernel.machines;
        self.kernel.nodes.iter_mut().filter_map(move |node| {
            let clock = MachineClock(&machines[usize::from(node.id.machine.0)].clock);
            Some((node.id, node.process.as_deref_mut()?, clock))
        })
    }

    /// Returns the clocks of a machine.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn clock(&self, machine: MachineId) -> MachineClock<'_> {
        MachineClock(&self.kernel.machines[usize::from(machine.0)].clock)
    }
}

//! Simulated machines: their specifications, cores, clocks and devices.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::disk::Disk;
use crate::machine::slowdown::{Slowdown, slowest};
use crate::net::nic::Nic;
use crate::shared_server::SharedServer;
use crate::sorted::SortedMap;
use crate::time::{Instant, Span};
use crate::world::queue::Handle;

pub(crate) mod clock;
pub(crate) mod memory;
pub(crate) mod slowdown;
pub(crate) mod spec;

use clock::Clock;
pub use spec::{DiskSpec, Domain, MachineSpec};

/// Maximum wait for a core for short work of a thread that has been idle. The model runs work on a
/// core to completion, whereas real schedulers use time slices. To approximate them, work of at
/// most this duration starts within this time if its thread has been idle for longer.
const TIME_SLICE: Span = Span::millis(100);

/// Resource usage of a machine since the start of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// CPU time over all cores, excluding the effect of slowdowns.
    pub cpu: Span,
    /// Logical bytes read from and written to the disk.
    pub disk: u64,
    /// Bytes sent to other machines.
    pub network: u64,
}

/// A resource of a machine for which work queues.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Device {
    /// All cores together.
    Cpu,
    /// The disk.
    Disk,
    /// The NIC, in its busier direction.
    Network,
}

impl Device {
    /// All devices, in declaration order.
    pub const ALL: [Device; 3] = [Device::Cpu, Device::Disk, Device::Network];
}

/// Runtime state of a machine.
#[derive(Clone, Debug)]
pub(crate) struct Machine {
    pub(crate) spec: MachineSpec,
    pub(crate) up: bool,
    /// Scheduled power-on event.
    pub(crate) pending_start: Option<Handle>,
    /// Time at which each core becomes free.
    cores: Vec<Instant>,
    /// The latest of `cores`.
    working_until: Instant,
    slowdowns: Vec<Slowdown>,
    cpu_time: Span,
    pub(crate) bytes_sent: u64,
    pub(crate) clock: Clock,
    pub(crate) nic: Nic,
    pub(crate) disk: Disk,
    pub(crate) server: Option<SharedServer>,
    /// Index of the process at each port.
    pub(crate) ports: SortedMap<u16, u32>,
    /// Index of the process at each low port, which saves most messages a search in `ports`.
    pub(crate) low_ports: [Option<u32>; 4],
}

impl Machine {
    pub(crate) fn new(spec: MachineSpec, disk: Disk) -> Self {
        assert!(spec.cores > 0, "a machine needs at least one core");
        Machine {
            up: true,
            pending_start: None,
            cores: vec![Instant::ZERO; usize::from(spec.cores)],
            working_until: Instant::ZERO,
            slowdowns: Vec::new(),
            cpu_time: Span::ZERO,
            bytes_sent: 0,
            clock: Clock::new(spec.clock_ppm, spec.wall_offset),
            nic: Nic::new(spec.nic),
            disk,
            server: None,
            ports: SortedMap::new(),
            low_ports: [None; 4],
            spec,
        }
    }

    /// Returns the slot of the process at `port`: its index among the processes of the world.
    #[inline]
    pub(crate) fn slot_at(&self, port: u16) -> Option<u32> {
        if let Some(slot) = self.low_ports.get(usize::from(port)) {
            return *slot;
        }
        self.ports.get(&port).copied()
    }

    /// Schedules work as early as possible after `from`, and returns its end time. `idle` is the
    /// time for which the thread has been idle.
    ///
    /// Of the cores that are free by `from`, the one that was used last gets the work. A thread
    /// that schedules several steps ahead thus stays on one core, and leaves the others free.
    pub(crate) fn schedule_work(&mut self, idle: Span, from: Instant, duration: Span) -> Instant {
        if duration.is_zero() {
            return from;
        }
        let core = self.cores.iter_mut().min_by_key(|free| (from.max(**free), Reverse(**free)));
        let core = core.expect("a machine has a core");
        let free = from.max(*core);
        let is_short = duration <= TIME_SLICE && idle > TIME_SLICE;
        let start = if is_short { free.min(from + TIME_SLICE) } else { free };
        let percent = slowest(&self.slowdowns, start);
        let scaled = if percent == 100 { duration } else { duration.scale(percent, 100) };
        // Short work may start before the core is free, but still adds its full duration to the
        // core's queue.
        *core = free + scaled;
        self.working_until = self.working_until.max(*core);
        self.cpu_time += duration;
        start + scaled
    }

    pub(crate) fn usage(&self) -> Usage {
        Usage { cpu: self.cpu_time, disk: self.disk.bytes_transferred(), network: self.bytes_sent }
    }

    /// Whether a device has pending work. The CPU counts only if all cores are busy, and the disk
    /// and the NIC only if no fault slows them down.
    #[inline]
    pub(crate) fn is_busy(&self, now: Instant, device: Device) -> bool {
        match device {
            Device::Cpu => self.cores.iter().all(|free| *free > now),
            Device::Disk => self.disk.is_busy(now),
            Device::Network => self.nic.is_busy(now),
        }
    }

    /// Whether any core is busy.
    #[inline]
    pub(crate) fn is_working(&self, now: Instant) -> bool {
        self.working_until > now
    }

    /// Whether no core works and no device is busy.
    #[inline]
    pub(crate) fn is_idle(&self, now: Instant) -> bool {
        let is_transferring = self.nic.limited && self.nic.is_busy(now);
        !self.is_working(now) && !self.disk.is_busy(now) && !is_transferring
    }

    /// Adds a CPU slowdown. If several overlap, the slowest applies.
    pub(crate) fn slow_cpu(&mut self, now: Instant, slowdown: Slowdown) {
        self.slowdowns.retain(|s| s.until > now);
        self.slowdowns.push(slowdown);
    }

    /// Marks the machine as down, and drops the work of its cores and NIC.
    pub(crate) fn power_off(&mut self, now: Instant) {
        self.up = false;
        self.cores.fill(now);
        self.working_until = now;
        self.nic.clear();
        if let Some(server) = &mut self.server {
            server.busy_until.clear();
        }
    }
}

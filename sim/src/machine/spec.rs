//! Specifications of machines and their disks, and failure domains.

use core::fmt;

use crate::fault::PowerLoss;
use crate::time::Span;

/// Hardware and location of a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MachineSpec {
    /// Number of cores that [`spend`](crate::node::Context::spend) occupies; at least one.
    pub cores: u16,
    /// The failure domain above racks.
    pub zone: u16,
    /// The failure domain above machines. Rack numbers are unique across zones.
    pub rack: u16,
    /// The machine's disk.
    pub disk: DiskSpec,
    /// Bandwidth of the NIC in each direction, in bytes per second; `None` is unlimited.
    pub nic: Option<u64>,
    /// Upper limit of both timeouts of each connection to or from this machine, like the request
    /// timeout that the clients of a server have on top of TCP's.
    pub request_timeout: Option<Span>,
    /// Rate of the clocks relative to true time, in parts per million; above -1,000,000.
    pub clock_ppm: i32,
    /// Reading of the wall clock at time zero.
    pub wall_offset: Span,
}

impl Default for MachineSpec {
    /// Four cores, the default disk, an unlimited NIC, and exact clocks.
    fn default() -> Self {
        MachineSpec {
            cores: 4,
            zone: 0,
            rack: 0,
            disk: DiskSpec::default(),
            nic: None,
            request_timeout: None,
            clock_ppm: 0,
            wall_offset: Span::ZERO,
        }
    }
}

/// Performance, capacity and crash behaviour of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpec {
    /// Latency of every operation except syncs.
    pub latency: Span,
    /// Latency of a file or directory sync.
    pub sync_latency: Span,
    /// Throughput of reads and writes, by logical size.
    pub bytes_per_second: u64,
    /// Capacity in bytes, by logical size.
    pub capacity: u64,
    /// Effect of a power loss on unsynced data.
    pub power_loss: PowerLoss,
}

impl Default for DiskSpec {
    /// A typical SSD: 20 us per operation, 500 us per sync, 500 MB/s, 10 TB.
    fn default() -> Self {
        DiskSpec {
            latency: Span::micros(20),
            sync_latency: Span::micros(500),
            bytes_per_second: 500_000_000,
            capacity: 10_000_000_000_000,
            power_loss: PowerLoss::Scattered,
        }
    }
}

/// A failure domain: machines that share a power supply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Domain {
    /// The machines with this [`MachineSpec::rack`].
    Rack(u16),
    /// The machines with this [`MachineSpec::zone`].
    Zone(u16),
}

impl Domain {
    /// Whether a machine belongs to this domain.
    pub fn contains(self, machine: &MachineSpec) -> bool {
        match self {
            Domain::Rack(rack) => machine.rack == rack,
            Domain::Zone(zone) => machine.zone == zone,
        }
    }
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Domain::Rack(rack) => write!(f, "rack {rack}"),
            Domain::Zone(zone) => write!(f, "zone {zone}"),
        }
    }
}

//! Enumerated values of action keys, and the formatting of values in descriptions.

use stormglass_cluster::probes::Site;
pub use stormglass_runner::fault::Ways;
use stormglass_sim::fault::{Break, PowerLoss, Tampering, Thaw};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Drift, Names, Share, SignedSpan, Size, Text};

use crate::scenario::{Role, Target};

/// Duration of a fault that never heals. It is the longest that a scenario can state.
pub const FOREVER: Span = Span::hours(3_650 * 24);
pub(super) const FOREVER_NAME: &str = "forever";

/// A value that can appear in the description of a fault.
pub trait DescribeValue: Text {
    /// Returns one or two words, or nothing for a default that needs no mention.
    fn describe(&self) -> String {
        self.print()
    }
    /// Returns the words for the description of a single fault. Unlike those of `describe`, they
    /// are not part of the fault's kind, by which campaigns count.
    fn explain(&self) -> String {
        self.describe()
    }
}

impl DescribeValue for Ways {
    fn describe(&self) -> String {
        match self {
            Ways::Both => String::new(),
            Ways::Out | Ways::In => format!("{self}bound"),
        }
    }
}

/// Shape of a network partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a shape", plural = "shapes")]
pub enum Shape {
    /// One member is separated from all others.
    Isolate,
    /// The largest minority and the rest.
    Minority,
    /// Two halves.
    Halves,
    /// Two halves; the second receives nothing from the first.
    OneWay,
    /// Two halves that are both connected to one member.
    Bridge,
    /// Each member is connected to a different majority.
    MajoritiesRing,
}
impl DescribeValue for Shape {
    fn explain(&self) -> String {
        match self {
            Shape::Isolate => "of one machine".into(),
            Shape::Minority => "of a minority".into(),
            Shape::Halves => "into halves".into(),
            _ => format!("({self})"),
        }
    }
}

/// The group that a partition divides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a group", plural = "groups")]
pub enum Among {
    /// All machines.
    All,
    /// The coordinators.
    Coordinators,
    /// The machines of workers.
    Workers,
    /// The stores.
    Stores,
}

impl Among {
    /// Returns a target for any member of the group.
    pub(crate) fn anyone(self) -> Target {
        Target::Any(self.role().unwrap_or(Role::Coordinator))
    }
    /// Returns the role of the group's members, or `None` for all machines.
    pub const fn role(self) -> Option<Role> {
        match self {
            Among::All => None,
            Among::Coordinators => Some(Role::Coordinator),
            Among::Workers => Some(Role::Supervisor),
            Among::Stores => Some(Role::Store),
        }
    }
}
impl DescribeValue for Among {
    fn describe(&self) -> String {
        if *self == Among::All { String::new() } else { format!("among {self}") }
    }
}

impl DescribeValue for Break {}
impl DescribeValue for Tampering {}

/// The way in which a machine is stopped.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a way to stop", plural = "ways to stop")]
pub enum Shutdown {
    /// The machine loses power.
    Kill,
    /// The machine's workers close their tasks and leave the cluster, and its disk keeps all
    /// writes.
    Orderly,
}

impl DescribeValue for Shutdown {
    fn describe(&self) -> String {
        if *self == Shutdown::Orderly { "(orderly)" } else { "" }.to_string()
    }
}

/// Machines that share a power supply.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a failure domain", plural = "failure domains")]
pub enum PowerDomain {
    /// The machines of a rack.
    Rack,
    /// The machines of all racks of a zone.
    Zone,
}

impl DescribeValue for PowerDomain {
    fn describe(&self) -> String {
        format!("of its {self}")
    }
}

impl DescribeValue for PowerLoss {
    fn describe(&self) -> String {
        format!("leaves {self}")
    }
    fn explain(&self) -> String {
        let result = match self {
            PowerLoss::Scattered => "partly lost",
            PowerLoss::Torn => "torn",
            PowerLoss::Garbage => "garbled",
            PowerLoss::Nothing => "lost",
            PowerLoss::Everything => "kept",
        };
        format!("(unsynced writes {result})")
    }
}

impl DescribeValue for Thaw {
    fn describe(&self) -> String {
        if *self == Thaw::Jumps { String::new() } else { format!("and {self}") }
    }
}

/// Returns the role of the processes that allocate memory at this site.
pub const fn allocating_role(site: Site) -> Role {
    match site {
        Site::StoreBuffers => Role::Store,
        _ => Role::Worker,
    }
}
impl DescribeValue for Site {
    fn describe(&self) -> String {
        format!("at {self}")
    }
}

impl DescribeValue for Span {
    /// Rounds to milliseconds, unless the span is shorter than 1 ms.
    fn describe(&self) -> String {
        if *self == FOREVER {
            return FOREVER_NAME.to_string();
        }
        let rounded = Span::millis((self.as_nanos() + 500_000) / 1_000_000);
        if *self < Span::millis(1) { *self } else { rounded }.to_string()
    }
}
impl DescribeValue for u32 {}
impl DescribeValue for Share {
    /// Rounds to tenths of a percent, unless the result would be zero.
    fn describe(&self) -> String {
        let rounded = (self.0 + 500) / 1_000 * 1_000;
        Share(if rounded == 0 { self.0 } else { rounded }).print()
    }
}
impl DescribeValue for Bandwidth {}
impl DescribeValue for Size {}
impl DescribeValue for Drift {
    /// Rounds to tenths of a percent.
    fn describe(&self) -> String {
        let tenths = (self.0.unsigned_abs() + 500) / 1_000;
        let direction = if self.0 < 0 { "slower" } else { "faster" };
        format!("{}.{}% {direction}", tenths / 10, tenths % 10)
    }
}
impl DescribeValue for SignedSpan {
    fn describe(&self) -> String {
        let direction = if self.0 < 0 { "back" } else { "ahead" };
        format!("{direction} by {}", Span::nanos(self.0.unsigned_abs()).describe())
    }
}

//! Chaos: random generators of faults.
//!
//! A `[[fault]]` states one fault; a `[[chaos]]` generates random ones, which become ordinary
//! faults in the plan of a seed. The generators stay within the fault budget.

use std::collections::BTreeMap;

use stormglass_sim::serde_as_tree;
use stormglass_sim::settings::POSITIVE;
use stormglass_sim::settings::{
    SettingsError, SettingsValue, TreeForm, TreeNode, read_beside, settings,
};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Share};

use crate::scenario::document::{exactly_one, with_variants};
use crate::scenario::{ActionKind, Role};

/// A `[[chaos]]` entry of a scenario.
#[derive(Clone, Debug, PartialEq)]
pub struct ChaosSpec {
    /// The generator and its parameters.
    pub generator: Generator,
    /// Share of seeds that use the generator.
    pub chance: Share,
}

/// A generator of random faults.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub enum Generator {
    /// Each kind of fault is an independent Poisson process, and hits any process to which it
    /// applies. The value is the mean time between two faults by kind, such as
    /// { crash = "20s", isolate = "1min" }.
    Steady(BTreeMap<ActionKind, Span>),
    /// Machines of a role lose power one after the other, some of them while others are still
    /// down (FoundationDB's machine attrition).
    Attrition {
        /// Role of the machines that fail.
        who: Role,
        /// Number of machines that fail: a number or a range.
        kill: Between<u32>,
        /// Minimum number of machines that stay up at any time.
        #[setting(default = 1)]
        leave: u32,
        /// Downtime of each machine.
        #[setting(default = Between { min: Span::millis(500), max: Span::secs(3) })]
        #[setting(range = POSITIVE)]
        down: Between<Span>,
        /// Mean time from one failure to the next.
        #[setting(default = Span::secs(2), range = ChaosSpec::MIN_MEAN_GAP..)]
        live: Span,
        /// Share by which the mean time between failures grows with each failure.
        #[setting(default = Share::percent(50))]
        backoff: Share,
    },
    /// Several faults at nearly the same time on one process and its machine.
    Burst {
        /// Mean time between two bursts.
        #[setting(range = ChaosSpec::MIN_MEAN_GAP..)]
        mean: Span,
        /// Number of faults in a burst: a number or a range.
        #[setting(default = Between { min: 2, max: 4 }, range = 1..=ChaosSpec::MAX_FAULTS)]
        faults: Between<u32>,
        /// Duration of a burst.
        #[setting(default = Span::millis(500), range = POSITIVE)]
        within: Span,
    },
    /// A fault makes another one likely on a process of the same role, such as the one that
    /// takes over.
    Cascade {
        /// Mean time between the starts of two cascades.
        #[setting(range = ChaosSpec::MIN_MEAN_GAP..)]
        mean: Span,
        /// Probability that a fault is followed by another.
        #[setting(default = Share::percent(60))]
        spread: Share,
        /// Maximum time from a fault to the one that follows it.
        #[setting(default = Span::secs(2), range = POSITIVE)]
        within: Span,
    },
    /// Machines are cut off one by one in the first half of a window and healed one by one in
    /// its second half (FoundationDB's swizzled clogging).
    Swizzle {
        /// Share of all machines that are cut off.
        #[setting(default = Share::percent(50))]
        share: Share,
        /// Length of the window: a duration or a range.
        #[setting(range = POSITIVE)]
        window: Between<Span>,
    },
    /// Every process of a role restarts, one after the other, in random order.
    Rolling {
        /// Role of the processes that restart.
        who: Role,
        /// Downtime of each process. A worker is restarted by its supervisor instead.
        #[setting(default = Between { min: Span::millis(200), max: Span::secs(1) })]
        #[setting(range = POSITIVE)]
        down: Between<Span>,
        /// Time from one restart to the next.
        #[setting(default = Between { min: Span::secs(1), max: Span::secs(3) })]
        #[setting(range = ChaosSpec::MIN_MEAN_GAP..)]
        every: Between<Span>,
    },
    /// Faults between a decision and its effect: a process becomes unavailable at some point of a
    /// checkpoint, a recovery, an election or an operation, and often a second process fails soon
    /// afterwards. For a recovery or an election, the crash that causes it is injected too.
    Handover {
        /// Number of occurrences: a number or a range.
        #[setting(default = Between { min: 1, max: 3 }, range = 1..=ChaosSpec::MAX_FAULTS)]
        times: Between<u32>,
    },
    /// Each seed uses a different selection of fault kinds, strengths and frequencies (Groce's
    /// swarm testing).
    Swarm {
        /// Share of all fault kinds that a seed has: a share or a range.
        #[setting(default = Between { min: Share::percent(10), max: Share::percent(60) })]
        kinds: Between<Share>,
        /// Number of faults of each kind: a number or a range.
        #[setting(default = Between { min: 1, max: 4 }, range = 1..=ChaosSpec::MAX_FAULTS)]
        each: Between<u32>,
        /// Share of the kinds whose second and later faults wait for an event instead of a
        /// time.
        #[setting(default = Share::percent(25))]
        triggered: Share,
    },
    /// Every action on every role at every event. Each seed tries one combination, and consecutive
    /// seeds enumerate all of them.
    Aimed {},
    /// The seeds 0 to 5 each have a crash at a step of a commit.
    CommitSteps {},
    /// Faults at the protocol steps of the systems that the job uses, such as between a write and
    /// its sync in the sink system. Most are followed by a second fault: during recovery from the
    /// first, on another replica, or on a client of the system.
    Systems {
        /// Whether workers are exempt from faults. A restart would hide a client that is stuck.
        #[setting(default)]
        spare_workers: bool,
    },
    /// Faults that never heal. They hit the workers, coordinators, stores and brokers outside a
    /// healthy core that is enough to run the job (TigerBeetle's liveness mode).
    Permanent {
        /// Number of faults: a number or a range.
        #[setting(default = Between { min: 1, max: 3 }, range = 1..=ChaosSpec::MAX_FAULTS)]
        faults: Between<u32>,
        /// Whether faults are limited to fail-stop failures, which missing heartbeats always
        /// reveal.
        #[setting(default)]
        fail_stop: bool,
    },
}

/// A generator of random faults: one key besides `chance`.
#[settings]
struct Written {
    /// Share of seeds that use the generator.
    #[setting(default = ChaosSpec::CERTAIN)]
    chance: Share,
}

impl TreeForm for ChaosSpec {
    fn read_tree(from: &TreeNode) -> Result<Self, SettingsError> {
        let (Written { chance }, found) = read_beside(from, Generator::NAMES)?;
        let help = format!("generators are {}", Generator::NAMES.join(", "));
        let ambiguous = ["generators", "write one `[[chaos]]` for each generator"];
        let entry =
            exactly_one(&found, from, ["this `[[chaos]]` has no generator", &help], ambiguous)?;
        Ok(ChaosSpec { generator: Generator::read_variant(entry)?, chance })
    }
    fn write_tree(&self) -> TreeNode {
        Written { chance: self.chance }.write().concat(self.generator.write())
    }
}
serde_as_tree!(ChaosSpec, schema = with_variants::<Written, Generator>);

impl ChaosSpec {
    /// Chance of a generator that every seed uses.
    pub const CERTAIN: Share = Share::percent(100);
    /// Minimum mean time between two faults.
    pub const MIN_MEAN_GAP: Span = Span::millis(50);
    /// Maximum number of faults per kind or per burst.
    pub const MAX_FAULTS: u32 = 100;

    /// Creates an entry that every seed uses.
    pub const fn always(generator: Generator) -> ChaosSpec {
        ChaosSpec { generator, chance: ChaosSpec::CERTAIN }
    }
}

//! Faults as written in a scenario: action, target, trigger and repetitions.

use stormglass_sim::serde_as_tree;
use stormglass_sim::settings::{
    SettingsError, SettingsValue, TreeEntry, TreeForm, TreeNode, read_beside, settings,
};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Share};

use super::document::{exactly_one, with_variants};
use super::{ActionKey, ActionKind, ActionSpec, EventTriggerSpec, Target, Time};
use crate::json;

pub(super) mod action;
pub(super) mod chaos;
pub(super) mod event;
pub(super) mod line;
pub(super) mod phase;
pub(super) mod target;
pub(super) mod time;
pub(super) mod trigger;

/// A fault as written in a scenario, with ranges from which each seed draws values.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultSpec {
    /// Time or event at which the fault is injected.
    pub when: TriggerSpec,
    /// Effect of the fault.
    pub action: ActionSpec,
    /// Target process; for a link, the sending end.
    pub target: Target,
    /// Number of repetitions, each with new random values. `u32::MAX` means until the fault phase
    /// ends.
    pub times: Between<u32>,
    /// Interval between repetitions. If absent, the time of each is drawn independently.
    pub every: Option<Between<Span>>,
    /// Mean interval between repetitions that form a Poisson process.
    pub poisson: Option<Span>,
    /// Share of seeds that include the fault.
    pub chance: Share,
}

impl FaultSpec {
    /// Chance of a fault that every seed includes.
    pub const CERTAIN: Share = Share::percent(100);

    /// Maximum number of repetitions without `every` or `poisson`.
    pub const MAX_TIMES: u32 = 1_000;
    /// Minimum interval between repetitions.
    pub const MIN_GAP: Span = Span::millis(10);

    /// Creates a fault that is injected once in every seed.
    pub fn once(when: impl Into<TriggerSpec>, action: ActionSpec, target: Target) -> FaultSpec {
        let (when, times) = (when.into(), Between::just(1));
        let (every, poisson, chance) = (None, None, FaultSpec::CERTAIN);
        FaultSpec { when, action, target, times, every, poisson, chance }
    }

    /// Returns a copy in which `key` of the action is set to `name`, one of its
    /// [`ActionKey::names`].
    ///
    /// # Panics
    /// If the action has no such key or value.
    #[must_use]
    pub fn with_named_value(&self, key: &ActionKey, name: &str) -> FaultSpec {
        let mut tree = self.action.write_with_target(&self.target);
        tree.child(self.action.name()).set(key.name, name);
        let read = ActionSpec::read_with_target(&tree.entries()[0]);
        let (action, _) = read.expect("the key declares the name");
        FaultSpec { action, ..self.clone() }
    }

    /// Returns the target and, for a link, the receiving end, each with its key.
    pub fn endpoints(&self) -> impl Iterator<Item = (&'static str, &Target)> {
        let first = self.action.kind().entry().keys[0].name;
        std::iter::once((first, &self.target)).chain(self.action.to().map(|to| ("to", to)))
    }

    /// Returns the key of the fault's random stream. Its format must never change. The key omits
    /// `times`, so the first repetition does not depend on the number of repetitions.
    pub fn rng_key(&self) -> String {
        json::to_line(&TreeNode::table(Vec::from([
            TreeEntry::new("when", self.when.rng_key()),
            TreeEntry::new("action", self.action.write_without_target()),
            TreeEntry::new("target", self.target.write()),
        ])))
    }
}

/// Time or event at which a fault is injected.
#[derive(Clone, Debug, PartialEq)]
pub enum TriggerSpec {
    /// At a time that the seed draws.
    At(Time),
    /// At the n-th occurrence of an event or phase.
    On(EventTriggerSpec),
}

impl From<Time> for TriggerSpec {
    fn from(time: Time) -> TriggerSpec {
        TriggerSpec::At(time)
    }
}
impl From<EventTriggerSpec> for TriggerSpec {
    fn from(on: EventTriggerSpec) -> TriggerSpec {
        TriggerSpec::On(on)
    }
}

impl TriggerSpec {
    /// Returns the form used in the keys of random streams.
    pub(super) fn rng_key(&self) -> TreeNode {
        match self {
            TriggerSpec::At(time) => time.rng_key(),
            TriggerSpec::On(on) => TreeNode::table(Vec::from([TreeEntry::new("on", on.write())])),
        }
    }
}

/// A fault: `at` or `on` sets the trigger, and one of the other keys sets the action.
#[settings]
#[derive(Clone, PartialEq, Debug)]
struct Written {
    /// Time of the fault: "30s", "20%..40%" of the input's duration, or "fault-phase" for any time
    /// in the fault phase.
    #[setting(default)]
    at: Option<Time>,
    /// Event that triggers the fault as soon as it is observed.
    #[setting(default)]
    on: Option<EventTriggerSpec>,
    /// Number of injections, each with new random values: a number or a range such as "3..5". If
    /// absent, one; with `every` or `poisson`, the fault repeats until the fault phase ends.
    #[setting(default)]
    times: Option<Between<u32>>,
    /// Time between two injections, such as "2s..4s". If absent, each time is chosen independently.
    #[setting(default)]
    every: Option<Between<Span>>,
    /// Mean time between two injections, as a Poisson process. Needs `at = "fault-phase"`.
    #[setting(default)]
    poisson: Option<Span>,
    /// Share of seeds that include the fault. With a chance, even "100%", a single run passes
    /// although the fault misses.
    #[setting(default = FaultSpec::CERTAIN)]
    chance: Share,
}

/// Returns the value of an absent `times`: a periodic fault repeats until the fault phase ends.
fn default_times(is_periodic: bool) -> Between<u32> {
    Between::just(if is_periodic { u32::MAX } else { 1 })
}

impl TreeForm for FaultSpec {
    fn read_tree(from: &TreeNode) -> Result<Self, SettingsError> {
        let (written, action_entries) = read_beside::<Written>(from, ActionKind::NAMES)?;
        let when = match (written.at, written.on) {
            (Some(at), None) => TriggerSpec::At(at),
            (None, Some(on)) => TriggerSpec::On(on),
            (None, None) => {
                let help = "add `at = \"20%..40%\"` or `on = { event = .., nth = .. }`";
                return Err(from.error("the fault has neither `at` nor `on`", help));
            }
            (Some(_), Some(_)) => {
                let at = from.get("on").map_or(0..0, |on| on.key_span.clone());
                let message = "use either `at` or `on`, not both";
                return Err(SettingsError::new(at, message, "remove one of them"));
            }
        };
        let if_none =
            ["the fault has no action", "add one, such as `crash = { who = \"worker-2\" }`"];
        let if_several = ["actions", "write one `[[fault]]` for each action"];
        let entry = exactly_one(&action_entries, from, if_none, if_several)?;
        let (action, target) = ActionSpec::read_with_target(entry)?;
        let Written { times, every, poisson, chance, .. } = written;
        let times = times.unwrap_or(default_times(every.is_some() || poisson.is_some()));
        Ok(FaultSpec { when, action, target, times, every, poisson, chance })
    }

    fn write_tree(&self) -> TreeNode {
        let (at, on) = match self.when.clone() {
            TriggerSpec::At(at) => (Some(at), None),
            TriggerSpec::On(on) => (None, Some(on)),
        };
        let default = default_times(self.every.is_some() || self.poisson.is_some());
        let times = Some(self.times).filter(|times| *times != default);
        let (every, poisson, chance) = (self.every, self.poisson, self.chance);
        let written = Written { at, on, times, every, poisson, chance };
        written.write().concat(self.action.write_with_target(&self.target))
    }
}
serde_as_tree!(FaultSpec, schema = with_variants::<Written, ActionSpec>);

//! Faults for a user's protocol or application. They use the same names and keys as the faults of
//! scenarios.
//!
//! [`line`](mod@line) parses the one-line syntax for all job kinds. For protocols, `plan` generates
//! the random faults of a seed, `roster` resolves their targets, and `inject` applies them.

use std::fmt;

use stormglass_sim::fault::ClockStep;
use stormglass_sim::settings::{SettingsError, SettingsValue, TreeEntry, TreeNode};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Drift, Names, Share, SignedSpan, Text};

use self::line::error;

pub(crate) mod declared;
pub(crate) mod inject;
pub mod line;
pub(crate) mod plan;
pub(crate) mod roster;
#[cfg(test)]
mod tests;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Names)]
#[names(what = "a kind of fault", plural = "kinds of fault")]
pub enum FaultKind {
    /// The process dies and restarts. The page cache survives.
    Crash,
    /// The machine dies and restarts. Data that is not synced may be lost or torn.
    CrashMachine,
    /// The process is suspended, as in a long garbage collection pause.
    Pause,
    /// No packet passes between the target and its peers.
    Isolate,
    /// No packet passes from the target to its peers, nor back if the cut is `symmetric`. Random
    /// cuts are always one-way.
    Cut,
    /// A share of the packets between the target and its peers is lost.
    LosePackets,
    /// A share of the messages between the target and its peers arrives twice. The duplicate is
    /// delayed, and is not blocked by later cuts.
    DuplicatePackets,
    /// A share of the packets between the target and its peers is delayed, so that messages are
    /// reordered.
    ReorderPackets,
    /// The connections between the target and its peers are reset.
    BreakConnections,
    /// The wall clock jumps. If the fault has a duration, the jump is undone at its end.
    StepClock,
    /// Disk operations take longer; 20 times by default.
    SlowDisk,
    /// The process receives an operator command.
    Command,
    /// Both clocks run faster or slower than true time. Not drawn by default.
    DriftClock,
    /// Writes and syncs fail. Not drawn by default.
    DiskError,
    /// A power loss after which the disk is empty. Not drawn by default.
    WipeAndRejoin,
    /// One bit of a file flips. Not drawn by default.
    Rot,
}

impl FaultKind {
    /// Whether the target goes down.
    pub const fn kills(self) -> bool {
        matches!(self, FaultKind::Crash | FaultKind::CrashMachine | FaultKind::WipeAndRejoin)
    }

    /// Returns the keys of this kind's fault table. The first one names the target.
    pub(crate) const fn keys(self) -> &'static [&'static str] {
        use FaultKind::*;
        match self {
            Crash | CrashMachine | WipeAndRejoin => &["who", "down"],
            Pause | DiskError => &["who", "for"],
            Isolate => &["who", "from", "for"],
            Cut => &["from", "to", "for", "symmetric"],
            LosePackets => &["who", "to", "for", "ways", "share"],
            DuplicatePackets => &["who", "to", "for", "ways", "share", "after", "late"],
            ReorderPackets => &["who", "to", "for", "ways", "share", "late"],
            BreakConnections => &["who", "to", "how"],
            StepClock | DriftClock => &["who", "for", "by"],
            SlowDisk => &["who", "for", "factor"],
            Command => &["who", "with"],
            Rot => &["who"],
        }
    }

    fn is_optional(self, key: &str) -> bool {
        match key {
            "from" => self == FaultKind::Isolate,
            "late" => self == FaultKind::DuplicatePackets,
            "for" => self == FaultKind::StepClock,
            _ => ["to", "symmetric", "ways", "after", "how", "factor"].contains(&key),
        }
    }

    /// Whether this kind also applies to the groups in `FaultBudget::spared`.
    pub(crate) fn reaches_spared(self) -> bool {
        self.has_peers() || self == FaultKind::Command
    }

    /// Whether this is a network fault, which has processes at the other end of its links.
    pub(crate) fn has_peers(self) -> bool {
        matches!(self.keys(), [_, "from" | "to", ..])
    }
}

/// Directions of a machine's links.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a direction", plural = "directions")]
pub enum Ways {
    /// Incoming and outgoing traffic.
    Both,
    /// Outgoing traffic.
    Out,
    /// Incoming traffic.
    In,
}

/// Converts a signed duration into a clock step.
pub const fn clock_step(SignedSpan(nanos): SignedSpan) -> ClockStep {
    let span = Span::nanos(nanos.unsigned_abs());
    if nanos < 0 { ClockStep::Back(span) } else { ClockStep::Forward(span) }
}

/// Limits on the random faults of a seed.
#[derive(Clone, Debug)]
pub struct FaultBudget {
    /// The allowed kinds. Each seed uses a random subset.
    pub kinds: Vec<FaultKind>,
    /// Maximum number of faults that a seed draws; 12 by default.
    pub faults: u64,
    /// Maximum number of processes of a group that are down at once; no limit by default.
    pub down: usize,
    /// Groups that receive only commands and network faults, such as an external service.
    pub spared: Vec<&'static str>,
    /// Whether `step-clock` may step forward; true by default.
    pub forward_steps: bool,
    /// Whether `step-clock` may step back; true by default.
    pub backward_steps: bool,
}

impl Default for FaultBudget {
    fn default() -> Self {
        let kinds = FaultKind::ALL.iter().copied().filter(|kind| *kind < FaultKind::DriftClock);
        FaultBudget {
            kinds: kinds.collect(),
            faults: 12,
            down: usize::MAX,
            spared: Vec::new(),
            forward_steps: true,
            backward_steps: true,
        }
    }
}

impl FaultBudget {
    /// Excludes kinds of faults that the protocol does not claim to tolerate.
    pub fn without(&mut self, kinds: &[FaultKind]) {
        self.kinds.retain(|kind| !kinds.contains(kind));
    }
}

/// The target that stands for every process.
pub(crate) const ALL: &str = "all";
/// Maximum of each time in a fault, so that sums cannot overflow.
const MAX_TIME: Span = Span::hours(24 * 365);
/// Maximum slowdown of a clock, as in scenarios.
const MIN_DRIFT: Drift = Drift(-500_000);
/// Maximum slowdown of a disk, as in scenarios.
const MAX_FACTOR: u32 = 10_000;

/// A planned fault: `crash-machine leader at 2s on sync nth 3 down 500ms`.
///
/// Targets and peers are comma-separated lists. An item is `all`, a process, a group, or a role,
/// which selects the process that took the role last. `NAME#2` is the second member of a group or
/// holder of a role, `!NAME` is the rest of that process's group, and `-ITEM` removes from the
/// list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProtocolFault {
    /// The action of the fault.
    pub kind: FaultKind,
    /// The processes that the fault applies to.
    pub target: String,
    /// `from` or `to`: the other end of the links.
    pub peers: String,
    /// True time at which the targets are looked up.
    pub at: Instant,
    /// `on`: the fault waits until a target reaches this point for the `nth` time.
    pub point: Option<String>,
    /// Number of times that `point` must be reached; at least 1.
    pub nth: u64,
    /// `for` or `down`.
    pub duration: Span,
    /// The directions of the links, seen from the target. A cut that is not `symmetric` has `Out`.
    pub ways: Ways,
    /// Share of the packets that are lost, duplicated or delayed.
    pub share: Share,
    /// The fixed delay of a duplicate.
    pub after: Span,
    /// The maximum random delay of a packet.
    pub late: Span,
    /// `by` of `step-clock`.
    pub step: SignedSpan,
    /// `by` of `drift-clock`.
    pub drift: Drift,
    /// Slowdown factor of `slow-disk`, from 1 to 10,000.
    pub factor: u32,
    /// `with`: the text of a `command`, without spaces.
    pub command: String,
}

impl ProtocolFault {
    /// Creates a fault at time zero, whose other keys have their defaults or are zero.
    pub fn new(kind: FaultKind, target: &str) -> ProtocolFault {
        ProtocolFault {
            kind,
            target: target.to_string(),
            peers: ALL.to_string(),
            at: Instant::ZERO,
            point: None,
            nth: 1,
            duration: Span::ZERO,
            ways: Ways::Both,
            share: Share(0),
            after: Span::ZERO,
            late: Span::ZERO,
            step: SignedSpan(0),
            drift: Drift(0),
            factor: 20,
            command: String::new(),
        }
    }

    /// Reads the line that `Display` writes.
    ///
    /// # Errors
    /// As [`ProtocolFault::read`].
    pub fn parse(text: &str) -> Result<ProtocolFault, String> {
        Self::read(&text.into(), FaultKind::ALL)
    }

    /// Reads a `[[fault]]` table or a line, for a job that supports these `kinds`.
    ///
    /// # Errors
    /// If the action is not supported, a key is unknown, repeated or missing, or a value is
    /// invalid. The message quotes the fault.
    pub fn read(written: &TreeNode, kinds: &[FaultKind]) -> Result<ProtocolFault, String> {
        let names = Vec::from_iter(kinds.iter().map(|kind| kind.name()));
        let find_kind = |name: &str| line::find_action(name, &names).map(|index| kinds[index]);
        let table = match written.as_text() {
            Some(text) => line::to_table(
                text,
                |name| Ok(find_kind(name)?.keys().to_vec()),
                &["at", "on.event", "on.nth", "on.since"],
            ),
            None => Ok(written.clone()),
        };
        table.and_then(|table| Self::from_table(&table, find_kind)).map_err(|error| {
            let separator = if error.help.is_empty() { "" } else { "; " };
            format!("fault `{}`: {error}{separator}{}", line::to_word(written), error.help)
        })
    }

    fn from_table(
        table: &TreeNode,
        find_kind: impl Fn(&str) -> Result<FaultKind, SettingsError>,
    ) -> Result<ProtocolFault, SettingsError> {
        let (triggers, actions): (Vec<_>, Vec<_>) =
            table.as_table()?.iter().partition(|entry| ["at", "on"].contains(&&*entry.key));
        let ([trigger], [action]) = (&triggers[..], &actions[..]) else {
            return Err(error(
                "a fault needs either `at` or `on`, exactly one action, and no other key",
                "",
            ));
        };
        let kind = find_kind(&action.key)?;
        let mut fault = ProtocolFault::new(kind, "");
        fault.set_all(&action.value, kind.keys(), |key| kind.is_optional(key))?;
        if trigger.key == "at" {
            fault.set(trigger)?;
        } else {
            fault.set_all(&trigger.value, &["event", "nth", "since"], |key| key != "event")?;
        }
        let step = Span(fault.step.0.unsigned_abs());
        let times = [Span(fault.at.0), fault.duration, fault.after, fault.late, step];
        let problem = if times.iter().any(|time| *time > MAX_TIME) {
            "times must be at most one year"
        } else if fault.nth == 0 {
            "`nth` must be at least 1"
        } else if !(1..=MAX_FACTOR).contains(&fault.factor) {
            "`factor` must be from 1 to 10000"
        } else if fault.drift < MIN_DRIFT {
            "`by` must be at least -50%"
        } else {
            return Ok(fault);
        };
        Err(error(problem, ""))
    }

    /// Applies the entries of a table whose allowed keys are `keys`.
    fn set_all(
        &mut self,
        table: &TreeNode,
        keys: &[&str],
        is_optional: impl Fn(&str) -> bool,
    ) -> Result<(), SettingsError> {
        for entry in table.as_table()? {
            if !keys.contains(&&*entry.key) {
                return Err(entry.unknown(keys));
            }
            self.set(entry)?;
        }
        match keys.iter().find(|key| !is_optional(key) && table.get(key).is_none()) {
            Some(key) => Err(SettingsError::missing_key(0..0, key)),
            None => Ok(()),
        }
    }

    /// Applies one key of the fault's action or trigger.
    fn set(&mut self, TreeEntry { key, value, .. }: &TreeEntry) -> Result<(), SettingsError> {
        let word = line::to_word(value);
        // Case files and reports store the fault in its one-line form, which is split at spaces.
        if word.is_empty() || word.contains(char::is_whitespace) {
            return Err(error(format!("`{key}` must be one word"), ""));
        }
        match key.as_str() {
            "at" | "since" => self.at = Instant::read(value)?,
            "event" => self.point = Some(word),
            "nth" => self.nth = u64::read(value)?,
            "for" | "down" => self.duration = Span::read(value)?,
            "ways" => self.ways = Ways::read(value)?,
            "symmetric" => self.ways = if bool::read(value)? { Ways::Both } else { Ways::Out },
            "share" => self.share = Share::read(value)?,
            "after" => self.after = Span::read(value)?,
            "late" => self.late = Span::read(value)?,
            "by" if self.kind == FaultKind::StepClock => self.step = SignedSpan::read(value)?,
            "by" => self.drift = Drift::read(value)?,
            "factor" => self.factor = u32::read(value)?,
            "with" => self.command = word,
            "how" if word == "reset" => {}
            "how" => return Err(error("this kind of job supports only `how reset`", "")),
            key if key == self.kind.keys()[0] => self.target = word,
            _ => self.peers = word,
        }
        Ok(())
    }
}

/// Formats the fault as a line.
impl fmt::Display for ProtocolFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.target)?;
        if self.kind.has_peers() && self.peers != ALL {
            write!(f, " {} {}", self.kind.keys()[1], self.peers)?;
        }
        write!(f, " at {}", self.at)?;
        match (&self.point, self.nth) {
            (None, _) => {}
            (Some(point), 1) => write!(f, " on {point}")?,
            (Some(point), nth) => write!(f, " on {point} nth {nth}")?,
        }
        for key in self.kind.keys() {
            let value = match *key {
                "for" | "down" => self.duration.print(),
                "ways" if self.ways != Ways::Both => self.ways.print(),
                "symmetric" if self.ways != Ways::Both => "false".to_string(),
                "share" => self.share.print(),
                "after" => self.after.print(),
                "late" => self.late.print(),
                "by" if self.kind == FaultKind::StepClock => self.step.print(),
                "by" => self.drift.print(),
                "factor" => self.factor.print(),
                "with" => self.command.clone(),
                "how" => "reset".to_string(),
                _ => continue,
            };
            if !self.kind.is_optional(key) || value != Span::ZERO.print() {
                write!(f, " {key} {value}")?;
            }
        }
        Ok(())
    }
}

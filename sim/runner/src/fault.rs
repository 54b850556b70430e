//! Faults of a user's protocol, as data and as one line of text.
//!
//! `plan` draws the faults of a seed, `roster` finds their targets, and `inject` applies them.

use std::fmt;

use stormglass_sim::settings::suggest;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Names, Share, Text};

pub(crate) mod declared;
pub(crate) mod inject;
pub(crate) mod plan;
pub(crate) mod roster;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Names)]
#[names(what = "a kind of fault", plural = "kinds of fault")]
pub enum FaultKind {
    /// The process dies and restarts. The page cache survives.
    Crash,
    /// The machine dies and restarts. Data that is not synced may be lost or torn.
    PowerLoss,
    /// The process handles no event, as in a long garbage collection.
    Pause,
    /// No packet passes between the target and its peers.
    Partition,
    /// No packet passes from the target to its peers. The other direction works.
    Cut,
    /// A share of the packets from the target to its peers is lost.
    Loss,
    /// A share of those messages arrives twice. The copy is late, and passes later cuts.
    Duplicate,
    /// A share of those packets is late, so that messages overtake each other.
    Delay,
    /// The connections between the target and its peers are reset.
    Reset,
    /// The wall clock steps forward, and back at the end.
    ClockAhead,
    /// The wall clock steps back, and forward at the end.
    ClockBehind,
    /// Disk operations take 20 times as long.
    SlowDisk,
    /// The process receives a command of its operator.
    Command,
    /// Both clocks run faster than true time. Not drawn by default.
    ClockDrift,
    /// Writes and syncs fail. Not drawn by default.
    DiskError,
    /// A power loss after which the disk is empty. Not drawn by default.
    DiskLoss,
    /// One bit of a file flips. Not drawn by default.
    BitRot,
}

impl FaultKind {
    /// Whether the target goes down.
    pub const fn kills(self) -> bool {
        matches!(self, FaultKind::Crash | FaultKind::PowerLoss | FaultKind::DiskLoss)
    }

    /// Returns the words of its parameters.
    pub(crate) const fn words(self) -> &'static [&'static str] {
        use FaultKind::*;
        match self {
            Crash | PowerLoss | Pause | SlowDisk | DiskError | DiskLoss => &["for"],
            Partition => &["from", "for"],
            Cut => &["to", "for"],
            Loss => &["to", "for", "rate"],
            Duplicate => &["to", "for", "rate", "after", "by"],
            Delay => &["to", "for", "rate", "by"],
            Reset => &["to"],
            ClockAhead | ClockBehind => &["for", "by"],
            ClockDrift => &["for", "rate"],
            Command => &["with"],
            BitRot => &[],
        }
    }

    fn is_optional(self, word: &str) -> bool {
        ["on", "nth", "from", "to", "after"].contains(&word)
            || (self, word) == (FaultKind::Duplicate, "by")
    }

    pub(crate) fn reaches_spared(self) -> bool {
        self.has_peers() || self == FaultKind::Command
    }

    pub(crate) fn has_peers(self) -> bool {
        matches!(self.words(), ["from" | "to", ..])
    }
}

/// The faults that a seed may draw.
#[derive(Clone, Debug)]
pub struct FaultBudget {
    /// Each seed uses a random part of these kinds.
    pub kinds: Vec<FaultKind>,
    /// Maximum number of faults that a seed draws; 12 by default.
    pub faults: u64,
    /// Maximum number of processes of a group that are down at once; no limit by default.
    pub down: usize,
    /// Groups that get only commands and faults of the network, such as an outside service.
    pub spared: Vec<&'static str>,
}

impl Default for FaultBudget {
    fn default() -> Self {
        let kinds = FaultKind::ALL.iter().copied().filter(|kind| *kind < FaultKind::ClockDrift);
        FaultBudget { kinds: kinds.collect(), faults: 12, down: usize::MAX, spared: Vec::new() }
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

/// A planned fault: `power-loss leader at 2s on sync nth 3 for 500ms`.
///
/// Targets and peers are lists with commas. An item is `all`, a process, a group, or a role, which
/// means the process that took it last. `NAME#2` is the second of a group or of a role's holders,
/// `!NAME` is the rest of its group, and `-ITEM` removes from the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProtocolFault {
    pub kind: FaultKind,
    pub target: String,
    /// `from` or `to`: the other end of the links.
    pub peers: String,
    /// True time at which the targets are looked up.
    pub at: Instant,
    /// `on`: the fault waits until a target passes this point for the `nth` time.
    pub point: Option<String>,
    pub nth: u64,
    /// `for`.
    pub duration: Span,
    pub rate: Share,
    /// The fixed delay of a copy.
    pub after: Span,
    /// The step of a clock, or the maximum random delay of a packet.
    pub by: Span,
    /// `with`: a text without spaces.
    pub command: String,
}

impl ProtocolFault {
    pub(crate) fn new(kind: FaultKind, target: &str) -> ProtocolFault {
        ProtocolFault {
            kind,
            target: target.to_string(),
            peers: ALL.to_string(),
            at: Instant::ZERO,
            point: None,
            nth: 1,
            duration: Span::ZERO,
            rate: Share(0),
            after: Span::ZERO,
            by: Span::ZERO,
            command: String::new(),
        }
    }

    /// Reads the text that `Display` writes.
    ///
    /// # Errors
    /// If a word is unknown, repeated or missing, or a value is invalid.
    pub fn parse(text: &str) -> Result<ProtocolFault, String> {
        Self::from_words(&Vec::from_iter(text.split_whitespace()))
            .map_err(|problem| format!("fault `{text}`: {problem}"))
    }

    fn from_words(words: &[&str]) -> Result<ProtocolFault, String> {
        fn value<T: Text>(text: &str) -> Result<T, String> {
            T::parse(text).map_err(|error| format!("{}; {}", error.message, error.help))
        }
        let ([[kind, target], pairs @ ..], []) = words.as_chunks() else {
            return Err("write a kind, a target, and pairs of a word and a value, as in \
                `crash server-1 at 2s for 500ms`"
                .to_string());
        };
        let mut fault = ProtocolFault::new(value(kind)?, target);
        let mut unused = [&["at", "on", "nth"], fault.kind.words()].concat();
        for [word, text] in pairs {
            let Some(index) = unused.iter().position(|other| other == word) else {
                return Err(format!(
                    "unexpected `{word}`; {}",
                    suggest(word, unused, "possible words")
                ));
            };
            match unused.remove(index) {
                "at" => fault.at = value(text)?,
                "on" => fault.point = Some(text.to_string()),
                "nth" => fault.nth = value(text)?,
                "for" => fault.duration = value(text)?,
                "rate" => fault.rate = value(text)?,
                "after" => fault.after = value(text)?,
                "by" => fault.by = value(text)?,
                "with" => fault.command = text.to_string(),
                _ => fault.peers = text.to_string(),
            }
        }
        if let Some(word) = unused.iter().find(|word| !fault.kind.is_optional(word)) {
            return Err(format!("`{word}` and its value are missing"));
        }
        if fault.nth == 0 || fault.nth > 1 && fault.point.is_none() {
            return Err("`nth` counts the point that `on` names, from 1".to_string());
        }
        if Span(fault.at.0).max(fault.duration).max(fault.after).max(fault.by) > MAX_TIME {
            return Err("a time is at most one year".to_string());
        }
        Ok(fault)
    }
}

impl fmt::Display for ProtocolFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.target)?;
        if self.kind.has_peers() && self.peers != ALL {
            write!(f, " {} {}", self.kind.words()[0], self.peers)?;
        }
        write!(f, " at {}", self.at)?;
        match (&self.point, self.nth) {
            (None, _) => {}
            (Some(point), 1) => write!(f, " on {point}")?,
            (Some(point), nth) => write!(f, " on {point} nth {nth}")?,
        }
        self.kind.words().iter().try_for_each(|word| match *word {
            "for" => write!(f, " for {}", self.duration),
            "rate" => write!(f, " rate {}", self.rate.print()),
            "after" if !self.after.is_zero() => write!(f, " after {}", self.after),
            "by" if !self.by.is_zero() || !self.kind.is_optional(word) => {
                write!(f, " by {}", self.by)
            }
            "with" => write!(f, " with {}", self.command),
            _ => Ok(()),
        })
    }
}

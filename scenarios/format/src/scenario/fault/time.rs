//! Times in a scenario: absolute, or relative to the duration of the input.

use stormglass_sim::settings::{SettingsValue, TreeEntry, TreeNode};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Share, Text, UnitError};

/// A time as written in a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Time {
    /// Any time within the fault phase (`phases.faults`).
    FaultPhase,
    /// A share of the input's duration.
    Share(Between<Share>),
    /// Time since the start of the run.
    At(Between<Span>),
}

impl Time {
    /// Returns the form used in the keys of random streams, which must never change.
    pub(crate) fn rng_key(&self) -> TreeNode {
        let (name, value) = match self {
            Time::At(time) => ("at", time.write()),
            Time::Share(share) => ("share", share.write()),
            Time::FaultPhase => return "fault-phase".into(),
        };
        TreeNode::table(Vec::from([TreeEntry::new(name, value)]))
    }

    /// Whether the time is independent of the input's duration.
    pub const fn is_absolute(&self) -> bool {
        matches!(self, Time::At(_))
    }

    /// Returns a range for ordering times without knowing the input's duration. Two ranges are
    /// comparable only if both times are absolute or both are relative. A relative time maps one
    /// millionth of the input to 1 ns.
    pub(crate) fn ordering_range(&self, window: Between<Share>) -> Between<Span> {
        self.resolve(window, Span::nanos(1_000_000))
    }

    /// Returns the earliest and latest time since the start of the run, for an input of the given
    /// duration.
    pub fn resolve(&self, window: Between<Share>, duration: Span) -> Between<Span> {
        let part = |share: Share| duration.scale(share.0.into(), 1_000_000);
        match self {
            Time::At(time) => *time,
            Time::Share(Between { min, max }) => Between { min: part(*min), max: part(*max) },
            Time::FaultPhase => Between { min: part(window.min), max: part(window.max) },
        }
    }
}

impl Text for Time {
    const WHAT: &'static str = "a time";
    const EXAMPLE: &'static str = "20%..40%";
    const PATTERN: &'static str = "^(fault-phase|[0-9].*)$";

    fn parse(text: &str) -> Result<Self, UnitError> {
        match text {
            "fault-phase" => Ok(Time::FaultPhase),
            text if text.contains('%') => Between::parse(text).map(Time::Share),
            text if text.starts_with(|c: char| c.is_ascii_digit()) => {
                Between::parse(text).map(Time::At)
            }
            text => Err(UnitError::new(
                format!("`{text}` is not a time"),
                "write \"30s\", \"20%..40%\" of the input's duration, or \"fault-phase\"",
            )),
        }
    }
    fn print(&self) -> String {
        match self {
            Time::FaultPhase => "fault-phase".to_string(),
            Time::Share(share) => share.print(),
            Time::At(time) => time.print(),
        }
    }
}
stormglass_sim::serde_as_text!(Time);

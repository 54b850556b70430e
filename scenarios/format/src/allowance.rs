//! Rules under which a job loses, alters or duplicates data, and the `--allow` entries that accept
//! those outcomes.

use stormglass_sim::units::{Names, Share, Text as _};

use crate::scenario::Guarantee;

/// A cause of lost, altered or duplicated data. The guide shows the comments of the variants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Names)]
#[names(what = "a rule", plural = "rules")]
pub enum OutcomeRule {
    /// `ignore-parse-errors` drops a record, or replaces some of its fields with nulls.
    ParseErrors,
    /// A row arrives after the watermark has passed it, and is not sent to a side output.
    LateRows,
    /// After a restart has reset the watermark, a late row gives a window a second result.
    ReopenedWindows,
    /// A row waits for a watermark that no further input can advance.
    StuckWatermark,
    /// An integer sum overflows its type.
    WrappedSums,
    /// The `NOT NULL` enforcer of a sink drops a row.
    NotNull,
    /// A bolt fails a tuple, and no spout replays it.
    FailedTuples,
    /// A queue removes a record that the job has not acknowledged.
    DeadLetters,
    /// A record's state update is lost with its worker, because recovery does not restore it.
    LostState,
    /// A sink lacks a row that the fault-free run produces.
    MissingRows,
    /// A sink has a row that the fault-free run does not produce.
    ChangedRows,
    /// A sink has duplicates of a row.
    RepeatedRows,
    /// Faults destroy every copy of a checkpoint, so its records are processed again, or are
    /// already gone from their queue.
    DestroyedCheckpoint,
    /// A fault destroys the only log that holds the output of a completed checkpoint.
    DestroyedOutputs,
    /// A transaction expires during an outage that the scenario assumes never happens.
    ExpiredOutputs,
    /// The broker drops a record before a completed checkpoint covers it.
    Retention,
}

impl OutcomeRule {
    /// The rules for a sink that is compared with a fault-free run.
    pub const OF_ROWS: [OutcomeRule; 3] =
        [Self::MissingRows, Self::ChangedRows, Self::RepeatedRows];

    /// Whether a delivery guarantee permits this outcome. No guarantee permits a changed row.
    pub fn is_permitted_by(self, guarantee: Guarantee) -> bool {
        match guarantee {
            Guarantee::ExactlyOnce => false,
            Guarantee::AtLeastOnce => self == Self::RepeatedRows,
            Guarantee::AtMostOnce => self == Self::MissingRows,
        }
    }

    /// Whether the input and the job alone determine the count, whatever happens in a run.
    pub const fn follows_from_input(self) -> bool {
        matches!(self, Self::ParseErrors | Self::StuckWatermark | Self::WrappedSums | Self::NotNull)
    }

    /// Returns the noun for the items that the rule counts.
    pub const fn unit(self) -> &'static str {
        match self {
            Self::ParseErrors | Self::DeadLetters | Self::DestroyedCheckpoint | Self::Retention => {
                "record"
            }
            Self::WrappedSums => "sum",
            Self::FailedTuples => "tuple",
            Self::LostState => "effect",
            _ => "row",
        }
    }
}

/// An entry of `allow-hazards`, written `RULE[:PLACE][=COUNT|SHARE]`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Allowance<'a> {
    /// The rule whose outcomes are accepted.
    pub rule: OutcomeRule,
    /// The name after the colon, such as a table. `None` if the entry applies everywhere.
    pub place: Option<&'a str>,
    limit: Option<&'a str>,
}

impl<'a> Allowance<'a> {
    /// Returns `None` if the entry names no rule.
    pub fn parse(entry: &'a str) -> Option<Self> {
        let split = |text: &'a str, separator| match text.split_once(separator) {
            Some((head, tail)) => (head, Some(tail)),
            None => (text, None),
        };
        let (id, limit) = split(entry, '=');
        let (name, place) = split(id, ':');
        let rule = *OutcomeRule::ALL.iter().find(|rule| rule.name() == name)?;
        Some(Allowance { rule, place, limit })
    }

    /// Returns how many of `total` items may have this outcome, or `None` if the limit is neither a
    /// count nor a share.
    pub fn maximum(&self, total: u64) -> Option<u64> {
        match self.limit {
            None => Some(u64::MAX),
            Some(share) if share.ends_with('%') => {
                Some(total * u64::from(Share::parse(share).ok()?.0) / 1_000_000)
            }
            Some(count) => count.parse().ok(),
        }
    }

    /// Returns the last of the `entries` with exactly this rule and place.
    pub fn find(entries: &'a [String], rule: OutcomeRule, place: Option<&str>) -> Option<Self> {
        let mut allowances = entries.iter().filter_map(|entry| Allowance::parse(entry));
        allowances.rfind(|allowance| allowance.rule == rule && allowance.place == place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_a_rule_and_may_have_a_place_and_a_limit() {
        let read = |entry| {
            Allowance::parse(entry).map(|allowance| (allowance.place, allowance.maximum(200)))
        };
        assert_eq!(read("late-rows"), Some((None, Some(u64::MAX))));
        assert_eq!(read("parse-errors:orders=3"), Some((Some("orders"), Some(3))));
        assert_eq!(read("not-null=2.5%"), Some((None, Some(5))));
        assert_eq!(read("not-null=few"), Some((None, None)));
        assert_eq!(read("ttl"), None);
    }
}

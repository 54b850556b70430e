//! The rules by which data is lost, altered or repeated, and the entries of `--allow` for them.

use stormglass_sim::units::{Names, Share, Text as _};

use crate::scenario::Guarantee;

/// A rule by which data is lost, altered or repeated. The guide shows the comments.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Names)]
#[names(what = "a rule", plural = "rules")]
pub enum FateRule {
    /// `ignore-parse-errors` drops a record, or puts nulls into it.
    ParseErrors,
    /// A row arrives behind the watermark, and no side output takes it.
    LateRows,
    /// A row waits for a watermark that no further input can move.
    StuckWatermark,
    /// A sum of integers does not fit its type.
    WrappedSums,
    /// The `NOT NULL` enforcer of a sink drops a row.
    NotNull,
    /// A bolt fails a tuple, and no spout emits it again.
    FailedTuples,
    /// A queue removes a record that the job has not acknowledged.
    DeadLetters,
    /// The effect of a record is lost with its worker, because the recovery does not restore it.
    LostState,
    /// A sink lacks a row that it has without faults.
    MissingRows,
    /// A sink has a row that it does not have without faults.
    ChangedRows,
    /// A sink has a row too often.
    RepeatedRows,
    /// Faults destroy a checkpoint in every store, so its records repeat, or a queue lacks them.
    DestroyedCheckpoint,
    /// A fault destroys the only log with outputs of a completed checkpoint.
    DestroyedOutputs,
    /// A transaction expires in an outage that the scenario assumes not to happen.
    ExpiredOutputs,
    /// The broker drops a record before a completed checkpoint covers it.
    Retention,
}

impl FateRule {
    /// The rules for a sink that is compared with a fault-free run.
    pub const OF_ROWS: [FateRule; 3] = [Self::MissingRows, Self::ChangedRows, Self::RepeatedRows];

    /// Whether a delivery guarantee permits the rows of this rule. None permits a changed row.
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

/// An entry `RULE[:PLACE][=COUNT|SHARE]` of `allow-hazards`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Allowance<'a> {
    pub rule: FateRule,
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
        let rule = *FateRule::ALL.iter().find(|rule| rule.name() == name)?;
        Some(Allowance { rule, place, limit })
    }

    /// Returns the number of items that may have this fate among `total`. `None` if the limit is
    /// neither a count nor a share.
    pub fn maximum(&self, total: u64) -> Option<u64> {
        match self.limit {
            None => Some(u64::MAX),
            Some(share) if share.ends_with('%') => {
                Some(total * u64::from(Share::parse(share).ok()?.0) / 1_000_000)
            }
            Some(count) => count.parse().ok(),
        }
    }

    /// Returns the last of the `entries` for a rule with this place, or without one.
    pub fn find(entries: &'a [String], rule: FateRule, place: Option<&str>) -> Option<Self> {
        let mut all = entries.iter().filter_map(|entry| Allowance::parse(entry));
        all.rfind(|allowance| allowance.rule == rule && allowance.place == place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_a_rule_and_may_have_a_place_and_a_limit() {
        let read = |entry| Allowance::parse(entry).map(|it| (it.place, it.maximum(200)));
        assert_eq!(read("late-rows"), Some((None, Some(u64::MAX))));
        assert_eq!(read("parse-errors:orders=3"), Some((Some("orders"), Some(3))));
        assert_eq!(read("not-null=2.5%"), Some((None, Some(5))));
        assert_eq!(read("not-null=few"), Some((None, None)));
        assert_eq!(read("ttl"), None);
    }
}

//! What an `--allow` entry can accept: the rules under which a job loses, alters or duplicates
//! data, and the warnings that are more than advice.

use stormglass_sim::units::{Names, Share, Text as _};

use crate::host::Hosting;
use crate::scenario::{Guarantee, Scenario};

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
    /// A sum overflows its type.
    WrappedSums,
    /// A number does not fit the type of its column, of a `CAST` or of a calculation. An integer
    /// wraps around, and a decimal becomes null.
    Overflow,
    /// The `NOT NULL` enforcer of a sink drops a row.
    NotNull,
    /// A bolt fails a tuple, and no spout replays it.
    FailedTuples,
    /// Even without faults, the producer of a Java application refuses a record as too large.
    RefusedRecords,
    /// A queue removes a record that the job has not acknowledged.
    DeadLetters,
    /// A record's state update is lost with its worker, because recovery does not restore it.
    LostState,
    /// Faults change rows on which runs without faults agree, because the job depends on the clock,
    /// on a time to live, or on the order of its records.
    Timing,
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
        matches!(
            self,
            Self::ParseErrors
                | Self::StuckWatermark
                | Self::WrappedSums
                | Self::Overflow
                | Self::NotNull
        )
    }

    /// Returns the noun for the items that the rule counts.
    pub const fn unit(self) -> &'static str {
        match self {
            Self::ParseErrors
            | Self::RefusedRecords
            | Self::DeadLetters
            | Self::DestroyedCheckpoint
            | Self::Retention => "record",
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

/// What a warning means for the verdict. The guide shows the comments of the variants.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a class", plural = "classes")]
pub enum WarningClass {
    /// This run or your rows show lost or wrong rows, or a job that dies. The run is a hazard.
    Harm,
    /// Another run can show harm, and is made. If it does, the run is a hazard.
    Suspicion,
    /// The first line would rest on something that was not checked. The run is inconclusive.
    Gap,
    /// A remark on speed, fidelity, unused settings or generated rows. The run can pass.
    Advice,
}

/// The jobs for which a concern is more than advice.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConcernScope {
    /// All jobs.
    All,
    /// Jobs that Stormglass has not generated.
    WrittenJobs,
    /// Those of them that are meant to run on Flink.
    FlinkJobs,
    /// Jobs that read the user's files.
    OwnRows,
}

/// A kind of warning that keeps a run from passing. The guide shows the comments of the variants.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a warning", plural = "warnings")]
pub enum Concern {
    /// A subprocess emits a tuple on which Storm ends the worker.
    WorkerEnds,
    /// The state of a jar expires in an outage of up to an hour, and that changes its rows.
    Ttl,
    /// A sink leaves prepared transactions of failed attempts open.
    TransactionsLeft,
    /// Your rows meet a known defect of Flink. The name of a defect accepts only that one.
    FlinkDefects,
    /// A file sink adds rows to a partition that it has committed.
    RowsAfterCommit,
    /// A file sink cannot read the time of a partition, so Flink fails at each checkpoint. If
    /// generated text names the partition, this is advice.
    PartitionCommitFails,
    /// A job starts from a savepoint whose open file has changed since.
    OpenFileChanged,
    /// A job starts without the state that names its open files, whose rows stay hidden.
    OpenFileAbandoned,
    /// A job starts from a savepoint that a restart has gone behind.
    FailoverBehindSavepoint,
    /// An outage exceeds the transaction timeout. The other run has only one crash, just after a
    /// checkpoint.
    OutageExceedsTransactions,
    /// A recovery exceeds a time to live in an exactly-once job in Rust. If that changes its rows,
    /// the hazard is `timing`. If they cannot be compared, the run is inconclusive.
    RecoveryOutlastsTtl,
    /// A script has the shape of a defect of Flink that depends on rows, and yours are too many to
    /// search. The name of a defect accepts only that one.
    DefectsUnsearched,
    /// The spouts with most of the tuples have emitted all of them before the first fault.
    SpoutRanDry,
    /// Without state, Flink starts a source elsewhere than the run does.
    StartsElsewhere,
    /// A job starts from offsets whose commit may have failed.
    OffsetsNotCommitted,
    /// A drain ends the retries of asynchronous calls.
    RetriesEnded,
    /// In a run of a campaign, the job's code fails for good, or its restart strategy gives up
    /// after more failures than there were faults. No share of such runs is acceptable.
    GivesUp,
}

impl ConcernScope {
    /// Whether a scenario is one of these jobs.
    pub fn includes(self, scenario: &Scenario) -> bool {
        let is_for_flink = scenario.origin.script().is_some() || scenario.hosting() == Hosting::Job;
        match self {
            ConcernScope::All => true,
            ConcernScope::WrittenJobs => !scenario.is_generated_job(),
            ConcernScope::FlinkJobs => is_for_flink && !scenario.is_generated_job(),
            ConcernScope::OwnRows => scenario.has_own_data(),
        }
    }
}

impl Concern {
    /// Returns the class of its warnings, for the jobs in its scope.
    pub const fn class(self) -> WarningClass {
        match self {
            Self::WorkerEnds
            | Self::Ttl
            | Self::TransactionsLeft
            | Self::FlinkDefects
            | Self::RowsAfterCommit
            | Self::PartitionCommitFails
            | Self::OpenFileChanged
            | Self::OpenFileAbandoned
            | Self::FailoverBehindSavepoint => WarningClass::Harm,
            Self::OutageExceedsTransactions | Self::RecoveryOutlastsTtl => WarningClass::Suspicion,
            Self::DefectsUnsearched
            | Self::SpoutRanDry
            | Self::StartsElsewhere
            | Self::OffsetsNotCommitted
            | Self::RetriesEnded
            | Self::GivesUp => WarningClass::Gap,
        }
    }

    /// Returns the jobs for which it is more than advice.
    pub const fn scope(self) -> ConcernScope {
        match self {
            Self::WorkerEnds | Self::Ttl | Self::TransactionsLeft => ConcernScope::All,
            Self::OutageExceedsTransactions
            | Self::RecoveryOutlastsTtl
            | Self::SpoutRanDry
            | Self::PartitionCommitFails
            | Self::GivesUp => ConcernScope::WrittenJobs,
            Self::OpenFileChanged
            | Self::OpenFileAbandoned
            | Self::FailoverBehindSavepoint
            | Self::StartsElsewhere
            | Self::OffsetsNotCommitted
            | Self::RetriesEnded => ConcernScope::FlinkJobs,
            Self::FlinkDefects | Self::DefectsUnsearched | Self::RowsAfterCommit => {
                ConcernScope::OwnRows
            }
        }
    }

    /// Parses an entry of `allow-hazards`, written `NAME[:COMPONENT]`.
    pub fn parse(entry: &str) -> Option<(Concern, Option<&str>)> {
        let (name, place) = match entry.split_once(':') {
            Some((name, place)) => (name, Some(place)),
            None => (entry, None),
        };
        let concern = Concern::ALL.iter().find(|concern| concern.name() == name)?;
        Some((*concern, place))
    }

    /// Whether one of the `entries` accepts it everywhere, or at the component `place`.
    pub fn is_allowed(self, place: Option<&str>, entries: &[String]) -> bool {
        let mut allowed = entries.iter().filter_map(|entry| Concern::parse(entry));
        allowed.any(|entry| entry == (self, None) || entry == (self, place))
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

    #[test]
    fn an_entry_accepts_one_concern_everywhere_or_at_one_component() {
        let allows = |entry: &str, place| Concern::Ttl.is_allowed(place, &[entry.to_string()]);
        assert!(allows("ttl", Some("booked")) && allows("ttl:booked", Some("booked")));
        assert!(!allows("ttl:archive", Some("booked")) && !allows("ttl:booked", None));
        assert!(!allows("worker-ends", Some("booked")));
    }
}

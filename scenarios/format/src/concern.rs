//! The warnings that are more than advice, and the `--allow` entries that accept them.

use stormglass_sim::units::Names;

use crate::host::Hosting;
use crate::scenario::Scenario;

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
    /// A recovery exceeds a time to live in an exactly-once job in Rust. The other runs have no
    /// faults. If they disagree, or the job is stopped or upgraded, the run is inconclusive.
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
    /// In a run of a campaign, the job's code fails for good, or its restart strategy gives up after
    /// more failures than there were faults. No share of such runs is acceptable.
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
    fn an_entry_accepts_one_concern_everywhere_or_at_one_component() {
        let allows = |entry: &str, place| Concern::Ttl.is_allowed(place, &[entry.to_string()]);
        assert!(allows("ttl", Some("booked")) && allows("ttl:booked", Some("booked")));
        assert!(!allows("ttl:archive", Some("booked")) && !allows("ttl:booked", None));
        assert!(!allows("worker-ends", Some("booked")));
    }
}

//! The class of each warning, which decides what it means for the verdict.

use stormglass_format::allowance::{Concern, WarningClass};
use stormglass_format::budget::Name;
use stormglass_format::scenario::Scenario;

use super::Warning;

impl Warning {
    /// Returns what the warning means for the verdict on a run of this scenario.
    pub fn class(&self, scenario: &Scenario) -> WarningClass {
        match self.concern() {
            Some(concern) if concern.scope().includes(scenario) => concern.class(),
            _ => WarningClass::Advice,
        }
    }

    /// Returns the narrowest name with which `--allow` accepts the warning; `None` for advice.
    pub fn allowance(&self) -> Option<&str> {
        match self {
            Warning::FlinkDefectMet { kind, .. } => Some(&kind.0),
            _ => self.concern().map(Concern::name),
        }
    }

    /// Whether one of the `entries` of `--allow` accepts the warning.
    pub fn is_allowed(&self, entries: &[String]) -> bool {
        let place = self.component().map(|name| name.0.as_str());
        let accepts_defect = match self {
            Warning::FlinkDefectMet { kind, .. } | Warning::FlinkDefectUnsearched { kind, .. } => {
                entries.contains(&kind.0) || Concern::FlinkDefects.is_allowed(place, entries)
            }
            _ => false,
        };
        accepts_defect || self.concern().is_some_and(|concern| concern.is_allowed(place, entries))
    }

    /// Returns the component of a warning that is no advice, if it is about one.
    pub const fn component(&self) -> Option<&Name> {
        match self {
            Warning::WorkerEnds { component: name, .. }
            | Warning::StateExpires { sink: name, .. }
            | Warning::TransactionsLeft { sink: name, .. }
            | Warning::FlinkDefectMet { sink: name, .. }
            | Warning::FlinkDefectUnsearched { sink: name, .. }
            | Warning::RowsAfterCommit { sink: name, .. }
            | Warning::PartitionCommitFails { sink: name, .. }
            | Warning::OpenFileChanged { sink: name }
            | Warning::OpenFileAbandoned { sink: name }
            | Warning::FailoverBehindSavepoint { sink: name }
            | Warning::RecoveryOutlastsTtl { bolt: name, .. }
            | Warning::SpoutRanDry { spout: name, .. }
            | Warning::StartsElsewhere { source: name, .. }
            | Warning::OffsetsNotCommitted { source: name, .. }
            | Warning::RetriesEnded { operator: name } => Some(name),
            _ => None,
        }
    }

    /// Returns `None` for advice. The match lists each variant, so that a new one must choose.
    const fn concern(&self) -> Option<Concern> {
        Some(match self {
            Warning::WorkerEnds { .. } => Concern::WorkerEnds,
            Warning::StateExpires { .. } => Concern::Ttl,
            Warning::TransactionsLeft { .. } => Concern::TransactionsLeft,
            Warning::FlinkDefectMet { .. } => Concern::FlinkDefects,
            Warning::FlinkDefectUnsearched { .. } => Concern::DefectsUnsearched,
            Warning::RowsAfterCommit { is_generated: true, .. }
            | Warning::PartitionCommitFails { is_generated: true, .. } => return None,
            Warning::RowsAfterCommit { .. } => Concern::RowsAfterCommit,
            Warning::PartitionCommitFails { .. } => Concern::PartitionCommitFails,
            Warning::OpenFileChanged { .. } => Concern::OpenFileChanged,
            Warning::OpenFileAbandoned { .. } => Concern::OpenFileAbandoned,
            Warning::FailoverBehindSavepoint { .. } => Concern::FailoverBehindSavepoint,
            Warning::OutageExceedsTransactions { .. } => Concern::OutageExceedsTransactions,
            Warning::RecoveryOutlastsTtl { .. } => Concern::RecoveryOutlastsTtl,
            Warning::SpoutRanDry { .. } => Concern::SpoutRanDry,
            Warning::StartsElsewhere { .. } => Concern::StartsElsewhere,
            Warning::OffsetsNotCommitted { .. } => Concern::OffsetsNotCommitted,
            Warning::RetriesEnded { .. } => Concern::RetriesEnded,
            Warning::NothingPublished { .. }
            | Warning::UserCode { .. }
            | Warning::NoCheckpoints { .. }
            | Warning::LockWait { .. }
            | Warning::LockNotReleased { .. }
            | Warning::HeldBack { .. }
            | Warning::TransactionsExpired { .. }
            | Warning::GroupLeft { .. }
            | Warning::ProfileDiffers { .. }
            | Warning::HighAvailabilityAssumed
            | Warning::FlinkKeepsWorker { .. }
            | Warning::StormKeepsWorker { .. }
            | Warning::KafkaKeepsLeader { .. }
            | Warning::KafkaLacksReplicas { .. }
            | Warning::KafkaMarkersWait { .. }
            | Warning::KafkaConsumersWait { .. }
            | Warning::KafkaShutsDown { .. }
            | Warning::KafkaControllerShared { .. }
            | Warning::FlinkLacksSlots { .. }
            | Warning::FlinkDefect { .. }
            | Warning::FallsBehind { .. }
            | Warning::WatermarkStood { .. }
            | Warning::WatermarkStands { .. }
            | Warning::NothingToLookUp { .. }
            | Warning::EmptyColumn { .. }
            | Warning::NullColumns { .. }
            | Warning::MisreadTime { .. }
            | Warning::TightWatermark { .. }
            | Warning::UnusedTimes { .. }
            | Warning::MetadataIgnored { .. }
            | Warning::SettingUnused { .. }
            | Warning::SettingInapplicable { .. }
            | Warning::KafkaSettingUnused { .. }
            | Warning::UpstreamSettingUnused { .. }
            | Warning::CoarseScale { .. }
            | Warning::BacklogReported { .. }
            | Warning::BugNotReached { .. }
            | Warning::UpgradeAnomaly { .. }
            | Warning::OpenFileHidden { .. }
            | Warning::SavepointClaimed
            | Warning::BugNotNoticed { .. } => return None,
        })
    }
}

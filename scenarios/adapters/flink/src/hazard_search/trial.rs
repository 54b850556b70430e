//! The trials of the hazard search: the ways in which a job is disturbed.
//!
//! The search runs a script on generated input histories (cases), and compares its rows with the
//! expected ones. A fact is a user's statement about a table's data, and a sample is a file of its
//! real records.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use stormglass_flink_rules::HazardKind;

/// One way to disturb a job. A case fails a trial only if it passes without the disturbance, so the
/// trial names the cause.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CheckTrial {
    /// Inserts, updates and deletes in quick succession, without a disturbance.
    Changes,
    /// Several records come between two watermarks and checkpoints, and share a mini-batch.
    Bursts,
    /// A row is behind the watermark. Flink may accept it, drop it, or do as our engine does.
    LateRow,
    /// A row of the table with this index is as late as a fact allows, or as late as a row of its
    /// sample.
    KnownLateness(usize),
    /// One partition of a sample is read after the others. It holds the watermark back.
    SlowPartition,
    /// Processing time passes as event time does.
    Pauses,
    /// Parallel tasks have different speeds.
    Races,
    /// A row arrives after later or simultaneous ones, but not behind the watermark.
    Reordering,
    /// The job dies right after a checkpoint, so it writes no row twice.
    Restart,
    /// The job dies before a checkpoint.
    Crash,
    /// The job dies after it has read a record ahead of other sources or partitions.
    ReplayOrder,
    /// The tables that are looked up change.
    LookupChanges,
    /// The versioned table of a temporal join has deletes.
    VersionDeletes,
    /// The table with this index gets no more records.
    QuietTable(usize),
    /// The changes at a keyed sink are searched for a delete within an update.
    BriefDeletes,
    /// The result is searched for rows that share a key of the sink.
    SharedKeys,
    /// One text has JSON of another shape, or none. Only a failure of the job counts.
    OtherJson,
    /// One record has this fault.
    #[serde(serialize_with = "write_kind", deserialize_with = "read_kind")]
    FaultyRecord(HazardKind),
    /// One change event of the table with this index has a fault that its sample has.
    KnownFault(
        usize,
        #[serde(serialize_with = "write_kind", deserialize_with = "read_kind")] HazardKind,
    ),
}

fn write_kind<S: Serializer>(kind: &HazardKind, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(kind.name())
}

fn read_kind<'de, D: Deserializer<'de>>(deserializer: D) -> Result<HazardKind, D::Error> {
    let name = String::deserialize(deserializer)?;
    let kind = HazardKind::ALL.iter().copied().find(|kind| kind.name() == name);
    kind.ok_or_else(|| de::Error::custom(format!("`{name}` is no hazard")))
}

impl CheckTrial {
    /// Returns the hazard that the trial shows, unless that depends on the plan.
    pub fn hazard(self) -> Option<HazardKind> {
        Some(match self {
            CheckTrial::Changes
            | CheckTrial::Bursts
            | CheckTrial::LateRow
            | CheckTrial::OtherJson
            | CheckTrial::Pauses
            | CheckTrial::Restart => return None,
            CheckTrial::Races => HazardKind::Disorder,
            CheckTrial::Reordering | CheckTrial::SlowPartition => HazardKind::ArrivalOrder,
            CheckTrial::KnownLateness(_) => HazardKind::LateRows,
            CheckTrial::Crash | CheckTrial::ReplayOrder => HazardKind::Recovery,
            CheckTrial::LookupChanges => HazardKind::NonDeterministic,
            CheckTrial::VersionDeletes => HazardKind::VersionTime,
            CheckTrial::QuietTable(_) => HazardKind::StuckWatermark,
            CheckTrial::BriefDeletes => HazardKind::BriefDelete,
            CheckTrial::SharedKeys => HazardKind::SinkKey,
            CheckTrial::FaultyRecord(kind) | CheckTrial::KnownFault(_, kind) => kind,
        })
    }

    /// Whether the trial tests late rows. In all other trials, a late row invalidates the case.
    pub(super) fn has_late_rows(self) -> bool {
        use HazardKind::{LateRows, VersionTime, Watermark};
        self == CheckTrial::LateRow
            || matches!(self.hazard(), Some(LateRows | VersionTime | Watermark))
    }
}

/// The engine that runs a case, and the source of the expected rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CheckBasis {
    /// Our engine, against the batch result of the query.
    #[default]
    Stormglass,
    /// Flink, against the batch result of the query.
    Flink,
    /// Flink, against its own run without the disturbance.
    FlinkUndisturbed,
}

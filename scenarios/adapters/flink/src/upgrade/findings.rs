//! The findings of an upgrade check: what happens to each state, and why.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

pub use stormglass_reference_sql::schedule::SinkChanges;
use stormglass_sim::units::Names;

use self::StateEffect::*;

/// The point at which the start of the new job from the savepoint fails.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Names)]
pub enum RefusalPhase {
    Submission,
    #[name = "task start"]
    TaskStart,
    Running,
}

/// The effect of an upgrade on a state, from harmless to severe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum StateEffect {
    Kept,
    /// No result depends on the state.
    Dropped,
    /// The state follows the rules of the old job.
    Stale,
    /// A sink has rows of the old job that the new one does not retract.
    Outdated,
    Expired,
    /// One result is published in two parts.
    Split,
    Replayed,
    Lost,
    Doubled,
    /// The new job misinterprets the state.
    Mixed,
    Refused(RefusalPhase),
}

impl StateEffect {
    /// The harmful effects that Flink does not report as an error.
    pub const SILENT: [Self; 7] = [Outdated, Expired, Split, Replayed, Lost, Doubled, Mixed];

    pub fn name(self) -> &'static str {
        match self {
            Kept => "kept",
            Dropped => "dropped",
            Stale => "stale",
            Outdated => "outdated",
            Expired => "expired",
            Split => "split",
            Replayed => "replayed",
            Lost => "lost",
            Doubled => "doubled",
            Mixed => "mixed",
            Refused(_) => "refused",
        }
    }

    pub fn is_harmful(self) -> bool {
        self > Stale
    }
}

/// The reason for an effect. Pairs have the old value first.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum UpgradeCause {
    /// No operator of the new job has the id.
    Unclaimed,
    /// This operator has the id, but no state of the name.
    Unread(&'static str),
    MaxParallelism([u32; 2]),
    /// The saved maximum, and the new parallelism.
    Parallelism([u32; 2]),
    /// A native savepoint is restored with another state backend.
    Backend,
    KeyType([String; 2]),
    StateType([String; 2]),
    /// Partial matches have this variable, which the new pattern lacks.
    Variable(String),
    KeyMeaning([String; 2]),
    Meaning([String; 2]),
    /// Each key keeps its old number of rows.
    Length([i64; 2]),
    /// The rules that only one of the jobs has.
    Rules([Vec<String>; 2]),
    /// As `Rules`, for rules that also decide which retractions arrive.
    Retractions([Vec<String>; 2]),
    /// The key, conditions or columns with which each job writes to a sink.
    OldRows([String; 2]),
    /// The old job did not write to the place of a sink.
    NewSink,
    /// A new operator misses the records before the stop.
    StartsEmpty,
    /// The state starts empty, and all its sources start again.
    Rebuilt,
    /// This number of records of a topic or path is read a second time.
    Rereads(String, usize),
    Skips(String, usize),
    /// A source without state starts at the committed offsets of its group.
    GroupOffsets,
    /// A source without state starts at the end of its input.
    LatestOffsets,
    /// A Kafka source also reads this topic of its state.
    StillReads(String),
    /// This number of keys expires during the pause.
    Pause(usize),
    Drain,
    /// The reason that a real Flink reported.
    Reported(String),
}

/// The state of one operator after an upgrade.
#[derive(Clone, Debug, Default)]
pub struct StateFinding {
    /// Flink's name of the operator.
    pub operator: &'static str,
    /// The operator's name in SQL terms. The name of `table` can follow it.
    pub sql_name: &'static str,
    pub table: Option<String>,
    /// Flink's names of its main states.
    pub states: Vec<&'static str>,
    /// Whether the operator and its location are those of the new script.
    pub is_new: bool,
    pub location: Range<usize>,
    /// Empty if the state is kept.
    pub effects: Vec<(StateEffect, UpgradeCause)>,
}

/// A start of the new job from the savepoint.
#[derive(Clone, Debug, Default)]
pub struct RestoreAttempt {
    pub ignores_unclaimed: bool,
    pub states: Vec<StateFinding>,
    /// The sinks whose contents do not fit the new job.
    pub sinks: Vec<StateFinding>,
    /// The sinks downstream of a finding, whose rows are expected to differ.
    pub affected_sinks: BTreeSet<String>,
    /// For each sink that an uninterrupted job gets right: whether its final table after the
    /// upgrade equals the new script's batch result.
    pub equals_batch_result: BTreeMap<String, bool>,
    /// The final tables after the upgrade, and those of an uninterrupted job. Only for updating
    /// sinks that differ at the stop; for the others, the changes suffice.
    pub tables: [SinkChanges; 2],
    /// The changes after the start; `None` if the job did not run.
    pub outputs: Option<SinkChanges>,
    /// The error of the restored job, on records that the uninterrupted job processes.
    pub failure: Option<String>,
    /// A wrong step of an operator, unless state is read with another meaning.
    pub violation: Option<String>,
    /// The sinks downstream of a changed operator with restored keys that could not be audited.
    pub unaudited: BTreeSet<String>,
    /// Whether our operators cannot misread the state exactly as Flink's do.
    pub has_inexact_rows: bool,
    /// Whether only Flink has checked the states, so that a change of their meaning is unknown.
    pub is_unmodelled: bool,
}

impl RestoreAttempt {
    pub fn effects(&self) -> impl Iterator<Item = StateEffect> {
        self.states.iter().flat_map(|state| &state.effects).map(|(effect, _)| *effect)
    }

    /// Returns the first phase that fails.
    pub fn refusal(&self) -> Option<RefusalPhase> {
        let phases = self.effects().filter_map(|effect| match effect {
            Refused(phase) => Some(phase),
            _ => None,
        });
        phases.min().or(self.failure.as_ref().map(|_| RefusalPhase::Running))
    }
}

/// All results of checking one upgrade: the old job stops with a savepoint, and the new job starts
/// from it.
#[derive(Clone, Debug, Default)]
pub struct UpgradeFindings {
    /// The start with the given value of `ignore-unclaimed-state`, then that with the other value
    /// if there is unclaimed state.
    pub attempts: Vec<RestoreAttempt>,
    /// The chains of operators of the old and of the new job.
    pub chains: [Vec<Vec<&'static str>>; 2],
    /// The changes of the old job, including those of a drain.
    pub before: SinkChanges,
    /// The changes after the time of the stop, if the new job had run from the first record.
    pub uninterrupted: SinkChanges,
    /// The changes after the stop, if the new job had been stopped and restored unchanged.
    pub restarted: Option<SinkChanges>,
    /// The errors of the old and of the new job on the records, without any upgrade.
    pub input_errors: [Option<String>; 2],
    /// A difference from the specification of an operator or the batch result of a sink, without
    /// any upgrade.
    pub violation: Option<String>,
    /// The version of Flink, if the jobs have run there.
    pub flink: Option<String>,
    /// A sink whose table is wrong on Flink without any upgrade, and right with our operators.
    pub wrong_on_flink: Option<String>,
    /// Operators, connectors and settings for which no upgrade was recorded on a real Flink.
    pub unrecorded: Vec<String>,
    /// Whether the operators of the two jobs differ.
    pub is_changed: bool,
    /// The keys of the options that differ, by table.
    pub changed_options: BTreeMap<String, BTreeSet<String>>,
    /// A source or an updated sink with another address, which may have other contents.
    pub moved_table: Option<String>,
    /// A user-defined function whose class is replaced, in a job with keyed state.
    pub replaced_function: Option<String>,
    /// Keys of the settings that have no effect on these findings.
    pub passed_over: Vec<String>,
}

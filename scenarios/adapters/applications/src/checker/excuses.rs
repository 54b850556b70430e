//! The excuses of applications, and their evidence: what the run's history shows, and what the
//! runs without faults have shown.

use stormglass_verdict::decision::RunFindings;
use stormglass_verdict::excuse::{Effect, Excuse, ExcuseTable};
use stormglass_verdict::finding::Invariant;

use crate::cause::Cause;
use crate::checker::{ApplicationFinding, InconclusiveKind};
use crate::rows::Parts;
use crate::storm::bug::TopologyBugKind;
use crate::storm::trace::state_sink;

#[cfg(test)]
mod tests;

pub(crate) type Findings = RunFindings<ApplicationFinding>;

/// All excuses of applications. The first that applies to a finding takes it.
pub static EXCUSES: ExcuseTable<ApplicationFinding> = &[
    &IGNORED,
    &BATCH_ABSORBED,
    &REPEATS_UNKNOWN,
    &RECORDS_PENDING,
    &DEAD_LETTERS,
    &CLOCK_DRIFT,
    &FOLLOWS_TOPOLOGY_BUG,
];

/// The names of `--ignore`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ignored(pub(crate) Vec<String>);

/// This exactly-once sink has all rows of the run without faults, and no others.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ExactSink(pub(crate) String);

/// Records were delivered again, which this sink's guarantee permits. The run without faults that
/// shows the effect of that has not ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct UnknownRepeats(pub(crate) String);

/// This bolt still holds records at the end.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PendingRecords(pub(crate) String);

/// A write was refused, and each of these missing rows of a sink has a dead letter.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DeadLetters {
    pub(crate) sink: String,
    pub(crate) rows: usize,
}

/// In these parts of a sink, a later run without faults differs from the first.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Drift {
    pub(crate) sink: String,
    pub(crate) parts: Parts,
}

const IGNORED: Excuse<ApplicationFinding> = Excuse {
    name: "ignored",
    covers: &[Invariant::NoLoss, Invariant::NoDuplicate],
    rule: "`--ignore` names the component of a Storm topology that has the bug.",
    effect: Effect::Permitted(|finding, findings| {
        let Cause::Storm(bug) = &finding.cause else { return false };
        findings.evidence.all().any(|Ignored(names)| names.contains(&bug.component))
    }),
};

const BATCH_ABSORBED: Excuse<ApplicationFinding> = Excuse {
    name: "batch-absorbed",
    covers: &[Invariant::NoDuplicate],
    rule: "A failed attempt of a Trident batch does not change an aggregate such as a maximum. All \
           final values of that state must be those of the run without faults.",
    effect: Effect::Permitted(|finding, findings| {
        let Cause::Storm(bug) = &finding.cause else { return false };
        bug.kind == TopologyBugKind::BatchCountedTwice
            && findings.evidence.all().any(|ExactSink(sink)| *sink == state_sink(&bug.component))
    }),
};

const REPEATS_UNKNOWN: Excuse<ApplicationFinding> = Excuse {
    name: "repeats-unknown",
    covers: &[Invariant::SameRows],
    rule: "At least once, a record that is delivered again can change a row. The sink must have \
           such rows, and no run without faults has shown which changes are possible.",
    effect: Effect::Inconclusive(|finding, findings| {
        let wrong = finding.sink.as_ref()?;
        let is_unknown = findings.evidence.all().any(|UnknownRepeats(sink)| *sink == wrong.name);
        (is_unknown && wrong.has_unexpected_rows()).then_some(InconclusiveKind::RepeatsUnknown)
    }),
};

const RECORDS_PENDING: Excuse<ApplicationFinding> = Excuse {
    name: "records-pending",
    covers: &[Invariant::SameRows],
    rule: "The rows of records that a bolt still holds are late, not lost. Only missing rows are \
           covered.",
    effect: Effect::Inconclusive(|finding, findings| {
        let PendingRecords(bolt) = findings.evidence.first()?;
        let has_surplus = finding.sink.as_ref()?.difference.has_surplus();
        (!has_surplus).then(|| InconclusiveKind::Pending(Some(bolt.clone())))
    }),
};

pub(crate) const DEAD_LETTERS: Excuse<ApplicationFinding> = Excuse {
    name: "dead-letters",
    covers: &[Invariant::SameRows],
    rule: "After a refused write, an application may set a record aside. Each missing row needs a \
           new row in a sink that is not compared, which names its record if the row does.",
    effect: Effect::Permitted(|finding, findings| {
        let Some(wrong) = &finding.sink else { return false };
        let mut letters = findings.evidence.all::<DeadLetters>();
        let letters = letters.find(|letters| letters.sink == wrong.name);
        letters.is_some_and(|letters| wrong.difference.missing.len() <= letters.rows)
            && !wrong.difference.has_surplus()
    }),
};

const CLOCK_DRIFT: Excuse<ApplicationFinding> = Excuse {
    name: "clock-drift",
    covers: &[Invariant::SameRows],
    rule: "On the real clock, a row can contain the minute. The sink must have unexpected rows, \
           and must also differ in a further run without faults.",
    effect: Effect::Inconclusive(|finding, findings| {
        let wrong = finding.sink.as_ref().filter(|wrong| wrong.has_unexpected_rows())?;
        let drift = findings.evidence.all::<Drift>().find(|drift| drift.sink == wrong.name)?;
        Some(InconclusiveKind::DependsOnTiming(drift.sink.clone(), drift.parts.clone()))
    }),
};

const FOLLOWS_TOPOLOGY_BUG: Excuse<ApplicationFinding> = Excuse {
    name: "follows-topology-bug",
    covers: &[Invariant::SameRows, Invariant::NoLoss, Invariant::Progress],
    rule: "A bug in a component of a Storm topology makes rows wrong. It is unknown which bolt \
           writes to which sink, so the bug stands for all of them.",
    effect: Effect::Symptom(|finding, findings| {
        let is_bug = |finding: &ApplicationFinding| matches!(finding.cause, Cause::Storm(_));
        !is_bug(finding) && findings.violations.iter().any(is_bug)
    }),
};

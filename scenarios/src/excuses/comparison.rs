//! The excuses of jobs that have no oracle, and are compared with runs without faults: jars, jobs
//! with subprocesses, and applications. The evidence comes from those runs and from the history.

use stormglass_format::budget::Name;
use stormglass_verdict::excuse::{Effect, Excuse};
use stormglass_verdict::finding::{Finding, Invariant, Subject, Violation};
use stormglass_verdict::inconclusive::InconclusiveReason;

/// A name of `--ignore`.
#[derive(Debug, PartialEq, Eq)]
pub struct Ignored(pub Name);

/// The state of this component of Trident ends with the values of the run without faults.
#[derive(Debug, PartialEq, Eq)]
pub struct ExactState(pub Name);

/// Records were delivered again, which the guarantee of a sink permits. The run without faults that
/// shows the effect of that has not ended.
#[derive(Debug, PartialEq, Eq)]
pub struct UnknownRepeats {
    /// The name of the sink.
    pub sink: Name,
    /// The reason that the inconclusive verdict gives.
    pub reason: InconclusiveReason,
}

/// A bolt still holds records at the end.
#[derive(Debug, PartialEq, Eq)]
pub struct PendingRecords(pub InconclusiveReason);

/// A write was refused, and each missing row of a sink has a dead letter.
#[derive(Debug, PartialEq, Eq)]
pub struct DeadLetters {
    /// The name of the sink.
    pub sink: Name,
    /// The number of rows that have one.
    pub rows: u64,
}

/// Each operator before this sink gives the same results in a replay without restores.
#[derive(Debug, PartialEq, Eq)]
pub struct SameWithoutRestores(pub Name);

/// A sink whose writes legally depend on order or time, and whose number of rows is right.
#[derive(Debug, PartialEq, Eq)]
pub struct SameRowCount(pub Name);

/// A sink is also wrong in a second run without faults, which has other delays or another clock.
#[derive(Debug, PartialEq, Eq)]
pub struct UnstableSink {
    /// The name of the sink.
    pub sink: Name,
    /// Whether that run lacks rows that no changed row replaces.
    pub loses_rows: bool,
    /// The reason that the inconclusive verdict gives.
    pub reason: InconclusiveReason,
}

pub(super) const IGNORED: Excuse = Excuse {
    name: "ignored",
    covers: &[Invariant::NoLoss, Invariant::NoDuplicate],
    rule: "`--ignore` names the component of a Storm jar that has the bug.",
    effect: Effect::Permitted(|violation, findings| {
        buggy_component(violation)
            .is_some_and(|component| findings.evidence.contains(&Ignored(component.clone())))
    }),
};

pub(super) const BATCH_ABSORBED: Excuse = Excuse {
    name: "batch-absorbed",
    covers: &[Invariant::NoDuplicate],
    rule: "A failed attempt of a Trident batch does not change an aggregate such as a maximum. All \
           final values of that state must be those of the run without faults.",
    effect: Effect::Permitted(|violation, findings| {
        buggy_component(violation)
            .is_some_and(|component| findings.evidence.contains(&ExactState(component.clone())))
    }),
};

pub(super) const REPEATS_UNKNOWN: Excuse = Excuse {
    name: "repeats-unknown",
    covers: &[Invariant::SameRows],
    rule: "At least once, a record that is delivered again can change a row. The sink must have \
           such rows, and no run without faults has shown which changes are possible.",
    effect: Effect::Inconclusive(|violation, findings| {
        let (sink, rows) = violation.finding.wrong_rows()?;
        let mut all = findings.evidence.all::<UnknownRepeats>();
        let unknown = all.find(|unknown| unknown.sink == *sink)?;
        (rows.changed > 0).then(|| unknown.reason.clone())
    }),
};

pub(super) const RECORDS_PENDING: Excuse = Excuse {
    name: "records-pending",
    covers: &[Invariant::SameRows],
    rule: "The rows of records that a bolt still holds are late, not lost. Only missing rows are \
           covered.",
    effect: Effect::Inconclusive(|violation, findings| {
        let PendingRecords(reason) = findings.evidence.first()?;
        let (_, rows) = violation.finding.wrong_rows()?;
        (!rows.has_surplus()).then(|| reason.clone())
    }),
};

/// The excuse of rows that an application has set aside.
pub const DEAD_LETTERS: Excuse = Excuse {
    name: "dead-letters",
    covers: &[Invariant::SameRows],
    rule: "After a refused write, an application may set a record aside. Each missing row needs a \
           new row in a sink that is not compared, which names its record if the row does.",
    effect: Effect::Permitted(|violation, findings| {
        let Some((sink, rows)) = violation.finding.wrong_rows() else { return false };
        let mut all = findings.evidence.all::<DeadLetters>();
        all.any(|letters| letters.sink == *sink && rows.missing <= letters.rows)
            && !rows.has_surplus()
    }),
};

pub(super) const ORDER_OR_TIME: Excuse = Excuse {
    name: "order-or-time",
    covers: &[Invariant::SameRows],
    rule: "Flink does not fix the order of records from several tasks, or the clock. Each operator \
           before the sink of a jar must give the same results in a replay without restores.",
    effect: Effect::Permitted(|violation, findings| {
        let Some((sink, _)) = violation.finding.wrong_rows() else { return false };
        findings.evidence.contains(&SameWithoutRestores(sink.clone()))
    }),
};

pub(super) const ONLY_COUNTED: Excuse = Excuse {
    name: "only-counted",
    covers: &[Invariant::SameRows],
    rule: "If the writes of a jar's sink depend on order or time, no replay gives its table. It \
           must have as many rows as without faults, or one for each row that it has received.",
    effect: Effect::Permitted(|violation, findings| {
        let Some((sink, _)) = violation.finding.wrong_rows() else { return false };
        findings.evidence.contains(&SameRowCount(sink.clone()))
    }),
};

pub(super) const DIFFERS_WITHOUT_FAULTS: Excuse = Excuse {
    name: "differs-without-faults",
    covers: &[Invariant::SameRows],
    rule: "Rows can depend on the delays of messages, or on the real clock. The same sink must \
           differ in a second run without faults. A loss without changed rows needs a loss there.",
    effect: Effect::Inconclusive(|violation, findings| {
        let (sink, rows) = violation.finding.wrong_rows()?;
        let mut all = findings.evidence.all::<UnstableSink>();
        let unstable = all.find(|unstable| unstable.sink == *sink)?;
        (rows.changed > 0 || rows.missing == 0 || unstable.loses_rows)
            .then(|| unstable.reason.clone())
    }),
};

pub(super) const FOLLOWS_TOPOLOGY_BUG: Excuse = Excuse {
    name: "follows-topology-bug",
    covers: &[Invariant::SameRows, Invariant::NoLoss, Invariant::Progress],
    rule: "A bug in a component of a Storm jar makes rows wrong. It is unknown which bolt writes \
           to which sink, so the bug stands for all of them.",
    effect: Effect::Symptom(|violation, findings| {
        let is_bug = |found: &Violation| buggy_component(found).is_some();
        !is_bug(violation) && findings.violations.iter().any(is_bug)
    }),
};

/// Returns the component of a Storm jar that a violation blames.
const fn buggy_component(violation: &Violation) -> Option<&Name> {
    match (&violation.finding, &violation.subject) {
        (Finding::Application { what, .. }, Subject::Component(name)) if what.rows.is_none() => {
            Some(name)
        }
        _ => None,
    }
}

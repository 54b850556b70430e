//! The details of an application's violations and reasons, as reports show and cases store them.

use serde::{Deserialize, Serialize};
use stormglass_format::budget::Name;
use stormglass_kafka_wire::events::Position;
use stormglass_runner::difference::{AnomalyCounts, RowDifference};
use stormglass_sim::time::Instant;
use stormglass_verdict::evidence::AnyValue;
use stormglass_verdict::finding::{ApplicationBug, Finding, Invariant, Subject, Violation};
use stormglass_verdict::inconclusive::{self, InconclusiveReason, Why};

use crate::cause::Cause;
use crate::job::Guarantee;
use crate::ledger::Entry;
use crate::rows::{Parts, Row, Shape};
use crate::storm::bug::TopologyBugKind;

/// A violated guarantee.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ApplicationFinding {
    pub cause: Cause,
    /// `None` if the application did not finish.
    pub sink: Option<WrongSink>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WrongSink {
    pub name: String,
    pub shape: Shape,
    pub guarantee: Guarantee,
    /// Only the differences that the guarantee and `--allow` forbid.
    pub difference: RowDifference<Row>,
    /// The input record of the first missing or repeated row, if the row names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record: Option<(Position, Entry)>,
}

/// A reason why a run does not pass, although nothing is known to be wrong.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InconclusiveKind {
    /// The run did not finish; its [`Ending`](crate::outcome::Ending) says why.
    Incomplete,
    NoOutput,
    /// The first run without faults has written this number of rows, and the second one none.
    StateOutlivesRun {
        rows: usize,
    },
    /// These parts of a sink differ among runs without faults.
    DependsOnTiming(String, Parts),
    /// The sink has rows only in this run, as a dead-letter topic may.
    NewSink(String),
    /// A topology writes to this table or stub, but no input determines the rows.
    UncomparedSink(String),
    NoFaultTookEffect,
    /// All rows of this sink are equal in their compared parts, so a duplicate could hide a loss.
    RowsAlike(String),
    /// Records were redelivered, but the reference run that shows the effect of that did not
    /// finish.
    RepeatsUnknown,
    /// No record of a topology is complete; or this bolt still holds records at the end, which it
    /// does not without faults.
    Pending(Option<String>),
    /// A spout has emitted so much that its further tuples were dropped.
    Silenced,
    /// The rule of `--always` with this name has never been true or false.
    NeverEvaluated(String),
}

impl WrongSink {
    pub fn counts(&self) -> AnomalyCounts {
        self.difference.counts(0, Row::key_text)
    }
}

impl ApplicationFinding {
    /// Returns the details of a finding, if it has any.
    pub fn of(finding: &Finding) -> Option<&ApplicationFinding> {
        let Finding::Application { what, .. } = finding else { return None };
        what.details.get()
    }

    /// Returns the violation of a run that has ended at `at`.
    pub(crate) fn into_violation(self, at: Instant) -> Violation {
        let place = match (&self.cause, &self.sink) {
            (Cause::Storm(bug), _) => Some(Name(bug.component.clone())),
            (
                Cause::RuleViolated { rule: name, .. } | Cause::UnexpectedRows { sink: name, .. },
                _,
            ) => Some(Name(name.clone())),
            (_, sink) => sink.as_ref().map(|sink| Name(sink.name.clone())),
        };
        let what = ApplicationBug {
            invariant: self.invariant(),
            name: match (&self.cause, &self.sink) {
                (Cause::Unknown, None) => "progress",
                (Cause::Unknown, Some(_)) => "wrong-rows",
                (cause, _) => cause.name(),
            },
            rows: self.sink.as_ref().map(WrongSink::counts),
            details: AnyValue::new(self),
        };
        let subject = place.clone().map_or(Subject::Cluster, Subject::Component);
        let finding = Finding::Application { place: place.unwrap_or(Name(String::new())), what };
        Violation { subject, finding, at, events: Vec::new() }
    }

    pub fn invariant(&self) -> Invariant {
        match (&self.cause, &self.sink) {
            (
                Cause::StaleChangelog | Cause::FailedTuples { .. } | Cause::RefusedRecords { .. },
                _,
            ) => Invariant::Hazard,
            (Cause::RuleViolated { .. }, _) => Invariant::Always,
            (Cause::UnexpectedRows { .. }, _) => Invariant::ExpectedRows,
            (_, Some(_)) => Invariant::SameRows,
            (Cause::Storm(bug), _) if bug.kind == TopologyBugKind::BatchCountedTwice => {
                Invariant::NoDuplicate
            }
            (Cause::Storm(_) | Cause::OffsetReset, _) => Invariant::NoLoss,
            (_, None) => Invariant::Progress,
        }
    }
}

impl InconclusiveKind {
    /// Returns the details of a reason, if it has any.
    pub fn of(reason: &InconclusiveReason) -> Option<&InconclusiveKind> {
        let Why::Application { details } = &reason.why else { return None };
        details.get()
    }
}

impl From<InconclusiveKind> for InconclusiveReason {
    fn from(kind: InconclusiveKind) -> InconclusiveReason {
        let cause = match kind {
            InconclusiveKind::NoFaultTookEffect => inconclusive::Cause::Vacuous,
            _ => inconclusive::Cause::Undecided,
        };
        InconclusiveReason::new(cause, Why::Application { details: AnyValue::new(kind) })
    }
}

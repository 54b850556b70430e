//! Each excuse applies where its cause reaches, and a real bug beside that cause still fails.

use std::any::Any;
use std::fmt::Debug;

use stormglass_runner::difference::RowDifference;

use super::*;
use crate::checker::WrongSink;
use crate::job::Guarantee;
use crate::rows::{Row, Shape};
use crate::storm::bug::TopologyBug;

fn wrong_rows(sink: &str, missing: usize, unexpected: usize) -> ApplicationFinding {
    let rows = |count| vec![Row { key: "a".into(), value: 1.into(), written: None }; count];
    let sink = WrongSink {
        name: sink.into(),
        shape: Shape::Stream,
        guarantee: Guarantee::AtLeastOnce,
        difference: RowDifference {
            missing: rows(missing),
            repeated: Vec::new(),
            unexpected: rows(unexpected),
        },
        record: None,
    };
    ApplicationFinding { cause: Cause::Unknown, sink: Some(sink) }
}

fn bug(kind: TopologyBugKind, component: &str) -> ApplicationFinding {
    let component = component.into();
    let bug = TopologyBug { kind, component, path: Vec::new(), evidence: Vec::new() };
    ApplicationFinding { cause: Cause::Storm(bug), sink: None }
}

fn with(fact: impl Any + Debug + Eq + Send + Sync) -> Findings {
    let mut findings = Findings::default();
    findings.evidence.add(fact);
    findings
}

/// Returns the cause of an excuse, a finding that it explains, and some that it does not.
fn example(excuse: &str) -> (Findings, ApplicationFinding, Vec<ApplicationFinding>) {
    use TopologyBugKind::{BatchCountedTwice, NoAck};
    let out = || "out".to_string();
    match excuse {
        "ignored" => (
            with(Ignored(vec!["count".into()])),
            bug(NoAck, "count"),
            vec![bug(NoAck, "split"), wrong_rows("out", 1, 0)],
        ),
        "batch-absorbed" => (
            with(ExactSink(state_sink("max"))),
            bug(BatchCountedTwice, "max"),
            vec![bug(BatchCountedTwice, "sum"), bug(NoAck, "max")],
        ),
        "repeats-unknown" => (
            with(UnknownRepeats(out())),
            wrong_rows("out", 1, 1),
            vec![wrong_rows("out", 1, 0), wrong_rows("other", 1, 1)],
        ),
        "records-pending" => (
            with(PendingRecords("window".into())),
            wrong_rows("out", 1, 0),
            vec![wrong_rows("out", 1, 1), bug(NoAck, "split")],
        ),
        "dead-letters" => (
            with(DeadLetters { sink: out(), rows: 1 }),
            wrong_rows("out", 1, 0),
            vec![wrong_rows("out", 2, 0), wrong_rows("out", 1, 1), wrong_rows("other", 1, 0)],
        ),
        "clock-drift" => (
            with(Drift { sink: out(), parts: Parts::from(["value".into()]) }),
            wrong_rows("out", 1, 1),
            vec![wrong_rows("out", 1, 0), wrong_rows("other", 1, 1)],
        ),
        "follows-topology-bug" => (
            Findings { violations: vec![bug(NoAck, "split")], ..Findings::default() },
            wrong_rows("out", 1, 0),
            vec![bug(NoAck, "count")],
        ),
        _ => panic!("the excuse `{excuse}` needs an example"),
    }
}

#[test]
fn each_excuse_applies_only_with_its_cause_and_leaves_the_bugs_beside_it() {
    for excuse in EXCUSES {
        let (cause, explained, bugs) = example(excuse.name);
        excuse.assert_bounds(EXCUSES, &cause, &explained, &bugs);
    }
}

//! The kinds of bug that are found in a Storm topology, with their evidence.

use serde::{Deserialize, Serialize};
use stormglass_sim::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TopologyBugKind {
    NotSerializable,
    ChangedAfterEmit,
    WindowOutlastsTimeout,
    NoAck,
    NoAnchor,
    AckBeforeWork,
    /// A record has failed in each of several attempts.
    FailsAgainAndAgain,
    NoReplay,
    StateInField,
    BatchCountedTwice,
    /// A state has skipped a batch that came again with other tuples.
    BatchChanged,
}

impl TopologyBugKind {
    pub fn name(self) -> &'static str {
        match self {
            TopologyBugKind::NotSerializable => "not-serializable",
            TopologyBugKind::ChangedAfterEmit => "changed-after-emit",
            TopologyBugKind::WindowOutlastsTimeout => "window-outlasts-timeout",
            TopologyBugKind::NoAck => "no-ack",
            TopologyBugKind::NoAnchor => "no-anchor",
            TopologyBugKind::AckBeforeWork => "ack-before-work",
            TopologyBugKind::FailsAgainAndAgain => "fails-again-and-again",
            TopologyBugKind::NoReplay => "no-replay",
            TopologyBugKind::StateInField => "state-in-field",
            TopologyBugKind::BatchCountedTwice => "batch-counted-twice",
            TopologyBugKind::BatchChanged => "batch-changed",
        }
    }

    /// Returns the bug that a Storm or Kryo exception indicates.
    pub(crate) fn of_error(error: &str) -> Option<TopologyBugKind> {
        let has = |texts: &[&str]| texts.iter().any(|text| error.contains(text));
        if has(&["Class is not registered", "NotSerializableException", "KryoException"]) {
            Some(TopologyBugKind::NotSerializable)
        } else {
            has(&["is more than topology.message.timeout.secs"])
                .then_some(TopologyBugKind::WindowOutlastsTimeout)
        }
    }
}

/// One tuple on a record's path through the topology.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Hop {
    pub at: Instant,
    pub from: String,
    pub to: String,
    pub values: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TopologyBug {
    pub kind: TopologyBugKind,
    pub component: String,
    /// The path from the spout to the first tuple that shows the bug.
    pub path: Vec<Hop>,
    /// An error message, or the expected and the actual value.
    pub evidence: Vec<String>,
}

impl TopologyBug {
    pub(crate) fn new(
        kind: TopologyBugKind,
        component: &str,
        evidence: Vec<String>,
    ) -> TopologyBug {
        TopologyBug { kind, component: component.into(), path: Vec::new(), evidence }
    }
}

//! The mistakes of a topology.

use serde::{Deserialize, Serialize};
use stormglass_sim::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MistakeKind {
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

impl MistakeKind {
    pub fn name(self) -> &'static str {
        match self {
            MistakeKind::NotSerializable => "not-serializable",
            MistakeKind::ChangedAfterEmit => "changed-after-emit",
            MistakeKind::WindowOutlastsTimeout => "window-outlasts-timeout",
            MistakeKind::NoAck => "no-ack",
            MistakeKind::NoAnchor => "no-anchor",
            MistakeKind::AckBeforeWork => "ack-before-work",
            MistakeKind::FailsAgainAndAgain => "fails-again-and-again",
            MistakeKind::NoReplay => "no-replay",
            MistakeKind::StateInField => "state-in-field",
            MistakeKind::BatchCountedTwice => "batch-counted-twice",
            MistakeKind::BatchChanged => "batch-changed",
        }
    }

    /// Returns the mistake that an exception of Storm or Kryo stands for.
    pub(crate) fn of_error(error: &str) -> Option<MistakeKind> {
        let has = |texts: &[&str]| texts.iter().any(|text| error.contains(text));
        if has(&["Class is not registered", "NotSerializableException", "KryoException"]) {
            Some(MistakeKind::NotSerializable)
        } else {
            has(&["is more than topology.message.timeout.secs"])
                .then_some(MistakeKind::WindowOutlastsTimeout)
        }
    }
}

/// One tuple on the way of a record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Hop {
    pub at: Instant,
    pub from: String,
    pub to: String,
    pub values: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Mistake {
    pub kind: MistakeKind,
    pub component: String,
    /// The way from the spout to the first tuple that shows the mistake.
    pub path: Vec<Hop>,
    /// An error, or a right value and the wrong one.
    pub evidence: Vec<String>,
}

impl Mistake {
    pub(crate) fn new(kind: MistakeKind, component: &str, evidence: Vec<String>) -> Mistake {
        Mistake { kind, component: component.into(), path: Vec::new(), evidence }
    }
}

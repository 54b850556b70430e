//! The calls that operators make to the embedded database, HTTP stubs and files. One of them can
//! fail in each run.
//!
//! The class `stormglass.sandbox.FailedCalls` counts them, so each replay of a session fails alike.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::units::Names;

/// The highest [`CallPlan::nth`]. A few calls take a sink from its first write to its commit.
const MAX_NTH: u64 = 4;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Names)]
#[names(what = "a failure of a call", plural = "failures")]
pub enum CallFailure {
    #[default]
    None,
    /// An exception without an effect.
    Fail,
    /// An exception after the effect.
    LoseAnswer,
    /// An exception in this call and in each later one on its connection or stream.
    BreakHandle,
    /// A recurring delay of three seconds, only on the job's own threads.
    Hang,
}

/// Chooses the call that fails: the `nth` after the sources have read `after_reads` different
/// records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct CallPlan {
    pub how: CallFailure,
    pub after_reads: u64,
    pub nth: u64,
}

impl CallPlan {
    /// Returns the plan of a seed for an input of this many records.
    pub(crate) fn draw(how: CallFailure, seed: u64, records: u64) -> Option<CallPlan> {
        let random = fingerprint(&seed.to_le_bytes());
        let (after_reads, nth) = (random / MAX_NTH % (records + 1), 1 + random % MAX_NTH);
        // After the last record no later write can reveal an error, so half of the plans aim there.
        let (after_reads, nth) = if random >> 63 == 1 { (records, 1) } else { (after_reads, nth) };
        (how != CallFailure::None).then_some(CallPlan { how, after_reads, nth })
    }
}

/// A call that has failed.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct FailedCall {
    /// Label of the operator.
    pub operator: String,
    /// The innermost frame of the user's code.
    pub place: Option<String>,
}

/// The systems that a session has called, such as `database`, each with its failed call.
pub type CalledSystems = BTreeMap<String, Option<FailedCall>>;

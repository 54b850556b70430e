//! Words for restarts and recovery times.

use stormglass_format::scenario::RecoveryMechanism;
use stormglass_scenarios::outcome::{
    RecoveryFacts, RecoveryTime, RestartFacts, RestartReason, UnknownRecovery,
};

use crate::words;

/// Why a job restarted: `worker-1: no heartbeat`.
pub fn reason(restart: &RestartFacts) -> String {
    match &restart.reason {
        RestartReason::Suspected(worker, why) => format!("{worker}: {}", why.text()),
        RestartReason::CheckpointFailed(why) => format!("checkpoint failed: {}", why.text()),
        RestartReason::CheckpointUnreadable => "checkpoint unreadable".to_string(),
        RestartReason::NewLeader => "new leader found the job not running".to_string(),
        RestartReason::Operation => "requested by an operation".to_string(),
        RestartReason::Spread => "tasks spread over returned workers".to_string(),
        RestartReason::Load => "tasks moved to balance the load".to_string(),
        RestartReason::Unexplained => "no reason observed".to_string(),
    }
}

/// The state from which a job restarted.
pub fn origin(restart: &RestartFacts, mechanism: RecoveryMechanism) -> String {
    let other = match mechanism {
        RecoveryMechanism::Changelog | RecoveryMechanism::ActiveReplication => "changelog",
        RecoveryMechanism::StatefulBolts => "empty state",
        _ if mechanism.takes_checkpoints() => "empty state",
        _ => "committed offsets",
    };
    restart.checkpoint.map_or(other.to_string(), |id| format!("chk{id}"))
}

/// A recovery time, or `unknown`; none if there is none to report.
pub fn time(time: RecoveryTime) -> Option<String> {
    match time {
        RecoveryTime::NotMeasured | RecoveryTime::NoFaults => None,
        RecoveryTime::Known(time) => Some(words::span(time)),
        RecoveryTime::Unknown(_) => Some("unknown".to_string()),
    }
}

/// Why a recovery time is unknown.
pub const fn unknown(why: UnknownRecovery) -> &'static str {
    match why {
        UnknownRecovery::NotRecovered => "the run ended before the job had recovered",
        UnknownRecovery::JobEnded => "the job was stopped before it had recovered",
        UnknownRecovery::BaselineUnfinished => {
            "the job does not keep up with its input or does not finish, even without faults"
        }
        UnknownRecovery::BaselineRestarts => "the job fails and restarts, even without faults",
        UnknownRecovery::BaselineSilent => "the job publishes nothing, even without faults",
    }
}

/// The number of runs with an unknown recovery time among all, with the reason of the first one.
pub fn unknown_in((runs, first): (u64, UnknownRecovery), all: u64) -> String {
    let (runs, all) = (words::count(runs), words::plural(all, "run"));
    format!("recovery time is unknown in {runs} of {all}, which are left out: {}", unknown(first))
}

/// The restarts of a recovery, and whether the input ended during it.
pub fn note(recovery: &RecoveryFacts) -> String {
    let restarts = match recovery.generations.len() {
        0 => "no restart".to_string(),
        number => words::plural(number as u64, "restart"),
    };
    match recovery.outlasts_input && recovery.unknown.is_none() {
        true => format!("{restarts}, the input ended first"),
        false => restarts,
    }
}

/// The number of a fault, if there is one.
pub fn fault(number: Option<usize>) -> String {
    number.map_or("-".to_string(), |number| number.to_string())
}

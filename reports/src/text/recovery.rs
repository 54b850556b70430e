//! Messages about restarts and recovery times.

use stormglass_format::scenario::{RecoveryMechanism, UnknownRecovery};
use stormglass_scenarios::outcome::{
    RecoveryFacts, RecoveryTime, RestartFacts, RestartReason, RunOutcome, UpgradeFacts,
};

use crate::text::words;

/// Describes why a job restarted: `worker-1: no heartbeat`.
pub fn restart_reason(restart: &RestartFacts) -> String {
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

/// Describes the state from which a job restarted.
pub fn restore_source(restart: &RestartFacts, mechanism: RecoveryMechanism) -> String {
    named_restore_source(restart, mechanism, restart.checkpoint.map(|id| format!("chk{id}")))
}

/// Describes that state with the given name for the restored checkpoint.
pub(crate) fn named_restore_source(
    restart: &RestartFacts,
    mechanism: RecoveryMechanism,
    checkpoint: Option<String>,
) -> String {
    let without_checkpoint = match mechanism {
        RecoveryMechanism::Changelog | RecoveryMechanism::ActiveReplication => "changelog",
        RecoveryMechanism::StatefulBolts => "empty state",
        _ if mechanism.takes_checkpoints() => "empty state",
        _ => "committed offsets",
    };
    let state = checkpoint.unwrap_or(without_checkpoint.to_string());
    match restart.spared {
        Some(tasks) => {
            format!(
                "{state}, {} not restarted",
                crate::text::words::plural(tasks.get().into(), "task")
            )
        }
        None => state,
    }
}

/// Formats a recovery time, possibly as `unknown`. Returns `None` if there is nothing to report.
pub fn format_time(time: RecoveryTime) -> Option<String> {
    match time {
        RecoveryTime::NotMeasured | RecoveryTime::NoFaults => None,
        RecoveryTime::Known(time) => Some(words::span(time)),
        RecoveryTime::Unknown(_) => Some("unknown".to_string()),
    }
}

/// Names the fault with which the longest recovery began, if any: ` after fault 2 (crash)`.
pub fn fault_of_longest(outcome: &RunOutcome) -> String {
    let number = outcome.longest_recovery().and_then(|recovery| recovery.fault);
    match outcome.faults.iter().find(|fault| Some(fault.number) == number) {
        Some(fault) => {
            format!(" after fault {} ({})", fault.number, fault.planned.action.kind().name())
        }
        None => String::new(),
    }
}

/// Explains why a recovery time could not be measured.
pub const fn unknown_reason(why: UnknownRecovery) -> &'static str {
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

/// Describes how many of `total` runs have an unknown recovery time, with the reason for the first.
pub fn unknown_runs_note((runs, first): (u64, UnknownRecovery), total: u64) -> String {
    let (runs, all_runs) = (words::count(runs), words::plural(total, "run"));
    format!(
        "recovery time is unknown in {runs} of {all_runs}, which are left out: {}",
        unknown_reason(first)
    )
}

/// Whether the job was down for the upgrade during a part of the recovery.
fn interrupts(upgrade: &UpgradeFacts, recovery: &RecoveryFacts) -> bool {
    upgrade.stopped_at < recovery.began + recovery.length()
        && recovery.began < upgrade.reading_at.unwrap_or(upgrade.at)
}

/// Says for each upgrade whether its downtime is part of a recovery.
pub fn upgrade_notes(outcome: &RunOutcome) -> Vec<String> {
    let note = |upgrade: &UpgradeFacts| {
        let (from, to) = (upgrade.stopped_at, upgrade.reading_at.unwrap_or(upgrade.at));
        let effect = match outcome.recoveries.iter().any(|recovery| interrupts(upgrade, recovery)) {
            true => "during a recovery, whose phases include this downtime",
            false => "as it does without faults, so this downtime is not counted",
        };
        let (from, to) = (words::instant(from), words::instant(to));
        format!("an upgrade stopped the job from {from} to {to}, {effect}")
    };
    outcome.upgrades.iter().filter(|_| outcome.recovery_time.known().is_some()).map(note).collect()
}

/// Describes the number of restarts and upgrades in a recovery, and whether the input ended first.
pub fn restarts_note(recovery: &RecoveryFacts, outcome: &RunOutcome) -> String {
    let upgrades = outcome.upgrades.iter().filter(|upgrade| interrupts(upgrade, recovery)).count();
    let restarts = match (recovery.generations.len() as u64, upgrades as u64) {
        (0, 0) => "no restarts".to_string(),
        (restarts, 0) => words::plural(restarts, "restart"),
        (0, upgrades) => words::plural(upgrades, "upgrade"),
        (restarts, upgrades) => {
            [words::plural(restarts, "restart"), words::plural(upgrades, "upgrade")].join(", ")
        }
    };
    match recovery.outlasts_input && recovery.unknown.is_none() {
        true => format!("{restarts}, the input ended first"),
        false => restarts,
    }
}

/// Formats a fault number, or `-` if there is none.
pub fn fault_number(number: Option<usize>) -> String {
    number.map_or("-".to_string(), |number| number.to_string())
}

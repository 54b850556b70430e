//! Settles the warnings of the class `suspicion`, each by further runs.
//!
//! A suspicion that they confirm is a hazard, and one that they refute stays a warning. If they do
//! neither, the run is inconclusive.

use std::collections::BTreeMap;

use stormglass_api::topology::Component;
use stormglass_cluster::probes::Probe;
use stormglass_format::allowance::WarningClass;
use stormglass_format::plan::{Fork, PlannedAction, PlannedFault, Trigger};
use stormglass_format::scenario::{
    EventKind, Guarantee, Operation, PlannedEventTrigger, Target, TriggerEvent,
};
use stormglass_inputs::rows::PublishedRow;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::Finding;

use crate::outcome::RunOutcome;
use crate::outcome::rows::{RowRecording, SinkRows};
use crate::run::checks::warnings;
use crate::run::setup::{RecordOptions, Setup};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Answer {
    Refuted,
    Open,
    Confirmed,
}

/// Makes the further runs for each suspicion of an otherwise passing run.
pub(crate) fn settle(origin: &Setup, outcome: &mut RunOutcome) {
    if origin.record.skips_repetitions || !outcome.findings.is_empty() {
        return;
    }
    let scenario = &origin.scenario;
    let has_expired = !outcome.probes.contains(&(Probe::TransactionExpired.name(), 0));
    for warning in &outcome.warnings.clone() {
        let is_suspicion = warning.class(scenario) == WarningClass::Suspicion;
        if !is_suspicion || warning.is_allowed(&scenario.allow_hazards) {
            continue;
        }
        let answer = match warning {
            Warning::OutageExceedsTransactions { .. } => {
                let sinks = origin.topology.sinks().filter(|sink| sink.has_transactions());
                sinks
                    .map(|sink| crash_expires_outputs(origin, sink))
                    .max()
                    .unwrap_or(Answer::Refuted)
            }
            // The whole runs of the campaign settle it.
            Warning::RecoveryOutlastsTtl { .. } if outcome.is_short_trial => continue,
            Warning::RecoveryOutlastsTtl { .. } => faults_change_rows(origin),
            _ => unreachable!("no run settles `{}`", warning.name()),
        };
        match answer {
            Answer::Refuted
                if !has_expired && matches!(warning, Warning::OutageExceedsTransactions { .. }) =>
            {
                outcome.warnings.retain(|other| other != warning);
            }
            Answer::Refuted => {}
            Answer::Open => outcome.findings.inconclusive_reasons.push(warnings::gap(warning)),
            Answer::Confirmed => {
                outcome.findings.violations.push(warnings::hazard(warning, outcome.ended));
            }
        }
    }
}

/// Runs a setup without its recordings, and without further runs of its own.
fn run_alone(setup: Setup, rows: RowRecording) -> RunOutcome {
    let record = RecordOptions { rows, skips_repetitions: true, ..RecordOptions::default() };
    Setup { record, fail_fast: false, ..setup }.run()
}

/// Whether the job's own delays lose outputs, if a sink crashes between a checkpoint and its
/// commit. A long enough fault outlasts any timeout, so the run's other faults are left out.
fn crash_expires_outputs(origin: &Setup, sink: &Component) -> Answer {
    let completion = TriggerEvent::Observed(EventKind::CheckpointCompleted);
    let mut trigger = PlannedEventTrigger::new(completion, 1);
    // The first checkpoints may have no outputs.
    trigger.since = Some(origin.input_duration().scale(1, 2));
    let mut setup = origin.clone().without_faults();
    setup.plan.faults.push(PlannedFault {
        trigger: Trigger::On(trigger),
        action: PlannedAction::Crash { down: None },
        target: Target::WorkerOf(sink.name.to_string()),
        resolved: None,
    });
    let outcome = run_alone(setup, RowRecording::None);
    if outcome.violations().iter().any(|found| is_expiry(&found.finding)) {
        Answer::Confirmed
    } else if outcome.findings.is_empty() {
        Answer::Refuted
    } else {
        Answer::Open
    }
}

fn is_expiry(finding: &Finding) -> bool {
    match finding {
        Finding::Submitted { finding, .. } => is_expiry(finding),
        _ => matches!(finding, Finding::OutputsExpired { .. }),
    }
}

/// Whether an exactly-once job ends with other rows than those on which two fault-free runs agree.
fn faults_change_rows(origin: &Setup) -> Answer {
    if origin.scenario.guarantee != Guarantee::ExactlyOnce {
        return Answer::Refuted;
    }
    // A fault can move the point of a stop, and a run without faults has an upgrade's downtime too.
    let mut operations = origin.plan.operations.iter().map(|planned| &planned.operation);
    if origin.upgrade.is_some()
        || operations.any(|operation| matches!(operation, Operation::StopWithSavepoint { .. }))
    {
        return Answer::Open;
    }
    let fault_free = origin.clone().without_faults();
    let expected = tables(fault_free.clone());
    if tables(origin.clone()) == expected {
        return Answer::Refuted;
    }
    let mut with_other_delays = fault_free;
    with_other_delays.plan.forks = vec![Fork { at: Instant::ZERO, n: 1 }];
    if tables(with_other_delays) == expected { Answer::Confirmed } else { Answer::Open }
}

fn tables(setup: Setup) -> Vec<BTreeMap<PublishedRow, i64>> {
    run_alone(setup, RowRecording::All).rows.iter().map(SinkRows::counts).collect()
}

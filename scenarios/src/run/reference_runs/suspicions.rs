//! Settles the warnings of the class `suspicion`, each by further runs.
//!
//! A suspicion that they confirm is a hazard. Any other stays a warning.

use std::collections::BTreeMap;

use stormglass_api::topology::Component;
use stormglass_format::concern::WarningClass;
use stormglass_format::plan::{Fork, PlannedAction, PlannedFault, Trigger};
use stormglass_format::scenario::{
    EventKind, Guarantee, PlannedEventTrigger, Target, TriggerEvent,
};
use stormglass_inputs::rows::PublishedRow;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::{Finding, Violation};

use crate::outcome::RunOutcome;
use crate::outcome::rows::{RowRecording, SinkRows};
use crate::run::checks::warnings;
use crate::run::setup::{RecordOptions, Setup};

/// Reports each suspicion of an otherwise passing run that further runs confirm.
pub(crate) fn settle(origin: &Setup, outcome: &mut RunOutcome) {
    if origin.record.skips_repetitions || !outcome.findings.is_empty() {
        return;
    }
    let scenario = &origin.scenario;
    for warning in &outcome.warnings {
        let is_suspicion = warning.class(scenario) == WarningClass::Suspicion;
        if !is_suspicion || warning.is_allowed(&scenario.allow_hazards) {
            continue;
        }
        let is_confirmed = match warning {
            Warning::OutageExceedsTransactions { .. } => crash_expires_outputs(origin),
            Warning::RecoveryOutlastsTtl { .. } => {
                !outcome.is_short_trial && faults_change_rows(origin)
            }
            _ => unreachable!("no run settles `{}`", warning.name()),
        };
        if is_confirmed {
            outcome.findings.violations.push(warnings::hazard(warning, outcome.ended));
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
fn crash_expires_outputs(origin: &Setup) -> bool {
    let Some(sink) = origin.topology.sinks().find(|sink| Component::has_transactions(sink)) else {
        return false;
    };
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
    let is_loss = |found: &Violation| matches!(found.finding, Finding::OutputsExpired { .. });
    run_alone(setup, RowRecording::None).violations().iter().any(is_loss)
}

/// Whether an exactly-once job ends with other rows than those on which two fault-free runs agree.
fn faults_change_rows(origin: &Setup) -> bool {
    // A fault can move the point at which an operation stops the job.
    if origin.scenario.guarantee != Guarantee::ExactlyOnce || !origin.plan.operations.is_empty() {
        return false;
    }
    let fault_free = origin.clone().without_faults();
    let expected = tables(fault_free.clone());
    if tables(origin.clone()) == expected {
        return false;
    }
    let mut with_other_delays = fault_free;
    with_other_delays.plan.forks = vec![Fork { at: Instant::ZERO, n: 1 }];
    tables(with_other_delays) == expected
}

fn tables(setup: Setup) -> Vec<BTreeMap<PublishedRow, i64>> {
    run_alone(setup, RowRecording::All).rows.iter().map(SinkRows::counts).collect()
}

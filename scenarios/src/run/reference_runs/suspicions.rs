//! Settles the warnings of the class `suspicion`, each by further runs.
//!
//! A suspicion that they confirm is a hazard, and one that they refute stays a warning. If they do
//! neither, the run is inconclusive.

use stormglass_api::topology::Component;
use stormglass_cluster::probes::Probe;
use stormglass_format::allowance::{Allowance, OutcomeRule, WarningClass};
use stormglass_format::plan::{PlannedAction, PlannedFault, Trigger};
use stormglass_format::scenario::{
    EventKind, Guarantee, PlannedEventTrigger, Target, TriggerEvent,
};
use stormglass_verdict::checks::{CheckKind, Warning};
use stormglass_verdict::finding::{Finding, Invariant};

use crate::outcome::RunOutcome;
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
    if !origin.searches_for(Invariant::Hazard) || !outcome.findings.is_empty() {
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
            // The whole runs of the campaign settle it. A shipped job has no user's rows.
            Warning::RecoveryOutlastsTtl { .. }
                if outcome.is_short_trial || origin.fault_free.is_none() =>
            {
                continue;
            }
            Warning::RecoveryOutlastsTtl { .. } => were_rows_compared(origin, outcome),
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
    let record = RecordOptions { skips_repetitions: true, ..RecordOptions::default() };
    let outcome = Setup { record, leading: None, ..setup }.run();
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

/// Whether the comparison with runs without faults has covered all sinks. A difference is its
/// finding, and a job that may repeat effects promises no rows.
fn were_rows_compared(origin: &Setup, outcome: &RunOutcome) -> Answer {
    let is_compared =
        outcome.checked(CheckKind::StableRows) && outcome.skipped(CheckKind::StableRows).is_none();
    let is_exact = origin.scenario.guarantee == Guarantee::ExactlyOnce;
    let accepts_timing = Allowance::find(&origin.scenario.allow_hazards, OutcomeRule::Timing, None);
    if is_compared || !is_exact || accepts_timing.is_some() {
        Answer::Refuted
    } else {
        Answer::Open
    }
}

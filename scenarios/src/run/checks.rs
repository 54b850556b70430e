//! The checks at the end of a run. Like the checkers, they only add findings and evidence.

use stormglass_format::budget::Name;
use stormglass_format::scenario::{Scenario, Threshold};
use stormglass_sim::sorted::ColdSort;
use stormglass_verdict::checks::{CheckKind, Skipped};

use super::cluster::JobRole;
use super::conclusion::outcome;
use super::host::EndedRun;
use super::savepoint::redeploy;
use super::setup::Setup;
use super::topology_run::TopologyRun;
use super::{inspect, sink_rows};
use crate::excuses::general::NotSimulated;
use crate::outcome::results::ResultFacts;
use crate::outcome::rows::RowRecording;
use crate::outcome::{Cause, RunOutcome, Why};

mod liveness;
mod record_accounting;
mod rules;
pub(super) mod warnings;
mod whole_run;

/// Checks a run that has ended. `without_expiry` repeats the run with state TTL disabled, if that
/// is possible.
pub(super) fn of_ended_job(
    run: &mut TopologyRun,
    without_expiry: &dyn Fn() -> Vec<ResultFacts>,
) -> RunOutcome {
    if run.cluster.setup.cannot_start() || run.is_cut_short() {
        return outcome(run, None, None);
    }
    run.measure_shortfall();
    liveness::check_progress(run);
    let are_rows_stranded = run.are_rows_stranded();
    let TopologyRun { cluster, faults, progress, event_times, .. } = run;
    let checkers = &mut cluster.world.watcher_mut().checkers;
    if cluster.setup.next_redeployment().is_some() && checkers.killed_at().is_some() {
        checkers.defer_commits();
    }
    inspect::inspect_database(cluster, faults, progress.complete_at.is_some());
    warnings::sample_watermarks(event_times, cluster);
    cluster.world.watcher_mut().checkers.finish();
    if cluster.role == JobRole::First && cluster.setup.next_redeployment().is_none() {
        // No task restores any more, and the reference can use the memory.
        cluster.world.watcher_mut().checkers.audit.auditor.forget_saved_states();
    }
    if progress.is_short_trial {
        let checkers = &mut cluster.world.watcher_mut().checkers;
        checkers.record_check(CheckKind::WholeInput, Err(Skipped::Unfinished));
    } else {
        sink_rows::compare_with_whole_input(cluster, progress, are_rows_stranded, without_expiry);
    }
    inspect::inspect_leaks(cluster);
    inspect::fields::check(cluster, faults.states.iter().any(|fault| fault.resolved.is_some()));
    let is_last = true;
    cluster.sample_gauges(is_last);
    outcome(run, None, None)
}

/// Checks a job that shares the world of the first one.
pub(super) fn of_other_job(run: &mut TopologyRun) -> RunOutcome {
    of_ended_job(run, &Vec::new)
}

/// Runs the checks that need the facts of a finished job.
pub(super) fn of_results(run: &TopologyRun, outcome: &mut RunOutcome) {
    let TopologyRun { cluster, progress, event_times, .. } = run;
    let setup = &*cluster.setup;
    let scenario = &*setup.scenario;
    // What concerns all deployments must not keep the next one from starting.
    let is_last = setup.next_redeployment().is_none();
    liveness::check_load(run, outcome);
    sink_rows::check_expected_rows(cluster, progress, outcome);
    if is_last {
        rules::check(cluster, outcome);
    }
    // A run in which no planned fault took effect has not tested what it was meant to.
    if is_last && outcome.is_vacuous() {
        outcome.findings.mark_inconclusive(Cause::Vacuous, Why::NeverDisturbed);
    }
    check_thresholds(setup, outcome);
    let warnings = warnings::of_run(cluster, progress, event_times, outcome);
    outcome.warnings.splice(..0, warnings);
    let mut kafka = run.inspector.kafka.clone();
    if !progress.has_published_all(cluster)
        && let Some((_, warning)) = inspect::kafka::permanent_stall(cluster, &run.faults)
    {
        kafka.add(warning);
    }
    outcome.warnings.extend(kafka.warnings);
    outcome.warnings.extend(inspect::healthy_core::real_engine_warning(
        cluster,
        &run.faults,
        &outcome.findings.violations,
    ));
    outcome.warnings.extend(inspect::profile::warnings(cluster, &run.faults, outcome));
    sink_rows::add_files(cluster, progress, outcome);
    if let Some(reason) = scenario.unsimulated_reason() {
        let input = NotSimulated(Name(reason));
        if is_last {
            outcome.findings.inconclusive_reasons.push(input.reason());
        }
        outcome.findings.evidence.add(input);
    }
    if let Some(topic) = &setup.topic {
        outcome.subprocesses.add_run(&topic.subprocesses);
    }
    let mut ended = EndedRun {
        setup: &cluster.setup,
        checkers: &cluster.world.watcher().checkers,
        read_rows: &|| cluster.rows(),
        late_rows: Vec::new(),
    };
    if let Some(host) = &cluster.world.watcher().host {
        host.check(&mut ended, outcome);
    }
    if setup.record.rows == RowRecording::All {
        for rows in outcome.rows.iter_mut() {
            rows.read_back = sink_rows::read_back(cluster, rows);
        }
    }
    inspect::assumptions::add(cluster, progress.complete_at.is_some(), outcome);
    outcome.checks.cold_sort_by_key(|result| result.check);
    redeploy::carry_caveats(setup, outcome);
    redeploy::report_anomalies(cluster, outcome);
    if is_last || outcome.has_failed_for_good() {
        outcome.check_without_checkpoints(
            scenario,
            &setup.topology,
            setup.hosted_operators().as_ref(),
        );
    }
    record_accounting::check(cluster, ended.late_rows, outcome);
    require_audit(scenario, outcome);
    if is_last {
        warnings::classify(scenario, outcome);
    }
}

/// Checks all thresholds if the run passes or is overloaded. If it is inconclusive for another
/// reason, checks only the limits on failures. The thresholds of a generated job do not apply under
/// overload, because the generator cannot know the job's load.
fn check_thresholds(setup: &Setup, outcome: &mut RunOutcome) {
    let thresholds = &mut setup.scenario.thresholds.clone();
    if !outcome.errors.is_empty() && outcome.errors.iter().all(|error| error.needs_replay) {
        thresholds.retain(|threshold| !threshold.limits_failures());
    }
    let is_overloaded =
        outcome.inconclusive_reason().is_some_and(|reason| reason.cause == Cause::Overloaded);
    if is_overloaded && setup.scenario.generated_files {
        return outcome.add_threshold_checks(thresholds);
    }
    if (outcome.findings.is_empty() || is_overloaded) && setup.next_redeployment().is_none() {
        outcome.check_thresholds(thresholds);
    } else if outcome.inconclusive_reason().is_some() {
        let limits = thresholds.iter().copied().filter(Threshold::limits_failures);
        outcome.check_thresholds(&Vec::from_iter(limits));
    }
    outcome.add_threshold_checks(thresholds);
}

/// Makes the run inconclusive if a result of built-in operators was not checked, unless the user
/// allows it.
fn require_audit(scenario: &Scenario, outcome: &mut RunOutcome) {
    let mut unaudited = outcome.unaudited_sinks().into_iter();
    let refused = unaudited.find(|(sink, _)| !scenario.allows(&format!("unaudited:{sink}")));
    if let Some((sink, reason)) = refused
        && outcome.findings.is_empty()
    {
        let why = Why::Unaudited { sink: Name(sink.into()), reason: Name(reason.name().into()) };
        outcome.findings.mark_inconclusive(Cause::Undecided, why);
    }
}

//! Checks a job with multilang subprocesses.
//!
//! No reference implementation can execute a subprocess, so a run with faults is compared with a
//! baseline: the same job without faults and rebalances.
//!
//! 1. Run the baseline. If that fails too, its findings are reported.
//! 2. Compare the rows of each sink, and apply the delivery guarantee to the difference.
//! 3. After a violation, look for the evidence of two excuses: a subprocess is nondeterministic, or
//!    the rows depend on message delays.
//!
//! An *external* component is a spout or bolt that runs as a subprocess. A run's *journal* records
//! the requests to its subprocesses and their answers.
//!
//! A row is *missing* if only the baseline has it, *changed* if the baseline does not have it, and
//! *repeated* if the run has too many copies. Changed and repeated rows are *surplus* rows. A
//! finding calls its example of a surplus row `extra`.

#![allow(clippy::result_large_err, reason = "it is returned once per run")]

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_format::budget::Name;
use stormglass_format::plan::Fork;
use stormglass_format::scenario::{Guarantee, Operation};
use stormglass_multilang::{AnomalyCause, SecondRun, SubprocessJournal};
use stormglass_runner::difference::{AnomalyCounts, RowDifference};
use stormglass_scenarios::excuses::comparison::UnstableSink;
use stormglass_scenarios::outcome::record_outcomes::{NO_ACKERS, OutcomeRule, RecordOutcomes};
use stormglass_scenarios::outcome::rows::{RowRecording, SinkRows, VisibleChange};
use stormglass_scenarios::outcome::{Cause, InconclusiveReason, RunOutcome, Why};
use stormglass_scenarios::run::host::EndedRun;
use stormglass_scenarios::run::{Setup, component_name};
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Invariant, Subject, UserText, Violation};

use crate::Subprocesses;
use crate::components::RunPrograms;

/// The difference between a sink's rows in the baseline and in another run.
#[derive(Debug, Default)]
struct Anomalies {
    counts: AnomalyCounts,
    missing_rows: Vec<Vec<Value>>,
    /// A missing row and a surplus row, both from the key with the most anomalies.
    example: [Option<UserText>; 2],
}

impl Anomalies {
    fn between(expected: &SinkRows, found: &SinkRows) -> Anomalies {
        let tables = [expected.counts(), found.counts()];
        // Group the distinct rows of both runs by key, latest first. Rows without a key are grouped
        // by their first value.
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        let mut seen = BTreeSet::new();
        for VisibleChange { key, row, .. } in expected.changes.iter().chain(&found.changes).rev() {
            if seen.insert((key, row)) {
                let first_value = row.values.first().filter(|_| key.is_none());
                groups.entry((key, first_value)).or_default().push(row);
            }
        }
        let (mut anomalies, mut worst) = (Anomalies::default(), (0, 0));
        anomalies.counts.expected = tables[0].values().map(|copies| copies.unsigned_abs()).sum();
        for latest_first in groups.into_values() {
            let mut rows = RowDifference::default();
            for row in latest_first {
                let [expected, found] = tables.each_ref().map(|table| table.get(row).unwrap_or(&0));
                rows.add(row, *expected, *found);
            }
            let AnomalyCounts { missing, changed, repeated, .. } = rows.counts(0, |_| ());
            anomalies.counts.missing += missing;
            anomalies.counts.changed += changed;
            anomalies.counts.repeated += repeated;
            anomalies.missing_rows.extend(rows.missing.iter().map(|row| row.values.to_vec()));
            let size = (rows.missing.len() as u64 + changed, repeated);
            if size > worst {
                worst = size;
                anomalies.example = [rows.missing.first(), rows.surplus().next()]
                    .map(|row| row.map(|row| UserText(row.json())));
            }
        }
        anomalies
    }
}

fn is_rebalance(operation: &Operation) -> bool {
    matches!(operation, Operation::Rebalance { .. })
}

/// Runs the job without faults and rebalances. With a fork, its messages have other delays.
fn run_without_faults(setup: &Setup, fork: Option<Fork>, outcome: &mut RunOutcome) -> RunOutcome {
    // The caller passes a fork only after `check_determinism` has succeeded, so that run need not
    // check again.
    let skips_determinism_check = setup.record.skips_repetitions || fork.is_some();
    let mut setup =
        setup.clone().without_faults().recording(|record| record.rows = RowRecording::All);
    Arc::make_mut(&mut setup.scenario).thresholds.clear();
    setup.plan.operations.retain(|spec| !is_rebalance(&spec.operation));
    setup.plan.forks = Vec::from_iter(fork);
    setup.bugs = Vec::new();
    setup.record.skips_repetitions = skips_determinism_check;
    let fault_free = setup.run();
    outcome.subprocesses.add_run(&fault_free.subprocesses);
    fault_free
}

/// Returns the journal of the run's own job, as opposed to those of related runs (`others`).
fn journal(outcome: &RunOutcome) -> &SubprocessJournal {
    let own = outcome.subprocesses.own.as_deref().and_then(|own| (own as &dyn Any).downcast_ref());
    let Subprocesses(journal) = own.expect("this host has started the run");
    journal
}

/// Checks that a new subprocess of each component gives the recorded answers again.
///
/// `extent` selects how much is repeated: the first requests (`Brief`), the first requests and a
/// wait for unrequested answers (`Extended`), or all requests (`Whole`).
fn check_determinism(
    setup: &Setup,
    outcome: &RunOutcome,
    extent: impl Fn(&Component) -> SecondRun,
) -> Result<(), InconclusiveReason> {
    if setup.record.skips_repetitions {
        return Ok(());
    }
    for component in setup.topology.externals() {
        if let Err(why) = journal(outcome).verify(component, extent(component)) {
            let why = Why::NotRepeatable { component: component.id, why: UserText(why) };
            return Err(InconclusiveReason::new(Cause::Undecided, why));
        }
    }
    Ok(())
}

/// Adds the checks, findings and warnings of subprocesses to an outcome.
pub(crate) fn check_run(run: &EndedRun<'_>, outcome: &mut RunOutcome) {
    let setup = run.setup();
    // Keep the calls of Python functions with the outcome, because a replay needs their results.
    if let Some(programs) = setup.scenario.origin.host_state::<RunPrograms>() {
        let mut calls = SubprocessJournal::default();
        programs.files.values().for_each(|file| calls.add_calls(file));
        outcome.subprocesses.others.push(Arc::new(Subprocesses(calls)));
    }
    if setup.topology.externals().next().is_none() {
        return;
    }
    add_warnings(setup, outcome);
    let is_disturbed = setup.has_faults()
        || setup.plan.operations.iter().any(|spec| is_rebalance(&spec.operation));
    count_spout_tuples(setup, is_disturbed, outcome);
    let result =
        if is_disturbed { check_faults(run, outcome) } else { check_fault_free(setup, outcome) };
    if let Err(reason) = result {
        outcome.findings.inconclusive_reasons.push(reason);
    }
}

/// Warns of emissions that would crash a real Storm worker, and of tuples that were never acked.
fn add_warnings(setup: &Setup, outcome: &mut RunOutcome) {
    for component in setup.topology.externals() {
        for defect in journal(outcome).defects(component) {
            let component = component_name(component);
            outcome.warnings.push(Warning::WorkerEnds { component, cause: UserText(defect) });
        }
        if let Some(note) = journal(outcome).unacked(component) {
            let component = component_name(component);
            outcome.warnings.push(Warning::UserCode { component, note: UserText(note) });
        }
    }
}

/// Counts the tuples of external spouts as the input, in place of the records of their topics.
fn count_spout_tuples(setup: &Setup, is_disturbed: bool, outcome: &mut RunOutcome) {
    for spout in setup.topology.spouts().filter(|spout| spout.is_external) {
        // The subprocess produces the tuples. The topic's records only set their pace: each read of
        // a record lets the spout emit at most one tuple.
        let records: u64 = spout
            .partitions
            .clone()
            .map(|partition| setup.log.partitions[usize::from(partition)].len())
            .sum();
        // `taken` counts the new tuples, without replays.
        let (tuples, _) = journal(outcome).taken(spout);
        outcome.flow.records = outcome.flow.records.saturating_sub(records) + tuples;
        outcome.input.records = outcome.input.records.saturating_sub(records) + tuples;
        // The tuples of a restarted subprocess cannot be matched with the earlier ones, so
        // `compare_rows` counts the duplicate outputs from the rows instead.
        if is_disturbed {
            outcome.duplicates.outputs = 0;
        }
    }
}

fn is_stuck(outcome: &RunOutcome) -> bool {
    outcome.violations().first().map(Violation::invariant) == Some(Invariant::Progress)
}

/// Checks a run without faults and rebalances, which has nothing to be compared with.
fn check_fault_free(setup: &Setup, outcome: &RunOutcome) -> Result<(), InconclusiveReason> {
    if outcome.subprocess_failure().is_some() {
        return Ok(());
    }
    // A bolt that emits asynchronously, after it has answered a request, could explain a finding or
    // empty sinks. In that case the second subprocess also waits for such late output.
    let is_suspicious =
        !outcome.findings.is_empty() || outcome.published.values().all(|rows| *rows == 0);
    check_determinism(setup, outcome, |component| {
        let is_bolt = !component.inputs.is_empty();
        if is_suspicious && is_bolt { SecondRun::Extended } else { SecondRun::Brief }
    })
}

fn violation(culprit: &Component, finding: Finding, at: Instant) -> Violation {
    Violation {
        subject: Subject::Component(component_name(culprit)),
        finding,
        at,
        events: Vec::new(),
    }
}

/// Checks a run with faults or rebalances against the same job without them.
fn check_faults(run: &EndedRun<'_>, outcome: &mut RunOutcome) -> Result<(), InconclusiveReason> {
    let (setup, topology) = (run.setup(), &run.setup().topology);
    let failure = outcome
        .subprocess_failure()
        .map(|(component, error, output)| (component, error.clone(), output.clone()));
    let has_passed = outcome.findings.is_empty();
    let can_compare_rows = has_passed && run.is_complete();
    // The comparison of rows counts as skipped until it is done.
    let check_index = outcome.checks.len();
    let why =
        if has_passed && !can_compare_rows { Skipped::Unfinished } else { Skipped::AlreadyDecided };
    outcome.checks.push(CheckFacts::new(CheckKind::SameRows, Err(why)));
    let has_failed_under_faults = failure.is_some() && outcome.effective_faults() > 0;
    // The baseline supplies the expected rows. For a stuck run or a failed subprocess, it shows
    // whether the faults are the cause.
    let needs_baseline = can_compare_rows || is_stuck(outcome) || has_failed_under_faults;
    if !needs_baseline {
        return Ok(());
    }
    let baseline = run_without_faults(setup, None, outcome);
    let failed_tuples = baseline
        .record_outcomes
        .rules
        .iter()
        .filter(|entry| entry.rule == OutcomeRule::FailedTuples);
    outcome.record_outcomes.rules.extend(failed_tuples.cloned());
    if !is_comparable(&baseline) {
        outcome.findings.adopt_fault_free(baseline.findings);
        return Ok(());
    }
    if let Some((component, error, output)) = failure {
        // The baseline has passed, so the faults made the subprocess fail.
        check_determinism(setup, outcome, |_| SecondRun::Whole)?;
        let finding = Finding::SubprocessFailed { component, error, output };
        let failed = violation(topology.component(component), finding, outcome.ended);
        outcome.findings.violations.push(failed);
        return Ok(());
    }
    warn_of_exhausted_spouts(setup, &baseline, outcome);
    if !can_compare_rows {
        return Ok(());
    }
    compare_rows(run, &baseline, outcome)?;
    outcome.checks[check_index] = CheckFacts::new(CheckKind::SameRows, Ok(()));
    Ok(())
}

/// Whether a run without faults gives the expected rows. Its hazards are also those of the run with
/// faults, and must not hide what the faults add.
fn is_comparable(baseline: &RunOutcome) -> bool {
    let is_hazard = |found: &Violation| found.invariant() == Invariant::Hazard;
    baseline.findings.inconclusive_reasons.is_empty() && baseline.violations().iter().all(is_hazard)
}

/// Warns of each external spout that emits its last tuple before the first fault. Spouts that have
/// only a small part of the input, such as a configuration, may do so.
fn warn_of_exhausted_spouts(setup: &Setup, baseline: &RunOutcome, outcome: &mut RunOutcome) {
    let first_fault = outcome.faults.iter().filter_map(|fault| fault.at).min();
    let mut warnings = Vec::new();
    let mut untested = 0;
    for spout in setup.topology.spouts().filter(|spout| spout.is_external) {
        let (tuples, last_taken) = journal(baseline).taken(spout);
        if first_fault.is_some_and(|fault| last_taken < fault) {
            warnings.push(Warning::SpoutRanDry { spout: component_name(spout), tuples });
            untested += tuples;
        }
    }
    if untested * 2 >= baseline.flow.records {
        outcome.warnings.extend(warnings);
    }
}

/// Records the anomalies of a sink. Returns whether the guarantee and `--allow` forbid them.
fn violates_guarantee(
    setup: &Setup,
    outcomes: &mut RecordOutcomes,
    sink: &Component,
    counts: AnomalyCounts,
    cause: Option<String>,
) -> bool {
    let (allowed, guarantee) = (&setup.scenario.allow_hazards, Some(setup.scenario.guarantee));
    !outcomes.check_rows(allowed, &sink.name, guarantee, counts, cause).is_empty()
}

/// Compares the rows of each sink with those of the baseline, and reports the violations.
fn compare_rows(
    run: &EndedRun<'_>,
    baseline: &RunOutcome,
    outcome: &mut RunOutcome,
) -> Result<(), InconclusiveReason> {
    let setup = run.setup();
    let Setup { scenario, topology, .. } = setup;
    let mut all_repeated = 0;
    // A second baseline with other message delays. It is only run once a violation is found.
    let mut other_delays: Option<RunOutcome> = None;
    for (index, (found, expected)) in run.rows().iter().zip(&baseline.rows).enumerate() {
        let anomalies = Anomalies::between(expected, found);
        let counts = anomalies.counts;
        if counts.is_empty() {
            continue;
        }
        let sink = topology.find(&found.sink).expect("rows belong to sinks");
        let emitter = topology.component(sink.inputs[0].from);
        let (culprit, cause) = find_cause(run, sink, &anomalies, outcome, baseline).unzip();
        all_repeated += counts.repeated;
        let detail = cause.as_ref().map(ToString::to_string);
        if !violates_guarantee(setup, &mut outcome.record_outcomes, sink, counts, detail) {
            continue;
        }
        let [missing, extra] = anomalies.example;
        let finding =
            Finding::RowAnomalies { sink: component_name(sink), counts, missing, extra, cause };
        let wrong_rows = violation(culprit.unwrap_or(emitter), finding, outcome.ended);
        if other_delays.is_none() && !setup.record.skips_repetitions {
            if let Err(reason) = check_determinism(setup, outcome, |_| SecondRun::Whole) {
                outcome.report(wrong_rows);
                return Err(reason);
            }
            let fork = Fork { at: Instant::ZERO, n: 1 };
            other_delays = Some(run_without_faults(setup, Some(fork), outcome));
        }
        if let Some(other) = other_delays.as_ref().filter(|other| is_comparable(other)) {
            let delayed = Anomalies::between(expected, &other.rows[index]).counts;
            if violates_guarantee(setup, &mut RecordOutcomes::default(), sink, delayed, None) {
                // Name the `key` setting of the sink, or that of its emitter if the scenario does
                // not declare the sink.
                let is_declared = scenario.topology.components.contains_key(&*sink.name);
                let owner = if is_declared { sink } else { emitter };
                let key = Name(format!("topology.components.{}.key", owner.name));
                let why = Why::TimingDecides { sink: component_name(sink), key };
                outcome.findings.evidence.add(UnstableSink {
                    sink: component_name(sink),
                    loses_rows: delayed.missing > 0,
                    reason: InconclusiveReason::undecided(why),
                });
            }
        }
        outcome.report(wrong_rows);
    }
    outcome.duplicates.outputs = outcome.duplicates.outputs.max(all_repeated);
    Ok(())
}

/// Returns the component that has caused anomalies in the rows of a sink, and how.
fn find_cause<'a>(
    run: &'a EndedRun<'_>,
    sink: &'a Component,
    anomalies: &Anomalies,
    outcome: &mut RunOutcome,
    baseline: &RunOutcome,
) -> Option<(&'a Component, UserText)> {
    let upstream = run.upstream(sink);
    let has_losses = anomalies.counts.missing + anomalies.counts.changed > 0;
    let AnomalyCause { component, text } = if has_losses {
        // `cause_of_loss` tests each suspected cause on a new subprocess and records its answers,
        // so it works on a copy of the journal, which then replaces the original.
        let mut subprocesses = journal(outcome).clone();
        let cause =
            subprocesses.cause_of_loss(journal(baseline), &upstream, &anomalies.missing_rows);
        outcome.subprocesses.own = Some(Arc::new(Subprocesses(subprocesses)));
        cause
            .or_else(|| loss_without_ackers(run.setup(), &upstream, anomalies, outcome))
            .or_else(|| journal(outcome).guess(journal(baseline), &upstream))?
    } else {
        journal(outcome).cause_of_repeats(&upstream)?
    };
    Some((component, UserText(text)))
}

/// Returns the cause of missing rows in a job without ackers, and that of any repeated rows.
fn loss_without_ackers<'a>(
    setup: &Setup,
    upstream: &[&'a Component],
    anomalies: &Anomalies,
    outcome: &RunOutcome,
) -> Option<AnomalyCause<'a>> {
    if setup.scenario.guarantee != Guarantee::AtMostOnce || anomalies.missing_rows.is_empty() {
        return None;
    }
    let repeats = journal(outcome).cause_of_repeats(upstream);
    Some(match repeats.filter(|_| anomalies.counts.repeated > 0) {
        Some(cause) => AnomalyCause { text: format!("{NO_ACKERS}, and {}", cause.text), ..cause },
        None => {
            let component = upstream.iter().find(|component| component.inputs.is_empty())?;
            AnomalyCause { component, text: NO_ACKERS.into() }
        }
    })
}

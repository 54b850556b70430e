//! The verdict on a job with child processes. No oracle can execute them, so the rows of its sinks
//! are compared with those of the same job without faults. That says nothing unless the children
//! repeat their answers, and the rows do not depend on timing.

#![allow(clippy::result_large_err, reason = "a doubt is returned once per run")]

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_format::budget::Name;
use stormglass_format::plan::Fork;
use stormglass_format::scenario::Operation;
use stormglass_multilang::{ChildJournal, DamageCause, SecondRun};
use stormglass_runner::difference::{AnomalyCounts, RowDifference};
use stormglass_scenarios::outcome::fates::{FateRule, Fates};
use stormglass_scenarios::outcome::rows::{RowRecording, SinkRows, VisibleChange};
use stormglass_scenarios::outcome::{Cause, RunOutcome, Unjudged, Why};
use stormglass_scenarios::run::host::EndedRun;
use stormglass_scenarios::run::{Setup, component_name};
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Invariant, Subject, UserText, Violation};

use crate::Subprocesses;
use crate::components::RunPrograms;

/// The difference between two tables of a sink.
#[derive(Debug, Default)]
struct Damage {
    counts: AnomalyCounts,
    missing_rows: Vec<Vec<Value>>,
    /// A row that is missing, and the last wrong one with the same key.
    example: [Option<UserText>; 2],
}

impl Damage {
    fn between(expected: &SinkRows, found: &SinkRows) -> Damage {
        let tables = [expected.counts(), found.counts()];
        // Rows without a key are grouped by their first value.
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        let mut seen = BTreeSet::new();
        for VisibleChange { key, row, .. } in expected.changes.iter().chain(&found.changes).rev() {
            if seen.insert((key, row)) {
                let first_value = row.values.first().filter(|_| key.is_none());
                groups.entry((key, first_value)).or_default().push(row);
            }
        }
        let (mut damage, mut worst) = (Damage::default(), (0, 0));
        damage.counts.expected = tables[0].values().map(|copies| copies.unsigned_abs()).sum();
        for latest_first in groups.into_values() {
            let mut rows = RowDifference::default();
            for row in latest_first {
                let [expected, found] = tables.each_ref().map(|table| table.get(row).unwrap_or(&0));
                rows.add(row, *expected, *found);
            }
            let AnomalyCounts { missing, changed, repeated, .. } = rows.counts(0, |_| ());
            damage.counts.missing += missing;
            damage.counts.changed += changed;
            damage.counts.repeated += repeated;
            damage.missing_rows.extend(rows.missing.iter().map(|row| row.values.to_vec()));
            // The examples are a missing and a surplus row of the group with the most damage.
            let size = (rows.missing.len() as u64 + changed, repeated);
            if size > worst {
                worst = size;
                damage.example = [rows.missing.first(), rows.surplus().next()]
                    .map(|row| row.map(|row| UserText(row.json())));
            }
        }
        damage
    }
}

fn is_rebalance(operation: &Operation) -> bool {
    matches!(operation, Operation::Rebalance { .. })
}

/// Runs the job without faults and rebalances. With a fork, its messages have other delays.
fn run_without_faults(setup: &Setup, fork: Option<Fork>, outcome: &mut RunOutcome) -> RunOutcome {
    let is_trusting = setup.record.trusts_children || fork.is_some();
    let mut setup =
        setup.clone().without_faults().recording(|record| record.rows = RowRecording::All);
    Arc::make_mut(&mut setup.scenario).thresholds.clear();
    setup.plan.operations.retain(|spec| !is_rebalance(&spec.operation));
    (setup.plan.forks, setup.bugs) = (Vec::from_iter(fork), Vec::new());
    setup.record.trusts_children = is_trusting;
    let other = setup.run();
    outcome.children.add_run(&other.children);
    other
}

fn journal(outcome: &RunOutcome) -> &ChildJournal {
    let own = outcome.children.own.as_deref().and_then(|own| (own as &dyn Any).downcast_ref());
    let Subprocesses(journal) = own.expect("this host has started the run");
    journal
}

/// Checks that the children repeat their answers.
fn verify(
    setup: &Setup,
    outcome: &RunOutcome,
    extent: impl Fn(&Component) -> SecondRun,
) -> Result<(), Unjudged> {
    for component in setup.topology.externals().filter(|_| !setup.record.trusts_children) {
        if let Err(why) = journal(outcome).verify(component, extent(component)) {
            let why = Why::NotRepeatable { component: component.id, why: UserText(why) };
            return Err(Unjudged::new(Cause::Undecided, why));
        }
    }
    Ok(())
}

/// Adds the checks, findings and warnings of programs to an outcome.
pub(crate) fn judge(run: &EndedRun<'_>, outcome: &mut RunOutcome) {
    let setup = run.setup();
    if let Some(programs) = setup.scenario.origin.host_state::<RunPrograms>() {
        let mut calls = ChildJournal::default();
        programs.files.values().for_each(|file| calls.add_calls(file));
        outcome.children.others.push(Arc::new(Subprocesses(calls)));
    }
    if setup.topology.externals().next().is_none() {
        return;
    }
    for component in setup.topology.externals() {
        let defects = journal(outcome).defects(component);
        let notes = defects.into_iter().chain(journal(outcome).unacked(component));
        outcome.warnings.extend(notes.map(|note| Warning::Program {
            component: component_name(component),
            note: UserText(note),
        }));
    }
    let is_disturbed = setup.has_faults()
        || setup.plan.operations.iter().any(|spec| is_rebalance(&spec.operation));
    for spout in setup.topology.spouts().filter(|spout| spout.is_external) {
        // The records only carry the tuples, and one record can carry several in turn.
        let records: u64 =
            spout.partitions.clone().map(|at| setup.log.partitions[usize::from(at)].len()).sum();
        let (tuples, _) = journal(outcome).taken(spout);
        outcome.flow.records = outcome.flow.records.saturating_sub(records) + tuples;
        if is_disturbed || tuples != records {
            outcome.duplicates.outputs = 0;
        }
    }
    let result = if is_disturbed { judge_faults(run, outcome) } else { judge_calm(setup, outcome) };
    outcome.findings.doubts.extend(result.err());
}

fn is_stuck(outcome: &RunOutcome) -> bool {
    outcome.violations().first().map(Violation::invariant) == Some(Invariant::Progress)
}

/// Judges a run without faults and rebalances, which has nothing to be compared with.
fn judge_calm(setup: &Setup, outcome: &RunOutcome) -> Result<(), Unjudged> {
    if outcome.program_failure().is_some() {
        return Ok(());
    }
    let is_suspicious =
        !outcome.findings.is_empty() || outcome.published.values().all(|rows| *rows == 0);
    verify(setup, outcome, |component| {
        let is_bolt = !component.inputs.is_empty();
        if is_suspicious && is_bolt { SecondRun::Patient } else { SecondRun::Brief }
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

/// Judges a run with faults or rebalances by the same job without them.
fn judge_faults(run: &EndedRun<'_>, outcome: &mut RunOutcome) -> Result<(), Unjudged> {
    let (setup, topology) = (run.setup(), &run.setup().topology);
    let failure = outcome
        .program_failure()
        .map(|(component, error, output)| (component, error.clone(), output.clone()));
    let holds = outcome.findings.is_empty();
    let is_complete = holds && run.is_complete();
    let check = outcome.checks.len();
    let why = if holds && !is_complete { Skipped::Unfinished } else { Skipped::AlreadyDecided };
    outcome.checks.push(CheckFacts::new(CheckKind::SameRows, Err(why)));
    if !(is_complete || is_stuck(outcome) || failure.is_some() && outcome.effective_faults() > 0) {
        return Ok(());
    }
    let fault_free = run_without_faults(setup, None, outcome);
    let failed = fault_free.fates.rules.iter().filter(|fate| fate.rule == FateRule::FailedTuples);
    outcome.fates.rules.extend(failed.cloned());
    if !fault_free.findings.is_empty() {
        outcome.findings.adopt_fault_free(fault_free.findings);
        return Ok(());
    }
    if let Some((component, error, output)) = failure {
        verify(setup, outcome, |_| SecondRun::Whole)?;
        let finding = Finding::ProgramFailed { component, error, output };
        let failed = violation(topology.component(component), finding, outcome.ended);
        outcome.findings.violations.push(failed);
        return Ok(());
    }
    let first_fault = outcome.faults.iter().filter_map(|fault| fault.at).min();
    for spout in topology.spouts().filter(|spout| spout.is_external) {
        let (tuples, last_taken) = journal(&fault_free).taken(spout);
        if first_fault.is_some_and(|fault| last_taken < fault) {
            outcome.warnings.push(Warning::SpoutRanDry { spout: component_name(spout), tuples });
        }
    }
    if !is_complete {
        return Ok(());
    }
    let violations = compare_rows(run, &fault_free, outcome)?;
    outcome.checks[check] = CheckFacts::new(CheckKind::SameRows, Ok(()));
    outcome.findings.violations.extend(violations);
    Ok(())
}

/// Compares the rows of each sink with those of the run without faults. Damage that other delays
/// alone cause leaves the run not judged.
fn compare_rows(
    run: &EndedRun<'_>,
    fault_free: &RunOutcome,
    outcome: &mut RunOutcome,
) -> Result<Vec<Violation>, Unjudged> {
    let setup = run.setup();
    let Setup { scenario, topology, .. } = setup;
    let fails = |fates: &mut Fates, sink: &str, counts, cause| {
        let guarantee = Some(scenario.guarantee);
        !fates.judge_rows(&scenario.allow_hazards, sink, guarantee, counts, cause).is_empty()
    };
    let (mut violations, mut other_delays, mut all_repeated) = (Vec::new(), None, 0);
    for (index, (found, expected)) in run.rows().iter().zip(&fault_free.rows).enumerate() {
        let damage = Damage::between(expected, found);
        let AnomalyCounts { missing: lost, changed, repeated, .. } = damage.counts;
        if lost + changed + repeated == 0 {
            continue;
        }
        let sink = topology.find(&found.sink).expect("rows belong to sinks");
        let emitter = topology.component(sink.inputs[0].from);
        let (culprit, cause) = find_cause(run, sink, &damage, outcome, fault_free).unzip();
        all_repeated += repeated;
        let detail = cause.as_ref().map(ToString::to_string);
        if !fails(&mut outcome.fates, &sink.name, damage.counts, detail) {
            continue;
        }
        if other_delays.is_none() && !setup.record.trusts_children {
            verify(setup, outcome, |_| SecondRun::Whole)?;
            let fork = Fork { at: Instant::ZERO, n: 1 };
            other_delays = Some(run_without_faults(setup, Some(fork), outcome));
        }
        if let Some(other) = &other_delays
            && other.findings.is_empty()
            && fails(
                &mut Fates::default(),
                &sink.name,
                Damage::between(expected, &other.rows[index]).counts,
                None,
            )
        {
            let is_declared = scenario.topology.components.contains_key(&*sink.name);
            let owner = if is_declared { sink } else { emitter };
            let key = Name(format!("topology.components.{}.key", owner.name));
            let why = Why::TimingDecides { sink: component_name(sink), key };
            outcome.findings.doubt(Cause::Undecided, why);
            continue;
        }
        let (sink, [missing, extra]) = (component_name(sink), damage.example);
        let finding = Finding::RowsDamaged { sink, lost, changed, repeated, missing, extra, cause };
        violations.push(violation(culprit.unwrap_or(emitter), finding, outcome.ended));
    }
    outcome.duplicates.outputs = outcome.duplicates.outputs.max(all_repeated);
    Ok(violations)
}

/// Returns the program that has damaged the rows of a sink, and how.
fn find_cause<'a>(
    run: &'a EndedRun<'_>,
    sink: &'a Component,
    damage: &Damage,
    outcome: &mut RunOutcome,
    fault_free: &RunOutcome,
) -> Option<(&'a Component, UserText)> {
    let upstream = run.upstream(sink);
    let DamageCause { component, text } = if damage.counts.missing + damage.counts.changed > 0 {
        // The search adds the answers of its trials.
        let mut children = journal(outcome).clone();
        let cause = children.cause_of_loss(journal(fault_free), &upstream, &damage.missing_rows);
        outcome.children.own = Some(Arc::new(Subprocesses(children)));
        cause?
    } else {
        journal(outcome).cause_of_repeats(&upstream)?
    };
    Some((component, UserText(text)))
}

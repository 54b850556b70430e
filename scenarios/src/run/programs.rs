//! The verdict on a job with child processes. No oracle can execute them, so the rows of its sinks
//! are compared with those of the same job without faults. That says nothing unless the children
//! repeat their answers, and the rows do not depend on timing.

#![allow(clippy::result_large_err, reason = "a verdict is returned once per run")]

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::topology::Component;
use stormglass_format::budget::Name;
use stormglass_format::plan::Fork;
use stormglass_format::scenario::{Guarantee, Operation, RowDamage};
use stormglass_multilang::SecondRun;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Invariant, Subject, UserText, Violation};

use super::cluster::SimulatedCluster;
use super::setup::Setup;
use crate::outcome::rows::{RowRecording, SinkRows};
use crate::outcome::{RunOutcome, Unjudged, Verdict, Why};

/// The difference between two tables of a sink.
#[derive(Debug, Default)]
struct Damage {
    lost: u64,
    changed: u64,
    repeated: u64,
    /// A row that is missing, and the last wrong one with the same key.
    example: [Option<UserText>; 2],
}

/// How one row of a sink differs from the run without faults.
struct RowTally {
    /// Number of copies too many; negative if some are missing.
    surplus: i64,
    is_expected: bool,
    /// Position of its last change.
    position: usize,
}

impl Damage {
    fn between(expected: &SinkRows, found: &SinkRows) -> Damage {
        let (expected_counts, found_counts) = (expected.counts(), found.counts());
        // Rows without a key are grouped by their first value.
        let mut groups = BTreeMap::<_, BTreeMap<_, RowTally>>::new();
        for (position, change) in expected.changes.iter().chain(&found.changes).enumerate() {
            let row = &change.row;
            let key = (change.key, row.values.first().filter(|_| change.key.is_none()));
            let (found, expected) = (found_counts.get(row), expected_counts.get(row));
            let surplus = found.unwrap_or(&0) - expected.unwrap_or(&0);
            let tally = RowTally { surplus, is_expected: expected.is_some(), position };
            groups.entry(key).or_default().insert(row, tally);
        }
        let (mut damage, mut worst) = (Damage::default(), (0, 0));
        for rows in groups.values() {
            let (mut missing, mut changed, mut repeated) = (0, 0, 0);
            for tally in rows.values() {
                let total = match tally.is_expected {
                    _ if tally.surplus < 0 => &mut missing,
                    true => &mut repeated,
                    false => &mut changed,
                };
                *total += tally.surplus.unsigned_abs();
            }
            damage.lost += u64::saturating_sub(missing, changed);
            damage.changed += changed;
            damage.repeated += repeated;
            if (missing + changed, repeated) > worst {
                worst = (missing + changed, repeated);
                damage.example = [-1, 1].map(|sign| {
                    let wrong = rows.iter().filter(|(_, tally)| tally.surplus.signum() == sign);
                    let last = wrong.max_by_key(|(_, tally)| (!tally.is_expected, tally.position));
                    last.map(|(row, _)| UserText(format!("{:.200}", row.json())))
                });
            }
        }
        damage
    }

    fn exceeds(&self, tolerated: &[RowDamage]) -> bool {
        let all = [
            (RowDamage::Lost, self.lost),
            (RowDamage::Changed, self.changed),
            (RowDamage::Repeated, self.repeated),
        ];
        all.iter().any(|(kind, rows)| *rows > 0 && !tolerated.contains(kind))
    }
}

fn name(component: &Component) -> Name {
    Name(component.name.to_string())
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

/// Checks that the children repeat their answers.
fn verify(
    setup: &Setup,
    outcome: &RunOutcome,
    extent: impl Fn(&Component) -> SecondRun,
) -> Result<(), Verdict> {
    setup.topology.externals().filter(|_| !setup.record.trusts_children).try_for_each(|component| {
        outcome.children.verify(component, extent(component)).map_err(|why| {
            Verdict::CouldNotJudge(Unjudged::undecided(Why::NotRepeatable {
                component: component.id,
                why: UserText(why),
            }))
        })
    })
}

/// Adds the checks and warnings of programs to an outcome, and changes its verdict if they fail.
pub(super) fn judge(cluster: &SimulatedCluster, outcome: &mut RunOutcome) {
    let setup = &*cluster.setup;
    setup.scenario.origin.python_files().for_each(|file| outcome.children.add_calls(file));
    setup.topic.iter().for_each(|topic| outcome.children.add_run(&topic.children));
    if setup.topology.externals().next().is_none() {
        return;
    }
    for component in setup.topology.externals() {
        let notes = outcome
            .children
            .defects(component)
            .into_iter()
            .chain(outcome.children.unacked(component));
        outcome.warnings.extend(
            notes.map(|note| Warning::Program { component: name(component), note: UserText(note) }),
        );
    }
    for spout in setup.topology.spouts().filter(|spout| spout.is_external) {
        // The records only carry the tuples, and one record can carry several in turn.
        let records: u64 =
            spout.partitions.clone().map(|at| setup.log.partitions[usize::from(at)].len()).sum();
        outcome.flow.records =
            outcome.flow.records.saturating_sub(records) + outcome.children.taken(spout).0;
        outcome.duplicates.outputs = 0;
    }
    let is_disturbed = setup.has_faults()
        || setup.plan.operations.iter().any(|spec| is_rebalance(&spec.operation));
    let result =
        if is_disturbed { judge_faults(cluster, outcome) } else { judge_calm(setup, outcome) };
    if let Err(verdict) = result {
        outcome.verdict = verdict;
    }
    outcome.checks.sort_by_key(|result| result.check);
}

fn is_stuck(outcome: &RunOutcome) -> bool {
    outcome
        .violations()
        .first()
        .is_some_and(|violation| violation.invariant() == Invariant::Progress)
}

fn judge_calm(setup: &Setup, outcome: &RunOutcome) -> Result<(), Verdict> {
    if outcome.program_failure().is_some() {
        return Ok(());
    }
    let is_odd =
        outcome.verdict != Verdict::Holds || outcome.published.values().all(|rows| *rows == 0);
    verify(setup, outcome, |component| {
        if is_odd && !component.inputs.is_empty() { SecondRun::Patient } else { SecondRun::Brief }
    })?;
    let mut bolts = setup.topology.externals().filter(|_| is_stuck(outcome));
    match bolts.find_map(|bolt| Some((bolt.id, UserText(outcome.children.unacked(bolt)?)))) {
        Some((component, note)) => {
            Err(Verdict::CouldNotJudge(Unjudged::job_failed(Why::NeverAcked { component, note })))
        }
        None => Ok(()),
    }
}

fn judge_faults(cluster: &SimulatedCluster, outcome: &mut RunOutcome) -> Result<(), Verdict> {
    let Setup { scenario, topology, .. } = &*cluster.setup;
    let (setup, at, checkers) = (&*cluster.setup, outcome.ended, &cluster.world.watcher().checkers);
    let violation = |component: &Component, finding| Violation {
        subject: Subject::Component(name(component)),
        finding,
        at,
        events: Vec::new(),
    };
    let failure = outcome
        .program_failure()
        .map(|(component, error, output)| (component, error.clone(), output.clone()));
    let is_complete = outcome.verdict == Verdict::Holds && checkers.is_complete();
    let check = outcome.checks.len();
    let why = if outcome.verdict == Verdict::Holds && !is_complete {
        Skipped::Unfinished
    } else {
        Skipped::AlreadyDecided
    };
    outcome.checks.push(CheckFacts::new(CheckKind::SameRows, Err(why)));
    if !(is_complete || is_stuck(outcome) || failure.is_some() && outcome.effective_faults() > 0) {
        return Ok(());
    }
    let fault_free = run_without_faults(setup, None, outcome);
    if fault_free.verdict != Verdict::Holds {
        return Err(fault_free.verdict);
    }
    if let Some((component, error, output)) = failure {
        verify(setup, outcome, |_| SecondRun::Whole)?;
        let violations = vec![violation(
            topology.component(component),
            Finding::ProgramFailed { component, error, output },
        )];
        return Err(Verdict::Broken { violations });
    }
    let first_fault = outcome.faults.iter().filter_map(|fault| fault.at).min();
    for spout in topology.spouts().filter(|spout| spout.is_external) {
        let (tuples, at) = fault_free.children.taken(spout);
        outcome.warnings.extend(
            (Some(at) < first_fault).then(|| Warning::SpoutRanDry { spout: name(spout), tuples }),
        );
    }
    let may_lose = (scenario.guarantee == Guarantee::AtMostOnce).then_some(RowDamage::Lost);
    let tolerated = &[&scenario.topology.storm.tolerate, may_lose.as_slice()].concat();
    let (mut violations, mut control, mut all_repeated) = (Vec::new(), None, 0);
    for (index, (found, expected)) in
        cluster.rows().iter().zip(&fault_free.rows).enumerate().filter(|_| is_complete)
    {
        let (damage, sink) = (
            Damage::between(expected, found),
            topology.find(&found.sink).expect("rows belong to sinks"),
        );
        if !damage.exceeds(&[]) {
            continue;
        }
        let emitter = topology.component(sink.inputs[0].from);
        let causes = checkers.dataflow.upstream(sink).filter_map(|component| {
            Some((
                outcome.children.cause(
                    &fault_free.children,
                    component,
                    damage.lost + damage.changed > 0,
                )?,
                component,
            ))
        });
        let mut causes: Vec<_> = causes.collect();
        causes.sort_by_key(|((rank, _), _)| *rank);
        // A spout that begins again also rebuilds the memory that was lost with it.
        causes.truncate(if damage.exceeds(&[RowDamage::Repeated]) { 1 } else { 2 });
        let texts =
            causes.iter().map(|((_, text), component)| format!("`{}` {text}", component.name));
        let cause = texts.reduce(|first, second| format!("{first}; {second}")).map(UserText);
        let culprit = causes.first().map(|(_, component)| *component);
        all_repeated += damage.repeated;
        let is_broken = damage.exceeds(tolerated);
        let Damage { lost, changed, repeated, example: [missing, extra] } = damage;
        if !is_broken {
            outcome.warnings.push(Warning::RowsTolerated {
                sink: name(sink),
                lost,
                changed,
                repeated,
                cause,
            });
            continue;
        }
        if control.is_none() && !setup.record.trusts_children {
            verify(setup, outcome, |_| SecondRun::Whole)?;
            control =
                Some(run_without_faults(setup, Some(Fork { at: Instant::ZERO, n: 1 }), outcome));
        }
        if let Some(control) = &control
            && control.verdict == Verdict::Holds
            && Damage::between(expected, &control.rows[index]).exceeds(tolerated)
        {
            let owner =
                if scenario.topology.components.contains_key(&*sink.name) { sink } else { emitter };
            let why = Why::TimingDecides {
                sink: name(sink),
                key: Name(format!("topology.components.{}.key", owner.name)),
            };
            outcome.verdict = Verdict::CouldNotJudge(Unjudged::undecided(why));
            continue;
        }
        violations.push(violation(
            culprit.unwrap_or(emitter),
            Finding::RowsDamaged {
                sink: name(sink),
                lost,
                changed,
                repeated,
                missing,
                extra,
                cause,
            },
        ));
    }
    if is_complete {
        outcome.duplicates.outputs = outcome.duplicates.outputs.max(all_repeated);
        outcome.checks[check] = CheckFacts::new(CheckKind::SameRows, Ok(()));
    }
    if violations.is_empty() { Ok(()) } else { Err(Verdict::Broken { violations }) }
}

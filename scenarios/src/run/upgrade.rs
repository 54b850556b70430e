//! The operation `upgrade`: two runs with one plan and one clock.
//!
//! The old job runs until it has stopped with a savepoint. At that time the new job starts from the
//! savepoint on a new cluster, and gets the faults that are left.

use std::sync::Arc;

use stormglass_api::topology::Topology;
use stormglass_flink_host::chain::job_of;
use stormglass_format::budget::Name;
use stormglass_format::plan::Trigger;
use stormglass_format::scenario::{Operation, Scenario};
use stormglass_sim::time::Instant;
use stormglass_sql_reference::run_oracle::JobOracle;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::{Finding, FindingTopology, Subject, UserText, Violation};
use stormglass_verdict::layout::ClusterLayout;

use super::savepoint::state_match::hosted_state;
use super::savepoint::{Savepoint, state_match};
use super::setup::{OldRun, RecordOptions, Setup};
use crate::outcome::rows::RowRecording;
use crate::outcome::{
    Cause, RecoveryTime, RunOutcome, Unjudged, UpgradeEffect, UpgradeFacts, Verdict, Why,
};

impl Setup {
    /// Returns the job before the upgrade, unless the new one has started by `at` in `outcome`.
    pub fn old_job_at(&self, at: Instant, outcome: &RunOutcome) -> Option<Setup> {
        let upgrade = outcome.upgrade.as_ref()?;
        if upgrade.has_started && upgrade.at <= at { None } else { old_job(&mut self.clone()) }
    }
}

pub(super) fn old_job(setup: &mut Setup) -> Option<Setup> {
    let topology = Arc::clone(&setup.upgrade.as_ref()?.from);
    // The number of an observation does not say in which of the runs a trigger fired.
    for fault in &mut setup.plan.faults {
        fault.resolved.take_if(|target| target.observation.is_some());
    }
    let rows = if setup.needs_all_rows() { RowRecording::All } else { RowRecording::None };
    let record = RecordOptions {
        rows,
        recovery_time: setup.record.recovery_time,
        hard_inputs: setup.record.hard_inputs,
        ..RecordOptions::default()
    };
    let mut old =
        Setup { topology, record, upgrade: None, expected: Arc::default(), ..setup.clone() };
    old.plan.forks.clear();
    Some(old)
}

/// Prepares the new job to start at `at` from the savepoint of the old job, unless it is refused.
pub(super) fn hand_over(
    setup: &mut Setup,
    places: ClusterLayout,
    at: Instant,
    mut outcome: RunOutcome,
    savepoint: Option<Arc<Savepoint>>,
) {
    let upgrade = setup.upgrade.as_mut().expect("there is an old job");
    let (mut is_changed, mut ignores_unclaimed) = (false, false);
    for planned in std::mem::take(&mut setup.plan.operations) {
        if let Operation::Upgrade {
            name, settings, sql, query, jar, ignore_unclaimed_state, ..
        } = planned.operation
        {
            is_changed = name.or(sql).or(query).or(jar).is_some() || !settings.is_absent();
            ignores_unclaimed = ignore_unclaimed_state;
        }
    }
    let cause = outcome.unjudged().map(|unjudged| unjudged.cause);
    if matches!(cause, Some(Cause::Vacuous | Cause::NotSimulated)) {
        outcome.verdict = Verdict::Holds;
    }
    let states = match (job_of(&setup.topology), &savepoint) {
        (None, _) => Ok(state_match::compare(&upgrade.from, &setup.topology, ignores_unclaimed)),
        (Some(job), Some(saved)) if is_changed => saved.session.match_states(job).map(|all| {
            all.into_iter().map(|found| hosted_state(found, ignores_unclaimed)).collect()
        }),
        (Some(_), _) => Ok(Vec::new()),
    };
    let mut facts = UpgradeFacts {
        has_started: false,
        at,
        savepoint: savepoint.as_ref().map(|savepoint| savepoint.checkpoint().0),
        verdict: outcome.verdict.summary(),
        records: outcome.flow.records,
        late: outcome.flow.late,
        restarts: outcome.restarts.len() as u64,
        states: states.clone().unwrap_or_default(),
    };
    let keeps_all = facts.states.iter().all(|state| state.effect == UpgradeEffect::Kept);
    is_changed &= !(keeps_all && is_same_sql_job(&upgrade.from, &setup.topology));
    let refusals = facts.states.iter().filter(|state| state.effect.is_refusal());
    let refused = refusals.min_by_key(|state| state.effect);
    outcome.verdict = match (outcome.verdict, savepoint, refused) {
        (Verdict::Broken { violations }, ..) => {
            let name = Name("before the upgrade".to_string());
            let owner = FindingTopology { name, places, topology: Arc::clone(&upgrade.from) };
            let violations = violations.into_iter().map(|violation| owner.attach(violation));
            Verdict::Broken { violations: violations.collect() }
        }
        // A rescale keeps the components that the reason names.
        (verdict @ Verdict::CouldNotJudge(_), ..)
            if setup.scenario.topology.jar.is_some() && !is_changed =>
        {
            verdict
        }
        (Verdict::CouldNotJudge(unjudged), ..) => {
            let why = Why::OldJobUnjudged { verdict: Name(facts.verdict.clone()) };
            Verdict::CouldNotJudge(Unjudged { why, ..unjudged })
        }
        (Verdict::Holds, None, _) => Verdict::CouldNotJudge(Unjudged::undecided(Why::NoSavepoint)),
        (Verdict::Holds, ..) if let Err(failure) = &states => {
            let why = UserText(format!("the states could not be matched: {}", failure.message));
            Verdict::CouldNotJudge(Unjudged::undecided(Why::RowsNotComparable { why }))
        }
        (Verdict::Holds, _, Some(state)) => {
            let why = Why::UpgradeRefused {
                effect: Name(state.effect.name().to_string()),
                component: Name(state.component.clone()),
                reason: Name(state.reason.clone()),
            };
            Verdict::CouldNotJudge(Unjudged::job_failed(why))
        }
        (Verdict::Holds, Some(mut savepoint), None) => {
            Arc::make_mut(&mut savepoint).is_for_changed_job = is_changed;
            setup.savepoint = Some(savepoint);
            facts.has_started = true;
            Verdict::Holds
        }
    };
    let is_spent = |index: &usize| {
        outcome.faults[*index]
            .at
            .is_some_and(|injected| injected <= at || setup.savepoint.is_none())
    };
    let spent_faults: Vec<usize> = (0..setup.plan.faults.len()).filter(is_spent).collect();
    for index in &spent_faults {
        // The fault keeps its place, so that the others keep their numbers.
        let fault = &mut setup.plan.faults[*index];
        (fault.trigger, fault.resolved) = (Trigger::At(Instant::FAR), None);
    }
    upgrade.old_run = Some(Arc::new(OldRun { outcome, facts, spent_faults }));
}

fn is_same_sql_job(old: &Topology, new: &Topology) -> bool {
    JobOracle::of(old).zip(JobOracle::of(new)).is_some_and(|(old, new)| old.is_same_job(new))
}

/// Adds the run of the old job to the outcome of the new one.
pub(super) fn merge(OldRun { outcome: old, facts, spent_faults }: &OldRun, new: &mut RunOutcome) {
    new.upgrade = Some(facts.clone());
    new.digest.0 ^= old.digest.0.rotate_left(1);
    new.plan.operations.clone_from(&old.plan.operations);
    for &index in spent_faults {
        new.plan.faults[index] = old.plan.faults[index].clone();
        new.faults[index] = old.faults[index].clone();
    }
    for (sums, earlier) in [
        (&mut new.probes, &old.probes),
        (&mut new.rare_events, &old.rare_events),
        (&mut new.reached, &old.reached),
    ] {
        sums.iter_mut().zip(earlier).for_each(|((_, sum), (_, count))| *sum += *count);
    }
    new.duplicates.updates += old.duplicates.updates;
    new.duplicates.outputs += old.duplicates.outputs;
    new.recoveries.splice(..0, old.recoveries.iter().cloned());
    new.recovery_time = match (old.recovery_time, new.recovery_time) {
        (RecoveryTime::Known(one), RecoveryTime::Known(other)) => {
            RecoveryTime::Known(one.max(other))
        }
        (time @ RecoveryTime::Unknown(_), _) | (time, RecoveryTime::NoFaults) | (_, time) => time,
    };
    if old.verdict != Verdict::Holds {
        (new.verdict, new.checks, new.ended) = (old.verdict.clone(), old.checks.clone(), old.ended);
        (new.flow, new.checkpoints) = (old.flow.clone(), old.checkpoints.clone());
        new.published.clone_from(&old.published);
        new.trace = None;
    }
}

/// Reports each state that is wrong after the upgrade without any error: as a hazard, or as a
/// warning if that is allowed or the run has another failure. An unknown effect is not judged.
pub(super) fn report_damage(scenario: &Scenario, outcome: &mut RunOutcome) {
    use UpgradeEffect::{CountedTwice, Lost, Mixed, Replayed};
    let Some(facts) = &outcome.upgrade else { return };
    let is_allowed = scenario.allows(Operation::UPGRADE_HAZARD);
    let is_damage = |effect| matches!(effect, Lost | Replayed | CountedTwice | Mixed);
    for state in facts.states.iter().filter(|state| is_damage(state.effect)) {
        let [effect, component, state] = [state.effect.name(), &state.component, &state.state]
            .map(|text| Name(text.to_string()));
        if is_allowed || outcome.verdict != Verdict::Holds {
            outcome.warnings.push(Warning::UpgradeDamage { effect, component, state });
        } else {
            let subject = Subject::Component(component.clone());
            let finding = Finding::UpgradeHarmed { effect, owner: component, state };
            let violation = Violation { subject, finding, at: facts.at, events: Vec::new() };
            outcome.verdict = Verdict::Broken { violations: vec![violation] };
        }
    }
    if let Some(unknown) = facts.states.iter().find(|state| state.effect == UpgradeEffect::Unknown)
        && outcome.verdict == Verdict::Holds
        && !is_allowed
    {
        let why = UserText(format!(
            "the new job has not asked for state `{}` of {}; give it input that uses the state, or \
             allow its loss",
            unknown.state, unknown.component
        ));
        outcome.verdict =
            Verdict::CouldNotJudge(Unjudged::undecided(Why::RowsNotComparable { why }));
    }
}

//! Redeployment: chooses the savepoint, checkpoint or offsets from which the next deployment
//! starts, and reports the effect on each state.
//!
//! A deployment is one run of a job, from a start to the next upgrade. Its origin is the
//! `Savepoint` from which it starts, which can also represent a retained checkpoint or just
//! committed offsets.

use std::sync::Arc;

use stormglass_api::topology::{Component, Grouping, Topology};
use stormglass_format::budget::Name;
use stormglass_format::scenario::{
    ActionKind, Guarantee, Operation, Redeployment, Role, StartFrom, StopMode,
};
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{Skipped, Warning};
use stormglass_verdict::finding::{Finding, FindingTopology, Subject, UserText, Violation};

use super::old_run::{OldRun, SavedProgress, SpoutOffsets};
use super::start_effects::{self, JobStart};
use super::{Savepoint, flink_warnings, state_match, store_export};
use crate::checkers::succession::Succession;
use crate::outcome::recording::FaultInterval;
use crate::outcome::{Cause, RunOutcome, UpgradeEffect, UpgradeFacts, UpgradedState, Why};
use crate::run::cluster::SimulatedCluster;
use crate::run::setup::Setup;

/// Prepares the deployment `next`, unless the `outcome` of the old one or its state forbids that.
pub(crate) fn check(
    old: &SimulatedCluster,
    faults: &[FaultInterval],
    next: &mut Setup,
    how: Redeployment,
    stopped_at: Instant,
    mut outcome: RunOutcome,
) {
    let mut saved = saved_progress(old, faults);
    let mut facts = UpgradeFacts::new(how, stopped_at, old.world.now(), &outcome);
    facts.failed_at = old.world.watcher().checkers.failure().map(|(at, _)| *at);
    let is_changed = how.changes_job && !is_same_sql_job(&old.setup.topology, &next.topology);
    // Find the origin. If it contains state, match that state with the new job.
    let prepared = starting_point(old, next, how.from, &saved).and_then(|mut origin| {
        facts.savepoint = origin.as_ref().map(|origin| origin.checkpoint().0);
        facts.is_from_savepoint = saved
            .savepoint
            .as_ref()
            .is_some_and(|savepoint| Some(savepoint.checkpoint().0) == facts.savepoint);
        if let Some(origin) =
            origin.as_mut().filter(|origin| !origin.has_only_offsets).map(Arc::make_mut)
        {
            origin.is_for_changed_job |= is_changed;
            facts.states = match_states(old, origin, &next.topology, how.ignores_unclaimed)?;
            origin.is_for_changed_job |= how.changes_job
                && facts.states.iter().any(|state| state.effect != UpgradeEffect::Kept);
            let has_channels = origin.check_channels(&next.topology);
            has_channels.map_err(|problem| Why::NotSimulated { reason: Name(problem.message) })?;
        }
        Ok(origin)
    });
    if let Some(savepoint) = &mut saved.savepoint {
        Arc::make_mut(savepoint).is_for_changed_job |= is_changed;
    }
    let name = Name(match next.deployments().0.len() {
        2 => "before the upgrade".to_string(),
        _ => format!("before upgrade {}", next.deployment()),
    });
    let (places, topology) = (old.layout.clone(), Arc::clone(&old.setup.topology));
    let owner = FindingTopology { name, places, topology };
    let of_old_job = std::mem::take(&mut outcome.findings);
    outcome.findings.adopt(of_old_job, &owner);
    // The new job starts only if the old one has no findings and the new one accepts the origin.
    if outcome.findings.is_empty() {
        match (refusal(&facts), prepared) {
            (Some(refused), _) => outcome.findings.violations.push(refused),
            (None, Ok(origin)) => (next.savepoint, facts.has_started) = (origin, true),
            (None, Err(why)) => outcome.findings.mark_inconclusive(Cause::Undecided, why),
        }
    }
    let origin = next.savepoint.as_deref();
    let start = Succession {
        at: facts.at,
        old: owner,
        restored: origin.filter(|origin| !origin.has_only_offsets).map(Savepoint::checkpoint),
        resumed: origin.map(Savepoint::checkpoint),
        outdates_rows: false,
        restores_other_results: false,
        restores_drained_state: false,
        mixes_results: is_changed || origin.is_some_and(|origin| origin.is_for_changed_job),
    };
    let warnings = old.setup.old_run().map_or(Vec::new(), |earlier| earlier.warnings.clone());
    let mut old_run = OldRun { outcome, facts, effects: Vec::new(), start, saved, warnings };
    if old_run.facts.has_started {
        add_effects(old, next, how, &mut old_run);
    }
    next.upgrade.as_mut().expect("there is an old job").old_run = Some(Arc::new(old_run));
}

/// Adds the savepoint and the offsets of a deployment to those of the earlier ones.
fn saved_progress(old: &SimulatedCluster, faults: &[FaultInterval]) -> SavedProgress {
    let (setup, checker) = (&old.setup, old.world.watcher().checkers.recovery.barriers());
    let mut saved = setup.old_run().map(|earlier| earlier.saved.clone()).unwrap_or_default();
    let points = checker.start_points.as_deref().expect("the job has an upgrade");
    if let Some((origin, latest)) = setup.savepoint.as_ref().zip(saved.savepoint.as_ref()) {
        saved.is_savepoint_subsumed |=
            origin.checkpoint() == latest.checkpoint() && points.committed.is_some();
    }
    if let Some((id, snapshot)) = &points.savepoint {
        // The last snapshot also knows the outputs that were published since.
        let is_last = checker.last_completed() == Some(*id);
        let snapshot = if is_last { checker.last_snapshot() } else { snapshot.clone() };
        saved.savepoint = store_export::kept(old, *id, snapshot).ok();
        (saved.is_savepoint_bypassed, saved.is_savepoint_subsumed) = (false, false);
        saved.has_restarted_behind_savepoint = points.has_restarted_behind_savepoint;
    }
    if let Some((id, offsets)) = &points.committed
        && !setup.scenario.checkpoint.are_off()
    {
        saved.committed_by = Some(*id);
        saved.committed = SpoutOffsets::new(&setup.topology, offsets);
        let sure = points.commits.iter().rfind(|(at, _)| !is_broker_away(old, faults, *at));
        if let Some((_, offsets)) = sure {
            saved.surely_committed = SpoutOffsets::new(&setup.topology, offsets);
        }
    }
    // Track the last checkpoint with output of each transactional sink. A sink is left out as
    // unknown once an upgrade has caused an anomaly in it.
    let known = std::mem::take(&mut saved.last_outputs);
    for sink in setup.topology.sinks().filter(|sink| start_effects::is_transactional(sink)) {
        let name = sink.name.to_string();
        let before = match setup.old_run() {
            Some(earlier)
                if earlier
                    .facts
                    .states
                    .iter()
                    .any(|state| state.component == name && state.effect.is_anomaly()) =>
            {
                None
            }
            Some(_) => known.get(&name).copied(),
            None => Some(None),
        };
        saved.last_outputs.extend(before.map(|id| (name, id.max(checker.last_output(sink)))));
    }
    if !points.published.is_empty() {
        saved.in_flight.clone_from(&points.in_flight);
    }
    saved.published.raise_to(SpoutOffsets::new(&setup.topology, &points.published));
    saved
}

/// Whether a fault keeps requests from a broker at that time.
fn is_broker_away(old: &SimulatedCluster, faults: &[FaultInterval], at: Instant) -> bool {
    use ActionKind::{Crash, CrashMachine, Isolate, Pause, PowerLoss, RollingRestart};
    faults.iter().filter(|fault| (fault.from..fault.until).contains(&at)).any(|fault| {
        let kind = old.setup.plan.faults[fault.fault - 1].action.kind();
        matches!(kind, Crash | CrashMachine | Isolate | Pause | PowerLoss | RollingRestart)
            && matches!(old.layout.role_of(fault.node), Some((Role::Broker, _)))
    })
}

/// Returns the state with which a deployment starts; `None` for a start from nothing.
fn starting_point(
    old: &SimulatedCluster,
    next: &Setup,
    from: StartFrom,
    saved: &SavedProgress,
) -> Result<Option<Arc<Savepoint>>, Why> {
    let checker = old.world.watcher().checkers.recovery.barriers();
    let offsets =
        || saved.committed_by.map(|id| store_export::at_offsets(next, id, &saved.committed));
    let is_cancelled = old.world.watcher().checkers.killed_at().is_some();
    let ends_with_savepoint = !is_cancelled
        && saved
            .savepoint
            .as_ref()
            .is_some_and(|savepoint| Some(savepoint.checkpoint()) == checker.last_completed());
    // The checkpoints that close a run without periodic ones are not retained.
    let last = match next.scenario.checkpoint.are_off() && !ends_with_savepoint {
        true => old.setup.savepoint.as_ref().map(|origin| origin.checkpoint()),
        false => checker.last_completed(),
    };
    let own_origin =
        old.setup.savepoint.as_ref().filter(|savepoint| Some(savepoint.checkpoint()) == last);
    let origin = match (from, own_origin) {
        (StartFrom::Nothing, _) => None,
        (StartFrom::Offsets, _) => offsets(),
        (StartFrom::Savepoint, _) => {
            Some(Ok(saved.savepoint.clone().ok_or(Why::NoSavepoint { error: None })?))
        }
        (StartFrom::Checkpoint, Some(origin)) if origin.has_only_offsets => offsets(),
        (StartFrom::Checkpoint, Some(origin)) => Some(Ok(Arc::clone(origin))),
        (StartFrom::Checkpoint, None) => {
            last.map(|id| store_export::kept(old, id, checker.last_snapshot()))
        }
    };
    origin.transpose().map_err(|problem| Why::NoSavepoint { error: Some(Name(problem.message)) })
}

/// Returns the effect of the upgrade on each state. The host of external operators decides if it
/// can; otherwise states are matched by name.
fn match_states(
    old: &SimulatedCluster,
    saved: &Savepoint,
    new: &Topology,
    ignores_unclaimed: bool,
) -> Result<Vec<UpgradedState>, Why> {
    if let Some(host) = &old.world.watcher().host
        && let Some(states) = host.match_states(saved, new, ignores_unclaimed)?
    {
        return Ok(states);
    }
    Ok(state_match::compare(&saved.topology, new, ignores_unclaimed))
}

/// Returns a violation if the new job refuses to restore one of the states.
fn refusal(facts: &UpgradeFacts) -> Option<Violation> {
    let refused = facts.states.iter().filter(|state| state.effect.is_refusal());
    let state = refused.min_by_key(|state| state.effect)?;
    let [effect, owner, reason] =
        [state.effect.name(), &state.component, &state.reason].map(|text| Name(text.into()));
    let subject = Subject::Component(owner.clone());
    let finding = Finding::UpgradeRefused { effect, owner, reason };
    Some(Violation { subject, finding, at: facts.at, events: Vec::new() })
}

/// Adds the duplicates and losses that follow from how the old job stopped and the new one starts.
fn add_effects(old: &SimulatedCluster, next: &Setup, how: Redeployment, old_run: &mut OldRun) {
    let OldRun { facts, start: succession, saved, warnings, .. } = old_run;
    let origin = next.savepoint.as_deref();
    let offsets = origin
        .map(|origin| SpoutOffsets::new(&origin.topology, origin.checkers.offsets()))
        .unwrap_or_default();
    saved.published.raise_to(offsets.clone());
    let job = &Dataflow::new(Arc::clone(&next.topology));
    let checkers = &old.world.watcher().checkers;
    let last = checkers.recovery.barriers().last_snapshot();
    let reached = SpoutOffsets::new(&old.setup.topology, last.offsets());
    saved.is_savepoint_bypassed |= succession.restored.is_none();
    let has_more = |spout: &Component| {
        let mut read =
            last.offsets()[usize::from(spout.id.0)].iter().zip(next.log.partitions.iter());
        next.log.is_unbounded || read.any(|(next, partition)| *next < partition.len())
    };
    let drained = match how.stop {
        StopMode::Drain => start_effects::of_drain(&checkers.dataflow, has_more),
        _ => Vec::new(),
    };
    if !drained.is_empty() {
        saved.drained = checkers.recovery.barriers().last_completed();
        succession.mixes_results = true;
    }
    succession.restores_drained_state =
        saved.drained.is_some() && succession.restored == saved.drained;
    succession.restores_other_results = origin.is_some_and(|origin| {
        origin.is_for_changed_job || changes_copies(&origin.topology, &next.topology)
    });
    let start = JobStart {
        job,
        offsets,
        reached,
        saved,
        resumed: succession.resumed,
        restores_state: succession.restored.is_some(),
    };
    let mut effects = start.effects();
    succession.outdates_rows = next.topology.sinks().any(|sink| start.outdates_rows(sink))
        || next
            .topology
            .components()
            .iter()
            .any(|component| start.lost_in_flight(component).is_some());
    succession.mixes_results |= start.skips_records() || succession.outdates_rows;
    effects.extend(drained);
    let mut new_warnings = match succession.restored {
        None => flink_warnings::of_empty_state(next, &start, how.stop == StopMode::Drain),
        Some(id)
            if saved.savepoint.as_ref().is_some_and(|savepoint| savepoint.checkpoint() == id) =>
        {
            // Another deployment has overwritten rows that the savepoint assumes to be written.
            succession.mixes_results |= saved.is_savepoint_bypassed
                && next.topology.sinks().any(start_effects::is_idempotent);
            flink_warnings::of_savepoint(next, &start)
        }
        _ => Vec::new(),
    };
    new_warnings.extend(flink_warnings::of_stop(&old.setup));
    warnings.retain(|known| !new_warnings.contains(known));
    warnings.extend(new_warnings);
    start_effects::add_to(&mut facts.states, &effects);
    old_run.effects = effects;
}

/// Whether rescaling can change the results, because a grouping sends each tuple to a different
/// number of tasks.
fn changes_copies(old: &Topology, new: &Topology) -> bool {
    new.components().iter().any(|bolt| {
        let inputs = || bolt.inputs.iter().filter(|input| !new.is_watermark_input(input));
        let copied = inputs().filter(|input| matches!(input.grouping, Grouping::All)).count();
        let only_fills_state = bolt.has_state() && copied < inputs().count();
        let is_rescaled =
            old.find(&bolt.name).is_some_and(|before| before.parallelism != bolt.parallelism);
        let is_custom = inputs().any(|input| matches!(input.grouping, Grouping::Custom(_)));
        is_rescaled && (copied > 0 && !only_fills_state || is_custom && !bolt.is_hosted())
    })
}

fn is_same_sql_job(old: &Topology, new: &Topology) -> bool {
    JobOracle::of(old).zip(JobOracle::of(new)).is_some_and(|(old, new)| old.is_same_job(new))
}

/// Adds the earlier deployments to the outcome of the current one.
pub(crate) fn merge(cluster: &SimulatedCluster, new: &mut RunOutcome) {
    let Some(upgrade) = &cluster.setup.upgrade else { return };
    new.plan.operations.clone_from(&upgrade.operations);
    let Some(OldRun { outcome: old, facts, start, .. }) = cluster.setup.old_run() else { return };
    let metrics = &cluster.world.watcher().metrics;
    let (reading_at, is_complete) =
        (metrics.reading_at, cluster.world.watcher().checkers.recovery.has_finished());
    let caught_up_at = reading_at
        .and(metrics.after_upgrade.as_ref())
        .and_then(|catch_up| catch_up.caught_up_at(is_complete))
        .and_then(|at| reading_at.max(Some(at)));
    new.upgrades.clone_from(&old.upgrades);
    new.upgrades.push(UpgradeFacts { reading_at, caught_up_at, ..facts.clone() });
    new.old_topologies = old.old_topologies.iter().chain([&start.old]).cloned().collect();
    if let Some((history, before)) = new.recording.as_mut().zip(old.recording.as_ref()) {
        history.checkpoints.splice(..0, before.checkpoints.iter().cloned());
        history.generations.splice(..0, before.generations.iter().cloned());
    }
    if let Some((trace, before)) = new.trace.as_mut().map(Arc::make_mut).zip(old.trace.as_ref()) {
        trace.started_at = facts.at;
        trace.earlier = before.earlier.iter().chain([before]).cloned().collect();
    }
    new.errors.extend(old.errors.iter().cloned());
    if !facts.has_started {
        (new.findings, new.checks) = (old.findings.clone(), old.checks.clone());
        (new.flow, new.recovery_time) = (old.flow.clone(), old.recovery_time);
        new.recoveries.clone_from(&old.recoveries);
        new.published.clone_from(&old.published);
        new.trace = None;
    }
}

/// Adds the warnings and skipped checks of earlier deployments that a later one cannot make up for.
pub(crate) fn carry_caveats(setup: &Setup, new: &mut RunOutcome) {
    let Some(OldRun { outcome: old, start, .. }) = setup.old_run() else { return };
    let current_count = new.warnings.len();
    for warning in &old.warnings {
        let mut warning = warning.clone();
        if let Warning::FallsBehind { job, .. } = &mut warning
            && job.0 == start.old.topology.name()
        {
            job.0 = format!("{} {}", job.0, start.old.name.0);
        }
        let Some(subject) = persistent_subject(&warning) else { continue };
        let is_same = |other: &Warning| {
            other.name() == warning.name() && persistent_subject(other) == Some(subject)
        };
        if !new.warnings[..current_count].iter().any(is_same) {
            new.warnings.push(warning);
        }
    }
    for gap in &old.checks {
        if matches!(gap.skipped, Some(Skipped::UnknownState { .. })) {
            new.checks.retain(|check| check.check != gap.check || check.subject != gap.subject);
            new.checks.push(gap.clone());
        }
    }
    new.checks.cold_sort_by_key(|facts| facts.check);
}

/// Returns the subject of a warning that outlasts its deployment. The other warnings are about the
/// scenario or the end of the run, and the last deployment decides them.
fn persistent_subject(warning: &Warning) -> Option<&str> {
    match warning {
        Warning::FallsBehind { job: name, .. }
        | Warning::UserCode { component: name, .. }
        | Warning::WorkerEnds { component: name, .. }
        | Warning::StateExpires { sink: name, .. }
        | Warning::RowsAfterCommit { sink: name, .. }
        | Warning::PartitionCommitFails { sink: name, .. }
        | Warning::WatermarkStood { bolt: name, .. }
        | Warning::NothingToLookUp { bolt: name, .. }
        | Warning::EmptyColumn { table: name, .. }
        | Warning::MisreadTime { table: name, .. }
        | Warning::UnusedTimes { table: name, .. }
        | Warning::TightWatermark { table: name, .. } => Some(&name.0),
        _ => None,
    }
}

/// Reports each state that is wrong after an upgrade without any error: as a hazard, unless the
/// guarantee permits it, and as a warning if it is accepted. An unknown effect makes the run
/// inconclusive.
pub(crate) fn report_anomalies(cluster: &SimulatedCluster, outcome: &mut RunOutcome) {
    let (setup, scenario) = (&cluster.setup, &cluster.setup.scenario);
    let checker = &cluster.world.watcher().checkers.recovery;
    let is_unfinished = setup.log.is_unbounded || !checker.has_finished();
    let mut operations = setup.plan.operations.iter().map(|planned| &planned.operation);
    if is_unfinished
        && operations.any(|operation| matches!(operation, Operation::StopWithSavepoint { .. }))
    {
        outcome.warnings.extend(flink_warnings::of_stop(setup));
    }
    let Some(old) = setup.old_run().filter(|_| setup.next_redeployment().is_none()) else { return };
    outcome.warnings.extend(old.warnings.iter().cloned());
    for lost in cluster.world.watcher().checkers.recovery.barriers().skipped_outputs() {
        let reason = format!(
            "{} remained uncommitted, and a later deployment skips their input records",
            lost.outputs
        );
        let state = UpgradedState::new(&lost.sink, "outputs", UpgradeEffect::Lost, reason);
        outcome.upgrades[lost.deployment].states.push(state);
    }
    let is_allowed = scenario.allows(Operation::UPGRADE_HAZARD);
    let states = || {
        outcome.upgrades.iter().flat_map(|facts| facts.states.iter().map(|state| (facts.at, state)))
    };
    for (at, state) in states().filter(|(_, state)| state.effect.is_anomaly()) {
        // Another sink can have lowered the guarantee of the job.
        let mut jobs = outcome.upgrades.iter().zip(&outcome.old_topologies);
        let job =
            jobs.find(|(facts, _)| facts.at > at).map_or(&setup.topology, |(_, job)| &job.topology);
        let is_exactly_once = scenario.checkpoint.mode == Guarantee::ExactlyOnce
            && !scenario.checkpoint.are_off()
            && job.find(&state.component).is_some_and(start_effects::is_transactional);
        let is_within_guarantee = state.effect == UpgradeEffect::Repeated
            && scenario.guarantee == Guarantee::AtLeastOnce
            && !is_exactly_once;
        let [effect, component, state] = [state.effect.name(), &state.component, &state.state]
            .map(|text| Name(text.to_string()));
        if is_allowed || is_within_guarantee {
            let [effect, component, state] = [&effect, &component, &state].map(Name::clone);
            let warning = Warning::UpgradeAnomaly { effect, component, state };
            outcome.warnings.retain(|known| *known != warning);
            outcome.warnings.push(warning);
        }
        if !is_within_guarantee {
            let subject = Subject::Component(component.clone());
            let finding = Finding::UpgradeHarmed { effect, owner: component, state };
            let violation = Violation { subject, finding, at, events: Vec::new() };
            outcome.findings.violations.push(violation);
        }
    }
    if let Some((_, unknown)) = states().find(|(_, state)| state.effect == UpgradeEffect::Unknown)
        && outcome.findings.is_empty()
        && !is_allowed
    {
        let why = UserText(format!(
            "the new job never accessed state `{}` of {}; give it input that uses the state, or \
             allow its loss",
            unknown.state, unknown.component
        ));
        outcome.findings.mark_inconclusive(Cause::Undecided, Why::RowsNotComparable { why });
    }
}

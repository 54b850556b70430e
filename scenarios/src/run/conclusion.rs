//! The end of a run: final checks, verdict and outcome.

use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_cluster::probes::Probe;
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Scenario, Threshold};
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{Invariant, Violation};
use stormglass_verdict::pending::UnfinishedRun;

use super::cluster::{JobRole, SimulatedCluster};
use super::inspect::{self, load, loss_proofs};
use super::savepoint::hand_over;
use super::setup::Setup;
use super::topology_run::TopologyRun;
use super::{baseline, hosted, programs, sink_rows, warnings};
use crate::outcome::account::Identity;
use crate::outcome::overload::Overload;
use crate::outcome::results::ResultFacts;
use crate::outcome::rows::RowRecording;
use crate::outcome::{Cause, InputFacts, RunOutcome, Unjudged, Verdict, Why};

/// Judges a run that has ended. `without_expiry` repeats it with no time to live, if it can.
pub(super) fn final_checks(
    run: &mut TopologyRun,
    without_expiry: &dyn Fn() -> Vec<ResultFacts>,
) -> RunOutcome {
    if run.cluster.setup.cannot_start() {
        return outcome(run, Vec::new(), None);
    }
    if run.is_input_broken() {
        let violations = run.cluster.world.watcher().checkers.violations().to_vec();
        return outcome(run, violations, None);
    }
    run.try_overload();
    let overload = run.overload.proved().filter(|overload| !overload.is_tolerable());
    let TopologyRun { cluster, faults, services, progress, event_times, .. } = run;
    if progress.complete_at.is_none() {
        loss_proofs::prove_losses(cluster, faults);
    }
    let crash_loop = services.failing_services(cluster, faults);
    let now = cluster.world.now();
    let pending =
        cluster.world.watcher().checkers.pending().filter(|_| progress.complete_at.is_none());
    let held = pending.and_then(|pending| inspect::held_by_alignment(cluster, pending));
    let lost_topic = pending.and_then(|_| loss_proofs::topic_loss_proofs(cluster, faults));
    let observer = cluster.world.watcher_mut();
    if cluster.setup.next_hand_over().is_some() && observer.checkers.killed_at().is_some() {
        observer.checkers.defer_commits();
    }
    if let Some(why) = held {
        observer.checkers.input_blocked = Some(why);
    } else if let Some(pending) = pending.filter(|_| overload.is_none()) {
        let after = progress.lull;
        let obstacle = observer.metrics.obstacle(&cluster.setup.scenario, &run.load, now);
        let standstill = UnfinishedRun { after, pending, crash_loop, obstacle };
        match lost_topic {
            Some(proofs) => observer.checkers.on_input_destroyed(standstill, proofs),
            None => observer.checkers.on_standstill(standstill),
        }
    } else if pending.is_some() {
        let lull = progress.lull.min(now.since(Instant::ZERO));
        observer.checkers.recovery.on_cut_short(now - lull);
    }
    inspect::inspect_database(cluster, faults, progress.complete_at.is_some());
    warnings::sample_watermarks(event_times, cluster);
    cluster.world.watcher_mut().checkers.finish();
    if cluster.role == JobRole::First && cluster.setup.next_hand_over().is_none() {
        // No task restores any more, and the reference can use the memory.
        cluster.world.watcher_mut().checkers.audit.auditor.forget_saved_states();
    }
    sink_rows::compare_with_whole_input(cluster, without_expiry);
    inspect::inspect_leaks(cluster);
    let is_last = true;
    cluster.sample_gauges(is_last);
    let violations = cluster.world.watcher().checkers.violations().to_vec();
    outcome(run, violations, None)
}

/// Builds the outcome. `exceeded` is the limit that ended the run.
pub(super) fn outcome(
    run: &TopologyRun,
    violations: Vec<Violation>,
    exceeded: Option<Why>,
) -> RunOutcome {
    let TopologyRun { cluster, faults, progress, event_times, .. } = run;
    let Setup { scenario, log, plan, bugs, .. } = &*cluster.setup;
    let observer = cluster.world.watcher();
    let (now, world) = (cluster.world.now(), &cluster.world);
    let mut resolved = plan.clone();
    resolved.faults.truncate(cluster.own_faults);
    for (fault, state) in resolved.faults.iter_mut().zip(&faults.states) {
        fault.resolved.clone_from(&state.resolved);
    }
    let earlier = cluster.setup.old_run().map_or(&[][..], |old| &old.outcome.restarts);
    let restarts = [earlier, &cluster.restarts()].concat();
    let (recoveries, recovery_time) = baseline::recoveries(run, &restarts);
    let mut broken_identities = observer.metrics.broken_identities.clone();
    if let Some(at) = baseline::uncovered_output(run, &recoveries) {
        broken_identities.insert(Identity::DelaysLieInRecoveries, at.nanos());
    }
    let (late, late_records) = observer.checkers.late_records();
    let mut outcome = RunOutcome {
        scenario: scenario.name.clone(),
        seed: plan.seed,
        coordinators: scenario.cluster.coordinators.min,
        drew: scenario.drew.clone(),
        bugs: bugs.iter().map(|bug| bug.name().to_string()).collect(),
        verdict: Verdict::Holds,
        checks: observer.checkers.checks(),
        warnings: Vec::new(),
        digest: world.digest(),
        ended: now,
        input: InputFacts {
            scale: Some(cluster.setup.scenario.effective_scale()).filter(|scale| *scale > 1),
            records: log.len(),
            removed: observer.checkers.removed_records().len() as u64,
            duration: progress.input_duration,
            caught_up_ns: (progress.complete_at.and(observer.metrics.catch_up.as_ref()))
                .map(|catch_up| catch_up.behind_until.nanos()),
            partitions: log.partitions.len() as u16,
            digest: match cluster.setup.record.omits_file_digest {
                true => None,
                false => cluster.setup.file_digest(),
            },
            pace: scenario.pace.sources.iter().cloned().collect(),
            recorded: scenario.pace.recorded,
        },
        topic: cluster.setup.topic.clone(),
        submitted: Vec::new(),
        upgrades: Vec::new(),
        old_topologies: Vec::new(),
        faults: faults.outcomes(cluster),
        restarts,
        recoveries,
        recovery_time,
        checkpoints: observer.metrics.checkpoint_facts(),
        flow: observer.metrics.flow_facts(world.events(), late_records),
        shortfall: run.overload.proved().and_then(Overload::shortfall),
        resources: load::resources(&run.load, cluster),
        quiet: run.quiet.facts,
        time: observer.metrics.account.facts(now),
        broken_identities,
        components: observer.metrics.component_facts(&run.load),
        errors: observer.checkers.errors(),
        duplicates: observer.checkers.recovery.duplicates(),
        results: observer.checkers.whole_input.results.clone(),
        reopened: observer.checkers.recovery.reopened_windows(),
        late,
        leaders: observer.metrics.leaders.facts(&observer.protocols.leadership),
        detection: observer.metrics.detection.facts(),
        published: observer.metrics.published(),
        rows: if cluster.setup.record.rows == RowRecording::None {
            Vec::new()
        } else {
            cluster.rows()
        },
        children: observer.children.clone(),
        refused: observer.metrics.refused.clone(),
        plan: resolved,
        probes: Probe::ALL.iter().map(|p| (p.name(), world.probe_hits(*p))).collect(),
        rare_events: (plan.rare_events.iter())
            .map(|event| (event.name(), world.rare_event_fired(*event)))
            .collect(),
        reached: bugs.iter().map(|bug| (bug.name(), world.bug_occasions(*bug))).collect(),
        bug_occasions: disabled_bug_counts(cluster),
        hard_inputs: observer.checkers.audit.hard_inputs(),
        control_events: observer.control_events.clone().unwrap_or_default(),
        causes: world.causal_log().cloned().map(Arc::new),
        recording: observer.history(faults.intervals(cluster)),
        trace: (observer.trace.as_ref().zip(observer.checkers.expectations()))
            .map(|(recorder, expected)| Arc::new(recorder.finish(expected))),
    };
    discount_internal_records(&cluster.setup, &mut outcome);
    hand_over::merge(cluster, &mut outcome);
    if outcome.verdict != Verdict::Holds {
        return outcome;
    }
    let upstream = cluster.setup.topic.as_ref().filter(|topic| !topic.held);
    if let Some(shortfall) = outcome.shortfall.filter(|shortfall| !shortfall.is_tolerable) {
        // Sources read faster than the job works, until the channels are full.
        let rate = &mut outcome.flow.records_per_second_milli;
        *rate = (*rate).min(shortfall.most / scenario.effective_scale());
    }
    let overload = run.overload.proved();
    let severe_overload = overload.filter(|overload| {
        !overload.is_tolerable() || outcome.exceeds_timeout_limits(&scenario.thresholds)
    });
    if !violations.is_empty() {
        outcome.verdict = Verdict::Broken { violations };
    } else if let Some(why) = exceeded {
        outcome.verdict = Verdict::not_judged(Cause::LimitReached, why);
    } else if let Some(topic) = upstream {
        let [scenario, verdict] = [&topic.scenario, &topic.verdict].map(|name| Name(name.clone()));
        let why = Why::UpstreamFailed { scenario, seed: plan.seed, verdict };
        outcome.verdict = Verdict::not_judged(Cause::Undecided, why);
    } else if let Some(unjudged) = observer.checkers.unjudged() {
        outcome.verdict = Verdict::CouldNotJudge(unjudged);
    } else if let Some(overload) = severe_overload {
        outcome.verdict = Verdict::not_judged(Cause::Overloaded, overload.why());
    } else if let Some(why) = observer.sums.as_ref().and_then(|sums| sums.error.clone()) {
        outcome.verdict = Verdict::not_judged(Cause::JobFailed, why);
    } else if let Some(violations) = sink_rows::check_expected_rows(cluster, progress, &mut outcome)
    {
        outcome.verdict = Verdict::Broken { violations };
    } else if let Some(why) = sink_rows::lack_of_rows(cluster, &outcome) {
        outcome.verdict = Verdict::not_judged(Cause::Undecided, why);
    } else if outcome.is_vacuous() {
        outcome.verdict = Verdict::not_judged(Cause::Vacuous, Why::NeverDisturbed);
    } else if cluster.setup.next_hand_over().is_none() {
        outcome.check_thresholds(&scenario.thresholds);
    }
    if matches!(&outcome.verdict, Verdict::CouldNotJudge(why) if why.cause != Cause::Overloaded) {
        let limits = scenario.thresholds.iter().copied().filter(Threshold::limits_failures);
        outcome.check_thresholds(&Vec::from_iter(limits));
    }
    sink_rows::add_skipped_row_checks(cluster, &mut outcome);
    outcome.add_threshold_checks(&scenario.thresholds);
    outcome.warnings = warnings::of_run(cluster, progress, event_times, &outcome);
    sink_rows::add_files(cluster, progress, &mut outcome);
    account_for_inputs(scenario, &mut outcome);
    if let (Some(tolerable), None) = (overload, severe_overload) {
        outcome.warnings.extend(tolerable.warning(cluster.setup.topology.name()));
    }
    programs::judge(cluster, &mut outcome);
    hosted::judge(cluster, &mut outcome);
    outcome.checks.cold_sort_by_key(|result| result.check);
    hand_over::carry_caveats(&cluster.setup, &mut outcome);
    hand_over::report_damage(cluster, &mut outcome);
    if cluster.setup.next_hand_over().is_none() || outcome.has_failed_for_good() {
        outcome.judge_without_checkpoints(scenario, &cluster.setup.topology);
    }
    require_audit(scenario, &mut outcome);
    outcome
}

/// Leaves the records that start literal rows out of the totals, unless the job has no other table.
fn discount_internal_records(setup: &Setup, outcome: &mut RunOutcome) {
    let topics = setup.scenario.script_topics();
    let internal = topics.iter().filter(|(table, _)| table.is_internal).count();
    if internal == topics.len() {
        return;
    }
    let discount = |total: &mut u64| *total = total.saturating_sub(internal as u64);
    discount(&mut outcome.input.records);
    discount(&mut outcome.flow.records);
    discount(&mut outcome.flow.read);
}

/// Withdraws "holds" if a result of built-in operators was not judged, unless the user allows it.
fn require_audit(scenario: &Scenario, outcome: &mut RunOutcome) {
    let mut unaudited = outcome.unaudited_sinks().into_iter();
    let refused = unaudited.find(|(sink, _)| !scenario.allows(&format!("unaudited:{sink}")));
    if let Some((sink, reason)) = refused.filter(|_| outcome.verdict == Verdict::Holds) {
        let why = Why::Unaudited { sink: Name(sink.into()), reason: Name(reason.name().into()) };
        outcome.verdict = Verdict::not_judged(Cause::Undecided, why);
    }
}

/// Withdraws a verdict on the user's job if the simulated one lacks an input. A broken invariant of
/// the engine stands, because it holds for any job.
fn account_for_inputs(scenario: &Scenario, outcome: &mut RunOutcome) {
    use Invariant::{ExpectedRows, Hazard};
    let is_about_job = |violation: &Violation| {
        matches!(violation.invariant(), ExpectedRows | Hazard | Invariant::Threshold)
    };
    let is_replaceable = |earlier: &Unjudged| {
        earlier.cause == Cause::Vacuous
            || scenario.checkpoint.are_off() && outcome.has_failed_for_good()
    };
    if outcome.violations().iter().all(is_about_job)
        && outcome.unjudged().is_none_or(is_replaceable)
        && let Some(reason) = scenario.unsimulated_reason()
    {
        let why = Why::NotSimulated { reason: Name(reason) };
        outcome.verdict = Verdict::not_judged(Cause::NotSimulated, why);
    }
}

/// Returns how often each disabled planted bug was reached, if that was counted.
fn disabled_bug_counts(cluster: &SimulatedCluster) -> Vec<(&'static str, u64)> {
    let off =
        |bug: &PlantedBug| cluster.setup.record.disabled_bugs && !cluster.setup.bugs.contains(bug);
    let counts = cluster.world.reached_bugs().filter(|(bug, _)| off(bug));
    counts.map(|(bug, times)| (bug.name(), times)).collect()
}

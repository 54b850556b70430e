//! The end of a run: final checks, verdict and outcome.

use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_cluster::probes::Probe;
use stormglass_format::budget::{LossProof, Name};
use stormglass_format::scenario::{Scenario, Threshold};
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{CheckKind, Skipped, Warning};
use stormglass_verdict::finding::Violation;
use stormglass_verdict::pending::{Pending, UnfinishedRun};

use super::cluster::{JobRole, SimulatedCluster};
use super::host::EndedRun;
use super::inspect::{self, load, loss_proofs};
use super::reference_runs::baseline;
use super::savepoint::redeploy;
use super::setup::Setup;
use super::topology_run::{Backlog, TopologyRun};
use super::{record_accounting, sink_rows, warnings};
use crate::outcome::account::Identity;
use crate::outcome::journal::Journals;
use crate::outcome::results::ResultFacts;
use crate::outcome::rows::RowRecording;
use crate::outcome::{
    Cause, Findings, InconclusiveReason, InputFacts, RunOutcome, Shortfall, Verdict, Why,
};

/// Checks a run that has ended. `without_expiry` repeats the run with state TTL disabled, if that
/// is possible.
pub(super) fn final_checks(
    run: &mut TopologyRun,
    without_expiry: &dyn Fn() -> Vec<ResultFacts>,
) -> RunOutcome {
    if run.cluster.setup.cannot_start() {
        return outcome(run, Vec::new(), None);
    }
    if run.is_cut_short() {
        let violations = run.cluster.world.watcher().checkers.violations().to_vec();
        return outcome(run, violations, None);
    }
    run.measure_shortfall();
    check_progress(run);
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
    let violations = cluster.world.watcher().checkers.violations().to_vec();
    outcome(run, violations, None)
}

/// Checks a job that shares the world of the first one.
pub(super) fn of_other_job(run: &mut TopologyRun) -> RunOutcome {
    let mut outcome = final_checks(run, &Vec::new);
    outcome.decide();
    outcome
}

/// Collects the facts and findings of a run. `exceeded` is the limit that ended it.
pub(super) fn outcome(
    run: &TopologyRun,
    violations: Vec<Violation>,
    exceeded: Option<Why>,
) -> RunOutcome {
    let TopologyRun { cluster, progress, event_times, .. } = run;
    let (setup, scenario) = (&*cluster.setup, &*cluster.setup.scenario);
    let mut outcome = facts(run);
    discount_internal_records(setup, &mut outcome);
    redeploy::merge(cluster, &mut outcome);
    if setup.old_run().is_some_and(|old| !old.facts.has_started) {
        return outcome;
    }
    outcome.findings.violations = violations;
    add_inconclusive_reasons(cluster, exceeded, &mut outcome.findings);
    check_load(run, &mut outcome);
    sink_rows::check_expected_rows(cluster, progress, &mut outcome);
    // A run in which no planned fault took effect has not tested what it was meant to.
    if outcome.is_vacuous() {
        outcome.findings.mark_inconclusive(Cause::Vacuous, Why::NeverDisturbed);
    }
    check_thresholds(setup, &mut outcome);
    let warnings = warnings::of_run(cluster, progress, event_times, &outcome);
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
    outcome.warnings.extend(inspect::profile::warnings(cluster, &run.faults, &outcome));
    sink_rows::add_files(cluster, progress, &mut outcome);
    if let Some(reason) = scenario.unsimulated_reason() {
        outcome
            .findings
            .mark_inconclusive(Cause::NotSimulated, Why::NotSimulated { reason: Name(reason) });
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
        host.check(&mut ended, &mut outcome);
    }
    if setup.record.rows == RowRecording::All {
        for rows in outcome.rows.iter_mut() {
            rows.read_back = sink_rows::read_back(cluster, rows);
        }
    }
    inspect::assumptions::add(cluster, progress.complete_at.is_some(), &mut outcome);
    outcome.checks.cold_sort_by_key(|result| result.check);
    redeploy::carry_caveats(setup, &mut outcome);
    redeploy::report_anomalies(cluster, &mut outcome);
    if setup.next_redeployment().is_none() || outcome.has_failed_for_good() {
        outcome.check_without_checkpoints(
            scenario,
            &setup.topology,
            setup.hosted_operators().as_ref(),
        );
    }
    record_accounting::check(cluster, ended.late_rows, &mut outcome);
    require_audit(scenario, &mut outcome);
    outcome
}

/// Returns the measurements of a run, without findings.
fn facts(run: &TopologyRun) -> RunOutcome {
    let TopologyRun { cluster, faults, progress, .. } = run;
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
    let mut violated_identities = observer.metrics.violated_identities.clone();
    if let Some(at) = baseline::uncovered_output(run, &recoveries) {
        violated_identities.insert(Identity::DelaysLieInRecoveries, at.nanos());
    }
    let (late, late_records) = observer.checkers.late_records();
    let own_hits =
        |probe: &Probe| world.probe_hits_of(*probe, &|node| cluster.layout.contains(node));
    RunOutcome {
        scenario: scenario.name.clone(),
        seed: plan.run_seed(),
        is_short_trial: progress.is_short_trial,
        coordinators: scenario.cluster.coordinators.min,
        drew: scenario.drew.clone(),
        bugs: bugs.iter().map(|bug| bug.name().to_string()).collect(),
        verdict: Verdict::Passed,
        findings: Findings::default(),
        checks: observer.checkers.checks(),
        warnings: Vec::new(),
        digest: world.digest(),
        ended: now,
        input: InputFacts {
            scale: Some(cluster.setup.scenario.effective_scale()).filter(|scale| *scale > 1),
            records: log.len(),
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
        record_outcomes: Default::default(),
        topic: cluster.setup.topic.clone(),
        assumptions: Vec::new(),
        submitted: Vec::new(),
        upgrades: Vec::new(),
        old_topologies: Vec::new(),
        faults: faults.outcomes(cluster),
        restarts,
        recoveries,
        recovery_time,
        checkpoints: observer.metrics.checkpoint_facts(),
        flow: observer.metrics.flow_facts(world.events(), late_records),
        shortfall: run.shortfall,
        resources: load::resources(&run.load, cluster),
        quiet: run.quiet.facts,
        time: observer.metrics.account.facts(now),
        violated_identities,
        components: observer.metrics.component_facts(&run.load),
        errors: observer.checkers.errors(),
        duplicates: observer.checkers.duplicates(),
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
        subprocesses: Journals {
            own: observer.host.as_ref().and_then(|host| host.journal()),
            others: Vec::new(),
        },
        refused: observer.metrics.refused.clone(),
        plan: resolved,
        aimed: cluster.setup.operations_in_time(&observer.request_times),
        called_systems: Default::default(),
        sometimes: observer.checkers.sometimes(),
        failure_symptoms: Probe::FAILURE_SYMPTOMS.iter().map(own_hits).sum(),
        probes: Probe::ALL.iter().map(|p| (p.name(), world.probe_hits(*p))).collect(),
        buggify_points: (plan.buggify_points.iter())
            .map(|event| (event.name(), world.buggify_point_fired(*event)))
            .collect(),
        reached: bugs.iter().map(|bug| (bug.name(), world.bug_occasions(*bug))).collect(),
        bug_occasions: disabled_bug_counts(cluster),
        edge_cases: observer.checkers.audit.edge_cases(),
        control_events: observer.control_events.clone().unwrap_or_default(),
        steps: observer.steps.clone(),
        causes: world.causal_log().cloned().map(Arc::new),
        recording: observer.history(faults.intervals(cluster)),
        trace: (observer.trace.as_ref().zip(observer.checkers.expectations()))
            .map(|(recorder, expected)| Arc::new(recorder.finish(expected))),
    }
}

fn add_inconclusive_reasons(
    cluster: &SimulatedCluster,
    exceeded: Option<Why>,
    findings: &mut Findings,
) {
    let observer = cluster.world.watcher();
    if let Some(why) = exceeded {
        findings.mark_inconclusive(Cause::LimitReached, why);
    }
    // A panic or a limit has also ended the preliminary run of the upstream job.
    if let Some(topic) = cluster.setup.topic.as_ref()
        && findings.is_empty()
    {
        findings.clone_from(&topic.findings);
    }
    findings.inconclusive_reasons.extend(observer.checkers.inconclusive_reason());
    if let Some(why) = observer.sums.as_ref().and_then(|sums| sums.error.clone()) {
        findings.mark_inconclusive(Cause::JobFailed, why);
    }
}

/// Returns the job's unfinished work. A job that has failed permanently has none.
fn pending_work(run: &TopologyRun) -> Option<Pending> {
    let checkers = &run.cluster.world.watcher().checkers;
    if checkers.failure().is_some() && checkers.killed_at().is_none() {
        None
    } else if run.are_rows_stranded() {
        Some(Pending::HeldRows)
    } else if run.progress.has_finished(&run.cluster) {
        let must_stop =
            run.cluster.setup.next_redeployment().is_some() && !run.is_redeployment_due();
        must_stop.then_some(Pending::Stop)
    } else {
        checkers.pending()
    }
}

/// Checks a job with pending work: it is overloaded, its data is gone, or it violates `progress`.
fn check_progress(run: &mut TopologyRun) {
    let pending = pending_work(run);
    if pending.is_some_and(|work| work != Pending::HeldRows) && run.overload.is_none() {
        // The throughput of a stalled job explains nothing.
        run.shortfall = None;
        run.overload = run.test_progress(Backlog::Pending);
        run.shortfall = run.overload.as_ref().and_then(|overload| overload.shortfall);
    }
    if pending.is_some() || run.progress.complete_at.is_none() {
        loss_proofs::prove_losses(&mut run.cluster, &run.faults);
    }
    // Outputs that are provably destroyed are accounted for, and are no longer pending.
    let Some(pending) = pending_work(run) else { return };
    let TopologyRun { cluster, faults, services, progress, .. } = run;
    let (now, after) = (cluster.world.now(), progress.convergence_timeout);
    if run.overload.is_some() {
        let convergence_timeout = after.min(now.since(Instant::ZERO));
        return cluster
            .world
            .watcher_mut()
            .checkers
            .recovery
            .on_cut_short(now - convergence_timeout);
    }
    let crash_loop = services.failing_services(cluster, faults);
    let symptom = cluster.world.watcher().metrics.obstacle(&cluster.setup.scenario, &run.load, now);
    let obstacle = inspect::held_by_alignment(cluster, pending).or(symptom);
    let unfinished = UnfinishedRun { after, pending, crash_loop, obstacle };
    let lost_topic = loss_proofs::topic_loss_proofs(cluster, faults);
    // Another job may never end its transaction. If it has a healthy core, it fails itself.
    let observer = cluster.world.watcher();
    let is_still_held = faults.has_permanent() && now.since(observer.held_back_at) * 4 < after;
    let blocked_by = observer.held_back.filter(|(age, _)| is_still_held && *age * 2 >= after);
    let blocked_by = blocked_by.map(|(_, broker)| Name(cluster.layout.name(broker)));
    let checkers = &mut cluster.world.watcher_mut().checkers;
    if let (Some(part), Pending::Outputs { .. }) = (blocked_by, pending) {
        checkers.on_loss_proof(LossProof::Core { part });
    }
    match lost_topic {
        Some(proofs) => checkers.on_input_destroyed(unfinished, proofs),
        None => checkers.on_unfinished(unfinished),
    }
    if faults.has_permanent() && !checkers.violations().is_empty() {
        // No commit is overdue while a fault lasts. The run has failed, but its outputs only wait.
        checkers.recovery.on_cut_short(Instant::ZERO);
    }
}

/// Reports an overload, or warns of a growing backlog. If the job has ended but fell far behind or
/// hit timeouts without faults, first tests whether it was overloaded.
fn check_load(run: &TopologyRun, outcome: &mut RunOutcome) {
    let Setup { scenario, topology, .. } = &*run.cluster.setup;
    if let Some(shortfall) = run.severe_shortfall() {
        // Sources read faster than the job works, until the channels are full.
        let rate = &mut outcome.flow.records_per_second_milli;
        *rate = (*rate).min(shortfall.most);
    }
    let has_timeouts =
        !run.cluster.setup.has_faults() && outcome.exceeds_timeout_limits(&scenario.thresholds);
    let lacked_time = has_timeouts || run.severe_shortfall().is_some();
    let mut overload = run.overload.clone();
    if overload.is_none() && lacked_time && outcome.findings.violations.is_empty() {
        overload = run.test_progress(Backlog::Past);
    }
    if let Some(what) = overload.map(Box::new) {
        // An overload explains that a job gives up, or loses records.
        let reason = InconclusiveReason::new(Cause::Overloaded, Why::Overloaded { what });
        outcome.findings.inconclusive_reasons.insert(0, reason);
    } else if let Some(Shortfall { most, arrive, .. }) = run.shortfall {
        let job = Name(topology.name().to_string());
        outcome.warnings.push(Warning::FallsBehind { job, most, arrive });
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

/// Subtracts the internal records that trigger `VALUES` rows from the totals, unless the job has no
/// other table.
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

/// Returns how often each disabled planted bug was reached, if that was counted.
fn disabled_bug_counts(cluster: &SimulatedCluster) -> Vec<(&'static str, u64)> {
    let is_counted =
        |bug: &PlantedBug| cluster.setup.record.disabled_bugs && !cluster.setup.bugs.contains(bug);
    let counts = cluster.world.reached_bugs().filter(|(bug, _)| is_counted(bug));
    counts.map(|(bug, times)| (bug.name(), times)).collect()
}

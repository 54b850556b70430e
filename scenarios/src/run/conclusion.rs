//! The outcome of a job that has ended: its facts, its findings and the verdict on them.

use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_cluster::probes::Probe;
use stormglass_verdict::finding::Violation;

use super::checks;
use super::cluster::SimulatedCluster;
use super::inspect::load;
use super::reference_runs::baseline;
use super::savepoint::redeploy;
use super::setup::Setup;
use super::topology_run::TopologyRun;
use crate::excuses::general::{Allowed, OwnData};
use crate::outcome::account::Identity;
use crate::outcome::journal::Journals;
use crate::outcome::rows::RowRecording;
use crate::outcome::{
    Cause, InconclusiveReason, InputFacts, RunFindings, RunOutcome, Verdict, Why,
};

/// Collects the facts and findings of one job, and decides its verdict. The run has ended with a
/// `panic`, at the limit that it has `exceeded`, or by itself.
pub(super) fn outcome(
    run: &TopologyRun,
    panic: Option<Violation>,
    exceeded: Option<Why>,
) -> RunOutcome {
    let setup = &*run.cluster.setup;
    let mut outcome = facts(run);
    discount_internal_records(setup, &mut outcome);
    redeploy::merge(&run.cluster, &mut outcome);
    if setup.old_run().is_none_or(|old| old.facts.has_started) {
        outcome.findings = findings_so_far(&run.cluster, panic, exceeded);
        checks::of_results(run, &mut outcome);
    }
    outcome.decide();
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
        findings: RunFindings::default(),
        checks: observer.checkers.checks(),
        rule_error: None,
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

/// Returns the findings of the checkers and of the upstream job, with the scenario as evidence.
fn findings_so_far(
    cluster: &SimulatedCluster,
    panic: Option<Violation>,
    exceeded: Option<Why>,
) -> RunFindings {
    let observer = cluster.world.watcher();
    let scenario = &cluster.setup.scenario;
    let mut findings = observer.checkers.findings();
    findings.violations.splice(..0, panic);
    if let Some(why) = exceeded {
        findings.inconclusive_reasons.insert(0, InconclusiveReason::new(Cause::LimitReached, why));
    } else if let Some(topic) = &cluster.setup.topic
        && findings.violations.is_empty()
    {
        // A panic or a limit would also have ended the preliminary run of the upstream job.
        let upstream = topic.findings.clone();
        findings.violations = upstream.violations;
        findings.excused.extend(upstream.excused);
        findings.inconclusive_reasons.splice(..0, upstream.inconclusive_reasons);
    }
    if let Some(why) = observer.sums.as_ref().and_then(|sums| sums.error.clone()) {
        findings.mark_inconclusive(Cause::JobFailed, why);
    }
    findings.evidence.add(Allowed(scenario.allow_hazards.clone()));
    if scenario.has_own_data() {
        findings.evidence.add(OwnData);
    }
    findings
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

/// Returns how often each disabled planted bug was reached, if that was counted.
fn disabled_bug_counts(cluster: &SimulatedCluster) -> Vec<(&'static str, u64)> {
    let is_counted =
        |bug: &PlantedBug| cluster.setup.record.disabled_bugs && !cluster.setup.bugs.contains(bug);
    let counts = cluster.world.reached_bugs().filter(|(bug, _)| is_counted(bug));
    counts.map(|(bug, times)| (bug.name(), times)).collect()
}

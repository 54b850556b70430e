//! Checks that a job has finished its work, and collects the evidence for why it could not.

use stormglass_format::budget::{LossProof, Name};
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::pending::{Pending, UnfinishedRun};

use crate::excuses::stalls::RecordsGone;
use crate::outcome::{Cause, InconclusiveReason, RunOutcome, Shortfall, Why};
use crate::run::inspect::{self, loss_proofs};
use crate::run::setup::Setup;
use crate::run::topology_run::{Backlog, TopologyRun};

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

/// Reports a job with pending work, with the evidence that it is overloaded or its data is gone.
pub(super) fn check_progress(run: &mut TopologyRun) {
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
    if let Some(proofs) = lost_topic {
        checkers.evidence().add(RecordsGone(proofs));
    }
    if let Some(overload) = &run.overload {
        checkers.evidence().add(overload.clone());
        checkers.recovery.on_cut_short(now - after.min(now.since(Instant::ZERO)));
    }
    checkers.on_unfinished(unfinished);
    if faults.has_permanent() && !checkers.violations().is_empty() {
        // No commit is overdue while a fault lasts. The run has failed, but its outputs only wait.
        checkers.recovery.on_cut_short(Instant::ZERO);
    }
}

/// Reports an overload, or warns of a growing backlog. If the job has ended but fell far behind or
/// hit timeouts without faults, first tests whether it was overloaded.
pub(super) fn check_load(run: &TopologyRun, outcome: &mut RunOutcome) {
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
        if !outcome.findings.inconclusive_reasons.contains(&reason) {
            outcome.findings.inconclusive_reasons.insert(0, reason);
        }
    } else if let Some(Shortfall { most, arrive, .. }) = run.shortfall {
        let job = Name(topology.name().to_string());
        outcome.warnings.push(Warning::FallsBehind { job, most, arrive });
    }
}

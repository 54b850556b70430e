//! Measures the recovery time of a run against a baseline: the same job without faults.

use std::sync::Arc;

use stormglass_format::scenario::{RecoveryMechanism, UnknownRecovery};
use stormglass_sim::time::Instant;

use super::cluster::SimulatedCluster;
use super::load;
use super::topology_run::TopologyRun;
use crate::metrics::{Baseline, FaultHistory, RecoveryMeasurement, Timeliness};
use crate::outcome::{RecoveryFacts, RecoveryTime, RestartFacts};

/// Starts to measure how timely outputs are: against `baseline`, or else to record a baseline.
pub(super) fn track_timeliness(cluster: &mut SimulatedCluster, baseline: Option<Arc<Baseline>>) {
    let components = cluster.setup.topology.components().len();
    let timeliness = Timeliness::new(&cluster.setup.scenario, components, baseline);
    cluster.world.watcher_mut().metrics.timeliness = Some(Box::new(timeliness));
}

/// Prepares a run without faults to record a baseline. Its verdict is not used.
pub(super) fn start_recording(cluster: &mut SimulatedCluster) {
    track_timeliness(cluster, None);
    // Only the oracle knows when a source without records has sent its last watermark.
    let setup = &cluster.setup;
    if setup.savepoint.is_none() && setup.log.partitions.iter().all(|log| !log.records().is_empty())
    {
        cluster.world.watcher_mut().checkers.disable_oracle();
    }
}

/// Takes the baseline that a finished run without faults has recorded.
pub(super) fn take_baseline(run: &mut TopologyRun) -> Result<Baseline, UnknownRecovery> {
    if run.cluster.restarts().iter().any(|restart| restart.reason.is_failure()) {
        return Err(UnknownRecovery::BaselineRestarts);
    }
    if !run.progress.has_finished(&run.cluster)
        || load::overload_reason(&run.load, &run.cluster, &run.progress).is_some()
    {
        return Err(UnknownRecovery::BaselineUnfinished);
    }
    let recorded = run.cluster.world.watcher_mut().metrics.timeliness.take();
    let baseline = recorded.map(|recorded| recorded.into_baseline());
    baseline.filter(Baseline::has_outputs).ok_or(UnknownRecovery::BaselineSilent)
}

/// Returns the recoveries of the run and its recovery time.
pub(super) fn recoveries(
    run: &TopologyRun,
    restarts: &[RestartFacts],
) -> (Vec<RecoveryFacts>, RecoveryTime) {
    let faults = run.faults.active_faults(&run.cluster);
    let failed = restarts.iter().any(|restart| restart.reason.is_failure());
    let metrics = &run.cluster.world.watcher().metrics;
    let no_recoveries = |time| (Vec::new(), time);
    let timeliness = match (run.recovery_measurement, &metrics.timeliness) {
        (RecoveryMeasurement::Off, _) => return no_recoveries(RecoveryTime::NotMeasured),
        _ if faults.is_empty() && !failed => return no_recoveries(RecoveryTime::NoFaults),
        (RecoveryMeasurement::Impossible(why), _) => {
            return no_recoveries(RecoveryTime::Unknown(why));
        }
        (RecoveryMeasurement::On, Some(timeliness)) => timeliness,
        _ => return no_recoveries(RecoveryTime::Unknown(UnknownRecovery::BaselineRestarts)),
    };
    let restarting = restarts.last().is_some_and(|last| last.interrupted);
    let unfinished = match run.progress.has_finished(&run.cluster) {
        true if !restarting => None,
        true if metrics.restarts.job_ended() => Some(UnknownRecovery::JobEnded),
        _ => Some(UnknownRecovery::NotRecovered),
    };
    let history = FaultHistory {
        faults: &faults,
        restarts,
        restarts_stop: run.cluster.setup.scenario.recovery != RecoveryMechanism::ActiveReplication,
        finished: run.progress.complete_at.unwrap_or(Instant::FAR),
        input_ended: Instant::ZERO + run.progress.input_duration,
        ended: run.cluster.world.now(),
        unfinished,
    };
    let recoveries = history.recoveries(timeliness);
    let longest = recoveries.iter().map(RecoveryFacts::length).max().unwrap_or_default();
    (recoveries, unfinished.map_or(RecoveryTime::Known(longest), RecoveryTime::Unknown))
}

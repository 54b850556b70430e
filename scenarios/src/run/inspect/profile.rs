//! Warns where a run with a profile assumes something, or differs from the real engine. The profile
//! lists the differences that follow from a fault alone; those that depend on the run are here.

use stormglass_format::budget::Name;
use stormglass_format::scenario::{Failover, Profile};
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::UserText;

use crate::outcome::{RestartReason, RunOutcome};
use crate::run::cluster::SimulatedCluster;
use crate::run::faults::FaultInjector;
use crate::run::setup::Setup;

/// Returns each known difference once, with the first fault that meets it.
pub(crate) fn warnings(
    cluster: &SimulatedCluster,
    faults: &FaultInjector,
    outcome: &RunOutcome,
) -> Vec<Warning> {
    let (settings, seen) =
        (&cluster.setup.scenario.cluster, cluster.world.watcher().checkers.profile());
    let mut differences = Vec::new();
    for (fault, state) in outcome.faults.iter().zip(&faults.states) {
        if let Some((node, _)) = state.target_until.filter(|_| fault.took_effect)
            && let Some((role, _)) = cluster.layout.role_of(node)
            && let Some(text) =
                settings.difference(&fault.planned.action, role, !outcome.restarts.is_empty())
            && differences.iter().all(|(_, known)| *known != text)
        {
            differences.push((Some(fault.number as u64), text));
        }
    }
    if seen.has_hung_without_nimbus {
        differences.push((None, "a supervisor restarts a worker that hangs, even without Nimbus"));
    }
    if seen.has_scaled_down {
        differences.push((
            None,
            "it lowers the parallelism, while here the tasks share the workers that are left",
        ));
    }
    if seen.has_joined_tasks && settings.profile == Profile::Storm {
        differences.push((
            None,
            "a worker that gets other executors restarts, and loses what they had in memory",
        ));
    }
    let has_waited =
        outcome.restarts.iter().any(|restart| restart.reason == RestartReason::NewLeader);
    if has_waited && settings.profile == Profile::Storm {
        differences.push((None, "its workers restart and go on without waiting for a new leader"));
    }
    if has_uncounted_regions(&cluster.setup) && !outcome.restarts.is_empty() {
        differences.push((
            None,
            "each parallel task of a script without a shuffle is a region, and uses an attempt",
        ));
    }
    let engine = if settings.profile == Profile::Storm { "Storm" } else { "Flink" };
    let differs = differences.into_iter().map(|(fault, text)| Warning::ProfileDiffers {
        engine: Name(engine.into()),
        fault,
        difference: UserText(text.into()),
    });
    let is_assumed = seen.has_taken_over && settings.high_availability.is_none();
    let lacks_slots = super::healthy_core::missing_slots(cluster, faults);
    differs
        .chain(lacks_slots)
        .chain(is_assumed.then_some(Warning::HighAvailabilityAssumed))
        .collect()
}

/// Whether Flink would have more regions than the simulation, which plans a script with few tasks.
fn has_uncounted_regions(Setup { scenario, topology, .. }: &Setup) -> bool {
    let is_parallel = scenario
        .origin
        .script()
        .is_some_and(|parsed| parsed.script().settings().parallelism > Some(1));
    is_parallel
        && scenario.cluster.profile == Profile::Flink
        && scenario.cluster.failover == Failover::Region
        && scenario.restart_strategy.is_some_and(|strategy| strategy.counts_regions())
        && !topology.components().iter().any(|component| component.is_keyed())
}

//! Checks the control plane: Raft, clocks and the failure detector.

use stormglass_sim::time::Span;
use stormglass_sim::units::{Share, Text};

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Action, Role, Scenario, Target};

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    check_worker_replacement(scenario)?;
    check_raft(scenario)?;
    if scenario.cluster.coordinators.max > 1 {
        check_elections(scenario)?;
    }
    check_clocks(scenario)
}

/// Checks the settings that govern the replacement of a failed worker.
fn check_worker_replacement(scenario: &Scenario) -> Result<(), InvalidValue> {
    let cluster = &scenario.cluster;
    let workers = cluster.members(Role::Worker);
    if u32::from(cluster.spares) >= workers {
        let message =
            format!("no worker is left to run tasks: {} of {workers} are spares", cluster.spares);
        return invalid("cluster.spares", message, "write less than the number of workers");
    }
    if cluster.heartbeat_failures > 0 && scenario.restart_strategy.is_none() {
        let message = "the job would restart on a dead worker again and again";
        let help = "set `restart-strategy`, for example { exponential-delay = {} }";
        return invalid("cluster.heartbeat-failures", message, help);
    }
    let busy = cluster.deploy_time + cluster.load_time;
    let max_busy = cluster.heartbeat_timeout.scale(1, 2);
    if busy > max_busy {
        let message = format!("a worker that is busy for {busy} is suspected to be dead");
        let help = format!(
            "write at most half of the timeout, {max_busy}, and the rest as `cluster.init-time`"
        );
        return invalid("cluster.deploy-time", message, help);
    }
    Ok(())
}

fn check_raft(scenario: &Scenario) -> Result<(), InvalidValue> {
    let raft = &scenario.raft;
    let (heartbeat, timeout) = (raft.heartbeat, raft.election_timeout);
    if timeout.min < heartbeat * 2 {
        let message = format!(
            "an election timeout of {} is too short: a leader sends heartbeats every {heartbeat}",
            timeout.min
        );
        return invalid(
            "raft.election-timeout",
            message,
            "write a timeout of several heartbeat intervals",
        );
    }
    Ok(())
}

/// Checks the election timeout, which only matters with several coordinators.
fn check_elections(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (path, timeout) = ("raft.election-timeout", scenario.raft.election_timeout);
    if timeout.min == timeout.max {
        let message = "with equal timeouts all followers would start an election at once";
        return invalid(path, message, "write a range such as \"150ms..300ms\"");
    }
    let vote_time = scenario.network.latency.max * 2 + scenario.disk.sync;
    if timeout.min <= vote_time {
        let message = format!(
            "an election timeout of {} is too short: a vote takes up to {vote_time}",
            timeout.min
        );
        return invalid(path, message, "write a timeout several times as long");
    }
    Ok(())
}

/// Returns the minimum and maximum drift of the coordinators' clocks, in parts per million.
fn drift_range(scenario: &Scenario) -> (i64, i64) {
    let baseline = i64::from(scenario.clock.drift.0);
    let (mut slowest, mut fastest) = (-baseline, baseline);
    for fault in &scenario.faults {
        let Action::DriftClock { by, .. } = &fault.action else { continue };
        if fault.target.is_coordinator() || fault.target == Target::Reporter {
            slowest = slowest.min(by.min.0.into());
            fastest = fastest.max(by.max.0.into());
        }
    }
    (slowest, fastest)
}

/// Checks that a Raft lease is safe under the planned clock drift, and outlasts a heartbeat.
fn check_clocks(scenario: &Scenario) -> Result<(), InvalidValue> {
    const MILLION: i64 = 1_000_000;
    let raft = &scenario.raft;
    if !raft.lease {
        return Ok(());
    }
    let (slowest, fastest) = drift_range(scenario);
    let relative_drift = (MILLION + fastest) * MILLION / (MILLION + slowest) - MILLION;
    if relative_drift > raft.drift_bound.0.into() {
        let [apart, bound] = [relative_drift as u32, raft.drift_bound.0]
            .map(|ppm| Share(ppm.div_ceil(10_000) * 10_000).print());
        let message =
            format!("clocks may differ by {apart}, but a lease is safe only up to {bound}");
        let help = format!("set `raft.drift-bound` to \"{apart}\", or `raft.lease` to false");
        return invalid("raft.drift-bound", message, help);
    }
    let (timeout, heartbeat) = (raft.election_timeout.min, raft.heartbeat);
    let lease = timeout.scale(MILLION as u64, MILLION as u64 + u64::from(raft.drift_bound.0));
    if lease <= heartbeat + Span::nanos(1) {
        let message = format!("a lease of {lease} ends before the next heartbeat renews it");
        let help = "shorten `raft.heartbeat`, or lengthen `raft.election-timeout`";
        return invalid("raft.heartbeat", message, help);
    }
    Ok(())
}

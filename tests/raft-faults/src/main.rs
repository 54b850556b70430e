//! Randomised fault tests of the engine's Raft, with one to seven replicas. The binary offers the
//! protocol runner's commands: `cargo run -p raft-faults -- campaign --set profile=Votes --bug
//! raft-vote-kept`.
//!
//! A `profile` generates a `plan` of requests and faults. Each `replica` keeps its `storage` on the
//! simulated disk, and reports each step to the `checker`. `progress` checks liveness at the end.

mod chance;
mod checker;
mod plan;
mod profile;
mod progress;
mod replica;
mod storage;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::rc::Rc;

use stormglass_api::planted::BugSwitches;
use stormglass_cluster::raft::{RaftMessage, bugs};
use stormglass_harness::prelude::*;
use stormglass_sim::net::Latency;

use crate::chance::TestRng;
use crate::checker::{CheckScope, RaftChecker};
use crate::plan::FaultPoint;
use crate::profile::Profile;
use crate::replica::{ACTIVITIES, Cluster, Replica};

fn describe(system: &mut System<RaftMessage>, scope: CheckScope) {
    let profile = system.setting("profile", Profile::ALL);
    let (plan, mut rng) = (profile.plan(system.seed()), TestRng::new(system.seed(), 1));
    let switches = BugSwitches::new(bugs::ALL.iter().copied().filter(|bug| system.bug(bug.name())));
    if profile != Profile::Drawn {
        system.budget.faults = 0;
    }
    system.duration = Span(plan.end.0);
    system.network.latency =
        Latency::Uniform { min: plan.network.delay.0, max: plan.network.delay.1 };
    system.role("leader");
    FaultPoint::NAMES.iter().for_each(|point| system.point(point));
    ACTIVITIES.iter().for_each(|name| system.sometimes(name));
    plan.faults().iter().for_each(|fault| system.fault(fault));
    let (unfinished, isolated, requests, awaited) = Default::default();
    let checker = RaftChecker::new(plan.replicas, plan.bootstrap.clone(), scope);
    let cluster = Rc::new(RefCell::new(Cluster {
        checker,
        bootstrap: plan.bootstrap.clone(),
        settings: plan.settings,
        switches,
        unfinished,
        isolated,
        requests,
        awaited,
    }));
    progress::add_check(system, &plan, cluster.clone(), &mut rng);
    let replicas = system.servers("replica", plan.replicas.into(), move |host| {
        Replica::start(cluster.clone(), host)
    });
    for (replica, clock) in replicas.into_iter().zip(plan.clocks) {
        let machine = system.machine(replica);
        (machine.clock_ppm, machine.disk.sync_latency) =
            (clock as i32 - 1_000_000, rng.span(plan.disk));
    }
}

fn harness(scope: CheckScope) -> Harness {
    Harness::new("raft", move |system| describe(system, scope))
}

fn main() -> std::process::ExitCode {
    harness(CheckScope::All).main()
}

//! Randomized tests of Raft's invariants.
//!
//! A cluster of one to seven replicas runs a *plan*: crashes (also at protocol points), partitions,
//! lost, duplicated and late messages, slow disks, clock drift, proposals, reads, membership
//! changes, leadership transfers and snapshots. The invariants are checked after every step. A plan
//! is generated from a seed and a profile. A failing plan is shrunk and printed.
//!
//! `RAFT_LAWS=5000` sets the number of plans per profile, `RAFT_LAWS_FROM=300` the first seed, and
//! `RAFT_LAWS_TRACE=500` the number of steps printed for a failure. `RAFT_LAWS_PLANTED` and
//! `RAFT_LAWS_HARM` limit the number of plans in which a planted bug must be found.

#![expect(
    clippy::disallowed_macros,
    clippy::disallowed_methods,
    reason = "what was found is printed; the environment says how much is looked at"
)]

mod chance;
mod cluster;
mod disk;
mod laws;
mod plan;
mod planted;
mod profile;

use cluster::{RunStats, run, run_traced};
use laws::CheckScope;
use plan::{Action, Plan};
use profile::Profile;
use stormglass_engine::planted::PlantedBug;

/// Default number of plans per profile.
const PLANS: u64 = 400;

/// Reads a number from an environment variable.
fn env_number(name: &str, default: u64) -> u64 {
    let text = std::env::var(name).ok();
    text.map_or(default, |text| text.parse().expect("a number"))
}

/// Shrinks a failing plan and formats it with its last steps.
fn report(profile: Profile, plan: Plan, bug: Option<PlantedBug>) -> String {
    let Err(violation) = run(&plan, bug) else { return "it passes".to_string() };
    let invariant = violation.invariant;
    let fails =
        |plan: &Plan| run(plan, bug).is_err_and(|violation| violation.invariant == invariant);
    let plan = plan.shrink(fails);
    let (_, trace) = run_traced(&plan, bug, CheckScope::All, true);
    let last =
        trace[trace.len().saturating_sub(env_number("RAFT_LAWS_TRACE", 60) as usize)..].join("\n");
    format!("{violation}\n{profile:?}, {}\n{last}", plan.describe())
}

/// Runs `count` plans of a profile and returns their summed statistics.
fn campaign(profile: Profile, count: u64) -> RunStats {
    let from = env_number("RAFT_LAWS_FROM", 0);
    let mut all = RunStats::default();
    for seed in from..from + count {
        let plan = profile.plan(seed);
        match run(&plan, None) {
            Ok(tally) => all.add(tally),
            Err(_) => panic!("{}", report(profile, plan, None)),
        }
    }
    all
}

/// Returns the minimum mean activity that a profile must produce, per 100 plans.
fn min_activity(profile: Profile) -> RunStats {
    let least = RunStats { events: 40_000, elections: 200, committed: 1000, ..RunStats::default() };
    match profile {
        Profile::Swarm => {
            RunStats { crashes: 100, targeted: 30, memberships: 100, reads: 300, ..least }
        }
        Profile::Points => RunStats { crashes: 300, targeted: 100, ..least },
        Profile::Isolation => RunStats { crashes: 100, reads: 100, ..least },
        Profile::Membership => RunStats { memberships: 2000, installed: 3, ..least },
        Profile::Reads | Profile::Lease => RunStats { reads: 1000, ..least },
        Profile::Snapshots => RunStats { installed: 30, ..least },
        Profile::Votes => RunStats { crashes: 500, targeted: 300, ..least },
        Profile::Flow => RunStats { committed: 20_000, ..least },
    }
}

#[test]
fn the_invariants_hold() {
    let count = env_number("RAFT_LAWS", PLANS);
    for profile in Profile::ALL {
        let all = campaign(*profile, count);
        println!("{profile:?} {all:?}");
        let least = min_activity(*profile);
        let enough = count < PLANS || all.reaches(&least, count);
        assert!(enough, "{profile:?} was too calm: {all:?} in {count} plans, promised {least:?}");
    }
}

#[test]
fn a_plan_is_deterministic() {
    for profile in Profile::ALL {
        let plan = profile.plan(7);
        assert_eq!(plan, profile.plan(7));
        let once = run_traced(&plan, None, CheckScope::All, true);
        assert_eq!(once, run_traced(&plan, None, CheckScope::All, true), "{profile:?}");
    }
}

#[test]
fn a_plan_that_fails_is_cut_down_to_what_it_needs() {
    let plan = Profile::Points.plan(1);
    let whole = plan.actions.len();
    let needed = |plan: &Plan| {
        plan.actions.iter().filter(|(_, action)| matches!(action, Action::Crash { .. })).count() > 1
    };
    assert!(needed(&plan) && whole > 2);
    assert_eq!(plan.shrink(needed).actions.len(), 2);
}

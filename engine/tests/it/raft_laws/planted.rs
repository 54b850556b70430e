//! Tests that every planted bug violates its expected invariant, and that the correct
//! implementation passes the same plans.

use stormglass_engine::planted::PlantedBug;
use stormglass_engine::raft::bugs;

use super::cluster::{RunStats, run_harm_only};
use super::laws::{RaftInvariant, Violation};
use super::plan::Plan;
use super::profile::Profile;
use super::{env_number, run};

/// A bug, the invariants that detect it, and the profiles to try in turn.
struct Planted {
    bug: PlantedBug,
    invariants: &'static [RaftInvariant],
    profiles: &'static [Profile],
}

const fn row(
    bug: PlantedBug,
    invariants: &'static [RaftInvariant],
    profiles: &'static [Profile],
) -> Planted {
    Planted { bug, invariants, profiles }
}

use Profile::{Flow, Isolation, Lease, Membership, Points, Reads, Snapshots, Swarm, Votes};
use RaftInvariant::*;

const PLANTED: &[Planted] = &[
    row(bugs::RAFT_VOTE_UNCHECKED, &[LeaderCompleteness], &[Points, Isolation]),
    row(bugs::RAFT_VOTE_NOT_SYNCED, &[OneVote, ElectionQuorum], &[Votes]),
    row(bugs::RAFT_VOTE_KEPT, &[Progress], &[Votes, Points]),
    row(bugs::RAFT_TRUNCATE_ALWAYS, &[DurableQuorum, StateMachineSafety], &[Flow, Swarm]),
    row(bugs::RAFT_ACK_BEFORE_SYNC, &[DurableQuorum], &[Points, Swarm]),
    row(bugs::RAFT_SELF_ACK, &[DurableQuorum], &[Points, Swarm]),
    row(bugs::RAFT_COMMIT_BY_COUNTING, &[LeaderCompleteness], &[Points]),
    row(bugs::RAFT_COMMIT_UNMATCHED, &[StateMachineSafety], &[Isolation, Points]),
    row(bugs::RAFT_QUORUM_EVEN, &[ElectionQuorum, DurableQuorum], &[Swarm, Isolation]),
    row(bugs::RAFT_MEMBERSHIP_LATE, &[ElectionQuorum, DurableQuorum], &[Membership]),
    row(bugs::RAFT_MEMBERSHIP_UNGUARDED, &[OneChange], &[Membership]),
    row(bugs::RAFT_TRANSFER_UNCHECKED, &[ElectionQuorum, LeaderCompleteness], &[Membership]),
    row(bugs::RAFT_READ_BEFORE_OWN_TERM, &[LinearizableReads], &[Reads]),
    row(bugs::RAFT_READ_WITHOUT_QUORUM, &[LinearizableReads], &[Reads]),
    row(bugs::RAFT_READ_RETRY, &[LinearizableReads], &[Reads]),
    row(bugs::RAFT_LEASE_UNBOUNDED, &[LinearizableReads], &[Lease]),
    row(bugs::RAFT_INFLIGHT_LEAK, &[Progress], &[Flow]),
    row(bugs::RAFT_VOTE_LOST_ON_COMPACTION, &[Recovery, OneVote], &[Snapshots, Votes]),
    row(bugs::RAFT_SNAPSHOT_DROPS_TAIL, &[DurableQuorum], &[Snapshots, Swarm]),
    row(bugs::RAFT_LEASE_OUTLIVES_TRANSFER, &[LinearizableReads], &[Lease]),
    row(bugs::RAFT_TRANSFER_NEVER_ENDS, &[Progress], &[Reads]),
];

/// Searches for a plan that violates one of the bug's invariants. Returns the invariant, the
/// profile and the number of plans tried.
fn find_violation(
    planted: &Planted,
    max_plans: u64,
    run: fn(&Plan, PlantedBug) -> Result<RunStats, Violation>,
) -> Option<(RaftInvariant, Profile, u64)> {
    (0..max_plans).find_map(|tried| {
        let profiles = planted.profiles;
        let profile = profiles[tried as usize % profiles.len()];
        let seed = tried / profiles.len() as u64;
        let violation = run(&profile.plan(seed), planted.bug).err()?;
        planted.invariants.contains(&violation.invariant).then_some((
            violation.invariant,
            profile,
            tried + 1,
        ))
    })
}

#[test]
fn every_planted_bug_breaks_its_invariant() {
    let max_plans = env_number("RAFT_LAWS_PLANTED", 1500);
    let mut missed = Vec::new();
    for planted in PLANTED {
        let name = planted.bug.name();
        match find_violation(planted, max_plans, |plan, bug| run(plan, Some(bug))) {
            Some((invariant, profile, tried)) => {
                println!("{name:<30} {invariant:?} in plan {tried} ({profile:?})");
                for tried in 0..tried {
                    let profiles = planted.profiles;
                    let profile = profiles[tried as usize % profiles.len()];
                    let clean = run(&profile.plan(tried / profiles.len() as u64), None);
                    assert!(clean.is_ok(), "{name}: the sound core fails too: {clean:?}");
                }
            }
            None => missed.push(name),
        }
    }
    assert!(missed.is_empty(), "not found in {max_plans} plans each: {missed:?}");
}

/// Bugs that eventually violate a client-visible invariant, with those invariants. Not listed are
/// bugs that only stop progress, and those that use a membership late or only in a candidate: joint
/// consensus tolerates both while only one change is pending.
const HARM: &[Planted] = &[
    row(bugs::RAFT_VOTE_UNCHECKED, &[LeaderCompleteness, StateMachineSafety], &[Points]),
    row(bugs::RAFT_VOTE_NOT_SYNCED, &[ElectionSafety], &[Votes]),
    row(bugs::RAFT_TRUNCATE_ALWAYS, &[LeaderCompleteness, StateMachineSafety], &[Swarm]),
    row(bugs::RAFT_ACK_BEFORE_SYNC, &[LeaderCompleteness, StateMachineSafety], &[Points]),
    row(bugs::RAFT_SELF_ACK, &[LeaderCompleteness, StateMachineSafety], &[Points]),
    row(
        bugs::RAFT_QUORUM_EVEN,
        &[ElectionSafety, LeaderCompleteness, StateMachineSafety],
        &[Swarm],
    ),
    row(
        bugs::RAFT_MEMBERSHIP_UNGUARDED,
        &[ElectionSafety, LeaderCompleteness, StateMachineSafety],
        &[Membership],
    ),
    row(bugs::RAFT_VOTE_LOST_ON_COMPACTION, &[ElectionSafety], &[Votes]),
];

#[test]
fn bugs_that_are_caught_where_they_begin_do_harm_in_the_end() {
    let max_plans = env_number("RAFT_LAWS_HARM", 3000);
    for planted in HARM {
        let name = planted.bug.name();
        let Some((invariant, profile, tried)) = find_violation(planted, max_plans, run_harm_only)
        else {
            panic!("{name} breaks none of {:?} in {max_plans} plans", planted.invariants);
        };
        println!("{name:<30} {invariant:?} in plan {tried} ({profile:?})");
    }
}

#[test]
fn no_planted_bug_is_forgotten() {
    for bug in bugs::ALL {
        assert!(PLANTED.iter().any(|planted| planted.bug == *bug), "{}", bug.name());
    }
}

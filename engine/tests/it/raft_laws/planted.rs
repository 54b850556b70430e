//! Tests that every planted bug violates its expected invariant, and that the correct
//! implementation passes the same plans.

use stormglass_engine::planted::PlantedBug;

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
    row(PlantedBug::RaftVoteUnchecked, &[LeaderCompleteness], &[Points, Isolation]),
    row(PlantedBug::RaftVoteNotSynced, &[OneVote, ElectionQuorum], &[Votes]),
    row(PlantedBug::RaftVoteKept, &[Progress], &[Votes, Points]),
    row(PlantedBug::RaftTruncateAlways, &[DurableQuorum, StateMachineSafety], &[Flow, Swarm]),
    row(PlantedBug::RaftAckBeforeSync, &[DurableQuorum], &[Points, Swarm]),
    row(PlantedBug::RaftSelfAck, &[DurableQuorum], &[Points, Swarm]),
    row(PlantedBug::RaftCommitByCounting, &[LeaderCompleteness], &[Points]),
    row(PlantedBug::RaftCommitUnmatched, &[StateMachineSafety], &[Isolation, Points]),
    row(PlantedBug::RaftQuorumEven, &[ElectionQuorum, DurableQuorum], &[Swarm, Isolation]),
    row(PlantedBug::RaftMembershipLate, &[ElectionQuorum, DurableQuorum], &[Membership]),
    row(PlantedBug::RaftMembershipUnguarded, &[OneChange], &[Membership]),
    row(PlantedBug::RaftTransferUnchecked, &[ElectionQuorum, LeaderCompleteness], &[Membership]),
    row(PlantedBug::RaftReadBeforeOwnTerm, &[LinearizableReads], &[Reads]),
    row(PlantedBug::RaftReadWithoutQuorum, &[LinearizableReads], &[Reads]),
    row(PlantedBug::RaftReadRetry, &[LinearizableReads], &[Reads]),
    row(PlantedBug::RaftLeaseUnbounded, &[LinearizableReads], &[Lease]),
    row(PlantedBug::RaftInflightLeak, &[Progress], &[Flow]),
    row(PlantedBug::RaftVoteLostOnCompaction, &[Recovery, OneVote], &[Snapshots, Votes]),
    row(PlantedBug::RaftSnapshotDropsTail, &[DurableQuorum], &[Snapshots, Swarm]),
    row(PlantedBug::RaftLeaseOutlivesTransfer, &[LinearizableReads], &[Lease]),
    row(PlantedBug::RaftTransferNeverEnds, &[Progress], &[Reads]),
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
    row(PlantedBug::RaftVoteUnchecked, &[LeaderCompleteness, StateMachineSafety], &[Points]),
    row(PlantedBug::RaftVoteNotSynced, &[ElectionSafety], &[Votes]),
    row(PlantedBug::RaftTruncateAlways, &[LeaderCompleteness, StateMachineSafety], &[Swarm]),
    row(PlantedBug::RaftAckBeforeSync, &[LeaderCompleteness, StateMachineSafety], &[Points]),
    row(PlantedBug::RaftSelfAck, &[LeaderCompleteness, StateMachineSafety], &[Points]),
    row(
        PlantedBug::RaftQuorumEven,
        &[ElectionSafety, LeaderCompleteness, StateMachineSafety],
        &[Swarm],
    ),
    row(
        PlantedBug::RaftMembershipUnguarded,
        &[ElectionSafety, LeaderCompleteness, StateMachineSafety],
        &[Membership],
    ),
    row(PlantedBug::RaftVoteLostOnCompaction, &[ElectionSafety], &[Votes]),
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
    for bug in PlantedBug::ALL.iter().filter(|bug| bug.name().starts_with("raft-")) {
        assert!(PLANTED.iter().any(|planted| planted.bug == *bug), "{}", bug.name());
    }
}

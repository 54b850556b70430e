//! Tests that every planted bug violates its expected invariant, and that the correct
//! implementation passes the same plans.

use stormglass_api::planted::PlantedBug;
use stormglass_cluster::raft::bugs;
use stormglass_harness::prelude::Next;

use super::with_profile;
use crate::checker::{CheckScope, RaftInvariant};
use crate::harness;
use crate::profile::Profile;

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
    row(bugs::RAFT_PREVIOUS_TERM_UNCHECKED, &[LogMatching], &[Points, Isolation]),
];

/// Asserts that each bug violates one of its invariants within `seeds` runs, and that the same seed
/// passes without it.
fn assert_caught(all: &[Planted], scope: CheckScope, seeds: u64) {
    let is_caught = |Planted { bug, invariants, profiles }: &Planted| {
        profiles.iter().any(|profile| {
            let sound = with_profile(harness(scope), *profile);
            let (faulty, mut caught) = (sound.clone().bug(bug.name()), None);
            faulty.for_each_run(0..seeds / profiles.len() as u64, &mut |run| {
                let check = run.failure.map(|failure| failure.check);
                let check = check
                    .filter(|check| invariants.iter().any(|invariant| invariant.name() == *check));
                caught = check.map(|check| (check, run.case.seed));
                if caught.is_some() { Next::Stop } else { Next::Continue }
            });
            caught.is_some_and(|(check, seed)| {
                println!("{:<30} {check} in seed {seed} of {profile:?}", bug.name());
                sound.run(seed).has_passed()
            })
        })
    };
    let missed = Vec::from_iter(
        all.iter().filter(|planted| !is_caught(planted)).map(|planted| planted.bug.name()),
    );
    assert!(missed.is_empty(), "not found in {seeds} seeds each: {missed:?}");
}

#[test]
#[ignore = "slow: many or long runs"]
fn every_planted_bug_violates_its_invariant() {
    assert_caught(PLANTED, CheckScope::All, 1500);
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
#[ignore = "slow: a few seconds"]
fn medium_bugs_that_are_caught_where_they_begin_do_harm_in_the_end() {
    assert_caught(HARM, CheckScope::Harm, 3000);
}

#[test]
fn no_planted_bug_is_forgotten() {
    for bug in bugs::ALL {
        assert!(PLANTED.iter().any(|planted| planted.bug == *bug), "{}", bug.name());
    }
}

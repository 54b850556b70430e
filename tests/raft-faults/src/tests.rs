//! Tests that the correct Raft passes under each profile, and that the profiles exercise enough.

use std::collections::BTreeMap;

use stormglass_harness::prelude::{Harness, Next};

use crate::checker::CheckScope;
use crate::harness;
use crate::profile::Profile;

mod planted;

fn with_profile(harness: Harness, profile: Profile) -> Harness {
    harness.set("profile", &format!("{profile:?}"))
}

/// Returns how often each situation must occur per 100 seeds, at least.
fn min_activity(profile: Profile) -> &'static [(&'static str, u64)] {
    match profile {
        Profile::Swarm | Profile::Drawn => {
            &[("restart", 100), ("at-a-point", 30), ("new-membership", 100), ("read", 300)]
        }
        Profile::Points => &[("restart", 300), ("at-a-point", 100)],
        Profile::Isolation => &[("restart", 100), ("read", 100)],
        Profile::Membership => &[("new-membership", 2000), ("installed-snapshot", 3)],
        Profile::Reads | Profile::Lease => &[("read", 1000)],
        Profile::Snapshots => &[("installed-snapshot", 30)],
        Profile::Votes => &[("restart", 500), ("at-a-point", 300)],
        Profile::Flow => &[("commit", 20_000)],
    }
}

#[test]
#[ignore = "slow: many or long runs"]
fn the_invariants_hold() {
    for &profile in Profile::ALL {
        let (harness, mut at_points) = (with_profile(harness(CheckScope::All), profile), 0);
        let mut counts = BTreeMap::<&str, u64>::new();
        harness.for_each_run(0..400, &mut |run| {
            assert!(run.has_passed(), "{}", harness.explain(&harness.run(run.case.seed)));
            at_points += run.effects.iter().filter(|effect| effect.event.is_some()).count() as u64;
            for (name, count) in run.counts.sometimes {
                *counts.entry(name).or_default() += count;
            }
            Next::Continue
        });
        counts.insert("at-a-point", at_points);
        for (name, least) in
            min_activity(profile).iter().chain(&[("election", 200), ("commit", 1000)])
        {
            assert!(counts[name] >= 4 * least, "{profile:?} has too little `{name}`: {counts:?}");
        }
    }
}

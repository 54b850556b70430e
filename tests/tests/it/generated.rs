//! Generated jobs hold. `GENERATED_JOBS=1000..6000` runs those of other seeds.

use std::ops::Range;

use stormglass_tests::generated::campaign::{self, SEEDS};
use stormglass_tests::runs::numbers;

/// The seeds of `cargo test`. Their jobs have every alternative.
const USUAL: Range<u64> = 0..400;
/// Number of jobs from which on any seeds must have every alternative.
const ENOUGH: u64 = 3_000;

#[test]
fn generated_jobs_hold() {
    let seeds = numbers(SEEDS, USUAL);
    let counts = campaign::run(seeds.clone());
    let [broken, not_judged, internal] = counts.verdicts();
    let never_judged = counts.never_judged();
    assert_eq!((broken, internal), (0, 0), "{counts}; never judged: {never_judged:?}");
    assert!(not_judged * 50 <= counts.jobs, "more than 2% are not judged: {counts}");
    if seeds == USUAL || counts.jobs >= ENOUGH {
        assert_eq!(never_judged, [], "no job with these alternatives was judged");
        assert!(counts.published * 10 >= counts.jobs * 9, "too few have output: {counts}");
    }
}

//! Generated jobs hold. `GENERATED_JOBS=1000..6000` runs those of other seeds.

use stormglass_tests::generated::campaign::{self, SEEDS};
use stormglass_tests::runs::numbers;

/// Number of jobs from which on a campaign must have had every alternative.
const ENOUGH: u64 = 400;

#[test]
fn generated_jobs_hold() {
    let counts = campaign::run(numbers(SEEDS, 0..ENOUGH));
    let [broken, not_judged, internal] = counts.verdicts();
    let never_judged = counts.never_judged();
    assert_eq!((broken, internal), (0, 0), "{counts}; never judged: {never_judged:?}");
    assert!(not_judged * 50 <= counts.jobs, "more than 2% are not judged: {counts}");
    if counts.jobs >= ENOUGH {
        assert_eq!(never_judged, [], "no job with these alternatives was judged");
        assert!(counts.published * 10 >= counts.jobs * 9, "too few have output: {counts}");
    }
}

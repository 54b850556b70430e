//! Several brokers replicate the input and the committed offsets.

use stormglass_tests::runs::{assert_holds, scenario, setup};

/// With two partitions, the third broker leads `__consumer_offsets`. It crashes, so its successor
/// must know the offsets when a worker is replaced.
#[test]
fn committed_offsets_outlive_the_group_coordinator() {
    let faults = "fault=[{ at = '30%', crash = { who = 'broker-3', down = '8s' } }, \
                  { at = '60%', crash = { who = 'worker-of:words' } }]";
    for [recovery, guarantee] in [
        ["recovery=acking", "guarantee=at-least-once"],
        ["recovery=acking", "guarantee=at-most-once"],
        ["recovery=stateful-bolts", "guarantee=at-least-once"],
        ["recovery=replay", "guarantee=at-least-once"],
    ] {
        let input = ["input.partitions=2", "input.rate=20/s", "input.words.count=400"];
        let settings = [&input[..], &[recovery, guarantee, faults]].concat();
        let outcome = setup(&scenario("brokers", &settings), 0).run();
        assert_holds(&outcome);
        assert_eq!(outcome.effective_faults(), 2);
        assert!(outcome.flow.replayed < 240, "{recovery}: the source began at offset 0 again");
    }
}

//! Wire encoding of messages between workers: it changes no result, and corrupted messages are
//! detected.

use stormglass_format::scenario::Scenario;
use stormglass_tests::runs::{assert_passes, scenario, setup};

/// Returns the sorted records that `word-count` publishes despite its faults.
fn published(wire: &str, seed: u64) -> Vec<String> {
    let text = format!(
        r#"
        name = "reader"
        topology.name = "word-count"
        [input.topic]
        from = "word-count"
        sink = "publish"
        settings = ["input.words.count=2000", "wire={{{wire}}}"]
        "#
    );
    let scenario = Scenario::parse(&text, "").unwrap_or_else(|problem| panic!("{problem}"));
    let setup = setup(&std::sync::Arc::new(scenario), seed);
    let log = setup.read_input();
    let records = log.partitions.iter().flat_map(|partition| partition.records());
    let mut texts: Vec<String> = records.map(|record| record.text.to_string()).collect();
    texts.sort();
    texts
}

#[test]
fn results_are_the_same_however_messages_are_written() {
    for seed in 0..2 {
        let plain = published("", seed);
        assert_eq!(plain.len(), 2_000);
        for wire in [
            "thrift = 'compact'",
            "thrift = 'binary', compression = 'lz4'",
            "thrift = 'compact', compression = 'zstd', encryption = true",
        ] {
            assert!(published(wire, seed) == plain, "{wire}, seed {seed}");
        }
    }
}

#[test]
fn corrupt_messages_are_refused_and_sent_again() {
    let tamper = |at: &str, how: &str| {
        let ends = "from = 'worker-of:words', to = 'worker-of:count'";
        format!("{{ at = '{at}', tamper = {{ {ends}, how = '{how}', position = 500 }} }}")
    };
    let faults = [tamper("20%", "flip"), tamper("45%", "truncate"), tamper("70%", "replay")];
    let faults = format!("fault=[{}]", faults.join(", "));
    for wire in ["wire={ thrift = 'compact' }", "wire={ thrift = 'binary', encryption = true }"] {
        let outcome = setup(&scenario("word-count", &[wire, &faults]), 1).run();
        assert_passes(&outcome);
        let refused: Vec<(&str, u64)> = outcome.refused.into_iter().collect();
        assert_eq!(refused, [("corrupt", 1), ("replayed", 1), ("truncated", 1)], "{wire}");
    }
}

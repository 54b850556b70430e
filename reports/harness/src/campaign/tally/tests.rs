//! Tests that tallies add up in any order.

use serde_json::json;

use super::*;

/// Returns a made-up run: every third fails, every sixth twice, and every fifth has a warning.
fn row(seed: u64) -> RunRow {
    let failure = |component: &str| RunFailure {
        signature: Signature { invariant: "no-loss".into(), component: component.into() },
        sentence: format!("seed {seed}"),
        rows: None,
    };
    let mut row = RunRow { seed, effective_faults: (seed + 2) % 4, ..RunRow::default() };
    row.failures.extend(seed.is_multiple_of(3).then(|| failure("b")));
    row.failures.extend(seed.is_multiple_of(6).then(|| failure("a")));
    row.verdict = if row.failures.is_empty() { Verdict::Passed } else { Verdict::Failed };
    row.details.counts =
        json!({ "sum": seed, "by": { (seed % 2).to_string(): 1 }, "text": "same" });
    for sink in ["a", "b"].iter().filter(|_| seed.is_multiple_of(5)) {
        let unit = if seed == 0 { "ms" } else { "s" };
        row.details.warnings.push(("slow".into(), format!("{sink} waited {seed} {unit} for it")));
    }
    row
}

fn tally(seeds: impl Iterator<Item = u64>) -> Tally {
    let mut tally = Tally::default();
    seeds.for_each(|seed| tally.add(&mut row(seed)));
    Tally { done: Seeds::default(), ..tally }
}

#[test]
fn shards_add_up_to_the_whole_in_any_order() {
    let whole = tally(0..30);
    for order in [[0, 1, 2, 3], [3, 1, 0, 2]] {
        let mut merged = Tally::default();
        order.into_iter().for_each(|shard| merged.merge(tally((shard..30).step_by(4))));
        assert_eq!(format!("{merged:?}"), format!("{whole:?}"));
    }
    assert_eq!(whole.counts, json!({ "sum": 435, "by": { "0": 15, "1": 15 }, "text": "same" }));
    let groups = whole.failures.iter().map(|group| (group.seeds, group.seed, group.position));
    assert_eq!(Vec::from_iter(groups), [(5, 6, 1), (10, 6, 0)]);
    // The warnings of two sinks stay apart, and those that differ in a number do not.
    assert_eq!(Vec::from_iter(whole.warnings.iter().map(|group| group.seeds)), [6, 6]);
}

#[test]
fn a_known_failure_does_not_hide_a_new_one_in_the_same_run() {
    let known = ["no-loss at b", "no-loss at c"].map(|id| (id.into(), None)).into();
    let tally = Tally { known, ..tally(0..30) };
    assert_eq!((tally.failed, tally.newly_failed()), (10, 5));
}

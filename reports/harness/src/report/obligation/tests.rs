//! Tests of the rule that decides which untested obligations make a result inconclusive.

use super::*;

fn run(level: Level, result: Result<(), &str>) -> Obligations {
    let mut all = Obligations::default();
    all.add("fault:2", level, "crash leader", result);
    all
}

fn sum(runs: impl IntoIterator<Item = Obligations>) -> Obligations {
    let mut all = Obligations::default();
    runs.into_iter().for_each(|run| all.merge(run));
    all
}

fn policy(allowed: &[&str], required: &[&str]) -> Policy {
    let list = |names: &[&str]| names.iter().map(ToString::to_string).collect();
    Policy { allow_untested: list(allowed), require: list(required) }
}

#[test]
fn the_level_and_the_policy_decide_between_a_gap_a_name_and_silence() {
    // The numbers of gaps and names, for a single run and for five.
    for (level, policy, expected) in [
        (Level::Declared, policy(&[], &[]), [(1, 0), (1, 0)]),
        (Level::Drawn, policy(&[], &[]), [(0, 1), (1, 0)]),
        (Level::Sometimes, policy(&[], &[]), [(0, 0), (1, 0)]),
        (Level::Guarantee, policy(&[], &[]), [(0, 1), (0, 1)]),
        (Level::Supporting, policy(&[], &[]), [(0, 0), (0, 0)]),
        (Level::Declared, policy(&["fault:2"], &[]), [(0, 1), (0, 1)]),
        (Level::Declared, policy(&["fault"], &[]), [(0, 1), (0, 1)]),
        (Level::Declared, policy(&["fault:1"], &[]), [(1, 0), (1, 0)]),
        (Level::Guarantee, policy(&[], &["guarantee"]), [(1, 0), (1, 0)]),
        (Level::Supporting, policy(&[], &["fault:2"]), [(1, 0), (1, 0)]),
        (Level::Supporting, policy(&[], &["fault:3"]), [(1, 0), (1, 0)]),
    ] {
        let found = [None, Some(5)].map(|runs| {
            let all = sum((0..runs.unwrap_or(1)).map(|_| run(level, Err("why"))));
            let untested = all.untested(runs, &policy);
            (untested.gaps.len(), untested.named.len())
        });
        assert_eq!(found, expected, "{level:?} with {policy:?}");
    }
}

#[test]
fn one_run_is_enough_and_the_order_of_shards_does_not_matter() {
    let [a, b, c] =
        [Err("a reason"), Err("the other"), Ok(())].map(|result| run(Level::Declared, result));
    assert_eq!(sum([a.clone(), b.clone()]), sum([b.clone(), a.clone()]));
    assert_eq!(sum([a, c, b]).untested(Some(3), &Policy::default()), Untested::default());
}

#[test]
fn an_obligation_that_few_seeds_declare_is_only_named() {
    let missed = |declared| sum((0..declared).map(|_| run(Level::Declared, Err("why"))));
    assert_eq!(missed(99).untested(Some(1_000), &Policy::default()).named, ["fault:2"]);
    assert_eq!(missed(100).untested(Some(1_000), &Policy::default()).gaps.len(), 1);
}

#[test]
fn a_gap_takes_the_first_line_of_a_pass_and_leaves_a_failure_alone() {
    let untested =
        run(Level::Declared, Err("its trigger never fired")).untested(None, &Policy::default());
    let text = |verdict: Verdict| {
        let mut page = Page::new(verdict, verdict.name(), "9 records");
        untested.report_to(&mut page);
        page.text(crate::text::page::Terminal::NONE)
    };
    assert_eq!(text(Verdict::Failed), "failed: 9 records\n");
    insta::assert_snapshot!(text(Verdict::Passed), @"
    inconclusive: `fault:2` (crash leader) was not tested: its trigger never fired
    remedy   if that is intended, add `--allow-untested fault:2`
    checked  9 records
    ");
}

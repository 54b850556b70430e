//! Pattern tests for cases that the Flink recordings do not cover.

use alloc::format;
use alloc::string::ToString;

use super::*;
use crate::component::{Outcome, Record, Spout, SpoutContext};
use crate::test_driver::BoltHarness;
use crate::time::WatermarkStrategy;
use crate::topology::builder::TopologyBuilder;
use crate::topology::stream::Declarer;

const FIELDS: [&str; 3] = ["card", "time", "amount"];

fn amount_is(amount: i64) -> impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static {
    move |event| event.int("amount") == amount
}

fn task(pattern: Pattern, events: &[(i64, i64)]) -> BoltHarness {
    let mut task =
        BoltHarness::new(pattern.detect(&["card"], "time", &["amount"]), &FIELDS, &["card"]);
    for (time, amount) in events {
        task.execute(0, &["1234".into(), (*time).into(), (*amount).into()]).unwrap();
    }
    task
}

#[test]
fn a_condition_sees_what_the_match_has_taken() {
    let rises = |event: &Candidate<'_>| {
        event
            .taken("rise", "amount")
            .last()
            .is_none_or(|last| last.as_int() < Some(event.int("amount")))
    };
    let rising = Pattern::begin("rise", rises).times(3).consecutive();
    let mut task = task(rising, &[(1, 5), (2, 7), (3, 6), (4, 8), (5, 9)]);
    task.watermark((0, 0), 5).unwrap();
    let found = task.take_emitted();
    assert_eq!(found.len(), 1);
    assert_eq!(format!("{:?}", found[0].values), r#"["1234", 5, [6, 8, 9]]"#);
}

#[test]
fn a_match_survives_a_restart_and_then_leaves_nothing_behind() {
    let pattern =
        Pattern::begin("one", amount_is(1)).followed_by("two", amount_is(2)).within(Span::secs(1));
    let mut task = task(pattern, &[(100, 1), (300, 3), (1_200, 1)]);
    task.watermark((0, 0), 400).unwrap();
    task.restore(&task.snapshot(), true);
    task.execute(0, &["1234".into(), 900.into(), 2.into()]).unwrap();
    task.watermark((0, 0), 10_000).unwrap();
    let found = task.take_emitted();
    let texts = found.iter().map(|tuple| format!("{} {:?}", tuple.stream, tuple.values));
    let texts: Vec<String> = texts.collect();
    assert_eq!(
        texts,
        [r#"default ["1234", 900, [1], [2]]"#, r#"timed-out ["1234", 2200, [1], []]"#]
    );
    assert_eq!(task.keys(), 0);
}

#[test]
fn sorted_events_make_the_same_matches_in_any_order() {
    let pattern = || Pattern::begin("one", amount_is(1)).next("two", amount_is(2));
    let found = |pattern, events: &[(i64, i64)]| {
        let mut task = task(pattern, events);
        task.watermark((0, 0), 10).unwrap();
        task.take_emitted().len()
    };
    assert_eq!(found(pattern(), &[(5, 2), (5, 1)]), 0);
    assert_eq!(found(pattern().sorted(), &[(5, 2), (5, 1)]), 1);
    assert_eq!(found(pattern().sorted(), &[(5, 1), (5, 2)]), 1);
}

#[derive(Clone, Debug)]
struct Payments;

impl Spout for Payments {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS);
    }
    fn next(&mut self, _: &Record, _: &mut dyn SpoutContext) -> Outcome {
        Ok(())
    }
}

#[test]
fn an_impossible_pattern_is_refused() {
    let one = || Pattern::begin("one", amount_is(1));
    let cases = [
        (one().next("one", amount_is(2)), "is defined twice"),
        (
            one().optional().not_next("two", amount_is(2)),
            "`two` of its pattern forbids an event after",
        ),
        (one().not_next("two", amount_is(2)).optional(), "`two` of its pattern is a negation"),
        (one().one_or_more().greedy().next("two", amount_is(2)).optional(), "after a greedy stage"),
        (one().times_between(3, 2), "`one` of its pattern matches no event"),
        (one().greedy(), "has an option that needs repetition"),
        (one().times(2).until(amount_is(3)), "use `.one_or_more()`"),
        (
            one().not_followed_by("two", amount_is(2)),
            "the absence of `two`, which needs a time limit",
        ),
        (
            one().next("two", amount_is(2)).skip(Skip::ToFirst("three".into())),
            "stages are one, two",
        ),
    ];
    for (pattern, expected) in cases {
        let mut builder = TopologyBuilder::new("payments");
        let strategy = WatermarkStrategy::bounded(Span::secs(1));
        builder.spout("payments", Payments, 1).watermarks("time", strategy);
        let bolt = pattern.detect(&["card"], "time", &["amount"]);
        builder.bolt("fraud", bolt, 1).fields("payments", &["card"]);
        let error = builder.build().unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

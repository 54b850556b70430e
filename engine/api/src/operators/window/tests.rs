//! Window tests for cases that the Flink recordings do not cover.

use super::*;
use crate::test_driver::BoltHarness;

fn views(window: Window) -> BoltHarness {
    let bolt = window.aggregate(&["page"], "time", ("views", COUNT));
    BoltHarness::new(bolt, &["page", "time"], &["page"])
}

#[test]
fn a_tuple_without_a_time_is_an_error_that_names_the_field() {
    let mut task = views(Window::tumbling(Span::secs(1)));
    let error = task.execute(0, &["home".into(), "soon".into()]).unwrap_err();
    assert!(error.0.starts_with("field `time` is \"soon\", but an event time is an integer"));
}

#[test]
fn windows_leave_nothing_behind() {
    let mut task = views(Window::sliding(Span::secs(3), Span::secs(1)).lateness(Span::secs(2)));
    for time in [0, 500, 4_000] {
        task.execute(0, &["home".into(), time.into()]).unwrap();
    }
    task.watermark((0, 0), 20_000).unwrap();
    assert_eq!(task.take_emitted().len(), 6);
    assert_eq!(task.keys(), 0);
}

/// Returns the counts that a closed window emits after a restart that resets event time.
fn counts_after_reset(window: Window) -> Vec<Value> {
    let mut task = views(window);
    task.execute(0, &["home".into(), 500.into()]).unwrap();
    task.watermark((0, 0), 1_200).unwrap();
    task.execute(0, &["home".into(), 600.into()]).unwrap();
    assert_eq!(task.take_emitted().pop().unwrap().stream, LATE);
    task.restore(&task.snapshot(), true);
    task.execute(0, &["home".into(), 700.into()]).unwrap();
    assert_eq!(task.take_emitted().pop().unwrap().stream, LATE);
    task.restore(&task.snapshot(), false);
    for _ in 0..2 {
        task.execute(0, &["home".into(), 800.into()]).unwrap();
    }
    task.watermark((0, 0), 1_200).unwrap();
    task.take_emitted().iter().map(|result| result.values[4].clone()).collect()
}

#[test]
fn a_closed_window_opens_again_when_event_time_is_lost() {
    let second = Window::tumbling(Span::secs(1));
    assert_eq!(counts_after_reset(second.clone()), [2.into()]);
    let retained = second.retention(Span::secs(1));
    assert_eq!(counts_after_reset(retained.clone()), [], "it has given out its result");
    assert_eq!(counts_after_reset(retained.trigger(WindowTrigger::Count(1))), [2.into(), 3.into()]);
}

fn sum_of(numbers: impl IntoIterator<Item = Value>) -> Value {
    let mut sum = SUM.create();
    numbers.into_iter().for_each(|number| SUM.add(&mut sum, &number));
    sum
}

#[test]
fn a_sum_is_exact_and_rounded_once() {
    let (max, tiny) = (f64::MAX, f64::from_bits(1));
    let cases: [(&[Value], Value); 11] = [
        (&[2.5.into(), 1.into(), Value::Null], 3.5.into()),
        (&[1e100.into(), 1.0.into(), (-1e100).into()], 1.0.into()),
        (&[(-0.1).into(), (-0.2).into()], (-0.1 - 0.2).into()),
        (&[0.5.into(), (-0.5).into()], 0.0.into()),
        (&[tiny.into(), tiny.into()], (2.0 * tiny).into()),
        // Slightly more than half a unit in the last place, so it must round up.
        (&[1.0.into(), (f64::EPSILON / 2.0).into(), tiny.into()], (1.0 + f64::EPSILON).into()),
        (&[max.into(), max.into(), (-max).into()], max.into()),
        (&[max.into(), max.into()], f64::INFINITY.into()),
        (&[i64::MAX.into(), 5.into(), (-7).into()], (i64::MAX - 2).into()),
        (&[i64::MIN.into(), i64::MIN.into()], (2.0 * i64::MIN as f64).into()),
        (&[1.into(), "2".into()], f64::NAN.into()),
    ];
    for (numbers, sum) in cases {
        assert_eq!(SUM.result(&sum_of(numbers.iter().cloned())), sum, "{numbers:?}");
    }
}

#[test]
fn a_sum_does_not_depend_on_order_or_merges() {
    let mut bits = 1_u64;
    let mut next = || {
        bits = bits.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        f64::from_bits(bits & !(1 << 62) | 0x3c << 56) * 1e9
    };
    for _ in 0..200 {
        // The hardware rounds a sum of two correctly.
        let (a, b) = (next(), next());
        assert_eq!(SUM.result(&sum_of([a.into(), b.into()])), (a + b).into());
    }
    let numbers: Vec<Value> = (0..200).map(|_| next().into()).collect();
    let forwards = sum_of(numbers.iter().cloned());
    assert_eq!(sum_of(numbers.iter().rev().cloned()), forwards);
    let mut merged = sum_of(numbers[70..].iter().cloned());
    SUM.merge(&mut merged, &sum_of(numbers[..70].iter().cloned()));
    assert_eq!(merged, forwards);
}

#[test]
fn an_average_leaves_nulls_out() {
    let mut mean = AVERAGE.create();
    AVERAGE.add(&mut mean, &Value::Null);
    assert_eq!(AVERAGE.result(&mean), Value::Null);
    [1.into(), 2.5.into()].iter().for_each(|number| AVERAGE.add(&mut mean, number));
    assert_eq!(AVERAGE.result(&mean), 1.75.into());
}

#[test]
fn extremes_skip_nulls_and_take_the_last_of_equals() {
    let row = |rank: Value, name: &str| Value::List(Arc::new([rank, name.into()].into()));
    let (low, high) = (row(1.0.into(), "c"), row(2.into(), "a"));
    let rows =
        [row(1.into(), "d"), row(2.into(), "b"), low.clone(), high.clone(), row(Value::Null, "e")];
    for (aggregate, expected) in [(MIN, low), (MAX, high)] {
        let mut winner = aggregate.create();
        assert_eq!(aggregate.result(&winner), Value::Null);
        rows.iter().for_each(|row| aggregate.add(&mut winner, row));
        assert_eq!(aggregate.result(&winner), expected);
    }
}

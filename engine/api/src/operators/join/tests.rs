//! Join tests for cases that the Flink recordings do not cover.

use alloc::format;

use stormglass_sim::time::Span;

use super::*;
use crate::component::Bolt;
use crate::test_driver::BoltHarness;

const FIELDS: [&str; 3] = ["key", "time", "value"];

fn inner_join() -> Join {
    let input = JoinInput::new(&["key"], "time", &["value"]);
    Join::new(input.clone(), input)
}

fn task(bolt: impl Bolt + 'static) -> BoltHarness {
    BoltHarness::with_inputs(bolt, &FIELDS, &["key"], &[1, 1])
}

/// Executes `(input, time, value)` tuples, where value 0 means null, then advances the watermark.
/// Returns the emitted rows without their keys.
fn rows(task: &mut BoltHarness, tuples: &[(usize, i64, i64)], watermark: i64) -> String {
    for (input, time, value) in tuples {
        let value = if *value == 0 { Value::Null } else { Value::Int(*value) };
        task.execute(*input, &["k".into(), (*time).into(), value]).unwrap();
    }
    for input in 0..2 {
        task.watermark((input, 0), watermark).unwrap();
    }
    let rows = task.take_emitted();
    let rows = rows.iter().map(|row| match row.stream.as_str() {
        "default" => format!("{:?}", &row.values[1..]),
        stream => format!("{stream} {:?}", &row.values[1..]),
    });
    rows.collect::<Vec<_>>().join(" ")
}

#[test]
fn a_window_join_keeps_those_without_a_partner() {
    let tuples = [(0, 100, 1), (0, 1_100, 2), (1, 1_200, 3), (1, 2_100, 4)];
    let run = |kind| {
        let join = inner_join().kind(kind).in_window(Window::tumbling(Span::secs(1)));
        rows(&mut task(join), &tuples, 5_000)
    };
    let (pair, left) = ("[1000, 2000, 1999, 2, 3]", "[0, 1000, 999, 1, null]");
    let right = "[2000, 3000, 2999, null, 4]";
    assert_eq!(run(JoinKind::Inner), pair);
    assert_eq!(run(JoinKind::Left), format!("{left} {pair}"));
    assert_eq!(run(JoinKind::Right), format!("{pair} {right}"));
    assert_eq!(run(JoinKind::Full), format!("{left} {pair} {right}"));
}

#[test]
fn an_interval_join_emits_unmatched_tuples_when_they_expire() {
    let join = inner_join().kind(JoinKind::Full).between(0, 100);
    let mut task = task(join);
    let tuples = [(0, 1_000, 1), (1, 1_100, 2), (0, 1_050, 3), (0, 1_101, 4), (1, 900, 5)];
    assert_eq!(rows(&mut task, &tuples, 1_150), "[1100, 1, 2] [1100, 3, 2] [900, null, 5]");
    assert_eq!(rows(&mut task, &[(0, 1_149, 6)], 1_201), "late [1149, 6, null] [1201, 4, null]");
    assert_eq!(task.keys(), 0);
}

#[test]
fn a_tuple_at_the_watermark_finds_partners_that_are_retained() {
    let tuples = |task: &mut BoltHarness| {
        rows(task, &[(0, 1_000, 1)], 1_100);
        rows(task, &[(1, 1_100, 2)], 1_100)
    };
    assert_eq!(tuples(&mut task(inner_join().between(0, 100))), "");
    let retained = inner_join().between(0, 100).retention(Span::millis(1));
    assert_eq!(tuples(&mut task(retained)), "[1100, 1, 2]");
}

#[test]
fn an_input_joined_with_itself_finds_each_pair_in_both_orders() {
    let join = Join::with_itself(JoinInput::new(&["key"], "time", &["value"])).between(-100, 100);
    let mut task = BoltHarness::new(join, &FIELDS, &["key"]);
    task.execute(0, &["k".into(), 1_000.into(), 1.into()]).unwrap();
    task.execute(0, &["k".into(), 1_100.into(), 2.into()]).unwrap();
    let values = |row: &crate::test_driver::Emitted| format!("{:?}", &row.values[2..]);
    let rows: Vec<String> = task.take_emitted().iter().map(values).collect();
    assert_eq!(rows, ["[1, 1]", "[2, 1]", "[1, 2]", "[2, 2]"]);
}

#[test]
fn a_stream_looks_up_the_latest_row_of_a_table() {
    let tuples =
        [(0, 10, 1), (1, 20, 7), (0, 15, 2), (1, 30, 8), (0, 40, 3), (1, 50, 0), (0, 60, 4)];
    let run = |kind| rows(&mut task(inner_join().kind(kind).look_up()), &tuples, 0);
    assert_eq!(run(JoinKind::Inner), "[15, 2, 7] [40, 3, 8]");
    assert_eq!(run(JoinKind::Left), "[10, 1, null] [15, 2, 7] [40, 3, 8] [60, 4, null]");
}

/// As in Kafka Streams' table-table joins, a row whose fields are all null is a deletion.
#[test]
fn two_tables_make_a_table() {
    let tuples =
        [(0, 10, 1), (1, 20, 7), (0, 15, 2), (1, 40, 0), (0, 50, 0), (1, 60, 8), (0, 70, 0)];
    let run = |kind| rows(&mut task(inner_join().kind(kind).tables()), &tuples, 0);
    assert_eq!(run(JoinKind::Inner), "[20, 1, 7] [20, 2, 7] [40, null, null]");
    let left = "[10, 1, null] [20, 1, 7] [20, 2, 7] [40, 2, null] [50, null, null]";
    assert_eq!(run(JoinKind::Left), left);
    assert_eq!(run(JoinKind::Full), format!("{left} [60, null, 8] [70, null, 8]"));
}

#[test]
fn a_tuple_finds_the_row_of_its_time() {
    let tuples =
        [(1, 10, 7), (1, 30, 8), (0, 29, 1), (0, 5, 2), (0, 30, 3), (1, 50, 0), (0, 55, 4)];
    let mut inner = task(inner_join().as_of());
    assert_eq!(rows(&mut inner, &tuples, 40), "[29, 1, 7] [30, 3, 8]");
    let late = rows(&mut inner, &[(0, 40, 5), (1, 40, 9), (0, 45, 6)], 100);
    assert_eq!(late, "late [40, 5, null] late [40, null, 9] [45, 6, 8]");
    assert_eq!(inner.keys(), 0);
    let mut left = task(inner_join().kind(JoinKind::Left).as_of());
    let rows = rows(&mut left, &tuples, 100);
    assert_eq!(rows, "[5, 2, null] [29, 1, 7] [30, 3, 8] [55, 4, null]");
}

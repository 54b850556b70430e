//! Tests of the oracles' building blocks, each against a simple model or its documentation.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::chunked_queue::ChunkedQueue;
use crate::dataflow::{KeyGroupAssigner, Shuffle, floor_mod, hash_fields, owner};
use crate::keyed_state::OracleTable;
use proptest::prelude::*;
use stormglass_api::ids::{Generation, TaskId};
use stormglass_api::value::Value;

/// Hashes equal those of Java's `List.hashCode`: `31 * 1 + hashCode` for one field.
#[test]
fn hashes_are_javas() {
    for (value, hash) in [
        (Value::Null, 0),
        (Value::Bool(true), 1231),
        (Value::from("hello"), 99_162_322),
        (Value::from("polygenelubricants"), i32::MIN),
        (Value::from("\u{e4}\u{1f600}"), 228 * 961 + 0xd83d * 31 + 0xde00),
        (Value::Int(-1), 0),
        (Value::Int(1 << 32), 1),
        (Value::Float(-0.0), i32::MIN),
        (Value::Float(1.5), 1_073_217_536),
        (Value::Float(-f64::NAN), 2_146_959_360),
        (Value::Bytes(Arc::from([1, 2, 255])), ((31 + 1) * 31 + 2) * 31 - 1),
        (Value::List(Arc::new(vec![Value::from("a")])), 128),
    ] {
        let expected = 31i32.wrapping_add(hash);
        assert_eq!(hash_fields(std::slice::from_ref(&value), &[0]), expected, "{value}");
    }
    assert_eq!(hash_fields(&[Value::from("b"), Value::from("a")], &[1]), 128);
    assert_eq!(floor_mod(-1, 4), 3);
    assert_eq!(floor_mod(i32::MIN, 7), 5);
}

#[test]
fn owners_tile_the_groups() {
    let owners: Vec<u16> = (0..8).map(|group| owner(group, 3, 8)).collect();
    assert_eq!(owners, [0, 0, 0, 1, 1, 1, 2, 2]);
}

#[test]
fn a_shuffle_visits_everyone_in_turn() {
    let mut shuffle = Shuffle::new(5, Generation(3), TaskId(2), 1);
    let first: Vec<u16> = (0..5).map(|_| shuffle.next_target()).collect();
    let again: Vec<u16> = (0..5).map(|_| shuffle.next_target()).collect();
    assert_eq!(first, again);
    assert_eq!(first.iter().collect::<BTreeSet<_>>().len(), 5);
    assert_eq!(Shuffle::new(1, Generation(3), TaskId(2), 1).next_target(), 0);
}

#[test]
fn tables_forget_empty_rows() {
    let mut table = OracleTable::new(KeyGroupAssigner::plain(4), 1);
    let (key, empty) = ([Value::Int(7)], table.group_fingerprint(1));
    table.change(table.find(5, &key), |row| {
        (row.cells[0], *row.exists) = (Value::Int(1), true);
        (true, ())
    });
    let full = table.group_fingerprint(1);
    assert_eq!((empty.0, full.0), (0, 1));
    assert_ne!(empty.1, full.1);
    assert_eq!(table.rows().count(), 1);
    table.change(table.find(5, &key), |row| {
        (row.cells[0], *row.exists) = (Value::Null, false);
        (true, ())
    });
    assert_eq!(table.group_fingerprint(1), empty);
    assert!(table.is_empty(1));
}

proptest! {
    #[test]
    fn chunks_are_a_queue(steps in prop::collection::vec((0..700_u64, 0..900_u64), 1..8)) {
        let (mut chunks, mut dropped, mut end) = (ChunkedQueue::default(), 0, 0);
        for (push, drop) in steps {
            (end..end + push).for_each(|n| chunks.push(n));
            end += push;
            dropped = (dropped + drop).min(end);
            chunks.drop_to(dropped);
            prop_assert_eq!(chunks.end(), end);
            let to = dropped + (end - dropped) / 2;
            let before: Vec<u64> = chunks.until(to).flatten().copied().collect();
            prop_assert_eq!(before, (dropped..to).collect::<Vec<_>>());
            let after: Vec<u64> = chunks.range(to, u64::MAX).flatten().copied().collect();
            prop_assert_eq!(after, (to..end).collect::<Vec<_>>());
        }
    }
}

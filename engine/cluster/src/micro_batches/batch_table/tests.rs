//! Tests of Trident's transactional, opaque and plain tables.

use super::*;

/// Adds to a key in one attempt of a batch.
fn add(table: &mut BatchTable<char, i64>, batch: u32, key: char, number: i64) -> bool {
    table.begin(Txid(batch));
    table.update(key, |old| old.copied().unwrap_or(0) + number).expect("batches come in order")
}

fn value(table: &BatchTable<char, i64>, key: char) -> Option<i64> {
    table.row(&key).map(|row| row.value)
}

#[test]
fn a_batch_that_comes_again_counts_as_the_table_says() {
    let sums = [(TableKind::Transactional, 3), (TableKind::Opaque, 6), (TableKind::Plain, 8)];
    for (kind, sum) in sums {
        let mut table = BatchTable::new(kind);
        add(&mut table, 1, 'a', 1);
        add(&mut table, 2, 'a', 2);
        assert_eq!(add(&mut table, 2, 'a', 5), kind != TableKind::Transactional);
        assert_eq!(value(&table, 'a'), Some(sum), "{kind:?}");
    }
}

#[test]
fn an_attempt_can_update_a_key_several_times() {
    for kind in [TableKind::Transactional, TableKind::Opaque, TableKind::Plain] {
        let mut table = BatchTable::new(kind);
        add(&mut table, 1, 'a', 1);
        table.begin(Txid(2));
        for _ in 0..2 {
            assert_eq!(table.update('a', |old| old.copied().unwrap_or(0) + 1), Ok(true));
        }
        assert_eq!(value(&table, 'a'), Some(3), "{kind:?}");
    }
}

#[test]
fn an_opaque_table_refuses_an_older_batch() {
    let mut table = BatchTable::new(TableKind::Opaque);
    add(&mut table, 3, 'a', 1);
    table.begin(Txid(2));
    assert_eq!(table.update('a', |_| 0), Err(BatchTooOld));
    assert_eq!(value(&table, 'a'), Some(1));
}

#[test]
fn what_a_failed_attempt_has_written_can_be_taken_back() {
    let mut table = BatchTable::new(TableKind::Opaque);
    add(&mut table, 1, 'a', 1);
    add(&mut table, 2, 'a', 2);
    add(&mut table, 2, 'b', 2);
    table.roll_back(Txid(2));
    assert_eq!((value(&table, 'a'), value(&table, 'b')), (Some(1), None));
    // The record of `a` moves to the next batch.
    add(&mut table, 2, 'b', 2);
    add(&mut table, 3, 'a', 2);
    assert_eq!((value(&table, 'a'), value(&table, 'b')), (Some(3), Some(2)));
}

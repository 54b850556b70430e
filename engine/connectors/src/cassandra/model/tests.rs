use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Included, Unbounded};

use stormglass_api::codec::Decode;
use stormglass_api::ids::ComponentId;

use super::cell::{StoredCell, WriteTime};
use super::change::{TableChange, TableColumn};
use super::replica::{LivePartition, TableReplica};
use super::rows::{LatestRows, RowKey, StorageKey};

const V: TableColumn = TableColumn(0);
const P: u16 = 0;

fn at(timestamp: i64) -> WriteTime {
    WriteTime { timestamp, expires: None }
}

fn set(row: u16, value: &str, written: WriteTime) -> TableChange<u16> {
    let value = Some(Arc::from(value.as_bytes()));
    TableChange::Set { row: Some(row), column: V, path: Vec::new(), value, written }
}

/// Returns the value of a row at second `now`: "" if it has no value, "-" if it does not exist.
fn read(table: &TableReplica<u16, u16>, row: u16, now: i64) -> alloc::string::String {
    value(&table.read(&P, now), row)
}

fn value(partition: &LivePartition<u16>, row: u16) -> alloc::string::String {
    let Some(row) = partition.rows.get(&row) else { return "-".into() };
    let cell = row.cells.get(&(V, Vec::new()));
    let value = cell.map_or(&[][..], |cell| cell.value.as_deref().unwrap_or_default());
    alloc::string::String::from_utf8(value.to_vec()).unwrap()
}

#[test]
fn changes_in_any_order_make_the_same_table() {
    let expiring = WriteTime { timestamp: 5, expires: Some(3) };
    let changes = [
        set(1, "b", at(5)),
        set(1, "a", expiring),
        set(1, "c", at(4)),
        TableChange::Insert { row: 2, written: at(7) },
        TableChange::DeleteRows { from: Included(2), to: Included(2), timestamp: 6 },
        TableChange::DeleteRows { from: Excluded(2), to: Unbounded, timestamp: 8 },
        set(2, "old", at(6)),
        set(3, "old", at(8)),
        set(3, "new", at(9)),
        TableChange::DeleteColumn { row: Some(3), column: V, timestamp: 9 },
        TableChange::DeletePartition { timestamp: 3 },
    ];
    let read_after = |order: &mut dyn Iterator<Item = usize>| {
        let mut table = TableReplica::new(false);
        order.for_each(|at| table.apply(&P, [changes[at].clone()]));
        [0, 3].map(|now| [1, 2, 3].map(|row| read(&table, row, now)))
    };
    let expected = [["a", "", "-"], ["-", "", "-"]];
    // Try every start and stride. The length is prime, so each order visits every change once.
    for first in 0..changes.len() {
        for step in 1..changes.len() {
            let mut order = (0..changes.len()).map(|n| (first + n * step) % changes.len());
            assert_eq!(read_after(&mut order), expected, "from {first} in steps of {step}");
        }
    }
}

#[test]
fn in_a_conditional_write_the_deletion_of_a_row_does_not_cover_what_comes_with_it() {
    let delete = TableChange::DeleteRows { from: Included(1), to: Included(1), timestamp: 9 };
    let changes = [set(1, "new", at(9)), delete];
    let mut table = TableReplica::new(false);
    table.apply(&P, [set(1, "old", at(1))]);
    assert!(!table.apply_if(&P, 0, |stored| stored.rows.is_empty(), changes.clone()));
    assert_eq!(read(&table, 1, 0), "old");
    assert!(table.apply_if(&P, 0, |stored| !stored.rows.is_empty(), changes.clone()));
    assert_eq!(read(&table, 1, 0), "new");
    table.apply(&P, changes);
    assert_eq!(read(&table, 1, 0), "-");
}

#[test]
fn a_deleted_counter_comes_back_with_a_cache_or_never() {
    let count = |has_cache, deletion| {
        let mut table = TableReplica::new(has_cache);
        let add = |number, timestamp| TableChange::Add {
            row: Some(1),
            column: V,
            shard: 0,
            number,
            timestamp,
        };
        table.apply(&P, [add(5, 1), deletion, add(2, 3)]);
        let partition = table.read(&P, 0);
        let cell = partition.rows.get(&1).and_then(|row| row.cells.get(&(V, Vec::new())));
        cell.map(|cell| i64::from_be_bytes(cell.value.as_deref().unwrap().try_into().unwrap()))
    };
    let row = TableChange::DeleteRows { from: Included(1), to: Included(1), timestamp: 2 };
    assert_eq!(count(true, row.clone()), Some(7));
    assert_eq!(count(false, row), Some(2));
    let column = TableChange::DeleteColumn { row: Some(1), column: V, timestamp: 2 };
    assert_eq!(count(true, column), None);
}

#[test]
fn a_counter_is_the_sum_of_the_newest_shards() {
    let counter = RowKey { table: ComponentId(1), key: 7 };
    let (mut first, mut second) = (LatestRows::default(), LatestRows::default());
    first.add(counter, 0, 5);
    let outdated = first.clone();
    first.add(counter, 0, -1);
    second.add(counter, 1, 10);
    assert!(second.merge(&first) && !second.merge(&outdated));
    assert_eq!(second.sum(counter), 14);
    assert_eq!(LatestRows::decode(&second.encode()), Some(second));
}

#[test]
fn rows_are_the_same_in_whatever_order_they_come() {
    let row = |key| RowKey { table: ComponentId(1), key };
    let cell = |value: &str, timestamp| {
        let value = Some(Arc::from(value.as_bytes()));
        StoredCell { written: WriteTime { timestamp, expires: Some(9) }, value }
    };
    let writes = [(1, cell("old", 1)), (1, cell("new", 2)), (2, cell("b", 1)), (2, cell("a", 1))];
    let (mut rows, mut reversed) = (LatestRows::default(), LatestRows::default());
    writes.iter().for_each(|(key, cell)| rows.write(row(*key), cell.clone()));
    writes.iter().rev().for_each(|(key, cell)| reversed.write(row(*key), cell.clone()));
    assert_eq!(rows, reversed);
    let read = |key, now| rows.value(row(key), now);
    assert_eq!(
        [read(1, 8), read(2, 8), read(1, 9)],
        [Some(b"new".into()), Some(b"b".into()), None]
    );
    assert!(!rows.merge(&reversed) && rows.select(&row(2).into()).iter().count() == 1);
}

#[test]
fn internal_keys_survive_encoding_and_leave_the_row_alone() {
    let row = RowKey { table: ComponentId(1), key: 7 };
    let keys = [row.into(), row.counter(), row.promise(), row.vote()];
    for key in keys {
        assert_eq!(StorageKey::decode(&key.encode()), Some(key));
    }
    assert!(keys.is_sorted_by(|a, b| a < b));
    assert_eq!(keys[0].encode(), row.encode());
}

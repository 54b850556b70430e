//! Tests of the tables of aggregating sinks when batches are replayed.

use alloc::vec;

use super::*;
use crate::micro_batches::batch_table::TableKind;

/// Adds to the rows of a task.
fn add(tables: &mut SumTables, kind: TableKind, batch: u32, sums: &[(u64, i64)]) {
    let sums = sums.iter().map(|(key, value)| (*key, Sum { value: *value, records: 1 })).collect();
    tables.add(&BatchUpdate { task: TaskId(1), batch: Txid(batch), kind, sums });
}

fn rows(tables: &SumTables) -> Vec<(u64, Txid, Sum, Option<Sum>)> {
    let all = tables.0.values().flat_map(BatchTable::rows);
    all.map(|(key, row)| (*key, row.txid, row.value, row.previous)).collect()
}

#[test]
fn a_rewritten_log_leads_to_the_same_rows() {
    for kind in [TableKind::Transactional, TableKind::Opaque, TableKind::Plain] {
        let mut tables = SumTables::default();
        add(&mut tables, kind, 1, &[(1, 5), (2, 7)]);
        add(&mut tables, kind, 2, &[(1, 3), (3, 1)]);
        // The third batch is replayed without one of its keys.
        add(&mut tables, kind, 3, &[(1, 10), (2, 20)]);
        add(&mut tables, kind, 3, &[(1, 11)]);
        let mut found = SumTables::default();
        for batch in tables.updates() {
            found.add(&batch);
        }
        assert_eq!(rows(&found), rows(&tables), "{kind}");
        // A further replay also produces the same rows.
        let replay = |tables: &mut SumTables| {
            add(tables, kind, 3, &[(1, 12), (2, 20)]);
            rows(tables)
        };
        assert_eq!(replay(&mut found), replay(&mut tables), "{kind}");
    }
}

#[test]
fn an_opaque_table_takes_back_what_a_failed_attempt_has_added() {
    let (mut tables, kind) = (SumTables::default(), TableKind::Opaque);
    add(&mut tables, kind, 1, &[(1, 5)]);
    add(&mut tables, kind, 2, &[(1, 5), (2, 5)]);
    add(&mut tables, kind, 2, &[]);
    let sum = Sum { value: 5, records: 1 };
    assert_eq!(rows(&tables), vec![(1, Txid(2), sum, Some(sum))]);
}

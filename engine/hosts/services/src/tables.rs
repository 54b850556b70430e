//! The tables of a database as sinks.

use std::collections::BTreeMap;

use serde_json::json;

use crate::service::{StoredRow, TableChange};

/// Rows by the name of their sink.
pub(crate) type Tables = BTreeMap<String, Vec<StoredRow>>;

/// Takes the name of a table with its schema.
pub(crate) fn sink_name(table: &str) -> String {
    format!("db/{}", table.trim_start_matches("public."))
}

/// Returns the changes that turn the tables `before` into those `after`.
pub(crate) fn difference(before: &Tables, after: &Tables, is_initial: bool) -> Vec<TableChange> {
    let mut changes = BTreeMap::new();
    for (tables, copies) in [(before, -1), (after, 1)] {
        for (sink, rows) in tables {
            for row in rows {
                let identity = (sink, row.key.to_string(), row.value.to_string());
                let new =
                    || TableChange { sink: sink.clone(), row: row.clone(), copies: 0, is_initial };
                changes.entry(identity).or_insert_with(new).copies += copies;
            }
        }
    }
    changes.into_values().filter(|change| change.copies != 0).collect()
}

/// Returns the rows that are new or changed, and for each that is gone a row `{"deleted": ROW}`.
pub(crate) fn changes(before: &Tables, after: &Tables) -> Tables {
    let mut changes = Tables::new();
    for (name, rows) in after {
        let text = |row: &StoredRow| format!("{} {}", row.key, row.value);
        let mut old = BTreeMap::<_, Vec<_>>::new();
        for row in before.get(name).into_iter().flatten() {
            old.entry(text(row)).or_default().push(row);
        }
        let is_new = |row: &&StoredRow| old.get_mut(&text(row)).and_then(Vec::pop).is_none();
        let mut changed = Vec::from_iter(rows.iter().filter(is_new).cloned());
        for StoredRow { key, value, .. } in old.into_values().flatten() {
            if key.is_null() || changed.iter().all(|row| row.key != *key) {
                let value = json!({ "deleted": value });
                changed.push(StoredRow { key: key.clone(), value, effect: u64::MAX });
            }
        }
        if !changed.is_empty() {
            changes.insert(name.clone(), changed);
        }
    }
    changes
}

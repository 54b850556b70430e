//! Reads the committed rows of all tables.

use serde_json::{Map, Value};

use super::backend::Backend;
use crate::budget::footprint;
use crate::service::StoredRow;
use crate::tables::{Tables, sink_name};

/// Lists each table with the columns of its primary key.
const TABLES: &str = "SELECT format('%I.%I', nspname, relname), to_jsonb(ARRAY(
    SELECT attname FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
    WHERE indrelid = class.oid AND indisprimary ORDER BY attnum))
  FROM pg_class class JOIN pg_namespace namespace ON namespace.oid = relnamespace
  WHERE relkind IN ('r', 'p') AND NOT relispartition
    AND nspname !~ '^(pg_|information_schema$|stormglass$)'";
const EXCLUSIVE_LOCKS: &str = "SELECT FROM pg_locks JOIN pg_class class ON class.oid = relation
  WHERE mode = 'AccessExclusiveLock' AND relpersistence <> 't'";
/// Advances each sequence once.
const SHIFT_IDS: &str = "WITH new AS (
    INSERT INTO stormglass.shifted SELECT seqrelid FROM pg_sequence
    WHERE seqrelid <> 'stormglass.clock'::regclass AND seqincrement > 0 AND seqmax > 20000
    ON CONFLICT DO NOTHING RETURNING sequence)
  SELECT setval(sequence, nextval(sequence) + 10000) FROM new";

/// Whether an open transaction changes a schema, so that a read would wait.
fn is_locked(admin: &mut Backend) -> Result<bool, String> {
    Ok(!admin.query(EXCLUSIVE_LOCKS)?.is_empty())
}

pub(super) fn shift_ids(admin: &mut Backend) -> Result<(), String> {
    if is_locked(admin)? { Ok(()) } else { admin.query(SHIFT_IDS).map(drop) }
}

/// Returns `None` if a table is locked.
pub(super) fn read(admin: &mut Backend) -> Result<Option<Tables>, String> {
    if is_locked(admin)? {
        return Ok(None);
    }
    let mut tables = Tables::new();
    let mut budget = admin.budget;
    for table in admin.query(TABLES)? {
        let (name, mut rows) = (&table[0], Vec::new());
        let unreadable = |error| format!("the table {name} cannot be read: {error}");
        let key_columns: Vec<String> = serde_json::from_str(&table[1]).map_err(unreadable)?;
        for row in admin.query(&format!("SELECT xmin, to_jsonb(r.*) FROM {name} r"))? {
            budget.charge(footprint(row[1].as_bytes()));
            budget.check()?;
            let mut value: Map<_, _> = serde_json::from_str(&row[1]).map_err(unreadable)?;
            let key =
                Map::from_iter(key_columns.iter().filter_map(|name| value.remove_entry(name)));
            let key = if key.is_empty() { Value::Null } else { key.into() };
            rows.push(StoredRow { key, value: value.into(), effect: row[0].parse().unwrap_or(0) });
        }
        rows.sort_by_key(|row| row.effect);
        tables.insert(sink_name(name), rows);
    }
    Ok(Some(tables))
}

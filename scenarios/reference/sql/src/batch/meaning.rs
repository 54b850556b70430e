//! Compares the table of a sink with the meaning of its query, as far as that is determined.

use std::collections::BTreeMap;

use stormglass_api::value::Value;
use stormglass_sql::relation::upsert_keys::ColumnSet;

/// The number of copies of each row. A retraction without its row counts -1.
pub type RowCounts = BTreeMap<Vec<Value>, i64>;

/// The result of a query over its final input.
#[derive(Clone, Debug, Default)]
pub struct Meaning {
    pub rows: Vec<Vec<Value>>,
    /// Columns whose values come from the clock or from random numbers, and are not compared.
    pub unstable: ColumnSet,
}

/// Whether two values are equal, except for the rounding of floating-point numbers.
fn is_close((a, b): (&Value, &Value)) -> bool {
    match (a, b) {
        (Value::Float(a), Value::Float(b)) => (a - b).abs() <= 1e-5 * a.abs() + 1e-12,
        _ => a == b,
    }
}

impl Meaning {
    /// Returns the meaning that another table of the same sink has.
    pub fn of_table(table: &RowCounts, unstable: ColumnSet) -> Meaning {
        let mut meaning = Meaning { rows: Vec::new(), unstable };
        for (row, times) in meaning.difference(None, table) {
            meaning.rows.extend((0..times).map(|_| row.clone()));
        }
        meaning
    }

    /// Returns a row with nulls in its unstable columns.
    pub fn masked(&self, row: &[Value]) -> Vec<Value> {
        let mut row = row.to_vec();
        self.unstable.iter().for_each(|at| row[*at] = Value::Null);
        row
    }

    /// Returns the rows that a sink has too often (above 0) or lacks (below 0). Unstable columns
    /// are null. A sink with a `key` can have any one of the rows of a key.
    pub fn difference(&self, key: Option<&[usize]>, found: &RowCounts) -> RowCounts {
        let mut surplus = RowCounts::new();
        found
            .iter()
            .for_each(|(row, times)| *surplus.entry(self.masked(row)).or_default() += times);
        let mut expected: Vec<_> = self.rows.iter().map(|row| self.masked(row)).collect();
        let has_unstable_key = key.into_iter().flatten().any(|at| self.unstable.contains(at));
        if let Some(key) = key.filter(|_| !has_unstable_key) {
            let key_of = |row: &[Value]| key.iter().map(|at| row[*at].clone()).collect::<Vec<_>>();
            let held: BTreeMap<_, _> = surplus.keys().map(|row| (key_of(row), row)).collect();
            let is_held = |row: &[Value]| {
                held.get(&key_of(row)).is_some_and(|held| row.iter().zip(*held).all(is_close))
            };
            // Expect one row per key, if possible the one that the sink holds.
            expected.sort_by_cached_key(|row| (key_of(row), !is_held(row)));
            expected.dedup_by_key(|row| key_of(row));
        }
        expected.into_iter().for_each(|row| *surplus.entry(row).or_default() -= 1);
        let mut wrong: Vec<_> = surplus.into_iter().filter(|(_, times)| *times != 0).collect();
        // A missing row and a surplus one cancel if they differ only by rounding.
        let has_floats = |row: &[Value]| row.iter().any(|value| matches!(value, Value::Float(_)));
        for at in 0..wrong.len() {
            let Some(((row, times), later)) = wrong[at..].split_first_mut() else { continue };
            let is_near = |other: &&mut (Vec<Value>, i64)| row.iter().zip(&other.0).all(is_close);
            if has_floats(row)
                && let Some((_, near)) = later.iter_mut().find(is_near)
            {
                *near += std::mem::take(times);
            }
        }
        // Rows replace each other if their unstable keys happen to be equal.
        wrong
            .into_iter()
            .filter(|(_, times)| *times > 0 || *times < 0 && !has_unstable_key)
            .collect()
    }
}

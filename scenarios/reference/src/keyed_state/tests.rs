//! Compares the oracle's table with an ordered map.

use std::collections::BTreeMap;

use proptest::prelude::*;
use stormglass_api::value::Value;
use stormglass_sim::hash;

use super::{KeyRow, OracleTable, TimeDomain, decode_timer, find_timer};
use crate::dataflow::{KeyGroupAssigner, floor_mod, java_hash, owned_groups, owner};

const GROUPS: u16 = 3;

/// `Change` sets or deletes the row of a key. `Compare` checks the fingerprints of all groups.
#[derive(Clone, Debug)]
enum Step {
    Change(i64, Option<i64>),
    Compare,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => (0i64..40, any::<i64>()).prop_map(|(key, value)| Step::Change(key, Some(value))),
        1 => (0i64..40).prop_map(|key| Step::Change(key, None)),
        2 => Just(Step::Compare),
    ];
    prop::collection::vec(step, 0..120)
}

/// Returns a key. Some keys collide, because a number and its complement have the same hash. A few
/// have two values.
fn key(number: i64) -> Vec<Value> {
    let first = Value::Int(if number < 20 { number } else { !(number - 20) });
    if number % 10 == 3 { vec![first, Value::Bool(true)] } else { vec![first] }
}

/// Returns a row with an integer or a string, so that encodings differ in length.
fn row(value: i64) -> Vec<Value> {
    match value.rem_euclid(6) {
        0..3 => vec![Value::Int(value)],
        length => vec![Value::from(&"values"[..length as usize])],
    }
}

/// By key group: the rows, ordered by key.
type Model = Vec<BTreeMap<Vec<Value>, Vec<Value>>>;

fn row_checksum((key, cells): (&Vec<Value>, &Vec<Value>)) -> u64 {
    let mut out = Vec::new();
    for values in [key, cells] {
        out.extend((values.len() as u16).to_le_bytes());
        values.iter().for_each(|value| value.encode(&mut out));
    }
    hash::checksum(&out)
}

fn set(target: KeyRow<'_>, row: Option<&[Value]>) -> (bool, ()) {
    target.cells.clone_from_slice(row.unwrap_or(&[Value::Null]));
    *target.exists = row.is_some();
    (true, ())
}

fn change(table: &mut OracleTable, model: &mut Model, number: i64, value: Option<i64>) {
    let (key, row) = (key(number), value.map(row));
    let hash = 31 + java_hash(&key[0]);
    let group = floor_mod(hash, GROUPS);
    table.change(table.find(hash, &key), |at| set(at, row.as_deref()));
    let rows = &mut model[usize::from(group)];
    match row {
        Some(row) => rows.insert(key, row),
        None => rows.remove(&key),
    };
}

proptest! {
    /// After any sequence of steps, the table equals an ordered map given the same steps.
    #[test]
    fn a_table_is_a_map(steps in steps()) {
        let mut table = OracleTable::new(KeyGroupAssigner::plain(GROUPS), 1);
        let mut model = vec![BTreeMap::new(); usize::from(GROUPS)];
        for step in steps {
            match step {
                Step::Change(number, value) => change(&mut table, &mut model, number, value),
                Step::Compare => for (group, rows) in (0..).zip(&model) {
                    let sum = rows.iter().map(row_checksum).fold(0, u64::wrapping_add);
                    prop_assert_eq!(table.group_fingerprint(group), (rows.len() as u32, sum));
                },
            }
        }
        let mut all: Vec<_> = model.iter().flatten().collect();
        all.sort();
        let all = all.into_iter().map(|(key, row)| (key.as_slice(), row.as_slice()));
        prop_assert!(table.rows().eq(all));
        // Equality does not depend on insertion order.
        let (mut reversed, mut reversed_model) =
            (OracleTable::new(KeyGroupAssigner::plain(GROUPS), 1), model.clone());
        for number in (0..40).rev() {
            let hash = 31 + java_hash(&key(number)[0]);
            if let Some(row) = model[usize::from(floor_mod(hash, GROUPS))].get(&key(number)) {
                reversed.change(reversed.find(hash, &key(number)), |at| set(at, Some(row)));
            }
        }
        prop_assert!(reversed.equals(&table) && table.equals(&reversed));
        change(&mut reversed, &mut reversed_model, 7, Some(100));
        change(&mut table, &mut model, 7, Some(101));
        prop_assert!(!reversed.equals(&table));
    }
}

#[test]
fn a_task_owns_the_groups_of_which_it_is_the_owner() {
    for (tasks, groups) in [(1, 128), (3, 128), (5, 127), (128, 128), (7, 9)] {
        for group in 0..groups {
            let index = owner(group, tasks, groups);
            for task in 0..tasks {
                assert_eq!(owned_groups(task, tasks, groups).contains(&group), task == index);
            }
        }
    }
}

#[test]
fn a_timer_is_found_as_by_binary_search() {
    for (events, clocks) in (0..12).flat_map(|events| [(events, 0), (events, 2)]) {
        let clocks = (0..clocks).map(|at: i32| Value::Float(f64::from(2 * at)));
        let timers = Vec::from_iter((0..events).map(|at| Value::Int(2 * at)).chain(clocks));
        let cell = Value::List(timers.into());
        for timer in (-1..24).flat_map(|at| [(TimeDomain::Event, at), (TimeDomain::Processing, at)])
        {
            let expected = cell.items().binary_search_by_key(&timer, decode_timer);
            assert_eq!(find_timer(&cell, timer), expected);
        }
    }
}

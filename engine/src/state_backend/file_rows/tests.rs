use alloc::vec;

use stormglass_api::grouping::java;
use stormglass_api::state::key_groups::KeyGroups;
use stormglass_api::state_table::KeyedState;
use stormglass_api::state_table::rows::decode_row;
use stormglass_api::value::Value;
use stormglass_cluster::model::snapshot::Increment;

use super::*;

fn state() -> KeyedState {
    KeyedState::new(0..8, KeyGroups::plain(8), 1)
}

fn put(state: &mut KeyedState, key: i64, value: i64) {
    let key = [Value::Int(key)];
    state.select(java::deep_hash_code(key.iter()), &key);
    state.put(0, Value::Int(value));
}

fn grouped_key(state: &KeyedState, key: i64) -> GroupedKey {
    let key = vec![Value::Int(key)];
    (state.group_of(java::deep_hash_code(key.iter())), key)
}

#[test]
fn a_file_gives_its_rows_by_key() {
    let mut state = state();
    state.track_changes();
    put(&mut state, 1, 10);
    put(&mut state, 2, 20);
    let whole = Snapshot { groups: state.snapshot(), ..Snapshot::default() };
    let rows = FileRows::parse(&whole.encode()).unwrap();
    let row = rows.find(&grouped_key(&state, 1)).unwrap().unwrap();
    assert_eq!(decode_row(row.bytes()), Some(vec![Value::Int(10)]));
    assert!(rows.find(&grouped_key(&state, 3)).is_none());

    state.take_changes();
    let gone = grouped_key(&state, 2);
    state.select(java::deep_hash_code(gone.1.iter()), &gone.1);
    state.clear();
    let changed = state.delta(&state.clone().take_changes());
    let increment = Some(Increment { changed, ..Increment::default() });
    let rows = FileRows::parse(&Snapshot { increment, ..Snapshot::default() }.encode()).unwrap();
    assert_eq!(rows.find(&gone), Some(None));
    assert!(rows.find(&grouped_key(&state, 1)).is_none());
}

use alloc::vec;

use super::*;
use crate::state::key_groups::KeyGroups;

#[test]
fn rows_come_and_go_without_a_change() {
    let mut state = KeyedState::new(0..8, KeyGroups::plain(8), 1);
    state.track_changes();
    state.load(&[Value::Int(1)], vec![Value::Int(10)]);
    assert_eq!(state.row(&[Value::Int(1)]), Some(&[Value::Int(10)][..]));
    assert!(state.unload(&[Value::Int(1)]));
    assert_eq!(state.row(&[Value::Int(1)]), None);
    assert!(state.take_changes().is_empty());
}

//! Tests of single-row access to keyed state.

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

proptest::proptest! {
    #[test]
    fn cached_weights_equal_a_scan(
        steps in proptest::collection::vec((0..9_u8, 0..6_i64, 0..9_usize), 0..60),
    ) {
        let mut state = KeyedState::new(0..2, KeyGroups::plain(2), 9);
        let mut saved = state.snapshot();
        for (action, key, len) in steps {
            match action {
                0 => assert!(state.unload(&[Value::Int(key)])),
                1 => saved = state.snapshot(),
                2 => assert!(saved.iter().all(|group| state.restore(group))),
                3 => state.cache_weights(),
                4 | 5 if (key as usize) < state.rows.len() => {
                    let list = Value::List(vec![Value::Int(0); action.into()].into());
                    *state.rows.cell_mut(key as usize, len as u16) = list;
                }
                _ => state.load(&[Value::Int(key)], vec!["x".repeat(len).into(); 9]),
            }
            let scanned: u64 = state.all_rows().map(|(.., row)| state.weight(row)).sum();
            assert_eq!(state.weight_of_rows(), scanned);
        }
    }
}

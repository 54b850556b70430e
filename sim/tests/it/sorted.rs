//! Property tests that the sorted-vector map and set behave like the standard B-trees.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use stormglass_sim::sorted::{ColdSort, SortedMap, SortedSet};

/// An operation that is applied to both the collection and its model.
#[derive(Clone, Copy, Debug)]
enum Act {
    Insert(u32),
    Add(u32),
    Remove,
    /// Keeps the values that are multiples of this number.
    Retain(u32),
}

fn act() -> impl Strategy<Value = (u8, Act)> {
    let act = prop_oneof![
        4 => any::<u32>().prop_map(Act::Insert),
        2 => (0..9u32).prop_map(Act::Add),
        3 => Just(Act::Remove),
        1 => (1..4u32).prop_map(Act::Retain),
    ];
    (0..30u8, act)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None,
        ..ProptestConfig::default() })]
    #[test]
    fn a_cold_sort_is_stable(mut pairs in prop::collection::vec((0..9u8, any::<u8>()), 0..100)) {
        let mut expected = pairs.clone();
        expected.sort_by_key(|(key, _)| *key);
        pairs.cold_sort_by_key(|(key, _)| *key);
        prop_assert_eq!(pairs, expected);
    }

    #[test]
    fn they_agree_with_b_trees(acts in prop::collection::vec(act(), 0..100)) {
        let (mut map, mut map_model) = (SortedMap::new(), BTreeMap::new());
        let (mut set, mut set_model) = (SortedSet::new(), BTreeSet::new());
        for (key, act) in acts {
            match act {
                Act::Insert(value) => {
                    prop_assert_eq!(map.insert(key, value), map_model.insert(key, value));
                    prop_assert_eq!(set.insert(key), set_model.insert(key));
                }
                Act::Add(more) => {
                    let (value, model) = (map.entry(key), map_model.entry(key));
                    let (value, model) = (value.or_insert(more), model.or_insert(more));
                    *value = value.wrapping_add(more);
                    *model = model.wrapping_add(more);
                }
                Act::Remove => {
                    prop_assert_eq!(map.remove(&key), map_model.remove(&key));
                    prop_assert_eq!(set.remove(&key), set_model.remove(&key));
                }
                Act::Retain(by) => {
                    map.retain(|_, value| value.is_multiple_of(by));
                    map_model.retain(|_, value| value.is_multiple_of(by));
                    set.retain(|key| u32::from(*key).is_multiple_of(by));
                    set_model.retain(|key| u32::from(*key).is_multiple_of(by));
                }
            }
            prop_assert_eq!(map.get(&key), map_model.get(&key));
            prop_assert_eq!(set.contains(&key), set_model.contains(&key));
            prop_assert!(map.iter().eq(&map_model));
            prop_assert!(set.iter().eq(&set_model));
        }
        let entries: Vec<(u8, u32)> = map_model.into_iter().rev().collect();
        prop_assert_eq!(entries.into_iter().collect::<SortedMap<u8, u32>>(), map);
    }
}

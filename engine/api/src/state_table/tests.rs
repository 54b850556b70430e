//! Tests of the keyed state table: snapshots, restores, simulated sizes and timers.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use proptest::prelude::*;
use stormglass_sim::payload::Payload;

use super::delta::Keys;
use super::{GroupSnapshot, KeyedState};
use crate::codec::Decode;
use crate::grouping::java;
use crate::ids::KeyGroup;
use crate::state::ValueState;
use crate::state::key_groups::KeyGroups;
use crate::time::TimeDomain;
use crate::value::{Value, fingerprint, rank};

const GROUPS: u16 = 4;

fn state() -> KeyedState {
    KeyedState::new(0..GROUPS, KeyGroups::plain(GROUPS), 2)
}

fn select(state: &mut KeyedState, key: &str) -> KeyGroup {
    let key = [Value::from(key)];
    state.select(java::deep_hash_code(key.iter()), &key)
}

#[test]
fn a_cell_never_set_is_none_and_a_cleared_key_is_gone() {
    let mut state = state();
    select(&mut state, "a");
    assert_eq!(state.get(0), None);
    state.put(1, 7.into());
    assert_eq!((state.get(0), state.get(1)), (None, Some(&Value::Int(7))));
    select(&mut state, "b");
    assert_eq!(state.get(1), None);
    select(&mut state, "a");
    state.clear();
    assert_eq!(state.get(1), None);
    assert!(state.snapshot().is_empty());
}

#[test]
fn snapshots_are_shared_until_a_row_changes_or_a_group_is_restored() {
    let mut state = state();
    for key in ["a", "b"] {
        select(&mut state, key);
        state.put(0, 1.into());
    }
    let both = state.snapshot();
    assert!(Arc::ptr_eq(&both, &state.snapshot()));
    state.clear();
    let first = state.snapshot();
    assert_ne!(first, both);
    assert!(Arc::ptr_eq(&first, &state.snapshot()));
    assert!(both.iter().all(|group| state.restore(group)));
    assert_eq!(state.snapshot(), both);
}

#[test]
fn the_canonical_encoding_is_as_documented() {
    let mut state = KeyedState::new(0..1, KeyGroups::plain(1), 2);
    select(&mut state, "b");
    state.put(0, 1.into());
    select(&mut state, "a");
    state.put(1, true.into());
    let snapshot = state.snapshot();
    let expected: Vec<u8> = [
        &[2u8, 0, 0, 0][..],
        &[1, 0, 4, 1, 0, 0, 0, b'a', 2, 0, 0, 1, 1],
        &[1, 0, 4, 1, 0, 0, 0, b'b', 2, 0, 2, 1, 0, 0, 0, 0, 0, 0, 0, 0],
    ]
    .concat();
    assert_eq!(snapshot[0].data.bytes(), expected);
    assert_eq!((snapshot[0].group, snapshot[0].keys), (KeyGroup(0), 2));
}

/// Inputs may be grouped by several fields each.
#[test]
fn keys_may_have_several_lengths() {
    let empty = || KeyedState::new(0..1, KeyGroups::plain(1), 2);
    let keys = [1, 3, 2, 4, 3, 1].map(|n| vec![Value::Int(n); n as usize]);
    let mut state = empty();
    for (n, key) in (0..).zip(&keys) {
        state.select(java::deep_hash_code(key.iter()), key);
        state.put(1, n.into());
    }
    state.clear();
    let mut restored = empty();
    assert!(state.snapshot().iter().all(|group| restored.restore(group)));
    for state in [state, restored] {
        let last = |key: &Vec<Value>| state.row(key).map(|row| row[1].clone());
        assert_eq!(
            keys.each_ref().map(last),
            [None, Some(4), Some(2), Some(3), Some(4), None].map(|n| n.map(Value::Int))
        );
    }
}

#[test]
fn a_group_of_another_task_or_torn_data_is_refused() {
    let mut from = KeyedState::new(0..1, KeyGroups::plain(1), 2);
    select(&mut from, "a");
    from.put(0, 1.into());
    let good = from.snapshot()[0].clone();
    let mut to = KeyedState::new(2..4, KeyGroups::plain(4), 2);
    assert!(!to.restore(&good));
    let mut to = KeyedState::new(0..1, KeyGroups::plain(1), 2);
    for cut in 0..good.data.bytes().len() {
        let data = stormglass_sim::payload::Payload::new(&good.data.bytes()[..cut]);
        assert!(!to.restore(&GroupSnapshot { data, ..good.clone() }), "cut at {cut}");
    }
    let mut narrow = KeyedState::new(0..1, KeyGroups::plain(1), 1);
    assert!(!narrow.restore(&good));
    assert!(to.restore(&good));
}

#[test]
#[should_panic(expected = "belongs to another task")]
fn a_key_of_another_task_is_a_bug() {
    let mut state = KeyedState::new(0..1, KeyGroups::plain(4), 1);
    for key in ["a", "b", "c", "d", "e", "f"] {
        select(&mut state, key);
    }
}

/// A count for 1,000,000 users at 4 logical bytes each is 4 MB, not the 40 MB used in memory.
#[test]
fn a_million_users_at_4_bytes_are_4_megabytes() {
    const COUNT: ValueState = ValueState::new(0, "count").weight(4);
    let mut state =
        KeyedState::new(0..GROUPS, KeyGroups::plain(GROUPS), 1).with_sizes(None, &[*COUNT]);
    for user in 0..1_000_000 {
        let key = [Value::Int(user)];
        state.select(java::deep_hash_code(key.iter()), &key);
        state.put(0, 1.into());
    }
    let snapshot = state.snapshot();
    assert_eq!(snapshot.iter().map(|group| group.data.size()).sum::<u64>(), 4_000_000);
    let mut other =
        KeyedState::new(0..GROUPS, KeyGroups::plain(GROUPS), 1).with_sizes(None, &[*COUNT]);
    // A file stores only bytes. The logical size is recomputed on restore.
    let plain = Payload::new(snapshot[0].data.bytes());
    assert_ne!(plain, snapshot[0].data);
    assert!(other.restore(&GroupSnapshot { data: plain, ..snapshot[0].clone() }));
    assert_eq!(*other.snapshot(), snapshot[..1]);
}

#[test]
fn a_row_of_which_nothing_is_left_is_gone() {
    let mut state = state();
    select(&mut state, "a");
    state.update(0, &mut |value| assert_eq!(*value, Value::Null));
    assert!(state.snapshot().is_empty(), "looking makes no row");
    state.update(0, &mut |value| *value = 1.into());
    state.update(1, &mut |value| *value = 2.into());
    state.update(0, &mut |value| *value = Value::Null);
    assert_eq!((state.get(0), state.get(1)), (None, Some(&Value::Int(2))));
    state.update(1, &mut |value| *value = Value::Null);
    assert!(state.snapshot().is_empty());
    state.update(1, &mut |value| *value = 3.into());
    assert_eq!(state.row(&["a".into()]), Some(&[Value::Null, Value::Int(3)][..]));
    assert_eq!(state.row(&["b".into()]), None);
}

#[test]
fn changes_are_named_once_and_only_if_wanted() {
    let mut state = state();
    let put = |state: &mut KeyedState, key: &str| {
        let group = select(state, key);
        state.put(0, 1.into());
        group
    };
    put(&mut state, "before");
    assert!(state.take_changes().is_empty());
    state.track_changes();
    let mut expected = Keys::new();
    for key in ["a", "b", "a", "c", "a"] {
        let group = put(&mut state, key);
        expected.insert((group, vec![Value::from(key)]));
        state.put(1, 2.into());
    }
    select(&mut state, "before");
    state.get(0);
    let group = select(&mut state, "b");
    state.clear();
    assert_eq!(state.row(&["b".into()]), None, "it changed: it is gone");
    assert_eq!(state.take_changes(), expected);
    assert!(state.take_changes().is_empty());
    state.update(0, &mut |value| *value = 5.into());
    assert_eq!(state.take_changes(), Keys::from([(group, vec![Value::from("b")])]));
}

fn values() -> impl Strategy<Value = Value> {
    let floats = prop_oneof![any::<f64>(), Just(0.0), Just(-0.0), Just(f64::NAN), Just(-f64::NAN)];
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::Bool),
        (-2i64..3).prop_map(Value::Int),
        floats.prop_map(Value::Float),
        (0usize..40).prop_map(|length| Value::from(&"a".repeat(length)[..])),
        prop::collection::vec(0u8..2, 0..3).prop_map(|bytes| Value::Bytes(bytes.into())),
    ];
    let list = |inner| prop::collection::vec(inner, 0..3).prop_map(|all| Value::List(all.into()));
    leaf.prop_recursive(2, 8, 3, list)
}

fn keys() -> impl Strategy<Value = Vec<Value>> {
    let text = prop::collection::vec(prop::sample::select(vec!['\0', 'b', 'c', 'é']), 0..6);
    let text = text.prop_map(|letters| letters.into_iter().collect::<alloc::string::String>());
    let value =
        prop_oneof![values(), any::<i64>().prop_map(Value::Int), text.prop_map(Value::from)];
    prop::collection::vec(value, 1..3)
}

#[test]
fn many_keys_go_and_the_others_stay() {
    let mut state = state();
    let key = |number: i64| [Value::Int(number)];
    (0..2_000).for_each(|number| state.load(&key(number), vec![number.into()]));
    state.snapshot();
    let is_retained = |number: &i64| number % 100 == 0;
    assert!(
        (0..2_000).filter(|number| !is_retained(number)).all(|number| state.unload(&key(number)))
    );
    let mut fresh = self::state();
    (0..2_000).filter(is_retained).for_each(|number| fresh.load(&key(number), vec![number.into()]));
    assert!((0..2_000).all(|number| state.row(&key(number)) == fresh.row(&key(number))));
    assert_eq!(state.snapshot(), fresh.snapshot());
}

#[derive(Clone, Debug)]
enum Step {
    Put(u8, u16, i64),
    Clear(u8),
    Snapshot,
    Clone,
    Restore,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => (0u8..30, 0u16..2, any::<i64>()).prop_map(|(k, s, v)| Step::Put(k, s, v)),
        2 => (0u8..30).prop_map(Step::Clear),
        2 => Just(Step::Snapshot),
        1 => Just(Step::Clone),
        1 => Just(Step::Restore),
    ];
    prop::collection::vec(step, 0..80)
}

proptest! {
    /// Two values are equal exactly if neither comes before the other.
    #[test]
    fn equality_is_that_of_the_order(a in values(), b in values()) {
        prop_assert_eq!(a == b, a.cmp(&b).is_eq());
        prop_assert!(a == a.clone());
        let fingerprints = [&a, &b].map(|value| fingerprint(core::slice::from_ref(value)));
        prop_assert_eq!(a == b, fingerprints[0] == fingerprints[1]);
    }

    /// Sorting by rank first gives the order of keys.
    #[test]
    fn a_lower_key_has_no_higher_rank(a in keys(), b in keys()) {
        let (low, high) = if a < b { (a, b) } else { (b, a) };
        prop_assert!(rank(&low) <= rank(&high), "{low:?} {high:?}");
    }

    /// A restore replaces the rows of a group, and leaves the other groups unchanged.
    #[test]
    #[ignore = "slow: a few seconds"]
    fn medium_a_restored_group_replaces_its_rows(old in prop::collection::vec(keys(), 0..90),
        new in prop::collection::vec(keys(), 0..90)) {
        let filled = |keys: &[Vec<Value>], value: i64| {
            let mut state = state();
            keys.iter().for_each(|key| state.load(key, vec![value.into()]));
            state
        };
        let (mut state, restored) = (filled(&old, 1), filled(&new, 2).snapshot());
        let mut expected = state.snapshot().to_vec();
        for group in restored.iter().step_by(2) {
            prop_assert!(state.restore(group));
            expected.retain(|other| other.group != group.group);
            super::insert_group(&mut expected, group.clone());
        }
        // Rewrite each row to force a fresh encoding.
        for (_, key) in state.grouped_keys().collect::<Vec<_>>() {
            let row = state.row(&key).unwrap().to_vec();
            state.load(&key, row);
        }
        prop_assert_eq!(state.snapshot().to_vec(), expected);
    }

    /// State matches an ordered map after any sequence of steps, including snapshots, clones and
    /// restores.
    #[test]
    fn state_is_a_map(steps in steps()) {
        let mut state = state();
        let mut model: BTreeMap<u8, [Option<i64>; 2]> = BTreeMap::new();
        for step in steps {
            match step {
                Step::Put(key, slot, value) => {
                    select(&mut state, &alloc::format!("key-{key}"));
                    state.put(slot, value.into());
                    model.entry(key).or_default()[usize::from(slot)] = Some(value);
                }
                Step::Clear(key) => {
                    select(&mut state, &alloc::format!("key-{key}"));
                    state.clear();
                    model.remove(&key);
                }
                Step::Snapshot => {
                    let keys: u32 = state.snapshot().iter().map(|group| group.keys).sum();
                    prop_assert_eq!(keys as usize, model.len());
                }
                Step::Clone => {
                    let mut other = state.clone();
                    select(&mut other, "key-1");
                    other.put(0, (-1).into());
                    select(&mut other, "elsewhere");
                    other.put(0, (-1).into());
                }
                Step::Restore => {
                    let mut other = KeyedState::new(0..GROUPS, KeyGroups::plain(GROUPS), 2);
                    let snapshot = state.snapshot();
                    prop_assert!(snapshot.iter().all(|group| other.restore(group)));
                    prop_assert_eq!(other.snapshot(), snapshot);
                    state = other;
                }
            }
            for key in 0..30 {
                select(&mut state, &alloc::format!("key-{key}"));
                for slot in 0..2 {
                    let expected = model.get(&key).and_then(|row| row[usize::from(slot)]);
                    let expected = expected.map(Value::Int);
                    prop_assert_eq!(state.get(slot), expected.as_ref());
                }
            }
        }
    }

    /// An encoding that copies unchanged rows equals one built from scratch.
    #[test]
    fn a_patched_encoding_equals_a_fresh_one(steps in steps()) {
        let mut state = state();
        let mut model: BTreeMap<u8, [Value; 2]> = BTreeMap::new();
        for step in steps {
            match step {
                Step::Put(key, slot, value) => {
                    // Use two value types and several lengths.
                    let value = match value % 7 {
                        0 | 1 => Value::Int(value),
                        length => Value::from(&"values"[..length.unsigned_abs() as usize]),
                    };
                    select(&mut state, &alloc::format!("key-{key}"));
                    state.put(slot, value.clone());
                    let row = model.entry(key).or_insert([Value::Null, Value::Null]);
                    row[usize::from(slot)] = value;
                }
                Step::Clear(key) => {
                    select(&mut state, &alloc::format!("key-{key}"));
                    state.clear();
                    model.remove(&key);
                }
                Step::Clone => {
                    let mut other = state.clone();
                    select(&mut other, "elsewhere");
                    other.put(0, (-1).into());
                    other.snapshot();
                }
                Step::Restore => {
                    let snapshot = state.snapshot();
                    state = KeyedState::new(0..GROUPS, KeyGroups::plain(GROUPS), 2);
                    prop_assert!(snapshot.iter().all(|group| state.restore(group)));
                }
                Step::Snapshot => {
                    let mut fresh = KeyedState::new(0..GROUPS, KeyGroups::plain(GROUPS), 2);
                    for (key, row) in model.iter().rev() {
                        select(&mut fresh, &alloc::format!("key-{key}"));
                        (0..).zip(row).for_each(|(slot, value)| fresh.put(slot, value.clone()));
                    }
                    prop_assert_eq!(state.snapshot(), fresh.snapshot());
                    for group in state.snapshot().iter() {
                        let read = GroupSnapshot::decode(&group.encode()).unwrap();
                        prop_assert_eq!(read.data.fingerprint(), group.data.fingerprint());
                    }
                }
            }
        }
    }

    #[test]
    fn a_list_is_encoded_as_its_items(items in prop::collection::vec(values(), 0..40)) {
        let (mut singly, mut whole) = (Vec::new(), Vec::new());
        items.iter().for_each(|item| item.encode(&mut singly));
        for len in [1, 2, singly.len() / 2 + 1, singly.len() + 1, singly.len() + 2, 9_999] {
            let mut buffer = vec![9; len];
            let end = crate::value::encode_at([7], &items, &mut buffer, 1);
            prop_assert_eq!(buffer[..end].split_at(2), (&[9, 7][..], &singly[..]));
        }
        let list = Value::List(items.into());
        list.encode(&mut whole);
        prop_assert_eq!(&whole[5..], &singly[..]);
        prop_assert_eq!(Value::decode(&mut &whole[..]), Some(list));
    }

    #[test]
    fn a_borrowed_cell_changes_as_by_an_update(
        steps in prop::collection::vec((0_i64..4, 0_u16..2), 0..20),
        tracks_changes in any::<bool>(),
    ) {
        let mut states = [state(), state()];
        states.iter_mut().filter(|_| tracks_changes).for_each(KeyedState::track_changes);
        for (number, (key, slot)) in (0..).zip(steps) {
            let key = [Value::Int(key)];
            for state in &mut states {
                state.select(java::deep_hash_code(key.iter()), &key);
            }
            let [borrowed, updated] = &mut states;
            match borrowed.get_mut(slot) {
                Some(cell) => cell.set(Value::Int(number)),
                None => borrowed.put(slot, Value::Int(number)),
            }
            updated.update(slot, &mut |cell| cell.set(Value::Int(number)));
            prop_assert_eq!(borrowed.snapshot(), updated.snapshot());
            prop_assert_eq!(borrowed.take_changes(), updated.take_changes());
        }
    }

    #[test]
    fn ranks_and_subranks_ascend_with_the_keys(mut keys in prop::collection::vec(keys(), 40)) {
        keys.extend(["userb", "usesa", "user-123456z", "user-123457"].map(|key| vec![key.into()]));
        keys.sort();
        prop_assert!(keys.is_sorted_by_key(|key| (rank(key), crate::value::subrank(key))));
    }

    /// Keys of any kind come and go between snapshots, and the groups stay sorted.
    #[test]
    fn new_keys_are_merged_among_removed_ones(
        keys in prop::collection::vec(keys(), 24),
        rounds in prop::collection::vec(prop::collection::vec(0usize..24, 0..24), 4),
    ) {
        let mut state = state();
        for round in rounds {
            for key in round.into_iter().map(|at| &keys[at]) {
                match state.row(key) {
                    Some(_) => prop_assert!(state.unload(key)),
                    None => state.load(key, vec![true.into(), key[0].clone()]),
                }
            }
            let mut restored = self::state();
            for group in state.snapshot().iter() {
                let read = GroupSnapshot::decode(&group.encode()).unwrap();
                prop_assert_eq!(read.data.fingerprint(), group.data.fingerprint());
                prop_assert!(restored.restore(&read));
            }
            prop_assert!(keys.iter().all(|key| state.row(key) == restored.row(key)));
        }
    }

    #[test]
    fn overwritten_and_cleared_values_are_released(old in values(), new in values()) {
        let list = Arc::new(vec![Value::Null]);
        let mut row = vec![old, Value::List(list.clone()), Value::List(list.clone())];
        row[..2].iter_mut().for_each(|value| value.clone_from(&new));
        crate::value::truncate_row(&mut row, 2);
        prop_assert_eq!((row, Arc::strong_count(&list)), (vec![new; 2], 1));
    }

    /// Equal contents have equal encodings, regardless of history.
    #[test]
    fn encoding_forgets_history(keys in prop::collection::vec(0u8..50, 1..60)) {
        let mut forward = state();
        let mut backward = state();
        for key in &keys {
            select(&mut forward, &alloc::format!("{key}"));
            forward.put(0, i64::from(*key).into());
        }
        select(&mut backward, "gone");
        backward.put(0, 1.into());
        for key in keys.iter().rev() {
            select(&mut backward, &alloc::format!("{key}"));
            backward.put(0, i64::from(*key).into());
        }
        select(&mut backward, "gone");
        backward.clear();
        prop_assert_eq!(forward.snapshot(), backward.snapshot());
        prop_assert!(!forward.snapshot().is_empty());
    }
}

/// An operation: set or delete a key's timer, pop the next due timer, or restore a snapshot.
#[derive(Clone, Copy, Debug)]
enum TimerStep {
    Set(u8, i64),
    Delete(u8, i64),
    Next(i64),
    Restore,
}

fn timer_steps() -> impl Strategy<Value = Vec<TimerStep>> {
    let step = prop_oneof![
        4 => (0u8..5, 0i64..20).prop_map(|(key, at)| TimerStep::Set(key, at)),
        1 => (0u8..5, 0i64..20).prop_map(|(key, at)| TimerStep::Delete(key, at)),
        2 => (0i64..20).prop_map(TimerStep::Next),
        1 => Just(TimerStep::Restore),
    ];
    prop::collection::vec(step, 0..60)
}

proptest! {
    /// Timers fire once each, ordered by time and then by key hash, also after a restore. A key
    /// without other state is removed with its last timer.
    #[test]
    fn timers_are_an_ordered_set(steps in timer_steps()) {
        let fresh = || state().with_timers(Some(1));
        let (mut state, mut model) = (fresh(), alloc::collections::BTreeSet::new());
        let name = |key: u8| {
            let name = alloc::format!("k{key}");
            (java::deep_hash_code([Value::from(name.as_str())].iter()), name)
        };
        for step in steps {
            match step {
                TimerStep::Set(key, at) => {
                    select(&mut state, &name(key).1);
                    state.change_timer(TimeDomain::Event, at, true);
                    model.insert((at, name(key)));
                }
                TimerStep::Delete(key, at) => {
                    select(&mut state, &name(key).1);
                    state.change_timer(TimeDomain::Event, at, false);
                    model.remove(&(at, name(key)));
                }
                TimerStep::Next(until) => {
                    let due = model.first().filter(|(at, _)| *at <= until).cloned();
                    if let Some(first) = &due {
                        _ = model.remove(first);
                    }
                    let due = due.map(|(at, (_, key))| (at, vec![Value::from(key)]));
                    let mut key = Vec::new();
                    let popped = state.pop_timer(TimeDomain::Event, until, &mut key);
                    prop_assert_eq!(popped.map(|at| (at, key)), due);
                }
                TimerStep::Restore => {
                    let snapshot = state.snapshot();
                    state = fresh();
                    prop_assert!(snapshot.iter().all(|group| state.restore(group)));
                }
            }
        }
        let keys: alloc::collections::BTreeSet<_> = model.iter().map(|(_, key)| key).collect();
        let left: u32 = state.snapshot().iter().map(|snapshot| snapshot.keys).sum();
        prop_assert_eq!(left as usize, keys.len());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn a_spliced_snapshot_equals_a_new_one(
        epochs in prop::collection::vec(prop::collection::vec((0..250_i64, 0..4_usize), 0..9), 6),
        restored_epoch in 1..8_usize,
    ) {
        let write = |state: &mut KeyedState, (key, len): (i64, usize)| {
            select(state, &alloc::format!("{key}"));
            if len == 0 { state.clear() } else { state.put(0, "x".repeat(len).into()) }
        };
        let (mut spliced, mut history) = (state(), Vec::new());
        let first = Vec::from_iter((0..200).map(|key| (key, 1)));
        for (number, epoch) in core::iter::once(first).chain(epochs).enumerate() {
            if number == restored_epoch {
                let saved = spliced.snapshot();
                write(&mut spliced, (0, 9));
                spliced.snapshot();
                prop_assert!(saved.iter().all(|group| spliced.restore(group)));
            }
            let mut new = state();
            epoch.iter().for_each(|change| write(&mut spliced, *change));
            history.extend(epoch);
            history.iter().for_each(|change| write(&mut new, *change));
            let (found, expected) = (spliced.snapshot(), new.snapshot());
            prop_assert_eq!(found.len(), expected.len());
            for (found, expected) in found.iter().zip(expected.iter()) {
                prop_assert_eq!(found.data.bytes(), expected.data.bytes());
                prop_assert_eq!(found.data.fingerprint(), expected.data.fingerprint());
            }
        }
    }
}

//! Tests of the snapshot file format and its corruption detection.

use alloc::vec::Vec;

use proptest::prelude::*;
use stormglass_api::ids::{Child, KeyGroup, Partition, Root, StreamId, TaskId, Tree};
use stormglass_api::state::cell::CellKind;
use stormglass_api::state_table::GroupSnapshot;
use stormglass_api::state_table::schema::StateSchema;
use stormglass_api::tuple::{Head, OpenBatch};
use stormglass_api::value::Value;
use stormglass_sim::payload::Payload;

use crate::model::snapshot::in_flight::InFlight;
use crate::model::snapshot::{Increment, Snapshot};

prop_compose! {
    fn state()(
        name in "[a-z]{0,6}",
        kind in prop::sample::select(CellKind::ALL),
        version in any::<u16>(),
        expires in any::<bool>(),
    ) -> StateSchema {
        StateSchema { name: name.into(), kind, version, has_ttl: expires }
    }
}

prop_compose! {
    fn in_flight()(
        channel in (any::<u16>(), any::<u16>()),
        tuples in prop::collection::vec(
            (any::<u64>(), any::<u32>(), any::<i32>(), "[a-c]{0,2}"), 0..3),
    ) -> InFlight {
        let mut batch = OpenBatch::default();
        for (root, child, hash, word) in tuples {
            let (root, child, stream) = (Root(root), Child(child), StreamId(3));
            let values = [Value::from(word.as_str()), Value::Int(hash.into())];
            batch.push(Head { root, child, hash, stream, arity: 2, tree: Tree::NONE }, &values);
        }
        InFlight { from: TaskId(channel.0), to: TaskId(channel.1), batch: batch.close(false) }
    }
}

prop_compose! {
    fn snapshot()(
        positions in prop::collection::vec((any::<u16>(), 0u64..1 << 48), 0..4),
        groups in prop::collection::vec(
            (any::<u16>(), any::<u32>(), prop::collection::vec(any::<u8>(), 0..40)), 0..4),
        states in prop::collection::vec(state(), 0..3),
        operator in prop::option::of(prop::collection::vec(any::<u8>(), 0..20)),
        changed in prop::option::of((any::<u16>(), any::<u32>(), any::<u64>())),
        in_flight in prop::collection::vec(in_flight(), 0..3),
    ) -> Snapshot {
        Snapshot {
            positions: positions.into_iter().map(|(p, at)| Root::new(Partition(p), at)).collect(),
            groups: groups.into_iter().map(|(group, keys, data)| GroupSnapshot {
                group: KeyGroup(group), keys, data: Payload::new(data),
            }).collect(),
            states: states.into(),
            operator: operator.map(Payload::new),
            increment: changed.map(|(group, keys, data)| {
                let data = Payload::new(data.to_le_bytes());
                let changed = [GroupSnapshot { group: KeyGroup(group), keys, data }].into();
                Increment { changed, ..Increment::default() }
            }),
            in_flight,
        }
    }
}

#[test]
fn the_file_format_is_pinned() {
    let mut batch = OpenBatch::default();
    let head = Head {
        root: Root(9),
        child: Child(8),
        hash: 7,
        stream: StreamId(6),
        arity: 1,
        tree: Tree::NONE,
    };
    batch.push(head, &[Value::Bool(true)]);
    let snapshot = Snapshot {
        positions: [Root::new(Partition(1), 2)].into(),
        groups: [GroupSnapshot { group: KeyGroup(3), keys: 4, data: Payload::new([5, 6]) }].into(),
        states: [StateSchema { name: "n".into(), kind: CellKind::List, version: 7, has_ttl: true }]
            .into(),
        operator: Some(Payload::new([8])),
        increment: None,
        in_flight: [InFlight { from: TaskId(1), to: TaskId(2), batch: batch.close(false) }].into(),
    };
    let file = snapshot.encode();
    let body: Vec<u8> = [
        &[1, 0, 0, 0, 2, 0, 0, 0, 0, 0, 1, 0][..],
        &[1, 0, 0, 0, 3, 0, 4, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 5, 6],
        // States; operator state.
        &[1, 0, 0, 0, 1, 0, 0, 0, b'n', 1, 7, 0, 1],
        &[1, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 8],
        // In-flight data: a channel, a tuple's head, its values. No increment.
        &[1, 0, 0, 0, 1, 0, 2, 0, 1, 0, 0, 0],
        &[9, 0, 0, 0, 0, 0, 0, 0, 8, 0, 0, 0, 7, 0, 0, 0, 6, 0, 1, 0, 0, 0, 0, 0, 1, 1],
        &[0],
    ]
    .concat();
    assert_eq!(&file.bytes()[8..], body);
    assert_eq!(Snapshot::decode(&Payload::empty()), None);
}

/// A file's size is the logical size of its state plus the encoded size of the rest.
#[test]
fn a_file_weighs_its_state() {
    let data = Payload::with_size(alloc::vec![1; 50], 4_000_000);
    let group = GroupSnapshot { group: KeyGroup(0), keys: 2, data };
    let operator = Some(Payload::with_size([1, 2, 3], 1));
    let snapshot = Snapshot { groups: [group].into(), operator, ..Snapshot::default() };
    let file = snapshot.encode();
    assert_eq!(snapshot.state_size(), 4_000_001);
    assert_eq!(file.size(), 4_000_001 + file.bytes().len() as u64 - 53);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_file_reads_as_it_was_written(snapshot in snapshot()) {
        prop_assert_eq!(Snapshot::decode(&snapshot.encode()), Some(snapshot));
    }

    /// Every truncation, flipped bit and trailing byte is detected.
    #[test]
    fn a_corrupt_file_is_no_snapshot(snapshot in snapshot(), more in any::<u8>()) {
        let file = snapshot.encode();
        let bytes = file.bytes();
        for len in 0..bytes.len() {
            prop_assert_eq!(Snapshot::decode(&Payload::new(&bytes[..len])), None, "cut at {}", len);
        }
        for bit in 0..bytes.len() * 8 {
            let mut corrupted = bytes.to_vec();
            corrupted[bit / 8] ^= 1 << (bit % 8);
            prop_assert_eq!(Snapshot::decode(&Payload::new(corrupted)), None, "bit {}", bit);
        }
        let longer = [bytes, &[more]].concat();
        prop_assert_eq!(Snapshot::decode(&Payload::new(longer)), None);
    }
}

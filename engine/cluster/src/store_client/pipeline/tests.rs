//! Tests of file uploads through a write pipeline.

use alloc::vec;
use alloc::vec::Vec;

use stormglass_api::ids::{Attempt, CheckpointId, TaskId};

use super::*;

fn id(checkpoint: u32) -> FileId {
    let (generation, attempt) = (Generation(1), Attempt(1));
    FileId::Snapshot {
        checkpoint: CheckpointId(checkpoint),
        generation,
        attempt,
        task: TaskId(3),
        number: 0,
    }
}

#[test]
fn packets_join_to_the_file() {
    let bytes: Vec<u8> = (0..100).collect();
    for (logical, packet) in [(100, 1_000), (100, 30), (1_000, 64), (100, 100), (120, 10)] {
        let file = Payload::with_size(bytes.clone(), logical);
        let all: Vec<Payload> =
            (0..packet_count(logical, packet)).map(|n| slice_packet(&file, packet, n)).collect();
        assert!(all.iter().all(|part| part.size() <= packet));
        let joined = Payload::concat(&all);
        assert_eq!(joined, file);
        assert_eq!(all[0].bytes().as_ptr(), file.bytes().as_ptr(), "its bytes are not copied");
        assert_eq!(joined.checksum(), file.checksum());
    }
    assert_eq!(packet_count(0, 10), 1, "an empty file is one packet");
}

#[test]
fn the_window_limits_packets_in_flight() {
    let mut upload = Upload::new(id(1), Generation(1), Payload::with_size(vec![1, 2], 100), 1);
    assert!(upload.next_packet().is_none(), "it waits for stores");
    upload.begin(vec![2, 0]);
    let sent = core::iter::from_fn(|| upload.next_packet()).count();
    assert_eq!(sent as u32, WINDOW);
    upload.on_acked(1, 4);
    upload.on_acked(7, 90);
    assert_eq!(core::iter::from_fn(|| upload.next_packet()).count(), 4);
    upload.on_pipeline_failed(Replicas::one(2));
    assert!(upload.next_packet().is_none() && upload.head().is_none());
    upload.begin(vec![1, 0]);
    let first = upload.next_packet().expect("it starts anew");
    assert_eq!((first.pipeline, first.packet, first.downstream.as_slice()), (2, 0, [0].as_slice()));
}

#[test]
fn files_are_spread_evenly_and_move_little() {
    let mut firsts = [0; 4];
    for checkpoint in 1..=4_000 {
        let all = preferred_stores(id(checkpoint), 0..4);
        firsts[usize::from(all[0])] += 1;
        let without: Vec<u16> = all.iter().copied().filter(|store| *store != 2).collect();
        assert_eq!(preferred_stores(id(checkpoint), [0, 1, 3].into_iter()), without);
    }
    assert!(firsts.iter().all(|n| (900..1_100).contains(n)), "{firsts:?}");
}

use std::vec::Vec;

use super::*;

const BOTH: [Partition; 2] = [Partition(0), Partition(1)];

/// Reads `count` records of each partition and returns the offset ranges.
fn read(
    spout: &mut PartitionBatches,
    txid: u32,
    partitions: &[Partition],
    count: u64,
) -> Vec<(u64, u64)> {
    let ranges = spout.read(Txid(txid), partitions, |_, from| from + count);
    ranges.into_iter().map(|(_, range)| (range.start, range.end)).collect()
}

#[test]
fn a_transactional_spout_repeats_a_batch_with_the_partitions_that_it_had() {
    let mut spout = PartitionBatches::transactional();
    assert_eq!(read(&mut spout, 1, &BOTH[..1], 2), [(0, 2)]);
    assert_eq!(read(&mut spout, 2, &BOTH, 2), [(2, 4), (0, 2)]);
    assert_eq!(read(&mut spout, 1, &BOTH, 5), [(0, 2)]);
    assert_eq!(read(&mut spout, 2, &BOTH, 5), [(2, 4), (0, 2)]);
}

#[test]
fn an_opaque_spout_reads_on_from_the_batch_before() {
    let mut spout = PartitionBatches::opaque();
    assert_eq!(read(&mut spout, 1, &BOTH, 2), [(0, 2), (0, 2)]);
    assert_eq!(read(&mut spout, 2, &BOTH, 2), [(2, 4), (2, 4)]);
    spout.on_committed(Txid(1));
    assert_eq!(read(&mut spout, 2, &BOTH, 3), [(2, 5), (2, 5)]);
    assert_eq!(read(&mut spout, 3, &BOTH, 2), [(5, 7), (5, 7)]);
}

#[test]
fn a_partition_that_was_away_is_read_where_it_was_left() {
    let mut spout = PartitionBatches::opaque();
    read(&mut spout, 1, &BOTH, 2);
    assert_eq!(read(&mut spout, 2, &BOTH[..1], 2), [(2, 4)]);
    assert_eq!(read(&mut spout, 3, &BOTH, 2), [(4, 6), (2, 4)]);
}

#[test]
fn the_records_of_a_plain_spout_fail_with_their_batch() {
    let root = |offset| Root::new(Partition(0), offset);
    let mut spout = RecordBatches::default();
    assert_eq!(spout.begin(Txid(1)), []);
    spout.on_emitted(Txid(1), root(0));
    spout.on_emitted(Txid(1), root(1));
    assert_eq!(spout.begin(Txid(1)), [root(0), root(1)]);
    spout.on_emitted(Txid(1), root(1));
    assert_eq!(spout.on_committed(Txid(1)), [root(1)]);
    assert_eq!(spout.on_committed(Txid(1)), []);
}

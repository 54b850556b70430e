use super::*;

#[test]
fn a_join_repeats_no_record_that_was_unread_at_the_restart() {
    let mut outputs = FirstOutputs {
        sinks: vec![(RecordSet::empty(1), Instant::FAR)],
        may_change_record: true,
        read: vec![0],
        read_before_restart: vec![0],
        failed: BTreeSet::new(),
    };
    outputs.on_read(Partition(0), 5);
    outputs.on_restart();
    outputs.on_read(Partition(0), 9);
    let insert =
        |offset| outputs.insert(ComponentId(0), Root::new(Partition(0), offset), Instant::ZERO);
    assert_eq!([4, 5, 5].map(insert), [false, true, false]);
}

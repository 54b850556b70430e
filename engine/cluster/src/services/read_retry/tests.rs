//! Tests that corrupt-looking data is accepted only after enough identical reads.

use super::*;

#[test]
fn what_is_read_alike_often_enough_is_there() {
    let (data, mut before) = (Payload::new([1, 2, 3]), None);
    for _ in 1..REQUIRED_READS {
        let RereadResult::Retry(misread) = SuspectRead::check(before, &data) else {
            panic!("it is too early")
        };
        assert!(misread.matches(&data));
        before = Some(misread);
    }
    assert_eq!(SuspectRead::check(before, &data), RereadResult::Confirmed);
}

#[test]
fn what_changes_is_not_believed() {
    let RereadResult::Retry(before) = SuspectRead::check(None, &Payload::new([1])) else {
        panic!("once")
    };
    assert_eq!(SuspectRead::check(Some(before), &Payload::new([2])), RereadResult::Differs);
}

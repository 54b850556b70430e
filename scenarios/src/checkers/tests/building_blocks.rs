//! Tests of the record sets against a simple model.

use std::collections::BTreeSet;

use proptest::prelude::*;

use crate::checkers::delivery_guarantee::record_sets::OffsetSet;

proptest! {
    #[test]
    fn offsets_are_a_set(offsets in prop::collection::vec(0..9_000_u64, 0..300), full: bool) {
        let (mut set, mut model) = (OffsetSet::default(), BTreeSet::new());
        let all = (0..if full { 4_096 } else { 0 }).chain(offsets);
        for offset in all {
            prop_assert_eq!(set.insert(offset), model.insert(offset));
        }
        let mut plain = vec![0; 200];
        set.add_to(&mut plain);
        for offset in 0..9_000 {
            let bit = plain[(offset / 64) as usize] >> (offset % 64) & 1 == 1;
            prop_assert_eq!(bit, model.contains(&offset));
            prop_assert_eq!(set.contains(offset), bit);
        }
    }
}

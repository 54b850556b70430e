use proptest::prelude::*;

use super::ddmin::ddmin;

/// Shrinks `0..count`. Returns the remaining elements and the number of lists tested.
fn shrink_range(count: u32, fails: impl Fn(&[u32]) -> bool) -> (Vec<u32>, usize) {
    let mut tested = 0;
    let left = ddmin((0..count).collect(), &mut |lists| {
        let found = lists.iter().position(|list| fails(list));
        tested += found.map_or(lists.len(), |at| at + 1);
        found
    });
    (left, tested)
}

#[test]
fn a_list_shrinks_to_what_matters() {
    assert_eq!(shrink_range(0, |_| true).0, [0u32; 0]);
    assert_eq!(shrink_range(21, |_| true), (vec![], 1), "nothing matters");
    assert_eq!(shrink_range(1, |list| !list.is_empty()).0, [0]);
    for culprit in 0..21 {
        let (left, tested) = shrink_range(21, |list| list.contains(&culprit));
        assert_eq!(left, [culprit]);
        assert!(tested <= 12, "{tested} lists for {culprit}");
    }
    assert_eq!(shrink_range(21, |list| list.contains(&3) && list.contains(&20)).0, [3, 20]);
    assert_eq!(shrink_range(8, |list| list.len() == 8).0.len(), 8, "all matter");
    // Any two of three elements cause the failure.
    let two = |list: &[u32]| list.iter().filter(|n| [2, 9, 15].contains(*n)).count() >= 2;
    assert_eq!(shrink_range(21, two).0.len(), 2);
}

#[test]
fn a_list_stays_as_it_is_when_nobody_tests_any_more() {
    let mut left = 3;
    let list = ddmin((0..64).collect(), &mut |lists| {
        left -= 1;
        (left > 0).then(|| lists.iter().position(|list| list.contains(&40))).flatten()
    });
    assert!(list.contains(&40) && (2..64).contains(&list.len()), "{list:?}");
}

proptest! {
    #[test]
    fn whatever_matters_together_is_found(
        count in 1u32..60,
        wanted in prop::collection::btree_set(0u32..60, 0..6),
    ) {
        let wanted: Vec<u32> = wanted.into_iter().filter(|n| *n < count).collect();
        let (left, _) = shrink_range(count, |list| wanted.iter().all(|n| list.contains(n)));
        prop_assert_eq!(left, wanted);
    }

    /// For any predicate, the result still fails and is 1-minimal.
    #[test]
    fn nothing_can_be_left_out_alone(
        count in 1u32..24,
        salt in any::<u64>(),
    ) {
        let mix = |hash: u64, n: &u32| (hash ^ u64::from(*n)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let hash = |list: &[u32]| list.iter().fold(salt, mix);
        let fails = |list: &[u32]| list.len() == count as usize || hash(list) >> 61 == 0;
        let (left, _) = shrink_range(count, fails);
        prop_assert!(fails(&left));
        for at in 0..left.len() {
            let mut without = left.clone();
            without.remove(at);
            prop_assert!(!fails(&without), "{left:?} does without its {at}-th");
        }
    }
}

//! Tests of the wording of explanations.

use super::*;

#[test]
fn lists_read_like_sentences() {
    let words = |n: usize| (1..=n).map(|n| n.to_string()).collect::<Vec<_>>();
    assert_eq!(join_with_and(&words(1)), "1");
    assert_eq!(join_with_and(&words(2)), "1 and 2");
    assert_eq!(join_with_and(&words(3)), "1, 2 and 3");
}

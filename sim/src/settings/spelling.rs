//! Suggestions for misspelled names.
//!
//! `strsim` needs `std`, which this crate lacks.

use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

/// Returns the candidate that is closest to a misspelled name, or `None` if none is close.
pub fn nearest<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let normalize = |name: &str| name.to_lowercase().replace(['_', ' '], "-");
    let wanted = normalize(name);
    let limit = (wanted.chars().count() / 3).max(1);
    let scored = candidates
        .into_iter()
        .map(|candidate| (distance(&wanted, &normalize(candidate)), candidate));
    scored
        .filter(|(distance, _)| *distance <= limit)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

/// Returns a help text for a misspelled name: the nearest candidate, or a list of all.
pub fn suggest<'a>(
    name: &str,
    candidates: impl IntoIterator<Item = &'a str> + Clone,
    plural: &str,
) -> String {
    if let Some(near) = nearest(name, candidates.clone()) {
        return format!("did you mean `{near}`?");
    }
    let all: Vec<&str> = candidates.into_iter().collect();
    match all.as_slice() {
        [] => format!("there are no {plural} here"),
        all => format!("{plural} are {}", all.join(", ")),
    }
}

/// Returns the edit distance. Insertions, deletions, substitutions and adjacent transpositions cost
/// one each.
fn distance(a: &str, b: &str) -> usize {
    let (a, b): (Vec<char>, Vec<char>) = (a.chars().collect(), b.chars().collect());
    let mut second_last_row = vec![0; b.len() + 1];
    let mut last_row: Vec<usize> = (0..=b.len()).collect();
    for i in 1..=a.len() {
        let mut row = vec![i; b.len() + 1];
        for j in 1..=b.len() {
            let replaced = last_row[j - 1] + usize::from(a[i - 1] != b[j - 1]);
            row[j] = replaced.min(last_row[j] + 1).min(row[j - 1] + 1);
            if i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] {
                row[j] = row[j].min(second_last_row[j - 2] + 1);
            }
        }
        second_last_row = core::mem::replace(&mut last_row, row);
    }
    last_row[b.len()]
}

#[test]
fn distances() {
    for (a, b, expected) in [
        ("", "", 0),
        ("abc", "", 3),
        ("abc", "acb", 1),
        ("kitten", "sitting", 3),
        ("worker", "wroker", 1),
    ] {
        assert_eq!(distance(a, b), expected, "{a} {b}");
        assert_eq!(distance(b, a), expected, "{b} {a}");
    }
}

use super::format_seed_ranges;

#[test]
fn missing_seeds_are_listed_as_ranges() {
    assert_eq!(format_seed_ranges(&[3..4, 5..8, 9..10]), "3, 5..8, 9");
    let odd: Vec<_> = (0..12).map(|n| 2 * n + 1..2 * n + 2).collect();
    assert_eq!(format_seed_ranges(&odd), "1, 3, 5, 7, 9, 11, 13, 15, 17, 19 and 2 more");
    assert_eq!(format_seed_ranges(&[]), "");
}

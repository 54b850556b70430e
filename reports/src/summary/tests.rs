use stormglass_sim::time::Span;

use super::recovery::{MAX_BAR_WIDTH, bar};

#[test]
fn a_bar_ends_where_its_recovery_does() {
    let millis = |n: [u64; 7]| n.map(Span::millis);
    let whole = Span::millis(880);
    let longest = bar(&millis([220, 220, 220, 0, 110, 70, 40]), whole, MAX_BAR_WIDTH);
    assert_eq!(longest, "░░░░░░░░░░░▒▒▒▒▒▒▒▒▒▒▒▓▓▓▓▓▓▓▓▓▓▓██████▄▄▄▁▁");
    assert_eq!(longest.chars().count(), MAX_BAR_WIDTH);
    assert_eq!(bar(&millis([0, 20, 0, 0, 0, 0, 0]), whole, MAX_BAR_WIDTH), "▒");
    assert_eq!(bar(&millis([0; 7]), Span::ZERO, MAX_BAR_WIDTH), "");
}

#[test]
fn short_phases_are_not_rounded_away_one_by_one() {
    let thirds = [Span(1); 7];
    assert_eq!(bar(&thirds, Span(7), MAX_BAR_WIDTH).chars().count(), MAX_BAR_WIDTH);
}

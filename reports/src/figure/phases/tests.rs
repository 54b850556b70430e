use super::*;

fn recoveries<const N: usize>(x: f64, phases: [f64; N]) -> RecoveryBreakdown {
    let total = phases.iter().sum();
    // No run stalls.
    let places = [0, 1, 2, usize::MAX, 3, 4, 5];
    let phases = places.map(|place| phases.get(place).copied().unwrap_or(0.0));
    let whole = Summary { samples: 9, mean: total, p50: total, ..Summary::default() };
    RecoveryBreakdown { x, phases, total: whole }
}
fn axis() -> GridAxis {
    let mut axis = GridAxis::parse("checkpoint.interval=1s,10s").unwrap();
    axis.name = "interval".to_string();
    axis
}

#[test]
fn the_title_says_how_recoveries_grow_and_what_they_are_made_of() {
    let [short, middle, long] = [
        recoveries(1.0, [5.0, 0.1, 0.5, 1.0, 1.0]),
        recoveries(5.0, [5.0, 0.1, 0.5, 3.0, 3.0]),
        recoveries(10.0, [5.0, 0.1, 0.5, 7.0, 8.0]),
    ];
    assert_eq!(
        title(&axis(), &[short, middle, long]),
        "Recovery time rises from 7.6 s to 20.6 s as the interval grows from 1 s to 10 s; at 10 s \
         the longest phases are replay and catch-up"
    );
    let committed = title(&axis(), &[middle, recoveries(10.0, [1.0, 0.1, 0.5, 6.0, 3.0, 1.0])]);
    assert!(
        committed.ends_with(
            "; at 10 s recovery ends only with the next \
                                 commit"
        ),
        "{committed}"
    );
    assert_eq!(
        title(&axis(), &[short, recoveries(10.0, [5.0, 0.1, 0.5, 1.2, 1.0])]),
        "Recovery time is 7.6 s to 7.8 s at each interval tried; the longest phase is detection"
    );
    assert_eq!(
        title(
            &axis(),
            &[
                recoveries(1.0, [0.1, 0.1, 9.0, 1.0, 1.0]),
                recoveries(10.0, [0.1, 0.1, 3.0, 1.0, 1.0])
            ]
        ),
        "Recovery time falls from 11.2 s to 5.2 s as the interval grows from 1 s to 10 s; the \
         longest phase is restore"
    );
    let waiting = title(&axis(), &[short, recoveries(10.0, [5.0, 0.1, 0.5, 1.0, 1.0, 9.0])]);
    assert!(waiting.ends_with("; at 10 s the longest phase is commit wait"), "{waiting}");
    let tie = title(&axis(), &[short, recoveries(10.0, [5.0, 0.1, 0.5, 1.0, 9.2, 9.0])]);
    assert!(tie.ends_with("the longest phases are catch-up and commit wait"), "{tie}");
    assert!(!title(&axis(), &[recoveries(1.0, []), recoveries(10.0, [])]).contains("phase"));
    assert_eq!(title(&axis(), &[]), "No run has a known recovery time");
}

//! Tests of control plane settings, and of the faults that target coordinators.

use stormglass_sim::units::Text;

use super::errors::{aimed, in_fault};
use super::*;

#[test]
fn a_seed_draws_the_coordinators() {
    let scenario = with("cluster.coordinators = \"1..7\"").unwrap();
    let drawn = |seed| scenario.with_drawn_settings(seed).cluster.coordinators;
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..100 {
        let Between { min, max } = drawn(seed);
        assert_eq!(min, max);
        seen.insert(min);
    }
    assert_eq!(Vec::from_iter(seen), [1, 2, 3, 4, 5, 6, 7]);
    assert_eq!(drawn(7), drawn(7));
    assert_eq!(
        scenario.with_drawn_settings(7).with_drawn_settings(8),
        scenario.with_drawn_settings(7),
        "what is drawn stays"
    );
}

#[test]
fn a_seed_draws_the_rate_of_each_clock() {
    let scenario = with("clock.drift = \"1%\"").unwrap();
    let rates: Vec<i32> = (0..200).map(|machine| scenario.clock_ppm(1, machine)).collect();
    assert!(rates.iter().all(|ppm| (-10_000..=10_000).contains(ppm)), "{rates:?}");
    assert!(rates.iter().any(|ppm| *ppm < -5_000) && rates.iter().any(|ppm| *ppm > 5_000));
    assert!((0..200).all(|machine| with("").unwrap().clock_ppm(1, machine) == 0));
}

#[test]
fn a_seed_draws_what_each_wall_clock_shows_at_first() {
    let scenario = with("clock.offset = \"10s\"").unwrap();
    let offsets: Vec<Span> = (0..200).map(|machine| scenario.wall_offset(1, machine)).collect();
    assert!(offsets.iter().all(|offset| *offset <= Span::secs(10)), "{offsets:?}");
    assert!(offsets.iter().any(|offset| *offset < Span::secs(2)));
    assert!(offsets.iter().any(|offset| *offset > Span::secs(8)));
    assert_eq!(with("").unwrap().wall_offset(1, 3), Span::ZERO);
}

#[test]
fn invalid_coordinator_counts() {
    insta::assert_snapshot!(wrong("cluster.coordinators = 9"), @r#"
    mine.toml:4:24: 9 is out of range for `coordinators`
      |
    4 | cluster.coordinators = 9
      |                        ^
    help: write 1 to 7
    "#);
    insta::assert_snapshot!(wrong("cluster.coordinators = 0"), @r#"
    mine.toml:4:24: 0 is out of range for `coordinators`
      |
    4 | cluster.coordinators = 0
      |                        ^
    help: write 1 to 7
    "#);
    insta::assert_snapshot!(wrong("cluster.coordinators = \"5..3\""), @r#"
    mine.toml:4:24: the range `5..3` ends before it begins
      |
    4 | cluster.coordinators = "5..3"
      |                        ^^^^^^
    help: write "3..5"
    "#);
    insta::assert_snapshot!(wrong("cluster.coordinators = \"some\""), @r#"
    mine.toml:4:24: `some` is not a whole number from 0 to 65535
      |
    4 | cluster.coordinators = "some"
      |                        ^^^^^^
    help: write digits, such as 7
    "#);
}

#[test]
fn a_raft_that_never_elects() {
    insta::assert_snapshot!(wrong("raft.heartbeat = \"100ms\""), @r#"
    mine.toml:4:1: an election timeout of 150ms is too short: a leader sends heartbeats every 100ms
      |
    4 | raft.heartbeat = "100ms"
      | ^^^^
    help: write a timeout of several heartbeat intervals
    "#);
    insta::assert_snapshot!(wrong("raft.heartbeat = \"0s\""), @r#"
    mine.toml:4:18: 0s is out of range for `heartbeat`
      |
    4 | raft.heartbeat = "0s"
      |                  ^^^^
    help: write at least 100us
    "#);
    let three = |line: &str| wrong(&format!("cluster.coordinators = 3\n{line}"));
    insta::assert_snapshot!(three("raft.election-timeout = \"200ms\""), @r#"
    mine.toml:5:25: with equal timeouts all followers would start an election at once
      |
    5 | raft.election-timeout = "200ms"
      |                         ^^^^^^^
    help: write a range such as "150ms..300ms"
    "#);
    insta::assert_snapshot!(three("network.latency = \"50ms..100ms\""), @r#"
    mine.toml: an election timeout of 150ms is too short: a vote takes up to 205ms
    help: write a timeout several times as long
    "#);
    assert!(with("network.latency = \"50ms..100ms\"").is_ok(), "one needs no vote of another");
    insta::assert_snapshot!(wrong("raft.append = \"0B\""), @r#"
    mine.toml:4:15: 0B is out of range for `append`
      |
    4 | raft.append = "0B"
      |               ^^^^
    help: write 1B to 4294967295B
    "#);
    insta::assert_snapshot!(wrong("raft.chunk = \"4GiB\""), @r#"
    mine.toml:4:14: 4GiB is out of range for `chunk`
      |
    4 | raft.chunk = "4GiB"
      |              ^^^^^^
    help: write 1B to 4294967295B
    "#);
    insta::assert_snapshot!(wrong("raft.snapshot-after = 0"), @r#"
    mine.toml:4:23: 0 is out of range for `snapshot-after`
      |
    4 | raft.snapshot-after = 0
      |                       ^
    help: write at least 1
    "#);
    insta::assert_snapshot!(wrong("cluster.phi-threshold = 0"), @r#"
    mine.toml:4:25: 0 is out of range for `phi-threshold`
      |
    4 | cluster.phi-threshold = 0
      |                         ^
    help: write 0.1 to 100
    "#);
    insta::assert_snapshot!(wrong("cluster.scheduler = \"evn\""), @r#"
    mine.toml:4:21: `evn` is not a scheduler
      |
    4 | cluster.scheduler = "evn"
      |                     ^^^^^
    help: did you mean `even`?
    "#);
}

#[test]
fn a_lease_needs_bounded_drift() {
    let drift = |by: &str| {
        format!(
            "raft = {{ lease = true, drift-bound = \"10%\" }}\n[[fault]]\nat = \"fault-phase\"\n\
             drift-clock = {{ who = \"coordinator\", by = \"{by}\", for = \"1s\" }}"
        )
    };
    assert!(with(&drift("-4%..5%")).is_ok());
    insta::assert_snapshot!(wrong(&drift("-10%..10%")), @r#"
    mine.toml:4:38: clocks may differ by 23%, but a lease is safe only up to 10%
      |
    4 | raft = { lease = true, drift-bound = "10%" }
      |                                      ^^^^^
    help: set `raft.drift-bound` to "23%", or `raft.lease` to false
    "#);
    assert!(with(&drift("-10%..10%").replace("lease = true", "lease = false")).is_ok());
    assert!(with(&drift("-30%..30%").replace("coordinator", "worker")).is_ok());
    insta::assert_snapshot!(wrong("clock.drift = \"6%\"\nraft.lease = true"), @r#"
    mine.toml:5:1: clocks may differ by 13%, but a lease is safe only up to 10%
      |
    5 | raft.lease = true
      | ^^^^
    help: set `raft.drift-bound` to "13%", or `raft.lease` to false
    "#);
    insta::assert_snapshot!(wrong("clock.drift = \"60%\""), @r#"
    mine.toml:4:15: 60% is out of range for `drift`
      |
    4 | clock.drift = "60%"
      |               ^^^^^
    help: write 0% to 50%
    "#);
    let slow = "raft = { lease = true, drift-bound = \"100%\", heartbeat = \"75ms\" }";
    insta::assert_snapshot!(wrong(slow), @r#"
    mine.toml:4:58: a lease of 75ms ends before the next heartbeat renews it
      |
    4 | raft = { lease = true, drift-bound = "100%", heartbeat = "75ms" }
      |                                                          ^^^^^^
    help: shorten `raft.heartbeat`, or lengthen `raft.election-timeout`
    "#);
}

#[test]
fn faults_aimed_at_leaders_and_followers() {
    insta::assert_snapshot!(aimed("crash = { who = \"leader\" }"), @r#"
    mine.toml:6:17: a coordinator is not restarted by itself
      |
    6 | crash = { who = "leader" }
      |                 ^^^^^^^^
    help: add how long it is down: `down = "2s"`
    "#);
    insta::assert_snapshot!(aimed("crash = { who = \"leader-2\", down = \"1s\" }"), @r#"
    mine.toml:6:17: `leader-2` does not exist: there is at most one leader
      |
    6 | crash = { who = "leader-2", down = "1s" }
      |                 ^^^^^^^^^^
    help: write "leader"
    "#);
    insta::assert_snapshot!(aimed("crash = { who = \"follower\", down = \"1s\" }"), @r#"
    mine.toml:6:17: there is no follower: the cluster has one coordinator
      |
    6 | crash = { who = "follower", down = "1s" }
      |                 ^^^^^^^^^^
    help: raise `cluster.coordinators`
    "#);
    insta::assert_snapshot!(aimed("crash = { who = \"it\", down = \"1s\" }"), @r#"
    mine.toml:6:17: `it` is the process whose observation fires a trigger, and this fault has none
      |
    6 | crash = { who = "it", down = "1s" }
      |                 ^^^^
    help: add a trigger: `on = { event = .. }`
    "#);
    insta::assert_snapshot!(aimed("pause = { who = \"client\", for = \"1s\" }"), @r#"
    mine.toml:6:17: there is no client
      |
    6 | pause = { who = "client", for = "1s" }
      |                 ^^^^^^^^
    help: set `cluster.clients`
    "#);
    insta::assert_snapshot!(aimed("pause = { who = \"operator\", for = \"1s\" }"), @r#"
    mine.toml:6:17: there is no operator: the scenario has no operations
      |
    6 | pause = { who = "operator", for = "1s" }
      |                 ^^^^^^^^^^
    help: add an `[[operation]]`
    "#);
    let on = "on = { event = \"invoked\", nth = 1 }\ncrash = { who = \"it\", down = \"1s\" }";
    insta::assert_snapshot!(in_fault(on), @r#"
    mine.toml:6:17: `it` cannot be crashed: it is outside the cluster
      |
    6 | crash = { who = "it", down = "1s" }
      |                 ^^^^
    help: use `isolate` or `pause`: a crash would lose its pending requests
    "#);
    let some = |who: &str| {
        wrong(&format!(
            "cluster.coordinators = \"2..5\"\n[[fault]]\nat = \"fault-phase\"\n\
             crash = {{ who = \"{who}\", down = \"1s\" }}"
        ))
    };
    insta::assert_snapshot!(some("coordinator-3"), @r#"
    mine.toml:7:17: `coordinator-3` does not exist in every seed: some have 2
      |
    7 | crash = { who = "coordinator-3", down = "1s" }
      |                 ^^^^^^^^^^^^^^^
    help: write `coordinator` for any of them, or raise `cluster.coordinators`
    "#);
    insta::assert_snapshot!(some("follower-5"), @r#"
    mine.toml:7:17: `follower-5` does not exist: the last follower is number 4
      |
    7 | crash = { who = "follower-5", down = "1s" }
      |                 ^^^^^^^^^^^^
    help: write `follower-1` to `follower-4`
    "#);
    assert!(
        in_fault("on = { event = \"leads\", nth = 1 }\ncrash = { who = \"it\" }")
            .contains("a coordinator is not restarted by itself")
    );
}

#[test]
fn invalid_repetitions() {
    let often = |line: &str| {
        in_fault(&format!("at = \"fault-phase\"\n{line}\ncrash = {{ who = \"worker\" }}"))
    };
    insta::assert_snapshot!(often("times = 0"), @r#"
    mine.toml:6:9: `times` must be at least 1
      |
    6 | times = 0
      |         ^
    help: to have the fault in some seeds only, add a `chance`
    "#);
    insta::assert_snapshot!(often("times = 2_000"), @r#"
    mine.toml:6:9: 2000 is out of range for `times`
      |
    6 | times = 2_000
      |         ^^^^^
    help: write 1 to 1000
    "#);
    insta::assert_snapshot!(often("chance = \"0%\""), @r#"
    mine.toml:6:10: `chance` is 0%: this fault never happens
      |
    6 | chance = "0%"
      |          ^^^^
    help: remove the fault, or write a share such as "60%"
    "#);
    insta::assert_snapshot!(often("every = \"1ms\""), @r#"
    mine.toml:6:9: 1ms is out of range for `every`
      |
    6 | every = "1ms"
      |         ^^^^^
    help: write at least 10ms
    "#);
    let on = "on = { event = \"cut\", nth = 3 }\nevery = \"1s\"\ncrash = { who = \"worker\" }";
    insta::assert_snapshot!(in_fault(on), @r#"
    mine.toml:6:9: `every` cannot be combined with `on`
      |
    6 | every = "1s"
      |         ^^^^
    help: remove it: each repetition waits for its own event
    "#);
}

#[test]
fn invalid_clock_faults() {
    let drift = |by: &str| {
        aimed(&format!("drift-clock = {{ who = \"store\", by = \"{by}\", for = \"1s\" }}"))
    };
    insta::assert_snapshot!(drift("-60%"), @r#"
    mine.toml:6:37: -60% is out of range for `by`
      |
    6 | drift-clock = { who = "store", by = "-60%", for = "1s" }
      |                                     ^^^^^^
    help: write at least -50%
    "#);
    insta::assert_snapshot!(drift("0%"), @r#"
    mine.toml:6:37: `by` must not be 0%
      |
    6 | drift-clock = { who = "store", by = "0%", for = "1s" }
      |                                     ^^^^
    help: write a drift such as "10%"
    "#);
    insta::assert_snapshot!(drift("10%..-10%"), @r#"
    mine.toml:6:37: the range `10%..-10%` ends before it begins
      |
    6 | drift-clock = { who = "store", by = "10%..-10%", for = "1s" }
      |                                     ^^^^^^^^^^^
    help: write "-10%..10%"
    "#);
    insta::assert_snapshot!(drift("fast"), @r#"
    mine.toml:6:37: `fast` is not a share
      |
    6 | drift-clock = { who = "store", by = "fast", for = "1s" }
      |                                     ^^^^^^
    help: write a share such as "-10%"; units are %, ppm
    "#);
    let step = |by: &str| aimed(&format!("step-clock = {{ who = \"store\", by = \"{by}\" }}"));
    insta::assert_snapshot!(step("0s"), @r#"
    mine.toml:6:36: `by` must not be 0s
      |
    6 | step-clock = { who = "store", by = "0s" }
      |                                    ^^^^
    help: write a step such as "-10s"
    "#);
    insta::assert_snapshot!(step("-5"), @r#"
    mine.toml:6:36: `-5` has no unit
      |
    6 | step-clock = { who = "store", by = "-5" }
      |                                    ^^^^
    help: write a duration such as "-2s"; units are ns, us, ms, s, m, min, h, d
    "#);
    let ways = "isolate = { who = \"store\", for = \"1s\", ways = \"none\" }";
    insta::assert_snapshot!(aimed(ways), @r#"
    mine.toml:6:47: `none` is not a direction
      |
    6 | isolate = { who = "store", for = "1s", ways = "none" }
      |                                               ^^^^^^
    help: directions are both, out, in
    "#);
}

#[test]
fn signed_quantities_are_read_as_they_are_printed() {
    use crate::units::Quantum;
    use stormglass_sim::units::{Drift, SignedSpan};
    for (text, ppm) in [("-10%", -100_000), ("0.5%", 5_000), ("+1%", 10_000), ("-25ppm", -25)] {
        let drift = Drift::parse(text).unwrap();
        assert_eq!((drift, Drift::parse(&drift.print())), (Drift(ppm), Ok(drift)));
        assert_eq!(Drift::of_word(drift.word()), drift);
    }
    for nanos in [-2_000_000_000, -1, 0, 1, 315_360_000_000_000_000] {
        assert_eq!(SignedSpan::parse(&SignedSpan(nanos).print()), Ok(SignedSpan(nanos)));
        assert_eq!(SignedSpan::of_word(SignedSpan(nanos).word()), SignedSpan(nanos));
    }
    assert!(
        SignedSpan(-3).word() < SignedSpan(-2).word()
            && SignedSpan(-1).word() < SignedSpan(0).word()
    );
    let range = Between::<Drift>::parse("-10%..5%").unwrap();
    assert_eq!(
        (range, range.print()),
        ((Drift(-100_000)..=Drift(50_000)).into(), "-10%..5%".to_string())
    );
}

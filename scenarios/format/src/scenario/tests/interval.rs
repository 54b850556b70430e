//! Tests of errors in the settings of the adaptive checkpoint interval.

use super::errors::in_fault;
use super::wrong;

#[test]
fn invalid_adaptive_intervals() {
    insta::assert_snapshot!(wrong("checkpoint.adaptive = { min = \"10s\", max = \"9s\" }"), @r#"
    mine.toml:4:44: 9s is out of range for `checkpoint.adaptive.max`
      |
    4 | checkpoint.adaptive = { min = "10s", max = "9s" }
      |                                            ^^^^
    help: write at least 10s
    "#);
    insta::assert_snapshot!(wrong("checkpoint.adaptive = { min = \"0s\", max = \"9s\" }"), @r#"
    mine.toml:4:31: 0s is out of range for `min`
      |
    4 | checkpoint.adaptive = { min = "0s", max = "9s" }
      |                               ^^^^
    help: write at least 1ns
    "#);
    let wild = "checkpoint.adaptive = { min = \"1s\", max = \"9s\", hysteresis = \"200%\" }";
    assert!(wrong(wild).contains("`200%` is over 100%"), "{}", wrong(wild));
    let half = wrong("checkpoint.adaptive = { min = \"1s\" }");
    assert!(half.contains("missing") && half.contains("max"), "{half}");
}

#[test]
fn snapshots_of_components_that_do_not_exist() {
    insta::assert_snapshot!(wrong("topology.snapshot-cpu.cuont = \"1s\""), @r#"
    mine.toml:4:23: topology `word-count` has no component `cuont`
      |
    4 | topology.snapshot-cpu.cuont = "1s"
      |                       ^^^^^
    help: did you mean `count`?
    "#);
}

#[test]
fn invalid_poisson_faults() {
    let error = |lines: &str| in_fault(&format!("{lines}\ncrash = {{ who = \"worker\" }}"));
    insta::assert_snapshot!(error("at = \"50%\"\npoisson = \"2s\""), @r#"
    mine.toml:6:11: `poisson` needs `at = "fault-phase"`
      |
    6 | poisson = "2s"
      |           ^^^^
    "#);
    insta::assert_snapshot!(error("at = \"fault-phase\"\npoisson = \"2s\"\nevery = \"1s\""), @r#"
    mine.toml:6:11: use either `poisson` or `every`, not both
      |
    6 | poisson = "2s"
      |           ^^^^
    help: remove one of them
    "#);
    insta::assert_snapshot!(error("at = \"fault-phase\"\npoisson = \"1ms\""), @r#"
    mine.toml:6:11: 1ms is out of range for `poisson`
      |
    6 | poisson = "1ms"
      |           ^^^^^
    help: write at least 10ms
    "#);
}

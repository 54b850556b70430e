//! Tests of parsing and validating operations.

use super::*;

/// Returns the error message for a scenario with these `(time, request)` operations.
fn error(operations: &[(&str, &str)]) -> String {
    wrong(&text(operations))
}

fn text(operations: &[(&str, &str)]) -> String {
    let blocks =
        operations.iter().map(|(at, what)| format!("[[operation]]\nat = \"{at}\"\n{what}\n"));
    format!("cluster.coordinators = \"3..5\"\n{}", blocks.collect::<String>())
}

#[test]
fn an_operator_may_give_up() {
    let text = text(&[("50%", "timeout = \"60ms\"\ntransfer = {}"), ("60%", "transfer = {}")]);
    let scenario = with(&text).unwrap();
    let timeout = scenario.operations.iter().map(|operation| operation.timeout);
    assert!(timeout.eq([Some(Span::millis(60)), None]));
}

#[test]
fn invalid_operations() {
    insta::assert_snapshot!(error(&[("50%", "")]), @r#"
    mine.toml:5:1: the operation has no request
      |
    5 | [[operation]]
      | ^^^^^^^^^^^^^
    help: add a request, such as `rebalance = { workers = 8 }`
    "#);
    let two = "transfer = {}\njoin = { who = \"supervisor-1\" }";
    insta::assert_snapshot!(error(&[("50%", two)]), @r#"
    mine.toml:7:1: `join` and `transfer` are two requests
      |
    7 | transfer = {}
      | ^^^^^^^^
    help: write one `[[operation]]` for each
    "#);
    insta::assert_snapshot!(error(&[("50%", "rebalance = {}")]), @r#"
    mine.toml:7:13: the rebalance changes nothing
      |
    7 | rebalance = {}
      |             ^^
    help: write `workers = 8`
    "#);
    insta::assert_snapshot!(error(&[("50%", "rebalance = { workers = 9 }")]), @r#"
    mine.toml:7:25: 9 is out of range for `workers`
      |
    7 | rebalance = { workers = 9 }
      |                         ^
    help: write 1 to 4
    "#);
    insta::assert_snapshot!(error(&[("50%", "rebalance = { executors = { cuont = 1 } }")]), @r#"
    mine.toml:7:29: topology `word-count` has no component `cuont`
      |
    7 | rebalance = { executors = { cuont = 1 } }
      |                             ^^^^^
    help: did you mean `count`?
    "#);
    insta::assert_snapshot!(error(&[("50%", "rebalance = { executors = { count = 0 } }")]), @r#"
    mine.toml:7:37: 0 is out of range for `executors.count`
      |
    7 | rebalance = { executors = { count = 0 } }
      |                                     ^
    help: write at least 1
    "#);
    let too_many = error(&[("50%", "rebalance = { executors = { count = 99 } }")]);
    assert!(
        too_many.starts_with("mine.toml:7:37: `count` cannot have 99 executors with parallelism 4")
    );
    assert!(too_many.contains("write 1 to 4, or raise topology.parallelism.count"));
    insta::assert_snapshot!(error(&[("50%", "leave = { who = \"worker-1\" }")]), @r#"
    mine.toml:7:17: `worker-1` is not a supervisor with a number
      |
    7 | leave = { who = "worker-1" }
      |                 ^^^^^^^^^^
    help: write a name such as "supervisor-3"
    "#);
    insta::assert_snapshot!(error(&[("50%", "join = { who = \"supervisor-5\" }")]), @r#"
    mine.toml:7:16: `supervisor-5` does not exist: the last supervisor is number 4
      |
    7 | join = { who = "supervisor-5" }
      |                ^^^^^^^^^^^^^^
    help: raise `cluster.workers`, which includes supervisors that join later
    "#);
    insta::assert_snapshot!(error(&[("50%", "coordinators = { voters = [] }")]), @r#"
    mine.toml:7:27: `voters` must not be empty
      |
    7 | coordinators = { voters = [] }
      |                           ^^
    "#);
    insta::assert_snapshot!(error(&[("50%", "coordinators = { voters = [1, 4] }")]), @r#"
    mine.toml:7:27: coordinator 4 does not exist: every seed has 1 to 3
      |
    7 | coordinators = { voters = [1, 4] }
      |                           ^^^^^^
    "#);
    let twice = "coordinators = { voters = [1, 2], learners = [2] }";
    insta::assert_snapshot!(error(&[("50%", twice)]), @r#"
    mine.toml:7:46: coordinator 2 is listed twice
      |
    7 | coordinators = { voters = [1, 2], learners = [2] }
      |                                              ^^^
    "#);
    insta::assert_snapshot!(error(&[("noon", "transfer = {}")]), @r#"
    mine.toml:6:6: `noon` is not a time
      |
    6 | at = "noon"
      |      ^^^^^^
    help: write "30s", "20%..40%" of the input's duration, or "fault-phase"
    "#);
    insta::assert_snapshot!(wrong("[[operation]]\nat = \"50%\"\ntransfer = {}"), @r#"
    mine.toml:6:12: there is no other coordinator that could lead
      |
    6 | transfer = {}
      |            ^^
    help: raise `cluster.coordinators`
    "#);
}

#[test]
fn joins_and_leaves_must_alternate() {
    let (join, leave) = ("join = { who = \"supervisor-2\" }", "leave = { who = \"supervisor-2\" }");
    insta::assert_snapshot!(error(&[("20%..40%", leave), ("30%..50%", join)]), @r#"
    mine.toml:9:6: join and leave of supervisor-2 overlap: their order is undefined
      |
    9 | at = "30%..50%"
      |      ^^^^^^^^^^
    help: write times of one kind (percent or seconds) that do not overlap
    "#);
    insta::assert_snapshot!(error(&[("20%", leave), ("30s", join)]), @r#"
    mine.toml:9:6: join and leave of supervisor-2 overlap: their order is undefined
      |
    9 | at = "30s"
      |      ^^^^^
    help: write times of one kind (percent or seconds) that do not overlap
    "#);
    insta::assert_snapshot!(error(&[("60%", join), ("20%", join)]), @r#"
    mine.toml:6:6: supervisor-2 would join twice in a row
      |
    6 | at = "60%"
      |      ^^^^^
    help: alternate between `join` and `leave`
    "#);
    let joining =
        |operations: &[(&str, &str)]| with(&text(operations)).unwrap().joining_supervisors();
    assert_eq!(joining(&[("20%", leave), ("50%", join)]), [0; 0]);
    assert_eq!(joining(&[("50%", leave), ("20%..30%", join)]), [2]);
    assert_eq!(
        joining(&[("50%", "join = { who = \"supervisor-3\" }"), ("20%..30%", join)]),
        [2, 3]
    );
}

#[test]
fn an_inactive_topology_is_activated_or_killed() {
    insta::assert_snapshot!(error(&[("50%", "deactivate = {}"), ("40%", "activate = {}")]), @r#"
    mine.toml:7:14: the topology may remain inactive for ever: its input is never processed
      |
    7 | deactivate = {}
      |              ^^
    help: add a later operation `activate = {}` or `kill = {}`
    "#);
    insta::assert_snapshot!(error(&[("50%", "kill = {}"), ("60%", "savepoint = {}")]), @r#"
    mine.toml:7:8: other operations may come after the topology was killed
      |
    7 | kill = {}
      |        ^^
    help: move it after all other operations
    "#);
}

//! Tests of parsing and validating event triggers.

use stormglass_sim::units::Share;

use super::errors::{aimed, in_fault};
use super::*;
use crate::plan::Trigger;
use crate::scenario::{
    EventTrigger, Phase, PlannedEventTrigger, TaskThreshold, Time, TriggerEvent, TriggerSpec,
};

const CRASH: &str = "crash = { who = \"worker\" }";

fn on(lines: &str) -> EventTriggerSpec {
    let text = format!("[[fault]]\non = {{ {lines} }}\n{CRASH}");
    let scenario = with(&text).unwrap_or_else(|problem| panic!("{problem}"));
    match &scenario.faults[0].when {
        TriggerSpec::On(on) => on.clone(),
        other => panic!("{other:?}"),
    }
}

fn error_of(lines: &str) -> String {
    in_fault(&format!("on = {{ {lines} }}\n{CRASH}"))
}

fn trigger(text: &str) -> Result<Trigger, Diagnostic> {
    json::read(&json::parse(text).unwrap(), text, "plan.json")
}

#[test]
fn a_trigger_is_a_conjunction() {
    let plain = on("event = \"cut\", nth = \"3..9\"");
    assert_eq!(
        plain,
        EventTrigger::new(TriggerEvent::Observed(EventKind::Cut), Between { min: 3, max: 9 })
    );
    let whole = on("event = \"checkpoint-acked\", checkpoint = \"7..9\", share = \"50%\", of = \
                    \"count\", by = \"leader\", while = [\"serving\", \"restore\"], nth = 2, since \
                    = \"fault-phase\", after = { phase = \"aligning\", while = \"serving\" }");
    let once = Between::just(1);
    let aligning = EventTrigger::new(TriggerEvent::Entered(Phase::Aligning), once);
    assert_eq!(
        whole,
        EventTrigger {
            event: TriggerEvent::Observed(EventKind::CheckpointAcked),
            nth: Between::just(2),
            tasks: Some(TaskThreshold::Share(Share::percent(50))),
            checkpoint: Some(Between { min: 7, max: 9 }),
            generation: None,
            component: Some("count".to_string()),
            reporter: Some(Target::Leader),
            during: vec![Phase::Serving, Phase::Restore],
            since: Some(Time::FaultPhase),
            after: Some(Box::new(EventTrigger { during: vec![Phase::Serving], ..aligning })),
        }
    );
    let left = on("event = \"restored\", generation = 2, left = 1");
    assert_eq!((left.tasks, left.nth), (Some(TaskThreshold::AllBut(1)), once));
}

#[test]
fn a_plain_trigger_is_written_as_it_always_was() {
    let plain: PlannedEventTrigger = EventTrigger::new(TriggerEvent::Observed(EventKind::Cut), 3);
    let json = json::to_line(&Trigger::On(plain.clone()).write());
    assert_eq!(json, r#"{"on":{"event":"cut","nth":3}}"#);
    assert_eq!(trigger(&json), Ok(Trigger::On(plain)));
    // Random streams are keyed by the text of a fault.
    let stated = TriggerSpec::On(EventTrigger::new(
        TriggerEvent::Observed(EventKind::Cut),
        Between { min: 3, max: 9 },
    ));
    assert_eq!(json::to_line(&stated.rng_key()), r#"{"on":{"event":"cut","nth":"3..9"}}"#);
    let odd = r#"{"on":{"event":"cut","nht":3}}"#;
    assert!(trigger(odd).unwrap_err().to_string().contains("nht"));
    let absurd = r#"{"on":{"event":"leads","share":"50%"}}"#;
    let error = trigger(absurd).unwrap_err().to_string();
    assert!(error.contains("`leads` does not happen once per task"), "{error}");
}

#[test]
fn a_trigger_prints_as_one_line() {
    let json = r#"{"on":{"event":"cut","nth":3,"left":1,"of":"count","checkpoint":7,"by":"worker",
        "while":["serving","aligning"],"since":"2s","after":{"phase":"restore"}}}"#;
    let Trigger::On(on) = trigger(json).unwrap() else { panic!() };
    let expected = "the 3rd `cut` event in all but 1 of the tasks of count for checkpoint 7 by \
                    worker while serving, aligning after 2s after the 1st `restore` phase";
    assert_eq!(on.to_string(), expected);
}

#[test]
fn invalid_triggers() {
    insta::assert_snapshot!(error_of("nth = 3"), @r#"
    mine.toml:5:6: the trigger has neither `event` nor `phase`
      |
    5 | on = { nth = 3 }
      |      ^^^^^^^^^^^
    help: add one, such as `event = "cut"`
    "#);
    insta::assert_snapshot!(error_of("event = \"cut\""), @r#"
    mine.toml:5:6: the trigger does not say which `cut`
      |
    5 | on = { event = "cut" }
      |      ^^^^^^^^^^^^^^^^^
    help: add `nth = 1` or another condition
    "#);
    insta::assert_snapshot!(error_of("event = \"cut\", phase = \"aligning\""), @r#"
    mine.toml:5:31: a trigger cannot wait for both an `event` and a `phase`
      |
    5 | on = { event = "cut", phase = "aligning" }
      |                               ^^^^^^^^^^
    help: remove one of them; `while` is a condition on phases
    "#);
    insta::assert_snapshot!(error_of("phase = \"alining\""), @r#"
    mine.toml:5:16: `alining` is not a phase
      |
    5 | on = { phase = "alining" }
      |                ^^^^^^^^^
    help: did you mean `aligning`?
    "#);
    insta::assert_snapshot!(error_of("event = \"cut\", while = [\"aligning\", \"restoring\"]"), @r#"
    mine.toml:5:44: `restoring` is not a phase
      |
    5 | on = { event = "cut", while = ["aligning", "restoring"] }
      |                                            ^^^^^^^^^^^
    help: did you mean `restore`?
    "#);
    insta::assert_snapshot!(error_of("event = \"cut\", while = 7"), @r#"
    mine.toml:5:31: `7` is not a phase
      |
    5 | on = { event = "cut", while = 7 }
      |                               ^
    help: write a phase such as "between-checkpoints"
    "#);
    insta::assert_snapshot!(error_of("event = \"leads\", share = \"50%\""), @r#"
    mine.toml:5:33: `leads` does not happen once per task
      |
    5 | on = { event = "leads", share = "50%" }
      |                                 ^^^^^
    help: wait for cut, barrier-sent, notified, restored, checkpoint-acked, pre-committed, published
    "#);
    insta::assert_snapshot!(error_of("event = \"cut\", share = \"0%\""), @r#"
    mine.toml:5:31: `share` must be greater than 0%
      |
    5 | on = { event = "cut", share = "0%" }
      |                               ^^^^
    help: write a share such as "50%"
    "#);
    insta::assert_snapshot!(error_of("event = \"cut\", share = \"50%\", left = 1"), @r#"
    mine.toml:5:45: use either `share` or `left`, not both
      |
    5 | on = { event = "cut", share = "50%", left = 1 }
      |                                             ^
    help: remove one of them
    "#);
    insta::assert_snapshot!(error_of("event = \"cut\", checkpoint = 0"), @r#"
    mine.toml:5:36: `checkpoint` must be at least 1
      |
    5 | on = { event = "cut", checkpoint = 0 }
      |                                    ^
    "#);
    insta::assert_snapshot!(error_of("event = \"raft-elected\", checkpoint = 3"), @r#"
    mine.toml:5:45: `raft-elected` does not belong to a checkpoint
      |
    5 | on = { event = "raft-elected", checkpoint = 3 }
      |                                             ^
    help: remove `checkpoint`, or wait for something else
    "#);
    insta::assert_snapshot!(error_of("event = \"checkpoint-acked\", generation = 3"), @r#"
    mine.toml:5:49: `checkpoint-acked` does not belong to a generation
      |
    5 | on = { event = "checkpoint-acked", generation = 3 }
      |                                                 ^
    help: remove `generation`, or wait for something else
    "#);
    insta::assert_snapshot!(error_of("event = \"cut\", by = \"worker-99\""), @r#"
    mine.toml:5:28: `worker-99` does not exist: the cluster has 4 workers
      |
    5 | on = { event = "cut", by = "worker-99" }
      |                            ^^^^^^^^^^^
    help: write `worker-1` to `worker-4`
    "#);
    insta::assert_snapshot!(error_of("event = \"cut\", by = \"it\""), @r#"
    mine.toml:5:28: `by` cannot be `it`, which already means the reporting process
      |
    5 | on = { event = "cut", by = "it" }
      |                            ^^^^
    help: name a role, a process or "leader"
    "#);
    insta::assert_snapshot!(error_of("phase = \"restore\", by = \"leader\""), @r#"
    mine.toml:5:32: `by` needs an `event`: a phase is not entered by a process
      |
    5 | on = { phase = "restore", by = "leader" }
      |                                ^^^^^^^^
    help: remove `by`, or wait for an event
    "#);
    insta::assert_snapshot!(error_of("event = \"cut\", since = \"2%\""), @r#"
    mine.toml:5:31: faults are injected only from 20% to 80% of the input's duration
      |
    5 | on = { event = "cut", since = "2%" }
      |                               ^^^^
    help: move it, or set `phases.faults`
    "#);
    insta::assert_snapshot!(
        error_of("event = \"cut\", nth = 1, after = { event = \"leads\", nth = 0 }"), @r#"
    mine.toml:5:65: `nth` must be at least 1
      |
    5 | on = { event = "cut", nth = 1, after = { event = "leads", nth = 0 } }
      |                                                                 ^
    "#
    );
    insta::assert_snapshot!(
        in_fault("on = { phase = \"restore\" }\ncrash = { who = \"it\", down = \"1s\" }"), @r#"
    mine.toml:6:17: a phase has no `it`: it is not entered by a process
      |
    6 | crash = { who = "it", down = "1s" }
      |                 ^^^^
    help: name a process, such as "leader"
    "#
    );
}

#[test]
fn invalid_actor_targets() {
    insta::assert_snapshot!(aimed("crash = { who = \"holder-of-last-barier\" }"), @r#"
    mine.toml:6:17: `holder-of-last-barier` does not exist: there is no role `holder-of-last-barier`
      |
    6 | crash = { who = "holder-of-last-barier" }
      |                 ^^^^^^^^^^^^^^^^^^^^^^^
    help: did you mean `holder-of-last-barrier`?
    "#);
    insta::assert_snapshot!(aimed("crash = { who = \"supervisor-of:leader\", down = \"1s\" }"), @r#"
    mine.toml:6:17: `leader` has no supervisor
      |
    6 | crash = { who = "supervisor-of:leader", down = "1s" }
      |                 ^^^^^^^^^^^^^^^^^^^^^^
    help: name a worker, such as "supervisor-of:worker-2"
    "#);
    insta::assert_snapshot!(aimed("crash = { who = \"other-sink-system\", down = \"1s\" }"), @r#"
    mine.toml:6:17: `other-sink-system` does not exist: there is only one sink-system
      |
    6 | crash = { who = "other-sink-system", down = "1s" }
      |                 ^^^^^^^^^^^^^^^^^^^
    help: write "sink-system"
    "#);
    insta::assert_snapshot!(aimed("crash = { who = \"other-worker\" }"), @r#"
    mine.toml:6:17: `it` is the process whose observation fires a trigger, and this fault has none
      |
    6 | crash = { who = "other-worker" }
      |                 ^^^^^^^^^^^^^^
    help: add a trigger: `on = { event = .. }`
    "#);
    insta::assert_snapshot!(aimed("crash = { who = \"candidate\" }"), @r#"
    mine.toml:6:17: a coordinator is not restarted by itself
      |
    6 | crash = { who = "candidate" }
      |                 ^^^^^^^^^^^
    help: add how long it is down: `down = "2s"`
    "#);
    let unknown =
        "[[fault]]\non = { event = \"cut\", of = \"cuont\", nth = 2 }\n".to_string() + CRASH;
    let problem = wrong(&unknown);
    insta::assert_snapshot!(problem, @r#"
    mine.toml:5:28: topology `word-count` has no component `cuont`
      |
    5 | on = { event = "cut", of = "cuont", nth = 2 }
      |                            ^^^^^^^
    help: did you mean `count`?
    "#);
}

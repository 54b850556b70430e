//! Tests of event-sourced bolts and their snapshots.

use alloc::collections::BTreeMap;
use alloc::vec;

use super::*;
use crate::test_driver::BoltHarness;

/// Folds an event into the state so that any reordered, lost or repeated event changes the result.
fn apply(state: &Value, event: &Value) -> Value {
    let (state, event) = (state.as_int().unwrap_or(1), event.as_int().unwrap_or(0));
    Value::Int((state * 31 + event) % 1_000_003)
}

/// Causes up to two events.
fn decide(state: &Value, command: &[Value]) -> Vec<Value> {
    let (state, command) = (state.as_int().unwrap_or(0), command[1].as_int().unwrap_or(0));
    (0..(state + command) % 3).map(Value::Int).collect()
}

/// The state equals a replay of all events, whatever the snapshot interval.
#[test]
fn snapshots_change_nothing() {
    let mut runs = Vec::new();
    for every in [1, 3, 10, 1_000] {
        let bolt = EventSourced::new(&["key"], "state", decide, apply).snapshot_every(every);
        let mut task = BoltHarness::new(bolt, &["key", "command"], &["key"]);
        let mut journal: BTreeMap<Value, Vec<Value>> = BTreeMap::new();
        let mut states = Vec::new();
        for n in 0..300i64 {
            if n % 50 == 49 {
                let snapshot = task.snapshot();
                task.restore(&snapshot, true);
            }
            task.execute(0, &[Value::Int(n % 3), Value::Int(n * n % 11)]).unwrap();
            for tuple in task.take_emitted() {
                let events = journal.entry(tuple.values[0].clone()).or_default();
                if tuple.stream == EVENTS {
                    events.push(tuple.values[2].clone());
                    assert_eq!(tuple.values[1], Value::Int(events.len() as i64));
                } else {
                    let replayed =
                        events.iter().fold(Value::Null, |state, event| apply(&state, event));
                    assert_eq!(tuple.values[1], replayed, "with a snapshot every {every} events");
                    states.push(replayed);
                }
            }
        }
        assert!(states.len() > 100);
        runs.push(states);
    }
    assert_eq!(runs, vec![runs[0].clone(); 4]);
}

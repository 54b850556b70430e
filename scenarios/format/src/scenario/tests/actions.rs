//! Tests of fault actions: their schema, and the errors for invalid keys.

use super::*;

#[test]
fn schema_and_reference_say_the_same_of_every_action() {
    let schema = scenario_schema(&Registry::default());
    let description =
        |schema: &serde_json::Value| schema["description"].as_str().map(str::to_string);
    let faults = &schema["properties"]["fault"]["items"]["properties"];
    for &kind in ActionKind::ALL {
        let entry = kind.entry();
        assert_eq!((entry.kind, kind.entry().doc.is_empty()), (kind, false));
        let definition = &faults[kind.name()];
        assert_eq!(description(definition).as_deref(), Some(entry.doc), "{kind}");
        for key in entry.keys {
            let property = &definition["properties"][key.name];
            let text = description(property).unwrap_or_default();
            assert!(text.starts_with(key.doc), "{kind}.{}: {text}", key.name);
            let required = definition["required"].as_array().unwrap();
            assert_ne!(required.contains(&key.name.into()), key.optional, "{kind}.{}", key.name);
        }
        let keys = definition["properties"].as_object().unwrap().len();
        assert_eq!(keys, entry.keys.len(), "{kind}");
    }
}

/// Returns invalid keys for an action, and a part of the expected error message.
fn invalid_example(kind: ActionKind) -> (&'static str, &'static str) {
    match kind {
        ActionKind::Crash => ("{ who = 'leader' }", "a coordinator is not restarted by itself"),
        ActionKind::CrashLoop => {
            ("{ who = 'worker', times = 0, after = '1s' }", "`times` must be at least 1")
        }
        ActionKind::Pause => ("{ who = 'worker', for = '0s' }", "must be greater than 0"),
        ActionKind::SlowCpu => {
            ("{ who = 'worker', factor = 0, for = '1s' }", "`factor` must be at least 1")
        }
        ActionKind::CrashMachine => {
            ("{ who = 'store', down = '1s', leaves = 'most' }", "`most` is not a power loss mode")
        }
        ActionKind::WipeAndRejoin => ("{ who = 'store', down = '0s' }", "must be greater than 0"),
        ActionKind::PowerLoss => {
            ("{ who = 'store', down = '1s', of = 'row' }", "`row` is not a failure domain")
        }
        ActionKind::RollingRestart => {
            ("{ who = 'worker', down = '2s', every = '1s' }", "`every` must be longer than `down`")
        }
        ActionKind::Isolate => {
            ("{ who = 'worker', for = '1s', ways = 'up' }", "`up` is not a direction")
        }
        ActionKind::Cut => {
            ("{ from = 'worker-1', to = 'supervisor-1', for = '1s' }", "run on one machine")
        }
        ActionKind::Partition => (
            "{ who = 'store', shape = 'halves', among = 'workers', for = '1s' }",
            "`store` does not belong to the workers",
        ),
        ActionKind::SlowLink => {
            ("{ from = 'worker', to = 'store', for = '1s' }", "the key `extra` is missing")
        }
        ActionKind::Clog => ("{ who = 'worker', for = '0s..1s' }", "must be greater than 0"),
        ActionKind::ThrottleLink | ActionKind::ThrottleNic => {
            ("{ who = 'worker', speed = '0B/s', for = '1s' }", "`speed` must be greater than 0")
        }
        ActionKind::LosePackets => {
            ("{ who = 'worker', share = '0%', for = '1s' }", "`share` must be greater than 0%")
        }
        ActionKind::DuplicatePackets => {
            ("{ who = 'worker', share = '200%', for = '1s' }", "`200%` is over 100%")
        }
        ActionKind::ReorderPackets => (
            "{ who = 'worker', share = '20%', late = '0s', for = '1s' }",
            "`late` must be greater than 0",
        ),
        ActionKind::CorruptPackets => {
            ("{ who = 'worker', share = 0.2, for = '1s' }", "`0.2` is not a share")
        }
        ActionKind::HeavyTail => (
            "{ who = 'worker', share = '2%', extra = '2s', most = '1s', for = '1s' }",
            "1s is out of range for `most`",
        ),
        ActionKind::BreakConnections => {
            ("{ who = 'worker', how = 'loudly' }", "`loudly` is not a way to break")
        }
        ActionKind::DropMessage => {
            ("{ from = 'worker', to = 'store', nth = 0 }", "`nth` must be at least 1")
        }
        ActionKind::DelayMessage => {
            ("{ from = 'worker', to = 'store', by = 5 }", "`5` is not a duration")
        }
        ActionKind::DuplicateMessage => {
            ("{ from = 'worker-1', to = 'supervisor-1' }", "run on one machine")
        }
        ActionKind::ReplayMessage => {
            ("{ from = 'worker', to = 'store' }", "the key `after` is missing")
        }
        ActionKind::CorruptMessage => {
            ("{ from = 'worker', to = 'store', bit = 'x' }", "`x` is not a whole number")
        }
        ActionKind::LoseReply => {
            ("{ from = 'worker', to = 'store', nth = '3..1' }", "ends before it begins")
        }
        ActionKind::Tamper => {
            ("{ from = 'worker', to = 'worker', how = 'flip' }", "cannot be tampered with")
        }
        ActionKind::SlowDisk => {
            ("{ who = 'store', factor = 0, for = '1s' }", "`factor` must be at least 1")
        }
        ActionKind::ThrottleDisk => {
            ("{ who = 'store', speed = '0B/s', for = '1s' }", "`speed` must be greater than 0")
        }
        ActionKind::StallDisk => ("{ who = 'store', for = '0s' }", "must be greater than 0"),
        ActionKind::Rot | ActionKind::Wipe | ActionKind::FailWrites => {
            ("{ who = 'query-client' }", "a query-client has no files")
        }
        ActionKind::LoseDisk => ("{ who = 'store' }", "the key `for` is missing"),
        ActionKind::FailReads
        | ActionKind::FullDisk
        | ActionKind::CorruptReads
        | ActionKind::RottenReads
        | ActionKind::MisdirectedReads
        | ActionKind::MisdirectedWrites => {
            ("{ who = 'store', count = 0 }", "`count` must be at least 1")
        }
        ActionKind::FailSyncs => ("{ who = 'store', within = 3 }", "`3` is not a duration"),
        ActionKind::ForgetfulSyncs => ("{ who = 'store', count = -1 }", "is not a whole number"),
        ActionKind::LyingSyncs => ("{ who = 'stroe' }", "there is no role `stroe`"),
        ActionKind::PhantomWrites => ("{ who = 'store', cuont = 1 }", "unknown key `cuont`"),
        ActionKind::DriftClock => {
            ("{ who = 'worker', by = '-60%', for = '1s' }", "-60% is out of range for `by`")
        }
        ActionKind::StepClock => ("{ who = 'worker', by = '0s' }", "`by` must not be 0s"),
        ActionKind::SetClock => ("{ who = 'worker', by = 'noon' }", "`noon` is not a duration"),
        ActionKind::FreezeClock => {
            ("{ who = 'worker', for = '1s', then = 'melts' }", "`melts` is not a way to unfreeze")
        }
        ActionKind::SmearClock => {
            ("{ who = 'worker', by = '-3s', for = '2s' }", "the clock would run backwards")
        }
        ActionKind::StrobeClock => (
            "{ who = 'worker', by = '1s', period = '5s', for = '2s' }",
            "5s is out of range for `period`",
        ),
        ActionKind::LimitMemory => {
            ("{ who = 'worker', size = '0B', for = '2s' }", "`size` must be greater than 0")
        }
        ActionKind::RefuseMemory => (
            "{ who = 'worker', at = 'store-buffers' }",
            "a worker does not allocate memory for store-buffers",
        ),
        ActionKind::Rewind => {
            ("{ who = 'broker', records = 0, for = '2s' }", "`records` must be at least 1")
        }
        ActionKind::Trim => ("{ who = 'store', keep = 9 }", "a store stores no input records"),
        ActionKind::RepeatSnapshot => {
            ("{ who = 'broker', down = '0s' }", "`down` must be greater than 0")
        }
        ActionKind::CutKeyChange => ("{ who = 'broker' }", "is not a database that Debezium reads"),
        ActionKind::RestoreOffsets => {
            ("{ who = 'broker', age = '0s' }", "`age` must be greater than 0")
        }
    }
}

#[test]
fn every_misuse_is_reported_with_its_location() {
    for &kind in ActionKind::ALL {
        let (action, expected) = invalid_example(kind);
        let problem = with(&format!("[[fault]]\nat = '50%'\n{kind} = {action}")).unwrap_err();
        assert!(problem.to_string().contains(expected), "{problem}");
        let line = problem.location.as_ref().map(|place| place.line);
        assert_eq!(line, Some(6), "{problem}");
    }
}

//! The faults of a generated job. All stay within what its cluster must tolerate.

use super::draft::{ClusterOption, Draft, options};

const CRASH: &str = "fault += { at = '20%..80%', crash.who = 'worker' }";

pub(super) const WORKERS: &[ClusterOption] = options! {
    "none", 2: [],
    "worker crashes", 3, "restarted-in-place": [CRASH],
    "workers crash", 2, "crash": ["fault += { at = '20%..80%', times = 3, crash.who = 'worker' }"],
    "worker pauses", 2, "zombie-refused":
        ["fault += { at = '20%..70%', pause = { who = 'worker', for = '1s..15s' } }"],
    "worker is isolated", 2, "zombie-exit":
        ["fault += { at = '20%..70%', isolate = { who = 'worker', for = '1s..15s' } }"],
    "crash in a checkpoint", 3, "commit-recovered": [
        "fault += { on = { phase = \
         '<<pre-committed|committing|uploading|completed-not-notified>>', since = 'storm' }, \
         crash.who = 'worker' }",
        CRASH,
    ],
    "worker loses power", 2, "local-state-refused":
        ["fault += { at = '20%..80%', crash-machine = { who = 'worker', down = '200ms..2s' } }"],
    "fault in a recovery", 2, "failed-while-deploying": [
        CRASH,
        "fault += { on = { event = 'restored', since = '20%' }, <<crash.who = 'it'|pause = { \
         who = 'it', for = '4s..12s' }>> }",
    ],
    "store fails in a restore", 1, "unreadable-forgotten": [
        CRASH,
        "fault += { on = { event = 'granted', since = '20%' }, crash = { who = 'store', \
         down = '1s..3s' } }",
    ],
    "leader crashes", 2, "generation-adopted":
        [CRASH, "fault += { at = '20%..80%', crash = { who = 'leader', down = '200ms..2s' } }"],
    "memory is refused", 2, "checkpoint-declined": [
        CRASH,
        "fault += { at = '20%..70%', refuse-memory = { who = 'worker', at = \
         '<<task-state|snapshot|snapshot|input-buffers|in-flight|fetch>>' } }",
    ],
};

const CLIENTS: &str = "cluster.clients = 3";

pub(super) const CONSENSUS: &[ClusterOption] = options! {
    "none", 2: [],
    "snapshots", 1, "raft-snapshot-drops-tail": [
        CLIENTS,
        "raft.snapshot-after = 5",
        "raft.chunk = '200B'",
        "fault += { at = 'storm', times = 2, isolate = { who = 'coordinator', for = \
         '500ms..2s' } }",
    ],
    "lost packets", 1, "raft-truncate-always": [
        CLIENTS,
        "network.loss = '2%'",
        "network.duplicate = '5%'",
        "raft.append = '1B'",
        "raft.inflight = '<<1B|400B>>'",
    ],
    "many leaders", 2, "raft-commit-by-counting": [
        CLIENTS,
        "raft.append = '<<1B|64KiB>>'",
        "fault += { at = '20%..40%', times = '3..8', every = '300ms..600ms', partition = { who = \
         'leader', shape = 'isolate', among = 'coordinators', for = '400ms..1500ms' } }",
    ],
    "power is lost in elections", 2, "raft-campaigned": [
        CLIENTS,
        "disk.sync = '5ms'",
        "fault += { at = 'storm', times = 3, pause = { who = 'leader', for = '500ms' } }",
        "fault += { on = { event = 'raft-<<campaigned|vote-granted|elected>>', since = '20%', \
         nth = '1..3' }, times = 3, crash-machine = { who = 'it', down = '1ms..20ms' } }",
    ],
    "transfer", 1, "raft-lease-outlives-transfer": [
        CLIENTS,
        "raft.lease = true",
        "clock.drift = '2%'",
        "operation += { at = '20%..70%', transfer = {} }",
    ],
    "member fails in a change", 2, "raft-membership-changed": [
        CLIENTS,
        "raft.snapshot-after = 10",
        "operation += { at = '20%..30%', coordinators = { <<voters = [1, 2]|voters = [3], \
         learners = [1, 2]>> } }",
        "operation += { at = '30%..70%', coordinators.voters = [1, 2, 3] }",
        "fault += { on = { event = 'raft-membership-changed', since = '20%', nth = '1..6' }, \
         crash-machine = { who = 'it', down = '1s' } }",
    ],
};

/// Returns the systems of the job that have a disk. Those that few jobs have come several times.
fn systems(draft: &Draft<'_>) -> Vec<String> {
    let keys = draft.job.settings.keys();
    let keys = keys.filter_map(|key| key.strip_prefix("services.")?.split('.').next());
    let mut rare = Vec::from_iter(keys.map(String::from));
    rare.dedup();
    let has_changelog = draft.has(("recovery", "changelog"))
        || draft.has(("recovery", "standby replicas"))
        || draft.has(("job that publishes the input", "with a changelog"));
    let roles = [
        (draft.sets("cluster.table-nodes"), "table"),
        (draft.sets("input.medium"), "broker"),
        (draft.sets("cluster.brokers"), "broker"),
        (has_changelog, "broker"),
        (draft.sets("sink.database"), "receiver"),
        (draft.sets("sink.queue"), "receiver"),
    ];
    let present = roles.iter().filter(|(is_present, _)| *is_present);
    rare.extend(present.map(|(_, role)| role.to_string()));
    let common = ["coordinator", "store", "broker", "receiver"].map(String::from);
    [&common[..], &rare, &rare, &rare].concat()
}

pub(super) const SERVICES: &[ClusterOption] = options! {
    "none", 2: [],
    "crash", 2, "crash": [] => |draft| strike(draft, "crash = { who, down = '200ms..3s' }"),
    "pause", 1, "pause": [] => |draft| strike(draft, "pause = { who, for = '500ms..6s' }"),
    "isolation", 2, "replica-out-of-sync":
        [] => |draft| strike(draft, "isolate = { who, for = '500ms..6s' }"),
    "old records", 1, "old-records-skipped":
        ["fault += { at = '20%..70%', rewind = { who = 'broker', records = '1..9', for = '2s' } }"],
    "failed writes", 1, "fail-writes":
        [] => |draft| strike(draft, "fail-<<writes|syncs>> = { who }"),
    "stalled disk", 1, "stall-disk":
        [] => |draft| strike(draft, "stall-disk = { who, for = '500ms..4s' }"),
};

/// Adds a fault for two systems, and for the writers of growing files.
fn strike(draft: &mut Draft<'_>, action: &str) {
    let all = systems(draft);
    let writer = draft.sets("cluster.writers").then_some("writer");
    for target in [draft.pick(&all).as_str(), draft.pick(&all).as_str()].into_iter().chain(writer) {
        let action = action.replace("who", &format!("who = '{target}'"));
        draft.set_all(&[&format!("fault += {{ at = '20%..80%', {action} }}")]);
    }
}

pub(super) const POWER: &[ClusterOption] = options! {
    "none", 2: [],
    "during a write", 2, "log-torn": [] => |draft| lose_power(draft, "file-written"),
    "during a rename", 1, "file-renamed": [] => |draft| lose_power(draft, "file-renamed"),
    "after a sync", 1, "file-synced": [] => |draft| lose_power(draft, "file-synced"),
    "after an answer", 2, "message-sent": [] => |draft| lose_power(draft, "message-sent"),
};

/// Cuts the power of two systems at a step of their work, and again at one of their recovery.
fn lose_power(draft: &mut Draft<'_>, event: &str) {
    let all = systems(draft);
    // A system may never take the step.
    let who = draft.pick(&all);
    let fault = format!("{{ at = 'storm', crash-machine = {{ who = '{who}', down = '1s' }} }}");
    draft.add("fault", &fault);
    for by in [draft.pick(&all), draft.pick(&all)] {
        let (since, nth) = (draft.between(20, 70), draft.between(1, 4));
        let first =
            format!("{{ event = '{event}', by = '{by}', since = '{since}%', nth = {nth} }}");
        let step = "event = 'file-<<read|written|renamed|synced>>'";
        let crash = "crash-machine = { who = 'it', down = '100ms..400ms' }";
        for on in [&first, &format!("{{ {step}, by = '{by}', after = {first} }}")] {
            draft.set_all(&[&format!("fault += {{ on = {on}, {crash} }}")]);
        }
    }
}

pub(super) const DAMAGE: &[ClusterOption] = options! {
    "none", 2: [],
    "store is lost", 1, "file-copied": [
        "fault += { at = '20%..60%', <<wipe-and-rejoin|crash-machine>> = { who = 'store-1', \
         down = '1s..6s' } }",
    ],
    "reads fail", 1, "replica-flawed": [
        CRASH,
        "fault += { at = '20%', <<rotten|corrupt|fail>>-reads = { who = 'store-1', count = 3 } \
         }",
    ],
};

pub(super) const TAMPERING: &[ClusterOption] = options! {
    "none", 1: [],
    "some", 2, "tamper": [
        "fault += { at = '20%..70%', times = 2, tamper = { from = 'worker', to = 'worker', how \
         = '<<flip|truncate|replay>>', nth = '1..9' } }",
    ],
};

pub(super) const CHAOS: &[ClusterOption] = options! {
    "none", 4: [],
    "swarm", 3: ["chaos += { swarm = { kinds = '5%..20%', each = '1..2', triggered = '30%' } }"],
    "handover", 2: ["chaos += { handover.times = '1..3' }"],
    "swizzle", 1, "isolate": ["chaos += { swizzle.window = '1s..4s' }"],
};

pub(super) const RARE_EVENTS: &[ClusterOption] = options! {
    "none", 2: [],
    "some", 1, "checkpoint-declined": ["rare-events = '30%'"],
};

//! The edge cases of Raft. Each needs settings, operations and several faults that fit together.
//!
//! Each entry of an `options!` table is one alternative: its name, its weight, optionally the edge
//! case that it should reach and a condition, and then the scenario settings that it applies.
//! `<<a|b>>` is a random choice between texts. A `Draft` is the job being generated.

use crate::jobs::draft::{ClusterOption, Draft, options};

const CLIENTS: &str = "cluster.clients = 3";
const MANY_CLIENTS: &str = "cluster.clients = 6";
const SNAPSHOTS: &str = "raft.snapshot-after = <<3|5>>";
const SLOW_SYNC: &str = "disk.sync = '10ms'";

/// Whether disk syncs may be slow. Short checkpoint timeouts need a fast disk, or a large job
/// cannot meet them.
fn may_sync_slowly(draft: &Draft<'_>) -> bool {
    !draft.has(("limits", "short checkpoints"))
}

pub(super) const CONSENSUS: &[ClusterOption] = options! {
    "none", 3: [],
    "snapshots", 1, "isolate": [
        CLIENTS,
        SNAPSHOTS,
        "raft.chunk = '200B'",
        "fault += { at = 'fault-phase', times = 2, isolate = { who = 'coordinator', for = \
         '500ms..2s' } }",
        "fault += { on = { event = 'raft-compacted', since = 'fault-phase' }, times = 2, \
         fail-<<writes|syncs>> = { who = 'it', count = '1..3', within = '1s' } }",
    ],
    "lost packets", 2, "raft-snapshot-drops-tail": [
        MANY_CLIENTS,
        SNAPSHOTS,
        "network.latency = '500us..10ms'",
        "network.loss = '2%'",
        "network.duplicate = '5%'",
        "raft.append = '1B'",
        "raft.inflight = '400B'",
        "fault += { at = 'fault-phase', times = 3, cut = { from = 'follower', to = 'leader', for = \
         '100ms..500ms', symmetric = false } }",
    ],
    "many leaders", 2, "raft-commit-by-counting": [
        CLIENTS,
        "network.latency = '5ms..10ms'",
        "raft.append = '1B'",
        "raft.inflight = '1B'",
        "fault += { at = 'fault-phase', times = 4, isolate = { who = 'leader', for = \
         '250ms..450ms', ways = 'out' } }",
        "fault += { on = { event = 'raft-elected', nth = '2..8' }, times = 4, isolate = { who = \
         'it', for = '400ms..900ms' } }",
        "fault += { on = { event = 'raft-committed', after = { event = 'raft-elected', nth = \
         '2..8' } }, times = 4, crash = { who = 'it', down = '300ms..600ms' } }",
    ],
    "leaders crash after a commit", 1, "raft-read-before-own-term" if may_sync_slowly: [
        MANY_CLIENTS,
        SLOW_SYNC,
        "fault += { on = { event = '<<responded|raft-committed>>', since = 'fault-phase' }, times \
         = 8, crash = { who = 'leader', down = '100ms..400ms' } }",
    ],
    "power is lost in elections", 2, "raft-elected" if may_sync_slowly: [
        CLIENTS,
        SLOW_SYNC,
        SNAPSHOTS,
        "fault += { at = '20%', every = '600ms', times = 6, pause = { who = 'leader', for = \
         '400ms' } }",
        "fault += { on = { event = 'raft-<<elected|elected|vote-granted>>', nth = '2..6' }, \
         times = 4, crash-machine = { who = 'voter', down = '1ms..20ms' } }",
        "fault += { on = { event = 'raft-compacted', since = 'fault-phase' }, times = 2, \
         crash-machine = { who = 'follower', down = '1ms..20ms' } }",
    ],
    "lease of a deposed leader", 1, "drift-clock": [
        MANY_CLIENTS,
        "raft.lease = true",
        "raft.election-timeout = '400ms..420ms'",
        "raft.drift-bound = '50%'",
        "clock.drift = '0%'",
        "fault += { at = '20%', every = '1500ms', times = 3, drift-clock = { who = 'leader', by = \
         '-20%', for = '1s' } }",
        "fault += { at = '20%', every = '1500ms', times = 3, drift-clock = { who = 'follower-1', \
         by = '20%', for = '1s' } }",
        "fault += { at = '20%', every = '1500ms', times = 3, drift-clock = { who = 'follower-2', \
         by = '20%', for = '1s' } }",
        "fault += { at = '22%', every = '1500ms', times = 3, partition = { who = 'leader', shape \
         = 'isolate', among = 'coordinators', for = '800ms' } }",
    ],
    "transfer under a lease", 1, "raft-lease-outlives-transfer": [
        MANY_CLIENTS,
        "raft.lease = true",
        "raft.election-timeout = '600ms..700ms'",
        "clock.drift = '2%'",
        "operation += { at = '20%..50%', transfer = {} }",
        "fault += { on = { event = 'raft-campaigned', since = '20%' }, partition = { who = \
         'leader', shape = 'isolate', among = 'coordinators', for = '1s' } }",
    ],
    "transfer fails", 1, "raft-transfer-never-ends": [
        CLIENTS,
        "operation += { at = '50%', transfer = {} }",
        "fault += { at = '45%', pause = { who = 'follower-1', for = '6s' } }",
    ],
    "members change", 2, "raft-membership-changed" if may_sync_slowly: [
        CLIENTS,
        SLOW_SYNC,
        "raft.snapshot-after = 10",
        "operation += { at = '20%', coordinators = { <<voters = [1]|voters = [1, 2]|voters = [3], \
         learners = [1, 2]>> } }",
        "operation += { at = '40%', timeout = '15ms', coordinators.voters = [1, 2, 3] }",
        "operation += { at = '40%', timeout = '1s', transfer = {} }",
        "operation += { at = '60%', timeout = '15ms', coordinators = { voters = [2, 3], learners \
         = [1] } }",
        "operation += { at = '60%', coordinators.voters = [1, 2, 3] }",
        "fault += { on = { event = 'raft-membership-changed', since = '20%', nth = '1..6' }, \
         crash-machine = { who = 'it', down = '1s' } }",
        "fault += { on = { phase = 'membership-change', since = '20%' }, chance = '30%', \
         crash-machine = { who = 'leader', down = '5ms..400ms' } }",
    ],
};

//! The faults of a generated job's cluster. All stay within its fault budget.
//!
//! Most come from the chaos generator `systems`. They are written into the job's text, so that a
//! saved job keeps them. The lists here and in `consensus` add faults at random times, and more
//! chaos generators. Some jobs get one of the `edge_cases` instead.
//!
//! The duration of the input is not known yet, so a fault or an operation starts at a percentage of
//! it or at an event, never at an absolute time. The census test checks that.
//!
//! Each entry of an `options!` table is one alternative: its name, its weight, optionally the edge
//! case that it should reach and a condition, and then the scenario settings that it applies.
//! `<<a|b>>` is a random choice between texts. A `Draft` is the job being generated.

use stormglass_format::scenario::{FaultSpec, Profile, TriggerSpec};
use stormglass_sim::hash::split_mix;
use stormglass_sim::settings::SettingsValue;

use crate::faults::SystemFaults;
use crate::jobs::draft::{ClusterOption, Draft, options};

/// Adds the faults that `draw` generates. The job must be validated, because the budget depends on
/// its settings.
pub(super) fn add(draft: &mut Draft<'_>, draw: fn(&mut SystemFaults<'_>)) {
    let mut generator = SystemFaults {
        spares_workers: !draft.has(("run", "any faults")),
        scenario: draft.scenario.as_ref().expect("the job is validated"),
        topology: draft.topology.as_ref().expect("the job is validated"),
        random: &mut draft.random,
        round: None,
        faults: Vec::new(),
    };
    draw(&mut generator);
    for fault in generator.faults {
        draft.add("fault", &fault.write().to_string());
    }
}

/// One in this many of the jobs that may restart gets permanent faults, which is a tenth of all
/// large jobs.
const PERMANENT_ONE_IN: u64 = 4;
/// One in this many of those jobs is limited to fail-stop faults, even if its profile tolerates
/// others.
const FAIL_STOP_ONE_IN: u64 = 8;

/// Adds permanent faults to some seeds. This makes no named choice, so it does not change the rest
/// of the job.
pub(super) fn add_permanent(draft: &mut Draft<'_>) {
    let mut random = draft.job.seed;
    if !split_mix(&mut random).is_multiple_of(PERMANENT_ONE_IN) {
        return;
    }
    // Flink and Storm tolerate only fail-stop faults.
    let is_fail_stop = draft.accepted().cluster.profile != Profile::Catalog
        || split_mix(&mut random).is_multiple_of(FAIL_STOP_ONE_IN);
    let feature = ("permanent faults", if is_fail_stop { "fail-stop" } else { "any" });
    if (draft.allowed)(feature) {
        draft.job.offered.insert(feature);
        draft.job.features.insert(feature);
        // Flink's default scheduler would wait for the lost workers.
        if draft.accepted().cluster.profile == Profile::Flink {
            draft.set("cluster.adaptive.reactive", "true");
        }
        let keys = format!("faults = '1..4', fail-stop = {is_fail_stop}");
        draft.add("chaos", &format!("{{ permanent = {{ {keys} }} }}"));
    }
}

/// Whether a fault kills a process in every seed, without depending on an event or on chance.
pub(super) fn is_certain_crash(fault: &FaultSpec) -> bool {
    matches!(fault.when, TriggerSpec::At(_))
        && fault.action.kind().kills()
        && fault.chance == FaultSpec::CERTAIN
        && fault.poisson.is_none()
}

/// A crash late in the input, when there is more state to restore.
const CRASH: &str = "fault += { at = '40%..80%', crash.who = 'worker' }";

pub(super) const WORKERS: &[ClusterOption] = options! {
    "none", 3: [],
    "worker crashes", 4, "restarted-in-place": [CRASH],
    "workers crash", 2, "restarted-in-place": [
        CRASH,
        "fault += { at = 'fault-phase', <<every = '1s..2s'|poisson = '1s'|chance = '80%'>>, times \
         = 2, crash.who = 'worker' }",
    ],
    "worker is replaced", 2, "zombie-refused":
        ["fault += { at = '20%..70%', <<pause|isolate>> = { who = 'worker', for = '4s..12s' } }"],
    "worker loses power", 2, "crash-machine":
        ["fault += { at = '20%..80%', crash-machine = { who = 'worker', down = '200ms..2s' } }"],
    "crashes before completion", 2, "crash": [
        "fault += { on = { event = 'checkpoint-acked', left = 1, since = 'fault-phase' }, \
         times = 3, crash.who = 'worker' }",
    ],
    "snapshots fail", 2, "checkpoint-declined": [
        "checkpoint.interval = '300ms'",
        "checkpoint.retries = 0",
        "checkpoint.tolerated-failures = 1000",
        "fault += { at = '20%..40%', every = '700ms', times = 4, fail-writes = { who = 'store', \
         count = 1 } }",
        "fault += { at = '80%', crash.who = 'worker' }",
    ],
    "links stall", 2, "cut": [
        "fault += { at = '20%', every = '1500ms', times = 3, cut = { from = 'worker-1', to = \
         'worker-2', for = '1s' } }",
    ],
    "workers stutter", 2, "pause": [
        "fault += { at = 'fault-phase', times = 5, pause = { who = 'worker', for = '200ms..2s' } }",
    ],
};

/// Slows down one of the mechanisms that repair each other's failures, so that the others are
/// tested alone.
pub(super) const BACKSTOPS: &[ClusterOption] = options! {
    "none", 8: [],
    "late reports of peers", 2: ["cluster.peer-report-delay = '20s'"],
    "slow supervisors", 1: ["cluster.restart-delay = '15s'"],
    "late checkpoint timeouts", 1: ["checkpoint.timeout = '2min'"],
    "late heartbeat timeouts", 1: ["cluster.heartbeat-timeout = '30s'"],
    "a spare worker", 2: ["cluster.workers = 2", "cluster.spares = 1"],
};

pub(super) const TAMPERING: &[ClusterOption] = options! {
    "none", 1: [],
    "some", 2, "tamper": [
        "fault += { at = '20%..70%', times = 2, tamper = { from = 'worker', to = 'worker', how \
         = '<<flip|truncate|replay>>', nth = '1..9' } }",
    ],
};

pub(super) const CHAOS: &[ClusterOption] = options! {
    "none", 14: [],
    "swarm", 2: ["chaos += { swarm = { kinds = '5%..20%', each = '1..2', triggered = '30%' } }"],
    "handover", 3: ["chaos += { handover.times = '1..2' }"],
    "swizzle", 1, "isolate": ["chaos += { swizzle = { window = '1s..4s', share = '60%' } }"],
    "steady", 1: ["chaos += { chance = '90%', steady = { crash = '2s', pause = '2s' } }"],
    "attrition", 1, "crash-machine": [
        "chaos += { attrition = { who = '<<worker|coordinator|store>>', kill = '2..3', leave = 0, \
         down = '100ms..1s', live = '500ms', backoff = '20%' } }",
    ],
    "burst", 1: ["chaos += { burst = { mean = '2s', faults = '2..3', within = '200ms' } }"],
    "cascade", 1: ["chaos += { cascade = { mean = '2s', spread = '70%', within = '500ms' } }"],
    "rolling", 1, "crash": [
        "chaos += { rolling = { who = '<<worker|supervisor|coordinator>>', down = '50ms..400ms', \
         every = '500ms..1s' } }",
    ],
    "aimed", 1: ["chaos += { aimed = {} }", "chaos += { commit-steps = {} }"],
    "systems", 1: ["chaos += { systems.spare-workers = true }"],
};

pub(super) const BUGGIFY_POINTS: &[ClusterOption] = options! {
    "none", 2: [],
    "some", 1, "checkpoint-declined": ["buggify = '30%'"],
};

//! The faults of a generated job. All stay within what its cluster must tolerate.
//!
//! Most come from the chaos `systems`. The job states them, so that a saved job keeps them. The
//! lists here and in `consensus` add faults at random times, and more chaos. Some jobs have one of
//! `hard_cases` instead.
//!
//! The duration of the input is not known yet. So a fault or an operation begins at a share of it
//! or at an event, and never at an absolute time. The census checks that.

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

/// One in this number of the jobs that may restart has lasting faults: a tenth of large jobs.
const LASTING_ONE_IN: u64 = 4;
const FAIL_STOP_ONE_IN: u64 = 8;

/// Adds lasting faults to some seeds. It makes no named choice, so the rest of a job stays.
pub(super) fn add_lasting(draft: &mut Draft<'_>) {
    let mut random = draft.job.seed;
    if !split_mix(&mut random).is_multiple_of(LASTING_ONE_IN) {
        return;
    }
    // Flink and Storm do not tolerate the other faults.
    let is_fail_stop = draft.accepted().cluster.profile != Profile::Catalog
        || split_mix(&mut random).is_multiple_of(FAIL_STOP_ONE_IN);
    let feature = ("lasting faults", if is_fail_stop { "fail-stop" } else { "any" });
    if (draft.allowed)(feature) {
        draft.job.offered.insert(feature);
        draft.job.features.insert(feature);
        let keys = format!("faults = '1..4', fail-stop = {is_fail_stop}");
        draft.add("chaos", &format!("{{ lasting = {{ {keys} }} }}"));
    }
}

pub(super) fn is_certain_crash(fault: &FaultSpec) -> bool {
    matches!(fault.when, TriggerSpec::At(_))
        && fault.action.kind().kills()
        && fault.chance == FaultSpec::CERTAIN
        && fault.poisson.is_none()
}

/// Late in the input, there is more state to restore.
const CRASH: &str = "fault += { at = '40%..80%', crash.who = 'worker' }";

pub(super) const WORKERS: &[ClusterOption] = options! {
    "none", 3: [],
    "worker crashes", 4, "restarted-in-place": [CRASH],
    "workers crash", 2, "restarted-in-place": [
        CRASH,
        "fault += { at = 'storm', <<every = '1s..2s'|poisson = '1s'|chance = '80%'>>, times = 2, \
         crash.who = 'worker' }",
    ],
    "worker is replaced", 2, "zombie-refused":
        ["fault += { at = '20%..70%', <<pause|isolate>> = { who = 'worker', for = '4s..12s' } }"],
    "worker loses power", 2, "crash-machine":
        ["fault += { at = '20%..80%', crash-machine = { who = 'worker', down = '200ms..2s' } }"],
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
    "aimed", 1: ["chaos += { aimed = {} }"],
    "systems", 1: ["chaos += { systems.spare-workers = true }"],
};

pub(super) const RARE_EVENTS: &[ClusterOption] = options! {
    "none", 2: [],
    "some", 1, "checkpoint-declined": ["rare-events = '30%'"],
};

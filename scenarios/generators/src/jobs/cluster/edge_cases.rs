//! Edge cases of recovery mechanisms and services that independent draws rarely produce.
//!
//! Each case is offered to the jobs that use its mechanism; the fewer such jobs there are, the
//! higher its weight. A job with an edge case gets no other fault or operation. Those could stop
//! the job before the case begins, and a restart could hide the corruption that the case causes.
//!
//! Each entry reads `name, weight, probe if predicate: [settings] => function`. The probe names
//! what a run of the case should reach, such as the code of a planted bug (see `ClusterOption`).

use stormglass_api::topology::stream::TableAccess;
use stormglass_format::scenario::{RecoveryMechanism, Role};

use crate::jobs::connectors::{queue_table, set_queue};
use crate::jobs::draft::{ClusterOption, Draft, components, options, slow_down};

const TWO_WORKERS: &str = "cluster.workers = 2";
const ONE_SLOT: &str = "cluster.slots = 1";
const NO_RETRIES: &str = "checkpoint.retries = 0";
const TOLERANT: &str = "checkpoint.tolerated-failures = 1000";
const SAVEPOINT: &str = "operation += { at = '50%', savepoint = {} }";
const SLOW_REPAIR: &str = "services.table.repair-interval = '2s'";
/// A fault that always takes effect, for cases whose own faults may hit no message. A run is
/// inconclusive unless some fault takes effect.
const CERTAIN_FAULT: &str = "fault += { at = '80%', crash = { who = 'leader', down = '100ms' } }";

/// Cases that may restart the job.
pub(super) const ENGINE_CASES: &[ClusterOption] = options! {
    "none", 48: [],
    "open transactions expire", 16, "fenced-sink-continues" if has_kafka_transactions: [
        TWO_WORKERS,
        ONE_SLOT,
        // The pause begins before the barriers, so that no pre-committed transaction is lost.
        "checkpoint.interval = '1500ms'",
        "cluster.init-time = '0s'",
        "sink.transaction-timeout = '6s'",
        "cluster.heartbeat-timeout = '10s'",
        "assume = ['outage-below-transaction-timeout']",
        "fault += { on = { event = 'checkpoint-triggered', since = '40%' }, \
         pause = { who = 'worker-1', for = '7s' } }",
        "fault += { on = { event = 'checkpoint-triggered', since = '40%' }, \
         pause = { who = 'worker-2', for = '7s' } }",
    ],
    "savepoints and a stop fail", 4, "stop-failure-ignored" if writes_checkpoint_files: [
        NO_RETRIES,
        "checkpoint.interval = '1s'",
        "checkpoint.tolerated-failures = 2",
        "cluster.stores = 1",
        "store.replication = 1",
        SAVEPOINT,
        SAVEPOINT,
        SAVEPOINT,
        "operation += { at = '55%', timeout = '300ms', stop-with-savepoint = {} }",
        "fault += { at = '49%', fail-writes = { who = 'store', count = 1000, within = '1s' } }",
    ],
    "a savepoint rots", 8, "rot-overlooked" if replicates_checkpoint_files: [
        "store.lost-after = '1s'",
        "cluster.monitor-interval = '50ms'",
        "checkpoint.interval = '2s'",
        "operation += { at = '20%', savepoint = {} }",
        "fault += { at = '50%', times = 3, rot = { who = 'store-1', file = '0..3' } }",
        // Keeps the run going until the repair is overdue.
        "fault += { at = '80%', slow-cpu = { who = 'worker', factor = 2, for = '8s' } }",
    ],
    "the disk of a store hangs", 12, "ping-hides-disk" if can_spare_a_store: [
        TOLERANT,
        "fault += { at = '20%..60%', stall-disk = { who = 'store', for = 'forever' } }",
    ],
    "a rebalance drops workers", 2, "dropped-worker-forgotten":
        ["operation += { at = '5%', rebalance.workers = 1 }"],
    "failures just below their limit", 1, "failures-never-expire": [
        "restart-strategy.failure-rate = { max-failures-per-interval = 2, \
         failure-rate-interval = '1s', delay = '600ms' }",
        "cluster.restart-delay = '10ms'",
        "fault += { at = '20%', every = '1200ms', times = 4, crash.who = 'worker' }",
    ],
    "all supervisors restart", 1, "slot-left-empty": [
        TWO_WORKERS,
        "fault += { at = 'fault-phase', crash = { who = 'supervisor-1', down = '100ms' } }",
        "fault += { at = 'fault-phase', crash = { who = 'supervisor-2', down = '100ms' } }",
    ],
    "the JobManager is lost", 1, "session-not-awaited": [
        "cluster.profile = 'flink'",
        "cluster.coordinators = 3",
        "cluster.heartbeat-interval = '500ms'",
        "cluster.heartbeat-timeout = '3s'",
        "cluster.session-timeout = '<<2s|8s>>'",
        "fault += { at = 'fault-phase', <<crash.who = 'leader'|pause = { who = 'leader', for = \
         '1s..10s' }|isolate = { who = 'leader', for = '1s..10s' }>> }",
    ],
    "the adaptive scheduler loses a machine", 1, "scaled-down-at-once": [
        TWO_WORKERS,
        "cluster.profile = 'flink'",
        "cluster.high-availability = true",
        "cluster.heartbeat-interval = '500ms'",
        "cluster.heartbeat-timeout = '3s'",
        "cluster.adaptive = { scale-down-wait = '2s', scale-up-wait = '1s', cooldown = '1s' }",
        "fault += { at = '20%..40%', crash-machine = { who = 'worker', down = '5s..12s' } }",
    ],
    "Storm loses its daemons", 1, "moved-without-nimbus": [
        "cluster.profile = 'storm'",
        "cluster.coordinators = 1",
        "cluster.monitor-interval = '1s'",
        "cluster.heartbeat-timeout = '3s'",
        "fault += { at = '20%', crash = { who = 'leader', down = '5s..20s' } }",
        "fault += { at = '25%', crash = { who = 'supervisor-1', down = '100ms..25s' } }",
        "fault += { at = '30%..60%', crash.who = 'worker-1' }",
    ],
    "trees time out in a shared executor", 6, "tick-per-task" if has_parallel_trees: [
        ONE_SLOT,
        TWO_WORKERS,
        "fault += { at = '50%', cut = { from = 'worker-1', to = 'worker-2', for = '4s' } }",
        CERTAIN_FAULT,
    ] => share_executors,
    "failed records return to a quorum queue", 48, "tree-timed-out" if requeues_failed_records: [
        ONE_SLOT,
        TWO_WORKERS,
        "fault += { at = '50%', cut = { from = 'worker-1', to = 'worker-2', for = '7s' } }",
        CERTAIN_FAULT,
    ] => |draft| set_queue(draft, &["kind = 'quorum'"]),
    "a savepoint has idle channels", 16, "savepoint-restored" if saves_idleness: [
        "input.generator.limit = 24",
        "input.rate = '4/s'",
        "operation += { at = '30%..60%', upgrade = {} }",
        "fault += { at = '80%', crash.who = 'worker' }",
    ],
    "a survivor has a backlog", 16, "prefetched-consumed" if has_changelog: [
        "cluster.workers = 3",
        "flow.batch = 1",
        "fault += { at = '20%', pause = { who = 'worker-1', for = '2s' } }",
        "fault += { at = '20%', slow-cpu = { who = 'worker-1', factor = 30, for = '5s' } }",
        "fault += { at = '50%', crash.who = 'worker-2' }",
    ] => slow_down,
};

/// Cases whose faults hit external systems, and no worker.
pub(super) const SERVICE_CASES: &[ClusterOption] = options! {
    "none", 12: [],
    "a writer outlives its lease", 2, "pause" if has_writers: [
        "fault += { at = '20%..30%', pause = { who = 'writer', for = '2500ms..3500ms' } }",
        CERTAIN_FAULT,
    ],
    "fetches are rewound", 1, "fetch-rewound" if reads_single_broker: [
        "fault += { at = '30%..60%', times = 2, rewind = { who = 'broker', records = '1..5', \
         for = '200ms' } }",
        CERTAIN_FAULT,
    ],
    "confirmations are lost", 10, "published-again" if publishes_to_queue: [
        "fault += { on = { event = 'file-written', by = 'sink-system', since = 'fault-phase' }, \
         times = 3, crash = { who = 'it', down = '5ms..100ms' } }",
        "fault += { on = { event = 'file-written', by = 'sink-system', since = 'fault-phase' }, \
         times = 2, crash-machine = { who = 'it', down = '5ms..100ms' } }",
        CERTAIN_FAULT,
    ],
    "replicas cannot reach each other", 5, "hint-counts" if has_three_replicas: [
        SLOW_REPAIR,
        "services.table.timeout = '300ms'",
        "fault += { at = '20%', cut = { from = 'table-1', to = 'table-2', for = '4s' } }",
        "fault += { at = '20%', cut = { from = 'table-1', to = 'table-3', for = '2s' } }",
        "fault += { at = '40%', cut = { from = 'table-2', to = 'table-3', for = '3s' } }",
    ],
    "replicas miss different writes", 10, "first-answer-counts" if reads_replicas: [
        SLOW_REPAIR,
        "services.table.write = 'quorum'",
        "services.table.read = 'quorum'",
        "fault += { at = '20%', every = '1500ms', times = 3, crash = { who = 'table-1', down = \
         '900ms' } }",
        "fault += { at = '25%', every = '1500ms', times = 3, crash = { who = 'table-2', down = \
         '900ms' } }",
    ],
    "a replica returns empty", 10, "empty-replica-answers" if reads_replicas: [
        SLOW_REPAIR,
        "services.table.write = 'all'",
        "services.table.read = 'one'",
        "fault += { at = '30%..60%', wipe-and-rejoin = { who = 'table-1', down = '10ms' } }",
        "fault += { at = '30%..60%', wipe-and-rejoin = { who = 'table-2', down = '10ms' } }",
    ],
};

fn writes_checkpoint_files(draft: &Draft<'_>) -> bool {
    draft.accepted().recovery == RecoveryMechanism::Checkpoints
        && !draft.has(("backend", "memory"))
        && !draft.sets("store.objects")
}

fn replicates_checkpoint_files(draft: &Draft<'_>) -> bool {
    writes_checkpoint_files(draft) && draft.has(("storage", "replicated"))
}

/// Whether checkpoints can still be written, and the input read, with one store out of service.
fn can_spare_a_store(draft: &Draft<'_>) -> bool {
    let scenario = draft.accepted();
    let stores = scenario.cluster.machine_count(Role::Store) as usize;
    replicates_checkpoint_files(draft)
        && scenario.store.needed(stores) < stores
        && !scenario.stores_input_on(Role::Store)
}

fn has_kafka_transactions(draft: &Draft<'_>) -> bool {
    writes_checkpoint_files(draft)
        && draft.has(("sink", "transactional"))
        && (draft.has(("sink service", "sink system")) || draft.has(("sink service", "kafka")))
}

fn saves_idleness(draft: &Draft<'_>) -> bool {
    draft.accepted().recovery.takes_checkpoints() && draft.has(("watermarks", "idle"))
}

pub(super) fn has_changelog(draft: &Draft<'_>) -> bool {
    draft.accepted().recovery == RecoveryMechanism::Changelog
}

fn has_writers(draft: &Draft<'_>) -> bool {
    draft.sets("cluster.writers")
}

fn reads_single_broker(draft: &Draft<'_>) -> bool {
    draft.has(("medium", "as it is")) || draft.has(("medium", "short retention"))
}

fn requeues_failed_records(draft: &Draft<'_>) -> bool {
    (draft.has(("recovery", "acking")) || draft.has(("recovery", "stateful bolts")))
        && queue_table(draft).is_some()
        && !draft.has(("queue", "dead letters"))
}

fn publishes_to_queue(draft: &Draft<'_>) -> bool {
    draft.sets("services.sink-system.remove-duplicates")
}

fn has_three_replicas(draft: &Draft<'_>) -> bool {
    draft.accepted().cluster.services.get("table").is_some_and(|table| table.nodes == 3)
}

fn reads_replicas(draft: &Draft<'_>) -> bool {
    has_three_replicas(draft)
        && !components(draft, |component| component.table != TableAccess::None).is_empty()
}

/// Whether several tasks of one spout track tuple trees.
fn has_parallel_trees(draft: &Draft<'_>) -> bool {
    draft.accepted().recovery.uses_acking() && !parallel_spouts(draft).is_empty()
}

fn parallel_spouts(draft: &Draft<'_>) -> Vec<String> {
    components(draft, |component| component.inputs.is_empty() && component.parallelism > 1)
}

/// Adds an early rebalance that moves all tasks of one parallel spout into a single executor.
fn share_executors(draft: &mut Draft<'_>) {
    let spouts = parallel_spouts(draft);
    let spout = draft.pick(&spouts);
    draft.add("operation", &format!("{{ at = '5%', rebalance.executors.{spout} = 1 }}"));
}

#[cfg(test)]
mod tests {
    use stormglass_format::scenario::Override;

    use crate::jobs::{Feature, GeneratedJob, Recipe};

    #[test]
    fn an_edge_case_has_no_other_faults_and_is_not_forced_by_its_settings() {
        let draw = |case: &str, overrides: &[Override]| {
            let allowed = |(dimension, name): Feature| match dimension {
                "run" => name == "any faults",
                "job" => name == "topology",
                "edge case of a service" => name == "none",
                "edge case of the engine" => name == case,
                _ => true,
            };
            GeneratedJob::try_draw(
                &Recipe::fresh(0),
                crate::jobs::series::LARGE,
                &allowed,
                overrides,
            )
            .unwrap()
        };
        let scenario = draw("all supervisors restart", &[]).scenario(&[""; 0]).unwrap();
        assert_eq!(scenario.faults.len(), 2);
        assert!(scenario.chaos.is_empty() && scenario.operations.is_empty());

        let other = draw("none", &["cluster.restart-delay=10ms".into()]);
        assert!(other.features.contains(&("edge case of the engine", "none")));
    }
}
